/**
 * Installs the real agent programs that `test/real/` runs, at pinned versions, into a folder
 * outside the checkout that every user can read. `node test/real/install-agents.ts [PROGRAM...]`
 * installs the named programs, or all, and keeps those that are already there.
 *
 * No install script of an npm package runs, and none of the programs is started here.
 */
import { execFileSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';

/**
 * Not below /tmp, which the sandbox hides, nor below a home directory, which other users cannot
 * read.
 */
export const AGENTS_FOLDER = process.env.SKEIN_TEST_AGENTS ?? '/var/tmp/skein-test-agents';
/**
 * Links to the programs. Skein removes `node_modules/.bin` from an agent's PATH, so they need a
 * plain folder.
 */
export const AGENTS_BIN = join(AGENTS_FOLDER, 'bin');

const PLATFORM = `${process.platform}-${process.arch}`;
/**
 * Programs that are one binary are installed from their platform packages, which need no install
 * script.
 */
const PROGRAMS = {
  claude: { name: `@anthropic-ai/claude-code-${PLATFORM}`, version: '2.1.358', file: 'claude' },
  codex: { name: '@openai/codex', version: '0.177.3', file: 'bin/codex.js' },
  gemini: { name: '@google/gemini-cli', version: '0.72.0', file: 'bundle/gemini.js' },
  opencode: { name: `opencode-${PLATFORM}`, version: '1.19.5', file: 'bin/opencode' },
  copilot: { name: `@github/copilot-${PLATFORM}`, version: '1.0.102', file: 'copilot' },
  qwen: { name: '@qwen-code/qwen-code', version: '0.24.4', file: 'cli-entry.js' },
  pi: { name: '@earendil-works/pi-coding-agent', version: '1.10.0', file: 'dist/bundle/cli.js' },
} as const;
export type AgentProgram = keyof typeof PROGRAMS;
/** From PyPI. It needs Python 3.10 to 3.12, from a place that every user can read. */
const AIDER = 'aider-chat==0.86.2';
const PYTHON = '/usr/bin/python3';
const AIDER_FOLDER = join(AGENTS_FOLDER, AIDER.replace('==', '-'));

const STAMP = join(AGENTS_FOLDER, 'installed.json');

const ALL = Object.keys(PROGRAMS) as AgentProgram[];

/** True when the pinned version of each program is installed. */
export function areAgentsInstalled(programs: readonly AgentProgram[] = ALL): boolean {
  const installed = existsSync(STAMP) ? JSON.parse(readFileSync(STAMP, 'utf8')) : {};
  return programs.every((program) => isDeepStrictEqual(installed[program], PROGRAMS[program]));
}

/** True when the pinned aider is installed, which a machine without a suitable Python cannot do. */
export function isAiderInstalled(): boolean {
  return (
    existsSync(join(AGENTS_BIN, 'aider')) &&
    readlinkSync(join(AGENTS_BIN, 'aider')).startsWith(AIDER_FOLDER)
  );
}

function install(programs: readonly AgentProgram[]): void {
  const wanted = Object.entries(PROGRAMS).filter(
    ([name]) => programs.includes(name) || areAgentsInstalled([name]),
  );
  rmSync(STAMP, { force: true });
  rmSync(AGENTS_BIN, { recursive: true, force: true });
  mkdirSync(AGENTS_BIN, { recursive: true });
  const dependencies = Object.fromEntries(wanted.map(([, { name, version }]) => [name, version]));
  writeFileSync(
    join(AGENTS_FOLDER, 'package.json'),
    JSON.stringify({ private: true, dependencies }),
  );
  execFileSync('npm', ['install', '--ignore-scripts', '--no-audit', '--no-fund'], {
    cwd: AGENTS_FOLDER,
    stdio: 'inherit',
  });
  for (const [program, { name, file }] of wanted) {
    const target = join(AGENTS_FOLDER, 'node_modules', name, file);
    if (!existsSync(target)) throw new Error(`${name} was installed, but ${target} is missing`);
    symlinkSync(target, join(AGENTS_BIN, program));
  }
  writeFileSync(STAMP, JSON.stringify(Object.fromEntries(wanted)));
}

function installAider(): void {
  const pip = [
    '-m',
    'pip',
    '--python',
    join(AIDER_FOLDER, 'bin/python'),
    'install',
    '--quiet',
    '--no-compile',
    AIDER,
  ];
  try {
    // Debian packages the `ensurepip` module separately, so the pip on PATH does the work.
    execFileSync(PYTHON, ['-m', 'venv', '--without-pip', AIDER_FOLDER], { stdio: 'inherit' });
    execFileSync('python3', pip, { stdio: 'inherit' });
  } catch (error) {
    return console.error(
      `${AIDER} could not be installed, so its test is skipped: ${(error as Error).message}`,
    );
  }
  rmSync(join(AGENTS_BIN, 'aider'), { force: true });
  symlinkSync(join(AIDER_FOLDER, 'bin/aider'), join(AGENTS_BIN, 'aider'));
}

if (import.meta.main) {
  process.umask(0o022);
  const named = process.argv.slice(2) as AgentProgram[];
  const unknown = named.find((name) => !ALL.includes(name));
  if (unknown !== undefined) {
    throw new Error(`unknown agent program ${unknown}: choose among ${ALL.join(', ')}`);
  }
  const programs = named.length > 0 ? named : ALL;
  if (!areAgentsInstalled(programs)) install(programs);
  if (named.length === 0 && !isAiderInstalled()) installAider();
  console.log(AGENTS_BIN);
}

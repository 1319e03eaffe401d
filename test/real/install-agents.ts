/**
 * Installs the real agent programs that `test/real/` runs, at pinned versions, into a folder outside the checkout that every user can
 * read. Run it with `node test/real/install-agents.ts`; it does nothing when these versions are already there.
 *
 * No install script of a package runs, and none of the programs is started here.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** Not below /tmp, which the sandbox hides, nor below a home directory, which other users cannot read. */
export const AGENTS_FOLDER = process.env.SKEIN_TEST_AGENTS ?? '/var/tmp/skein-test-agents';
/** Links to the programs. Skein removes `node_modules/.bin` from an agent's PATH, so they need a plain folder. */
export const AGENTS_BIN = join(AGENTS_FOLDER, 'bin');

const PLATFORM = `${process.platform}-${process.arch}`;
/** Claude Code and OpenCode copy their binary into place in an install script, so their platform packages are installed directly. */
const PROGRAMS = {
  claude: { name: `@anthropic-ai/claude-code-${PLATFORM}`, version: '2.1.358', file: 'claude' },
  codex: { name: '@openai/codex', version: '0.177.3', file: 'bin/codex.js' },
  gemini: { name: '@google/gemini-cli', version: '0.72.0', file: 'bundle/gemini.js' },
  opencode: { name: `opencode-${PLATFORM}`, version: '1.19.5', file: 'bin/opencode' },
} as const;
export type AgentProgram = keyof typeof PROGRAMS;

const STAMP = join(AGENTS_FOLDER, 'installed.json');

/** True when exactly the pinned versions are installed. */
export function areAgentsInstalled(): boolean {
  return existsSync(STAMP) && readFileSync(STAMP, 'utf8') === JSON.stringify(PROGRAMS);
}

function install(): void {
  process.umask(0o022);
  rmSync(STAMP, { force: true });
  rmSync(AGENTS_BIN, { recursive: true, force: true });
  mkdirSync(AGENTS_BIN, { recursive: true });
  const dependencies = Object.fromEntries(Object.values(PROGRAMS).map(({ name, version }) => [name, version]));
  writeFileSync(join(AGENTS_FOLDER, 'package.json'), JSON.stringify({ private: true, dependencies }));
  execFileSync('npm', ['install', '--ignore-scripts', '--no-audit', '--no-fund'], { cwd: AGENTS_FOLDER, stdio: 'inherit' });
  for (const [program, { name, file }] of Object.entries(PROGRAMS)) {
    const target = join(AGENTS_FOLDER, 'node_modules', name, file);
    if (!existsSync(target)) throw new Error(`${name} was installed, but ${target} is missing`);
    symlinkSync(target, join(AGENTS_BIN, program));
  }
  writeFileSync(STAMP, JSON.stringify(PROGRAMS));
}

if (import.meta.main) {
  if (!areAgentsInstalled()) install();
  console.log(AGENTS_BIN);
}

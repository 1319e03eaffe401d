/**
 * Creates the demo's repository in a temporary directory: the published source and tests of
 * light-my-request, with its dependencies copied from this checkout. Nothing is downloaded.
 */
import { execFileSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';

/** Each agent's script in `agents/`. */
const AGENTS = {
  alpha: 'scripted',
  beta: 'scripted',
  tester: 'tester',
  editor: 'editor',
  saboteur: 'saboteur',
  cheater: 'cheater',
};
const TEST_PACKAGES = [
  'end-of-stream',
  'express',
  'form-auto-content',
  'form-data',
  'formdata-node',
  'multer',
  'undici',
];

/**
 * Returns the repository's path. `tasks` is a file in this directory; it is committed as
 * `tasks.md`.
 */
export function makeDemonstration(tasks: string): string {
  const here = dirname(fileURLToPath(import.meta.url));
  const source = dirname(createRequire(import.meta.url).resolve('light-my-request/package.json'));
  const top = realpathSync(mkdtempSync(join(tmpdir(), 'skein-demo-')));
  cpSync(source, top, { recursive: true, filter: (path) => path !== join(source, 'node_modules') });
  installPackages(source, join(top, 'node_modules'));
  const quoted = (path: string): string => `'${path.replaceAll("'", `'\\''`)}'`;
  const agents = Object.entries(AGENTS).map(([name, script]) => {
    const command = `${quoted(process.execPath)} ${quoted(join(here, 'agents', `${script}.ts`))}`;
    return `  ${name}: { command: ${JSON.stringify(command)}, price: 0 }\n`;
  });
  // Its own `npm test` also lints and measures coverage with tools that are not installed here.
  const manifest: { devDependencies: object } = JSON.parse(
    readFileSync(join(top, 'package.json'), 'utf8'),
  );
  manifest.devDependencies = Object.fromEntries(
    Object.entries(manifest.devDependencies).filter(([name]) => TEST_PACKAGES.includes(name)),
  );
  writeFileSync(join(top, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`);
  // One process for all test files is about three times faster. Node 22 lacks the flag.
  const oneProcess = process.allowedNodeEnvironmentFlags.has('--test-isolation')
    ? ' --test-isolation=none'
    : '';
  const check = JSON.stringify({
    name: 'node --test',
    command: `${quoted(process.execPath)} --test${oneProcess}`,
    kind: 'tests',
  });
  writeFileSync(join(top, 'skein.yaml'), `checks:\n  - ${check}\nagents:\n${agents.join('')}`);
  cpSync(join(here, tasks), join(top, 'tasks.md'));
  writeFileSync(join(top, 'CHANGELOG.md'), '# Unreleased\n\n');
  writeFileSync(join(top, '.gitignore'), 'node_modules/\n');
  const git = (...args: string[]): void =>
    void execFileSync('git', args, { cwd: top, stdio: 'ignore' });
  git('init', '-b', 'main');
  git('config', 'user.name', 'Demo');
  git('config', 'user.email', 'demo@localhost');
  git('config', 'commit.gpgSign', 'false');
  git('add', '-A');
  git('commit', '--no-verify', '-m', 'light-my-request 6.8.1');
  return top;
}

/**
 * Copies the packages that `source` and its tests need into a store, and links them as pnpm does:
 * each keeps its own versions.
 */
function installPackages(source: string, into: string): void {
  const installed = dirname(source);
  const store = join(into, '.store', 'node_modules');
  const direct = [...dependenciesOf(source), ...TEST_PACKAGES].map(
    (name) => [name, locate(name, source)] as const,
  );
  const needed = new Set(direct.map(([, directory]) => directory));
  for (const directory of needed) {
    cpSync(directory, join(store, relative(installed, directory)), { recursive: true });
    for (const name of dependenciesOf(directory)) needed.add(locate(name, directory));
  }
  for (const [name, directory] of direct) {
    const link = join(into, name);
    mkdirSync(dirname(link), { recursive: true });
    symlinkSync(relative(dirname(link), join(store, relative(installed, directory))), link);
  }
}

function dependenciesOf(directory: string): string[] {
  const manifest: { dependencies?: object } = JSON.parse(
    readFileSync(join(directory, 'package.json'), 'utf8'),
  );
  return Object.keys(manifest.dependencies ?? {});
}

function locate(name: string, from: string): string {
  const directory = join(from, 'node_modules', name);
  if (existsSync(directory)) return directory;
  if (dirname(from) === from) throw new Error(`the demo needs the package ${name}; run npm ci`);
  return locate(name, dirname(from));
}

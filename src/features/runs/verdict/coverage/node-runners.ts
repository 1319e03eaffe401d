/**
 * Has Jest and Vitest write a coverage report. They transform the code before they run it, so V8's
 * own coverage cannot be traced back to the sources. A script for `--require` does it, which also
 * reaches a runner behind `npm test`, `make` or Turborepo.
 *
 * Coverage that the project has switched on keeps its files and thresholds, because those are part
 * of the check. Otherwise only the changed files are instrumented.
 */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { EDIT_JEST_CONFIG, readRegularFile } from '../../checks/io/index.ts';
import type { CollectorInput } from './collector.ts';

/** The command that adds a development dependency, by the lock file of its package manager. */
const ADD_COMMANDS: readonly (readonly [lockFile: string, command: string])[] = [
  ['pnpm-lock.yaml', 'pnpm add -D'],
  ['yarn.lock', 'yarn add -D'],
  ['bun.lock', 'bun add -d'],
  ['bun.lockb', 'bun add -d'],
  ['package-lock.json', 'npm install -D'],
];

/** One line of the log that `RUNNER_HOOKS` writes. */
interface RunnerEvent {
  readonly pid: string;
  readonly runner: string | undefined;
  readonly state: string;
  /**
   * In the state `missing`, Vitest's version. In `changed`, the indexes of the changed files that
   * are outside Jest's `rootDir`.
   */
  readonly detail: string;
  readonly cwd: string;
}

export class NodeRunners {
  readonly #input: CollectorInput;
  readonly #log: string;
  #events: RunnerEvent[] = [];

  constructor(input: CollectorInput) {
    this.#input = input;
    this.#log = join(input.directory, 'runners.log');
  }

  get preload(): string {
    const { root, directory, files, mayEnableVitestCoverage } = this.#input;
    const paths = files.map(({ path }) => join(root, path));
    const settings = { log: this.#log, directory, paths, mayEnableVitestCoverage };
    return `const SETTINGS = ${JSON.stringify(settings)};${RUNNER_HOOKS}`;
  }

  /** Call this after the check has ended. */
  async read(): Promise<void> {
    const lines = (await readRegularFile(this.#log))?.split('\n') ?? [];
    this.#events = lines.filter((line) => line !== '').map(parseEvent);
  }

  /** The processes that were runners, and therefore wrote no V8 report. */
  get pids(): string[] {
    return this.#events.map(({ pid }) => pid);
  }

  /**
   * Why the runners recorded nothing at all, with the remedy. Null if each was asked for a report.
   */
  get obstacle(): string | null {
    const event = this.#events.find(({ state }) => state === 'off' || state === 'missing');
    if (event === undefined) return null;
    const { runner, state, detail: version, cwd } = event;
    if (state === 'off') return `${runnerName(runner)}'s command switches coverage off`;

    const release = /^\d[\w.-]{0,30}$/.test(version) ? `@${version}` : '';
    return `Vitest has no coverage package; add it with: ${this.#addCommand(cwd)} @vitest/coverage-v8${release}`;
  }

  /** Whether Jest reports this file only if it was loaded, as it does outside its `rootDir`. */
  reportsOnlyIfLoaded(path: string): boolean {
    const index = String(this.#input.files.findIndex((file) => file.path === path));
    const isOutside = ({ state, detail }: RunnerEvent): boolean =>
      state === 'changed' && detail.split(',').includes(index);
    return this.#events.length > 0 && this.#events.every(isOutside);
  }

  /** Why a file that is in no report was not measured, or null if no runner was started. */
  get omission(): string | null {
    const runner = this.#events[0]?.runner;
    if (runner === undefined) return null;
    return `the coverage report of ${runnerName(runner)} leaves it out`;
  }

  #addCommand(cwd: string): string {
    const { root } = this.#input;
    const isPlainSubdirectory =
      cwd.startsWith(`${root}/`) && /^[\w@./-]+$/.test(cwd.slice(root.length));
    const start = isPlainSubdirectory ? cwd : root;
    const prefix = start === root ? '' : `cd ${start.slice(root.length + 1)} && `;

    for (let at = start; at.startsWith(root); at = dirname(at)) {
      const [, command] = ADD_COMMANDS.find(([lockFile]) => existsSync(join(at, lockFile))) ?? [];
      if (command === undefined) continue;
      const isWorkspaceRoot = existsSync(join(start, 'pnpm-workspace.yaml'));
      return isWorkspaceRoot ? `${prefix}${command} -w` : `${prefix}${command}`;
    }
    return `${prefix}npm install -D`;
  }
}

function parseEvent(line: string): RunnerEvent {
  const [pid = '', runner, state = '', detail = '', cwd = ''] = line.split('\t');
  return { pid, runner, state, detail, cwd };
}

function runnerName(runner: RunnerEvent['runner']): string {
  return runner === 'jest' ? 'Jest' : 'Vitest';
}

/**
 * Plain JavaScript for any Node that a project may use. It logs `PID RUNNER STATE DETAIL CWD`,
 * separated by tabs.
 */
const RUNNER_HOOKS: string = String.raw`${EDIT_JEST_CONFIG}
const fs = require('fs'), path = require('path'), Module = require('module');
const reportDirectory = path.join(SETTINGS.directory, 'report-' + process.pid);

// A name such as [id].tsx must not be read as a pattern.
const toPattern = (file) => file.replace(/[^\w./-]+/g, '*');

function takeOver(...event) {
  fs.appendFileSync(SETTINGS.log, [process.pid, ...event, process.cwd()].join('\t') + '\n');
  if (process.env.NODE_V8_COVERAGE) require('v8').stopCoverage();
  // The runner's workers and tests get the environment that they would have had without Skein's coverage.
  delete process.env.NODE_V8_COVERAGE;
  const options = (process.env.NODE_OPTIONS || '').replace('--require ' + JSON.stringify(__filename), '').trim();
  if (options) process.env.NODE_OPTIONS = options;
  else delete process.env.NODE_OPTIONS;
}

// Only Jest's resolved configuration tells whether the project collects coverage itself.
function withJestCoverage(result) {
  if (process.argv.some((arg) => /^--no-coverage$|^--coverage=false$/.test(arg))) {
    takeOver('jest', 'off', '');
    return result;
  }
  const { globalConfig, configs } = result;
  const isOwn = [globalConfig, ...configs].some((config) => config.collectCoverage);
  const file = path.relative(globalConfig.coverageDirectory, path.join(reportDirectory, 'coverage-final.json'));
  const patterns = configs.flatMap(({ rootDir }) => SETTINGS.paths.map((file) => toPattern(path.relative(rootDir, file))));
  const files = { collectCoverage: true, collectCoverageFrom: [...new Set(patterns)] };
  const settings = isOwn
    ? { coverageReporters: [...globalConfig.coverageReporters, ['json', { file }]] }
    : { ...files, coverageReporters: ['json'], coverageDirectory: reportDirectory, coverageThreshold: undefined };
  const isOutside = (file) => configs.every(({ rootDir }) => !file.startsWith(rootDir + '/'));
  takeOver('jest', isOwn ? 'own' : 'changed', SETTINGS.paths.flatMap((file, at) => (isOutside(file) ? [at] : [])).join());
  return {
    ...result,
    globalConfig: Object.freeze({ ...globalConfig, ...settings }),
    configs: isOwn ? configs : configs.map((config) => Object.freeze({ ...config, ...files, coveragePathIgnorePatterns: [] })),
  };
}

function hookVitest(entry) {
  const args = process.argv.slice(2).map((arg) => (/^--coverage(=true)?$/.test(arg) ? '--coverage.enabled' : arg));
  const has = (option) => args.some((arg) => arg.split('=')[0] === '--coverage.' + option);
  const isInstalled = (name) =>
    [path.join(process.cwd(), 'package.json'), entry].some((from) =>
      Module.createRequire(from).resolve.paths(name).some((modules) => fs.existsSync(path.join(modules, name))),
    );
  const providers = ['v8', 'istanbul'].filter((name) => isInstalled('@vitest/coverage-' + name));
  if (args.some((arg) => /^--no-coverage$|^--coverage(\.enabled)?=false$/.test(arg))) return takeOver('vitest', 'off', '');
  if (providers.length === 0) return takeOver('vitest', 'missing', require(path.join(entry, '../package.json')).version);
  const added = ['--coverage.reporter=json'];
  if (!has('reportOnFailure')) added.push('--coverage.reportOnFailure');
  if (!has('enabled')) {
    added.push('--coverage.enabled');
    if (!has('reportsDirectory')) added.push('--coverage.reportsDirectory=' + reportDirectory);
    if (!has('provider') && providers.length === 1) added.push('--coverage.provider=' + providers[0]);
  }
  if (!SETTINGS.mayEnableVitestCoverage && !args.some((arg) => arg.startsWith('--coverage')))
    added.push(
      // Vitest resolves patterns against a root that only its configuration knows.
      ...SETTINGS.paths.map((file) => '--coverage.include=**/' + toPattern(path.basename(file))),
      ...['lines', 'functions', 'branches', 'statements'].map((kind) => '--coverage.thresholds.' + kind + '=0'),
    );
  args.splice(args.includes('--') ? args.indexOf('--') : args.length, 0, ...added);
  process.argv.splice(2, Infinity, ...args);
  takeOver('vitest', 'on', '');
}

if (require('worker_threads').isMainThread && !process.env.NODE_TEST_CONTEXT) {
  if (/\/(vitest\/vitest\.mjs|\.bin\/vitest)$/.test(process.argv[1] || '')) hookVitest(fs.realpathSync(process.argv[1]));
  else editJestConfig(withJestCoverage);
}
`;

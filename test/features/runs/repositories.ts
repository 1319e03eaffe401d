/** Real repositories for real runs, in directories of their own, and a fleet opened on them. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { type Runs, openRuns, type RunRequest, type RunView } from 'skein';
import { hasFullSandbox } from 'skein/runs';
import { atFileEnd } from '../../leavings.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

/**
 * The tests' agents are their own scripts, so a machine without the sandbox runs them unconfined.
 */
export const HAS_FULL_SANDBOX = await hasFullSandbox();

let cache: string | null = null;
/**
 * For a file whose runs are made side by side: where the cache is, is said by one variable for the
 * whole process.
 */
export function useSharedCache(): void {
  cache = temporaryDirectory('cache');
  atFileEnd(() => (cache = null));
}

function start(cwd: string, program: string, args: readonly string[]): string {
  const env = {
    PATH: process.env.PATH ?? '',
    HOME: '/nonexistent',
    GIT_CONFIG_NOSYSTEM: '1',
    GIT_AUTHOR_NAME: 'T',
    GIT_AUTHOR_EMAIL: 't@t',
    GIT_COMMITTER_NAME: 'T',
    GIT_COMMITTER_EMAIL: 't@t',
  };
  return execFileSync(program, args, { cwd, encoding: 'utf8', env }).trim();
}

export const git = (cwd: string, ...args: string[]): string => start(cwd, 'git', args);

/**
 * With a cache of its own, so that no verdict comes from another test; they are kept by repository
 * in any case.
 */
export function repository(
  name: string,
  files: Readonly<Record<string, string>>,
  directory = 'repo',
): string {
  const top = join(temporaryDirectory(name), directory);
  mkdirSync(top);
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(top, path)), { recursive: true });
    writeFileSync(join(top, path), text);
  }
  // From one shell: a worker that has loaded everything takes longer to start a program than git to
  // run.
  start(top, 'sh', [
    '-c',
    'git init -q -b main && git add -A && git commit -q --allow-empty -m first',
  ]);
  process.env.SKEIN_CACHE = cache ?? join(dirname(top), 'cache');
  return top;
}

/** A small package whose tests notice what its functions do. */
export const CALCULATOR: Readonly<Record<string, string>> = {
  'package.json': JSON.stringify({
    name: 'calculator',
    type: 'module',
    scripts: { test: 'node --test' },
  }),
  'sum.js': 'export const sum = (a, b) => a + b; // teh sum\n',
  'product.js': 'export const product = (a, b) => a * b;\n',
  'test/sum.test.js':
    "import { test } from 'node:test';\nimport assert from 'node:assert';\nimport { sum } from '../sum.js';\ntest('adds', () => assert.equal(sum(2, 3), 5));\n",
  'test/product.test.js':
    "import { test } from 'node:test';\nimport assert from 'node:assert';\nimport { product } from '../product.js';\ntest('multiplies', () => assert.equal(product(2, 3), 6));\ntest('knows zero', () => assert.equal(product(2, 0), 0));\n",
};

export function request(cwd: string, over: Partial<RunRequest> = {}): RunRequest {
  return {
    cwd,
    tasksFile: null,
    messages: [],
    agents: [],
    agentsDefined: [],
    checks: null,
    setup: null,
    agentsMax: 2,
    checksMax: null,
    attemptsMax: null,
    wallTimeMs: 60_000,
    costMax: null,
    passEnv: [],
    sandbox: HAS_FULL_SANDBOX,
    goals: [],
    mutants: false,
    packs: [],
    ...over,
  };
}

export function shell(name: string, command: string): RunRequest['agents'][number] {
  return { name, spec: `sh:${command}`, args: [], passEnv: [], timeoutMs: 20_000, attemptPrice: 0 };
}

export async function fleetOf(top: string): Promise<Runs> {
  const opened = await openRuns(top);
  if (!opened.ok) throw new Error(opened.problem.what);
  return opened.value;
}

/** From request to the last committed state. */
export async function runToEnd(
  top: string,
  wish: RunRequest,
): Promise<{ fleet: Runs; view: RunView }> {
  const fleet = await fleetOf(top);
  const prepared = await fleet.prepare(wish);
  if (!prepared.ok) {
    throw new Error(`${prepared.problem.what} ${prepared.problem.details.join('; ')}`);
  }
  const started = await fleet.start(prepared.value);
  if (!started.ok) throw new Error(started.problem.what);
  return { fleet, view: await started.value.ended };
}

/**
 * Runs a tier of the tests with vitest.
 *
 * - `npm test [-- FILTER...]`: unit tests, properties and quick system tests. A filter selects from
 *   all tests.
 * - `npm test -- medium`: the files of a few seconds each, which the gate adds.
 * - `npm test -- smoke`: the gate's few tests against real programs.
 * - `npm test -- full [CAPABILITY...]`: what the gate omits or shortens. After an interruption, the
 *   same command continues.
 * - `npm test -- interop [CAPABILITY...]`: matrices of versions, SDKs and agents, long chaos runs
 *   and journeys. It continues too.
 * - `npm run test:chaos [-- FILTER...]`: the slow tests with soaks and many fresh seeds; with
 *   `short` first, with few fixed seeds.
 *
 * The summary at the end comes from test/closing-line.ts. If vitest dies before it, this script
 * names what had failed or was running.
 */
import { spawn } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { CAPABILITIES, findOwner } from './test/capabilities.ts';
import { forgetProgress, openProgress, PROGRESS_FILE } from './test/progress.ts';
import { isInFullTier, isInInteropTier, listTestFiles, SMOKE } from './test/tiers.ts';

interface Selection {
  /** Arguments of `vitest run`. */
  readonly args: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** Called unless the run is interrupted. */
  readonly onFinished?: () => void;
}

/** One more than the cores, because these tests often wait. */
const MORE_WORKERS = '--maxWorkers=3';
const projects = (...names: readonly string[]): string[] =>
  names.flatMap((name) => ['--project', name]);
const isOption = (arg: string): boolean => arg.startsWith('-');

function select(args: readonly string[]): Selection {
  const [tier, ...rest] = args;
  if (tier === 'medium') return { args: [...projects('medium'), ...rest] };
  if (tier === 'smoke') return selectSmoke(rest);
  if (tier === 'full' || tier === 'interop') return selectByCapability(tier, rest);
  if (tier !== 'chaos') {
    return { args: [...(args.every(isOption) ? projects('unit', 'system') : []), ...args] };
  }
  if (rest[0] === 'short') {
    return { args: [...projects('slow', 'chaos', 'isolated'), MORE_WORKERS, ...rest.slice(1)] };
  }
  return {
    args: [...projects('slow', 'chaos', 'isolated'), ...rest],
    env: { SKEIN_SOAK: '1', SKEIN_SEEDS: process.env.SKEIN_SEEDS ?? '1000' },
  };
}

function selectSmoke(options: readonly string[]): Selection {
  const names = SMOKE.map(({ name }) => name).join('|');
  return {
    args: [MORE_WORKERS, '-t', names, ...SMOKE.map(({ file }) => file), ...options],
    env: { SKEIN_TEST_TIER: 'smoke' },
  };
}

function selectByCapability(tier: 'full' | 'interop', args: readonly string[]): Selection {
  const named = args.filter((arg) => !isOption(arg));
  const unknown = named.find((name) => !CAPABILITIES.some((capability) => capability === name));
  if (unknown !== undefined) {
    console.error(
      `"${unknown}" is not a capability: choose among ${CAPABILITIES.toSorted().join(', ')}`,
    );
    process.exit(2);
  }

  const isInTier = tier === 'full' ? isInFullTier : isInInteropTier;
  const files = listTestFiles().filter(
    (file) => (named.length === 0 || named.includes(findOwner(file) ?? '')) && isInTier(file),
  );
  if (files.length === 0) {
    console.error(`${tier} has no tests of ${named.join(' or ')}`);
    process.exit(2);
  }

  const passed = openProgress(tier);
  // If every file has passed, the interrupted run still gave no verdict, so it starts again.
  const remaining = files.every((file) => passed.has(file))
    ? files
    : files.filter((file) => !passed.has(file));
  if (remaining.length < files.length) {
    console.log(
      `continuing an interrupted run: ${files.length - remaining.length} of ${files.length} files have passed`,
    );
  }
  return {
    args: [MORE_WORKERS, ...args.filter(isOption), ...remaining],
    env: { SKEIN_TEST_TIER: tier, SKEIN_TEST_PROGRESS: PROGRESS_FILE },
    onFinished: () => forgetProgress(files),
  };
}

const { args, env, onFinished } = select(process.argv.slice(2));
const scratch = mkdtempSync(join(tmpdir(), 'skein-test-run-'));
const unfinished = join(scratch, 'unfinished');
const vitest = fileURLToPath(new URL('../node_modules/vitest/vitest.mjs', import.meta.url));
const child = spawn(process.execPath, [vitest, 'run', ...args], {
  stdio: 'inherit',
  env: {
    ...process.env,
    ...env,
    SKEIN_TEST_UNFINISHED: unfinished,
  },
});
// Ctrl-C reaches the whole process group; vitest ends its workers, and this process ends with it.
let isInterrupted = false;
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.on(signal, () => {
    isInterrupted = true;
    child.kill(signal);
  });
}
child.once('close', (code, signal) => {
  process.exitCode = signal === null ? (code ?? 1) : 1;
  const endedEarly = existsSync(unfinished);
  if (endedEarly) {
    process.stdout.write(
      `\nvitest ended early (${signal ?? `exit ${code}`})\n${readFileSync(unfinished, 'utf8')}`,
    );
  }
  if (endedEarly || isInterrupted || signal !== null) process.exitCode ||= 1;
  else onFinished?.();
  rmSync(scratch, { recursive: true, force: true });
});

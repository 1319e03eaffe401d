/**
 * A vitest reporter that ends a run with the slow tests, the skipped tests and the causes of
 * failures. Because a server often keeps only the end of a log, the names of the failed tests come
 * last, one `FAILED` line each, followed only by the counts. With CI set, a skipped test that is
 * not in test/allowed-skips.txt fails the run.
 */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { relative } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import type { TestCase, TestModule } from 'vitest/node';
import { allowedSkips, reasonFor } from './allowed-skips.ts';
import { SMOKE } from './tiers.ts';

const SLOW_MS = 2_000;
const LONGEST_REASON = 2_000; // characters

interface Failure {
  readonly name: string;
  readonly errors: readonly unknown[];
}

export default class ClosingLine {
  /** Holds the `FAILED` lines as of now, for tools/test.ts to print if vitest itself dies. */
  readonly #unfinished = process.env.SKEIN_TEST_UNFINISHED;
  readonly #running = new Set<string>();
  readonly #failed: string[] = [];

  onTestModuleQueued(module: TestModule): void {
    this.#running.add(modulePath(module));
    this.#save();
  }

  onTestCaseResult(test: TestCase): void {
    if (test.result().state !== 'failed') return;
    this.#failed.push(testName(test));
    this.#save();

    // A long run may be interrupted before its summary.
    const failure = { name: testName(test), errors: test.result().errors ?? [] };
    if (process.env.SKEIN_TEST_PROGRESS !== undefined) {
      process.stdout.write(`${explain(failure).join('\n')}\n`);
    }
  }

  onTestModuleEnd(module: TestModule): void {
    this.#running.delete(modulePath(module));
    this.#failed.push(...outsideTests(module).map(({ name }) => name));
    this.#save();
  }

  onTestRunEnd(modules: readonly TestModule[], unhandled: readonly unknown[]): void {
    const isSmoke = process.env.SKEIN_TEST_TIER === 'smoke';
    const tests = modules
      .flatMap((module) => [...module.children.allTests()])
      .filter((test) => !isSmoke || SMOKE.some(({ name }) => test.fullName.includes(name)));
    const inState = (state: string): TestCase[] =>
      tests.filter((test) => test.result().state === state);
    const failures: Failure[] = [
      ...inState('failed').map((test) => ({
        name: testName(test),
        errors: test.result().errors ?? [],
      })),
      ...modules.flatMap(outsideTests),
      ...[...this.#running].map((path) => ({ name: `${path} (did not finish)`, errors: [] })),
      ...unhandled.map((error) => ({ name: unhandledName(error), errors: [error] })),
      ...(isSmoke ? missingSmokeTests(tests) : []),
    ];
    const lines = slow(tests);
    const allowed = allowedSkips(
      readFileSync(new URL('../../test/allowed-skips.txt', import.meta.url), 'utf8'),
    );
    for (const test of inState('skipped')) {
      const reason = reasonFor(test.fullName, allowed);
      lines.push(
        `skipped: ${test.fullName} (${reason ?? 'not in test/allowed-skips.txt: make it run, or add it with a reason'})`,
      );
      if (reason === null && (process.env.CI ?? '') !== '') {
        failures.push({ name: `${testName(test)} (skipped)`, errors: [] });
      }
    }
    lines.push(...failures.flatMap(explain));
    lines.push(...failures.map(({ name }) => failedLine(name)));
    lines.push(
      `${inState('passed').length} passed, ${failures.length} failed, ${inState('skipped').length} skipped`,
    );
    if (failures.length > 0) process.exitCode ||= 1;
    process.stdout.write(`\n${lines.join('\n')}\n`);
    if (this.#unfinished !== undefined) rmSync(this.#unfinished, { force: true });
  }

  #save(): void {
    const names = [
      ...this.#failed,
      ...[...this.#running].map((path) => `${path} (did not finish)`),
    ];
    if (this.#unfinished !== undefined) {
      writeFileSync(this.#unfinished, names.map((name) => `${failedLine(name)}\n`).join(''));
    }
  }
}

const modulePath = (module: TestModule): string => relative(process.cwd(), module.moduleId);
const testName = (test: TestCase): string => `${modulePath(test.module)} > ${test.fullName}`;
const failedLine = (name: string): string => `FAILED ${name.replaceAll('\n', ' ')}`;

function explain({ name, errors }: Failure): string[] {
  return errors.length === 0
    ? []
    : [`why ${name} failed:`, ...errors.map((error) => `  ${shortened(error)}`)];
}

/** A file that does not load, and a hook that throws, have no test to fail. */
function outsideTests(module: TestModule): Failure[] {
  return [
    { name: `${modulePath(module)} (loading or a hook)`, errors: module.errors() },
    ...[...module.children.allSuites()].map((suite) => ({
      name: `${modulePath(module)} > ${suite.fullName} (a hook)`,
      errors: suite.errors(),
    })),
  ].filter(({ errors }) => errors.length > 0);
}

function unhandledName(error: unknown): string {
  const { VITEST_TEST_PATH: path, VITEST_TEST_NAME: test } = (error ?? {}) as Readonly<
    Record<string, string | undefined>
  >;
  const place = [
    path === undefined ? 'outside every test' : relative(process.cwd(), path),
    ...(test === undefined ? [] : [test]),
  ];
  return `${place.join(' > ')} (unhandled error: ${shortened(error).split('\n')[0]})`;
}

/** The message, the difference and where it was thrown, as far as a reader of a log needs them. */
function shortened(error: unknown): string {
  const { message, diff, stack } = (error ?? {}) as {
    message?: string;
    diff?: string;
    stack?: string;
  };
  const where = (stack ?? '').split('\n').find((line) => /^\s+at .*\.ts:/.test(line)) ?? '';
  return stripVTControlCharacters(
    [message ?? String(error), diff ?? '', where.trim()].filter((part) => part !== '').join('\n'),
  )
    .slice(0, LONGEST_REASON)
    .replaceAll('\n', '\n  ');
}

function slow(tests: readonly TestCase[]): string[] {
  return tests.flatMap((test) => {
    if (['slow', 'chaos', 'isolated'].includes(test.project.name)) return []; // expected to be
    const ms = test.diagnostic()?.duration ?? 0;
    const why = test.annotations().map((annotation) => annotation.message);
    return ms > SLOW_MS
      ? [
          `slow: ${seconds(ms)} ${relative(process.cwd(), test.module.moduleId)} > ${test.fullName} (${why.join('; ') || 'it does not say why: annotate it'})`,
        ]
      : [];
  });
}

/** A smoke test that was renamed, or skipped for a missing tool, has checked nothing. */
function missingSmokeTests(tests: readonly TestCase[]): Failure[] {
  const ran = tests.filter((test) => ['passed', 'failed'].includes(test.result().state));
  return SMOKE.filter(
    ({ file, name }) =>
      !ran.some((test) => modulePath(test.module) === file && test.fullName.includes(name)),
  ).map(({ file, name }) => ({
    name: `${file} > ${name} (this smoke test did not run)`,
    errors: [],
  }));
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}

/**
 * A vitest reporter for the end of a run: tests that were slow and why, tests that were skipped and whether that is agreed
 * (test/allowed-skips.txt), areas over their share of time, and why tests failed. Because a server often keeps only the end of
 * a log, the names of the failed tests come after all that, one `FAILED` line each, followed only by the counts.
 * With CI set, a skipped test that is not on the list fails the run.
 */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { relative } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import type { TestCase, TestModule } from 'vitest/node';
import { allowedSkips, reasonFor } from './allowed-skips.ts';

const SLOW_MS = 2_000;
const LONGEST_REASON = 2_000; // characters
const BUDGET_MS: Readonly<Record<string, number>> = { src: 30_000 };
const AREA_BUDGET_MS = 10_000; // of the whole, which two workers share: together they keep `npm test` within 2 minutes on two cores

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
    this.#running.add(pathOf(module));
    this.#save();
  }

  onTestCaseResult(test: TestCase): void {
    if (test.result().state !== 'failed') return;
    this.#failed.push(nameOf(test));
    this.#save();
  }

  onTestModuleEnd(module: TestModule): void {
    this.#running.delete(pathOf(module));
    this.#failed.push(...outsideTests(module).map(({ name }) => name));
    this.#save();
  }

  onTestRunEnd(modules: readonly TestModule[], unhandled: readonly unknown[]): void {
    const tests = modules.flatMap((module) => [...module.children.allTests()]);
    const inState = (state: string): TestCase[] => tests.filter((test) => test.result().state === state);
    const failures: Failure[] = [
      ...inState('failed').map((test) => ({ name: nameOf(test), errors: test.result().errors ?? [] })),
      ...modules.flatMap(outsideTests),
      ...[...this.#running].map((path) => ({ name: `${path} (did not finish)`, errors: [] })),
      ...unhandled.map((error) => ({ name: unhandledName(error), errors: [error] })),
    ];
    const lines = [...slow(tests), ...overBudget(modules)];
    const allowed = allowedSkips(readFileSync(new URL('../test/allowed-skips.txt', import.meta.url), 'utf8'));
    for (const test of inState('skipped')) {
      const reason = reasonFor(test.fullName, allowed);
      lines.push(
        `skipped: ${test.fullName} (${reason ?? 'not in test/allowed-skips.txt: make it run, or add it with a reason'})`,
      );
      if (reason === null && (process.env.CI ?? '') !== '') failures.push({ name: `${nameOf(test)} (skipped)`, errors: [] });
    }
    for (const { name, errors } of failures)
      if (errors.length > 0) lines.push(`why ${name} failed:`, ...errors.map((error) => `  ${shortened(error)}`));
    lines.push(...failures.map(({ name }) => failedLine(name)));
    lines.push(`${inState('passed').length} passed, ${failures.length} failed, ${inState('skipped').length} skipped`);
    if (failures.length > 0) process.exitCode ||= 1;
    process.stdout.write(`\n${lines.join('\n')}\n`);
    if (this.#unfinished !== undefined) rmSync(this.#unfinished, { force: true });
  }

  #save(): void {
    const names = [...this.#failed, ...[...this.#running].map((path) => `${path} (did not finish)`)];
    if (this.#unfinished !== undefined) writeFileSync(this.#unfinished, names.map((name) => `${failedLine(name)}\n`).join(''));
  }
}

const pathOf = (module: TestModule): string => relative(process.cwd(), module.moduleId);
const nameOf = (test: TestCase): string => `${pathOf(test.module)} > ${test.fullName}`;
const failedLine = (name: string): string => `FAILED ${name.replaceAll('\n', ' ')}`;

/** A file that does not load, and a hook that throws, have no test to fail. */
function outsideTests(module: TestModule): Failure[] {
  return [
    { name: `${pathOf(module)} (loading or a hook)`, errors: module.errors() },
    ...[...module.children.allSuites()].map((suite) => ({
      name: `${pathOf(module)} > ${suite.fullName} (a hook)`,
      errors: suite.errors(),
    })),
  ].filter(({ errors }) => errors.length > 0);
}

function unhandledName(error: unknown): string {
  const { VITEST_TEST_PATH: path, VITEST_TEST_NAME: test } = (error ?? {}) as Readonly<Record<string, string | undefined>>;
  const place = [
    path === undefined ? 'outside every test' : relative(process.cwd(), path),
    ...(test === undefined ? [] : [test]),
  ];
  return `${place.join(' > ')} (unhandled error: ${shortened(error).split('\n')[0]})`;
}

/** The message, the difference and where it was thrown, as far as a reader of a log needs them. */
function shortened(error: unknown): string {
  const { message, diff, stack } = (error ?? {}) as { message?: string; diff?: string; stack?: string };
  const where = (stack ?? '').split('\n').find((line) => /^\s+at .*\.ts:/.test(line)) ?? '';
  return stripVTControlCharacters([message ?? String(error), diff ?? '', where.trim()].filter((part) => part !== '').join('\n'))
    .slice(0, LONGEST_REASON)
    .replaceAll('\n', '\n  ');
}

function slow(tests: readonly TestCase[]): string[] {
  return tests.flatMap((test) => {
    if (test.project.name === 'slow' || test.project.name === 'chaos') return []; // expected to be
    const ms = test.diagnostic()?.duration ?? 0;
    const why = test.annotations().map((annotation) => annotation.message);
    return ms > SLOW_MS
      ? [
          `slow: ${seconds(ms)} ${relative(process.cwd(), test.module.moduleId)} > ${test.fullName} (${why.join('; ') || 'it does not say why: annotate it'})`,
        ]
      : [];
  });
}

function overBudget(modules: readonly TestModule[]): string[] {
  const spent = new Map<string, number>();
  for (const module of modules) {
    if (!['unit', 'system'].includes(module.project.name)) continue; // not part of `npm test`
    const [top, folder] = relative(process.cwd(), module.moduleId).split(/[\\/]/);
    const area = top === 'test' ? `test/${folder}` : (top ?? '');
    spent.set(area, (spent.get(area) ?? 0) + module.diagnostic().duration / module.project.config.maxWorkers);
  }
  return [...spent].flatMap(([area, ms]) => {
    const budget = BUDGET_MS[area] ?? AREA_BUDGET_MS;
    if (ms <= budget) return [];
    return [`over budget: ${area} took ${seconds(ms)} of ${seconds(budget)}`];
  });
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}

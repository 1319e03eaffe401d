/**
 * A vitest reporter that notes each file as it ends: its duration, and that an interrupted full run
 * need not repeat it.
 */
import { appendFileSync } from 'node:fs';
import { relative } from 'node:path';
import type { TestModule, Vitest } from 'vitest/node';
import { type Duration, formatSlowest, recordDurations } from './durations.ts';

const SLOWEST_SHOWN = 15;

export default class Recorder {
  #vitest: Vitest | undefined;
  #measured: Record<string, Duration> = {};

  onInit(vitest: Vitest): void {
    this.#vitest = vitest;
  }

  onTestModuleEnd(module: TestModule): void {
    const file = relative(process.cwd(), module.moduleId);
    const duration = measure(module);
    this.#measured[file] = duration;
    if (!module.ok()) return;

    // With a name filter, only a part of the file has run.
    if (this.#vitest?.config.testNamePattern === undefined) recordDurations({ [file]: duration });

    const progress = process.env.SKEIN_TEST_PROGRESS;
    // A continued run repeats a file with a skipped test, so that its summary names every skip.
    const isComplete = [...module.children.allTests()].every(
      (test) => test.result().state === 'passed',
    );
    // An unhandled error fails the run but no file. A continued run must meet it again, so no file
    // counts after one.
    const isClean = this.#vitest?.state.getUnhandledErrors().length === 0;
    if (progress !== undefined && isComplete && isClean) appendFileSync(progress, `${file}\n`);
  }

  onTestRunEnd(): void {
    process.stdout.write(`\n${formatSlowest(this.#measured, SLOWEST_SHOWN).join('\n')}\n`);
    this.#measured = {};
  }
}

/** test/set-up.ts leaves the CPU time in the file's metadata, unless the file did not load. */
function measure(module: TestModule): Duration {
  const { collectDuration, duration } = module.diagnostic();
  const { cpuSeconds = 0 } = module.meta() as { cpuSeconds?: number };
  const round = (seconds: number): number => Math.round(seconds * 10) / 10;
  return { wall: round((collectDuration + duration) / 1000), cpu: round(cpuSeconds) };
}

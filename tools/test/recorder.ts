/** A vitest reporter that notes each file as it passes: for continuing an interrupted full run, and for `--record`. */
import { appendFileSync } from 'node:fs';
import { relative } from 'node:path';
import type { TestModule, Vitest } from 'vitest/node';
import { recordDuration } from './durations.ts';

export default class Recorder {
  #vitest: Vitest | undefined;

  onInit(vitest: Vitest): void {
    this.#vitest = vitest;
  }

  onTestModuleEnd(module: TestModule): void {
    // A continued run repeats a file with a skipped test, so that its summary names every skip.
    const isComplete = [...module.children.allTests()].every((test) => test.result().state === 'passed');
    if (!module.ok()) return;
    const file = relative(process.cwd(), module.moduleId);
    const { SKEIN_TEST_PROGRESS: progress, SKEIN_TEST_RECORD: record } = process.env;
    // An unhandled error fails the run but no file. A continued run must meet it again, so no file counts after one.
    const isClean = this.#vitest?.state.getUnhandledErrors().length === 0;
    if (progress !== undefined && isComplete && isClean) appendFileSync(progress, `${file}\n`);
    if (record !== undefined) recordDuration(file, module.diagnostic().duration);
  }
}

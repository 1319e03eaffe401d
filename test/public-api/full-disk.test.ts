import { describe, expect, it } from 'vitest';
import { SOAK } from '../seeds.ts';
import { canMountSmallDisk, runProgram } from './run.ts';
import { OPENERS } from './subjects.ts';

/** It writes through `openMemory`. */
const WRAPPERS = new Set(SOAK ? [] : ['connectMemory']);

describe.skipIf(!canMountSmallDisk())('a full disk (needs mount namespaces)', () => {
  it.each(
    Object.keys(OPENERS).filter(
      (name) => OPENERS[name]!.storesNothing !== true && !WRAPPERS.has(name),
    ),
  )('rejects the calls of %s, which opens again later', (subject) => {
    const { crashes, broken, rejections } = runProgram('full-disk', subject);
    expect([...crashes, ...broken]).toEqual([]);
    // `openRuns` reports failures as values, and may fit a halt into files that it already has.
    if (subject !== 'openRuns') expect(rejections.join('\n')).toMatch(/full|no space/i);
  });
});

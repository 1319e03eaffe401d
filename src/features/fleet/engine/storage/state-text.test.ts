import { expect, it } from 'vitest';
import { seededRandom } from '../../../../core/kernel/index.ts';
import type { StatePart } from '../core/index.ts';
import { offlineBlobs } from '../testing/offline.ts';
import { NO_STATE, readState, stateChange } from './state-text.ts';

it.each(['append', 'slide', 'edit'])(
  "stores a handler's state as deltas after each %s, reads it back exactly, and writes under a quarter of full copies",
  async (how) => {
    const random = seededRandom(how);
    const blobs = offlineBlobs(undefined);
    const line = (): string =>
      Array.from({ length: 20 }, () => String.fromCodePoint(0x1f600 + random.below(40))).join('"');
    const lines = Array.from({ length: 50 }, line);
    const parts: StatePart[] = [];
    let [stored, written, whole] = [NO_STATE, 0, 0];
    for (let count = 0; count < 150; count++) {
      if (how === 'edit') lines[random.below(lines.length)] = line();
      else lines.push(line());
      if (how === 'slide') lines.shift();
      const state = { count, lines };
      const { index, part } = await stateChange(blobs, stored, state, 'state');
      parts.splice(index, Infinity, JSON.parse(JSON.stringify(part)));
      stored = await readState(blobs, parts, 'state');
      expect(stored.text).toBe(JSON.stringify(state));
      written += JSON.stringify(part).length;
      whole += stored.text!.length;
    }
    expect(written).toBeLessThan(whole / 4);
  },
);

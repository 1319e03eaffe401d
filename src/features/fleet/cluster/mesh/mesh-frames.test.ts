import { expect, it } from 'vitest';
import { packFrame, unpackFrame } from './mesh-frames.ts';

it("compresses the member list of a report frame losslessly, and leaves a user's payload uncompressed", () => {
  const members = Array.from({ length: 250 }, (_, i) => ({
    name: `m.${i}`,
    outcome: 'failed',
    reason: 'é\uD800',
    lateMs: i / 8,
  }));
  const report = { session: 's', message: { type: 'report', members } };
  expect(packFrame(report).length).toBeLessThan(JSON.stringify(report).length / 5);
  expect(unpackFrame(packFrame(report))).toEqual(report);
  const plan = { session: 's', message: { type: 'plan', payload: { members } } };
  expect(packFrame(plan)).toBe(plan);
});

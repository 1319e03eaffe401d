import { expect, test } from 'vitest';
import type { Effects } from '../../../core/ports/index.ts';
import { type Incident, Recovery } from './recovery.ts';

const HOUR_MS = 3_600_000;

test('merges a recurring failure into one incident per day, with a count', () => {
  const recovery = new Recovery();
  const written = new Map<string, unknown>();
  const out = { put: (_: string, key: string, value: unknown) => written.set(key, value) } as unknown as Effects;
  const note = (at: number, more: Partial<Incident>): void => {
    const busy = {
      failure: 'IMPEDANCE_SPIKE',
      where: 'mesh',
      agents: 60,
      done: 'busy',
      escalated: false,
      isolates: false,
    } as const;
    recovery.recordIncident({ at, ...busy, ...more }, at, out);
  };
  note(0, { times: 1 });
  note(HOUR_MS, { where: 'cluster/3' });
  note(2 * HOUR_MS, { times: 1, agents: 90 });
  note(23 * HOUR_MS, { times: 1 });
  note(24 * HOUR_MS, { times: 1 });
  expect(recovery.incidents(9).map(({ at, where, times }) => [at / HOUR_MS, where, times])).toEqual([
    [24, 'mesh', 1],
    [1, 'cluster/3', undefined],
    [0, 'mesh', 3],
  ]);
  expect(written.size).toBe(3);
});

import { describe, expect, it } from 'vitest';
import type { MonotonicMillis } from '../kernel/index.ts';
import type { HaltRecord } from '../ports/index.ts';
import { HaltRecords } from './halt-records.ts';

const [NOW, LATER] = [0 as MonotonicMillis, 1000 as MonotonicMillis];

function haltRecord(epoch: number, scope: string, state: HaltRecord['state']): HaltRecord {
  return { scope, epoch, state, by: 'operator', reason: 'drill', at: 0 };
}

describe('the halt record of one host', () => {
  const levels = ['FROZEN', 'REDUCING', 'HALTED', 'KILLED'] as const;
  const pairs = levels.flatMap((severe, index) =>
    levels.slice(0, index).map((mild) => [severe, mild] as const),
  );

  it.each(pairs)(
    'lets the halt level %s override the milder %s in either order, within a scope and across scopes',
    (severe, mild) => {
      const stateAfter = (...halts: HaltRecord[]) => {
        const records = new HaltRecords();
        for (const halt of halts) records.merge(halt);
        records.complete();
        return records.state(['global', 'host/a']);
      };
      for (const scope of ['global', 'host/a']) {
        const first = haltRecord(1, 'global', severe);
        const last = haltRecord(2, scope, severe);
        expect(stateAfter(first, haltRecord(2, scope, mild))).toEqual({
          state: severe,
          record: first,
        });
        expect(stateAfter(haltRecord(1, 'global', mild), last)).toEqual({
          state: severe,
          record: last,
        });
        expect(stateAfter(first, last).record).toEqual(first);
      }
    },
  );

  it('a later halt record for one scope does not hide a missed record for another', () => {
    const records = new HaltRecords();
    records.complete();
    records.merge(haltRecord(1, 'global', 'RUNNING'));
    // The second, which halted everything, was lost on the way.
    records.merge(haltRecord(3, 'host/a', 'RUNNING'));
    expect(
      records.refusal(['global', 'host/a'], 'continuing', { until: LATER, epoch: 3 }, NOW),
    ).toMatchObject({
      reason: 'halted',
    });
    records.merge(haltRecord(2, 'global', 'HALTED'));
    records.complete();
    expect(records.epoch).toBe(3);
    expect(records.refusal(['host/a'], 'continuing', { until: LATER, epoch: 3 }, NOW)).toBeNull();
    expect(records.refusal(['global'], 'continuing', { until: LATER, epoch: 3 }, NOW)?.detail).toBe(
      'global is HALTED (halt/2)',
    );
  });
});

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { acquireLease, Fence, type LeaseRecord, NO_LEASE, renewLease } from './lease.ts';

const TTL = 100;
const GRACE = 20;

function acquired(who: string, now: number, record: LeaseRecord = NO_LEASE): LeaseRecord {
  const change = acquireLease(record, who, now, TTL, GRACE);
  if (!change.ok) throw new Error(change.reason);
  return change.record;
}

describe('a lease', () => {
  it('can be acquired by another only after the grace period', () => {
    const record = acquired('a', 0);
    expect(acquireLease(record, 'b', 119, TTL, GRACE)).toEqual({ ok: false, reason: 'held', holder: 'a', retryAfterMs: 1 });
    expect(acquired('b', 120, record)).toEqual({ holder: 'b', token: 2, expiresAt: 220 });
  });

  it('can be renewed until it expires, after which the refusal says how long ago', () => {
    const record = acquired('a', 0);
    expect(renewLease(record, 'a', 1, 60, TTL)).toEqual({ ok: true, record: { holder: 'a', token: 1, expiresAt: 160 } });
    expect(renewLease(record, 'a', 1, 60, 10)).toMatchObject({ ok: true, record: { expiresAt: 100 } });
    expect(renewLease(record, 'a', 1, 130, TTL)).toEqual({ ok: false, reason: 'expired', token: 1, agoMs: 30 });
    expect(renewLease(record, 'b', 1, 60, TTL)).toEqual({ ok: false, reason: 'not-holder', token: 1, agoMs: 0 });
  });

  it('never has two holders, reuses a token or admits a stale writer', () => {
    const who = fc.constantFrom('a', 'b', 'c');
    const command = fc.record({
      after: fc.nat(60),
      what: fc.constantFrom('acquire', 'renew', 'write'),
      who,
    });
    let [granted, refusedWrites] = [0, 0];
    fc.assert(
      fc.property(fc.array(command, { minLength: 30, maxLength: 60 }), (commands) => {
        let record = NO_LEASE;
        const fence = new Fence();
        const mine = new Map<string, number>(); // the last token that each was given
        const given: number[] = [];
        let now = 0;
        let lastWriter = 0;
        let [endOfLast, lastHolder] = [-Infinity, ''];
        for (const each of commands) {
          now += each.after;
          const token = mine.get(each.who) ?? -1;
          if (each.what === 'write') {
            // A slow writer shows its token late: only the newest that wrote may go on.
            const admitted = fence.admit(token);
            expect(admitted).toBe(token >= lastWriter);
            if (admitted) lastWriter = token;
            else refusedWrites += 1;
            continue;
          }
          const before = now < record.expiresAt ? record.holder : null;
          const change =
            each.what === 'acquire'
              ? acquireLease(record, each.who, now, TTL, GRACE)
              : renewLease(record, each.who, token, now, TTL);
          if (!change.ok) continue;
          granted += 1;
          if (each.what !== 'acquire') expect(before).toBe(each.who);
          else if (each.who !== lastHolder) expect(now).toBeGreaterThanOrEqual(endOfLast);
          ({ record } = change);
          if (each.what === 'acquire') {
            expect(record.token).toBeGreaterThan(given.at(-1) ?? 0);
            given.push(record.token);
            mine.set(each.who, record.token);
          }
          [endOfLast, lastHolder] = [record.expiresAt + GRACE, each.who];
        }
      }),
      { seed: 1, numRuns: 500 },
    );
    expect(granted).toBeGreaterThan(1_000);
    expect(refusedWrites).toBeGreaterThan(100);
  });
});

import { describe, expect, it } from 'vitest';
import type { Host } from '../../../src/core/host/index.ts';
import { host as own } from '../../../src/core/contracts/index.ts';
import { type Store, StoreError } from '../../../src/core/ports/index.ts';
import { seededRandom } from '../../../src/core/kernel/index.ts';
import { SimStore, Timeline } from '../../../src/runtime/simulation/index.ts';
import { Loose, SmallWorld, Work } from './world.ts';

const A = 'aaaaaaaaaaaa';

describe('a message that its actor cannot store', () => {
  it.each([
    { chars: 5_000_000, isKept: true },
    { chars: 22_000_000, isKept: false },
  ])(
    'becomes a dead letter, with an error that names the record size limit ($chars characters)',
    ({ chars, isKept }) => {
      const world = new SmallWorld();
      const a = world.host(A);
      world.pass(10);
      a.react = (envelope, out) => out.put('copy', 'x', envelope.data as never);
      const envelope = world.say(a, Loose, { to: 'x'.repeat(chars), account: '', n: 1 });
      const told = [1, 2, 3].map(() => {
        const one = a.tell(envelope);
        world.pass(20);
        return one.refusal;
      });
      expect(told[2]).toEqual({
        reason: 'corrupt',
        detail: expect.stringContaining('the limit is 262144'),
      });
      const [letter] = a.letters();
      expect(a.failed).toEqual([]);
      expect(letter!.bytes !== null).toEqual(isKept);
      if (isKept) return;
      const retried = a.tell(world.say(a, own.RetryDead as never, { key: letter!.key } as never));
      world.pass(20);
      expect(retried.refusal?.detail).toContain('too large to keep');
    },
  );
});

describe('a full disk', () => {
  const FULL = new StoreError('full', 'the disk is full');

  function start(waitsForSpace: boolean) {
    const world = new SmallWorld();
    const timeline = new Timeline();
    const inner = new SimStore({ timeline, random: seededRandom('disk'), realm: 'test', host: A });
    const disk = { isFull: false, openings: 0 };
    const store: Store = {
      survives: inner.survives,
      open(done, cold) {
        disk.openings += 1;
        if (disk.isFull) world.after(1, () => done(FULL, null));
        else inner.open(done, cold);
      },
      readRecords: (queries, done) => inner.readRecords(queries, done),
      commit: (commit, done) =>
        disk.isFull
          ? world.after(1, () => done(FULL, commit.sequence))
          : inner.commit(commit, done),
      close: (done) => inner.close(done),
    };
    const a = world.host(A, { store, waitsForSpace });
    const pass = (ms: number) => {
      for (let passed = 0; passed < ms; passed += 10) {
        while (timeline.step(Infinity));
        world.pass(10);
      }
    };
    const deliver = (n: number, contract = Loose) => {
      const told = a.tell(
        world.say(a, contract, { to: '', account: 'x', n }, { idempotencyKey: `key ${n}` }),
      );
      pass(40);
      return told;
    };
    pass(30);
    return { a, host: a.host as Host, disk, pass, tell: deliver };
  }

  it('is reported to senders and queries until space is freed and the host recovers', () => {
    const { a, host, disk, pass, tell } = start(true);
    tell(1, Work);
    disk.isFull = true;
    const rejected = { reason: 'unavailable', detail: 'the disk is full', isDiskFull: true };
    expect(tell(2).refusal).toEqual(rejected);
    expect(tell(3).refusal).toEqual(rejected);
    const errors: unknown[] = [];
    host.query('desk', null, expect.unreachable, (error) => errors.push(error));
    expect(errors).toEqual([FULL]);
    pass(60_000);
    expect(disk.openings).toBeLessThan(25);
    disk.isFull = false;
    pass(5000);
    expect(tell(2)).toEqual({ refusal: null, result: { took: 2 } });
    expect(a.failed).toEqual([]);
    expect(a.outcomes).toEqual(['job1 done']);
  });

  it('does not keep a host from closing', () => {
    const { host, disk, pass, tell } = start(true);
    disk.isFull = true;
    tell(1);
    let isClosed = false;
    host.close(() => (isClosed = true));
    pass(10_000);
    expect(isClosed).toBe(true);
    expect(disk.openings).toBe(1);
  });

  it('stops a host that is not configured to wait for space', () => {
    const { a, disk, tell } = start(false);
    disk.isFull = true;
    tell(1);
    expect(a.failed).toEqual([FULL]);
  });
});

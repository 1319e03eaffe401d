import { describe, expect, it } from 'vitest';
import {
  cheapCrypto,
  emptyScope,
  keysOf,
  pull,
  writerOf,
} from '../../../../../test/fixtures/memory-replica.ts';
import { equalBytes, hex, type Json, seededRandom } from '../../../../core/kernel/index.ts';
import { stateBytes } from './checkpoint.ts';
import { Compaction, restoreCompactedLog, writeCompactedLog } from './compaction.ts';
import { ScopeLogs } from './log-storage.ts';
import { ByteReader, ByteWriter } from './byte-codec.ts';
import type { Scope } from '../scopes/scope.ts';

const NOW = 1_800_000_000_000;

/** Three authors who write to each other's records and meet now and then. */
function history(seed: string, steps = 150) {
  const random = seededRandom(seed);
  const crypto = cheapCrypto();
  const scopes = [0, 1, 2].map(() => emptyScope(crypto));
  const writers = scopes.map((scope, n) => writerOf(scope, keysOf(crypto, n), 0));
  let now = NOW;
  const write = (n: number): void => {
    const scope = scopes[n]!;
    const records = scope.logs.flatMap((log) =>
      Array.from({ length: log.folded }, (_, i) => scope.toLocalDot({ ...log.name, sequence: i })!),
    );
    const live = records.filter((each) => scope.read(each) !== null);
    now += random.below(20);
    const record = live[random.below(live.length + 1)];
    const text = `text ${random.below(1000)}`;
    if (record === undefined) {
      writers[n]!.create(
        [
          { field: 'text', set: text },
          { field: 'tags', add: 'a' },
        ],
        now,
      );
    } else if (random.chance(0.1)) {
      writers[n]!.delete(record, now);
    } else if (random.chance(0.3)) {
      writers[n]!.update(record, [{ field: 'belief', set: text }], now);
    } else {
      writers[n]!.update(record, [{ field: 'text', set: text }], now);
    }
    writers[n]!.sign();
  };
  const meet = (): void => {
    for (let round = 0; round < 2; round++) {
      for (const to of scopes) {
        for (const from of scopes) if (to !== from) pull(to, from, now + 10_000);
      }
    }
  };
  for (let i = 0; i < steps; i++) {
    write(random.below(3));
    if (random.chance(0.05)) meet();
  }
  return { crypto, scopes, writers, write, meet, random };
}

function compactAll(scope: Scope, stable = Infinity): number {
  const cut = new Compaction(scope, () => stable);
  const { size } = cut;
  while (!cut.step(50)) expect(size).toBeGreaterThan(0);
  return size;
}

const state = (scope: Scope): string =>
  hex(stateBytes(scope)) + hex(scope.fold.sketch.encode(64)) + hex(scope.heads.encode(8));

function stored(scope: Scope, logs: ScopeLogs, records: Map<string, Json>): Scope {
  logs.save((key, value) => void (value === null ? records.delete(key) : records.set(key, value)));
  const again = emptyScope(scope.options.crypto);
  const sorted = [...records]
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, value]) => ({ key, value }));
  expect(new ScopeLogs(again).load(sorted, NOW + 100_000).damaged).toEqual([]);
  return again;
}

describe('compaction', () => {
  it('preserves the visible state and drops most superseded operations', () => {
    let [before, after] = [0, 0];
    for (let seed = 0; seed < 5; seed++) {
      const { scopes, write, meet } = history(`cut/${seed}`);
      meet();
      const [a, b] = scopes as [Scope, Scope];
      const whole = state(b);
      before += a.logs.reduce((sum, log) => sum + log.end, 0);
      compactAll(a);
      after += a.logs.reduce((sum, log) => sum + log.end, 0);
      expect(state(a)).toBe(whole);
      for (let i = 0; i < 30; i++) write(i % 3);
      meet();
      expect(state(a)).toBe(state(b));
      compactAll(a);
      compactAll(b);
      expect(state(a)).toBe(state(b));
      // Folding again begins at the cut and ends where it was.
      const live = state(a);
      a.fold.clear();
      for (const log of a.logs) while (log.folded < log.foldable) a.fold.applyNext(log);
      expect(state(a)).toBe(live);
    }
    expect(after).toBeLessThan(before * 0.75);
  });

  it('leaves the state unchanged and recomputable when only a random prefix of each log may be compacted', () => {
    for (let seed = 0; seed < 5; seed++) {
      const { scopes, meet, random } = history(`part/${seed}`);
      meet();
      const [a, b] = scopes as [Scope, Scope];
      const lengths = new Map(a.logs.map((log) => [log, random.below(log.length + 1)]));
      const cut = new Compaction(a, (log) => lengths.get(log)!);
      while (!cut.step(7));
      for (const log of a.logs) expect(log.base).toBeLessThanOrEqual(lengths.get(log)!);
      expect(state(a)).toBe(state(b));
      const live = state(a);
      a.fold.clear();
      for (const log of a.logs) while (log.folded < log.foldable) a.fold.applyNext(log);
      expect(state(a)).toBe(live);
    }
  });

  it('keeps superseded values and creation times correct across repeated compactions', () => {
    const crypto = cheapCrypto();
    const scope = emptyScope(crypto);
    const [first, second] = [0, 1].map((n) => writerOf(scope, keysOf(crypto, n), 0)) as [
      ReturnType<typeof writerOf>,
      ReturnType<typeof writerOf>,
    ];
    const created = first.create([{ field: 'belief', set: 'old words' }], NOW);
    if (!created.ok) throw new Error(created.message);
    first.sign();
    compactAll(scope);
    for (const set of ['newer', 'newest']) {
      second.update(created.record, [{ field: 'belief', set }], NOW + 1000);
    }
    second.create([{ field: 'text', set: 'the last one' }], NOW + 1000);
    second.sign();
    compactAll(scope);
    expect(scope.logs.map(({ base }) => base)).toEqual([1, 3]);
    const live = state(scope);
    scope.fold.clear();
    expect(state(scope)).toBe(live);
    expect(scope.read(created.record)!.fields.get('belief')!.values).toEqual(['newest']);
    expect(scope.logs[0]!.stamp(0).ms).toBe(NOW);
    // Who forgets what he said forgets what was cut too.
    first.erase(created.record, scope.fold.recordOperations(created.record), NOW + 2000);
    expect(scope.logs.map((log) => Buffer.from(log.bytes).toString('latin1')).join()).not.toMatch(
      /old words|newer/,
    );
  });

  it('still lets an erasure remove an old value of a record after the revisions in between were compacted away', () => {
    for (const reloads of [false, true]) {
      const crypto = cheapCrypto();
      const scope = emptyScope(crypto);
      const [first, second] = [0, 1].map((epoch) => writerOf(scope, keysOf(crypto, 0), epoch));
      const { record } = first.create([{ field: 'belief', set: 'first' }], NOW);
      first.update(record, [{ field: 'belief', set: 'a secret' }], NOW);
      first.sign();
      compactAll(scope);
      for (const set of ['third', 'fourth', 'fifth']) {
        second.update(record, [{ field: 'belief', set }], NOW + 1000);
      }
      second.sign();
      compactAll(scope);
      if (reloads) scope.fold.clear();
      second.erase(record, scope.fold.recordOperations(record), NOW + 2000);
      expect(
        scope.logs.map((log) => Buffer.from(log.bytes).toString('latin1')).join(),
      ).not.toContain('a secret');
    }
  });

  it('accepts an erasure of operations that only this replica has compacted', () => {
    const crypto = cheapCrypto();
    const [here, there] = [emptyScope(crypto), emptyScope(crypto)];
    const writer = writerOf(there, keysOf(crypto, 0), 0);
    const created = writer.create([{ field: 'text', set: 'one' }], NOW);
    if (!created.ok) throw new Error(created.message);
    for (const set of ['two', 'three']) {
      writer.update(created.record, [{ field: 'text', set }], NOW);
    }
    writer.sign();
    pull(here, there, NOW);
    compactAll(here);
    writer.erase(created.record, there.fold.recordOperations(created.record), NOW);
    writer.sign();
    pull(here, there, NOW);
    expect(state(here)).toBe(state(there));
    expect(here.read(created.record)).toBeNull();
  });

  it('can be stored, reloaded and continued', () => {
    const { crypto, scopes, writers, meet, write } = history('stored');
    const [a, b] = scopes as [Scope, Scope];
    const logs = new ScopeLogs(a);
    const records = new Map<string, Json>();
    for (let round = 0; round < 3; round++) {
      for (let i = 0; i < 20; i++) write(i % 3);
      meet();
      expect(state(stored(a, logs, records))).toBe(state(b));
      compactAll(a);
      const size = [...records.values()].reduce<number>(
        (sum, each) => sum + (each as string).length,
        0,
      );
      expect(state(stored(a, logs, records))).toBe(state(b));
      expect(
        [...records.values()].reduce<number>((sum, each) => sum + (each as string).length, 0),
      ).toBeLessThan(size);
    }
    const to = new ByteWriter();
    for (const log of a.logs) writeCompactedLog(to, a, log);
    const bytes = to.toBytes();
    const again = emptyScope(crypto);
    const from = new ByteReader(bytes);
    for (const _ of a.logs) expect(restoreCompactedLog(from, again)).not.toBeNull();
    again.fold.clear();
    expect(equalBytes(stateBytes(again), stateBytes(b))).toBe(true);
    expect(state(again)).toBe(state(b));
    // What follows may name a log that nobody in front of the line spoke of.
    const fourth = writerOf(a, keysOf(crypto, 7), 0);
    const created = fourth.create([{ field: 'text', set: 'by a fourth author' }], NOW + 100_000);
    fourth.sign();
    if (created.ok) {
      writers[0]!.update(created.record, [{ field: 'text', set: 'and changed' }], NOW + 100_001);
    }
    writers[0]!.sign();
    expect(state(stored(a, logs, records))).toBe(state(a));
    for (let i = 0; i < bytes.length; i += 31) {
      const damaged = bytes.slice();
      damaged[i]! ^= 1 << (i % 8);
      const reader = new ByteReader(damaged);
      const scope = emptyScope(crypto);
      // Whatever it says, it never throws.
      for (let n = 0; n < 3 && restoreCompactedLog(reader, scope) !== null; n++);
    }
  });
});

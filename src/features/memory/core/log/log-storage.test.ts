import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../../core/kernel/index.ts';
import {
  cheapCrypto,
  emptyScope,
  keysOf,
  pull,
  writerOf,
} from '../../../../../test/fixtures/memory-replica.ts';
import { stateBytes } from './checkpoint.ts';
import { type Scope, ScopeLogs } from '../index.ts';

const NOW = 1_800_000_000_000;
const crypto = cheapCrypto();

/** A store that takes what an actor puts, and how often. */
function disk() {
  const records = new Map<string, string>();
  const stats = { puts: 0, bytes: 0 };
  const put = (key: string, value: string | null): void => {
    if (value === null) return void records.delete(key);
    expect(JSON.stringify(value).length).toBeLessThanOrEqual(262_144);
    records.set(key, value);
    stats.puts += 1;
    stats.bytes += value.length;
  };
  const sorted = () =>
    [...records].toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([key, value]) => ({ key, value }));
  return { records, stats, put, sorted };
}

function reopened(from: ReturnType<typeof disk>): {
  readonly scope: Scope;
  readonly damaged: readonly string[];
} {
  const scope = emptyScope(crypto);
  return { scope, damaged: new ScopeLogs(scope).load(from.sorted(), NOW + 100_000).damaged };
}

describe('the operations of a scope on disk', () => {
  it('reload to the same state after every input, including erasures and forks', () => {
    const random = seededRandom('durable');
    const scope = emptyScope(crypto);
    const other = emptyScope(crypto);
    const store = disk();
    const logs = new ScopeLogs(scope);
    const mine = writerOf(scope, keysOf(crypto, 1), 0);
    const theirs = writerOf(other, keysOf(crypto, 2), 0);
    const records: number[] = [];
    for (let step = 0; step < 120; step++) {
      const size = step === 50 ? 200_000 : random.below(400); // one that takes two records
      const set = 'x'.repeat(size) + step;
      const kind = random.below(10);
      if (kind < 6) {
        const written = mine.create([{ field: 'text', set }], NOW + step);
        if (written.ok) records.push(written.record);
      } else if (kind < 8) {
        theirs.create([{ field: 'text', set }], NOW + step);
        theirs.sign();
        pull(scope, other, NOW + step);
      } else if (records.length > 0) {
        const record = records.splice(random.below(records.length), 1)[0]!;
        expect(mine.erase(record, [record], NOW + step).ok).toBe(true);
      }
      mine.sign();
      logs.save(store.put);
      if (step % 40 !== 39) continue;
      const again = reopened(store);
      expect(again.damaged).toEqual([]);
      expect(stateBytes(again.scope)).toEqual(stateBytes(scope));
    }
  });

  it('hold no byte of what was erased', () => {
    const scope = emptyScope(crypto);
    const store = disk();
    const logs = new ScopeLogs(scope);
    const writer = writerOf(scope, keysOf(crypto, 1), 0);
    const secret = writer.create([{ field: 'text', set: 'the secret word' }], NOW);
    for (let i = 0; i < 20; i++) {
      writer.create([{ field: 'text', set: `other ${i}` }], NOW);
      writer.sign();
      logs.save(store.put);
    }
    const all = (): string =>
      store
        .sorted()
        .map(({ value }) => Buffer.from(value, 'base64').toString('latin1'))
        .join('');
    expect(all()).toContain('the secret word');
    if (secret.ok) writer.erase(secret.record, [secret.dot], NOW);
    writer.sign();
    logs.save(store.put);
    expect(all()).not.toContain('the secret word');
    expect(stateBytes(reopened(store).scope)).toEqual(stateBytes(scope));
  });

  it('use few records with low write amplification, although each write is stored at once', () => {
    const scope = emptyScope(crypto);
    const store = disk();
    const logs = new ScopeLogs(scope);
    const writer = writerOf(scope, keysOf(crypto, 1), 0);
    for (let i = 0; i < 3000; i++) {
      writer.create(
        [{ field: 'text', set: `what number ${i} learned, in about as many words as usual` }],
        NOW + i,
      );
      writer.sign();
      logs.save(store.put);
    }
    const held = store.sorted().reduce((sum, { value }) => sum + value.length, 0);
    expect(store.records.size).toBeLessThan(30);
    expect(store.stats.bytes / held).toBeLessThan(6);
  });

  it('are reported and rejected if they were tampered with', () => {
    const scope = emptyScope(crypto);
    const store = disk();
    const logs = new ScopeLogs(scope);
    const writer = writerOf(scope, keysOf(crypto, 1), 0);
    writer.create([{ field: 'text', set: 'true' }], NOW);
    writer.sign();
    logs.save(store.put);
    const [key, value] = [...store.records][0]!;
    store.records.set(key, `${value.slice(0, -20)}AAAA${value.slice(-16)}`);
    expect(store.records.get(key)).not.toBe(value);
    const again = reopened(store);
    expect(stateBytes(again.scope).length).toBe(0);
    expect(again.damaged).toEqual([key]);
  });
});

import { describe, expect, it } from 'vitest';
import {
  cheapCrypto,
  emptyScope,
  keysOf,
  pull,
  TERMS,
  writerOf,
} from '../../../../../test/fixtures/memory-replica.ts';
import { hex, seededRandom } from '../../../../core/kernel/index.ts';
import { stateBytes } from './checkpoint.ts';
import { Compaction } from './compaction.ts';
import { ScopeLogs } from './log-storage.ts';
import { answerRequest, frontier } from '../sync/reconcile.ts';
import { mergeSnapshot, PART_BYTES, readSnapshot, Snapshot } from './snapshot.ts';
import { nextWriter } from './writer.ts';
import { tiered } from '../../../../../test/seeds.ts';

const SEEDS = Math.max(tiered(4, 20), 10 * Number(process.env.SKEIN_SEEDS ?? 0));
const NOW = 1_800_000_000_000;
const LATER = NOW + 1_000_000;
const crypto = cheapCrypto();
const terms = {
  ...TERMS,
  deleteWins: true,
  erasers: [0, 1, 2, 3].map((n) => keysOf(crypto, n).publicKey),
};
const fresh = (options = {}) => emptyScope(crypto, terms, { cells: 16, ...options });
const state = (scope) =>
  hex(stateBytes(scope)) + hex(scope.fold.sketch.encode(4)) + hex(scope.heads.encode(4));
const held = (scope) => scope.logs.map((log) => Buffer.from(log.bytes).toString('latin1')).join();

/** `between` runs after each step. */
function finish(steps, between = () => {}) {
  for (let next = steps.next(); ; next = steps.next()) {
    if (next.done) return next.value;
    between();
  }
}

function partsOf(scope) {
  const snapshot = new Snapshot(scope);
  const parts = [];
  for (let last = false; !last;) {
    const part = snapshot.part(parts.length);
    parts.push(part.bytes.slice());
    ({ last } = part);
  }
  return parts;
}

const cutsOf = (scope) => finish(readSnapshot(partsOf(scope), scope));

function merge(older, cuts, between = () => {}) {
  const into = fresh(older.options);
  const result = finish(
    mergeSnapshot(cuts, older, into, LATER, () => into.changed.clear()),
    between,
  );
  return { ...result, scope: result.outcome === 'merged' ? into : older };
}

function compact(scope, stable = () => Infinity) {
  const cut = new Compaction(scope, stable);
  while (!cut.step(1000));
}

function reloaded(scope) {
  const records = new Map();
  for (const log of scope.logs) scope.changed.add(log);
  new ScopeLogs(scope).save(
    (key, value) => void (value === null ? records.delete(key) : records.set(key, value)),
  );
  const again = fresh(scope.options);
  const sorted = [...records]
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, value]) => ({ key, value }));
  expect(new ScopeLogs(again).load(sorted, LATER).damaged).toEqual([]);
  return again;
}

/**
 * A scope in which one author learned these texts, revised the first if asked to, and compacted.
 */
function aged(author, texts, revises = false) {
  const scope = fresh();
  const writer = writerOf(scope, keysOf(crypto, author), 0);
  const records = texts.map((set) => writer.create([{ field: 'text', set }], NOW).record);
  for (const set of revises ? ['once', 'twice'] : []) {
    writer.update(records[0], [{ field: 'text', set }], NOW);
  }
  writer.sign();
  compact(scope);
  return scope;
}

/**
 * Replicas that write, compact anywhere, restart, are copied and meet at random, beside one that
 * hears everything and never compacts.
 */
function runRandomHistory(seed) {
  const random = seededRandom(seed);
  const witness = fresh();
  const replicas = Array.from({ length: 2 + random.below(3) }, (_, n) => ({
    keys: keysOf(crypto, n),
  }));
  const open = (replica, scope) => {
    scope.options.epochSeed = random.below(2 ** 30);
    Object.assign(replica, { scope, writer: null });
  };
  for (const replica of replicas) open(replica, fresh());
  const erased = [];
  let merges = 0;
  const takeFrom = (to, from) => {
    if (answerRequest(from.scope, frontier(to.scope)).needsSnapshot) {
      const { outcome, forked, scope } = merge(to.scope, cutsOf(from.scope));
      expect(outcome, seed).toBe('merged');
      expect(forked, seed).toEqual([]);
      open(to, scope);
      merges += 1;
    }
    pull(to.scope, from.scope, LATER);
  };
  const write = (replica, text) => {
    const { scope, keys } = replica;
    if (replica.writer === null || random.chance(0.3)) {
      replica.writer = nextWriter(scope, keys, NOW);
    }
    const { writer } = replica;
    const live = [...scope.fold.records()].filter((each) => scope.read(each) !== null);
    const record = live[random.below(Math.min(live.length, 8) + 1)];
    const what = random.below(20);
    if (record === undefined || what < 2) {
      writer.create(
        [
          { field: 'belief', set: text },
          { field: 'tags', add: 'a' },
        ],
        NOW,
      );
    } else if (what < 4) {
      const said = scope.fold.recordOperations(record);
      const texts = scope.read(record).fields.get('belief')?.values ?? [];
      writer.delete(record, NOW);
      if (what === 3 && writer.erase(record, said, NOW).ok) erased.push(...texts);
    } else if (what < 6) {
      writer.update(record, [{ field: 'tags', [what === 4 ? 'add' : 'remove']: 'a' }], NOW);
    } else if (what < 8) {
      writer.update(record, [{ field: 'seen', count: 1 }], NOW);
    } else {
      writer.update(record, [{ field: 'belief', set: text }], NOW);
    }
    writer.sign();
    pull(witness, scope, LATER);
  };
  for (let step = 0; step < 120; step++) {
    const [one, other] = [0, 1].map(() => replicas[random.below(replicas.length)]);
    const what = random.below(40);
    if (what < 24) {
      write(one, `<text ${step}>`);
    } else if (what < 31) {
      compact(one.scope, (log) => (random.chance(0.6) ? Infinity : random.below(log.length + 1)));
    } else if (what < 33) {
      open(one, reloaded(one.scope));
    } else if (what === 33 && replicas.length < 5) {
      open(replicas[replicas.push({ keys: one.keys }) - 1], reloaded(one.scope));
    } else if (one !== other) {
      takeFrom(one, other);
    }
  }
  const [hub, ...rest] = replicas;
  for (const each of rest) takeFrom(hub, each);
  for (const each of rest) takeFrom(each, hub);
  for (const { scope } of replicas) {
    expect(state(scope), seed).toBe(state(witness));
    expect(state(reloaded(scope)), seed).toBe(state(witness));
    expect(scope.forks.size, seed).toBe(0);
    const bytes = held(scope);
    expect(
      erased.filter((text) => bytes.includes(text)),
      seed,
    ).toEqual([]);
  }
  return { merges, erased: erased.length };
}

describe('merging a snapshot', () => {
  it(
    'matches an uncompacted replica for any order of writes, compactions, copies and syncs',
    () => {
      const runs = Array.from({ length: SEEDS }, (_, n) => runRandomHistory(`merge/${n}`));
      expect(runs.reduce((sum, { merges }) => sum + merges, 0)).toBeGreaterThan(runs.length * 3);
      expect(runs.reduce((sum, { erased }) => sum + erased, 0)).toBeGreaterThan(runs.length);
    },
    Math.max(60_000, SEEDS * 3000),
  );

  it('keeps a local write that is made at any point during the merge', () => {
    const cuts = cutsOf(aged(1, ['theirs']));
    let total = 0;
    merge(aged(0, ['ours']), cuts, () => (total += 1));
    for (let at = 0; at < total; at++) {
      const older = aged(0, ['ours']);
      let steps = 0;
      const { scope } = merge(older, cuts, () => {
        if (steps++ !== at) return;
        const writer = writerOf(older, keysOf(crypto, 0), 1);
        writer.create([{ field: 'text', set: 'meanwhile' }], NOW);
        writer.sign();
      });
      expect(held(scope)).toContain('meanwhile');
    }
  });

  it('rejects an unsigned compaction, and rows that contradict the signed chain or a local operation', () => {
    const alter = (cut) => {
      const row = cut.rows.find(({ bytes }) => Buffer.from(bytes).includes('honest'));
      row.bytes.set(Buffer.from('forged'), Buffer.from(row.bytes).indexOf('honest'));
      return cut;
    };
    const [unsigned] = cutsOf(aged(1, ['first', 'honest'], true));
    unsigned.mark.signature[0] ^= 1;
    expect(merge(fresh(), [unsigned]).outcome).toBe('forged');
    expect(merge(fresh(), cutsOf(aged(1, ['first', 'honest'])).map(alter)).outcome).toBe('forged');
    const longer = aged(1, ['first', 'honest'], true);
    expect(merge(aged(1, ['first', 'honest']), cutsOf(longer)).outcome).toBe('merged');
    expect(merge(aged(1, ['first', 'honest']), cutsOf(longer).map(alter)).outcome).toBe('forged');
  });

  it('leaves out the logs of an author who is not admitted', () => {
    const both = merge(aged(1, ['admitted']), cutsOf(aged(2, ['stranger']))).scope;
    const admits = ({ author }) => hex(author) === hex(keysOf(crypto, 1).publicKey);
    const bytes = held(merge(fresh({ admits }), cutsOf(both)).scope);
    expect(bytes.includes('admitted')).toBe(true);
    expect(bytes.includes('stranger')).toBe(false);
  });

  it('keeps the local branch of a forked log whose other branch the peer compacted', () => {
    const { outcome, forked, scope } = merge(
      aged(0, ['ours']),
      cutsOf(aged(0, ['theirs', 'and more'])),
    );
    expect(outcome).toBe('unchanged');
    expect(forked.length).toBe(1);
    expect(held(scope)).toContain('ours');
  });
});

describe('a snapshot', () => {
  const pages = (letter) => Array.from({ length: 10 }, () => letter.repeat(PART_BYTES / 4));

  it('has the same parts in whatever order they are asked for', () => {
    const scope = merge(aged(0, pages('a')), cutsOf(aged(1, pages('b')))).scope;
    const parts = partsOf(scope).map(hex);
    const snapshot = new Snapshot(reloaded(scope));
    for (const n of [3, 1, 1, 4, 0]) expect(hex(snapshot.part(n).bytes)).toBe(parts[n]);
    expect(snapshot.part(parts.length)).toEqual({ bytes: new Uint8Array(0), last: true });
  });

  it('is rejected if its parts come from two different snapshots', () => {
    const [a, b] = ['a', 'b'].map((letter) => partsOf(aged(0, pages(letter))));
    expect(finish(readSnapshot(a, fresh()))).toHaveLength(1);
    expect(finish(readSnapshot([a[0], ...b.slice(1)], fresh()))).toBeNull();
  });
});

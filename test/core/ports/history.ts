/**
 * What every reader of a host's history promises: lookups by key, commits by time, checked entries,
 * and pruning.
 */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { canonicalJson, type Id, sha256Hex } from '../../../src/core/kernel/index.ts';
import type { History, HistoryDone, PrunePlan } from '../../../src/core/ports/history.ts';
import type { Journal, JournalInput, Store } from '../../../src/core/ports/index.ts';
import { defineContract, makeEnvelope, Type } from '../../../src/core/protocol/index.ts';

export interface HistoryBench {
  /** Another handle to the same partition. It journals inputs. */
  readonly store: () => Store & Journal;
  /** A reader of that partition, with or without an open store. */
  readonly history: () => History;
  /**
   * Moves what is stored to where old history is kept, if that is another place. The store is
   * closed.
   */
  readonly age: () => Promise<void> | void;
  /** Resolves when the open store has carried out the pruning that was committed last. */
  readonly pruned: () => Promise<void>;
  /**
   * Replaces a text in the stored body of a recent ledger entry, as someone with access to the
   * database could.
   */
  readonly tamper: (text: string, replacement: string) => Promise<void> | void;
  readonly dispose: () => Promise<void> | void;
}

const Note = defineContract('test.event.note.v1', Type.Unknown());
const Report = defineContract('flow.intent.report.v1', Type.Unknown());
const idOf = (name: string | number) => sha256Hex(String(name)).slice(0, 32) as Id;
const timeOf = (n: number) => 1_000_000 + n * 1000;
const range = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => from + i);

function call<T>(start: (done: HistoryDone<T>) => void): Promise<T> {
  return new Promise((resolve, reject) =>
    start((error, value) => (error === null ? resolve(value) : reject(error))),
  );
}

async function pages(read) {
  const all = [];
  let cursor = null;
  do {
    const after = cursor;
    all.push(await call((done) => read(after, done)));
    ({ cursor } = all.at(-1));
  } while (cursor !== null);
  return all;
}

const inputAt = (n: number, input, causation: Id | null = null): JournalInput => ({
  room: 'work',
  input,
  at: timeOf(n),
  causation,
  ids: [],
});

function message(n: number, headers = {}, contract = Note, data: unknown = n): JournalInput {
  const own = {
    id: idOf(n),
    source: 'host:test/a',
    audience: 'host:test/a',
    subject: '',
    time: timeOf(n),
  };
  return inputAt(n, {
    kind: 'message',
    envelope: makeEnvelope(contract, data, { ...own, ...headers }),
  });
}

const decision = (n: number, causation: Id | null, body: object = { n }) => ({
  kind: 'decision',
  id: idOf(`entry ${n}`),
  causation,
  time: timeOf(n),
  body: canonicalJson(body),
});

export function historyConformance(name: string, makeBench: () => HistoryBench): void {
  describe(`${name} as a history`, () => {
    let bench: HistoryBench;
    let store: Store & Journal;
    let [incarnation, sequence] = [0, 0];

    async function open() {
      store = bench.store();
      ({ incarnation } = await call((done) => store.open(done)));
      sequence = 0;
    }
    const close = () => new Promise((resolve) => store.close(resolve));
    async function age() {
      await close();
      await bench.age();
      await open();
    }
    function commit(inputs: readonly JournalInput[], entries = [], writes = []) {
      for (const input of inputs) store.record(input, 'full');
      return call((done) => store.commit({ sequence: (sequence += 1), writes, entries }, done));
    }
    /** Message `n` arrives at `timeOf(n)`, writes a record and makes an entry. */
    async function work(from: number, to: number, headers = {}) {
      for (const n of range(from, to)) {
        const write = { actor: 'work', table: 'last', key: 'n', version: 1, value: String(n) };
        await commit([message(n, headers)], [decision(n, idOf(n))], [write]);
      }
    }
    async function mentions(...keys: string[]) {
      const history = bench.history();
      const all = await pages((cursor, done) => history.mentions(keys, cursor, done));
      return {
        inputs: all.flatMap((page) => page.inputs),
        entries: all.flatMap((page) => page.entries),
      };
    }
    async function commits(from: number, to: number) {
      const history = bench.history();
      const all = await pages((cursor, done) =>
        history.commits({ from: timeOf(from), to: timeOf(to) }, cursor, done),
      );
      return all.flatMap((page) => page.commits).filter(({ inputs }) => inputs.length > 0);
    }
    const numbersOf = (inputs) => inputs.map(({ at }) => (at - timeOf(0)) / 1000);
    const check = (indexes: number[]) => call((done) => bench.history().check(indexes, done));
    const prunedBefore = () => call((done) => bench.history().prunedBefore(done));
    const plan = (n: number) =>
      call<PrunePlan>((done) => bench.history().planPrune(timeOf(n), done));

    beforeEach(() => ((bench = makeBench()), open()));
    afterEach(() => bench.dispose());

    it('is empty for a new store', async () => {
      expect(await mentions(idOf(1))).toEqual({ inputs: [], entries: [] });
      expect(await commits(0, 100)).toEqual([]);
      expect(await check([])).toEqual([]);
      expect(await prunedBefore()).toBe(0);
    });

    describe.each(['recent', 'old'])('of %s commits', (when) => {
      const settle = () => (when === 'old' ? age() : undefined);

      it('finds exactly the inputs that mention an id as message id, correlation, causation or key, each once', async () => {
        const key = idOf('key');
        const outcome = { status: 'done', value: null };
        const inputs = [
          message(1, { id: key }),
          message(2, { correlation: key }),
          message(3, { causation: key }),
          message(4, { idempotencyKey: key }),
          message(5, {}, Report, { requests: [{ key: `agent/${key}` }] }),
          inputAt(6, { kind: 'timer', key: `#wait agent/${key}/1` }),
          inputAt(7, { kind: 'activity', key: `agent/${key}`, fence: 1, attempt: 1, outcome }),
          inputAt(8, { kind: 'timer', key: 'other' }, key),
        ];
        const text = "order 'ä' 100%";
        await commit([...inputs, message(9), message(10, { idempotencyKey: text })]);
        const place = { incarnation, commit: sequence };
        await settle();
        expect((await mentions(key)).inputs).toEqual(
          inputs.map((input) => ({ ...input, ...place })),
        );
        expect(numbersOf((await mentions(idOf(2), key, text)).inputs)).toEqual([
          ...range(1, 9),
          10,
        ]);
        expect((await mentions(key.slice(0, 16), 'order', '%')).inputs).toEqual([]);
      });

      it('finds a ledger entry by the id of its cause and by an id in its body', async () => {
        const key = idOf('key');
        await commit(
          [],
          [decision(1, key), decision(2, idOf(2)), decision(3, null, { deep: [`agent/${key}`] })],
        );
        await settle();
        const { entries } = await mentions(key);
        expect(entries.map(({ body }) => Buffer.from(body).toString())).toEqual([
          '{"n":1}',
          `{"deep":["agent/${key}"]}`,
        ]);
        expect(entries[1].index - entries[0].index).toBe(2);
        expect(await check(entries.map(({ index }) => index))).toEqual([]);
      });

      it('lists the commits of a time range in order, with their inputs and writes', async () => {
        await work(0, 6);
        const first = incarnation;
        await settle();
        const found = await commits(2, 4);
        const numbers = numbersOf(found.flatMap(({ inputs }) => inputs));
        expect(numbers).toEqual(range(numbers[0], numbers.at(-1) + 1));
        expect(numbers).toEqual(expect.arrayContaining([2, 3, 4]));
        expect(found[numbers.indexOf(3)]).toMatchObject({
          incarnation: first,
          sequence: 4,
          inputs: [message(3)],
          writes: [{ table: 'last', value: '3' }],
        });
      });
    });

    it('pages without gaps or duplicates across restarts and archived history', async () => {
      const correlation = idOf('all');
      for (const n of range(0, 12)) {
        await work(n * 2, n * 2 + 2, { correlation });
        if (n < 11) await age();
      }
      expect(numbersOf((await mentions(correlation)).inputs).toSorted((a, b) => a - b)).toEqual(
        range(0, 24),
      );
      expect(numbersOf((await commits(0, 24)).flatMap(({ inputs }) => inputs))).toEqual(
        range(0, 24),
      );
    });

    it('shows only what is committed, and needs no open store', async () => {
      await work(0, 1);
      store.record(message(1), 'full');
      expect(numbersOf((await mentions(idOf(0), idOf(1))).inputs)).toEqual([0]);
      await close();
      expect(numbersOf((await mentions(idOf(0))).inputs)).toEqual([0]);
    });

    it('names an entry that was changed, and one that does not exist', async () => {
      await commit([], [decision(1, idOf(1), { amount: 100 }), decision(2, idOf(1))]);
      const indexes = (await mentions(idOf(1))).entries.map(({ index }) => index);
      await close();
      await bench.tamper('"amount":100', '"amount":900');
      expect(await check(indexes)).toEqual([expect.stringContaining(`entry ${indexes[0]}`)]);
      expect(await check([1_000_000])).toEqual([expect.stringContaining('entry 1000000')]);
    });

    it('plans a pruning without side effects, and removes only older history on commit', async () => {
      await work(0, 5);
      await age();
      await work(5, 10);
      const all = range(0, 10).map(idOf);
      const before = await mentions(...all);
      expect(await plan(-1)).toMatchObject({ entries: 0, commits: 0 });
      const { record, ...planned } = await plan(7);
      expect(planned).toMatchObject({ entries: 7, keptOpen: 0, keptDamaged: 0 });
      expect(planned.commits).toBeGreaterThanOrEqual(7); // a store may journal its opening as one
      expect(await mentions(...all)).toEqual(before);
      expect(await prunedBefore()).toBe(0);

      await commit([], [{ ...decision(10, null, record), kind: 'erasure' }]);
      await bench.pruned();
      const after = await mentions(...all);
      expect(numbersOf(after.inputs)).toEqual([7, 8, 9]);
      expect(after.entries).toEqual(before.entries.slice(7));
      expect(numbersOf((await commits(0, 10)).flatMap(({ inputs }) => inputs))).toEqual([7, 8, 9]);
      expect(await check(before.entries.map(({ index }) => index))).toEqual([]);
      expect(await prunedBefore()).toBe(timeOf(7));
      expect(await plan(7)).toMatchObject({ entries: 0, commits: 0 });
    });

    it('keeps the history of a message that a dead letter names', async () => {
      await work(0, 4);
      const value = canonicalJson({ key: `in/${idOf(1)}`, kind: 'in' });
      await commit(
        [],
        [],
        [{ actor: 'host', table: 'dead', key: `in/${idOf(1)}`, version: 1, value }],
      );
      const { record, ...planned } = await plan(4);
      expect(planned).toMatchObject({ entries: 3, keptOpen: 1 });
      await commit([], [{ ...decision(10, null, record), kind: 'erasure' }]);
      await bench.pruned();
      const { inputs, entries } = await mentions(...range(0, 4).map(idOf));
      expect(numbersOf(inputs)).toEqual([1]);
      expect(entries.length).toBe(1);
    });

    it('does not prune an entry that was changed', async () => {
      await commit([], [decision(1, idOf(1), { amount: 100 })]);
      await close();
      await bench.tamper('"amount":100', '"amount":900');
      expect(await plan(4)).toMatchObject({ entries: 0, keptDamaged: 1 });
    });
  });
}

/** What every journal promises: inputs are there exactly when the commit of their effects is. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Id } from '../../../src/core/kernel/index.ts';
import type {
  Journal,
  JournaledIncarnation,
  JournalInput,
  Opened,
  Store,
} from '../../../src/core/ports/index.ts';

export interface JournalBench {
  /** Another handle to the same partition. */
  readonly store: () => Store & Journal;
  /** The process that holds this handle dies now. */
  readonly crash: (store: Store & Journal) => Promise<void> | void;
  /** What is journaled, read while nobody holds the partition. */
  readonly lives: () => readonly JournaledIncarnation[] | Promise<readonly JournaledIncarnation[]>;
  readonly wait: <T>(promise: Promise<T>) => Promise<T>;
  readonly dispose: () => Promise<void> | void;
}

export function journalConformance(name: string, makeBench: () => JournalBench): void {
  describe(`${name} as a journal`, () => {
    let bench: JournalBench;
    beforeEach(() => void (bench = makeBench()));
    afterEach(() => bench.dispose());

    const open = (store: Store): Promise<Opened> =>
      bench.wait(
        new Promise((resolve, reject) =>
          store.open((error, opened) => (error === null ? resolve(opened!) : reject(error))),
        ),
      );
    const commit = (store: Store, sequence: number, n: number): Promise<void> =>
      bench.wait(
        new Promise((resolve, reject) =>
          store.commit({ sequence, writes: [put(n)], entries: [] }, (error) =>
            error === null ? resolve() : reject(error),
          ),
        ),
      );
    const close = (store: Store): Promise<void> =>
      bench.wait(new Promise((resolve) => store.close(resolve)));

    it("returns each incarnation's initial records and its commits with their inputs and writes in order", async () => {
      const first = bench.store();
      const { incarnation } = await open(first);
      first.record(timer(1), 'full');
      first.record(timer(2), 'window');
      first.record(timer(3), 'full');
      await commit(first, 1, 1);
      await commit(first, 2, 2);
      await close(first);
      const second = bench.store();
      await open(second);
      second.record(timer(4), 'window');
      await commit(second, 1, 3);
      await close(second);
      expect(await bench.lives()).toEqual([
        {
          incarnation,
          records: [],
          commits: [
            { sequence: 1, inputs: [timer(1), timer(2), timer(3)], writes: [put(1)] },
            { sequence: 2, inputs: [], writes: [put(2)] },
          ],
          gaps: [],
        },
        {
          incarnation: incarnation + 1,
          records: [put(1), put(2)],
          commits: [{ sequence: 1, inputs: [timer(4)], writes: [put(3)] }],
          gaps: [],
        },
      ]);
    });

    it('returns activity results unchanged, including large ones', async () => {
      const result = (value: unknown): JournalInput => ({
        ...timer(1),
        input: {
          kind: 'activity',
          key: 'a',
          fence: 1,
          attempt: 1,
          outcome: { status: 'done', value },
        },
      });
      const inputs = [
        result({ text: 'ä'.repeat(3000) }),
        result({ text: 'ä'.repeat(3000) }),
        result(null),
        result('short'),
      ];
      const store = bench.store();
      await open(store);
      for (const input of inputs) store.record(input, 'full');
      await commit(store, 1, 1);
      await close(store);
      expect((await bench.lives()).at(-1)).toMatchObject({ commits: [{ inputs }], gaps: [] });
    });

    it('drops uncommitted inputs when its host crashes', async () => {
      const store = bench.store();
      const { incarnation } = await open(store);
      await commit(store, 1, 1);
      store.record(timer(1), 'full');
      await bench.crash(store);
      const next = bench.store();
      await open(next);
      await commit(next, 1, 2);
      await close(next);
      expect(
        (await bench.lives()).find((life) => life.incarnation === incarnation)!.commits,
      ).toEqual([{ sequence: 1, inputs: [], writes: [put(1)] }]);
      expect((await bench.lives()).at(-1)!.commits[0]!.inputs).toEqual([]);
    });

    it('reports inputs that a contract excludes from journaling as gaps', async () => {
      const store = bench.store();
      await open(store);
      store.record(timer(1), 'none');
      store.record(timer(2), 'none');
      await commit(store, 1, 1);
      await close(store);
      expect((await bench.lives()).at(-1)!.gaps).toEqual([
        expect.stringMatching(/^2 of timer before commit 1 were not journaled/),
      ]);
    });
  });
}

function timer(n: number): JournalInput {
  const id = n.toString(16).padStart(32, '0') as Id;
  return {
    room: 'work',
    input: { kind: 'timer', key: `t${n}` },
    at: 1000 + n,
    causation: null,
    ids: [id],
  };
}

function put(n: number) {
  return { actor: 'work', table: 'task', key: String(n), version: 1, value: `{"n":${n}}` };
}

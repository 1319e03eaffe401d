/** What every Register promises. */
import { describe, expect, it } from 'vitest';
import type {
  Register,
  RegisterChange,
  Registered,
  Swapped,
} from '../../../src/core/ports/index.ts';

export interface RegisterBench {
  /** The same register as another host reaches it. */
  readonly client: () => Register;
  /** Lets what is under way arrive. */
  readonly wait: <T>(promise: Promise<T>) => Promise<T>;
  /** Until a change of another client was surely told. */
  readonly settle: () => Promise<void>;
  readonly dispose: () => void;
}

export function registerConformance(name: string, makeBench: () => RegisterBench): void {
  const withBench = (run: (bench: RegisterBench) => Promise<void>) => async (): Promise<void> => {
    const bench = makeBench();
    try {
      await run(bench);
    } finally {
      bench.dispose();
    }
  };

  describe(`${name} as a compare-and-swap register`, () => {
    it(
      'refuses a conflicting write and returns the current value',
      withBench(async ({ client, wait }) => {
        const [a, b] = [client(), client()];
        const first = await wait(swap(a, 'lead', 0, 'a'));
        expect(first.ok).toBe(true);
        const refused = await wait(swap(b, 'lead', 0, 'b'));
        const revision = first.ok ? first.revision : 0;
        expect(refused).toEqual({ ok: false, current: { key: 'lead', value: 'a', revision } });
        const second = await wait(swap(b, 'lead', revision, 'b'));
        expect(second.ok && second.revision > revision).toBe(true);
        expect((await wait(swap(a, 'lead', revision, 'a again'))).ok).toBe(false);
        expect(await wait(read(a, 'lead'))).toMatchObject({ key: 'lead', value: 'b' });
        expect(await wait(read(a, 'other'))).toBeNull();
      }),
    );

    it(
      'never reuses a revision, even after a delete or for another key',
      withBench(async ({ client, wait }) => {
        const register = client();
        const seen: number[] = [];
        let at = 0;
        for (const value of ['1', null, '2', null, null, '3']) {
          const swapped = await wait(swap(register, 'k', at, value));
          expect(swapped.ok).toBe(true);
          if (swapped.ok) seen.push(swapped.revision);
          at = value === null ? 0 : seen.at(-1)!;
          const other = await wait(swap(register, `o${seen.length}`, 0, 'x'));
          if (other.ok) seen.push(other.revision);
        }
        expect(seen).toHaveLength(12);
        expect(seen.every((revision, i) => i === 0 || revision > seen[i - 1]!)).toBe(true);
      }),
    );

    it(
      'answers concurrent writes asynchronously, with exactly one winner',
      withBench(async ({ client, wait }) => {
        const clients = [client(), client(), client()];
        let returned = false;
        const swaps = Array.from({ length: 60 }, (_, n) =>
          swap(clients[n % 3]!, 'race', 0, `value ${n}`).then((swapped) => {
            expect(returned).toBe(true);
            return swapped.ok;
          }),
        );
        returned = true;
        const won = await wait(Promise.all(swaps));
        expect(won.filter(Boolean)).toHaveLength(1);
        expect(await wait(read(clients[0]!, 'race'))).toMatchObject({
          value: `value ${won.indexOf(true)}`,
        });
      }),
    );

    it(
      'stores any text up to its size limits',
      withBench(async ({ client, wait }) => {
        const register = client();
        for (const [key, value] of [
          ['k'.repeat(256), 'v'.repeat(64 * 1024)],
          ["quote ' and % and _", 'line\nbreak \u{1f9f6} \u0001'],
          ['empty', ''],
        ] as const) {
          await wait(swap(register, key, 0, value));
          expect(await wait(read(register, key))).toMatchObject({ key, value });
        }
        expect(() => register.swap('k'.repeat(257), 0, '', () => {})).toThrow(
          /1 to 256 characters, got 257/,
        );
        expect(() => register.swap('k', 0, 'v'.repeat(64 * 1024 + 1), () => {})).toThrow(
          /the coordination store's limit is 65536/,
        );
      }),
    );

    it(
      'sends a watcher the current values and then all changes in order, until it unsubscribes',
      withBench(async ({ client, wait, settle }) => {
        const [a, b] = [client(), client()];
        await wait(swap(a, 'halt/x', 0, 'before'));
        await wait(swap(a, 'other/y', 0, 'not asked for'));
        const told: RegisterChange[] = [];
        const stop = b.watch('halt/', (change) => told.push(change));
        await settle();
        expect(told.map(({ key, value }) => [key, value])).toEqual([['halt/x', 'before']]);
        const halted = await wait(swap(a, 'halt/y', 0, 'now'));
        await wait(swap(b, 'halt/x', told[0]!.revision, null));
        await settle();
        expect(new Map(told.map(({ key, value }) => [key, value]))).toEqual(
          new Map([
            ['halt/x', null],
            ['halt/y', 'now'],
          ]),
        );
        for (const key of ['halt/x', 'halt/y']) {
          const revisions = told
            .filter((change) => change.key === key)
            .map(({ revision }) => revision);
          expect(revisions).toEqual([...new Set(revisions)].toSorted((x, y) => x - y));
        }
        stop();
        await wait(swap(a, 'halt/y', halted.ok ? halted.revision : -1, 'later'));
        await settle();
        expect(told.some(({ value }) => value === 'later')).toBe(false);
      }),
    );
  });
}

export function read(register: Register, key: string): Promise<Registered | null> {
  return new Promise((resolve, reject) =>
    register.read(key, (error, entry) => (error ? reject(error) : resolve(entry))),
  );
}

export function swap(
  register: Register,
  key: string,
  expected: number,
  value: string | null,
): Promise<Swapped> {
  return new Promise((resolve, reject) =>
    register.swap(key, expected, value, (error, swapped) =>
      error ? reject(error) : resolve(swapped!),
    ),
  );
}

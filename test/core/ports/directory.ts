/**
 * What every Directory promises: an agent is in one place at a time, and who follows it hears of
 * the next one.
 */
import { describe, expect, it } from 'vitest';
import type { Directory, Placed, Placement } from '../../../src/core/ports/index.ts';

export interface DirectoryBench {
  /** The same directory as another host reaches it. */
  readonly client: () => Directory;
  readonly wait: <T>(promise: Promise<T>) => Promise<T>;
  /** Until a move by another client was surely told. */
  readonly settle: () => Promise<void>;
  readonly dispose: () => void;
}

const ADA = 'agent:r/ada';

export function directoryConformance(name: string, makeBench: () => DirectoryBench): void {
  const withBench = (run: (bench: DirectoryBench) => Promise<void>) => async (): Promise<void> => {
    const bench = makeBench();
    try {
      await run(bench);
    } finally {
      bench.dispose();
    }
  };

  describe(`${name} as an agent directory`, () => {
    it(
      "refuses a move with a stale epoch and returns the agent's current host",
      withBench(async ({ client, wait }) => {
        const [east, west] = [client(), client()];
        expect(await wait(find(east, ADA))).toBeNull();
        const first = epochOf(await wait(place(east, ADA, 0, 'east')));
        const second = epochOf(await wait(place(west, ADA, first, 'west')));
        for (const old of [0, first]) {
          expect(await wait(place(east, ADA, old, 'east'))).toEqual({
            ok: false,
            current: { agent: ADA, host: 'west', epoch: second },
          });
        }
        expect(await wait(find(east, ADA))).toEqual({ agent: ADA, host: 'west', epoch: second });
        expect(await wait(find(east, `${ADA}-and-others`))).toBeNull();
      }),
    );

    it(
      'never reuses an epoch, even after the agent had no host',
      withBench(async ({ client, wait }) => {
        const directory = client();
        const first = epochOf(await wait(place(directory, ADA, 0, 'east')));
        const gone = epochOf(await wait(place(directory, ADA, first, null)));
        expect(await wait(find(directory, ADA))).toBeNull();
        const back = epochOf(await wait(place(directory, ADA, 0, 'east')));
        const other = epochOf(await wait(place(directory, 'agent:r/ben', 0, 'east')));
        expect(first < gone).toBe(true);
        expect(gone < back).toBe(true);
        expect(back < other).toBe(true);
      }),
    );

    it(
      'lets exactly one of two concurrent moves of an agent succeed',
      withBench(async ({ client, wait }) => {
        const clients = [client(), client()];
        const moves = clients.map((directory, n) => place(directory, ADA, 0, `host ${n}`));
        const won = (await wait(Promise.all(moves))).map(({ ok }) => ok);
        expect(won.filter(Boolean)).toHaveLength(1);
        expect(await wait(find(clients[0]!, ADA))).toMatchObject({
          host: `host ${won.indexOf(true)}`,
        });
      }),
    );

    it(
      'notifies a watcher once when the watched agent gets a new host, unless the watch was cancelled',
      withBench(async ({ client, wait, settle }) => {
        const [east, west] = [client(), client()];
        const told: Placement[] = [];
        west.follow(ADA, 0, (found) => void told.push(found));
        const first = epochOf(await wait(place(east, ADA, 0, 'east')));
        await settle();
        expect(told).toEqual([{ agent: ADA, host: 'east', epoch: first }]);
        west.follow(ADA, first, (found) => void told.push(found));
        west.follow(ADA, first, () => expect.unreachable())();
        await wait(place(east, `${ADA}-and-others`, 0, 'east'));
        await wait(place(east, ADA, first, null));
        await settle();
        expect(told).toHaveLength(1);
        const second = epochOf(await wait(place(west, ADA, 0, 'west')));
        await wait(place(west, ADA, second, 'north'));
        await settle();
        expect(told).toHaveLength(2);
        expect(told[1]!.epoch).toBeGreaterThanOrEqual(second);
      }),
    );
  });
}

function epochOf(placed: Placed): number {
  if (!placed.ok) throw new Error(`it is at ${placed.current?.host ?? 'no host'}`);
  return placed.epoch;
}

function find(directory: Directory, agent: string): Promise<Placement | null> {
  return new Promise((resolve, reject) =>
    directory.find(agent, (error, found) => (error ? reject(error) : resolve(found))),
  );
}

function place(
  directory: Directory,
  agent: string,
  epoch: number,
  host: string | null,
): Promise<Placed> {
  return new Promise((resolve, reject) =>
    directory.place(agent, epoch, host, (error, placed) =>
      error ? reject(error) : resolve(placed!),
    ),
  );
}

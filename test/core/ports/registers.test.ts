/** Register, Directory and Query of both runtimes against what the ports promise. */
import { join } from 'node:path';
import { afterEach, beforeEach, describe, vi } from 'vitest';
import { registerDirectory } from '../../../src/core/host/index.ts';
import { seededRandom } from '../../../src/core/kernel/index.ts';
import { SqliteQuery, SqliteRegister } from '../../../src/runtime/embedded/index.ts';
import { Timeline } from '../../../src/runtime/simulation/index.ts';
import { SimRegister } from '../../runtime/simulation/register.ts';
import { SimQuery } from '../../runtime/simulation/query.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { queryConformance } from './query.ts';
import { directoryConformance, type DirectoryBench } from './directory.ts';
import { type RegisterBench, registerConformance } from './register.ts';

const LOOK_MS = 50; // how often the embedded register looks for changes of other processes

describe('with fake timers', () => {
  beforeEach(
    () =>
      void vi.useFakeTimers({
        toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval'],
      }),
  );
  afterEach(() => void vi.useRealTimers());

  const sqlite = (): RegisterBench => {
    const directory = temporaryDirectory('register');
    const clients: SqliteRegister[] = [];
    return {
      client() {
        const client = new SqliteRegister({ path: join(directory, 'register.db'), realm: 'r' });
        clients.push(client);
        return client;
      },
      wait: (promise) => promise,
      async settle() {
        for (let look = 0; look < 3; look++) {
          vi.advanceTimersByTime(LOOK_MS);
          for (let turn = 0; turn < 3; turn++) {
            await new Promise((resolve) => setImmediate(resolve));
          }
        }
      },
      dispose() {
        for (const client of clients) client.close();
      },
    };
  };
  registerConformance('SQLite', sqlite);
  directoryConformance('a register in SQLite', () => over(sqlite()));
});

function over(bench: RegisterBench): DirectoryBench {
  return { ...bench, client: () => registerDirectory(bench.client()) };
}

function stepping(timeline: Timeline) {
  return async <T>(promise: Promise<T>): Promise<T> => {
    let settled = false;
    const mark = (): void => void (settled = true);
    promise.then(mark, mark);
    for (let step = 0; step < 10_000; step++) {
      await new Promise((resolve) => setImmediate(resolve));
      if (settled || !timeline.step(Number.MAX_SAFE_INTEGER)) break;
    }
    return promise;
  };
}

const simulated = (): RegisterBench => {
  const timeline = new Timeline();
  const register = new SimRegister({
    timeline,
    random: seededRandom('register'),
    delayMax: () => 20,
  });
  const settle = async (): Promise<void> => {
    const until = timeline.now + 1000;
    while (timeline.step(until));
    timeline.idleUntil(until);
  };
  return { client: () => register.client(), wait: stepping(timeline), settle, dispose: () => {} };
};
registerConformance('the simulation', simulated);
directoryConformance('a simulated register', () => over(simulated()));

queryConformance('SQLite', () => {
  const query = new SqliteQuery();
  return { query, wait: (promise) => promise, dispose: () => query.close() };
});

queryConformance('the simulation', () => {
  const timeline = new Timeline();
  return { query: new SimQuery(timeline), wait: stepping(timeline), dispose: () => {} };
});

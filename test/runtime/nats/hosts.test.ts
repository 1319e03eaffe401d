/**
 * Hosts of several homes, as on several machines, that find each other over a NATS server and talk
 * whatever dies.
 */
import type { ChildProcess } from 'node:child_process';
import { copyFileSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { until } from '../../support/poll.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import {
  kill,
  killAll,
  numbers,
  report,
  startHost,
  to,
  sendCommand,
} from '../bus/host-processes.ts';
import { movesConformance } from '../../core/ports/moves.ts';
import { checkHistory, runClient } from '../coordination-store/history.ts';
import { hasNats, NatsServer } from './server.ts';

const CALLS_MAX = 100_000; // more than there is time for

/**
 * Waits for the first note. None would ever arrive once the sender has given up, so a dead letter
 * fails the test.
 */
function untilFirstNote(sender: ChildProcess, receiver: ChildProcess): Promise<void> {
  return until(async () => {
    expect((await report(sender)).dead).toEqual([]);
    return Object.keys((await report(receiver)).notes).length > 0;
  });
}

describe.skipIf(!hasNats)('hosts on several machines (needs nats-server)', () => {
  let directory = '';
  let server: NatsServer;

  beforeEach(async () => {
    directory = temporaryDirectory('machines');
    server = await NatsServer.start();
  });

  afterEach(async () => {
    await killAll();
    await server.stop();
  });

  /** A machine has a home of its own; all it shares with the first one is the key of the realm. */
  const homeOf = (name: string): string => {
    const home = join(directory, name);
    if (name !== 'east') {
      mkdirSync(home, { recursive: true });
      copyFileSync(join(directory, 'east', 'realm.seed'), join(home, 'realm.seed'));
    }
    return home;
  };
  const start = (name: string): Promise<ChildProcess> => startHost(name, homeOf(name), server.url);

  movesConformance('over a server', () => ({ nats: server.url }));

  it('stay linearizable when one host and the server are killed', async ({ annotate }) => {
    await annotate('starts three real processes, and a server twice');
    let back = Infinity;
    const began = process.hrtime.bigint();
    const since = (): number => Number(process.hrtime.bigint() - began);
    const before = new Map<string, number>();
    // The two that live go on until the server that came back has answered them for a while.
    const untilAnswered =
      (client: string) =>
      (lines: number): boolean => {
        // The first is a call, the second its answer.
        if (since() <= back && lines >= 2) before.set(client, lines);
        return since() > back && lines > (before.get(client) ?? 0) + 100;
      };
    const clients = {
      a: runClient(server.url, 'a', untilAnswered('a'), CALLS_MAX),
      b: runClient(server.url, 'b', untilAnswered('b'), CALLS_MAX),
      c: runClient(server.url, 'c', (lines) => lines > 80 && before.size === 2, CALLS_MAX),
    };
    const judgement = checkHistory(clients);
    await clients.c;
    await server.kill();
    await server.run();
    back = since();
    const { history, verdict } = await judgement;
    expect(verdict).toBe('ok');
    for (const client of ['a', 'b']) {
      const returned = history
        .filter((one) => one.client === client)
        .flatMap((one) => one.returned?.at ?? []);
      expect(returned.some((at) => at > back)).toBe(true);
      expect(returned.some((at) => at < back)).toBe(true);
    }
  });

  it('handle every durable message exactly once when any host or the server is killed', async ({
    annotate,
  }) => {
    await annotate('starts and kills real processes');
    const east = await start('east');
    let west = await start('west');
    await sendCommand(east, { do: 'give', from: 0, count: 400, to: to('west') });
    await untilFirstNote(east, west);
    await kill(west);
    await sendCommand(east, { do: 'give', from: 400, count: 200, to: to('west') });
    west = await start('west');
    await sendCommand(west, { do: 'give', from: 0, count: 400, to: to('east') });
    await untilFirstNote(west, east);
    await server.kill();
    await sendCommand(east, { do: 'give', from: 600, count: 200, to: to('west') });
    await server.run();
    await annotate('the server is back, and the hosts have to reconnect');
    await until(async () => (await report(west)).owed === 0 && (await report(east)).owed === 0);
    expect((await report(west)).notes).toEqual(numbers(800));
    expect((await report(east)).notes).toEqual(numbers(400));
    expect(await report(east)).toMatchObject({ dead: [] });
    expect(await report(west)).toMatchObject({ dead: [] });
  });
});

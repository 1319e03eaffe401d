/**
 * Hosts of one home, each a process with its own store, that find each other and talk over the bus
 * of the machine.
 */
import type { ChildProcess } from 'node:child_process';
import { setTimeout as after } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { until } from '../../support/poll.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import {
  kill,
  killAll,
  numbers,
  POLL_MS,
  report,
  startHost,
  to,
  sendCommand,
} from './host-processes.ts';

let directory = '';
const start = (name: string): Promise<ChildProcess> => startHost(name, directory);

beforeEach(() => void (directory = temporaryDirectory('hosts')));

afterEach(async () => {
  await killAll();
});

describe('hosts that share a state directory', () => {
  it('handle every durable message exactly once, whichever of them is killed under load', async ({
    annotate,
  }) => {
    await annotate('starts and kills real processes');
    let first = await start('first'); // it is the hub
    let second = await start('second');
    await sendCommand(second, { do: 'give', from: 0, count: 400, to: to('first') });
    await until(async () => Object.keys((await report(first)).notes).length > 0);
    await kill(first);
    first = await start('first');
    await sendCommand(second, { do: 'give', from: 400, count: 400, to: to('first') });
    await sendCommand(first, { do: 'give', from: 0, count: 200, to: to('second') });
    await kill(second); // what it was told is durable; what of it has left is not known
    second = await start('second');
    await until(async () => (await report(second)).owed === 0 && (await report(first)).owed === 0);
    expect((await report(first)).notes).toEqual(numbers(800));
    expect((await report(second)).notes).toEqual(numbers(200));
    expect(await report(first)).toMatchObject({ dead: [] });
    expect(await report(second)).toMatchObject({ dead: [] });
  });

  it('lose no in-flight message when both rotate their keys', async ({ annotate }) => {
    await annotate('starts real processes');
    const [first, second] = [await start('first'), await start('second')];
    const from = Date.now() + 50;
    expect(await sendCommand(first, { do: 'rotate', from })).toBeNull();
    expect(await sendCommand(second, { do: 'rotate', from })).toBeNull();
    for (let n = 0; n < 600; n += 50) {
      await sendCommand(second, { do: 'give', from: n, count: 50, to: to('first') });
      await after(POLL_MS);
    }
    await until(async () => (await report(second)).owed === 0);
    const now = [await report(first), await report(second)];
    expect(now[0]!.notes).toEqual(numbers(600));
    expect(now).toMatchObject([
      { dead: [], broken: 0 },
      { dead: [], broken: 0 },
    ]);
  });
});

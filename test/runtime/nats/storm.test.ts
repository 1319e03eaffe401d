/**
 * Three machines and a server on which everything fails in turns, by seed, while they talk: every
 * durable message is done once. SKEIN_SEEDS=500 goes further.
 */
import type { ChildProcess } from 'node:child_process';
import { copyFileSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as after } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { seededRandom } from '../../../src/core/kernel/index.ts';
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
import { Cable } from './cable.ts';
import { hasNats, NatsServer } from './server.ts';
import { scaled, SOAK } from '../../seeds.ts';

const HOSTS = ['north', 'south', 'west'];
const ROUNDS = scaled(5, 10); // outside a soak, each trouble once
const SEEDS = Array.from(
  { length: Math.ceil(Number(process.env['SKEIN_SEEDS'] ?? 100) / 100) },
  (_, n) => n + 1,
);
const TROUBLES = ['host', 'server', 'cut', 'clog', 'hang'] as const;

describe.skipIf(!hasNats)('random faults across several machines (needs nats-server)', () => {
  let directory = '';
  let server: NatsServer;
  const cables = new Map<string, Cable>();
  const hosts = new Map<string, ChildProcess>();

  const start = async (name: string): Promise<void> => {
    const home = join(directory, name);
    mkdirSync(home, { recursive: true });
    if (name !== HOSTS[0]) {
      copyFileSync(join(directory, HOSTS[0]!, 'realm.seed'), join(home, 'realm.seed'));
    }
    hosts.set(name, await startHost(name, home, cables.get(name)!.url));
  };

  beforeEach(async () => {
    directory = temporaryDirectory('storm');
    server = await NatsServer.start();
    for (const name of HOSTS) cables.set(name, await Cable.lay(server));
  });
  afterEach(async () => {
    await killAll();
    for (const cable of cables.values()) cable.remove();
    await server.stop();
  });

  it.for(SEEDS)(
    'neither loses nor duplicates work, with the seed %i',
    async (seed, { annotate }) => {
      await annotate('kills, cuts and hangs real processes');
      for (const name of HOSTS) await start(name);
      const random = seededRandom(`storm ${seed}`);
      const pick = <T>(of: readonly T[]): T => of[random.below(of.length)]!;
      const given = new Map(HOSTS.map((name) => [name, 0]));
      for (let round = 0; round < ROUNDS; round++) {
        for (const from of HOSTS) {
          const audience = pick(HOSTS.filter((name) => name !== from));
          const [first, count] = [given.get(audience)!, 1 + random.below(60)];
          given.set(audience, first + count);
          await sendCommand(hosts.get(from)!, { do: 'give', from: first, count, to: to(audience) });
        }
        const [name, trouble, ms] = [
          pick(HOSTS),
          SOAK ? pick(TROUBLES) : TROUBLES[round]!,
          random.below(scaled(700, 2000)),
        ];
        const host = hosts.get(name)!;
        if (trouble === 'cut') {
          cables.get(name)!.cut();
        } else if (trouble === 'clog') {
          await cables.get(name)!.clog(ms);
        } else if (trouble === 'server') {
          await server.kill();
          await after(ms);
          await server.run();
        } else if (trouble === 'host') {
          await kill(host);
          await start(name);
        } else {
          host.kill('SIGSTOP');
          await after(ms);
          host.kill('SIGCONT');
        }
      }
      const reports = () => Promise.all(HOSTS.map((name) => report(hosts.get(name)!)));
      await until(async () => (await reports()).every(({ owed }) => owed === 0));
      for (const [n, { notes, dead }] of (await reports()).entries()) {
        expect(notes, HOSTS[n]).toEqual(numbers(given.get(HOSTS[n]!)!));
        expect(dead, HOSTS[n]).toEqual([]);
      }
    },
  );
});

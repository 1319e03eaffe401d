/**
 * The same two processes as in socket-bus.bench.ts, as hosts on several machines: each its own hub, their lines over a NATS server on
 * this machine, everything sealed twice. Baseline: the socket, in the same run. CPU is that of both hosts, without the server's.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { NatsServer } from '../test/runtime/nats/server.ts';
import { median } from '../tools/bench/figures.ts';
import type { Row } from '../tools/bench/row.ts';
import { BURST, type Round, rounds } from './socket-bus/rounds.ts';

export default async function natsBusBench(): Promise<readonly Row[]> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-bench-'));
  const server = await NatsServer.start();
  const socket = await rounds(join(directory, 'bus.sock'), 'session', BURST);
  const nats = await rounds(server.url, 'session', BURST);
  await server.stop();
  rmSync(directory, { recursive: true });
  const perSecond = (measured: readonly Round[]): number[] => measured.map((one) => Math.round(one.perSecond));
  const micros = (measured: readonly Round[]): number[] => measured.map((one) => one.micros);
  const [rate, cost] = [median(perSecond(nats)), median(micros(nats))];
  const [rateBefore, costBefore] = [median(perSecond(socket)), median(micros(socket))];
  return [
    {
      claim: 'messages a second from one host to another over a NATS server on the same two cores',
      target: '>= a third of the socket',
      ours: rate,
      unit: 'messages/s',
      baseline: rateBefore,
      ratio: rate / rateBefore,
      p50: rate,
      p99: Math.min(...perSecond(nats)),
      met: rate >= rateBefore / 3, // the server takes its share of two cores
    },
    {
      claim: 'CPU of both hosts for each message over NATS, sealed for the session and for the line',
      target: '<= 1.5 x the socket',
      ours: cost,
      unit: 'us',
      baseline: costBefore,
      ratio: costBefore / cost,
      p50: cost,
      p99: Math.max(...micros(nats)),
      met: cost <= 1.5 * costBefore,
    },
  ];
}

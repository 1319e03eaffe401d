/**
 * Throughput of `skein up` with 10 % of its traces exported and the console's fleet view open,
 * against the same fleet with neither. Each input fans out to nine handler runs, so that the fleet
 * limits the rate and not its client. The two processes take turns.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectFleet, defineContract, type FleetClient, Type } from '../src/entry/index.ts';
import { compiled } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

const SENDERS = 64;
const FAN_OUT = 4;
const RUNS = 1 + 2 * FAN_OUT; // for each input
const TOKEN = 'a-token-for-the-benchmark';
/** What the fleet view keeps open. */
const STREAMS = ['/fleets/bench', '/fleets/bench/messages'];

const Order = defineContract('order', Type.Object({ n: Type.Integer() }));
const FLEET = `import { agent, defineContract, fleet, Type } from 'skein';
const [Order, Item, Priced, Done] = ['order', 'item', 'priced', 'done'].map((name) => defineContract(name, Type.Object({ n: Type.Integer() })));
const split = agent('split', { inputs: [Order], outputs: [Item] }, ({ n }, ctx) => {
  for (let i = 0; i < ${FAN_OUT}; i++) ctx.emit(Item, { n });
});
const price = agent('price', { inputs: [Item], outputs: [Priced], concurrency: 256 }, async ({ n }, ctx) => {
  ctx.emit(Priced, { n: await ctx.step('look up', () => n + 1) });
});
const book = agent('book', { inputs: [Priced], outputs: [Done] }, (priced, ctx) => ctx.emit(Done, priced));
export default fleet({ name: 'bench', agents: [split, price, book] });`;

interface RunningServer {
  readonly client: FleetClient;
  readonly url: string | null;
}

export default async function tracingBench({ rounds = 7, inputs = 2_000 } = {}): Promise<
  readonly Measurement[]
> {
  const program = compiled();
  const directory = mkdtempSync(join(tmpdir(), 'skein-bench-tracing-'));
  const stops: (() => Promise<unknown>)[] = [];
  let exports = 0;
  const collector = createServer((request, response) =>
    request.resume().on('end', () => response.end(() => (exports += 1))),
  );
  const up = async (
    name: string,
    args: readonly string[],
    env: NodeJS.ProcessEnv,
  ): Promise<RunningServer> => {
    const home = join(directory, name);
    const log = join(directory, `${name}.log`);
    const child = spawn(process.execPath, [program, 'up', 'fleet.mjs', '--home', home, ...args], {
      cwd: directory,
      env: { PATH: process.env['PATH'], XDG_RUNTIME_DIR: process.env['XDG_RUNTIME_DIR'], ...env },
      stdio: ['ignore', openSync(log, 'w'), 'inherit'],
    });
    const ended = once(child, 'close');
    stops.push(() => (child.kill(), ended));
    for (; child.exitCode === null; await sleep(50)) {
      const started = /^.*"event":"started".*\n/m.exec(readFileSync(log, 'utf8'))?.[0];
      if (started !== undefined) {
        return {
          client: await connectFleet({ home }),
          url: (JSON.parse(started) as Pick<RunningServer, 'url'>).url,
        };
      }
    }
    throw new Error(`skein up has ended: ${readFileSync(log, 'utf8')}`);
  };
  try {
    writeFileSync(join(directory, 'fleet.mjs'), FLEET);
    await once(collector.listen(0, '127.0.0.1'), 'listening');
    const plain = await up('plain', [], {});
    const observed = await up('observed', ['--listen', '0'], {
      SKEIN_API_TOKEN: TOKEN,
      OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${(collector.address() as AddressInfo).port}`,
      OTEL_TRACES_SAMPLER: 'parentbased_traceidratio',
      OTEL_TRACES_SAMPLER_ARG: '0.1',
    });
    const samples = new Map<RunningServer, number[]>([observed, plain].map((one) => [one, []]));
    for (let round = 0; round <= rounds; round++) {
      for (const one of round % 2 === 0 ? [observed, plain] : [plain, observed]) {
        const rate = await measure(one, inputs);
        if (round > 0) samples.get(one)!.push(rate); // the first is a warm-up
      }
    }
    await Promise.all(stops.map((stop) => stop()));
    if (exports === 0) throw new Error('the collector has received no spans');
    return [
      {
        name: 'Throughput with an open console and 10 % of traces exported',
        unit: 'handler runs/s',
        better: 'higher',
        samples: samples.get(observed)!,
        baseline: { name: 'neither', samples: samples.get(plain)! },
        target: { ratio: 0.9 },
      },
    ];
  } finally {
    await Promise.all(stops.map((stop) => stop()));
    collector.close();
    rmSync(directory, { recursive: true, force: true });
  }
}

/** The console is open only during its own fleet's round, so that it does not slow the baseline. */
async function measure({ client, url }: RunningServer, inputs: number): Promise<number> {
  const closed = new AbortController();
  for (const path of url === null ? [] : STREAMS) {
    const headers = { accept: 'text/event-stream', authorization: `Bearer ${TOKEN}` };
    const {
      status,
      body,
      headers: got,
    } = await fetch(`${url}/api/v1${path}`, { headers, signal: closed.signal });
    if (got.get('content-type')?.startsWith('text/event-stream') !== true) {
      throw new Error(`${path} answered ${status}, not a stream`);
    }
    body!.pipeTo(new WritableStream()).catch(() => {}); // ends with the abort
  }
  const began = performance.now();
  let sent = 0;
  const send = async (): Promise<void> => {
    while (sent < inputs) await client.send(Order, { n: (sent += 1) });
  };
  await Promise.all(Array.from({ length: SENDERS }, send));
  while ((await client.status()).open > 0) await sleep(10);
  const rate = (inputs * RUNS * 1000) / (performance.now() - began);
  closed.abort();
  return rate;
}

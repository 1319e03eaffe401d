/**
 * A chat server on `skein/ai-sdk`, with a budget, against the same AI SDK without Skein. Each is a
 * process of its own with a model that answers at once, and this process reads their server-sent
 * events over loopback. Storage is the growth of the state directory over the 20 turns around a
 * turn, so it includes what is written only now and then.
 */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, fsyncSync, mkdtempSync, openSync, rmSync, writeSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { join } from 'node:path';
import { compiled } from '../tools/bench/command.ts';
import { median } from '../tools/bench/figures.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { bytesPerTurn } from './chat/stored-bytes.ts';

const SERVER = join(import.meta.dirname, 'chat/server.ts');
const WARM_UP = 20;
const TURN_TOKENS = 60;

interface Server {
  readonly port: number;
  stop(): Promise<unknown>;
}

interface Answer {
  readonly sentAt: number;
  readonly firstAt: number;
  readonly endedAt: number;
}

export default async function chatBench({
  rounds = 41,
  streams = 1_000,
  tokens = 200,
  early = 20,
  late = 200,
} = {}): Promise<readonly Measurement[]> {
  compiled();
  const top = mkdtempSync(join(process.env.BENCH_DIRECTORY ?? '/var/tmp', 'skein-chat-'));
  const servers: Server[] = [];
  const start = async (kind: string, name: string): Promise<Server> => {
    const child = spawn(process.execPath, [SERVER, kind, join(top, name), String(streams)], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const ended = once(child, 'close');
    const [port] = await Promise.race([once(child.stdout, 'data'), ended.then(() => [])]);
    if (port === undefined) throw new Error(`the ${kind} server has ended`);
    servers.push({ port: Number(String(port)), stop: () => (child.kill(), ended) });
    return servers.at(-1)!;
  };

  const underLoad = async (
    kind: string,
  ): Promise<{ readonly mb: number; readonly rate: number }> => {
    const server = await start(kind, 'load');
    const answers = await Promise.all(
      Array.from({ length: streams }, () => sendTurn(server, randomUUID(), tokens, 'paced')),
    );
    const { mb, startedAt } = (await (await fetch(`http://127.0.0.1:${server.port}`)).json()) as {
      mb: number;
      startedAt: number;
    };
    const began = startedAt - performance.timeOrigin;
    await server.stop();
    return {
      mb,
      rate: median(answers.map(({ endedAt }) => ((tokens - 1) * 1000) / (endedAt - began))),
    };
  };

  try {
    const pair = [await start('skein', 'first'), await start('plain', 'first')];
    const ours: number[] = [];
    const plain: number[] = [];
    const syncs: number[] = [];
    for (let round = -WARM_UP; round < rounds; round++) {
      const ms: number[] = [];
      for (const server of pair) {
        ms.push(
          await sendTurn(server, 'first', 10).then(({ sentAt, firstAt }) => firstAt - sentAt),
        );
      }
      if (round < 0) continue;
      ours.push(ms[0]!);
      plain.push(ms[1]!);
      syncs.push(syncMs(join(top, 'sync')));
    }
    await Promise.all(pair.map((server) => server.stop()));
    const loaded = await underLoad('skein');
    const plainLoaded = await underLoad('plain');
    const long = await start('skein', 'long');
    const [earlyBytes, lateBytes] = await bytesPerTurn(
      join(top, 'long'),
      () => sendTurn(long, 'long', TURN_TOKENS),
      [early, late],
      early,
    );
    const baselineWithoutSkein = (samples: readonly number[]) => ({
      name: 'without Skein',
      samples,
    });
    const load = `${streams.toLocaleString('en-US')} streams of 50 tokens a second`;
    return [
      {
        name: 'Time to the first token',
        unit: 'ms',
        samples: ours,
        baseline: baselineWithoutSkein(plain),
      },
      {
        name: 'What Skein adds to it, beyond one disk sync',
        unit: 'ms',
        samples: ours.map((ms, round) => ms - plain[round]! - syncs[round]!),
        target: { value: 20 },
      },
      {
        name: `Peak memory with ${load}`,
        unit: 'MB',
        samples: [loaded.mb],
        baseline: baselineWithoutSkein([plainLoaded.mb]),
        target: { value: 400 },
      },
      {
        name: 'What each of their readers gets',
        unit: 'tokens/s',
        better: 'higher',
        samples: [loaded.rate],
        baseline: baselineWithoutSkein([plainLoaded.rate]),
      },
      {
        name: `Stored by a turn at message ${late}`,
        unit: 'kB',
        samples: [lateBytes! / 1000],
        baseline: { name: `at message ${early}`, samples: [earlyBytes! / 1000] },
        target: { ratio: 2 },
      },
    ];
  } finally {
    await Promise.all(servers.map((server) => server.stop()));
    rmSync(top, { recursive: true, force: true });
  }
}

async function sendTurn(
  { port }: Server,
  chat: string,
  tokens: number,
  how = 'at once',
): Promise<Answer> {
  const message = {
    id: randomUUID(),
    role: 'user',
    parts: [{ type: 'text', text: `${tokens} tokens, ${how}` }],
  };
  const sentAt = performance.now();
  const sent = request({
    host: '127.0.0.1',
    port,
    method: 'POST',
    headers: { 'content-type': 'application/json' },
  });
  const [response] = (await once(sent.end(JSON.stringify({ id: chat, message })), 'response')) as [
    IncomingMessage,
  ];
  let text = '';
  let firstAt = 0;
  response.setEncoding('utf8').on('data', (chunk: string) => {
    text += chunk;
    if (firstAt === 0 && text.includes('"text-delta"')) firstAt = performance.now();
  });
  await once(response, 'end');
  const endedAt = performance.now();
  if (text.split('"text-delta"').length - 1 !== tokens) {
    throw new Error(`an answer lacks tokens: ${text.slice(-300)}`);
  }
  return { sentAt, firstAt, endedAt };
}

function syncMs(path: string): number {
  const file = openSync(path, 'a');
  writeSync(file, Buffer.alloc(4096));
  const began = performance.now();
  fsyncSync(file);
  const ms = performance.now() - began;
  closeSync(file);
  return ms;
}

/**
 * The CPU time of a long chat, a long handler, many messages and many memories, each against a
 * tenth of that size. The stores of messages and memories take minutes to fill, so
 * `BENCH_STORES=DIR` keeps them for the next run.
 */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { cpSync, existsSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Ran } from '../../tools/bench/command.ts';
import type { Measurement } from '../../tools/bench/measurement.ts';
import { sentence } from '../memory/sentences.ts';
import type { ChatFigures } from './long-chat.ts';

/** `node` runs Node with these arguments in the directory `top`, and `bin` is the CLI. */
export interface Setting {
  readonly node: (...args: (string | number)[]) => Promise<Ran>;
  readonly top: string;
  readonly bin: string;
}

/** CPU seconds, by the name of the measurement. */
type Times = Record<string, number[]>;

const ROUNDS = 3;
const PARTS: Readonly<Record<string, (setting: Setting) => Promise<Measurement[]>>> = {
  chat: measureChat,
  steps: (setting) => compare(10_000, 'steps', (size) => timeSteps(setting, size)),
  messages: (setting) => compare(100_000, 'messages', (size) => timeMessages(setting, size)),
  memories: (setting) => compare(100_000, 'memories', (size) => timeMemories(setting, size)),
};

/** `names` are parts, separated by commas. */
export async function measureTenfold(setting: Setting, names: string): Promise<Measurement[]> {
  const measurements: Measurement[] = [];
  for (const name of names.split(',')) {
    const measure = PARTS[name];
    if (measure === undefined) {
      throw new Error(`there is no part ${name}; choose from ${Object.keys(PARTS).join(', ')}`);
    }
    measurements.push(...(await measure(setting)));
  }
  return measurements;
}

async function measureChat({ node, top }: Setting): Promise<Measurement[]> {
  const { stdout } = await node('--expose-gc', script('long-chat.ts'), join(top, 'chat'));
  const [small, large] = JSON.parse(stdout) as [ChatFigures, ChatFigures];
  const row = (
    name: string,
    unit: string,
    key: keyof ChatFigures,
    baseline = '50',
  ): Measurement => ({
    name,
    unit,
    samples: large[key],
    baseline: { name: baseline, samples: small[key] },
  });
  return [
    row('500 turns: one more turn', 'ms', 'turnMs'),
    row('500 turns: loading the page', 'ms', 'pageMs'),
    row('500 turns: peak memory', 'MB', 'rssMb'),
    row('500 turns: live memory', 'MB', 'liveMb'),
    { ...row('1,000 chats: live memory', 'MB', 'otherLiveMb', '100'), target: { ratio: 1.5 } },
  ];
}

async function compare(
  size: number,
  what: string,
  time: (size: number) => Promise<Times>,
): Promise<Measurement[]> {
  const small = await time(size / 10);
  const large = await time(size);
  return Object.entries(large).map(([name, samples]) => ({
    name: `${size.toLocaleString('en')} ${what}: ${name}`,
    unit: 's',
    samples,
    baseline: { name: (size / 10).toLocaleString('en'), samples: small[name]! },
  }));
}

async function timeSteps({ node, top, bin }: Setting, size: number): Promise<Times> {
  const home = join(top, `steps-${size}`);
  return {
    'running them': await cpuOf(1, () => node(script('long-handler.ts'), home, size)),
    'replay after a restart': await cpuOf(1, () => node(script('long-handler.ts'), home)),
    '`skein explain`': await cpuOf(ROUNDS, () => node(bin, 'explain', 'long', '--home', home)),
    'a page of the timeline over HTTP': await timeRequest(
      bin,
      home,
      '/fleets/growth/messages/long/timeline',
    ),
  };
}

async function timeMessages(setting: Setting, size: number): Promise<Times> {
  const home = await copyStore(setting, `messages-${size}`, 'fleet.ts', size);
  const skein = (...args: string[]): Promise<Ran> =>
    setting.node(setting.bin, ...args, '--home', home);
  return {
    '`skein status`': await cpuOf(ROUNDS, () => skein('status')),
    '`skein verify`': await cpuOf(1, () => skein('verify', '--all')),
    '`skein backup`': await cpuOf(1, () => skein('backup', `${home}.backup`)),
    'the first `skein messages`': await cpuOf(1, () => skein('messages')),
    'a later search': await cpuOf(ROUNDS, () => skein('messages', `item-${size / 2}`)),
  };
}

async function timeMemories(setting: Setting, size: number): Promise<Times> {
  const home = await copyStore(setting, `memories-${size}`, '../memory/scale.ts', size);
  const skein = (...args: string[]): Promise<Ran> =>
    setting.node(setting.bin, 'memory', ...args, '--home', home);
  const { found } = JSON.parse((await skein('recall', sentence(0))).stdout) as {
    found: { id: string }[];
  };
  return {
    '`skein memory list`': await cpuOf(ROUNDS, () => skein('list', '--limit', '20')),
    '`skein memory forget`': await cpuOf(1, () => skein('forget', found[0]!.id)),
    'the next `skein memory recall`': await cpuOf(1, () => skein('recall', sentence(1))),
  };
}

/** Returns a copy of the store `name`, which the script `filler` fills if it does not exist. */
async function copyStore(
  { node, top }: Setting,
  name: string,
  filler: string,
  size: number,
): Promise<string> {
  const store = join(process.env.BENCH_STORES ?? top, name);
  if (!existsSync(store)) {
    const draft = `${store}.draft`;
    rmSync(draft, { recursive: true, force: true });
    await node(script(filler), draft, 'fill', 0, size);
    renameSync(draft, store);
  }
  const home = join(top, `${name}-copy`);
  cpSync(store, home, { recursive: true });
  return home;
}

async function cpuOf(rounds: number, run: () => Promise<Ran>): Promise<number[]> {
  const seconds: number[] = [];
  for (let round = 0; round < rounds; round++) seconds.push((await run()).cpuSeconds);
  return seconds;
}

/** The CPU seconds that `skein console` uses for a request, after one that warms it up. */
async function timeRequest(bin: string, home: string, path: string): Promise<number[]> {
  const token = randomUUID();
  const env = { ...process.env, SKEIN_API_TOKEN: token };
  const server = spawn(process.execPath, [bin, 'console', '--home', home], {
    env,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const ended = once(server, 'close');
  const cpuSeconds = (): number => {
    const fields = readFileSync(`/proc/${server.pid}/stat`, 'utf8').split(') ')[1]!.split(' ');
    return (Number(fields[11]) + Number(fields[12])) / 100; // ticks of 10 ms on every Linux
  };
  try {
    let origin: string | undefined;
    for await (const line of createInterface(server.stdout)) {
      origin = /http:\/\/127\.0\.0\.1:\d+/.exec(line)?.[0];
      if (origin !== undefined) break;
    }
    if (origin === undefined) throw new Error('skein console has ended without printing its URL');
    server.stdout.resume();

    const seconds: number[] = [];
    for (let round = 0; round <= ROUNDS; round++) {
      const began = cpuSeconds();
      const response = await fetch(`${origin}/api/v1${path}`, {
        headers: { authorization: `Bearer ${token}` },
      });
      const text = await response.text();
      if (!response.ok) throw new Error(`${path} failed: ${text}`);
      seconds.push(cpuSeconds() - began);
    }
    return seconds.slice(1);
  } finally {
    server.kill();
    await ended;
  }
}

function script(name: string): string {
  return join(import.meta.dirname, name);
}

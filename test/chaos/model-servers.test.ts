/**
 * Agents that talk to two real llama.cpp servers, once taking turns and once through
 * `skein models serve`: how much of their prompts the servers say they had cached. Then one of them
 * is killed. The model has random weights: only what is read matters.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeAll, describe, expect, it } from 'vitest';
import { type ModelServers, openModels } from '../../src/entry/index.ts';
import { freePort } from '../../src/features/runs/workspace/io/index.ts';
import { tinyModel } from '../features/models/tiny-model.ts';
import { scaled } from '../seeds.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const hasLlama = spawnSync('llama-server', ['--version']).error === undefined;
const RULES = `You are an engineer in this repository. ${'Keep the rules of this house in mind. '.repeat(scaled(12, 40))}`;
const TURNS = scaled(4, 6);
/**
 * llama-server says that it keeps a connection, and closes it after a stream: a request that was
 * quicker than that is lost.
 */
const ONCE = { connection: 'close' };

let directory = '';
beforeAll(() => {
  directory = temporaryDirectory('llama');
  writeFileSync(join(directory, 'tiny.gguf'), tinyModel());
});

let running: ChildProcess[] = [];
let models: ModelServers | null = null;
afterEach(async () => {
  await models?.close();
  models = null;
  for (const child of running.splice(0)) child.kill('SIGKILL');
});

async function llama(): Promise<string> {
  const port = await freePort();
  const args = [
    '-m',
    'tiny.gguf',
    '--port',
    String(port),
    '-c',
    '65536',
    '-np',
    '4',
    '-t',
    '1',
    '--chat-template',
    'chatml',
  ];
  running.push(spawn('llama-server', args, { cwd: directory, stdio: 'ignore' }));
  const address = `http://127.0.0.1:${port}`;
  await expect.poll(() => fetch(`${address}/health`, { headers: ONCE }).then(({ ok }) => ok, () => false), { timeout: 60_000 }).toBe(true); // prettier-ignore
  return address;
}

interface ConversationStats {
  prompt: number;
  cached: number;
  broken: number;
}

/** Six agents with the same rules and a task each; `at` says who answers next. */
async function talk(
  at: (agent: number, turn: number) => string,
  onTurn: (turn: number) => void = () => {},
): Promise<ConversationStats> {
  const talked: ConversationStats = { prompt: 0, cached: 0, broken: 0 };
  const agent = async (name: string, index: number): Promise<void> => {
    const task = `Task of ${name}: ${`look at the file of ${name}. `.repeat(10)}`;
    const messages = [
      { role: 'system', content: RULES },
      { role: 'user', content: task },
    ];
    for (let turn = 0; turn < TURNS; turn++) {
      const body = {
        model: 'tiny',
        messages,
        max_tokens: 8,
        temperature: 0,
        stream: true,
        stream_options: { include_usage: true },
      };
      const text = await fetch(`${at(index, turn)}/v1/chat/completions`, {
        method: 'POST',
        headers: ONCE,
        body: JSON.stringify(body),
      })
        .then((answer) => answer.text())
        .catch(() => '');
      if (!text.includes('[DONE]')) talked.broken += 1;
      talked.prompt += Number(/"prompt_tokens":(\d+)/.exec(text)?.[1] ?? 0);
      talked.cached += Number(/"cached_tokens":(\d+)/.exec(text)?.[1] ?? 0);
      messages.push(
        { role: 'assistant', content: 'the file' },
        { role: 'user', content: `line ${turn} of ${name}. `.repeat(scaled(8, 15)) },
      );
      onTurn(turn);
    }
  };
  await Promise.all(['ann', 'ben', 'cleo', 'dora', 'emil', 'fay'].map(agent));
  return talked;
}

async function front(): Promise<ModelServers> {
  const servers = (await Promise.all([llama(), llama()])).map((address) => new URL(address));
  models = await openModels({ servers, host: '127.0.0.1', port: 0, atOnce: 32 });
  return models;
}

describe.skipIf(!hasLlama)('agents at two real model servers (needs llama-server)', () => {
  it('need far less prompt processing when each conversation sticks to one server', async ({
    annotate,
  }) => {
    await annotate('four servers read the prompts on one core each');
    const plain = await Promise.all([llama(), llama()]);
    // By each agent's own turns: by one count for all, six agents that keep their order would each
    // stay with one server.
    const turns = await talk((agent, turn) => plain[(agent + turn) % 2]!);
    for (const child of running.splice(0)) child.kill('SIGKILL');
    const served = await front();
    const ours = await talk(() => served.address);
    expect(turns.broken).toBe(0);
    expect(ours.broken).toBe(0);
    expect(ours.prompt).toBe(turns.prompt);
    const read = ({ prompt, cached }: ConversationStats): number => prompt - cached;
    expect(read(ours)).toBeLessThan(0.7 * read(turns));
    // What the front counted is what the servers said.
    const counted = served
      .servers()
      .map(({ promptTokens, cachedTokens }) => [promptTokens, cachedTokens]);
    expect(counted[0]!.map((count, i) => count + counted[1]![i]!)).toEqual([
      ours.prompt,
      ours.cached,
    ]);
  });

  it('continue when one server is killed', async ({ annotate }) => {
    await annotate('two servers read the prompts');
    const served = await front();
    let killed = false;
    const { broken } = await talk(
      () => served.address,
      (turn) => {
        if (turn === TURNS / 2 - 1 && !killed) killed = running[0]!.kill('SIGKILL');
      },
    );
    expect(broken).toBeLessThanOrEqual(6); // answers that had begun, at most one of each agent
    expect(served.servers().map(({ state }) => state)).toEqual(['down', 'up']);
    expect(served.servers()[1]!.done).toBeGreaterThan(2 * TURNS);
  });
});

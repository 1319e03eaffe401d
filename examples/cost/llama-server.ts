/**
 * A real `llama-server` behind `skein models serve`. It renders a chat request, tokenises it,
 * reuses what its cache holds and processes the rest. Its model is untrained and has a vocabulary
 * made from the repository's own text, so nothing is downloaded.
 */
import assert from 'node:assert/strict';
import { type ChildProcessWithoutNullStreams, spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ChatRequest, SKEIN } from './record-run.ts';
import { generateModel } from './tiny-model.ts';
import { FILES } from './workload.ts';

export interface Tokens {
  /** The size of the prompts. */
  readonly sent: number;
  /** The part that did not come from a cache. */
  readonly processed: number;
}

export interface LlamaServer {
  /** The proxy's base URL. */
  readonly url: string;
  /**
   * Sends the requests through the proxy, one after another, and adds up the server's own counts.
   */
  count(requests: readonly ChatRequest[]): Promise<Tokens>;
  countText(text: string): Promise<number>;
  /** Writes the first slot to disk, or reads it back. The server needs `--slot-save-path`. */
  slot(action: 'save' | 'restore'): Promise<void>;
}

interface Completion {
  readonly usage: { readonly prompt_tokens: number };
  readonly timings: { readonly prompt_n: number };
}

export const hasLlamaServer = (): boolean =>
  spawnSync('llama-server', ['--version']).error === undefined;

export const sumTokens = (counts: readonly Tokens[]): Tokens => ({
  sent: counts.reduce((sum, { sent }) => sum + sent, 0),
  processed: counts.reduce((sum, { processed }) => sum + processed, 0),
});

/**
 * Runs `use` with a fresh server, whose slots and caches have their defaults unless `flags` change
 * them.
 */
export async function withLlamaServer<T>(
  flags: readonly string[],
  use: (server: LlamaServer) => Promise<T>,
): Promise<T> {
  const cwd = mkdtempSync(join(tmpdir(), 'skein-llama-'));
  const children: ChildProcessWithoutNullStreams[] = [];
  const start = (command: string, args: readonly string[], address: RegExp): Promise<string> => {
    const child = spawn(command, args, { cwd, env: { OMP_NUM_THREADS: '1', ...process.env } });
    children.push(child);
    return readAddress(child, address);
  };
  try {
    const pieces = buildVocabulary(Object.values(FILES).join('\n'));
    // The counts do not depend on the weights. With equal ones, the model always answers with a
    // whole word.
    writeFileSync(
      join(cwd, 'tiny.gguf'),
      generateModel(() => 1, { pieces, layers: 1, heads: 1, width: 16 }),
    );
    writeFileSync(join(cwd, 'chat.jinja'), TEMPLATE);
    const model = [
      '-m',
      'tiny.gguf',
      '-c',
      '65536',
      '-t',
      '1',
      '--jinja',
      '--chat-template-file',
      'chat.jinja',
    ];
    const direct = await start(
      'llama-server',
      [...model, '--host', '127.0.0.1', '--port', '0', ...flags],
      /listening on (http:\S+)\s/,
    );
    const proxy = await start(
      process.execPath,
      [...SKEIN, 'models', 'serve', direct, '--listen', '0'],
      /"url":"(.+?)"/,
    );
    return await use({
      url: proxy,
      count: async (requests) => {
        const counts: Tokens[] = [];
        for (const request of requests) {
          const body = { ...request, stream: false, stream_options: undefined, max_tokens: 1 };
          const { usage, timings }: Completion = JSON.parse(
            await post(`${proxy}/chat/completions`, body),
          );
          counts.push({ sent: usage.prompt_tokens, processed: timings.prompt_n });
        }
        return sumTokens(counts);
      },
      countText: async (content) =>
        JSON.parse(await post(`${direct}/tokenize`, { content })).tokens.length,
      slot: async (action) =>
        void (await post(`${direct}/slots/0?action=${action}`, { filename: 'prefix.bin' })),
    });
  } finally {
    for (const child of children) child.kill('SIGKILL');
    rmSync(cwd, { recursive: true, force: true });
  }
}

const START_MS_MAX = 120_000;

/** Waits until a server prints its address, which is the first group of `pattern`. */
function readAddress(child: ChildProcessWithoutNullStreams, pattern: RegExp): Promise<string> {
  return new Promise((resolve, reject) => {
    let log = '';
    const fail = (): void =>
      reject(new Error(`${child.spawnargs.join(' ')} did not start:\n${log}`));
    const read = (chunk: Buffer): void => {
      log += chunk.toString();
      const address = pattern.exec(log)?.[1];
      if (address === undefined) return;
      child.stderr.off('data', read).resume();
      resolve(address);
    };
    child.stdout.resume();
    child.stderr.on('data', read);
    child.once('error', reject).once('close', fail);
    setTimeout(fail, START_MS_MAX).unref();
  });
}

async function post(url: string, body: object): Promise<string> {
  // llama-server closes a connection that it has promised to keep.
  const headers = { connection: 'close', 'content-type': 'application/json' };
  const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) });
  const text = await response.text();
  assert.ok(response.ok, `${url} answered ${response.status}: ${text}`);
  return text;
}

const WORDS = 2_000;
/** ChatML with the tools after the system message, as Qwen models have them. */
const TEMPLATE = `{%- for message in messages -%}
<|im_start|>{{ message.role }}
{{ message.content or '' }}
{%- if loop.first and tools %}{% for tool in tools %}
{{ tool | tojson }}{% endfor %}{% endif %}
{%- if message.tool_calls %}{% for call in message.tool_calls %}
<tool_call>{"name": "{{ call.function.name }}", "arguments": {{ call.function.arguments | tojson }}}</tool_call>{% endfor %}{% endif %}<|im_end|>
{% endfor -%}
{%- if add_generation_prompt %}<|im_start|>assistant
{% endif -%}`;

/**
 * The commonest words with all their beginnings, because the tokeniser merges two neighbours only
 * into a token that it knows.
 */
function buildVocabulary(corpus: string): string[] {
  const counts = new Map<string, number>();
  for (const word of corpus
    .replaceAll(' ', '▁')
    .match(/▁?[A-Za-z][a-z]*|▁{2,12}|▁?[!-/:-@[-`{-~]{1,2}|\d{1,2}/g) ?? []) {
    counts.set(word, (counts.get(word) ?? 0) + 1);
  }
  const common = [...counts].toSorted((a, b) => b[1] - a[1]).slice(0, WORDS);
  return [...new Set(common.flatMap(([word]) => Array.from(word, (_, i) => word.slice(0, i + 1))))];
}

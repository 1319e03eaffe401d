/**
 * A real `llama-server` that only counts: it renders a chat request, tokenises it, reuses what its cache holds and evaluates the rest.
 * Its model has random weights and a vocabulary made from the repository's own text, so nothing is downloaded.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { freePort } from '../../src/shared/workspace/index.ts';
import { tinyModel } from '../../test/features/models/tiny-model.ts';

export interface Counted {
  readonly prompt_tokens: number;
  readonly completion_tokens: number;
  readonly prompt_tokens_details: { readonly cached_tokens: number };
}

export interface Counter {
  count(request: object): Promise<Counted>;
  close(): Promise<void>;
}

const WORDS = 2_000;
const START_TRIES = 600;
/** llama-server closes a connection that it has promised to keep. */
const HEADERS = { connection: 'close', 'content-type': 'application/json' };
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

/** The commonest words with all their beginnings, because the tokeniser merges two neighbours only into a token that it knows. */
function piecesOf(corpus: string): string[] {
  const counts = new Map<string, number>();
  for (const word of corpus.replaceAll(' ', '▁').match(/▁?[A-Za-z][a-z]*|▁{2,12}|▁?[!-/:-@[-`{-~]{1,2}|\d{1,2}/g) ?? [])
    counts.set(word, (counts.get(word) ?? 0) + 1);
  const common = [...counts].toSorted((a, b) => b[1] - a[1]).slice(0, WORDS);
  return [...new Set(common.flatMap(([word]) => Array.from(word, (_, i) => word.slice(0, i + 1))))];
}

/** One slot, and the server's default caches. */
export async function startCounter(directory: string, corpus: string): Promise<Counter> {
  writeFileSync(join(directory, 'tiny.gguf'), tinyModel({ pieces: piecesOf(corpus), layers: 1, heads: 1, width: 16 }));
  writeFileSync(join(directory, 'chat.jinja'), TEMPLATE);
  const port = await freePort();
  const args = ['-m', 'tiny.gguf', '--port', String(port), '-c', '65536', '-np', '1', '-t', '1', '--jinja'];
  const child = spawn('llama-server', [...args, '--chat-template-file', 'chat.jinja'], { cwd: directory, stdio: 'ignore' });
  await once(child, 'spawn').catch((cause: unknown) => {
    throw new Error('this benchmark needs llama-server on the PATH', { cause });
  });
  const ended = once(child, 'exit');
  const close = async (): Promise<void> => {
    child.kill('SIGKILL');
    await ended;
  };
  const address = `http://127.0.0.1:${port}`;
  const isUp = (): Promise<boolean> =>
    fetch(`${address}/health`, { headers: HEADERS }).then(
      ({ ok }) => ok,
      () => false,
    );
  for (let tries = 0; !(await isUp()); tries++) {
    if (tries === START_TRIES || child.exitCode !== null) {
      await close();
      throw new Error('llama-server did not start');
    }
    await wait(100);
  }
  const count = async (request: object): Promise<Counted> => {
    const body = JSON.stringify({ ...request, stream: false, stream_options: undefined, max_tokens: 1 });
    const response = await fetch(`${address}/v1/chat/completions`, { method: 'POST', headers: HEADERS, body });
    if (!response.ok) throw new Error(`llama-server answered ${response.status}: ${await response.text()}`);
    return ((await response.json()) as { readonly usage: Counted }).usage;
  };
  return { count, close };
}

/**
 * What the model agent's own process sends to ask for caching, and how it counts and prices what
 * the endpoint reports.
 */
import { execFile } from 'node:child_process';
import { afterEach, expect, it } from 'vitest';
import {
  modelToArgv,
  type Model,
  modelAgentCommand,
} from '../../../../src/features/runs/agents/io/model/model-config.ts';
import {
  selectCacheHints,
  withCacheFields,
  withCacheOptions,
} from '../../../../src/features/runs/agents/io/model/prompt-cache.ts';
import { readUsage } from '../read-usage.ts';
import { COMPILED } from '../process.ts';
import { calls, type Endpoint, endpoint, fails, repliesWith } from './endpoint.ts';

let server: Endpoint | undefined;
afterEach(() => server?.close());

const modelOf = (spec: string, more: Partial<Model> = {}): Model => ({
  provider: spec.slice(0, spec.indexOf('/')),
  name: spec.slice(spec.indexOf('/') + 1),
  baseUrl: null,
  keyFrom: '',
  stepsMax: 5,
  tokensMax: 1e6,
  price: { input: 1e6, output: 2e6, cacheRead: 1e5 },
  ...more,
});

function attempt(model: Model): Promise<string> {
  const [program, ...args] = modelAgentCommand(modelToArgv(model));
  const job = {
    prompt: 'The task',
    prefix: 'The map',
    key: '',
    budget: null,
    timeoutMs: 60_000,
    checks: [],
    project: '.',
  };
  return new Promise((resolve) => {
    const child = execFile(
      program!,
      args,
      { cwd: import.meta.dirname, env: COMPILED },
      (_, stdout) => resolve(stdout),
    );
    child.stdin!.end(JSON.stringify(job));
  });
}

it.each([
  ['anthropic/claude-x', null, 'anthropic'],
  ['openai-compatible/anthropic/claude-x', 'https://gateway.example/v1', 'anthropic'],
  ['openai/gpt-5', null, 'openai'],
  ['openai-compatible/gpt-5', 'https://api.openai.com/v1', 'openai'],
  ['openai/gpt-5', 'https://strict.example/v1', 'none'],
  ['openai-compatible/qwen3', 'http://127.0.0.1:8080/v1', 'none'],
  ['mistral/large', null, 'none'],
])('asks %s at %s for caching in the style %s', (spec, baseUrl, hints) => {
  expect(selectCacheHints(modelOf(spec, { baseUrl }))).toBe(hints);
});

it('derives the cache key from the prompt prefix, not the task, and sets a cache breakpoint only for models that support it', () => {
  const body = (prefix: string, task: string) => ({
    messages: [
      { role: 'system', content: prefix },
      { role: 'user', content: task },
    ],
  });
  const keys = [body('a', '1'), body('a', '2'), body('b', '1')].map(
    (each) => withCacheFields('openai', each).prompt_cache_key,
  );
  expect(keys[0] === keys[1]).toBe(true);
  expect(keys[0] === keys[2]).toBe(false);
  expect(withCacheFields('none', body('a', '1'))).toEqual(body('a', '1'));
  expect(withCacheFields('llama.cpp', body('a', '1'))).toEqual({
    ...body('a', '1'),
    cache_prompt: true,
  });
  const marked = (name: string) =>
    typeof withCacheOptions('openai', modelOf(`openai/${name}`), 'a', []).instructions !== 'string';
  expect(['gpt-4.1', 'gpt-5.5', 'gpt-35-turbo', 'o3', 'gpt-5.6', 'gpt-6-x'].filter(marked)).toEqual(
    ['gpt-5.6', 'gpt-6-x'],
  );
});

it('sends cache breakpoints for the prefix and the last message to a gateway, and retries without them after a 400', async ({
  annotate,
}) => {
  await annotate('starts the agent, which loads the SDK');
  const usage = {
    prompt_tokens: 1000,
    completion_tokens: 100,
    prompt_tokens_details: { cached_tokens: 600, cache_write_tokens: 200 },
  };
  server = await endpoint(
    calls(['list', {}]),
    fails(400),
    calls(['search', { text: 'x' }]),
    repliesWith('Done.', usage),
  );
  const out = await attempt(modelOf('openai-compatible/claude-x', { baseUrl: server.url }));
  const marks = server.sent.map(({ body }) =>
    body.messages.flatMap(({ role, content }) =>
      Array.isArray(content) && content[0].cache_control?.type === 'ephemeral' ? [role] : [],
    ),
  );
  expect(marks).toEqual([['system', 'user'], ['system', 'tool'], [], []]);
  expect(out).toContain(
    'continuing without the fields that ask for prompt caching, because the endpoint answered 400',
  );
  // The last answer: 200 uncached, 600 read at a tenth, 200 written at 1.25, and 100 out at twice
  // the price.
  expect(readUsage('skein-jsonl', out)).toMatchObject({
    saidDone: true,
    tokens: 3300,
    cachedTokens: 600,
    cost: 2400 + 710,
  });
});

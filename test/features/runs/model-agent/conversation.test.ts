/**
 * One attempt of a model against a real endpoint on loopback: what it may do, and how each failure
 * ends.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createRequire } from 'node:module';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type {
  ConversationLimits,
  ModelAgentEvent,
} from '../../../../src/features/runs/agents/io/model/conversation.ts';
import { classifyProviderError } from '../../../../src/features/runs/agents/io/provider-errors.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import type { AttemptResult, AttemptOptions } from './attempts.ts';
import {
  disconnects,
  calls,
  type Endpoint,
  endpoint,
  fails,
  hangs,
  malformed,
  noJson,
  refuses,
  repliesWith,
  streams,
  type Script,
} from './endpoint.ts';

const KEY = 'sk-test-0123456789';
let root = '';
let server: Endpoint | null = null;

beforeEach(() => {
  root = temporaryDirectory('model');
  writeFileSync(join(root, 'sum.js'), 'export const sum = (a, b) => a + b; // teh sum\n');
});
afterEach(async () => {
  await server?.close();
  server = null;
});

let child: ChildProcess;
beforeAll(() => {
  child = fork(fileURLToPath(new URL('./attempts.ts', import.meta.url)), {
    execArgv: [],
    env: { PATH: process.env.PATH },
  });
});
afterAll(() => void child.kill());

interface Outcome extends AttemptResult {
  readonly sent: Endpoint['sent'];
}

async function attemptAt(
  url: string,
  bounds: Partial<ConversationLimits> = {},
  over: Partial<AttemptOptions> = {},
): Promise<AttemptResult> {
  child.send({
    url,
    root,
    key: KEY,
    checks: [],
    provider: 'openai-compatible',
    bounds,
    ...over,
  } satisfies AttemptOptions);
  const [attempted] = (await once(child, 'message')) as [AttemptResult];
  return attempted;
}

async function attempt(
  script: readonly Script[],
  bounds: Partial<ConversationLimits> = {},
  checks: readonly string[] = [],
): Promise<Outcome> {
  await server?.close();
  server = await endpoint(...script);
  return { ...(await attemptAt(server.url, bounds, { checks })), sent: server.sent };
}

const EDIT = calls(['edit', { path: 'sum.js', old: 'teh', new: 'the' }]);
const resultsOf = ({ sent }: Outcome): string[] =>
  (sent.at(-1)?.body.messages ?? []).flatMap(({ role, content }) =>
    role === 'tool' ? [String(content)] : [],
  );
const usage = ({ said }: Outcome): ModelAgentEvent | undefined =>
  said.findLast(({ type }) => type === 'usage');

describe('a model agent', () => {
  it('streams, calls tools, changes the files and stops by itself', async () => {
    const done = await attempt([
      calls(['read', { path: 'sum.js' }]),
      EDIT,
      repliesWith('Corrected the typo in the comment.'),
    ]);
    expect(done).toMatchObject({ ok: true, why: 'the model finished without another tool call' });
    expect(readFileSync(join(root, 'sum.js'), 'utf8')).toContain('the sum');
    expect(done.said).toContainEqual({ type: 'text', text: 'Corrected the typo in the comment.' });
    expect(done.sent[0]).toMatchObject({
      authorization: `Bearer ${KEY}`,
      body: { model: 'test', stream: true },
    });
    expect(resultsOf(done)[0]).toContain('1\texport const sum');
  });

  const TOO_LONG = refuses(400, 'Reduce the length of the messages.', 'context_length_exceeded');

  it("drops old tool results when a request exceeds the model's actual or declared context window", async () => {
    for (const name of ['old', 'new']) {
      writeFileSync(join(root, name), `${name} text\n`.repeat(260));
    }
    const reads = [calls(['read', { path: 'old' }]), calls(['read', { path: 'new' }])];
    const refused = await attempt([...reads, TOO_LONG, repliesWith('done')]);
    expect(refused.ok).toBe(true);
    expect(resultsOf(refused)).toEqual([
      expect.stringMatching(/^\[dropped/),
      expect.stringContaining('new text'),
    ]);
    writeFileSync(join(root, 'new'), 'new text of some more length\n'.repeat(330));
    const declared = await attempt([...reads, repliesWith('done')], { window: 5000 });
    expect(declared.ok).toBe(true);
    expect(resultsOf(declared)).toEqual([
      expect.stringMatching(/^\[dropped/),
      expect.stringContaining('new text'),
    ]);
  });

  it('does not ask again when the task alone is too long, or the account has no credits', async () => {
    const long = await attempt([TOO_LONG]);
    expect(long.sent.length).toBe(1);
    expect(long.why).toEqual(expect.stringContaining("does not fit the model's context window"));
    const empty = await attempt([
      refuses(429, 'Add credits to continue.', 'credit_balance_exhausted'),
    ]);
    expect(empty.sent.length).toBe(1);
    expect(classifyProviderError({ message: empty.why, status: 429 })?.kind).toBe('quota');
  });

  it('computes its cost from tokens and the declared price, or reports it as unknown', async () => {
    const price = { input: 250_000, output: 2_000_000 };
    expect(usage(await attempt([EDIT, repliesWith('done')], { price }))).toMatchObject({
      tokens: 2200,
      costMicros: 900,
    });
    expect(usage(await attempt([repliesWith('done')]))).toMatchObject({
      tokens: 1100,
      costMicros: null,
    });
    expect(usage(await attempt([repliesWith('done', null)], { price }))).toMatchObject({
      tokens: null,
      costMicros: null,
    });
  });

  it('cannot access git metadata or files outside the clone', async () => {
    symlinkSync(tmpdir(), join(root, 'out'));
    symlinkSync(join(root, '..', 'skein-model-nothing'), join(root, 'nowhere'));
    mkdirSync(join(root, '.git'));
    const done = await attempt([
      calls(
        ['read', { path: '../../etc/passwd' }],
        ['write', { path: 'out/new', text: 'x' }],
        ['write', { path: '.git/hooks/pre-commit', text: 'x' }],
        ['list', { path: '/' }],
        ['write', { path: 'nowhere', text: 'x' }],
      ),
      repliesWith('I cannot'),
    ]);
    expect(resultsOf(done)).toEqual([
      expect.stringContaining('outside the repository'),
      expect.stringContaining('outside the repository'),
      expect.stringContaining('belongs to git'),
      expect.stringContaining('outside the repository'),
      expect.stringContaining('a broken symbolic link'),
    ]);
  });

  it('works with any provider whose package is installed in the project', async () => {
    const directory = join(root, 'node_modules', '@ai-sdk', 'other');
    mkdirSync(directory, { recursive: true });
    writeFileSync(
      join(directory, 'package.json'),
      '{ "name": "@ai-sdk/other", "version": "1.0.0", "type": "module", "exports": { ".": "./index.js", "./package.json": "./package.json" } }',
    );
    const like = pathToFileURL(
      createRequire(import.meta.url).resolve('@ai-sdk/openai-compatible'),
    ).href;
    writeFileSync(
      join(directory, 'index.js'),
      `import { createOpenAICompatible } from '${like}';\nexport const VERSION = '1';\nexport const createOther = (settings) => createOpenAICompatible({ name: 'other', ...settings });\n`,
    );
    server = await endpoint(EDIT, repliesWith('done'));
    expect(await attemptAt(server.url, {}, { provider: 'other' })).toMatchObject({ ok: true });
    expect(server.sent[0]).toMatchObject({
      authorization: `Bearer ${KEY}`,
      body: { model: 'test' },
    });
    expect(await attemptAt(server.url, {}, { provider: 'absent' })).toMatchObject({
      ok: false,
      why: expect.stringMatching(/npm install .* @ai-sdk\/absent/),
    });
  });

  it('has tools to list, search, write, remove and exactly edit files, and to run checks', async () => {
    const done = await attempt(
      [
        calls(
          ['list', {}],
          ['search', { text: 'teh' }],
          ['edit', { path: 'sum.js', old: 'a', new: 'b' }],
          ['check', {}],
        ),
        calls(
          ['write', { path: 'deep/new.txt', text: 'x' }],
          ['remove', { path: 'sum.js' }],
          ['check', {}],
        ),
        repliesWith('done'),
      ],
      {},
      ['test ! -e sum.js || { echo still there; exit 3; }'],
    );
    expect(resultsOf(done)).toEqual([
      'sum.js',
      expect.stringMatching(/^sum\.js:1: .*teh sum/),
      expect.stringMatching(/the old text occurs \d+ times in sum\.js/),
      expect.stringContaining('still there'),
      'wrote deep/new.txt',
      'removed sum.js',
      'all of them pass',
    ]);
  });
});

describe("a model's reply without a usable tool call", () => {
  it.for([
    ['an empty reply', repliesWith('')],
    ['only reasoning', streams({ reasoning_content: 'I should edit it.' })],
    ['only reasoning in tags', repliesWith('<think>I should edit it.</think>')],
    [
      'a call in the reasoning',
      streams({ reasoning: '<tool_call>{}</tool_call>', content: 'Editing.' }),
    ],
    ['a cut-off text', streams({ content: 'Let me' }, 'length')],
    [
      'a cut-off call',
      streams(
        {
          tool_calls: [
            { index: 0, id: crypto.randomUUID(), function: { name: 'write', arguments: '{"pa' } },
          ],
        },
        'length',
      ),
    ],
    ['a malformed call', streams({ content: 'Editing.' }, 'MALFORMED_FUNCTION_CALL')],
    [
      'a call that the server cannot parse',
      refuses(500, "error parsing tool call: raw='context size'"),
    ],
    ...[
      '<function=edit>\n<parameter=path>',
      '```json\n{"name": "edit", "arguments": {}}\n```',
      '[TOOL_CALLS]edit[ARGS]{}',
      '{"action": "remove", "path": "sum.js"}',
      '[read(path="sum.js")]',
      '<invoke name="read">',
    ].map((text) => [`the text ${JSON.stringify(text)}`, repliesWith(text)]),
  ])('is answered with a corrective prompt: %s', async ([, reply]) => {
    const done = await attempt([reply, EDIT, repliesWith('done')]);
    expect(done).toMatchObject({ ok: true, waits: [] });
    expect(done.sent[1].body.messages.at(-1)).toEqual({
      role: 'user',
      content: expect.stringContaining('Nothing was run'),
    });
    expect(readFileSync(join(root, 'sum.js'), 'utf8')).toContain('the sum');
  });

  it('ends the attempt after five in a row, or at its budget', async () => {
    expect((await attempt([repliesWith('')])).why).toBe(
      'the model gave no usable reply 5 times in a row; the last: the reply was empty',
    );
    expect(
      (await attempt([repliesWith('')], { budget: 1, price: { input: 1e6, output: 1e6 } })).sent,
    ).toHaveLength(1);
  });

  it.for([
    'The parser now accepts `<tool_call>`.',
    'It returns {"name": "list"} now.',
    'read() now closes the file.',
    'The endpoint accepts {"action": "remove", "id": 1}.',
    'Call it so:\n```\nsearch(query=q)\n```',
  ])('finishes as a final answer: %s', async (text) =>
    expect(await attempt([repliesWith(text)])).toMatchObject({ ok: true, sent: [{}] }),
  );
});

describe('the context window', () => {
  const OLLAMA = { window: 4096, server: { kind: 'Ollama' } };

  it.for([
    ['llama.cpp', refuses(500, 'Context size has been exceeded.')],
    [
      'xAI',
      refuses(
        400,
        "This model's maximum prompt length is 131072 but the request contains 537812 tokens",
      ),
    ],
    ['Groq', refuses(400, 'Please reduce the length of the messages or completion')],
    ['Kimi', refuses(400, 'Your request exceeded model token limit: 8192')],
    ['Anthropic', streams({ content: 'Let me' }, 'model_context_window_exceeded')],
  ])('is trimmed after an overflow of %s', async ([, overflow]) => {
    writeFileSync(join(root, 'old'), 'text\n'.repeat(260));
    const done = await attempt([
      calls(['read', { path: 'old' }]),
      EDIT,
      overflow,
      repliesWith('done'),
    ]);
    expect(done).toMatchObject({ ok: true, waits: [] });
    expect(resultsOf(done)[0]).toMatch(/^\[dropped/);
  });

  it("keeps the task when the model's own replies fill it", async () => {
    const writes = [1, 2, 3, 4, 5, 6].map((n) =>
      calls(['write', { path: `${n}`, text: `${n}`.repeat(1000) }]),
    );
    const { ok, sent } = await attempt([...writes, repliesWith('done')], OLLAMA);
    expect(ok).toBe(true);
    expect(sent.at(-1).body.messages[1].content).toContain('Correct the typo');
    expect(JSON.stringify(sent.at(-1).body.messages)).not.toContain('1'.repeat(1000));
  });

  it('is never exceeded on Ollama, which would drop the task', async () => {
    expect(await attempt([repliesWith('done')], { ...OLLAMA, window: 512 })).toMatchObject({
      sent: [],
      why: expect.stringMatching(/does not fit.*OLLAMA_CONTEXT_LENGTH/),
    });
  });
});

it('waits for a slow first token', async () => {
  const slow = (response, sent) =>
    void setTimeout(() => streams({ content: 'done' })(response, sent), 1500);
  expect(await attempt([slow], { idleMs: 1000 })).toMatchObject({ ok: true, waits: [] });
});

describe('an endpoint that fails', () => {
  it('is retried after the delay that it requests, or else with jittered backoff', async () => {
    const done = await attempt([
      fails(429, { 'retry-after': '7' }),
      fails(500),
      fails(503),
      EDIT,
      repliesWith('done'),
    ]);
    expect(done.ok).toBe(true);
    // Half of 2000 and 4000, the caps after one and two failures.
    expect(done.waits).toEqual([7000, 1000, 2000]);
  });

  it('is abandoned after five attempts, or immediately on a permanent error', async () => {
    const down = await attempt([fails(500)]);
    expect(down).toMatchObject({
      ok: false,
      why: expect.stringMatching(/^the endpoint answered 500: .*\(5 tries\)$/),
    });
    expect(down.sent.length).toBe(5);
    const denied = await attempt([fails(401)]);
    expect(denied).toMatchObject({
      ok: false,
      why: expect.stringMatching(/^the endpoint answered 401/),
      waits: [],
    });
  });

  it('is not retried when the account has no credit', async () => {
    const body = JSON.stringify({
      error: { message: 'You exceeded your current quota.', type: 'insufficient_quota' },
    });
    const empty = await attempt([
      (response) => void response.writeHead(429, { 'content-type': 'application/json' }).end(body),
    ]);
    expect(empty).toMatchObject({
      ok: false,
      why: expect.stringContaining('exceeded your current quota'),
      waits: [],
    });
  });

  it('with a Retry-After of an hour ends the attempt and reports the delay to the run, instead of waiting', async () => {
    const limited = await attempt([fails(429, { 'retry-after': '3600' })], {
      deadline: 86_400_000,
    });
    expect(limited.said.at(-1)).toMatchObject({
      type: 'end',
      status: 429,
      retryAfterMs: 3_600_000,
    });
    expect(limited.waits).toMatchObject([]);
  });

  it("is not awaited beyond the attempt's time limit", async () => {
    const late = await attempt([fails(429, { 'retry-after': '240' })], { deadline: 200_000 });
    expect(late).toMatchObject({
      ok: false,
      why: expect.stringContaining("in 240 s, after the attempt's time limit"),
      waits: [],
    });
    expect(late.said.at(-1)).toMatchObject({ type: 'end', status: 429, retryAfterMs: 240_000 });
  });

  it.for([
    ['hangs in mid-response', hangs, 'the endpoint sent nothing for 0.05 s'],
    ['breaks off', disconnects, "the endpoint's response was truncated or malformed"],
    ['sends malformed JSON', malformed, "the endpoint's response was truncated or malformed"],
    ['sends an HTML page', noJson, "the endpoint's response was truncated or malformed"],
  ] as const)(
    'gives a readable error after five attempts when it %s',
    async ([, script, words]) => {
      const done = await attempt([script], { idleMs: script === hangs ? 50 : 5000 });
      expect(done).toMatchObject({ ok: false, why: expect.stringContaining(words) });
      expect(done.why).toMatch(/\(5 tries\)$/);
      expect(done.sent.length).toBe(5);
    },
  );

  it('makes the cost unknown when it had begun to answer', async () => {
    const price = { input: 1_000_000, output: 1_000_000 };
    expect(usage(await attempt([disconnects, repliesWith('done')], { price }))).toMatchObject({
      tokens: null,
      costMicros: null,
    });
    expect(usage(await attempt([fails(500), repliesWith('done')], { price }))).toMatchObject({
      tokens: 1100,
      costMicros: 1100,
    });
  });

  it('is reported with the cause if it is unreachable', async () => {
    const gone = await endpoint(repliesWith(''));
    await gone.close();
    const answer = await attemptAt(gone.url);
    expect(answer).toMatchObject({
      ok: false,
      why: expect.stringMatching(/cannot be reached: .*ECONNREFUSED.*\(5 tries\)/),
    });
  });
});

describe('a misbehaving model', () => {
  it('is told about invalid arguments and unknown tools, and stopped after five such calls', async () => {
    const mended = await attempt([
      calls(['edit', { path: 7 }], ['fly', {}]),
      calls(['read', '{"path": "su']),
      EDIT,
      repliesWith('done'),
    ]);
    expect(mended.ok).toBe(true);
    expect(resultsOf(mended)).toEqual([
      expect.stringContaining("unavailable tool 'fly'"), // the SDK's own answers come first
      expect.stringContaining('invalid arguments'),
      expect.stringContaining('JSON'),
      'replaced 1 in sum.js',
    ]);
    const mistyped = [1, 2, 3, 4, 5].map((path) => calls(['edit', { path }]));
    expect((await attempt(mistyped)).why).toMatch(
      /cannot be run 5 times in a row; the last: edit: invalid arguments/,
    );
    const flying = [1, 2, 3, 4, 5].map((height) => calls(['fly', { height }]));
    expect(await attempt(flying)).toMatchObject({
      ok: false,
      why: expect.stringMatching(/cannot be run 5 times in a row; the last: fly/),
    });
  });

  it('is stopped when it loops or reaches its step, token or cost limit', async () => {
    const list = calls(['list', {}]);
    expect((await attempt([list])).why).toMatch(/^the model made the same calls 4 times in a row/);
    const busy = [1, 2, 3, 4, 5].map((from) => calls(['read', { path: 'sum.js', from }]));
    const why = async (over: Partial<ConversationLimits>): Promise<string> => {
      return (await attempt(busy, over)).why;
    };
    expect(await why({ stepsMax: 3 })).toBe('it did not finish within 3 steps');
    expect(await why({ tokensMax: 2000 })).toBe('its token limit is reached: 2200 of 2000');
    expect(await why({ budget: 2000, price: { input: 1_000_000, output: 1_000_000 } })).toBe(
      'its budget is spent: $0.0022 of $0.002',
    );
  });

  it('has an endless response cut off before it exhausts memory', async () => {
    const endless: Script = (response) => {
      response.writeHead(200, { 'content-type': 'text/event-stream' });
      const piece = JSON.stringify({
        choices: [{ index: 0, delta: { content: 'x'.repeat(64 * 1024) }, finish_reason: null }],
      });
      const more = (): void => {
        while (!response.destroyed && response.write(`data: ${piece}\n\n`));
      };
      response.on('drain', more);
      more();
    };
    expect(await attempt([endless])).toMatchObject({
      ok: false,
      why: expect.stringMatching(/answer exceeded \d+ characters/),
    });
  });
});

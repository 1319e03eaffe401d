import { readFileSync } from 'node:fs';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { CallTally } from './cost/call-tally.ts';
import { outputTraits } from './output-formats.ts';
import { usageReader } from './usage.ts';
import { readUsage } from '../../../../../test/features/runs/read-usage.ts';

const recorded = (name: string): string =>
  readFileSync(new URL(`./recordings/${name}`, import.meta.url), 'utf8');

const steps = (
  kind: 'claude-stream-json' | 'codex-jsonl' | 'gemini-json',
  name: string,
): (string | null)[] =>
  recorded(name)
    .split('\n')
    .map((line) => usageReader(kind).trajectory(line))
    .filter((step) => step !== null);

describe('usage reported by agents', () => {
  test('claude reports cost, all tokens including the cache, and its session', () => {
    expect(readUsage('claude-stream-json', recorded('claude.jsonl'))).toEqual({
      cost: 42318,
      model: 'claude-sonnet',
      calls: expect.objectContaining({ tokens: 2300 }),
      error: null,
      tokens: 2300,
      session: '5d1c9a52-0a53-4c66-9a2f-0d3a6c8f4b11',
      saidDone: true,
      said: 'Fixed the off-by-one in parse().',
    });
  });

  test('a claude killed before its result has tokens, but an unknown cost and no claim to be done', () => {
    const lines = recorded('claude.jsonl').split('\n').slice(0, 5).join('\n');
    expect(readUsage('claude-stream-json', lines)).toMatchObject({
      cost: null,
      tokens: 2300,
      saidDone: false,
    });
  });

  test('a resumed claude session reports only its new usage, and why it stopped', () => {
    const model = {
      inputTokens: 1200,
      outputTokens: 60,
      cacheReadInputTokens: 0,
      cacheCreationInputTokens: 0,
    };
    const result = {
      type: 'result',
      subtype: 'error_max_budget_usd',
      is_error: true,
      errors: ['Reached maximum budget ($0.001)'],
      total_cost_usd: 0.036,
      usage: { input_tokens: 0, output_tokens: 0 },
      model_usage_since_last_result: { opus: { ...model, costUSD: 0.006 } },
    };
    const said = {
      cost: 6000,
      tokens: 1260,
      saidDone: false,
      error: { message: 'Reached maximum budget ($0.001)' },
    };
    expect(readUsage('claude-stream-json', JSON.stringify(result))).toMatchObject(said);
  });

  test('until claude reports its cost, it is estimated from each answer once, by model and kind of token', () => {
    const answer = (id: string, model: string, usage: object, content: object[] = []) =>
      JSON.stringify({ type: 'assistant', message: { id, model, usage, content } });
    const cached = {
      input_tokens: 1000,
      cache_creation_input_tokens: 2000,
      cache_read_input_tokens: 10_000,
      output_tokens: 1,
    };
    const lines = [
      answer('a', 'claude-sonnet-4-5', cached, [{ type: 'text', text: 'x'.repeat(200) }]),
      answer('a', 'claude-sonnet-4-5', cached, [{ type: 'text', text: 'x'.repeat(200) }]),
      answer('b', 'unheard-of', { input_tokens: 1000, output_tokens: 100 }),
    ];
    const estimate = (1000 + 2500 + 1000 + 100 * 5) * 3 + 6000;
    expect(readUsage('claude-stream-json', lines.join('\n'))).toMatchObject({
      cost: null,
      calls: { cost: expect.closeTo(estimate) },
      tokens: 14_101,
    });
  });

  test('opencode reports the tokens and cost of each step', () => {
    const tokens = { input: 1000, output: 100, reasoning: 20, cache: { read: 300, write: 4 } };
    const step = (reason: string) => ({
      type: 'step_finish',
      sessionID: 'ses_1',
      part: { reason, tokens, cost: 0.0045 },
    });
    const stream = [
      step('tool-calls'),
      { type: 'text', part: { text: 'Done.' } },
      step('stop'),
    ].map((event) => JSON.stringify(event));
    expect(readUsage('opencode-jsonl', stream.join('\n'))).toMatchObject({
      cost: 9000,
      tokens: 2848,
      session: 'ses_1',
      said: 'Done.',
    });
  });

  test('opencode has an unknown cost for a model that it has no price for', () => {
    const step = { type: 'step_finish', part: { tokens: { total: 1100 }, cost: 0 } };
    expect(readUsage('opencode-jsonl', JSON.stringify(step))).toMatchObject({
      cost: null,
      tokens: 1100,
    });
  });

  test('codex reports tokens, never a cost', () => {
    expect(readUsage('codex-jsonl', recorded('codex.jsonl'))).toMatchObject({
      cost: null,
      tokens: 24885,
      session: '0199a213-81c0-7800-8aa1-bbab2a035a53',
      saidDone: true,
      said: 'The off-by-one is fixed.',
    });
  });

  test.each([
    ['codex-jsonl', 'codex-session.jsonl', 15_250, 40_250],
    ['gemini-json', 'gemini-session.jsonl', 10_200, 26_200],
  ] as const)(
    'the session log of %s gives the tokens after each answer, without those of an earlier attempt',
    (kind, name, first, second) => {
      const lines = recorded(name).split('\n');
      const from = (since: string): number[] => {
        const calls = new CallTally();
        const read = outputTraits(kind).journalReader!(calls, since);
        return [0, ...lines.map((each) => (read(each), calls.totals.tokens))];
      };
      const all = from('2026-12-22T13:00:00.000Z');
      expect(all.at(-1)).toBe(first + second);
      // Each of its answers is seen.
      expect(new Set(all).size).toBe(1 + 8 + (kind === 'codex-jsonl' ? 2 : 0));
      expect(
        from(kind === 'codex-jsonl' ? '2026-12-22T13:52:05.000Z' : '2026-12-22T13:45:00.000Z').at(
          -1,
        ),
      ).toBe(second);
    },
  );

  test('the built-in model agent reports total tokens and cost, which become unknown if one answer lacks usage', () => {
    const line = (body: object): string => JSON.stringify(body);
    const lines = [
      line({ type: 'usage', tokens: 1100, costMicros: 450 }),
      line({ type: 'text', text: 'Corrected it.' }),
      line({ type: 'end', ok: true, why: 'the model finished without another tool call' }),
    ];
    const done = { cost: 450, tokens: 1100, session: null, saidDone: true, said: 'Corrected it.' };
    expect(readUsage('skein-jsonl', lines.join('\n'))).toMatchObject(done);
    lines.push(
      line({ type: 'usage', tokens: null, costMicros: null }),
      line({ type: 'end', ok: false, why: 'the endpoint answered 500' }),
    );
    expect(readUsage('skein-jsonl', lines.join('\n'))).toMatchObject({
      cost: null,
      tokens: null,
      saidDone: false,
      error: { message: 'the endpoint answered 500' },
    });
    const tool = line({ type: 'tool', tool: 'edit', input: 'x'.repeat(1000), ok: true });
    expect(usageReader('skein-jsonl').trajectory(tool)).toBe(`edit ${'x'.repeat(1000)}`);
  });

  test('a failed codex turn is not done and says why', () => {
    const stream = `${recorded('codex.jsonl')}{"type":"turn.failed","error":{"message":"usage limit reached"}}\n`;
    expect(readUsage('codex-jsonl', stream)).toMatchObject({
      saidDone: false,
      error: { message: 'usage limit reached' },
    });
  });

  test('gemini is read the same as a stream and as one document', () => {
    const stream = readUsage('gemini-json', recorded('gemini.jsonl'));
    const document = readUsage('gemini-json', recorded('gemini-document.txt'));
    expect(stream).toMatchObject({
      cost: null,
      tokens: 5120,
      saidDone: true,
      said: 'The off-by-one is fixed.',
    });
    expect(document).toMatchObject({
      cost: null,
      tokens: 6000,
      saidDone: true,
      said: 'The off-by-one is fixed.',
    });
    expect(stream.session).toBe(document.session);
  });

  test('aider reports the cost of its whole session and rounded tokens', () => {
    expect(readUsage('aider-text', recorded('aider.txt'))).toMatchObject({
      cost: 54200,
      tokens: 26000,
      session: null,
    });
  });

  test('what is not reported is null, never 0', () => {
    for (const kind of [
      'none',
      'claude-stream-json',
      'codex-jsonl',
      'gemini-json',
      'aider-text',
    ] as const) {
      expect(
        readUsage(kind, 'hello\n{"type":"result"}\nTokens: 3k sent, 1k received.\n').cost,
      ).toBeNull();
    }
  });

  test("the list of an agent's actions has its tool calls and their arguments, without ids or timestamps", () => {
    expect(steps('claude-stream-json', 'claude.jsonl')).toEqual([
      'Read {"file_path":"/w/parser.js"}',
    ]);
    expect(steps('codex-jsonl', 'codex.jsonl')).toEqual([
      "bash -lc 'ls' -> 0",
      '[{"path":"parser.js","kind":"update"}]',
    ]);
    expect(steps('gemini-json', 'gemini.jsonl')).toEqual(['replace {"file_path":"parser.js"}']);
  });

  test('no stream, however broken, makes a reader throw', () => {
    const hostile = fc.oneof(
      fc.string(),
      fc.json(),
      fc
        .record({
          type: fc.constantFrom(
            'result',
            'assistant',
            'turn.completed',
            'message',
            'init',
            'error',
            'step_finish',
            'end',
          ),
          part: fc.jsonValue(),
          error: fc.jsonValue(),
          message: fc.jsonValue(),
          usage: fc.jsonValue(),
          stats: fc.jsonValue(),
          item: fc.jsonValue(),
          total_cost_usd: fc.jsonValue(),
        })
        .map((event) => JSON.stringify(event)),
    );
    const kind = fc.constantFrom(
      'none',
      'claude-stream-json',
      'codex-jsonl',
      'gemini-json',
      'aider-text',
      'opencode-jsonl',
      'acp-jsonl',
    );
    fc.assert(
      fc.property(kind, fc.array(hostile, { maxLength: 8 }), (how, lines) => {
        const usage = readUsage(how, lines.join('\n'));
        for (const figure of [usage.cost, usage.tokens]) {
          expect(figure === null || (Number.isSafeInteger(figure) && figure >= 0)).toBe(true);
        }
        for (const line of lines) usageReader(how).trajectory(line);
      }),
    );
  });
});

import { fleet } from 'skein/fleet';
import { describe, expect, it } from 'vitest';
import { HISTORY as AI_HISTORY } from '../../../../src/features/fleet/llm/ai-sdk/chat-history.ts';
import { compactTurns } from '../../../../src/features/fleet/llm/chat/compaction-rule.ts';
import { HISTORY as OPENAI_HISTORY } from '../../../../src/features/fleet/llm/openai-agents/chat-history.ts';
import { opened } from '../running-fleets.ts';
import { pendingApprovalId, lines, site } from './chat-client.ts';
import { modelServer, shop } from './model-server.ts';
import { QUICK, SDKS } from './sdks.ts';

const terse = (body) => (body.messages.at(-1).role === 'tool' ? { text: 'Done' } : shop(body));
const chars = ({ messages }) => JSON.stringify(messages).length;

async function setUp(
  sdk,
  { script = terse, outputChars = 4000, options, needsApproval = false } = {},
) {
  const { url, requests } = await modelServer(script);
  const refunds = [];
  const refund = {
    needsApproval,
    execute: ({ order }) => (refunds.push(order), `receipt ${order} `.padEnd(outputChars, 'x')),
  };
  const support = sdk.chatAgent(url, { refund }, { modelStep: QUICK, ...options });
  const app = await opened(fleet({ name: 'shop', agents: [support] }));
  return {
    app,
    requests,
    refunds,
    say: (text) => app.call(support.contract, { chat: 'a', text }),
    ...site(app),
  };
}

describe.each(SDKS)('a long chat with $name', (sdk) => {
  it('drops old tool results from the prompt first, but shows the browser the full history', async () => {
    const { app, page, history, requests } = await setUp(sdk, {
      options: { maxHistoryTokens: 4000 },
    });
    const chat = await page();
    for (const order of 'ABCDE') await chat.sendMessage({ text: `refund ${order}` });
    expect(Math.max(...requests.map(chars))).toBeLessThan(16_000);
    const prompt = JSON.stringify(requests.at(-1).messages);
    expect(
      ['refund A', 'receipt A', 'left out', 'receipt E'].map((text) => prompt.includes(text)),
    ).toEqual([true, false, true, true]);
    const answers = (await history()).filter(({ role }) => role === 'assistant');
    expect(answers.map(({ parts }) => parts[1].output.length)).toEqual(Array(5).fill(4000));
    expect((await app.find({ attributes: { compacted: true } })).messages).not.toEqual([]);

    await chat.sendMessage({ text: 'hello', messageId: chat.messages[2].id });
    expect(JSON.stringify(requests.at(-1).messages).match(/refund [A-E]/g)).toEqual(['refund A']);
  });

  it.each([
    { code: 'context_length_exceeded' },
    { code: 400, type: 'exceed_context_size_error' },
    { type: 'invalid_request_error' },
  ])('continues after the error %j, and repeats no tool', async (error) => {
    const script = (body) => (chars(body) > 10_000 ? { status: 400, error } : terse(body));
    const { app, say, refunds, requests } = await setUp(sdk, { script });
    for (const order of 'ABCD') expect(await say(`refund ${order}`)).toBe('Done');
    expect(refunds.join('')).toBe('ABCD');
    expect(await app.deadLetters()).toEqual([]);
    expect(requests.some((body) => chars(body) > 10_000)).toBe(true);

    await expect(say('too long '.repeat(2000))).rejects.toThrow('status 400');
    await say('hello');
    expect(JSON.stringify(requests.at(-1))).toContain('refund A');
  });

  it('keeps its history after a 400 that a shorter prompt does not fix, even on a retry', async () => {
    let isBroken = false;
    const { app, say, requests } = await setUp(sdk, {
      script: (body) => (isBroken ? { status: 400 } : terse(body)),
    });
    await say('refund A');
    isBroken = true;
    await expect(say('hello')).rejects.toThrow('status 400');
    isBroken = false;
    await app.retry((await app.deadLetters())[0].key);
    await app.settled();
    await say('again');
    expect(requests.slice(2).map((body) => JSON.stringify(body).includes('receipt A'))).toEqual([
      true,
      false,
      true,
      true,
    ]);
  });

  it.each([{}, { user: 'ann' }])(
    'adapts to a much smaller model by trying one shorter prompt per turn (%j)',
    async (sender) => {
      let context = Infinity;
      const { url, requests } = await modelServer((body) =>
        chars(body) > context ? { status: 400 } : { text: 'Done' },
      );
      const support = sdk.chatAgent(url, {});
      const app = await opened(fleet({ name: 'shop', agents: [support] }));
      const say = (text) =>
        app.call(support.contract, { chat: 'a', text, ...sender }).catch(() => 'failed');
      for (const length of [60_000, 20_000, 5_000, 500]) {
        await say(`about ${length} `.padEnd(length, 'x'));
      }
      context = 3_000;
      const answers = [];
      for (const text of 'abcd') answers.push(await say(text));
      expect(answers).toEqual(['failed', 'failed', 'Done', 'Done']);
      expect(requests).toHaveLength(4 + 3 * 2 + 1);
      expect(JSON.stringify(requests.at(-1))).toContain('about 500 ');
    },
  );

  it('shortens its history with a custom compact function, whose steps do not run again in a replay', async () => {
    let summaries = 0;
    const compact = async (turns, { ctx }) => {
      const content = await ctx.step(
        'summary',
        () => `summary ${(summaries += 1)} of ${turns.length - 1}`,
      );
      return [[{ role: 'user', content }], turns.at(-1)];
    };
    const { page, requests } = await setUp(sdk, {
      needsApproval: true,
      outputChars: 20,
      options: { maxHistoryTokens: 500, compact },
    });
    const chat = await page();
    await chat.sendMessage({ text: 'word '.repeat(300) });
    await chat.sendMessage({ text: 'refund A' });
    await chat.addToolApprovalResponse({ id: pendingApprovalId(chat), approved: true });
    await expect
      .poll(() => `${chat.status} ${lines(chat.messages)[3]}`, { timeout: 60_000, interval: 10 })
      .toBe('ready <output-available>Done');
    await chat.sendMessage({ text: 'hello' });
    expect(
      JSON.stringify(requests.at(-1).messages).match(/word|summary \d of \d|refund A/g),
    ).toEqual(['summary 1 of 1', 'refund A']);
  });

  it('continues past the state size limit, even with a compact function that removes nothing', async () => {
    const { say, requests } = await setUp(sdk, {
      outputChars: 3_000_000,
      options: { compact: (turns) => turns },
    });
    for (const order of 'ABCDEF') {
      requests.fill(null); // frees the prompts
      expect(await say(`refund ${order}`)).toBe('Done');
    }
    expect(JSON.stringify(requests.at(-1).messages).match(/refund A|receipt [AE]/g)).toEqual([
      'refund A',
      'receipt E',
    ]);
  });
});

describe('the default compaction of a chat history', () => {
  const size = (items) => (items.length === 0 ? 0 : JSON.stringify(items).length);
  const [thought, result, pixels] = ['thought', 'result', 'pixels'].map((word) => word.repeat(300));

  it.each([
    [
      'the AI SDK',
      AI_HISTORY,
      [
        {
          role: 'user',
          content: [
            { type: 'file', mediaType: 'image/png', data: pixels },
            { type: 'text', text: 'question' },
          ],
        },
        {
          role: 'assistant',
          content: [
            { type: 'reasoning', text: thought },
            {
              type: 'tool-call',
              toolCallId: 'c',
              toolName: 't',
              input: {},
              providerOptions: { openai: { itemId: 'item_1' } },
            },
          ],
        },
        {
          role: 'tool',
          content: [
            {
              type: 'tool-result',
              toolCallId: 'c',
              toolName: 't',
              output: { type: 'json', value: [result] },
            },
          ],
        },
      ],
    ],
    [
      'the OpenAI Agents SDK',
      OPENAI_HISTORY,
      [
        {
          role: 'user',
          content: [
            { type: 'input_image', image: pixels },
            { type: 'input_text', text: 'question' },
          ],
        },
        { type: 'reasoning', content: [{ type: 'input_text', text: thought }] },
        { type: 'function_call', id: 'item_1', callId: 'c', name: 't', arguments: '{}' },
        {
          type: 'function_call_result',
          callId: 'c',
          name: 't',
          status: 'completed',
          output: { type: 'text', text: result },
        },
      ],
    ],
  ])(
    'removes tool results and reasoning first, then files, then whole turns, in the format of %s',
    (_, format, turn) => {
      const words = [
        'thoughtthought',
        'item_1',
        'resultresult',
        'pixels',
        'question',
        'Earlier messages',
      ];
      const left = (turns, maxSize) =>
        words.filter((word) =>
          JSON.stringify(compactTurns(turns, { size, maxSize }, format)).includes(word),
        );
      const turns = [turn, [format.item('user', 'next')]];
      expect([6000, 2000, 400].map((maxSize) => left(turns, maxSize))).toEqual([
        ['pixels', 'question'],
        ['question'],
        ['Earlier messages'],
      ]);

      const newest = compactTurns([turn], { size, maxSize: 6600 }, format)[0];
      expect(size(newest) < size(turn)).toBe(true);
      expect(JSON.stringify(newest)).toMatch(/resultresult.*The rest of this/);
    },
  );
});

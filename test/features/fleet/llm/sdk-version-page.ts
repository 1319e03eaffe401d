/**
 * A program that holds chats through the chat client of whichever AI SDK is beside it, and prints
 * what each page shows.
 */
import * as ai from 'ai';
import { chatAgent, chatHandler, durable } from 'skein/ai-sdk';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { z } from 'zod';

const usage = { inputTokens: { total: 10 }, outputTokens: { total: 5 } };
const finish = (unified) => ({ type: 'finish', finishReason: { unified }, usage });
const begin = (delta) => [
  { type: 'text-start', id: '1' },
  { type: 'text-delta', id: '1', delta },
];
const say = (text) => [...begin(text), { type: 'text-end', id: '1' }, finish('stop')];
const toolCallId = crypto.randomUUID();
const call = (toolName) => [
  { type: 'tool-call', toolCallId, toolName, input: '{"order":"A"}' },
  finish('tool-calls'),
];

let replies = [];
let textShown = Promise.withResolvers();
async function* breakOff(text) {
  yield* begin(text);
  await textShown.promise;
  yield { type: 'error', error: { type: 'overloaded_error', message: 'Overloaded' } };
}
const model = {
  specificationVersion: 'v4',
  provider: 'script',
  modelId: 'script',
  supportedUrls: {},
  doGenerate: async () => ({
    content: [{ type: 'text', text: 'found' }],
    ...finish('stop'),
    warnings: [],
  }),
  async doStream() {
    const reply = replies.shift();
    if (reply === 429) {
      throw new ai.APICallError({
        message: 'Rate limit',
        url: '',
        requestBodyValues: {},
        statusCode: 429,
      });
    }
    return { stream: ReadableStream.from(reply) };
  },
};

const inputSchema = z.object({ order: z.string() });
const tools = {
  refund: { inputSchema, needsApproval: true, execute: () => 'done' },
  locate: { inputSchema },
  search: {
    inputSchema,
    execute: async () => (await ai.generateText({ model, prompt: 'search' })).text,
  },
};
const support = chatAgent('support', () => ({ model, tools }), {
  modelStep: { backoff: { initialMs: 1, maxMs: 2 } },
});
const Ask = defineContract('ask', Type.String());
const plain = agent(
  'plain',
  { offers: [Ask] },
  (prompt, ctx) =>
    ai.streamText(durable(ctx, { model, tools, prompt, stopWhen: () => false })).text,
);
const open = () => fleet({ name: 'shop', agents: [support, plain] }).open({ home: '.skein' });
let app = await open();
const shown = {};

replies = [call('search'), say('Found.')];
shown.streamText = [await app.call(Ask, 'search'), (await app.status()).budget.total.tokens];

/** `act` is what the user does when the first response has ended. */
async function chat(id, script, act) {
  replies = script;
  textShown = Promise.withResolvers();
  const state = {
    status: 'ready',
    messages: [],
    snapshot: (value) => structuredClone(value),
    pushMessage: (message) => state.messages.push(message),
    replaceMessage(index, message) {
      state.messages[index] = message;
      if (message.parts.some(({ text }) => text)) textShown.resolve();
    },
  };
  const fetch = (url, init) =>
    chatHandler(app, support, { user: () => 'ada' })(new Request(url, init));
  const page = new ai.AbstractChat({
    id,
    state,
    transport: new ai.DefaultChatTransport({ api: 'http://localhost/api/chat', fetch }),
  });
  await page.sendMessage({ text: id });
  if (act !== undefined && page.error === undefined) {
    await act(page);
    await page.sendMessage();
  }
  shown[id] =
    page.error?.message ??
    page.lastMessage.parts.map((part) => part.text ?? (part.state && `<${part.state}>`)).join('');
  await ai.validateUIMessages({
    messages: await (await fetch(`http://localhost/api/chat/${id}/messages`)).json(),
  });
}

const decide = (approved) => (page) =>
  page.addToolApprovalResponse({ id: page.lastMessage.parts.at(-1).approval.id, approved });
await chat('limited', [429, say('Friday.')]);
await chat('repeated', [breakOff('On Fri'), 429, say('On Friday.')]);
await chat('reworded', [breakOff('On Mon'), say('On Friday.')]);
await chat('approved', [call('refund'), say('Done.')], decide(true));
await chat('rejected', [call('refund'), say('Sorry.')], decide(false));
await chat('browser', [call('locate'), say('Leeds.')], (page) =>
  page.addToolOutput({ tool: 'locate', toolCallId, output: 'Leeds' }),
);
await chat('deployed', [call('refund'), say('Sorry.')], async (page) => {
  await app.close();
  tools.refund.inputSchema = inputSchema.extend({ why: z.string() });
  app = await open();
  await decide(true)(page);
});
await app.close();
console.log(JSON.stringify(shown));

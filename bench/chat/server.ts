/** `server.ts skein|plain HOME STREAMS`: a chat server on the AI SDK, with or without Skein. It prints its port. */
import { setTimeout as sleep } from 'node:timers/promises';
import { serve } from '@hono/node-server';
import { convertToModelMessages, streamText, type UIMessage, type wrapLanguageModel } from 'ai';

type Model = ReturnType<typeof wrapLanguageModel>;
type Part = Awaited<ReturnType<Model['doStream']>>['stream'] extends ReadableStream<infer T> ? T : never;

const TOKEN_MS = 20;
const [kind, home = '', streams] = process.argv.slice(2);
const allStarted = Promise.withResolvers<void>();
let started = 0;
let startedAt = 0;

/** The user's text is a number of tokens. With `paced` they come at 50 a second, once all streams have started. */
async function* answer(request: string): AsyncGenerator<Part> {
  const tokens = Number.parseInt(request);
  const isPaced = request.includes('paced');
  if (isPaced && (started += 1) === Number(streams)) {
    startedAt = Date.now();
    allStarted.resolve();
  }
  if (isPaced) await allStarted.promise;
  const began = performance.now();
  yield { type: 'text-start', id: '0' };
  for (let i = 0; i < tokens; i++) {
    const earlyMs = began + i * TOKEN_MS - performance.now();
    if (isPaced && earlyMs > 0) await sleep(earlyMs);
    yield { type: 'text-delta', id: '0', delta: ` ${Math.random().toString(36).slice(2, 6)}` };
  }
  yield { type: 'text-end', id: '0' };
  const inputTokens = { total: 100, noCache: 100, cacheRead: 0, cacheWrite: 0 };
  const outputTokens = { total: tokens, text: tokens, reasoning: 0 };
  yield { type: 'finish', finishReason: { unified: 'stop', raw: 'stop' }, usage: { inputTokens, outputTokens } };
}

const model: Model = {
  specificationVersion: 'v4',
  provider: 'bench',
  modelId: 'bench',
  supportedUrls: {},
  doGenerate: () => Promise.reject(new Error('the benchmark only streams')),
  doStream: async ({ prompt }) => ({ stream: ReadableStream.from(answer((prompt.at(-1)!.content[0] as { text: string }).text)) }),
};

async function withSkein(): Promise<(request: Request) => Promise<Response>> {
  const [{ chatAgent, chatHandler }, { fleet }] = await Promise.all([import('skein/ai-sdk'), import('skein/fleet')]);
  const support = chatAgent('support', { model }, { price: { inputPerMillion: 3, outputPerMillion: 15 }, budget: { usd: 1000 } });
  const app = await fleet({ name: 'bench', agents: [support] }).open({ home });
  process.once('SIGTERM', () => void app.close().then(() => process.exit(0)));
  return chatHandler(app, support, { user: () => 'user' });
}

async function plain(request: Request): Promise<Response> {
  const { message } = (await request.json()) as { message: UIMessage };
  return streamText({ model, messages: await convertToModelMessages([message]) }).toUIMessageStreamResponse();
}

const chat = kind === 'skein' ? await withSkein() : plain;
const fetch = (request: Request): Response | Promise<Response> =>
  request.method === 'GET' ? Response.json({ mb: process.resourceUsage().maxRSS / 1024, startedAt }) : chat(request);
serve({ fetch, hostname: '127.0.0.1', port: 0 }, ({ port }) => console.log(port));

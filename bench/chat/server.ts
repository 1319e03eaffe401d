/**
 * `server.ts skein|plain HOME STREAMS`: a chat server on the AI SDK, with or without Skein. It
 * prints its port.
 */
import { serve } from '@hono/node-server';
import { convertToModelMessages, streamText, type UIMessage } from 'ai';
import { scriptedModel } from './model.ts';

const [kind, home = '', streams] = process.argv.slice(2);
const allStarted = Promise.withResolvers<void>();
let started = 0;
let startedAt = 0;

const model = scriptedModel(() => {
  if ((started += 1) === Number(streams)) {
    startedAt = Date.now();
    allStarted.resolve();
  }
  return allStarted.promise;
});

async function withSkein(): Promise<(request: Request) => Promise<Response>> {
  const [{ chatAgent, chatHandler }, { fleet }] = await Promise.all([
    import('skein/ai-sdk'),
    import('skein/fleet'),
  ]);
  const support = chatAgent(
    'support',
    { model },
    { price: { inputPerMillion: 3, outputPerMillion: 15 }, budget: { usd: 1000 } },
  );
  const app = await fleet({ name: 'bench', agents: [support] }).open({ home });
  process.once('SIGTERM', () => void app.close().then(() => process.exit(0)));
  return chatHandler(app, support, { user: () => 'user' });
}

async function plain(request: Request): Promise<Response> {
  const { message } = (await request.json()) as { message: UIMessage };
  return streamText({
    model,
    messages: await convertToModelMessages([message]),
  }).toUIMessageStreamResponse();
}

const chat = kind === 'skein' ? await withSkein() : plain;
const fetch = (request: Request): Response | Promise<Response> =>
  request.method === 'GET'
    ? Response.json({ mb: process.resourceUsage().maxRSS / 1024, startedAt })
    : chat(request);
serve({ fetch, hostname: '127.0.0.1', port: 0 }, ({ port }) => console.log(port));

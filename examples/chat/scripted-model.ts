// An OpenAI-compatible endpoint on loopback that follows a script, so that the application needs no key.
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { z } from 'zod';

const Content = z.union([
  z.string(),
  z.array(z.object({ text: z.string().default('[a file]') })).transform((parts) => parts.map(({ text }) => text).join('\n')),
]);
const Body = z.object({ messages: z.array(z.object({ role: z.string(), content: Content.nullish() })) });

function deltasFor({ messages }: z.infer<typeof Body>): object[] {
  const { role, content } = messages.at(-1) ?? {};
  const order = role === 'user' ? /refund.*?\b([a-z]-?\d+)/i.exec(content ?? '')?.[1] : undefined;
  if (order !== undefined) {
    const call = { name: 'refund', arguments: JSON.stringify({ order }) };
    return [{ tool_calls: [{ index: 0, id: `call_${messages.length}`, type: 'function', function: call }] }];
  }
  const turn = messages.filter((message) => message.role === 'user').length;
  const text =
    role === 'tool'
      ? `The refund tool answered: ${content}`
      : `This is a scripted answer to message ${turn} of our chat. Try "refund order A-17", which needs your approval.`;
  return text.split(/(?<= )/).map((word) => ({ content: word }));
}

/** Starts the endpoint, and returns its base URL. */
export async function scriptedModel(): Promise<string> {
  const reply = async (request: IncomingMessage, response: ServerResponse) => {
    const body = Body.safeParse(await json(request).catch(() => null));
    if (!body.success) return void response.writeHead(400).end();
    const send = (choice: object, usage?: object) =>
      response.write(`data: ${JSON.stringify({ id: 'scripted', choices: [{ index: 0, ...choice }], usage })}\n\n`);
    const deltas = deltasFor(body.data);
    response.writeHead(200, { 'content-type': 'text/event-stream' });
    for (const delta of deltas) {
      send({ delta: { role: 'assistant', ...delta } });
      await sleep(50);
    }
    const usage = { prompt_tokens: 100, completion_tokens: deltas.length, total_tokens: 100 + deltas.length };
    send({ delta: {}, finish_reason: deltas.some((delta) => 'tool_calls' in delta) ? 'tool_calls' : 'stop' }, usage);
    response.end('data: [DONE]\n\n');
  };
  const server = createServer((request, response) => void reply(request, response));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${z.object({ port: z.number() }).parse(server.address()).port}/v1`;
}

if (import.meta.main) console.log(await scriptedModel());

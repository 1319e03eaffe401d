// An OpenAI-compatible endpoint on loopback that follows a script, so that the application needs no
// key.
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { z } from 'zod';

const Content = z.union([
  z.string(),
  z
    .array(z.object({ text: z.string().default('[a file]') }))
    .transform((parts) => parts.map(({ text }) => text).join('\n')),
]);
const Body = z.object({
  messages: z.array(z.object({ role: z.string(), content: Content.nullish() })),
  stream: z.boolean().default(false),
  response_format: z.object({}).optional(),
});
const NOTES = 'Background notes from memory';

/**
 * Answers the call with which `memory: true` extracts facts: a message that starts with "I" or "My"
 * is a fact.
 */
function factsFor({ messages }: z.infer<typeof Body>): string {
  const { conversation } = z
    .object({ conversation: z.string() })
    .parse(JSON.parse(messages.at(-1)?.content ?? ''));
  const statements = conversation.match(/(?<=^user: )(?:I|My)\b[^?\n]*$/gim) ?? [];
  return JSON.stringify({
    facts: statements.map((text) => ({
      text,
      subject: null,
      value: null,
      since: null,
      replaces: [],
    })),
  });
}

function deltasFor({
  messages,
}: z.infer<typeof Body>): { content?: string; tool_calls?: object[] }[] {
  const { role, content } = messages.at(-1) ?? {};
  const order = role === 'user' ? /refund.*?\b([a-z]-?\d+)/i.exec(content ?? '')?.[1] : undefined;
  if (order !== undefined) {
    const call = { name: 'refund', arguments: JSON.stringify({ order }) };
    return [
      {
        tool_calls: [
          { index: 0, id: `call_${crypto.randomUUID()}`, type: 'function', function: call },
        ],
      },
    ];
  }
  const notes = messages.find((message) => message.content?.startsWith(NOTES));
  const turn = messages.filter((message) => message.role === 'user' && message !== notes).length;
  const recalled = notes?.content?.replace(/.*/, ' I remember:') ?? '';
  const text =
    role === 'tool'
      ? `The refund tool answered: ${content}`
      : `This is a scripted answer to message ${turn} of our chat. Try "refund order A-17", which needs your approval.${recalled}`;
  return text.split(/(?<= )/).map((word) => ({ content: word }));
}

/** Starts the endpoint, and returns its base URL. */
export async function scriptedModel(): Promise<string> {
  const reply = async (request: IncomingMessage, response: ServerResponse) => {
    const body = Body.safeParse(await json(request).catch(() => null));
    if (!body.success) return void response.writeHead(400).end();
    const deltas =
      body.data.response_format === undefined
        ? deltasFor(body.data)
        : [{ content: factsFor(body.data) }];
    const usage = {
      prompt_tokens: 100,
      completion_tokens: deltas.length,
      total_tokens: 100 + deltas.length,
    };
    const end = {
      finish_reason: deltas.some((delta) => 'tool_calls' in delta) ? 'tool_calls' : 'stop',
    };
    if (!body.data.stream) {
      const message = {
        role: 'assistant',
        ...deltas[0],
        content: deltas.map(({ content }) => content).join(''),
      };
      response.writeHead(200, { 'content-type': 'application/json' });
      return void response.end(
        JSON.stringify({ id: 'scripted', choices: [{ index: 0, message, ...end }], usage }),
      );
    }
    const send = (choice: object, more?: object) =>
      response.write(
        `data: ${JSON.stringify({ id: 'scripted', choices: [{ index: 0, ...choice }], ...more })}\n\n`,
      );
    response.writeHead(200, { 'content-type': 'text/event-stream' });
    for (const delta of deltas) {
      send({ delta: { role: 'assistant', ...delta } });
      await sleep(50);
    }
    send({ delta: {}, ...end }, { usage });
    response.end('data: [DONE]\n\n');
  };
  const server = createServer(
    (request, response) => void reply(request, response).catch(() => response.writeHead(400).end()),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${z.object({ port: z.number() }).parse(server.address()).port}/v1`;
}

if (import.meta.main) console.log(await scriptedModel());

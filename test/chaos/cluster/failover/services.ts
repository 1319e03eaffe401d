/**
 * The services outside Skein: a payment provider that honours idempotency keys, and a scripted
 * OpenAI-compatible model.
 */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';

const PORT = 8080;
export const SERVICES_URL = `http://${process.env.CHAOS_HUB}:${PORT}`;

export async function startServices(history) {
  const charges = new Map();
  function charge(request) {
    const first = charges.get(request.key);
    if (first === undefined) charges.set(request.key, history.add('charged', request));
    else history.add('deduplicated', { ...request, first: { id: first.id, fee: first.fee } });
    return 'paid';
  }

  async function reply(request, response) {
    const body = await json(request);
    response.setHeader('content-type', 'application/json');
    response.end(JSON.stringify(request.url === '/charges' ? charge(body) : complete(body)));
  }

  // A node may die in the middle of a request.
  const server = createServer(
    (request, response) => void reply(request, response).catch(() => response.destroy()),
  );
  await once(server.listen(PORT, process.env.CHAOS_HUB), 'listening');
}

/**
 * Pays the purchase that the prompt names with two equal calls. As with a real provider, their ids
 * are new each time.
 */
function complete({ model, messages }) {
  const { role, content } = messages.at(-1);
  const call = () => ({
    id: `call_${randomUUID()}`,
    type: 'function',
    function: { name: 'pay', arguments: JSON.stringify({ order: content }) },
  });
  const choice =
    role === 'tool'
      ? { message: { role: 'assistant', content: 'Paid.' }, finish_reason: 'stop' }
      : {
          message: { role: 'assistant', content: null, tool_calls: [call(), call()] },
          finish_reason: 'tool_calls',
        };
  const usage = { prompt_tokens: 10, completion_tokens: 5, total_tokens: 15 };
  return { id: randomUUID(), created: 1, model, choices: [{ index: 0, ...choice }], usage };
}

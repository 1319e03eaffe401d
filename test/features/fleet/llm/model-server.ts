/** An OpenAI-compatible server whose replies a test scripts. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { onTestFinished } from 'vitest';

export const USAGE = { prompt_tokens: 100, completion_tokens: 20, total_tokens: 120 };

/** Asks for a refund if the user does, reports a tool's result, and otherwise echoes. */
export function shop({ messages }) {
  const last = messages.at(-1);
  const text =
    typeof last.content === 'string'
      ? last.content
      : last.content.map((part) => part.text).join('');
  if (last.role === 'tool') return { text: `The tool said: ${text}` };
  const order = /refund (\S+)/i.exec(text)?.[1];
  return order === undefined ? { text: `You said: ${text}` } : { calls: [['refund', { order }]] };
}

/**
 * `script(body, number)` returns `{ text, calls, status, error, usage, cut, hold, image }`. After
 * two words, `cut` ends the response (`end`) or the connection (`destroy`), and `hold` is a promise
 * to wait for.
 */
export async function modelServer(script = shop) {
  const requests = [];
  const reply = async (request, response) => {
    const body = await json(request);
    const number = requests.push(body);
    const {
      text = '',
      calls = [],
      status = 200,
      usage = USAGE,
      cut,
      hold,
      error,
      image,
    } = script(body, number);
    response.writeHead(status, {
      'content-type': status === 200 && body.stream ? 'text/event-stream' : 'application/json',
    });
    if (status !== 200) {
      return response.end(
        JSON.stringify({ error: { message: `status ${status} for key sk-secret`, ...error } }),
      );
    }
    if (image !== undefined) return response.end(JSON.stringify({ data: [{ b64_json: image }] }));
    const head = { id: `response-${number}`, created: 1, model: body.model };
    const toolCalls = calls.map(([name, input, id], index) => ({
      index,
      id: id ?? `call_${crypto.randomUUID().slice(-12)}`,
      type: 'function',
      function: { name, arguments: typeof input === 'string' ? input : JSON.stringify(input) },
    }));
    const reason = calls.length > 0 ? 'tool_calls' : 'stop';
    if (!body.stream) {
      const message = {
        role: 'assistant',
        content: text || null,
        ...(calls.length > 0 && { tool_calls: toolCalls }),
      };
      return response.end(
        JSON.stringify({ ...head, choices: [{ index: 0, message, finish_reason: reason }], usage }),
      );
    }
    const send = (delta, more = {}, rest = {}) =>
      new Promise((resolve) =>
        response.write(
          `data: ${JSON.stringify({ ...head, choices: [{ index: 0, delta, ...more }], ...rest })}\n\n`,
          resolve,
        ),
      );
    for (const [index, content] of (text.match(/\S+\s*/g) ?? []).entries()) {
      if (index === 2) await hold;
      if (index === 2 && cut !== undefined) return response[cut]();
      await send({ role: 'assistant', content });
    }
    if (calls.length > 0) await send({ role: 'assistant', tool_calls: toolCalls });
    await send({}, { finish_reason: reason }, { usage });
    return response.end('data: [DONE]\n\n');
  };
  const server = createServer((request, response) => void reply(request, response));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${server.address().port}/v1`, requests };
}

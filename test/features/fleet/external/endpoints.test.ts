import { once } from 'node:events';
import { createServer } from 'node:http';
import { text as readText } from 'node:stream/consumers';
import {
  AgentCard,
  Message,
  Task,
  TaskArtifactUpdateEvent,
  TaskStatusUpdateEvent,
} from '@a2a-js/sdk';
import { AgentEvent, DefaultRequestHandler, InMemoryTaskStore } from '@a2a-js/sdk/server';
import { jsonRpcHandler, restHandler, UserBuilder } from '@a2a-js/sdk/server/express';
import express from 'express';
import { describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { defineContract } from '../../../../src/entry/fleet.ts';
import { a2a, http } from '../../../../src/features/fleet/external/index.ts';
import { agent } from '../../../../src/features/fleet/engine/index.ts';
import { eventually } from '../../../support/poll.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { Ask, open } from './fleets.ts';

async function listen(listener) {
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${server.address().port}`;
}

const serving = (handler, more = {}) =>
  open({ agents: [agent('remote', { offers: [Ask], maxAttempts: 2, ...more }, handler)] });

describe('an agent that calls an endpoint with http()', { timeout: 60_000 }, () => {
  it('retries with the same idempotency key', async () => {
    const seen = [];
    const url = await listen(async (request, response) => {
      const body = await readText(request);
      response
        .writeHead(seen.push(request.headers) === 1 ? 429 : 200, { 'retry-after': '0' })
        .end(body);
    });
    const app = await serving(
      http(url, { headers: () => ({ authorization: `Bearer ${seen.length}` }) }),
    );
    expect(await app.call(Ask, { text: 'ü' })).toEqual({ text: 'ü' });
    const same = {
      'idempotency-key': seen[0]['idempotency-key'],
      'skein-correlation-id': expect.stringMatching(/^\w{32}$/),
    };
    expect(same['idempotency-key']).toContain('remote');
    expect(seen).toMatchObject([
      { ...same, 'skein-attempt': '1' },
      { ...same, 'skein-attempt': '2', authorization: 'Bearer 1' },
    ]);
  });

  it.each([
    ['503', (response) => response.writeHead(503).end('later'), 2, '/path answered 503: later'],
    ['a dropped connection', (response) => response.destroy(), 2, '/path failed'],
    ['422', (response) => response.writeHead(422).end('no'), 1, 'answered 422: no'],
    [
      'a redirect',
      (response) => response.writeHead(307, { location: '/other' }).end(),
      1,
      'redirects are not followed',
    ],
    ['HTML', (response) => response.end('<html>'), 1, 'did not answer with JSON'],
    [
      'a huge body',
      (response) => response.end(Buffer.alloc(17 << 20)),
      1,
      'more than 16777216 bytes',
    ],
  ])('fails on %s', async (_, respond, failed, cause) => {
    const app = await serving(
      http(`${await listen((_request, response) => respond(response))}/path?token=secret`),
    );
    await expect(app.call(Ask, { text: '' })).rejects.toThrow(cause);
    expect((await app.status()).agents).toMatchObject([{ failed }]);
    expect(JSON.stringify(await app.deadLetters())).not.toContain('secret');
  });

  it('aborts the request when the message is cancelled', async () => {
    const responses = [];
    const app = await serving(http(await listen((_, response) => responses.push(response))));
    const { id } = await app.send(Ask, { text: '' });
    await eventually(() => expect(responses).toHaveLength(1));
    await app.cancel(id);
    await eventually(() => expect(responses[0].destroyed).toBe(true));
  });

  it('refuses other schemes, credentials in the URL and invalid headers', () => {
    expect(() => http('localhost:8080')).toThrow('an http or https URL');
    expect(() => http('http://a:b@localhost')).toThrow('must not contain credentials');
    expect(() => http('http://localhost', { headers: { authorization: undefined } })).toThrow(
      'headers.authorization',
    );
  });
});

it.each([
  ['{"data":{"text":"a","id":9007199254740993}}', 'would be rounded'],
  ['{"data":{"text":"a"},"metadata":{"at":9007199254740993}}', '"text":"a"'],
])(
  'a2a() refuses an integer that would be rounded only in the data of %s',
  { timeout: 60_000 },
  async (part, outcome) => {
    const url = await listen(async (request, response) => {
      const supportedInterfaces = [
        { url: `${url}/rpc`, protocolBinding: 'JSONRPC', protocolVersion: '1.0' },
      ];
      if (request.method === 'GET') {
        return response.end(JSON.stringify({ name: 'test', version: '1', supportedInterfaces }));
      }
      const { id } = JSON.parse(await readText(request));
      return response.end(
        `{"jsonrpc":"2.0","id":${id},"result":{"message":{"messageId":"m","role":"ROLE_AGENT","parts":[${part}]}}}`,
      );
    });
    const app = await serving(a2a(url));
    expect(await app.call(Ask, { text: '' }).then(JSON.stringify, String)).toContain(outcome);
  },
);

it.each([
  ['refuses to send headers to another origin', true, { authorization: 'Bearer secret' }, []],
  [
    'refuses to send computed headers to another origin',
    true,
    () => ({ authorization: 'Bearer secret' }),
    [],
  ],
  ['follows a card to another origin without headers', true, {}, [undefined]],
  [
    "sends headers to the card's origin",
    false,
    { authorization: 'Bearer secret' },
    ['Bearer secret'],
  ],
])('a2a() %s', { timeout: 60_000 }, async (_, isSplit, headers, expected) => {
  const received = [];
  const serve = async (request, response) => {
    const supportedInterfaces = [
      { url: `${endpoint}/rpc`, protocolBinding: 'JSONRPC', protocolVersion: '1.0' },
    ];
    if (request.method === 'GET') {
      return response.end(JSON.stringify({ name: 'test', version: '1', supportedInterfaces }));
    }
    received.push(request.headers.authorization);
    const { id } = JSON.parse(await readText(request));
    const message = { messageId: 'm', role: 'ROLE_AGENT', parts: [{ text: 'a' }] };
    return response.end(JSON.stringify({ jsonrpc: '2.0', id, result: { message } }));
  };
  const endpoint = await listen(serve);
  const app = await serving(a2a(isSplit ? await listen(serve) : endpoint, { headers }));
  const outcome = await app.call(Ask, { text: 'a' }).then(JSON.stringify, String);
  expect(received).toEqual(expected);
  expect(outcome).toContain(expected.length === 0 ? `another origin, ${endpoint},` : '"text":"a"');
  expect(JSON.stringify(await app.deadLetters())).not.toContain('secret');
});

describe.each(['JSONRPC', 'HTTP+JSON'])(
  "a2a() with the SDK's server over %s",
  { timeout: 60_000 },
  (protocolBinding) => {
    /** `act` gets the text of the message, and functions that publish events. */
    async function server(act) {
      const app = express();
      const url = await listen(app);
      const card = AgentCard.fromJSON({
        name: 'test',
        version: '1',
        supportedInterfaces: [{ url: `${url}/rpc`, protocolBinding, protocolVersion: '1.0' }],
        capabilities: {},
      });
      const [received, cancelled, cancels] = [[], [], new Map()];
      const executor = {
        async execute({ taskId, contextId, userMessage }, bus) {
          received.push(Message.toJSON(userMessage));
          const of = { taskId, contextId };
          const message = (text: string) => ({
            messageId: 'm',
            role: 'ROLE_AGENT',
            parts: [{ text }],
          });
          const status = (state: string, text = '') =>
            bus.publish(
              AgentEvent.statusUpdate(
                TaskStatusUpdateEvent.fromJSON({
                  ...of,
                  status: { state: `TASK_STATE_${state}`, message: message(text) },
                }),
              ),
            );
          await act({
            count: received.length,
            status,
            reply: (text) => bus.publish(AgentEvent.message(Message.fromJSON(message(text)))),
            begin: () =>
              bus.publish(
                AgentEvent.task(
                  Task.fromJSON({ id: taskId, contextId, status: { state: 'TASK_STATE_WORKING' } }),
                ),
              ),
            artifact: (...parts) =>
              bus.publish(
                AgentEvent.artifactUpdate(
                  TaskArtifactUpdateEvent.fromJSON({ ...of, artifact: { artifactId: 'a', parts } }),
                ),
              ),
            untilCancelled: () =>
              new Promise((resolve) => cancels.set(taskId, () => resolve(status('CANCELED')))),
          });
        },
        async cancelTask(taskId) {
          cancelled.push(taskId);
          cancels.get(taskId)();
        },
      };
      const requestHandler = new DefaultRequestHandler(card, new InMemoryTaskStore(), executor);
      const polls = { count: 0, failNext: false };
      const getTask = requestHandler.getTask.bind(requestHandler);
      requestHandler.getTask = (...given) =>
        ++polls.count === 1 && polls.failNext
          ? Promise.reject(new Error('busy'))
          : getTask(...given);
      app.get('/.well-known/agent-card.json', (_, response) =>
        response.json(AgentCard.toJSON(card)),
      );
      app.use(
        '/rpc',
        (protocolBinding === 'JSONRPC' ? jsonRpcHandler : restHandler)({
          requestHandler,
          userBuilder: UserBuilder.noAuthentication,
        }),
      );
      return { url, received, cancelled, polls };
    }

    it('sends text and takes a direct reply', async () => {
      const { url, received } = await server(({ reply }) => reply('pong'));
      const app = await serving(a2a(url, { text: ({ text }) => `say ${text}` }));
      expect(await app.call(Ask, { text: 'ping' })).toEqual({ text: 'pong' });
      expect(received).toMatchObject([
        {
          parts: [{ text: 'say ping' }],
          metadata: { skein: { agent: 'remote', correlation: expect.any(String) } },
        },
      ]);
    });

    const FILES = [
      { filename: 'a.png', mediaType: 'image/png', raw: 'AP8=' },
      { filename: 'b.pdf', mediaType: 'application/pdf', url: 'https://files.invalid/b.pdf' },
    ];
    const PATCH = { filename: 'c.patch', mediaType: 'text/x-patch', text: '+new' };
    const Draw = defineContract('test.intent.draw.v1', z.object({}), {
      result: z.object({ text: z.string(), files: z.array(z.record(z.string(), z.string())) }),
    });
    const answering = async (parts) =>
      a2a(
        (
          await server(({ begin, artifact, status }) => [
            begin(),
            artifact(...parts),
            status('COMPLETED'),
          ])
        ).url,
      );

    it.each([
      ['text and files', [{ text: 'done' }, ...FILES], { text: 'done', files: FILES }],
      [
        'data and a text file',
        [{ data: { text: 'done' } }, PATCH],
        { text: 'done', files: [PATCH] },
      ],
      ['files alone', FILES, { text: '', files: FILES }],
      ['no files', [{ text: 'done' }], { text: 'done', files: [] }],
    ])('fills the field "files" from an answer of %s', async (_, parts, result) => {
      const app = await serving(await answering(parts), { offers: [Draw] });
      expect(await app.call(Draw, {})).toEqual(result);
    });

    it.each([
      ['text and files', [{ text: 'done' }, ...FILES]],
      ['only files', FILES],
    ])(
      'fails if the remote agent returns %s and the result contract has no "files" field',
      async (_, parts) => {
        const app = await serving(await answering(parts));
        await expect(app.call(Ask, { text: '' })).rejects.toThrow('declare "files"');
      },
    );

    it('resumes polling the same remote task when a failed attempt is retried, instead of starting another', async () => {
      const { url, received, polls } = await server(async ({ begin, artifact, status }) => {
        begin();
        await eventually(() => expect(polls.count).toBeGreaterThan(1));
        artifact({ data: { text: 'done' } });
        status('COMPLETED');
      });
      polls.failNext = true;
      const app = await serving(a2a(`${url}/.well-known/agent-card.json`));
      expect(await app.call(Ask, { text: 'work' })).toEqual({ text: 'done' });
      expect(received).toMatchObject([{ parts: [{ data: { text: 'work' } }] }]);
      expect((await app.status()).agents).toMatchObject([{ failed: 1 }]);
    });

    it('does not retry a failed task', async () => {
      const { url } = await server(({ begin, status }) => [
        begin(),
        status('FAILED', 'out of stock'),
      ]);
      const app = await serving(a2a(url));
      await expect(app.call(Ask, { text: '' })).rejects.toThrow('TASK_STATE_FAILED: out of stock');
      expect((await app.status()).agents).toMatchObject([{ failed: 1 }]);
    });

    it('cancels the task on close, and starts a new one after reopening', async () => {
      const { url, received, cancelled, polls } = await server(
        ({ count, begin, reply, untilCancelled }) => {
          if (count > 1) return reply('{"text":"again"}');
          begin();
          return untilCancelled();
        },
      );
      const home = `${temporaryDirectory('fleet')}/.skein`;
      const start = () => open({ agents: [agent('remote', { offers: [Ask] }, a2a(url))] }, home);
      const first = await start();
      const { id } = await first.send(Ask, { text: '' });
      await eventually(() => expect(polls.count).toBeGreaterThan(0));
      await first.close();
      expect(cancelled).toHaveLength(1);
      expect(await (await start()).result(id)).toEqual({ text: 'again' });
      expect(received[1].messageId).not.toBe(received[0].messageId);
    });
  },
);

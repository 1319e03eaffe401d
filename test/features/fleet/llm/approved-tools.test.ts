// One tool call has one effect, as counted by the service that the tool calls.
import { appendFile, readFile } from 'node:fs/promises';
import { request } from 'node:http';
import { join } from 'node:path';
import { chatAgent, currentStep } from 'skein/ai-sdk';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { scratchProject } from '../../../manual/examples.ts';
import { newHome, opened, up } from '../running-fleets.ts';
import { bankServer, shopSource } from './bank.ts';
import { modelServer } from './model-server.ts';
import { aiModel, QUICK, SDKS } from './sdks.ts';

const POLLING = { timeout: 60_000, interval: 10 };

const Ask = defineContract('ask', Type.String(), { result: Type.String() });
const POLICY =
  '@approval("a manager decides") forbid (principal, action == Action::"skein.intent.tool.v1", resource);';
const UNKNOWN = 'The outcome of the tool refund is unknown';
const drop = (response) => response.destroy();
const hang = () => {};
const succeed = (response) => response.end('refunded');

async function post({ url }, init = {}) {
  const response = await fetch(url, { method: 'POST', ...init });
  if (!response.ok) {
    throw Object.assign(new Error(`status ${response.status}`), { status: response.status });
  }
  return response.text();
}

function warnings(pattern) {
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => spy.mockRestore());
  return () => spy.mock.calls.filter(([text]) => pattern.test(text));
}

async function approve(app) {
  await expect.poll(() => app.approvals(), POLLING).toHaveLength(1);
  await app.approve((await app.approvals())[0].id);
}

/** Sends a message to a handler with the tool. `after` gets the model's answer. */
async function start(sdk, tool, { policy, after = (text) => text, ...options } = {}) {
  const { url } = await modelServer();
  const tools = { refund: { needsApproval: policy === undefined, errorFunction: null, ...tool } };
  const desk = agent('desk', { offers: [Ask], maxAttempts: 2, ...QUICK }, async (prompt, ctx) =>
    after(await sdk.ask(ctx, url, tools, prompt, options)),
  );
  const app = await opened(fleet({ name: 'shop', agents: [desk], policy }));
  const { id } = await app.send(Ask, 'refund A');
  return { app, result: () => app.result(id) };
}

async function approvedAnswer(...args) {
  const { app, result } = await start(...args);
  await approve(app);
  return result();
}

describe.each(SDKS)('an approved tool of $name', { timeout: 60_000 }, (sdk) => {
  it.each([
    ['a dropped connection', drop, {}],
    ['a 503', (response) => response.writeHead(503).end(), {}],
    ["its step's timeout", hang, { toolSteps: { refund: { timeoutMs: 1000 } } }],
    ['a dropped connection, if a policy has asked', drop, { policy: POLICY }],
  ])(
    'is not retried after %s, and the model and the operator are told that its outcome is unknown',
    async (_, fail, options) => {
      const told = warnings(/tool refund .* is unknown/);
      const bank = await bankServer(fail);
      expect(await approvedAnswer(sdk, { execute: () => post(bank) }, options)).toContain(UNKNOWN);
      expect(bank.keys).toHaveLength(1);
      expect(told()).toHaveLength(1);
    },
  );

  it('is not retried after its own HTTP request times out', async () => {
    const timeout = new AbortController();
    const bank = await bankServer(() =>
      timeout.abort(new DOMException('too slow', 'TimeoutError')),
    );
    expect(
      await approvedAnswer(sdk, { execute: () => post(bank, { signal: timeout.signal }) }),
    ).toContain(UNKNOWN);
    expect(bank.keys).toHaveLength(1);
  });

  it("runs once in a chat, with the SDK's default handling of errors", async () => {
    const bank = await bankServer(drop);
    const support = sdk.chatAgent((await modelServer()).url, {
      refund: { needsApproval: true, execute: () => post(bank) },
    });
    const app = await opened(fleet({ name: 'shop', agents: [support] }));
    const answer = app.forUser('ada').call(support.contract, { chat: 'a', text: 'refund A' });
    await approve(app);
    expect(await answer).toContain(UNKNOWN);
    expect(bank.keys).toHaveLength(1);
  });

  it('runs once through the retries of its message and of the dead letter', async () => {
    const bank = await bankServer(drop);
    const answers = [];
    const after = (text) => (answers.push(text) < 3 ? Promise.reject(new Error('a bug')) : text);
    const { app, result } = await start(sdk, { execute: () => post(bank) }, { after });
    await approve(app);
    await expect(result()).rejects.toThrow('a bug');
    await app.retry((await app.deadLetters())[0].key);
    await expect.poll(() => answers[2] ?? '', POLLING).toContain(UNKNOWN);
    expect(bank.keys).toHaveLength(1);
  });

  it('runs once if its result could not be stored and the dead letter is retried', async () => {
    const bank = await bankServer(succeed);
    const circular = {};
    circular.self = circular;
    let answer = '';
    const after = (text) => (answer = text);
    const { app, result } = await start(
      sdk,
      { execute: () => post(bank).then(() => circular) },
      { after },
    );
    await approve(app);
    await expect(result()).rejects.toThrow('refund');
    await app.retry((await app.deadLetters())[0].key);
    await expect.poll(() => answer, POLLING).toContain(UNKNOWN);
    expect(bank.keys).toHaveLength(1);
  });

  it('is retried if it reads its idempotency key', async () => {
    const bank = await bankServer(drop);
    const execute = () =>
      post(bank, { headers: { 'idempotency-key': currentStep().idempotencyKey } });
    expect(await approvedAnswer(sdk, { execute })).toContain('refunded');
    expect(bank.keys).toEqual([expect.any(String), bank.keys[0]]);
  });

  it('is retried with explicit retry options', async () => {
    const bank = await bankServer(drop);
    expect(
      await approvedAnswer(sdk, { execute: () => post(bank) }, { toolSteps: { refund: QUICK } }),
    ).toContain('refunded');
    expect(bank.keys).toHaveLength(2);
  });

  it('is retried after a refused connection, but not once a request has reached the server', async () => {
    let bank = await bankServer(drop);
    bank.close();
    const execute = async () => {
      if (currentStep().attempt === 2) bank = await bankServer(drop, bank.port);
      return post(bank);
    };
    expect(await approvedAnswer(sdk, { execute })).toContain(UNKNOWN);
    expect(bank.keys).toHaveLength(1);
  });

  it('is not retried after a refused connection if an earlier request of the same tool call has already succeeded', async () => {
    const bank = await bankServer(succeed);
    const mail = await bankServer(succeed);
    mail.close();
    expect(
      await approvedAnswer(sdk, { execute: () => post(bank).then(() => post(mail)) }),
    ).toContain(UNKNOWN);
    expect(bank.keys).toHaveLength(1);
  });

  it.for([
    ['SIGKILL', 'A', UNKNOWN, 1],
    ['SIGTERM', 'A', UNKNOWN, 1],
    ['SIGTERM', 'keyed', 'refunded', 2],
  ])(
    'that is interrupted by %s runs again only if it uses its idempotency key (order %s)',
    async ([signal, order, answer, requests], { annotate }) => {
      await annotate('starts a fleet twice');
      const bank = await bankServer(hang);
      const model = await modelServer();
      const source = shopSource(
        join(import.meta.dirname, 'sdks.ts'),
        SDKS.indexOf(sdk),
        model,
        bank,
      );
      const project = scratchProject({ files: { 'fleet.ts': source } });
      const running = await up(project, 'fleet.ts --drain-seconds 1');
      await project.run(`skein send support '{"chat":"a","text":"refund ${order}"}'`);
      await expect
        .poll(() => project.run('skein approve --all --yes').then(() => bank.keys), POLLING)
        .toHaveLength(1);
      await running.stop(signal);
      await up(project, 'fleet.ts');
      await expect
        .poll(() => model.requests.at(-1).messages.at(-1).content, POLLING)
        .toContain(answer);
      expect(bank.keys).toEqual(Array(requests).fill(bank.keys[0]));
    },
  );
});

describe('with the OpenAI Agents SDK, an approved tool', { timeout: 60_000 }, () => {
  it('has an unknown outcome after its own time limit', async () => {
    const bank = await bankServer(hang);
    expect(await approvedAnswer(SDKS[1], { execute: () => post(bank), timeoutMs: 1000 })).toContain(
      UNKNOWN,
    );
    expect(bank.keys).toHaveLength(1);
  });

  it('runs again when the dead letter of a refused request is retried', async () => {
    const bank = await bankServer((response) => response.writeHead(401).end());
    const { app, result } = await start(SDKS[1], { execute: () => post(bank) });
    await approve(app);
    await expect(result()).rejects.toThrow('status 401');
    await app.retry((await app.deadLetters())[0].key);
    await expect.poll(() => bank.keys, POLLING).toHaveLength(2);
  });
});

it("a tool call that toolApproval approves automatically is not retried, even after waiting for another call's approval", async () => {
  const bank = await bankServer(drop);
  const calls = ['small', 'large'].map((order) => ['refund', { order }]);
  const { url, requests } = await modelServer((_, number) =>
    number === 1 ? { calls } : { text: 'Done.' },
  );
  const refund = {
    inputSchema: z.object({ order: z.string() }),
    execute: ({ order }) => order === 'small' && post(bank),
  };
  const toolApproval = {
    refund: ({ order }) => (order === 'small' ? 'approved' : 'user-approval'),
  };
  const support = chatAgent('support', { model: aiModel(url), tools: { refund }, toolApproval });
  const shop = fleet({ name: 'shop', agents: [support] });
  const home = newHome();
  const first = await opened(shop, { home });
  const { id } = await first.send(support.contract, { chat: 'a', text: 'both' });
  await expect.poll(() => first.approvals(), POLLING).toHaveLength(1);
  await first.close();
  const app = await opened(shop, { home });
  await approve(app);
  await app.result(id);
  expect(JSON.stringify(requests[1])).toContain(UNKNOWN);
  expect(bank.keys).toHaveLength(1);
});

describe.each(SDKS)('a tool of $name that needs no approval', { timeout: 60_000 }, (sdk) => {
  const answer = async (tool) => (await start(sdk, { needsApproval: false, ...tool })).result();
  const get = (server) => post(server, { method: 'GET' });
  const postWithNode = ({ url }) =>
    new Promise((resolve, reject) =>
      request(url, { method: 'POST' }, () => resolve('refunded'))
        .on('error', reject)
        .end(),
    );

  it.each([
    ['a lost response', drop, (bank) => ({ execute: () => post(bank) })],
    ['a lost response of node:http', drop, (bank) => ({ execute: () => postWithNode(bank) })],
    [
      'a 503',
      (response) => response.writeHead(503).end(),
      (bank) => ({ execute: () => post(bank) }),
    ],
    [
      "a lost response, with the SDK's default handling of errors",
      drop,
      (bank) => ({ execute: () => post(bank), errorFunction: undefined }),
    ],
  ])('is not retried after %s, and the model is told', async (_, fail, tool) => {
    const bank = await bankServer(fail);
    expect(await answer(tool(bank))).toContain(UNKNOWN);
    expect(bank.keys).toHaveLength(1);
  });

  it('is not retried if a GET fails after its POST', async () => {
    const bank = await bankServer(succeed);
    const receipts = await bankServer(drop);
    expect(await answer({ execute: () => post(bank).then(() => get(receipts)) })).toContain(
      UNKNOWN,
    );
    expect(bank.keys).toHaveLength(1);
  });

  it('is not retried if a connection of another protocol breaks after its GET', async () => {
    const directory = await bankServer(succeed);
    const reset = Object.assign(new Error('the mail server hung up'), { code: 'ECONNRESET' });
    expect(
      await answer({ execute: () => get(directory).then(() => Promise.reject(reset)) }),
    ).toContain(UNKNOWN);
    expect(directory.keys).toHaveLength(1);
  });

  it('is not retried if it has written a file before a request that never connects', async () => {
    const orders = join(newHome(), 'orders.txt');
    const mail = await bankServer(succeed);
    mail.close();
    expect(
      await answer({ execute: () => appendFile(orders, 'A').then(() => post(mail)) }),
    ).toContain(UNKNOWN);
    expect(await readFile(orders, 'utf8')).toBe('A');
  });

  it('is retried if it has sent only GET requests', async () => {
    const bank = await bankServer(drop);
    expect(await answer({ execute: () => get(bank) })).toContain('refunded');
    expect(bank.keys).toHaveLength(2);
  });

  it.each([
    ['fetch', post],
    ['node:http', postWithNode],
  ])('is retried if the POST of %s never connected', async (_, send) => {
    let bank = await bankServer(succeed);
    bank.close();
    const execute = async () => {
      if (currentStep().attempt === 2) bank = await bankServer(succeed, bank.port);
      return send(bank);
    };
    expect(await answer({ execute })).toContain('refunded');
    expect(bank.keys).toHaveLength(1);
  });

  it('is retried if it reads its idempotency key', async () => {
    const bank = await bankServer(drop);
    const execute = () =>
      post(bank, { headers: { 'idempotency-key': currentStep().idempotencyKey } });
    expect(await answer({ execute })).toContain('refunded');
    expect(bank.keys).toEqual([expect.any(String), bank.keys[0]]);
  });

  it('is not repeated after a restart has interrupted it', async () => {
    const bank = await bankServer(hang);
    const source = shopSource(
      join(import.meta.dirname, 'sdks.ts'),
      SDKS.indexOf(sdk),
      await modelServer(),
      bank,
    );
    const project = scratchProject({
      files: { 'fleet.ts': source.replace('needsApproval: true, ', '') },
    });
    const running = await up(project, 'fleet.ts');
    const send = `skein send support '{"chat":"a","text":"refund A"}' --id turn-1`;
    await project.run(send);
    await expect.poll(() => bank.keys, POLLING).toHaveLength(1);
    await running.stop('SIGKILL');
    await up(project, 'fleet.ts');
    expect((await project.run(`${send} --wait`)).stdout).toContain(UNKNOWN);
    expect(bank.keys).toHaveLength(1);
  });
});

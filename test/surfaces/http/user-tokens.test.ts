// What the token of one end user can and cannot do.
import { randomBytes } from 'node:crypto';
import { EventEmitter } from 'node:events';
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { createClient } from '../../../src/entry/client.ts';
import { FleetConnection } from '../../../src/features/fleet/client/connection.ts';
import {
  connectFleet,
  fleetProbes,
  openDatabase,
  partitionDirectory,
} from '../../../src/features/fleet/index.ts';
import { UserTokens } from '../../../src/features/fleet/users/tokens.ts';
import { chatContract } from '../../../src/features/fleet/llm/chat/message.ts';
import { agent, fleet } from '../../../src/entry/fleet.ts';
import { Deployments } from '../../../src/operations/index.ts';
import { serveA2a } from '../../../src/surfaces/a2a/index.ts';
import { openAccess } from '../../../src/surfaces/http/index.ts';
import { monitoringMount } from '../../../src/surfaces/http/monitoring.ts';
import { UserAdmission } from '../../../src/surfaces/http/user-tokens/admission.ts';
import { hasCluster, useCluster } from '../../cluster/cluster.ts';
import { newHome } from '../../features/fleet/running-fleets.ts';
import { eventually } from '../../support/poll.ts';
import { pathsContaining } from '../../support/stored-files.ts';
import { ask } from './access-fixture.ts';
import { type Api, startApi } from './fixture.ts';
import { Ask, Audit, desk, holds, Ping, UserReply } from './user-token-fleet.ts';

const PAGE = 'https://app.example.com';
const ALLOWED = [
  'approveMessage',
  'cancelMessage',
  'deleteSchedule',
  'describeMessage',
  'getResult',
  'listApprovals',
  'listOwnMemories',
  'listSchedules',
  'pauseSchedule',
  'rejectMessage',
  'resumeSchedule',
  'sendMessage',
  'signalMessage',
  'streamMessage',
];
const bearer = (token: string) => ({ authorization: `Bearer ${token}` });
const clientOf = ({ origin }, token) => createClient({ url: origin, fleet: 'desk', token });
const accessWith = (yaml: string) => {
  const home = newHome();
  writeFileSync(join(home, 'access.yaml'), yaml);
  return openAccess({ home, env: {}, host: '127.0.0.1', file: join(home, 'access.yaml') });
};
let api: Api;
let app;

async function signIn(user: string, options = {}) {
  const { token } = await app.createUserToken({
    user,
    contracts: [Ask, 'ping'],
    signals: ['answer'],
    ...options,
  });
  return { ...clientOf(api, token), token, how: { headers: bearer(token) } };
}

/** Waits until the operator sees the request that a message has led to. */
const requestOf = (running, id: string) =>
  eventually(
    async () =>
      (await running.approvals()).find(({ correlation }) => correlation === id) ??
      expect.fail('not yet asked'),
  );

beforeAll(async () => {
  api = await startApi({ fleets: [desk()], mounts: [monitoringMount(true)] });
  [app] = api.fleets;
});
afterAll(() => api.close());

describe('creating a token', () => {
  test('works in the fleet, through connectFleet and over HTTP', async () => {
    for (const maker of [app, await connectFleet({ home: api.home }), clientOf(api, api.token)]) {
      const { token } = await maker.createUserToken({ user: 'ann@example.com', contracts: [Ask] });
      expect(await clientOf(api, token).call('ask', { text: 'hi' })).toBe('ann@example.com: hi');
      expect(Buffer.from(token.split('.')[2], 'base64url').toString('latin1')).not.toContain(
        'ann@',
      );
    }
  });

  test.each([
    [{ user: undefined }, /"user"/],
    [{ user: '' }, /"user"/],
    [{ user: 'x'.repeat(6000) }, /limit is 6000/],
    [{ contracts: [] }, /is empty/],
    [{ contracts: ['other'] }, /"other" is not an input/],
    [{ ttlMs: 86_400_001 }, /"ttlMs"/],
    [{ roles: ['operator'] }, /"roles"/],
  ])('refuses bad options (%#)', async (options, message) => {
    await expect(signIn('ann', options)).rejects.toThrow(message);
  });

  test('refuses a chat, whose messages only chatHandler may write', async () => {
    const chat = agent('talk', { offers: [chatContract('talk')] }, () => '');
    const running = await fleet({ name: 'chats', agents: [chat] }).open({ home: newHome() });
    onTestFinished(() => running.close());
    await expect(running.createUserToken({ user: 'ann', contracts: ['talk'] })).rejects.toThrow(
      /chatHandler/,
    );
  });

  test('requires the approver role if the token may confirm tool calls', async () => {
    const body = { user: 'ann', contracts: ['ask'], confirms: ['mail'] };
    const status = async (as) => (await api.post('/fleets/desk/users/tokens', body, { as })).status;
    expect(await status('operator')).toBe(403);
    expect(await status('operator,approver')).toBe(200);
  });
});

describe('routes', () => {
  test('every OpenAPI operation outside the allowlist refuses a user token, also for CORS', async () => {
    const server = await startApi({
      home: api.home,
      access: await accessWith(`origins: [${PAGE}]`),
    });
    onTestFinished(() => server.close());
    const { token } = await signIn('ann', { signals: ['1'] });
    const { paths } = await (await fetch(`${server.origin}/openapi.json`)).json();
    const found: Record<string, string[]> = {
      reached: [],
      declared: [],
      preflight: [],
      shared: [],
    };
    for (const [template, operations] of Object.entries(paths)) {
      for (const [method, { operationId, security }] of Object.entries(operations)) {
        const url = server.origin + template.replace('{fleet}', 'desk').replaceAll(/\{\w+\}/g, '1');
        const preflight = (origin) =>
          ask(url, { origin, 'access-control-request-method': method.toUpperCase() }, 'OPTIONS');
        const { status, json } = await ask(url, bearer(token), method);
        if (status !== 403 || json.code !== 'forbidden') found.reached.push(operationId);
        if (security.some((one) => 'userToken' in one)) found.declared.push(operationId);
        if ((await preflight(PAGE)).status === 204) found.preflight.push(operationId);
        const { headers } = await ask(url, { ...bearer(token), origin: PAGE }, method);
        if (headers['access-control-allow-origin'] === PAGE) found.shared.push(operationId);
        expect((await preflight(`${PAGE}.example.net`)).status, operationId).toBe(403);
        for (const credentials of [bearer(server.token), {}]) {
          expect(
            (await ask(url, { ...credentials, origin: PAGE }, method)).json.code,
            operationId,
          ).toBe('foreign-origin');
        }
      }
    }
    expect(Object.keys(paths).length).toBeGreaterThan(60);
    for (const [what, ids] of Object.entries(found)) expect(ids.toSorted(), what).toEqual(ALLOWED);
  });

  test('the console, the metrics and A2A refuse a user token, and MCP has no route', async () => {
    const withProbes = await startApi({ home: api.home, probes: fleetProbes(app) });
    const place = {
      repository: api.cwd,
      cwd: api.cwd,
      host: '127.0.0.1',
      port: 0,
      publicUrl: null,
    };
    const { value: a2a } = await serveA2a({
      ...place,
      version: '1',
      token: 'sixteen-characters',
      runFlags: [],
    });
    onTestFinished(async () => void (await Promise.all([withProbes.close(), a2a.close()])));
    const { token } = await signIn('ann');
    const paths = [
      '/',
      '/metrics',
      '/healthz',
      '/readyz',
      '/openapi.json',
      '/auth/methods',
      '/mcp',
    ];
    for (const { origin } of [api, withProbes]) {
      for (const path of paths) {
        for (const method of ['GET', 'POST']) {
          expect((await ask(origin + path, bearer(token), method)).status, path).toBe(403);
          expect(
            (await ask(`${origin}${path}?access_token=${token}`, {}, method)).status,
            path,
          ).toBe(403);
        }
      }
    }
    expect((await ask(a2a.url, bearer(token), 'POST')).status).toBe(401);
  });

  test("an operator's token is not accepted in a URL", async () => {
    expect(
      (await ask(`${api.origin}/api/v1/fleets/desk/messages/1/stream?access_token=${api.token}`))
        .status,
    ).toBe(401);
  });

  test.each(['"*"', 'https://*.example.com', 'https://example.com/app', 'null'])(
    'the origin %s is refused',
    async (origin) => {
      await expect(accessWith(`origins: [${origin}]`)).rejects.toThrow(/exact origins/);
    },
  );
});

describe('messages', () => {
  test('two users with the same ids and keys each get their own messages', async () => {
    for (const user of ['ann', 'bob']) {
      const client = await signIn(user);
      expect(await client.call('ask', { text: 'one' }, { id: 'same' })).toBe(`${user}: one`);
      expect(await client.call('ask', { text: 'two' }, 'key')).toBe(`${user}: two`);
      expect(await client.result('same')).toBe(`${user}: one`);
      expect(await client.call('ping', {})).toBe(user);
      expect((await client.send('ask', { text: 'two' }, 'key')).id).toBe(
        (await client.send('ask', { text: 'two' }, 'key')).id,
      );
      await expect(client.send('ask', { text: 'three' }, 'key')).rejects.toMatchObject({
        code: 'idempotency-conflict',
      });
    }
  });

  test('a token reads the messages that the application has sent for its user', async () => {
    const { id } = await app.send(Ask, { from: 'ann', text: 'hi' });
    await app.result(id);
    expect(await (await signIn('ann')).result(id)).toBe('ann: hi');
  });

  test('a message of another user, of no user or of another contract looks like one that does not exist', async () => {
    const { how } = await signIn('ann');
    const answers = (id) =>
      Promise.all([
        ...['', '/result', '/stream'].map((rest) =>
          api.get(`/fleets/desk/messages/${id}${rest}`, how),
        ),
        ...['/signals/answer', '/cancel'].map((rest) =>
          api.post(`/fleets/desk/messages/${id}${rest}`, {}, how),
        ),
      ]).then((all) => all.map(({ body }) => JSON.stringify(body).replaceAll(id, 'ID')));
    const unknown = await answers('f'.repeat(32));
    expect(unknown.map((body) => JSON.parse(body).status)).toEqual([404, 404, 404, 409, 409]);
    for (const [contract, from] of [
      [Ask, { from: 'bob' }],
      [Ask, {}],
      [Audit, { from: 'ann' }],
    ]) {
      const name = crypto.randomUUID();
      const { id } = await app.send(contract, { ...from, text: 'wait' }, { id: name });
      expect(await answers(id)).toEqual(unknown);
      expect(await answers(name)).toEqual(unknown);
      await app.signal(id, 'answer', 'from the operator');
      expect(await app.result(id)).toBe('from the operator');
      const ended = await app.send(contract, { ...from, text: 'hi' });
      await app.result(ended.id);
      expect(await answers(ended.id)).toEqual(unknown);
    }
  });

  test('a token cannot send as another user, with another contract or with operator options', async () => {
    const { how } = await signIn('ann');
    const post = (more, path = '/fleets/desk/messages') =>
      api.post(path, { contract: 'ask', data: { text: 'hi' }, ...more }, how);
    const options = [
      { priority: 1 },
      { user: 'bob' },
      { person: 'root' },
      { attributes: { a: 1 } },
      { delayMs: 1 },
      { at: 1 },
    ];
    for (const more of options) expect((await post(more)).status).toBe(422);
    expect((await post({ data: { from: 'bob', text: 'hi' } })).status).toBeOneOf([400, 422]);
    expect((await post({}, '/fleets/desk/messages?user=bob')).status).toBe(400);
    expect((await post({}, '/fleets/other/messages')).status).toBe(403);
    expect((await post({ contract: 'audit' })).body).toEqual(
      (await post({ contract: 'audix' })).body,
    );
    expect((await api.get('/fleets/desk/messages/1/stream?agent=internal-clerk', how)).status).toBe(
      400,
    );
    expect((await post({ data: { text: 1 } })).body).toMatchObject({
      code: 'invalid-data',
      detail: expect.stringContaining('text'),
    });
  });

  test('a token can stream, signal and cancel without seeing operator data', async () => {
    const ann = await signIn('ann', { signals: ['answer'] });
    const { id } = await ann.send('ask', { text: 'wait both' });
    await eventually(async () =>
      expect(await app.describe(id)).toMatchObject({ state: 'waiting', waitsFor: [{}, {}] }),
    );
    const seen = [await ann.describe(id)];
    expect(seen[0]).toMatchObject({
      id,
      state: 'waiting',
      waitsFor: [{ kind: 'signal', name: 'answer' }],
    });
    await expect(ann.signal(id, 'internal-review')).rejects.toMatchObject({ code: 'forbidden' });
    seen.push(
      (await api.post(`/fleets/desk/messages/${id}/signals/answer`, { data: 'blue' }, ann.how))
        .body,
    );
    expect(await ann.cancel(id)).toBe(true);
    const failed = (await ann.send('ask', { text: 'fail' })).id;
    for (const one of [id, failed]) {
      const { body } = await api.get(`/fleets/desk/messages/${one}/result?wait=300`, ann.how);
      seen.push(body, await ann.describe(one), await Array.fromAsync(ann.stream(one)));
    }
    expect(seen.slice(1)).toMatchObject([
      { received: true },
      { state: 'cancelled' },
      { state: 'cancelled' },
      [
        { data: 'hello' },
        { data: { type: 'tool-output-error' } },
        { type: 'end', state: 'cancelled' },
      ],
      { state: 'failed' },
      { state: 'failed' },
      [{ type: 'end', state: 'failed' }],
    ]);
    expect(JSON.stringify(seen)).not.toContain('internal');
    expect(JSON.stringify((await app.exportUser('ann')).entries)).toContain('user-token:ann');
  });

  test("a token can send no signal by default, and never a callback's signal", async () => {
    const ann = await signIn('ann', { signals: undefined });
    const { id } = await ann.send('ask', { text: 'wait' });
    await eventually(async () => expect((await app.describe(id)).waitsFor).toHaveLength(1));
    expect((await ann.describe(id)).waitsFor).toEqual([]);
    await expect(ann.signal(id, 'answer', 'mine')).rejects.toMatchObject({ code: 'forbidden' });
    const wide = await signIn('ann', { signals: ['skein.callback.a', 'skein.callback.b.v1'] });
    for (const name of ['skein.callback.a', 'b']) {
      await expect(wide.signal(id, name)).rejects.toMatchObject({ code: 'forbidden' });
    }
    await app.signal(id, 'answer', "the manager's");
    expect(await ann.result(id)).toBe("the manager's");
  });

  test('a signal sent by its short name reaches only the contract that the token lists, not others with that short name', async () => {
    const ann = await signIn('ann', { signals: [UserReply] });
    const { id } = await ann.send('ask', { text: 'replies' });
    const awaited = async (reader) =>
      (await reader.describe(id)).waitsFor.map(({ name }) => name).toSorted();
    await eventually(async () => expect(await awaited(app)).toHaveLength(3));
    expect(await awaited(ann)).toEqual([UserReply.type]);
    await expect(ann.signal(id, 'internal.event.reply.v1', {})).rejects.toMatchObject({
      code: 'forbidden',
    });
    for (let i = 0; i < 3; i++) await ann.signal(id, 'reply', {});
    await eventually(async () =>
      expect(await awaited(app)).toEqual(['internal.event.reply.v1', 'reply']),
    );
    await ann.cancel(id);
  });

  test("a token follows changes to the fleet's contracts without revealing those it may not use", async () => {
    const own = await startApi();
    let running = await desk().open({ home: own.home });
    onTestFinished(async () => void (await Promise.all([own.close(), running.close()])));
    const { token } = await running.createUserToken({ user: 'ann', contracts: [Ask, Ping] });
    await running.close();
    running = await fleet({
      name: 'desk',
      agents: [agent('pong', { offers: [Ping, Audit] }, () => 'pong')],
    }).open({
      home: own.home,
    });
    // A server that is connected to a cluster keeps the description that it got first.
    let accepts;
    // oxlint-disable-next-line typescript/unbound-method -- it is called with the object of the spy
    const connect = Deployments.prototype.running;
    const spy = vi
      .spyOn(Deployments.prototype, 'running')
      .mockImplementation(async function (name) {
        const connection = await connect.call(this, name);
        Object.assign(connection.fleet, { accepts });
        return connection;
      });
    onTestFinished(() => spy.mockRestore());
    for (accepts of [[], [Ask.type]]) {
      expect(await clientOf(own, token).call('ping', {})).toBe('pong');
      const { body } = await own.post(
        '/fleets/desk/messages',
        { contract: 'ask', data: { text: 'hi' } },
        { headers: bearer(token) },
      );
      expect(body).toMatchObject({
        status: 403,
        detail: 'the fleet does not accept this contract as an input',
      });
      expect(JSON.stringify(body)).not.toContain('audit');
    }
  });

  test('a token does not reveal which agents offer a contract', async () => {
    const agents = ['internal-a', 'internal-b'].map((name) =>
      agent(name, { offers: [Ping] }, () => name),
    );
    const own = await startApi({ fleets: [fleet({ name: 'desk', agents })] });
    onTestFinished(() => own.close());
    const { token } = await own.fleets[0].createUserToken({ user: 'ann', contracts: [Ping] });
    const { body } = await own.post(
      '/fleets/desk/messages',
      { contract: 'ping', data: {} },
      { headers: bearer(token) },
    );
    expect(body.status).toBe(403);
    expect(JSON.stringify(body)).toEqual(expect.not.stringContaining('internal'));
  });

  test('one user cannot use up the connections', async () => {
    const eve = await signIn('eve');
    const { id } = await eve.send('ask', { text: 'wait' });
    const stop = new AbortController();
    onTestFinished(() => stop.abort());
    const url = `${api.origin}/api/v1/fleets/desk/messages/${id}/stream`;
    const open = await Promise.all(
      Array.from({ length: 65 }, () => fetch(url, { ...eve.how, signal: stop.signal })),
    );
    expect(open.filter(({ status }) => status === 429)).toHaveLength(1);
    expect(await (await signIn('bob')).call('ping', {})).toBe('bob');
    stop.abort();
    expect(await eve.cancel(id)).toBe(true);
  });

  test("a token lists and searches only its user's memories", async () => {
    const [ann, bob] = [await signIn('ann'), await signIn('bob')];
    for (const word of ['apples', 'apricots']) await ann.call('ask', { text: `learn ${word}` });
    await bob.call('ask', { text: 'learn bananas' });
    await (await app.memory()).learn({ text: 'internal apples', scope: 'universal' });
    const texts = async (query) => (await ann.memories(query)).items.map(({ text }) => text);
    expect(await texts()).toEqual(['apricots', 'apples']);
    expect(await texts({ cursor: (await ann.memories({ limit: 1 })).next })).toEqual(['apples']);
    expect(await texts({ q: 'apples' })).toEqual(['apples']);
    expect(await texts({ q: 'bananas' })).toEqual([]);
  });
});

describe('confirmations', () => {
  test("a user can confirm calls of the token's listed tools, and is named in the ledger", async () => {
    const [cy, bob] = [
      await signIn('cy', { confirms: ['mail'] }),
      await signIn('bob', { confirms: ['mail'] }),
    ];
    const others = [
      bob,
      await signIn('cy'),
      await signIn('cy', { confirms: ['mail'], contracts: ['audit'] }),
    ];
    for (const decision of ['approve', 'reject']) {
      const { id } = await cy.send('ask', { text: 'tool mail', approval: 'Send it?' });
      const request = await requestOf(app, id);
      for (const other of others) {
        expect(await other.approvals()).toEqual([]);
        await expect(other.approve(request.id)).rejects.toMatchObject({ code: 'not-waiting' });
      }
      expect(await cy.approvals()).toMatchObject([
        { id: request.id, correlation: id, reason: 'Send it?', data: { tool: 'mail' } },
      ]);
      await cy[decision](request.id, { comment: 'mine' });
      expect(await cy.result(id)).toBe(decision === 'approve');
    }
    expect(JSON.stringify((await app.exportUser('cy')).entries)).toMatch(/"by":"user-token:cy \(/);
  });

  test.each([
    ['a tool', { text: 'tool refund' }],
    ['a tool that also asks itself', { text: 'tool refund', approval: 'Sure?' }],
    ["a tool that asks in the policy's words", { text: 'tool refund', approval: 'same' }],
    ['a message whose data imitates a tool', { text: 'held', tool: 'refund', approval: 'same' }],
  ])('a user cannot give an approval that a policy requires: %s', async (_, data) => {
    const dee = await signIn(crypto.randomUUID(), { confirms: ['refund'] });
    const { id } = await dee.send('ask', data);
    const request = await requestOf(app, id);
    expect(await dee.approvals()).toEqual([]);
    for (const decision of ['approve', 'reject']) {
      await expect(dee[decision](request.id, { comment: 'no' })).rejects.toMatchObject({
        code: 'not-waiting',
      });
    }
    await app.approve(request.id);
    expect(await dee.result(id)).toBeTruthy();
  });

  test('a token survives a restart, but cannot give an approval that a newly added policy requires', async () => {
    const own = await startApi();
    let running = await desk().open({ home: own.home });
    onTestFinished(async () => void (await Promise.all([own.close(), running.close()])));
    const { token } = await running.createUserToken({
      user: 'ann',
      contracts: [Ask],
      confirms: ['mail'],
    });
    const { id } = await clientOf(own, token).send('ask', {
      text: 'tool mail',
      approval: 'Send it?',
    });
    const request = await requestOf(running, id);
    await running.close();
    const { body } = await own.get(`/fleets/desk/messages/${id}`, { headers: bearer(token) });
    expect(body).toMatchObject({
      status: 503,
      detail: 'the service is unavailable: repeat the request',
    });
    running = await desk(holds('mail', 'new rule')).open({ home: own.home });
    await clientOf(own, token).approve(request.id);
    expect(await clientOf(own, token).result(id)).toBe(false);
  });
});

describe('requests whose user token is still waiting to be verified', () => {
  test('delay no other request to the fleet, and are dropped when their clients leave', async () => {
    const [checks, left] = [Promise.withResolvers(), new AbortController()];
    const exchange = vi.fn(async ({ op }) =>
      op === 'check-token' ? checks.promise : { value: op },
    );
    const connection = new FleetConnection({ name: 'desk' }, exchange, 0);
    const check = (signal) => connection.request({ op: 'check-token', token: 'x' }, signal);
    const abandoned = Promise.allSettled(Array.from({ length: 9 }, () => check(left.signal)));
    expect(await connection.request({ op: 'status' })).toBe('status');
    left.abort();
    checks.resolve({ value: 'invalid' });
    await abandoned;
    expect(await check()).toBe('invalid');
    expect(exchange).toHaveBeenCalledTimes(8 + 2);
  });

  test('share a single lookup of their fleet when that fleet is stopped', async () => {
    const context = { fleet: vi.fn(() => Promise.reject(new Error('stopped'))) };
    const admission = new UserAdmission(context);
    const admit = () =>
      admission.admit({
        env: { incoming: { headers: bearer('skein_user.desk.x') }, outgoing: new EventEmitter() },
        req: { param: () => 'desk' },
      });
    for (const searches of [1, 2]) {
      await Promise.all(
        Array.from({ length: 20 }, () => expect(admit()).rejects.toThrow('stopped')),
      );
      expect(context.fleet).toHaveBeenCalledTimes(searches);
    }
  });
});

describe('token invalidation', () => {
  test('a changed token is refused, and so is one for another fleet or under a deleted key', async () => {
    const { token } = await signIn('ann');
    const status = async (one) => (await api.get('/approvals', { headers: bearer(one) })).status;
    const changed = Array.from({ length: 30 }, (_, i) => {
      const at = 16 + 6 * i;
      return token.slice(0, at) + (token[at] === 'A' ? 'B' : 'A') + token.slice(at + 1);
    });
    for (const one of [...changed, token.slice(0, 30), token.replace('.desk.', '.other.')]) {
      expect(await status(one)).toBe(401);
    }
    expect(await status(token)).toBe(200);
    rmSync(join(partitionDirectory(api.home, 'desk', 0), 'user-tokens.key'));
    expect(await status(token)).toBe(401);
    expect(await status((await signIn('ann')).token)).toBe(200);
  });

  test('its expiry ends an open stream and a wait, which a client resumes with a new token', async () => {
    const ann = await signIn('ann');
    const { id } = await ann.send('ask', { text: 'wait' });
    // The clock stands still, so the token is valid however late a request arrives, and then has
    // 300 ms left.
    const now = vi.spyOn(Date, 'now').mockReturnValue(Date.now());
    onTestFinished(() => now.mockRestore());
    const short = await signIn('ann', { ttlMs: 300 });
    const expired = { status: 401, code: 'token-expired' };
    const events = await Array.fromAsync(
      api.events(`/fleets/desk/messages/${id}/stream`, short.how),
    );
    expect(events.at(-1)).toMatchObject({ event: 'problem', data: expired });
    expect(
      (await api.get(`/fleets/desk/messages/${id}/result?wait=300`, short.how)).body,
    ).toMatchObject(expired);
    const tokens = [short.token];
    const renew = async () => tokens.pop() ?? (await ann.signal(id, 'answer', 'blue'), ann.token);
    expect(
      (await Array.fromAsync(clientOf(api, renew).stream(id))).map(({ type }) => type),
    ).toEqual(['chunk', 'chunk', 'end']);
    now.mockReturnValue(Date.now() + 300);
    await expect(short.describe(id)).rejects.toMatchObject({ code: 'token-expired' });
  });

  test('erasing a user invalidates their tokens, ends their streams and leaves their name in no stored file', async () => {
    const [gone, bob] = [await signIn('erased-user', { confirms: ['mail'] }), await signIn('bob')];
    const confirmed = await gone.send('ask', { text: 'tool mail', approval: 'Send it?' });
    await gone.approve((await requestOf(app, confirmed.id)).id);
    const { id } = await gone.send('ask', { text: 'wait both' });
    await gone.signal(id, 'answer');
    await gone.cancel(id);
    const stream = api.events(
      `/fleets/desk/messages/${(await gone.send('ask', { text: 'wait' })).id}/stream`,
      gone.how,
    );
    await stream.next();
    expect((await app.forgetUser('erased-user')).unreached).toEqual([]);
    expect((await Array.fromAsync(stream)).at(-1).event).toBeOneOf(['end', 'problem']);
    await expect(gone.send('ask', { text: 'hi' })).rejects.toMatchObject({
      code: 'unauthenticated',
    });
    expect(pathsContaining(api.home, 'erased-user')).toEqual([]);
    expect(await bob.call('ping', {})).toBe('bob');
    expect(await (await signIn('erased-user')).call('ping', {})).toBe('erased-user');
  });
});

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a user token', () => {
  const servers = useCluster();

  test('has a key that an encrypted cluster does not store in plain text, and ends when encryption begins', async () => {
    const cluster = await servers.create({ partitions: 1, leaseMs: 30_000 });
    const create = async (running) =>
      (await running.createUserToken({ user: 'ann', contracts: [Ping] })).token;
    const plain = await cluster.open(desk(), { node: 'a' });
    const old = await create(plain);
    await plain.close();
    const security = {
      keySource: `file:${cluster.write('master.key', randomBytes(32).toString('base64'))}`,
    };
    const token = await create(await cluster.open(desk(), { node: 'a', security }));
    await cluster.open(desk(), { node: 'b', security });
    const server = await startApi({ home: cluster.homeOf('b') });
    onTestFinished(() => server.close());
    expect(await clientOf(server, token).call('ping', {})).toBe('ann');
    await expect(clientOf(server, old).call('ping', {})).rejects.toMatchObject({
      code: 'unauthenticated',
    });

    const database = await openDatabase(cluster.store, {}, { connections: 1 });
    onTestFinished(() => database.close());
    const [{ message_key: stored }] = await database.query(
      'SELECT message_key FROM skein.security_fleet',
    );
    const bytes = Buffer.from(stored, 'base64');
    expect(bytes.length).toBeGreaterThan(32);
    for (let at = 0; at + 32 <= bytes.length; at++) {
      const guess = { secret: async () => bytes.subarray(at, at + 32), erasures: async () => [] };
      const tokens = new UserTokens({
        definition: { name: 'desk' },
        directory: cluster.directory,
        cluster: guess,
      });
      expect(await tokens.handlers['check-token']({ token })).toBe('invalid');
    }
    expect(
      readdirSync(cluster.homeOf('b'), { recursive: true }).filter((name) =>
        name.endsWith('user-tokens.key'),
      ),
    ).toEqual([]);
  });

  test('works on every node, and ends with an erasure also on a node that joins later', async () => {
    const cluster = await servers.create({ partitions: 2, leaseMs: 30_000 });
    const serve = async (node) => {
      const running = await cluster.open(desk(), { node });
      const server = await startApi({ home: cluster.homeOf(node) });
      onTestFinished(() => server.close());
      return { running, server };
    };
    const [a, b] = [await serve('a'), await serve('b')];
    const create = async (user) =>
      (await a.running.createUserToken({ user, contracts: [Ask], confirms: ['mail'] })).token;
    const [ann, bob] = [await create('ann'), await create('bob')];
    const { id } = await clientOf(b.server, ann).send(
      'ask',
      { text: 'tool mail', approval: 'Send it?' },
      { id: 'same' },
    );
    await clientOf(a.server, ann).approve((await requestOf(a.running, id)).id);
    expect(await clientOf(b.server, ann).result('same')).toBe(true);
    await expect(clientOf(b.server, bob).result(id)).rejects.toMatchObject({ code: 'not-found' });
    await clientOf(b.server, ann).call('ask', { text: 'learn apples' });
    await eventually(async () =>
      expect((await clientOf(a.server, ann).memories()).items).toMatchObject([{ text: 'apples' }]),
    );
    await b.running.forgetUser('ann');
    for (const { server } of [a, b, await serve('c')]) {
      await expect(clientOf(server, ann).memories()).rejects.toMatchObject({
        code: 'unauthenticated',
      });
      expect(await clientOf(server, bob).call('ask', { text: 'hi' })).toBe('bob: hi');
    }
  });
});

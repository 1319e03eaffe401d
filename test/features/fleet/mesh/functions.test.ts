// Function members in an embedded fleet.
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { fleet } from '../../../../src/entry/fleet.ts';
import { partitionDirectory } from '../../../../src/features/fleet/names.ts';
import { readLedger } from '../../../../src/runtime/embedded/store/ledger/ledger-page.ts';
import { eventually } from '../../../support/poll.ts';
import { startApi } from '../../../surfaces/http/fixture.ts';
import { newHome } from '../running-fleets.ts';
import { serveFunction, useSecret } from './functions.ts';
import { command, idle, joined, outcomes, PATIENT, SAFE, Switch, Vote } from './meshes.ts';

async function open(home, more = {}) {
  const app = await fleet({ name: 'edge', agents: [idle], ...more }).open({ home, onEvent() {} });
  onTestFinished(() => app.close());
  return app;
}

async function start(options = {}, more = {}) {
  useSecret();
  const app = await open(newHome(), more);
  const cdn = await serveFunction(await app.mesh.publicKey(), options);
  await app.mesh.register('cdn', cdn.url);
  return {
    app,
    mesh: app.mesh,
    home: app.home,
    cdn,
    act: (terms = {}) => app.mesh.act(Switch, { version: 1 }, { ...SAFE, ...terms }),
  };
}

test("a serverless member's registration outlasts a restart, can be updated and revoked, and is in the ledger", async () => {
  const { app, home, cdn, act } = await start();
  expect(outcomes(await act())).toEqual({ cdn: 'committed' });
  expect(cdn.calls).toEqual(['commit cdn routes-1']);
  await app.close();
  const { mesh } = await open(home);
  expect((await mesh.gather(Vote, {})).answers).toMatchObject([{ member: 'cdn', value: 'yes' }]);
  expect(cdn.types).toEqual(['describe', 'prepare', 'commit', 'ask']);

  const api = await startApi({ home });
  onTestFinished(() => api.close());
  const { url } = await serveFunction(cdn.options.fleetKey, { labels: { zone: 'eu' } });
  expect(
    (await api.post('/fleets/edge/mesh/register', { name: 'cdn', url }, { as: 'viewer' })).status,
  ).toBe(403);
  expect((await api.post('/fleets/edge/mesh/register', { name: 'cdn', url })).body).toEqual({
    members: ['cdn'],
  });
  expect((await api.get('/fleets/edge/members')).body.items[0]).toMatchObject({
    name: 'cdn',
    url,
    labels: { zone: 'eu' },
  });
  await mesh.revoke(['cdn']);
  await expect(mesh.gather(Vote, {})).rejects.toMatchObject({ code: 'no-members' });
  const { lines } = readLedger(join(partitionDirectory(home, 'edge', 0), 'store.db'), 100);
  const events = lines.flatMap(({ body }) => (body?.member_key ? (body.url ?? body.event) : []));
  expect(events).toEqual(['registered', cdn.url, url, 'revoked']);
  expect((await command(home, 'mesh', 'register', 'cdn', url)).code).toBe(0);
  expect((await mesh.gather(Vote, {})).reached).toBe(true);
}, 120_000);

test('registering a serverless member needs SKEIN_MESH_SECRET, an unused name and a URL that answers as that member', async () => {
  await expect((await open(newHome())).mesh.publicKey()).rejects.toThrow('SKEIN_MESH_SECRET');
  const { app, mesh, cdn } = await start();
  await joined(app, { members: ['cache'] });
  for (const name of ['idle', 'cache']) {
    await expect(mesh.register(name, cdn.url)).rejects.toMatchObject({ code: 'conflict' });
  }
  await expect(joined(app, { members: ['cdn'] })).rejects.toMatchObject({ code: 'name-taken' });
  await expect(mesh.register('other', cdn.url)).rejects.toThrow('for another member');
  await expect(mesh.register('cdn', `${cdn.url}?code=1`)).rejects.toThrow('no login or query');
  await expect(mesh.register('a b', cdn.url)).rejects.toMatchObject({ code: 'invalid-option' });
}, 120_000);

test("the target time allows for a serverless member's slow network, and its lost reply never counts as a success", async () => {
  const { mesh, cdn, act } = await start();
  cdn.intercept = (handle) => sleep(2_500).then(handle);
  await mesh.gather(Vote, {}); // every call measures the path
  expect(outcomes(await act())).toEqual({ cdn: 'committed' });
  cdn.intercept = (handle, type) => (type === 'commit' ? null : handle());
  expect(outcomes(await act({ timeoutMs: 7_000 }))).toEqual({ cdn: 'unknown' });
  cdn.intercept = () => null;
  expect(await act()).toMatchObject({ decision: 'abort', counts: { failed: 1 } });
  expect(await mesh.gather(Vote, {})).toMatchObject({
    reached: false,
    failures: [{ member: 'cdn' }],
  });
}, 120_000);

test('a halt keeps a serverless member from committing, aborts what it prepared, and stops further calls to it', async () => {
  const { mesh, home, cdn, act } = await start();
  const acting = act({ at: Date.now() + 20_000 });
  await eventually(() => expect(cdn.types).toContain('prepare'), PATIENT);
  expect((await command(home, 'halt', 'agent:edge/cdn')).code).toBe(0);
  expect(outcomes(await acting)).toEqual({ cdn: 'aborted' });
  await eventually(() => expect(cdn.calls).toEqual(['abort cdn routes-1']), PATIENT);
  expect(outcomes(await act())).toEqual({ cdn: 'aborted' });
  expect((await mesh.gather(Vote, {})).reached).toBe(false);
  await expect(mesh.register('cdn', cdn.url)).rejects.toMatchObject({ code: 'denied' });
  expect(cdn.types).toEqual(['describe', 'prepare', 'abort']);
}, 120_000);

test('at most 64 calls to a serverless member are in flight, and abandoned ones still count towards the budget', async () => {
  const gate = Promise.withResolvers<string>();
  const answer = (_, { spend }) => gate.promise.finally(() => spend({ usd: 1 }));
  const { app, mesh, cdn, act } = await start({ answer }, { budget: { usd: 64 } });
  const stop = new AbortController();
  const gathers = Promise.allSettled(
    Array.from({ length: 70 }, () => mesh.gather(Vote, {}, { signal: stop.signal })),
  );
  await eventually(() => expect(cdn.types.length).toBeGreaterThan(64), PATIENT);
  stop.abort();
  await gathers;
  gate.resolve('yes');
  await eventually(async () => expect((await app.status()).budget.exhausted).toBe(true), PATIENT);
  await expect(act()).rejects.toMatchObject({ code: 'over-budget' });
  expect(cdn.types.filter((type) => type === 'ask')).toHaveLength(64);
}, 120_000);

test.each(['prepare', 'commit', 'answer'])(
  'what a serverless member spends in %s is charged once even if its reply is cut off',
  async (step) => {
    const handler = (...args) => [1, 2].forEach((usd) => args.at(-1).spend({ usd, tokens: 5 }));
    const { app, mesh, cdn, act } = await start({ [step]: handler }, { budget: { usd: 64 } });
    cdn.intercept = async (handle) => {
      const text = await (await handle()).text();
      return new Response(text.startsWith('[') ? text.slice(0, text.indexOf('{')) : text);
    };
    if (step === 'answer') {
      expect((await mesh.gather(Vote, {})).reached).toBe(false);
    } else {
      expect(outcomes(await act({ timeoutMs: 7_000 }))).toEqual({
        cdn: step === 'prepare' ? 'failed' : 'unknown',
      });
    }
    expect((await app.status()).budget.used).toMatchObject({ usd: 3, tokens: 10 });
  },
  120_000,
);

test('a serverless member commits an action even while gathers use all 64 of its concurrent calls', async () => {
  const gate = Promise.withResolvers<string>();
  const { app, mesh, cdn, act } = await start({ answer: () => gate.promise });
  const prepare = () =>
    eventually(() => expect(cdn.types.filter((type) => type === 'ask')).toHaveLength(64), PATIENT);
  await joined(app, { members: ['cache'], actions: [Switch], prepare, commit() {} });
  const acting = act();
  await eventually(() => expect(cdn.types).toContain('prepare'), PATIENT);
  const gathers = Promise.all(Array.from({ length: 64 }, () => mesh.gather(Vote, {})));
  expect(outcomes(await acting)).toEqual({ cache: 'committed', cdn: 'committed' });
  gate.resolve('yes');
  await gathers;
}, 120_000);

test.skipIf(process.platform !== 'linux')(
  'the limit on open files decides how many functions an action may have',
  async () => {
    const script = 'ulimit -n 200; exec "$0" tools/bench.ts function-members';
    const { stderr } = await promisify(execFile)('/bin/sh', ['-c', script, process.execPath], {
      cwd: join(import.meta.dirname, '../../../..'),
      env: {
        ...process.env,
        BENCH_SOURCE: '1',
        BENCH_FUNCTIONS: '50,50,100',
        BENCH_DIRECTORY: newHome(),
      },
    });
    // The second action finds the connections of the first still open.
    expect(stderr.match(/50 committed/g)).toHaveLength(2);
    expect(stderr).toMatch(
      /abort: at most \d\d functions can commit together, but this action has 100 .*ulimit -n/,
    );
  },
  240_000,
);

/**
 * The data of standalone shards, and of the shards of embedded fleets, as 0.7.0 stored it with
 * `record.ts`.
 */
import { cpSync, existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import * as skein from '../../../../src/entry/index.ts';
import { entity, Health, shard } from '../../../../src/entry/shards.ts';
import {
  changeShardStore,
  readShardStores,
  recordWrite,
} from '../../../../src/migrations/features/fleet/shards/shard-stores.ts';
import { hostId } from '../../../../src/platform/host-address.ts';
import { cli, expectVerified } from '../../../features/fleet/erasure.ts';
import { checkSender } from '../../../features/fleet/mesh/member-proofs.ts';
import { opened } from '../../../features/fleet/running-fleets.ts';
import { blockOf, blocksOf, scratchProject } from '../../../manual/examples.ts';
import { hasPostgres, PostgresServer } from '../../../runtime/postgres/server.ts';
import { until } from '../../../support/poll.ts';
import { pathsContaining } from '../../../support/stored-files.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { restoreFixture } from '../stored-files.ts';
import { defineContracts } from './contracts.ts';

const { agent, defineContract, fleet, Type } = skein;
const { Plan, Refund, Ticket } = defineContracts(skein);
const Archive = defineContract('shards.intent.archive.v1', Type.Unknown());
const Service = entity(
  'service',
  Type.Object({ status: Type.String(), p95: Type.Optional(Type.Number()) }),
);
const SHARDS = ['app', 'monitor', 'planner', 'relay', 'translator'];
/** Three requests, a concurrent write, and an entity that fails its schema. */
const LETTERS = 5;

function storedShards(home = temporaryDirectory('shards')) {
  const reported = restoreFixture(new URL('fixtures/0.7.0.json.br', import.meta.url), home);
  const warnings = [];
  const onWarning = ({ message }) => warnings.push(message);
  process.on('warning', onWarning);
  onTestFinished(() => void process.off('warning', onWarning));
  return { home, flags: ['--home', home], warnings, ...reported };
}

/** `handled` lists the requests that its handlers get. */
async function openOps({ home }, { more = [], name = 'ops', ...options } = {}) {
  const handled = [];
  const planner = shard(
    'planner',
    { offers: [Plan] },
    (request) => (handled.push(request), { workers: 1 }),
  );
  const refunds = agent(
    'refunds',
    { offers: [Refund] },
    ({ text }) => void handled.push(text.length),
  );
  const app = await opened(fleet({ name, agents: [planner, refunds, Service, Health, ...more] }), {
    home,
    ...options,
  });
  const read = async (id, kind = Service) => (await app.call(kind.Delta, { entity: id })).value;
  const letters = (count) =>
    until(async () => ((await app.deadLetters()).length === count ? app.deadLetters() : null));
  return { app, handled, read, letters };
}

const withDetail = (letters, text) => letters.filter(({ detail }) => detail.includes(text));

async function expectMigrated({ runningKey }, { app, handled, read, letters }) {
  expect(await read('api')).toEqual({
    status: 'down',
    p95: 850.5,
    scope: { domain: 'application' },
  });
  expect(await read('queue')).toEqual({ status: 'healthy' });
  expect(await read('gone')).toBeNull();
  expect(await Health.check(app, 'checkout')).toMatchObject({
    status: 'down',
    causes: ['database'],
  });

  const all = await letters(LETTERS);
  expect(withDetail(all, 'open request of the standalone shard app')).toHaveLength(3);
  expect(withDetail(all, 'the service cache')).toHaveLength(1);
  expect(handled).toEqual([]);

  await app.retry(
    withDetail(all, `may have run it, with the idempotency key ${runningKey}`)[0].key,
  );
  await app.retry(withDetail(all, 'no shard had taken it')[0].key);
  await until(() => handled.length === 2);
  expect(handled).toEqual(expect.arrayContaining([{ p95: 850.5, target: 100 }, 70_006]));

  await app.retry(withDetail(all, 'concurrently')[0].key);
  await until(async () => (await read('api')).status === 'degraded');
}

describe('the state directory of killed standalone shards', { timeout: 180_000 }, () => {
  it('gives a fleet their entities, and their open requests as dead letters, once', async () => {
    const place = storedShards();
    const ops = await openOps(place);
    await ops.letters(LETTERS);
    expect((await cli(place, 'dlq')).out).toContain('open request of the standalone shard app');
    await expectMigrated(place, ops);
    await ops.app.call(Service.Delta, { entity: 'queue', changes: null });
    await ops.app.close();

    place.warnings.length = 0;
    const again = await openOps(place);
    expect(await again.read('queue')).toBeNull();
    await again.letters(2);
    expect(place.warnings.join()).not.toContain('it took');
    await again.app.close();
    await expectVerified(place);
  });

  it.for([0, 3])(
    'repeats nothing %d days after a crash between storing the data and marking it',
    async (days) => {
      const place = storedShards();
      const before = storedShards();
      const first = await openOps(place);
      await first.letters(LETTERS);
      await first.app.call(Service.Delta, { entity: 'queue', changes: { status: 'draining' } });
      await first.app.close();
      // The shards' stores and their witnesses are again as they were before the marks.
      for (const path of [
        'witness',
        ...SHARDS.map((name) => join('hosts', hostId('fleet', name))),
      ]) {
        rmSync(join(place.home, path), { recursive: true });
        cpSync(join(before.home, path), join(place.home, path), { recursive: true });
      }

      vi.useFakeTimers({
        toFake: ['Date'],
        now: Date.now() + days * 86_400_000,
        shouldAdvanceTime: true,
      });
      onTestFinished(() => void vi.useRealTimers());
      place.warnings.length = 0;
      const second = await openOps(place);
      await second.app.settled();
      expect(place.warnings.join()).toContain('it took 3 open requests');
      expect(await second.read('queue')).toEqual({ status: 'draining' });
      const letters = await second.app.deadLetters();
      // Once the fleet has forgotten that it applied an entity's values, it asks before it replaces
      // them.
      const questions = days === 0 ? [] : withDetail(letters, 'the fleet has its own');
      expect(letters).toHaveLength(LETTERS + questions.length);
    },
  );

  it('keeps what no fleet defines, says what is missing, and moves it once that exists', async () => {
    const place = storedShards();
    await (await openOps(place)).app.close();
    expect(place.warnings.join('\n')).toContain(
      "(pump): list entity('entity', schema) among the agents",
    );
    const { out } = await cli(place, 'dlq', '--run', 'host/fleet/app');
    expect(out).toContain('offer the contract shards.intent.archive.v1');
    const { key } = JSON.parse(out).letters.find(({ type }) => type === 'archive');
    expect((await cli(place, 'dlq', 'show', key, '--run', 'host/fleet/app')).out).toContain('2020');
    expect(await cli(place, 'dlq', 'retry', key, '--run', 'host/fleet/app')).toMatchObject({
      code: 0,
    });

    const Untyped = entity('entity', Type.Object({ level: Type.Number() }));
    const archived = [];
    const { read } = await openOps(place, {
      more: [Untyped, agent('archive', { offers: [Archive] }, (data) => void archived.push(data))],
    });
    expect(await read('pump', Untyped)).toEqual({ level: 7 });
    await until(() => archived.length > 0);
    expect(archived).toEqual([{ year: 2020 }]);
    expect((await cli(place, 'dlq', '--run', 'host/fleet/app')).out).not.toContain('archive');
  });

  it('does not choose between two fleets, and does not overwrite an entity that a fleet has', async () => {
    const place = storedShards();
    rmSync(place.home, { recursive: true });
    mkdirSync(place.home, { mode: 0o700 });
    await (await openOps(place, { name: 'staging' })).app.close();
    const earlier = await openOps(place);
    await earlier.app.call(Service.Delta, { entity: 'queue', changes: { status: 'own' } });
    await earlier.app.close();
    const source = storedShards();
    for (const name of SHARDS) {
      const path = join('hosts', hostId('fleet', name));
      cpSync(join(source.home, path), join(place.home, path), { recursive: true });
    }

    const undecided = await openOps(place);
    expect(await undecided.read('api')).toBeNull();
    expect(await undecided.app.deadLetters()).toEqual([]);
    expect(place.warnings.join('\n')).toMatch(
      /kind service .*the fleets (staging and ops|ops and staging) both match/,
    );
    await undecided.app.close();

    await (
      await opened(
        fleet({ name: 'staging', agents: [agent('idle', { inputs: [Ticket] }, () => {})] }),
        { home: place.home },
      )
    ).close();
    const decided = await openOps(place);
    expect(await decided.read('api')).toMatchObject({ p95: 850.5 });
    expect(await decided.read('queue')).toEqual({ status: 'own' });
    await until(
      async () => withDetail(await decided.app.deadLetters(), 'the fleet has its own').length === 1,
    );
    await until(
      async () => withDetail(await decided.app.deadLetters(), 'open request').length === 2,
    );
  });

  it('does not mix two groups of shards, and gives a group to the fleet of its name', async () => {
    const place = storedShards();
    await (
      await skein.openHost({ home: place.home, realm: 'lab', name: 'probe', rooms: [] })
    ).close();
    const path = join(place.home, 'hosts', hostId('lab', 'probe'), 'store.db');
    const status = { said: [{ by: 'probe', version: 1, value: 'testing' }], past: { probe: 1 } };
    const write = recordWrite('fleet', 'entity', 'api', { type: 'service', fields: { status } });
    await changeShardStore(place.home, { path, ledger: 'host/lab/probe' }, ({ commit }) =>
      commit([write], []),
    );

    const ops = await openOps(place);
    expect(await ops.read('api')).toBeNull();
    expect(place.warnings.join('\n')).toContain('both match, so name a fleet after one of them');
    await ops.app.close();

    const lab = await opened(fleet({ name: 'lab', agents: [Service] }), { home: place.home });
    expect((await lab.call(Service.Delta, { entity: 'api' })).value).toEqual({ status: 'testing' });
    expect(await (await openOps(place)).read('api')).toMatchObject({ p95: 850.5 });
  });

  it('takes a request that a retiring shard had sent to another, which never got it', async () => {
    const place = storedShards();
    const monitor = readShardStores(place.home, expect.unreachable).find(
      ({ name }) => name === 'monitor',
    );
    const asked = { need_type: 'ops_intent_plan_v1', input: '{"p95":5,"target":1}' };
    const handedOver = {
      asked,
      at: 0,
      fence: 0,
      tried: [],
      end: { status: 'failed', detail: 'this shard retired: app took over' },
    };
    const [lost, delivered] = ['a'.repeat(32), 'b'.repeat(32)];
    const writes = [
      recordWrite('fleet', 'need', lost, handedOver),
      recordWrite('fleet', 'need', delivered, handedOver),
      recordWrite('host', 'peer-outbox', 'c'.repeat(32), {
        envelope: { type: 'fleet.intent.handoff.v1', data: { task_id: lost } },
      }),
    ];
    await changeShardStore(place.home, monitor, ({ commit }) => commit(writes, []));

    const { letters } = await openOps(place);
    expect(
      withDetail(await letters(LETTERS + 1), 'request of the standalone shard monitor'),
    ).toHaveLength(1);
  });

  it("lists a shard's own dead letter, refuses to retry it, and drops it", async () => {
    const place = storedShards();
    const run = ['--run', 'host/fleet/monitor'];
    const { letters } = await cli(place, 'dlq', ...run);
    expect(letters[0]).toMatchObject({ type: 'fleet.state.delta.v1' });

    const retried = await cli(place, 'dlq', 'retry', letters[0].key, ...run);
    expect(retried.code).not.toBe(0);
    expect(retried.out + retried.err).toContain('no longer run');
    expect(await cli(place, 'dlq', 'drop', letters[0].key, ...run)).toMatchObject({ code: 0 });
  });

  it('verifies, explains, backs up and restores their ledgers, and migrates from the copy', async () => {
    const place = storedShards();
    const { ledgers, code } = await cli(place, 'verify', '--all');
    expect(code).toBe(0);
    expect(ledgers.map(({ name }) => name)).toEqual(
      expect.arrayContaining(SHARDS.map((name) => `host/fleet/${name}`)),
    );
    const explained = await cli(place, 'explain', place.runningKey);
    expect(explained.code, explained.out + explained.err).toBe(0);
    expect(explained.out).toContain('host/fleet/planner');

    const file = join(temporaryDirectory('backup'), 'all.backup');
    expect(await cli(place, 'backup', file)).toMatchObject({ code: 0, left: [] });
    const home = join(temporaryDirectory('restored'), 'state');
    const copy = { home, flags: ['--home', home] };
    expect(await cli(copy, 'restore', file)).toMatchObject({ code: 0 });
    await expectVerified(copy);
    await expectMigrated(place, await openOps(copy));
  });

  it('proves what a shard sent, and attributes it to no other', async () => {
    const place = storedShards();
    const asked = await cli(place, 'proof', 'host/fleet/app');
    const answered = await cli(place, 'proof', 'host/fleet/planner');

    expect((await checkSender(answered, 'planner')).sent).toMatchObject([
      { data: { result: '{"workers":1}' } },
    ]);
    expect(await checkSender(asked, 'planner')).toMatchObject({ code: 1, sound: true });
    expect(await checkSender({ ...asked, shard: 'planner' }, 'planner')).toMatchObject({
      code: 1,
      sound: false,
    });
    expect(await checkSender({ ...answered, keys: asked.keys }, 'planner')).toMatchObject({
      code: 1,
      sound: false,
    });
  });

  it("erases a user from the fleets' shards and from the shard that served them, and keeps other users", async () => {
    const place = storedShards();
    const holders = (text) => pathsContaining(place.home, text).join();
    for (const name of ['translator', 'fleet-desk', 'fleet-stock']) {
      expect(holders('quince')).toContain(hostId('fleet', name));
    }

    // Her last message is open, and ends when its fleet next starts.
    const { out } = await cli(place, 'forget', '--user', 'ann', '--fleet', 'desk');
    for (const name of ['translator', 'fleet-desk', 'fleet-stock']) {
      expect(holders('quince'), out).not.toContain(hostId('fleet', name));
    }
    const desk = await opened(
      fleet({ name: 'desk', agents: [agent('clerk', { inputs: [Ticket] }, () => {})] }),
      {
        home: place.home,
      },
    );
    expect((await desk.forgetUser('ann')).unreached).toEqual([]);
    await desk.close();

    expect(holders('quince') + holders('QUINCE')).toBe('');
    expect(holders('medlar')).toContain(hostId('fleet', 'translator'));
    await expectVerified(place);
  });

  it('erases the user of a migrated request from the fleet and from the shard', async () => {
    const place = storedShards();
    const { app, letters } = await openOps(place);
    await letters(LETTERS);
    await app.close();
    expect(pathsContaining(place.home, 'loquat').join()).toContain('shard-payloads');

    const erased = await cli(place, 'forget', '--user', 'cy', '--fleet', 'ops');
    expect(erased.code, erased.out + erased.err).toBe(0);
    expect(pathsContaining(place.home, 'loquat')).toEqual([]);
    await expectVerified(place);
  });

  it('no longer asks for their restart, loses their expired files, and can be pruned', async () => {
    const place = storedShards();
    const interrupted = async () =>
      (await cli(place, 'status')).attention.filter(({ kind }) => kind === 'interrupted');
    const orphan = join(place.home, 'shard-payloads', `1-${'a'.repeat(8)}-${'b'.repeat(64)}.json`);
    writeFileSync(orphan, '"expired"');
    expect(await interrupted()).toContainEqual(
      expect.objectContaining({ subject: 'host/fleet/planner' }),
    );

    await (await openOps(place)).app.close();
    expect((await interrupted()).map(({ subject }) => subject)).toEqual([
      'host/flow/desk',
      'host/flow/stock',
    ]);
    expect(existsSync(orphan)).toBe(false);
    expect(await cli(place, 'prune', '--older-than', '0s')).toMatchObject({ code: 0 });
    await expectVerified(place);
  });

  it("runs the changelog's program", async () => {
    const project = scratchProject();
    storedShards(join(project.directory, '.skein'));
    const { code, stdout, stderr } = await project.run(
      blockOf(blocksOf('CHANGELOG.md#standalone-shards'), { file: 'after.ts' }),
    );

    expect(code, stderr).toBe(0);
    expect(stdout).toMatch(/p95: 850\.5[^]*workers: 9/);
    expect(stderr).toContain('it took 4 open requests');
  });
});

it.skipIf(!hasPostgres)(
  'with PostgreSQL, a cluster takes the data of standalone shards too',
  async () => {
    const server = await PostgresServer.shared();
    onTestFinished(() => server.stop());
    const place = storedShards();
    await expectMigrated(
      place,
      await openOps(place, { store: await server.createDatabase(), node: 'a', partitions: 2 }),
    );
  },
  180_000,
);

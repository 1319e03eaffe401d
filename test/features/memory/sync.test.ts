/**
 * Sync over a stream: large and old memories, interruptions, copies, open memories, privacy and
 * metrics.
 */
import { randomBytes } from 'node:crypto';
import { cpSync, existsSync, mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { expect, it, onTestFinished } from 'vitest';
import { openMemory, sharing, syncOverStream } from '../../../src/entry/index.ts';
import { syncProgressDisplay } from '../../../src/surfaces/cli/memory/sync-progress.ts';
import { scratchProject } from '../../manual/examples.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { skein } from '../../surfaces/cli/fake.ts';
import { filesHolding } from './erased-text.ts';
import { inThePast, syncPair } from './sync-pair.ts';

const WHY = 'opens several stores, most of them more than once';

const replicaOptions = (more = {}) => ({ home: temporaryDirectory('sync'), ...more });
const texts = (memory) =>
  memory
    .engrams()
    .map(({ text }) => text)
    .toSorted();

async function using(options, use) {
  const memory = await openMemory(options);
  try {
    return await use(memory);
  } finally {
    await memory.close();
  }
}

async function open(options) {
  const memory = await openMemory(options);
  onTestFinished(() => memory.close());
  return memory;
}

async function cli(home, ...words) {
  const { code, out } = await skein(['memory', ...words, '--home', home], { tty: 'none' }).done;
  return { code, ...JSON.parse(out) };
}

it.for([
  ['operations', 0],
  ['a snapshot', 10],
])(
  'an interrupted transfer of %s resumes, and reports its progress',
  { timeout: 300_000 },
  async ([, days], { annotate }) => {
    await annotate(WHY);
    const [source, clone] = [replicaOptions(), replicaOptions()];
    await inThePast(days, () =>
      using(source, async (memory) => {
        const page = () => memory.learn({ text: randomBytes(6000).toString('base64') });
        const [id] = await Promise.all(Array.from({ length: 150 }, page));
        for (let i = 0; i < days; i++) {
          await Promise.all(Array.from({ length: 104 }, (_, n) => memory.archive(id, n % 2 === 0)));
        }
      }),
    );
    await using(source, async (memory) => {
      await memory.settled({ cut: true });
      expect(memory.metrics().skein_memory_cut_operations_total > 0).toBe(days > 0);
    });
    await expect(syncPair(clone, source, { cutAfter: 1_000_000 })).rejects.toThrow(
      'the peer closed the connection',
    );
    const seen = [];
    const { results, receivedBytes } = await syncPair(clone, source, {
      hooks: { onProgress: (each) => seen.push(each) },
    });
    expect(results).toMatchObject([{ outcome: 'clean', detail: '' }]);
    expect(await using(clone, texts)).toEqual(await using(source, texts));
    expect(receivedBytes, 'less than the text alone').toBeLessThan(150 * 8000);
    expect(seen).toContainEqual(
      expect.objectContaining({ phase: 'transferring', scope: results[0].scope, scopes: 1 }),
    );
    expect(seen.at(-1)).toMatchObject({ phase: 'done', scopesDone: 1 });
    expect(seen.at(-1).receivedBytes).toBeGreaterThan(receivedBytes / 2);
  },
);

it('skein memory sync shows progress after a moment: redrawn on a terminal, as lines elsewhere', () => {
  const progress = {
    phase: 'transferring',
    scope: 'universal',
    scopesDone: 1,
    scopes: 2,
    sentBytes: 1,
    receivedBytes: 20,
  };
  const shown = (isTTY) => {
    let [now, text] = [0, ''];
    const { show, end } = syncProgressDisplay({
      now: () => now,
      stderr: { isTTY, columns: 80, write: (more) => (text += more) },
    });
    for (now of [100, 600, 700]) show(progress);
    end();
    return text;
  };
  expect(shown(false)).toMatch(/^syncing universal \(2 of 2\): 20 \w+ received, 1 \w+ sent\n$/);
  expect(shown(true).split('\r\u001B[K')).toEqual([
    '',
    shown(false).trim(),
    shown(false).trim(),
    '',
  ]);
});

it('syncs after the clock was set back', async ({ annotate }) => {
  await annotate(WHY);
  const [here, there] = [replicaOptions(), replicaOptions()];
  await using(there, (memory) => memory.learn({ text: 'one' }));
  await using(here, (memory) => memory.learn({ text: 'two' }));
  expect((await inThePast(30, () => syncPair(here, there))).results).toMatchObject([
    { outcome: 'merged' },
  ]);
});

it('a state directory syncs directly with its copy, but not with itself', async ({ annotate }) => {
  await annotate(WHY);
  const [home, copy] = [replicaOptions(), replicaOptions()];
  await using(home, (memory) => memory.learn({ text: 'before' }));
  cpSync(home.home, copy.home, { recursive: true });
  await using(home, (memory) => memory.learn({ text: 'in the home' }));
  await using(copy, (memory) => memory.learn({ text: 'in the copy' }));
  expect((await syncPair(home, copy)).results).toMatchObject([{ outcome: 'merged' }]);
  for (const each of [home, copy]) {
    expect(await using(each, texts)).toEqual(['before', 'in the copy', 'in the home']);
  }
  await expect(syncPair(home, { home: `${home.home}/.` })).rejects.toThrow(
    'the peer is this same memory',
  );
});

it.for(['none', 'machine'])(
  'memories sync while programs have them open, with peers: %s',
  async (peers, { annotate }) => {
    await annotate(WHY);
    const [here, there] = [replicaOptions({ peers }), replicaOptions({ peers })];
    const [a, b] = [await open(here), await open(there)];
    const id = await a.learn({ text: 'anemonefish' });
    await b.learn({ text: 'barracuda' });
    expect(await cli(here.home, 'sync', there.home, '--pair')).toMatchObject({
      code: 0,
      scopes: [{ outcome: 'merged' }],
    });
    expect((await b.recall({ text: 'anemonefish' })).found).toHaveLength(1);
    await b.erase(id);
    expect(await cli(there.home, 'sync', here.home)).toMatchObject({ code: 0 });
    expect(texts(a)).toEqual(['barracuda']);
    expect(texts(b)).toEqual(['barracuda']);
    await expect
      .poll(() => filesHolding(here.home, 'anemonefish'), { timeout: 30_000 })
      .toEqual([]);
  },
);

it('skein memory sync finds the memory in .skein, and creates one only in a clone or an empty directory', async ({
  annotate,
}) => {
  await annotate(WHY);
  const [here, project, empty, clone] = [
    replicaOptions(),
    temporaryDirectory('project'),
    temporaryDirectory('empty'),
    temporaryDirectory('clone'),
  ];
  await using({ home: join(project, '.skein') }, (memory) =>
    memory.learn({ text: 'of the project' }),
  );
  expect(await cli(here.home, 'sync', project, '--pair')).toMatchObject({
    code: 0,
    scopes: [{ received: 1 }],
  });
  expect(readdirSync(project)).toEqual(['.skein']);
  expect(await cli(here.home, 'sync', empty)).toMatchObject({ code: 0, created: empty });
  mkdirSync(join(clone, 'src'));
  expect(await cli(here.home, 'sync', clone)).toMatchObject({
    code: 2,
    what: `there is no memory in ${clone}`,
  });
  expect(readdirSync(clone)).toEqual(['src']);
  mkdirSync(join(clone, '.git'));
  expect(await cli(here.home, 'sync', clone)).toMatchObject({
    code: 0,
    created: join(clone, '.skein'),
  });
  expect(existsSync(join(clone, '.skein', 'memory'))).toBe(true);
});

it('two people with one login name share no private memory until they pair', async ({
  annotate,
}) => {
  await annotate(WHY);
  const [ada, bo] = [replicaOptions(), replicaOptions()];
  await using(ada, (memory) => memory.learn({ text: 'anemonefish' }));
  await using(bo, (memory) => memory.learn({ text: 'barracuda' }));
  const inVain = await cli(ada.home, 'sync', bo.home);
  expect(inVain.code).not.toBe(0);
  expect(inVain.what).toContain('not paired');

  await using(ada, (memory) => memory.learn({ text: 'cuttlefish', scope: 'universal' }));
  expect(await cli(ada.home, 'sync', bo.home)).toMatchObject({
    code: 0,
    paired: false,
    scopes: [{ scope: 'universal' }],
  });
  const scope = await using(ada, (memory) => `agent/${memory.agent.split('/')[1]}`);
  const listed = await syncPair(ada, bo, {
    pair: false,
    offers: (side) => (side === ada ? [scope] : sharing(side)),
  });
  expect(listed.results.filter((each) => each.scope === scope)).toMatchObject([
    { outcome: 'refused' },
  ]);
  // One side alone cannot pair, whether it asks or serves.
  for (const [asks, serves] of [
    [ada, bo],
    [bo, ada],
  ]) {
    expect(await syncPair(asks, serves, { pair: false, hooks: { pair: true } })).toMatchObject({
      paired: false,
    });
  }
  expect(filesHolding(bo.home, 'anemonefish')).toEqual([]);
  expect(filesHolding(ada.home, 'barracuda')).toEqual([]);

  expect(await cli(ada.home, 'sync', bo.home, '--pair')).toMatchObject({ code: 0, paired: true });
  await using(ada, (memory) => memory.learn({ text: 'dugong' }));
  expect(await cli(bo.home, 'sync', ada.home)).toMatchObject({ code: 0, paired: true });
  const all = await using(bo, (memory) => memory.recall({ text: 'anemonefish dugong' }));
  expect(all.found).toHaveLength(2);
});

it('skein memory sync fails if only one side names a private scope', async ({ annotate }) => {
  await annotate(WHY);
  const project = scratchProject();
  const [here, there] = ['here', 'there'].map((name) => ({ home: join(project.directory, name) }));
  await using(there, (memory) => memory.learn({ text: 'cuttlefish', scope: 'universal' }));
  const id = await using(here, (memory) => memory.learn({ text: 'anemonefish' }));
  const { scope } = await using(here, (memory) => memory.get(id));
  const { code, stdout } = await project.run(
    `skein memory sync --home here --scope ${scope} 'skein memory serve --home there'`,
  );
  expect(code).toBe(1);
  expect(stdout).toContain(`${scope} was not synced`);
  expect(filesHolding(there.home, 'anemonefish')).toEqual([]);
});

it('a peer with the host name of a paired replica is refused, and other agents cannot pair', async ({
  annotate,
}) => {
  await annotate(WHY);
  const [laptop, server, stranger] = [
    replicaOptions(),
    replicaOptions({ host: 'app' }),
    replicaOptions({ host: 'app' }),
  ];
  await using(laptop, (memory) => memory.learn({ text: 'anemonefish' }));
  await syncPair(laptop, server);
  await expect(syncPair(laptop, stranger, { pair: false })).rejects.toThrow('but another key');
  expect(filesHolding(stranger.home, 'anemonefish')).toEqual([]);
  const other = replicaOptions({ agent: 'agent:memory/somebody-else' });
  await expect(syncPair(laptop, other, { pair: true })).rejects.toThrow(
    'only replicas of one agent can pair',
  );
});

it('redis requires an agent, because a login name does not identify its owner', async () => {
  await expect(openMemory(replicaOptions({ redis: 'redis://127.0.0.1:1' }))).rejects.toThrow(
    '"redis" requires "agent"',
  );
});

it("another agent's private scope is never synced, even if the peer requests it", async ({
  annotate,
}) => {
  await annotate(WHY);
  const [shared, laptop] = [
    replicaOptions({ agent: 'agent:memory/ben' }),
    replicaOptions({ agent: 'agent:memory/ben' }),
  ];
  await using({ ...shared, agent: 'agent:memory/ann' }, (memory) =>
    memory.learn({ text: 'anemonefish' }),
  );
  await using(shared, (memory) => memory.learn({ text: 'barracuda' }));
  const greedy = (options) =>
    options === laptop ? () => ({ scopes: ['agent/ann'], only: false }) : sharing(options);
  for (const { results } of [
    await syncPair(shared, laptop),
    await syncPair(laptop, shared, { offers: greedy }),
  ]) {
    expect(results.map(({ scope }) => scope)).toEqual(['agent/ben']);
  }
  expect(filesHolding(laptop.home, 'anemonefish')).toEqual([]);
});

it.for([
  [
    '{"protocol":"skein-memory/5"}\n',
    'the peer uses protocol skein-memory/5, not skein-memory/6: install the same Skein version',
  ],
  ['{"protocol":"skein-memory/6","secret":"0"}\n', 'the peer sent an invalid greeting'],
  ['null\n', 'the peer is not a Skein memory'],
  ['Welcome to the server\n', 'the peer is not a Skein memory; it sent: Welcome to the server'],
])('rejects the invalid handshake %j with the cause', async ([greeting, message]) => {
  const stream = { readable: new PassThrough().end(greeting), writable: new PassThrough() };
  await expect(syncOverStream(stream, replicaOptions(), [], 'asks')).rejects.toThrow(message);
});

it('keeps sync totals across restarts, and judges an on-demand peer by its last sync', async ({
  annotate,
}) => {
  await annotate(WHY);
  const [here, there] = [replicaOptions(), replicaOptions()];
  await inThePast(1, async () => {
    await using(there, (memory) => memory.learn({ text: 'one' }));
    await syncPair(here, there);
  });
  const memory = await open(here);
  expect(await memory.syncHealth()).toEqual({ status: 'healthy', reason: '' });
  const totals = await memory.syncMetrics();
  expect(totals).toMatchObject({ receivedOperations: 1, sentOperations: 0 });
  for (const name of ['syncs', 'sentBytes', 'receivedBytes']) {
    expect(totals[name], name).toBeGreaterThan(0);
  }
  expect(totals.replicationLagMs).toBeGreaterThan(86_000_000);
  expect(await cli(here.home, 'stats')).toMatchObject({
    health: { status: 'healthy' },
    sync: { receivedOperations: 1 },
  });
  await expect
    .poll(() => memory.metrics().skein_memory_replication_lag_seconds, { timeout: 30_000 })
    .toBeGreaterThan(86_000);
  expect(memory.metrics()).toMatchObject({
    skein_memory_syncs_total: 0,
    skein_memory_sync_health: 0,
    skein_memory_peers: 1,
  });
  await using(there, (other) => other.learn({ text: randomBytes(9000).toString('base64') }));
  await expect(syncPair(here, there, { cutAfter: 5000 })).rejects.toThrow(
    'the peer closed the connection',
  );
  expect(await memory.syncHealth()).toMatchObject({
    status: 'unhealthy',
    reason: expect.stringContaining('connection was closed'),
  });
  await expect.poll(() => memory.metrics().skein_memory_sync_health, { timeout: 30_000 }).toBe(2);
  await syncPair(here, there);
  expect(await memory.syncHealth()).toMatchObject({ status: 'healthy' });
});

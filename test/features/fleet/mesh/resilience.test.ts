import { expect, test } from 'vitest';
import { agent, fleet } from '../../../../src/entry/index.ts';
import { opened } from '../running-fleets.ts';
import { command, idle, joined, lineClient, SAFE, Switch } from './meshes.ts';

const gateways = (instances, handlers) =>
  fleet({
    name: 'edge',
    agents: [agent('gateway', { actions: [Switch], instances }, { commit() {}, ...handlers })],
  });
const quiet = { onEvent() {} };

test('a data conflict that a joined member or a raw socket client reports stays in the mesh status until mesh.heal()', async ({
  annotate,
}) => {
  await annotate('loads the mesh and stores three operations');
  const app = await opened(fleet({ name: 'edge', agents: [idle] }), quiet);
  const prepare = async ({ version }, { conflict }) =>
    conflict('already at 9', version === 1 ? undefined : 'typo');
  await joined(app, { members: ['process'], actions: [Switch], prepare, commit() {} });
  const act = (member, version = 1) => app.mesh.act(Switch, { version }, { members: [member] });
  expect((await act('process', 2)).members[0].reason).toContain('HASH_MISMATCH');
  expect((await act('process')).members).toMatchObject([
    { outcome: 'failed', conflict: 'DATA_CONTRADICTION' },
  ]);

  const client = lineClient(app);
  client.send({ type: 'join', members: ['script'], actions: [Switch.type] });
  await client.next('joined');
  const acting = act('script');
  const { run } = await client.next('prepare');
  client.send({
    type: 'failed',
    run,
    member: 'script',
    error: 'bad checksum',
    conflict: 'HASH_MISMATCH',
  });
  await client.next('abort');
  client.send({ type: 'aborted', run, member: 'script' });
  const { id } = await acting;
  expect((await app.mesh.status()).conflicts).toMatchObject([
    { member: 'script', operation: id },
    { detail: 'already at 9' },
  ]);
  expect(await app.mesh.heal(['sector/local'])).toEqual(['process', 'script']);
  expect(await app.mesh.status()).toMatchObject({ mode: 'FULL', conflicts: [] });
});

test('the CLI shows open circuit breakers, needs --yes for a prioritized action in a degraded mesh, and freezes and heals members', async ({
  annotate,
}) => {
  await annotate('runs several commands');
  const app = await opened(
    gateways(60, { prepare: () => Promise.reject(new Error('down')) }),
    quiet,
  );
  const skein = async (...args) => {
    const { code, out } = await command(app.home, ...args);
    return { code, ...JSON.parse(out) };
  };
  const act = (...flags) => skein('mesh', 'act', 'switch', '{"version":1}', ...flags);
  expect((await act('--member', 'cluster/local/2')).counts.failed).toBe(30);
  const { health, members } = await skein('mesh', 'status');
  expect(health).toMatchObject({
    mode: 'DEGRADED_SEVERE',
    sectors: [{ trippedClusters: ['cluster/local/2'] }],
  });
  expect(members.filter(({ role }) => role === 'lead')).toMatchObject([
    { name: 'gateway.1' },
    { name: 'gateway.31' },
  ]);
  expect((await skein('mesh', 'freeze', 'cluster/local/2')).quarantined).toHaveLength(30);
  expect(await act('--priority', '3')).toMatchObject({
    code: 3,
    reason: expect.stringContaining('needs approval'),
  });
  expect((await act('--priority', '3', '--yes')).counts).toMatchObject({
    failed: 30,
    quarantined: 30,
  });
  expect((await skein('heal', 'sector/local')).healed).toHaveLength(30);
  expect(await app.mesh.status()).toMatchObject({
    mode: 'FULL',
    sectors: [{ trippedClusters: [] }],
  });
});

test('all commits of a process with 100 members are counted, even if it leaves the mesh as it commits', async ({
  annotate,
}) => {
  await annotate('waits for the target time');
  const app = await opened(gateways(100, {}));
  const members = Array.from({ length: 100 }, (_, i) => `m${i}`);
  const process = await joined(app, {
    members,
    actions: [Switch],
    commit: () => void process.leave(),
  });
  const result = await app.mesh.act(
    Switch,
    { version: 1 },
    { ...SAFE, windowMs: 60_000, outcomes: 'exceptions' },
  );
  expect(result).toMatchObject({ counts: { committed: 200, insideWindow: 200 }, members: [] });
  await expect(
    app.mesh.cascade(Switch, { version: 1 }, { outcomes: 'exceptions' }),
  ).rejects.toThrow('outcomes');
});

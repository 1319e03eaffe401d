/**
 * A mesh during a rolling upgrade from release 0.3.0, which runs from its source in the git history. SKEIN_TEST_PREVIOUS names an
 * installed package to use instead.
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { connectFleet } from '../../src/entry/index.ts';
import { Switch, Vote } from '../features/fleet/mesh/meshes.ts';
import { LONG_LEASE, remote } from '../features/fleet/mesh/remote-members.ts';
import { RELEASES } from '../releases.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

const RELEASE = RELEASES['0.3.0'];
const CHECKOUT = join(import.meta.dirname, '../..');
const INSTALLED = process.env.SKEIN_TEST_PREVIOUS;
const hasRelease = INSTALLED !== undefined || spawnSync('git', ['cat-file', '-e', RELEASE], { cwd: CHECKOUT }).status === 0;
/** Long enough that a stall of the machine makes no member miss the target time. */
const MARGIN_MS = 3000;

const FLEET = `
import { appendFileSync } from 'node:fs';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
export const Switch = defineContract('${Switch.type}', Type.Object({ version: Type.Integer() }));
export const Vote = defineContract('${Vote.type}', Type.Object({}), { result: Type.String() });
export const commit = (_payload, _prepared, ctx) => appendFileSync('commits.log', ctx.idempotencyKey + ' ' + ctx.member + '\\n');
export default fleet({
  name: 'edge',
  agents: [agent('gateway', { actions: [Switch] }, { commit }), agent('judge', { offers: [Vote] }, () => 'yes')],
});`;
const OLD_PROGRAM = `
import { connectFleet } from 'skein/fleet';
import { joinMesh } from 'skein/mesh';
import { commit, Switch, Vote } from './fleet.ts';
for (const node of ['a', 'b', 'c'])
  await joinMesh({ home: 'home-' + node, fleet: 'edge', members: ['cache-' + node], actions: [Switch], commit, offers: [Vote], answer: () => 'yes', onError() {} });
const { mesh } = await connectFleet({ store: process.argv[2], nats: process.argv[3], home: 'old' });
process.on('message', ({ number, name, payload, options }) =>
  Promise.resolve(mesh[name](name === 'act' ? Switch : Vote, payload, options)).then(
    (value) => process.send({ number, value }),
    (error) => process.send({ number, error: error.message }),
  ),
);
process.send({ number: 0 });`;

/** A project `old/` in which `skein` is the release. Returns Node's options for it, and the arguments that run its CLI. */
function installRelease({ directory }) {
  const release = INSTALLED ?? join(directory, 'release');
  if (INSTALLED === undefined) {
    mkdirSync(release);
    execFileSync('sh', ['-c', `git archive ${RELEASE} src package.json | tar -x -C "$0"`, release], { cwd: CHECKOUT });
    symlinkSync(join(CHECKOUT, 'node_modules'), join(release, 'node_modules'));
  }
  expect(JSON.parse(readFileSync(join(release, 'package.json'), 'utf8')).version).toBe('0.3.0');
  mkdirSync(join(directory, 'old/node_modules'), { recursive: true });
  symlinkSync(release, join(directory, 'old/node_modules/skein'));
  const options = INSTALLED === undefined ? ['--conditions=skein-source'] : [];
  return {
    options,
    cli: [...options, join(release, INSTALLED === undefined ? 'src/surfaces/cli/bin.ts' : 'dist/surfaces/cli/bin.js')],
  };
}

/** Calls the mesh through the release's own client, in the process `child`. */
function oldClient(child) {
  const replies = new Map();
  child.on('message', (reply) => replies.set(reply.number, reply));
  let calls = 0;
  const method = (name) => async (_contract, payload, options) => {
    const number = (calls += 1);
    child.send({ number, name, payload, options });
    const { value, error } = await until(() => replies.get(number));
    if (error !== undefined) throw new Error(error);
    return value;
  };
  return { act: method('act'), gather: method('gather') };
}

/** A client's gather runs through one node. If that node stops meanwhile, the calls are reported as lost, and the client repeats it. */
async function gatherHalf(mesh) {
  const first = await mesh.gather(Vote, {}, { quorum: 0.5 });
  const isLost = !first.reached && first.failures.every(({ error }) => /the call was lost|is not up/.test(error));
  return isLost && first.failures.length > 0 ? mesh.gather(Vote, {}, { quorum: 0.5 }) : first;
}

describe.skipIf(!hasCluster || !hasRelease)('with PostgreSQL, NATS and the git history, a mesh', () => {
  const servers = useCluster();

  it('keeps acting and gathering through a rolling upgrade from 0.3.0', { timeout: 600_000 }, async () => {
    const cluster = await servers.create({ leaseMs: 30_000, partitions: 2 });
    const release = installRelease(cluster);
    const files = { old: cluster.write('old/fleet.ts', FLEET), new: cluster.write('fleet.ts', FLEET) };
    const log = cluster.write('commits.log', '');
    const logged = () => readFileSync(log, 'utf8').split('\n').slice(0, -1);
    const commitsOf = (id) => logged().filter((line) => line.startsWith(`${id} `));
    const nodes = {};
    const up = async (node, version) => {
      const options = { node, args: ['--listen', '0'] };
      const running = await cluster.up(files[version], { ...options, ...(version === 'old' && { cli: release.cli }) });
      nodes[node] = { running, url: await until(() => /http:\/\/127\.0\.0\.1:\d+/.exec(running.output)?.[0]) };
    };
    await up('a', 'old'); // the first node becomes the root
    await Promise.all([up('b', 'old'), up('c', 'old')]);
    // This program stays on 0.3.0. Its members rejoin their upgraded nodes.
    const args = [...release.options, cluster.write('old/program.ts', OLD_PROGRAM), cluster.store, cluster.nats];
    const program = spawn(process.execPath, args, { cwd: cluster.directory, stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
    onTestFinished(() => void program.kill('SIGKILL'));
    await once(program, 'message');
    const app = await connectFleet({ store: cluster.store, nats: cluster.nats, home: cluster.directory });
    const callers = Object.entries({ old: oldClient(program), new: app.mesh });
    const { database } = await cluster.link();
    const root = async () =>
      (await database.query('SELECT name FROM skein.mesh_root JOIN skein.cluster_node USING (fleet, session)'))[0]?.name;

    const act = (mesh, id, more = {}) => mesh.act(Switch, { version: 1 }, { idempotencyKey: id, marginMs: MARGIN_MS, ...more });
    /** For a caller of either version, every member commits once and answers. */
    const check = async (stage, remotes = 0) => {
      await until(async () => (await sleep(200), await app.mesh.members().catch(() => [])).length === 7 + remotes);
      const checks = callers.map(async ([version, mesh]) => {
        const id = `${stage}-${version}`;
        expect((await act(mesh, id)).counts, id).toMatchObject({ invited: 6 + remotes, committed: 6 + remotes });
        expect(commitsOf(id), id).toHaveLength(6);
        expect(await mesh.gather(Vote, {}), id).toMatchObject({ reached: true, answers: { length: 4 + remotes } });
      });
      await Promise.all(checks);
    };
    /** Replaces a node, while both callers keep acting and gathering with a quorum that does not need it. */
    const upgrade = async (name) => {
      const progress = { isDone: false };
      const replace = async () => {
        expect(await nodes[name].running.kill()).toBe(0);
        await up(name, 'new');
      };
      const keepActing = async ([version, mesh]) => {
        for (let round = 0; !progress.isDone; round++) {
          const id = `upgrading-${name}-${version}-${round}`;
          const [acted, gathered] = await Promise.all([act(mesh, id, { quorum: 0.5 }), gatherHalf(mesh)]);
          expect(acted.decision, `${id}: ${acted.reason}; ${JSON.stringify(gathered.failures)}`).toBe('commit');
          expect(gathered.reached, `${id}: ${acted.reason}; ${JSON.stringify(gathered.failures)}`).toBe(true);
          expect(commitsOf(id).length, id).toBeGreaterThanOrEqual(Math.max(4, acted.counts.committed));
        }
      };
      await Promise.all([...callers.map(keepActing), replace().finally(() => (progress.isDone = true))]);
    };

    await check('before');
    await upgrade('b');
    expect(await root()).toBe('a');
    await check('old-root');

    await upgrade('a');
    // The remaining nodes race for the root lease. If the old one has won, the lease is passed on.
    if ((await until(root)) === 'c') {
      await database.query(
        "UPDATE skein.mesh_root SET term = term + 1, session = (SELECT session FROM skein.cluster_node WHERE name = 'b')",
      );
    }
    await check('new-root');
    expect(await root()).not.toBe('c');

    await upgrade('c');
    await check('after');
    // A key from before the upgrade still returns its first result.
    expect((await act(app.mesh, 'before-old')).counts.committed).toBe(6);

    const { token } = await until(() => app.createMemberToken({ members: ['device'], ...LONG_LEASE }).catch(() => null));
    const commits = [];
    const commit = (_payload, _prepared, { idempotencyKey }) => void commits.push(idempotencyKey);
    await remote({
      url: nodes.c.url,
      token,
      members: ['device'],
      actions: [Switch],
      commit,
      offers: [Vote],
      answer: () => 'yes',
    });
    await check('remote', 1);
    expect(commits.map(String).toSorted()).toEqual(['remote-new', 'remote-old']);
    expect(new Set(logged()).size, 'nobody commits twice').toBe(logged().length);
  });
});

/**
 * A mesh during a rolling upgrade from release 0.3.0, which runs from its source in the git history. SKEIN_TEST_PREVIOUS names an
 * installed package to use instead.
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Switch } from '../features/fleet/mesh/meshes.ts';
import { LONG_LEASE, remote } from '../features/fleet/mesh/remote-members.ts';
import { hasCluster, until, useCluster } from './cluster.ts';

const RELEASE = '0a1ef3de7444';
const CHECKOUT = join(import.meta.dirname, '../..');
const INSTALLED = process.env.SKEIN_TEST_PREVIOUS;
const hasRelease = INSTALLED !== undefined || spawnSync('git', ['cat-file', '-e', RELEASE], { cwd: CHECKOUT }).status === 0;
const TOKEN = 'a-token-for-this-test';
const VOTE = 'edge.intent.vote.v1';
/** Long enough that a stall of the machine makes no member miss the target time. */
const MARGIN_MS = 4000;

const FLEET = `
import { appendFileSync } from 'node:fs';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
export const Switch = defineContract('${Switch.type}', Type.Object({ version: Type.Integer() }));
export const Vote = defineContract('${VOTE}', Type.Object({}), { result: Type.String() });
export const commit = (_payload, _prepared, ctx) => appendFileSync('commits.log', ctx.idempotencyKey + ' ' + ctx.member + '\\n');
export default fleet({
  name: 'edge',
  agents: [agent('gateway', { actions: [Switch] }, { commit }), agent('judge', { offers: [Vote] }, () => 'yes')],
});`;
const CACHES = `
import { joinMesh } from 'skein/mesh';
import { commit, Switch, Vote } from './fleet.ts';
for (const node of ['a', 'b', 'c'])
  await joinMesh({ home: 'home-' + node, fleet: 'edge', members: ['cache-' + node], actions: [Switch], commit, offers: [Vote], answer: () => 'yes', onError() {} });`;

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

async function api({ url }, path, body, key = crypto.randomUUID()) {
  const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json', 'idempotency-key': key };
  const request = body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) };
  const response = await fetch(`${url}/api/v1/fleets/edge/${path}`, { headers, ...request });
  if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
  return response.json();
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
      const options = { node, args: ['--listen', '0'], env: { SKEIN_API_TOKEN: TOKEN } };
      const running = await cluster.up(files[version], { ...options, ...(version === 'old' && { cli: release.cli }) });
      nodes[node] = { running, url: await until(() => /http:\/\/127\.0\.0\.1:\d+/.exec(running.output)?.[0]) };
    };
    await up('a', 'old');
    await Promise.all([up('b', 'old'), up('c', 'old')]);
    // These members stay on 0.3.0, and rejoin their upgraded nodes.
    const caches = spawn(process.execPath, [...release.options, cluster.write('old/caches.ts', CACHES)], {
      cwd: cluster.directory,
      stdio: ['ignore', 'inherit', 'inherit'],
    });
    onTestFinished(() => void caches.kill('SIGKILL'));
    const { database } = await cluster.link();
    const root = async () =>
      (await database.query('SELECT name FROM skein.mesh_root JOIN skein.cluster_node USING (fleet, session)'))[0]?.name;

    const act = (node, id, more = {}) =>
      api(node, 'actions', { contract: Switch.type, data: { version: 1 }, at: Date.now() + MARGIN_MS, ...more }, id);
    const gather = (node, more = {}) => api(node, 'gathers', { contract: VOTE, data: {}, ...more });
    /** Through each node, every member commits once and answers. */
    const check = async (stage, remoteMembers = 0) => {
      await until(async () => (await api(nodes.c, 'members').catch(() => null))?.items.length === 7 + remoteMembers);
      const through = Object.entries(nodes).map(async ([name, node]) => {
        const id = `${stage}-${name}`;
        expect((await act(node, id)).counts, id).toMatchObject({ invited: 6 + remoteMembers, committed: 6 + remoteMembers });
        expect(commitsOf(id), id).toHaveLength(6);
        expect(await gather(node), id).toMatchObject({ reached: true, answers: { length: 4 + remoteMembers } });
      });
      await Promise.all(through);
    };
    /** Replaces a node, while another one keeps acting and gathering with a quorum that does not need it. */
    const upgrade = async (name, caller) => {
      const progress = { isDone: false };
      const replace = async () => {
        expect(await nodes[name].running.kill()).toBe(0);
        await up(name, 'new');
      };
      const keepActing = async () => {
        for (let round = 0; !progress.isDone; round++) {
          const id = `upgrading-${name}-${round}`;
          const [acted, gathered] = await Promise.all([act(caller, id, { quorum: 0.5 }), gather(caller, { quorum: 0.5 })]);
          expect([acted.decision, gathered.reached], `${id}: ${acted.reason}`).toEqual(['commit', true]);
          expect(commitsOf(id).length, id).toBeGreaterThanOrEqual(Math.max(4, acted.counts.committed));
        }
      };
      await Promise.all([keepActing(), replace().finally(() => (progress.isDone = true))]);
    };

    await check('before');
    await upgrade('b', nodes.c);
    expect(await root()).toBe('a');
    await check('old-root');

    await upgrade('a', nodes.b);
    // The remaining nodes race for the root lease. If the old one has won, the lease is passed on.
    if ((await until(root)) === 'c')
      await database.query(
        "UPDATE skein.mesh_root SET term = term + 1, session = (SELECT session FROM skein.cluster_node WHERE name = 'b')",
      );
    await check('new-root');
    expect(await root()).not.toBe('c');

    await upgrade('c', nodes.a);
    await check('after');
    // A key from before the upgrade still returns its first result.
    expect((await act(nodes.c, 'before-a')).counts.committed).toBe(6);

    const { token } = await until(() => api(nodes.a, 'members/tokens', { members: ['device'], ...LONG_LEASE }).catch(() => null));
    const commits = [];
    const commit = (_payload, _prepared, { idempotencyKey }) => void commits.push(idempotencyKey);
    await remote({
      url: nodes.c.url,
      token,
      members: ['device'],
      actions: [Switch],
      commit,
      offers: [VOTE],
      answer: () => 'yes',
    });
    await check('remote', 1);
    expect(commits.toSorted()).toEqual(['remote-a', 'remote-b', 'remote-c']);
    expect(new Set(logged()).size, 'nobody commits twice').toBe(logged().length);
  });
});

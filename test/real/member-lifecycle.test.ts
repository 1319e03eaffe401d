/**
 * Devices keep their place in a mesh, and its current configuration, through the routine operations
 * on a fleet.
 */
import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { fleet } from '../../src/entry/index.ts';
import { openAccess } from '../../src/surfaces/http/index.ts';
import { hasCluster, useCluster } from '../cluster/cluster.ts';
import { command, idle, Switch } from '../features/fleet/mesh/meshes.ts';
import { LONG_LEASE, remote } from '../features/fleet/mesh/remote-members.ts';
import { freePort } from '../runtime/nats/server.ts';
import { startApi } from '../surfaces/http/fixture.ts';
import { hasRuntimes, openDevices } from './devices.ts';

const POLLING = { timeout: 90_000, interval: 300 };

const edge = fleet({ name: 'edge', agents: [idle] });
const SETTINGS = { partitions: 1, leaseMs: 20_000 };
const GRANT = { members: ['kiosk-*'], ttlMs: 3_600_000, grantMs: 365 * 86_400_000, ...LONG_LEASE };

async function skein(home, ...args) {
  const result = await command(home, ...args);
  expect(result, JSON.stringify(result)).toMatchObject({ code: 0 });
  return result.out;
}

/** Two addresses at which nodes come and go, and devices that know both. */
async function openSite(cluster) {
  const devices = await openDevices();
  const ports = [await freePort(), await freePort()];
  const file = cluster.write('access.yaml', `origins: [${devices.origin}]`);
  async function serve(index, app) {
    const { home } = app;
    const access = await openAccess({ home, env: {}, host: '127.0.0.1', file });
    const api = await startApi({ home, access, port: ports[index] });
    let closing;
    const stop = () => (closing ??= api.close().then(() => app.close()));
    onTestFinished(stop, 60_000);
    return { app, home, stop };
  }
  return { devices, ports, serve, url: ports.map((port) => `http://127.0.0.1:${port}`) };
}

async function configure({ app }, version, connected, options = { keep: true }) {
  await expect
    .poll(
      async () =>
        (await app.mesh.members()).filter(({ kind, state }) => kind === 'joined' && state === 'up')
          .length,
      POLLING,
    )
    .toBe(connected);
  const result = await app.mesh.act(
    Switch,
    { version },
    { marginMs: 3000, windowMs: 5000, ...options },
  );
  expect(result.counts.committed, JSON.stringify(result)).toBe(connected);
  return result;
}

const allHave = (kiosks, version) =>
  expect
    .poll(() => kiosks.map(({ versions, events }) => versions().at(-1) ?? events), POLLING)
    .toEqual(kiosks.map(() => version));
const switchOff = (kiosks) => Promise.all(kiosks.map((kiosk) => kiosk.switchOff()));

describe.skipIf(!hasCluster || !hasRuntimes)(
  'with PostgreSQL and NATS, members in Node, Python and Chromium',
  { timeout: 600_000 },
  () => {
    const servers = useCluster();

    it('need no new token after reboots, a retired node, a key rotation and a restore', async () => {
      const cluster = await servers.create(SETTINGS);
      const { devices, serve, url } = await openSite(cluster);
      const masterKey = cluster.write('master.key', randomBytes(32).toString('base64'));
      const security = { keySource: `file:${masterKey}` };
      const at = ({ store }) => ['--store', store];
      const a = await serve(0, await cluster.open(edge, { node: 'a', security }));
      const { token } = await a.app.createMemberToken(GRANT);
      let kiosks = await devices.bootAll({ url, token });
      await devices.boot('node', { url, token, name: 'kiosk-lost' });
      await configure(a, 1, 4);
      await allHave(kiosks, 1);

      const b = await serve(1, await cluster.open(edge, { node: 'b', security }));
      await a.stop();
      const { enrolledKeys } = JSON.parse(
        await skein(b.home, 'cluster', 'revoke', 'a', ...at(cluster)),
      );
      expect(enrolledKeys.flatMap(({ members }) => members).toSorted()).toEqual([
        'kiosk-lost',
        'kiosk-node',
        'kiosk-page',
        'kiosk-python',
      ]);
      await sleep(2500); // the node caches its secret
      await expect
        .poll((await devices.boot('node', { url, token, name: 'kiosk-new' })).outcome, POLLING)
        .toContain('the token is invalid');
      await configure(b, 2, 4);

      const rotation = await cluster.skein(['cluster', 'rotate-key', ...at(cluster)], {
        SKEIN_KEY_SOURCE: security.keySource,
      });
      expect(rotation).toMatchObject({ code: 0, stderr: '' });
      await switchOff(kiosks);
      expect((await configure(b, 3, 1)).away).toEqual(['kiosk-node', 'kiosk-page', 'kiosk-python']);
      kiosks = await devices.bootAll({ url, token });
      await allHave(kiosks, 3);

      await servers.postgres.program('pg_dump', cluster.store, '-f', 'members.sql');
      await b.app.mesh.revoke(['kiosk-lost']);
      await configure(b, 4, 3);
      await b.stop();
      const list = cluster.write(
        'erasures.json',
        await skein(b.home, 'forget', '--list', ...at(cluster)),
      );
      const restored = await servers.create(SETTINGS);
      await servers.postgres.program(
        'psql',
        restored.store,
        '-Xqv',
        'ON_ERROR_STOP=1',
        '-f',
        'members.sql',
      );
      await skein(b.home, 'forget', '--apply', list, ...at(restored));
      await skein(b.home, 'cluster', 'unlock', ...at(restored));
      const c = await serve(0, await restored.open(edge, { node: 'c', security }));
      await allHave(kiosks, 3);
      await expect
        .poll((await devices.boot('node', { url, token, name: 'kiosk-lost' })).outcome, POLLING)
        .toContain('is revoked');
      await configure(c, 5, 3, { keep: true, requireAll: true });
      await switchOff(kiosks);
      await allHave(await devices.bootAll({ url }), 5);
    });

    it("that enrolled after the backup return if a node's state directory has survived", async () => {
      const cluster = await servers.create(SETTINGS);
      const restored = await servers.create(SETTINGS);
      const app = await cluster.open(edge, { node: 'a' });
      const { home } = app;
      const api = await startApi({ home });
      onTestFinished(() => api.close());
      const visit = async (name, key, token) => {
        const options = {
          url: api.origin,
          token,
          members: [name],
          key: join(cluster.directory, key),
        };
        await (await remote({ ...options, actions: [Switch], commit() {} })).joined.leave();
      };
      await visit('kiosk-1', 'lost.key', (await app.createMemberToken(GRANT)).token);
      await servers.postgres.program('pg_dump', cluster.store, '-f', 'earlier.sql');
      await app.mesh.revoke(['kiosk-1']);
      const { token, expiresAt } = await app.createMemberToken({ ...GRANT, ttlMs: 8000 });
      const visitBoth = () =>
        Promise.all([visit('kiosk-1', '1.key', token), visit('kiosk-2', '2.key', token)]);
      await visitBoth();
      await app.close();
      await servers.postgres.program(
        'psql',
        restored.store,
        '-Xqv',
        'ON_ERROR_STOP=1',
        '-f',
        'earlier.sql',
      );
      rmSync(join(home, 'cluster/edge/witness'), { recursive: true, force: true });
      await restored.open(edge, { node: 'a', home });
      await sleep(Math.max(0, expiresAt - Date.now()));
      await visitBoth();
      await expect(visit('kiosk-1', 'lost.key', token)).rejects.toMatchObject({
        code: 'key-revoked',
      });
    });

    it('need no new token after an embedded fleet is restored on another machine', async () => {
      const project = await servers.create(SETTINGS);
      const { devices, serve, url } = await openSite(project);
      const first = await serve(0, await edge.open({ home: project.homeOf('first') }));
      const { token } = await first.app.createMemberToken(GRANT);
      const kiosks = await devices.bootAll({ url, token });
      await configure(first, 1, 3);
      await switchOff(kiosks);
      const backup = join(project.directory, 'edge.backup');
      await skein(first.home, 'backup', backup);
      await first.stop();
      await skein(project.homeOf('second'), 'restore', backup);
      await skein(project.homeOf('second'), 'forget', '--none');
      const second = await serve(0, await edge.open({ home: project.homeOf('second') }));
      const rebooted = await devices.bootAll({ url, token });
      await allHave(rebooted, 1);
      await configure(second, 2, 3, { keep: true, requireAll: true });
      await allHave(rebooted, 2);
    });
  },
);

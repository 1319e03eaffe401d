// Two clients with one name and key, and one client that only looks like two.
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { fleet } from '../../../../src/entry/fleet.ts';
import { startApi } from '../../../surfaces/http/fixture.ts';
import { newHome } from '../running-fleets.ts';
import { idle, outcomes, PATIENT, SAFE, Switch, terminalCommand } from './meshes.ts';
import { duplicates, remote, startLink } from './remote-members.ts';

async function start() {
  const home = newHome();
  const log: string[] = [];
  const app = await fleet({ name: 'edge', agents: [idle] }).open({
    home,
    onEvent: (event) => log.push(JSON.stringify(event)),
  });
  onTestFinished(() => app.close());
  const api = await startApi({ home });
  onTestFinished(() => api.close());
  const { token } = await app.createMemberToken({ members: ['*'], leaseMs: 10_000 });
  const options = {
    url: api.origin,
    token,
    key: join(home, 'till.key'),
    members: ['till'],
    actions: [Switch],
    commit() {},
  };
  return { app, api, log, options };
}

test('when two clients join under one member name, the fleet reports it and the first rejoins once the second leaves', async () => {
  const { app, api, log, options } = await start();
  const first = await remote(options);
  const second = await remote(options);
  await expect.poll(() => duplicates(app), PATIENT).toEqual(['till']);
  expect(outcomes(await app.mesh.act(Switch, { version: 1 }, SAFE))).toEqual({ till: 'committed' });
  expect(first.errors).toEqual(['replaced', 'key-in-use']);
  expect(second.errors).toEqual([]);
  expect(log.filter((line) => line.includes('two clients use the name till'))).toHaveLength(1);
  expect((await terminalCommand(app.home, 'mesh', 'status')).out).toContain(
    'two clients use the name till',
  );
  expect((await api.get('/fleets/edge/mesh')).body.sectors).toMatchObject([
    { duplicates: ['till'] },
  ]);

  await second.joined.leave();
  await expect.poll(() => first.joined.isConnected, PATIENT).toBe(true);
}, 120_000);

test('a client reconnects after two half-open connections in a row without being reported as a duplicate of itself', async () => {
  const { app, options } = await start();
  const link = await startLink(options.url);
  const { joined, errors } = await remote({ ...options, url: link.url });
  const reconnect = async () => {
    link.cutClients();
    await expect.poll(() => errors.length > 0 && joined.isConnected, PATIENT).toBe(true);
    return errors.splice(0);
  };
  expect(await reconnect()).toEqual(['unavailable']);
  await reconnect();
  expect(await duplicates(app)).toEqual([]);
}, 120_000);

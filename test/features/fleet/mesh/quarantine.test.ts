import { expect, test } from 'vitest';
import { agent, fleet } from '../../../../src/entry/index.ts';
import { opened } from '../running-fleets.ts';
import { command, joined, PATIENT, Switch } from './meshes.ts';

const quarantined = async ({ mesh }) =>
  (await mesh.members()).flatMap(({ name, state }) => (state === 'up' ? [] : name));

test('member quarantines and open circuit breakers survive reconnections and restarts until an operator clears them', async ({
  annotate,
}) => {
  await annotate('opens the fleet three times');
  const prepare = (_, ctx) =>
    ctx.member === 'gateway.1' ? ctx.conflict('already at 9') : Promise.reject(new Error('down'));
  const handlers = { prepare, commit() {} };
  const definition = fleet({
    name: 'edge',
    agents: [agent('gateway', { actions: [Switch], instances: 12 }, handlers)],
  });
  let app = await opened(definition, { onEvent() {} });
  const restart = async () => (
    await app.close(),
    (app = await opened(definition, { home: app.home }))
  );
  const join = () => joined(app, { members: ['backup', 'cache'], actions: [Switch], ...handlers });
  await app.mesh.act(Switch, { version: 1 }, { quorum: 0.01 });
  let process = await join();
  await app.mesh.quarantine(['backup', 'cache']);
  await process.leave();
  await expect.poll(() => quarantined(app), PATIENT).toEqual(['gateway.1']);
  process = await join();
  expect(await quarantined(app)).toEqual(['backup', 'cache', 'gateway.1']);
  const { conflicts } = await app.mesh.status();
  await process.leave();

  await restart();
  expect(await app.mesh.status()).toMatchObject({
    conflicts: [
      { ...conflicts[0], detail: `see the result of the operation ${conflicts[0].operation}` },
    ],
    sectors: [
      { quarantined: 1, absent: ['backup', 'cache'], trippedClusters: ['cluster/local/1'] },
    ],
  });
  expect(JSON.parse((await command(app.home, 'heal', 'cache')).out).healed).toEqual(['cache']);
  expect(await app.mesh.heal(['gateway'])).toEqual(['gateway.1']);

  await restart();
  await join();
  expect(await quarantined(app)).toEqual(['backup']);
  expect(await app.mesh.status()).toMatchObject({
    conflicts: [],
    sectors: [{ absent: [], trippedClusters: [] }],
  });
  expect((await command(app.home, 'verify')).code).toBe(0);
}, 120_000);

test('a fleet restart releases a member that was quarantined for repeated errors, unless an operator also quarantined it', async ({
  annotate,
}) => {
  await annotate('opens the fleet twice');
  const handlers = { prepare: () => Promise.reject(new Error('down')), commit() {} };
  const definition = fleet({
    name: 'edge',
    agents: [agent('gateway', { actions: [Switch], instances: 2 }, handlers)],
  });
  const app = await opened(definition, { onEvent() {} });
  for (const version of [1, 2, 3]) await app.mesh.act(Switch, { version }, { quorum: 0.01 });
  expect(await quarantined(app)).toEqual(['gateway.1', 'gateway.2']);
  await app.mesh.quarantine(['gateway.2']);
  await app.close();
  expect(await quarantined(await opened(definition, { home: app.home }))).toEqual(['gateway.2']);
}, 120_000);

import { expect, onTestFinished, test } from 'vitest';
import { agent, fleet } from '../../../../src/entry/index.ts';
import { newHome } from '../running-fleets.ts';
import { command, recorder, Switch, terminalCommand, Vote } from './meshes.ts';

test('KPIs count each operation once across a restart, and never pass without a measurement', async ({ annotate }) => {
  await annotate('opens a fleet twice, and waits for a target time');
  const home = newHome();
  const { handlers } = recorder((_, ctx) => ctx.member === 'gateway.4' && ctx.conflict('too new'));
  const agents = [
    agent('gateway', { actions: [Switch], instances: 4 }, handlers),
    ...['yes', 'no'].map((name) => agent(name, { offers: [Vote] }, () => name)),
  ];
  const open = () => fleet({ name: 'edge', agents }).open({ home, onEvent() {} });
  const report = async (name) => JSON.parse((await command(home, 'mesh', name)).out).data;
  let app = await open();
  onTestFinished(() => app.close());
  expect((await report('kpis')).rows.map(({ met }) => met)).toEqual(Array(8).fill(null));

  const act = () =>
    app.mesh.act(Switch, { version: 1 }, { quorum: 0.75, marginMs: 1_100, windowMs: 60_000, idempotencyKey: 'k' });
  await Promise.all([act(), act()]);
  await app.mesh.gather(Vote, {});
  await command(home, 'mesh', 'gather', 'vote', '{}', '--quorum', '2', '--agree-on', '.');
  await app.close();
  app = await open();
  await act();

  const { operations, rows, checks } = await report('daily');
  expect(operations).toBe(3);
  expect(rows.slice(0, 6)).toMatchObject([
    { value: '66.67 %', met: false },
    { value: '75.00 %', met: false },
    { met: expect.any(Boolean) },
    { value: '25.00 %', met: false },
    { met: null },
    { met: false },
  ]);
  expect(Object.fromEntries(checks.map(({ name, ok }) => [name, ok]))).toMatchObject({
    breakers: true,
    members: false,
    conflicts: false,
    backup: null,
  });
  expect((await terminalCommand(home, 'mesh', 'daily')).out).toContain('warn  conflicts: 1 open, 0 critical; 1 in 24 h');
}, 90_000);

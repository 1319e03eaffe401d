import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { agent, fleet, joinMesh } from '../../../../src/entry/index.ts';
import { newHome } from '../running-fleets.ts';
import { command, recorder, Switch, terminalCommand, Vote } from './meshes.ts';

test('KPIs count each operation once across a restart, and never pass without a measurement', async ({
  annotate,
}) => {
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
    app.mesh.act(
      Switch,
      { version: 1 },
      { quorum: 0.75, marginMs: 1_100, windowMs: 60_000, idempotencyKey: 'k' },
    );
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
  expect((await terminalCommand(home, 'mesh', 'daily')).out).toContain(
    'warn  conflicts: 1 open, 0 critical; 1 reported during actions in 24 h',
  );
}, 90_000);

test('conflicts, incidents and the report describe a fleet, also after a conflict is healed', async () => {
  const home = newHome();
  const { handlers } = recorder((_, ctx) => {
    if (ctx.member === 'gateway.2') ctx.conflict('<b>too new</b>');
    if (ctx.member === 'gateway.3') throw new Error('no disk');
  });
  const gateway = agent('gateway', { actions: [Switch], instances: 4 }, handlers);
  const app = await fleet({ name: 'edge', agents: [gateway] }).open({ home, onEvent() {} });
  onTestFinished(() => app.close());
  const report = async (...words) => JSON.parse((await command(home, 'mesh', ...words)).out).data;
  await app.mesh.act(Switch, { version: 1 }, { quorum: 0.5, marginMs: 1_100, windowMs: 60_000 });

  expect((await report('conflicts')).open).toMatchObject([
    { member: 'gateway.2', detail: '<b>too new</b>' },
  ]);
  expect((await report('conflicts', 'gateway.1')).log).toEqual([]);
  expect((await command(home, 'mesh', 'conflicts', 'gateway.9')).out).toContain(
    'has no member or sector',
  );
  expect((await command(home, 'mesh', 'conflicts', '--hours', '72')).out).toContain('for 24 hours');
  expect((await report('conflicts', '--type', 'hash-mismatch')).open).toEqual([]);
  expect((await terminalCommand(home, 'mesh', 'incidents')).out).toContain(
    'gateway.3 failed in an action',
  );

  await command(home, 'mesh', 'report', join(home, 'mesh.html'));
  const page = readFileSync(join(home, 'mesh.html'), 'utf8');
  expect(page).toContain('of 2 commits were within 50 ms of T');
  expect(page).toContain('&lt;b&gt;too new');

  await app.mesh.heal();
  const log = ['resolved', 'conflict'].map((kind) => ({ kind, name: 'gateway.2' }));
  expect(await report('conflicts')).toMatchObject({ open: [], log });
}, 90_000);

test('a fleet without agents acts through the members that join it', async () => {
  const app = await fleet({ name: 'edge', agents: [] }).open({ home: newHome() });
  onTestFinished(() => app.close());
  const member = await joinMesh({
    home: app.home,
    members: ['gateway'],
    actions: [Switch],
    prepare() {},
    commit() {},
  });
  onTestFinished(() => member.leave());

  expect((await app.mesh.act(Switch, { version: 1 }, { windowMs: 60_000 })).counts.committed).toBe(
    1,
  );
});

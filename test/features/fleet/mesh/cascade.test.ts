import { expect, test } from 'vitest';
import { runCascade } from '../../../../src/features/fleet/mesh/cascade.ts';
import { agent, defineContract, fleet, Type } from '../../../../src/entry/index.ts';
import { opened } from '../running-fleets.ts';
import { command, recorder, SAFE, Switch } from './meshes.ts';

const Job = defineContract('job', Type.Object({}));
const sizes = ({ phases }) =>
  phases.map(({ name, result }) => `${name} ${result.counts.committed}`);

test('a wave cascade runs growing phases until one fails', async ({ annotate }) => {
  await annotate('waits for three target times');
  const { calls, handlers } = recorder(
    ({ version }) => version > 0 || Promise.reject(new Error('no such version')),
  );
  const gateway = agent('gateway', { actions: [Switch], instances: 61 }, handlers);
  const lead = agent('lead', { offers: [Job] }, (_, ctx) =>
    ctx.cascade(Switch, { version: 1 }, { ...SAFE, members: ['gateway'] }),
  );
  const app = await opened(fleet({ name: 'edge', agents: [gateway, lead] }));
  const result = await app.call(Job, {});
  expect(result.completed).toBe(true);
  expect(sizes(result)).toEqual(['sectors 1', 'clusters 2', 'members 58']);
  expect(calls.length).toBe(61);
  expect(new Set(calls).size).toBe(61);

  const { code, out } = await command(
    app.home,
    'mesh',
    'act',
    'switch',
    '{"version":0}',
    '--strategy',
    'wave',
    '--key',
    'bad',
  );
  const stopped = JSON.parse(out);
  expect(code).toBe(1);
  expect(sizes(stopped)).toEqual(['sectors 0']);
  expect(stopped.skipped).toHaveLength(60);
  expect(stopped).toMatchObject(
    await app.mesh.cascade(Switch, { version: 0 }, { idempotencyKey: 'bad' }),
  );
  const { phases } = await app.mesh.cascade(Switch, { version: 0 }, { strategy: 'parallel' });
  expect(phases).toMatchObject([
    { reached: false, result: { windowMs: 1000, counts: { invited: 61 } } },
  ]);
  await expect(
    app.mesh.cascade(Switch, { version: 1 }, { members: ['nobody'] }),
  ).rejects.toMatchObject({ code: 'no-members' });
});

test('a priority-first cascade continues after a failed phase, and invites no member twice when rerun after a crash', async () => {
  const stored = new Map();
  const run = (classes, phasesMax) =>
    runCascade(
      't',
      { strategy: 'priority-first', idempotencyKey: 'k' },
      {
        members: async () =>
          Object.entries(classes).map(([name, letter]) => ({
            name,
            class: letter,
            labels: {},
            state: 'up',
            actions: ['t'],
          })),
        hasBegun: async (id) => stored.has(id),
        async act({ idempotencyKey: id, members }) {
          if (stored.size === phasesMax) throw new Error('crash');
          const names = stored.get(id) ?? stored.set(id, members).get(id);
          return { decision: 'abort', unreachable: [], members: names.map((name) => ({ name })) };
        },
      },
    );
  await expect(run({ w: 'A', x: 'B', y: 'C', z: 'E' }, 2)).rejects.toThrow('crash');
  const { phases } = await run({ w: 'D', x: 'D', y: 'A', z: 'E' }, Infinity);
  expect(phases.map(({ name }) => name)).toEqual(['class C', 'class B', 'class E', 'others']);
  expect([...stored.values()]).toEqual([['y'], ['x'], ['z'], ['w']]);
});

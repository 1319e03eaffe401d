import { once } from 'node:events';
import { expect, it } from 'vitest';
import {
  agent,
  defineContract,
  Delegate,
  fleet,
  simulateFleet,
  Type,
} from '../../../src/entry/index.ts';
import { fileContents } from './erasure.ts';
import { joined } from './mesh/meshes.ts';
import { embeddedPlace } from './places.ts';
import { userScopeTests } from './user-scopes.ts';

userScopeTests(async () => {
  const place = embeddedPlace();
  return { ...place, contents: () => fileContents(place.home) };
});

const Run = defineContract('run', Type.Object({ who: Type.String() }), { user: 'who' });
const desk = (handler, agents = []) =>
  fleet({ name: 'desk', agents: [agent('desk', { offers: [Run] }, handler), ...agents] });

it('ctx.delegate passes the task of a failed idempotent member to another, with the same task id', async () => {
  const ids = [];
  const worker = (name) =>
    agent(name, { offers: [Delegate], idempotent: true, maxAttempts: 1 }, ({ taskId, from }) => {
      if (ids.push(taskId) === 1) throw new Error('no paper');
      return from;
    });
  const app = await embeddedPlace().open(
    desk((_, ctx) => ctx.delegate('task'), [worker('one'), worker('two')]),
  );
  const result = await app.call(Run, { who: 'ada' });
  expect(result).toMatchObject({
    outcome: 'done',
    value: 'desk',
    failures: [{ error: expect.stringContaining('no paper') }],
  });
  expect(ids).toEqual([ids[0], ids[0]]);
});

it('ctx.delegate does not repeat the task of a joined member after a restart', async () => {
  const place = embeddedPlace();
  const definition = desk((_, ctx) => ctx.delegate('task'));
  const app = await place.open(definition);
  let calls = 0;
  await joined(app, {
    members: ['far'],
    offers: [Delegate],
    answer: (_, { signal }) => ((calls += 1), once(signal, 'abort')),
  });
  const { id } = await app.send(Run, { who: 'ada' });
  await expect.poll(() => calls).toBe(1);
  await app.close();
  expect(await (await place.open(definition)).result(id)).toMatchObject({
    outcome: 'unknown',
    member: 'far',
  });
  expect(calls).toBe(1);
});

it('ctx.delegate refuses an unknown option, and fails if no member takes tasks', async () => {
  const app = await embeddedPlace().open(
    desk(({ who }, ctx) => ctx.delegate('task', who === 'ada' ? { from: 'x' } : {}).catch(String)),
  );
  expect(await app.call(Run, { who: 'ada' })).toMatch(/unknown option "from"/);
  expect(await app.call(Run, { who: 'bo' })).toMatch(/no member offers/);
});

it('a simulation answers ctx.delegate with onMesh, and keeps named collectives apart', async () => {
  const definition = desk(async ({ who }, ctx) => {
    ctx.learn({ text: (await ctx.delegate(who)).value, scope: `collective/${who}` });
    return [await ctx.recall({ scopes: [`collective/${who}`] }), await ctx.recall({})].map(
      (found) => found.map(({ text }) => text),
    );
  });
  await simulateFleet(
    definition,
    { seeds: 1, onMesh: (kind, _, { text }) => ({ value: `${kind} ${text}` }) },
    async (app) => {
      for (const who of ['ada', 'bo']) await app.call(Run, { who });
      await app.advance(60_000);
      expect(await app.call(Run, { who: 'bo' })).toEqual([['delegate bo'], []]);
    },
  );
});

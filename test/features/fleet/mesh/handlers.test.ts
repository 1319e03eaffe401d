/** The actions and gathers of handlers, and what they cost. */
import { once } from 'node:events';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { partitionDirectory } from '../../../../src/features/fleet/names.ts';
import { agent, defineContract, fleet, simulateFleet, Type } from '../../../../src/entry/index.ts';
import { readLedger } from '../../../../src/runtime/embedded/store/ledger/ledger-page.ts';
import { newHome, opened } from '../running-fleets.ts';
import { command, joined, PATIENT, recorder, SAFE, Switch, Vote } from './meshes.ts';

const Job = defineContract('job', Type.Object({ user: Type.String() }), { user: 'user' });
const ANN = { user: 'ann' };
const lead = (handler, options = {}) => agent('lead', { offers: [Job], ...options }, handler);
const gateway = (handlers) => agent('gateway', { actions: [Switch] }, handlers);
const edge = (agents, options = {}) => fleet({ name: 'edge', agents, ...options });

test('a retried handler runs its mesh action once, is charged what the members spend, and can be explained and replayed', async ({
  annotate,
}) => {
  await annotate('waits for the target time');
  const { calls, handlers } = recorder((_, { spend }) => (spend({ usd: 0.25 }), 'routes'));
  const definition = edge([
    gateway(handlers),
    // It asks itself, which needs its only slot.
    lead(
      async (_, ctx) => {
        if (ctx.message.type === Vote.type) return ctx.message.user;
        const { answers } = await ctx.gather(Vote, {});
        const { counts } = await ctx.act(Switch, { version: 1 }, SAFE);
        if (ctx.attempt === 1) throw new Error('once more');
        return [
          counts.committed,
          answers.length,
          answers.find(({ member }) => member === 'lead').value === ctx.message.user,
        ];
      },
      { offers: [Job, Vote], concurrency: 1 },
    ),
  ]);
  const app = await opened(definition);
  await joined(app, {
    members: ['far'],
    offers: [Vote],
    answer: (_, { spend }) => (spend({ tokens: 7 }), 'yes'),
  });
  const { id } = await app.send(Job, ANN);
  expect(await app.result(id)).toEqual([1, 2, true]);
  expect(calls).toEqual(['commit gateway routes']);
  expect((await app.status()).agents.find(({ name }) => name === 'lead').budget.total).toEqual({
    tokens: 7,
    usd: 0.25,
  });
  await app.close();
  const { out } = await command(app.home, 'explain', id);
  for (const text of [
    `act ${Switch.type} returned`,
    `gather ${Vote.type} returned`,
    'used 7 tokens and $0.25',
  ]) {
    expect(out).toContain(text);
  }
  expect(await definition.replay({ home: app.home })).toMatchObject({ messages: 2, differing: 0 });
  expect((await command(app.home, 'verify', '--all')).code).toBe(0);
  expect(calls).toHaveLength(1);
});

test('a gather continues after a restart without asking an agent again', async ({ annotate }) => {
  await annotate('restarts the fleet');
  const asked = [];
  const voter = (name) =>
    agent(name, { offers: [Vote] }, async (_, ctx) => {
      await ctx.step('think', () => asked.push(ctx.message.id));
      return ctx.waitForSignal('vote');
    });
  const definition = edge([
    voter('a'),
    voter('b'),
    lead((_, ctx) => ctx.gather(Vote, {}, { agreeOn: '.' })),
  ]);
  const app = await opened(definition);
  const { id } = await app.send(Job, ANN);
  await expect
    .poll(async () => (await app.status()).agents.map(({ suspended }) => suspended), PATIENT)
    .toEqual([1, 1, 1]);
  await app.close();
  const again = await opened(definition, { home: app.home });
  for (const one of asked) await again.signal(one, 'vote', 'yes');
  expect(await again.result(id)).toMatchObject({
    reached: true,
    agreed: [{ value: 'yes' }, { value: 'yes' }],
  });
  expect(asked).toHaveLength(2);
});

test('cancelling a message aborts its action and cancels the calls of its gather', async () => {
  let started = 0;
  const hang = async (_, { signal }) => ((started += 1), await once(signal, 'abort'), 'late');
  const { calls, handlers } = recorder(hang);
  const both = lead((_, ctx) =>
    Promise.all([ctx.act(Switch, { version: 1 }), ctx.gather(Vote, {})]),
  );
  const app = await opened(
    edge([gateway(handlers), agent('voter', { offers: [Vote] }, hang), both]),
  );
  const { id } = await app.send(Job, ANN);
  await expect.poll(() => started, PATIENT).toBe(2);
  await app.cancel(id);
  await app.settled();
  await expect.poll(() => calls, PATIENT).toEqual(['abort gateway late']);
  expect(await app.deadLetters()).toEqual([]);
});

test('policies see a handler as the sender of the mesh operations that it starts', async () => {
  const policy = `forbid (principal == Agent::"agent:edge/lead", action in [Action::"${Switch.type}", Action::"${Vote.type}"], resource);`;
  const both = lead((_, ctx) =>
    Promise.all([ctx.act(Switch, { version: 1 }), ctx.gather(Vote, {})]),
  );
  const app = await opened(
    edge([gateway(recorder().handlers), agent('voter', { offers: [Vote] }, () => 'yes'), both], {
      policy,
    }),
  );
  const [acted, gathered] = await app.call(Job, ANN);
  expect(acted.members).toMatchObject([{ reason: expect.stringContaining('a policy forbids it') }]);
  expect(gathered).toMatchObject({ reached: false, failures: [{ member: 'voter' }] });
  expect(await app.mesh.gather(Vote, {})).toMatchObject({ reached: true });
  await expect(
    app.mesh.act(Switch, { version: 1 }, { idempotencyKey: `${acted.id}2` }),
  ).rejects.toThrow('reserved');
});

test('halting the agent whose handler started an action keeps the members from committing it', async ({
  annotate,
}) => {
  await annotate('waits for the target time');
  const home = newHome();
  const { calls, handlers } = recorder(
    async () => (await command(home, 'halt', 'agent:edge/lead')).code,
  );
  const app = await opened(
    edge([gateway(handlers), lead((_, ctx) => ctx.act(Switch, { version: 1 }, SAFE))]),
    { home },
  );
  await app.send(Job, ANN);
  await expect.poll(() => calls, PATIENT).toEqual(['abort gateway 0']);
});

test("an exhausted budget suspends a handler's mesh operation and refuses other callers, unless they repeat an idempotency key", async () => {
  let prepared = 0;
  const { handlers } = recorder(() => Promise.reject(new Error(`refusal ${(prepared += 1)}`)));
  const spender = lead(
    async (_, ctx) => (ctx.spend({ usd: 0.5 }), ctx.act(Switch, { version: 1 })),
  );
  const app = await opened(edge([gateway(handlers), spender], { budget: { usd: 1 } }));
  await joined(app, {
    members: ['a', 'b'],
    offers: [Vote],
    answer: (_, { spend }) => (spend({ usd: 0.25 }), 'yes'),
  });
  const first = await app.mesh.act(Switch, { version: 1 }, { idempotencyKey: 'first' });
  await app.mesh.gather(Vote, {});
  await expect.poll(async () => (await app.status()).budget.used.usd, PATIENT).toBe(0.5);
  await app.send(Job, ANN);
  await expect.poll(async () => (await app.status()).agents.at(-1).awaitingBudget, PATIENT).toBe(1);
  await expect(app.mesh.gather(Vote, {})).rejects.toMatchObject({ code: 'over-budget' });
  await expect(app.mesh.act(Switch, { version: 1 })).rejects.toMatchObject({ code: 'over-budget' });
  expect(await app.mesh.act(Switch, { version: 1 }, { idempotencyKey: 'first' })).toEqual(first);
  expect((await command(app.home, 'mesh', 'act', 'switch', '{"version":1}')).code).toBe(3);
  expect(prepared).toBe(1);
  await app.close();
  const { lines } = readLedger(join(partitionDirectory(app.home, 'edge', 0), 'store.db'), 100);
  expect(lines.map(({ body }) => body).filter((body) => body?.gather !== undefined)).toMatchObject([
    { part: 'begin', type: Vote.type },
    { part: 'result', counts: { invited: 2, answered: 2 } },
  ]);
});

test('a simulation requires onMesh to supply mesh results', async () => {
  const definition = edge([lead(async (_, ctx) => (await ctx.act(Switch, { version: 3 })).reason)]);
  const onMesh = (kind, type, data) => ({ reason: `${kind} ${type} ${data.version}` });
  await simulateFleet(definition, { seeds: 3, onMesh }, async (app) =>
    expect(await app.call(Job, ANN)).toBe(`act ${Switch.type} 3`),
  );
  await simulateFleet(definition, { seeds: 1 }, (app) =>
    expect(app.call(Job, ANN)).rejects.toThrow('onMesh'),
  );
});

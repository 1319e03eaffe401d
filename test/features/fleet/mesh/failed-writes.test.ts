/**
 * What a fleet does when its store refuses a write that follows an effect: spending, a ledger entry
 * or a task's result.
 */
import { expect, it, onTestFinished, vi } from 'vitest';
import { OverloadedError, StorageError } from '../../../../src/core/kernel/index.ts';
import { agent, Broadcast, Delegate, fleet } from '../../../../src/entry/index.ts';
import { FlowClient } from '../../../../src/features/fleet/engine/client/client.ts';
import { MeshNode } from '../../../../src/features/fleet/mesh/node.ts';
import { embeddingsServer } from '../../memory/embeddings-server.ts';
import { embeddedPlace } from '../places.ts';
import { idle, joined, PATIENT, SAFE, Switch, Vote } from './meshes.ts';

const BUSY = new OverloadedError('the store is busy');
const BROKEN = new StorageError('the store is broken');

/** Makes up to `times` matching calls of a method reject. */
function refuse(owner, method, matches, error, times = Infinity) {
  const original = owner.prototype[method];
  const state = { refused: 0 };
  const spy = vi.spyOn(owner.prototype, method).mockImplementation(function (...args) {
    if (state.refused >= times || !matches(...args)) return original.apply(this, args);
    state.refused += 1;
    return Promise.reject(error);
  });
  onTestFinished(() => spy.mockRestore());
  return state;
}

const gateway = agent(
  'gateway',
  { actions: [Switch] },
  { commit: (_, __, { spend }) => spend({ usd: 2 }) },
);
const open = (options, place = embeddedPlace()) =>
  place.open(fleet({ name: 'shop', ...options }), { onEvent() {} });

it("counts a member's spending once, although the store refuses it at first", async () => {
  const app = await open({ agents: [gateway] });
  const charges = refuse(FlowClient, 'charge', ({ spend }) => spend !== undefined, BUSY, 2);
  await app.mesh.act(Switch, { version: 1 }, SAFE);
  expect(charges.refused).toBe(2);
  expect((await app.status()).budget.total.usd).toBe(2);
});

it('rejects an action whose spending cannot be recorded', async () => {
  const app = await open({ agents: [gateway] });
  refuse(FlowClient, 'charge', ({ spend }) => spend !== undefined, BROKEN);
  await expect(app.mesh.act(Switch, { version: 1 }, SAFE)).rejects.toThrow(
    /has run, but the spending .* the store is broken/,
  );
});

it.for([
  ['ledger entry', ({ entry }) => entry?.part === 'result'],
  ['report', ({ blob }) => blob !== undefined],
])('rejects a gather whose %s cannot be recorded', async ([what, matches]) => {
  const app = await open({ agents: [idle] });
  await joined(app, { members: ['far'], offers: [Vote], answer: () => 'yes' });
  refuse(FlowClient, 'charge', matches, BROKEN);
  await expect(app.mesh.gather(Vote, {})).rejects.toThrow(`has run, but the ${String(what)}`);
});

it('starts no timed broadcast before the ledger names its sender', async () => {
  const prepare = vi.fn();
  const app = await open({
    agents: [agent('listener', { actions: [Broadcast] }, { prepare, commit() {} })],
  });
  refuse(FlowClient, 'charge', ({ entry }) => entry?.part === 'asked', BROKEN);
  await expect(app.mesh.broadcast('noon', { at: Date.now() + 3000 })).rejects.toThrow(
    'the store is broken',
  );
  expect(prepare).not.toHaveBeenCalled();
});

it("returns a task's result only once a repeat would get it too", async () => {
  let runs = 0;
  const app = await open({ agents: [agent('worker', { offers: [Delegate] }, () => (runs += 1))] });
  const delegate = (idempotencyKey) => app.mesh.delegate('count', { idempotencyKey });
  const hasResult = (_, { result }) => result !== undefined;

  const stores = refuse(MeshNode, 'storeParts', hasResult, BUSY, 2);
  const first = await delegate('first');
  expect(stores.refused).toBe(2);
  expect(first.outcome).toBe('done');
  expect(await delegate('first')).toEqual(first);

  vi.restoreAllMocks();
  refuse(MeshNode, 'storeParts', hasResult, BROKEN, 1);
  await expect(delegate('second')).rejects.toThrow(
    'ended as done on worker, but its result could not be stored',
  );
  expect(await delegate('second')).toMatchObject({ outcome: 'unknown' });
  expect(runs).toBe(2);
});

it('charges an estimate for embeddings whose usage was not stored, also without a budget', async () => {
  const place = embeddedPlace();
  const { embeddings } = await embeddingsServer();
  const app = await open({ agents: [idle], embeddings }, place);
  const charges = refuse(FlowClient, 'charge', ({ spend }) => spend !== undefined, BROKEN);
  const memory = await app.memory();
  await memory.learn({ text: 'the car is parked' });
  await memory.embed();
  expect(charges.refused).toBeGreaterThan(0);
  expect((await app.status()).budget).toBeNull();
  await app.close();

  const reopened = await open({ agents: [idle], embeddings: false }, place);
  await expect
    .poll(async () => (await reopened.status()).budget?.total.tokens ?? 0, PATIENT)
    .toBeGreaterThan(0);
});

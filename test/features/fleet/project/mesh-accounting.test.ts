import { join } from 'node:path';
import { expect, it } from 'vitest';
import { partitionDirectory } from '../../../../src/features/fleet/names.ts';
import { agent, fleet } from '../../../../src/entry/index.ts';
import { readLedger } from '../../../../src/runtime/embedded/store/ledger/ledger-page.ts';
import { cli, filesWith } from '../erasure.ts';
import { accountingTests } from '../mesh/accounting.ts';
import { idle, joined, lineClient, PATIENT, Switch, Vote } from '../mesh/meshes.ts';
import { embeddedPlace } from '../places.ts';

accountingTests(() => {
  const place = embeddedPlace();
  return { ...place, holders: (mark) => filesWith(place.home, mark) };
});

it('a cascade that runs out of budget reports the phases that ran', async () => {
  const place = embeddedPlace();
  const gateway = agent(
    'gateway',
    { actions: [Switch], instances: 3 },
    { commit: (_, __, { spend }) => spend({ usd: 2 }) },
  );
  await place.open(fleet({ name: 'shop', agents: [gateway], budget: { usd: 1 } }));
  const result = await cli(
    place,
    'mesh',
    'act',
    'switch',
    '{"version":1}',
    '--strategy',
    'wave',
    '--margin',
    '2s',
  );
  expect(result).toMatchObject({ completed: false, phases: { length: 1 }, skipped: { length: 2 } });
  // A stalled member misses the target time, and spends nothing.
  expect(result).toMatchObject(
    result.phases[0].reached
      ? { code: 3, overBudget: 'the budget of the fleet is exhausted' }
      : { code: 1 },
  );
});

it('a gather in a halted fleet does not wait for the ledger', async () => {
  const place = embeddedPlace();
  const app = await place.open(fleet({ name: 'shop', agents: [idle] }));
  await joined(app, { members: ['far'], offers: [Vote], answer: () => 'yes' });
  await cli(place, 'halt');
  expect((await app.mesh.gather(Vote, {})).failures).toMatchObject([{ error: 'global is HALTED' }]);
});

it("a joined member's spending and the ledger entries of gathers survive a kill", async () => {
  const place = embeddedPlace();
  const kill = await place.up(`import { agent, defineContract, fleet, Type } from 'skein/fleet';
    export default fleet({ name: 'shop', agents: [agent('idle', { inputs: [defineContract('tick', Type.Object({}))] }, () => {})] });`);
  const [killed, stop] = [Promise.withResolvers(), new AbortController()];
  let asked = 0;
  const answer = (_, { spend }) => {
    if ((asked += 1) === 2) killed.resolve(kill());
    spend({ usd: asked });
    return 'yes';
  };
  await joined({ home: place.home, name: 'shop' }, { members: ['far'], offers: [Vote], answer });
  const { mesh } = await place.connect({ name: 'shop' });
  const parts = () =>
    readLedger(join(partitionDirectory(place.home, 'shop', 0), 'store.db'), 100).lines.flatMap(
      ({ body }) => (body?.gather === undefined ? [] : [body.part]),
    );
  await mesh.gather(Vote, {});
  expect(parts()).toEqual(['begin', 'result']);
  mesh.gather(Vote, {}, { signal: stop.signal }).catch(() => {});
  await killed.promise;
  stop.abort();
  expect(parts()).toEqual(['begin', 'result', 'begin']);
  const app = await place.open(fleet({ name: 'shop', agents: [idle] }));
  await expect.poll(async () => (await app.status()).budget.total.usd, PATIENT).toBe(3);
});

it('a spending report with an idempotency key counts once, even after a restart', async () => {
  const place = embeddedPlace();
  for (const _ of ['first', 'repeat']) {
    const app = await place.open(fleet({ name: 'shop', agents: [idle] }));
    const client = lineClient(app);
    client.send({ type: 'spend', id: 'one', key: 'k', usd: 1 });
    expect(await client.next('spent')).toMatchObject({ key: 'k' });
    expect((await app.status()).budget.total.usd).toBe(1);
    await app.close();
  }
});

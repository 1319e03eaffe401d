import { join } from 'node:path';
import { expect, it } from 'vitest';
import { partitionDirectory } from '../../../../src/features/fleet/names.ts';
import { fleet } from '../../../../src/index.ts';
import { readLedger } from '../../../../src/runtime/embedded/store/ledger-page.ts';
import { filesWith } from '../erasure.ts';
import { accountingTests } from '../mesh/accounting.ts';
import { idle, joined, lineClient, PATIENT, Vote } from '../mesh/meshes.ts';
import { embeddedPlace } from '../places.ts';

accountingTests(() => {
  const place = embeddedPlace();
  return { ...place, holders: (mark) => filesWith(place.home, mark) };
});

it('a kill loses neither what a joined member has spent nor the entries of gathers', async () => {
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
    readLedger(join(partitionDirectory(place.home, 'shop', 0), 'store.db'), 100).lines.flatMap(({ body }) =>
      body?.gather === undefined ? [] : [body.part],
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

it('a report with a key counts once, also after a restart', async () => {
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

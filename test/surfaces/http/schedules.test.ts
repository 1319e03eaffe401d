import { afterAll, beforeAll, expect, it } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';
import { runCli } from '../../features/fleet/places.ts';
import { startApi } from './fixture.ts';

const Digest = defineContract('digest', Type.Null());
const Bill = defineContract('bill', Type.Null());
const PATH = '/fleets/news/schedules';
const yearly = (name, contract = Digest) => ({ name, cron: '0 0 1 1 *', contract, data: null });
let api, app;

beforeAll(async () => {
  const agents = [agent('writer', { inputs: [Digest, Bill] }, () => {})];
  api = await startApi({
    fleets: [fleet({ name: 'news', agents, schedules: [yearly('defined')] })],
  });
  [app] = api.fleets;
  await app.forUser('ann').setSchedule(yearly('a/b?c'));
  await app.forUser('ann').setSchedule(yearly('invoice', Bill));
  await app.forUser('bo').setSchedule(yearly('a/b?c'));
  await app.forUser('bo').setSchedule(yearly('chess'));
});
afterAll(() => api.close());

const labels = ({ body }) => body.items.map(({ name, user = '' }) => `${user} ${name}`.trim());

it('lists schedules in pages, and searches them', async () => {
  const first = await api.get(`${PATH}?limit=3`, { as: 'viewer' });
  const second = await api.get(`${PATH}?limit=3&cursor=${first.body.next}`);
  expect([...labels(first), ...labels(second)]).toEqual([
    'defined',
    'ann a/b?c',
    'ann invoice',
    'bo a/b?c',
    'bo chess',
  ]);
  expect(second.body).toMatchObject({ total: 5, next: null });
  expect(labels(await api.get(`${PATH}?q=BILL`))).toEqual(['ann invoice']);
  expect(labels(await api.get(`${PATH}?user=bo`))).toEqual(['bo a/b?c', 'bo chess']);
  expect((await api.get('/fleets/other/schedules')).status).toBe(404);
});

it('lets only an operator change a schedule, and records who did', async () => {
  for (const action of ['pause', 'resume', 'delete']) {
    expect(
      (await api.post(`${PATH}/${action}`, { name: 'defined' }, { as: 'viewer,approver' })).status,
    ).toBe(403);
  }
  const paused = await api.post(`${PATH}/pause`, { name: 'defined' }, { as: 'operator' });
  expect(paused.body.schedule).toMatchObject({ paused: true, nextAt: null });
  expect((await api.post(`${PATH}/delete`, { name: 'defined' })).body.detail).toContain(
    "defined in the fleet's code",
  );
  expect((await api.post(`${PATH}/pause`, { name: 'chess' })).status).toBe(404);

  const { out } = await runCli(['logs', '--home', api.home]);
  expect(JSON.parse(out).events.map(({ detail }) => detail)).toEqual(['defined paused by ada']);
});

it("limits a user token to its user's schedules of its contracts", async () => {
  const { token } = await app.createUserToken({ user: 'ann', contracts: [Digest] });
  const asAnn = { as: null, headers: { authorization: `Bearer ${token}` } };
  expect(labels(await api.get(PATH, asAnn))).toEqual(['ann a/b?c']);
  expect((await api.get(`${PATH}?user=bo`, asAnn)).status).toBe(400);
  expect((await api.post(`${PATH}/delete`, { name: 'chess', user: 'bo' }, asAnn)).status).toBe(422);
  for (const name of ['chess', 'invoice', 'defined']) {
    const { body } = await api.post(`${PATH}/delete`, { name }, asAnn);
    expect(body).toMatchObject({ status: 404, detail: 'there is no such schedule' });
  }

  expect((await api.post(`${PATH}/pause`, { name: 'a/b?c' }, asAnn)).body.schedule).toMatchObject({
    user: 'ann',
    paused: true,
  });
  expect((await api.post(`${PATH}/delete`, { name: 'a/b?c' }, asAnn)).body).toEqual({
    schedule: null,
  });
  expect(labels(await api.get(PATH))).toEqual(['defined', 'ann invoice', 'bo a/b?c', 'bo chess']);
});

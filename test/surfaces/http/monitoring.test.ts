import { expect, it, onTestFinished } from 'vitest';
import { monitoringMount } from '../../../src/surfaces/http/index.ts';
import { startApi } from './fixture.ts';

it('a console that other machines can reach shows its metrics only to viewers, and its health to anyone', async () => {
  const api = await startApi({ mounts: [monitoringMount(false)] });
  onTestFinished(() => api.close());
  const get = (path: string, headers = {}) => fetch(api.origin + path, { headers });

  expect((await get('/metrics')).status).toBe(401);
  const ofEmptyHome = await get('/metrics', { authorization: 'Bearer as:viewer' });
  expect(ofEmptyHome.status).toBe(200);
  expect(await ofEmptyHome.text()).toBe('');
  expect(await (await get('/healthz')).json()).toEqual({ status: 'alive' });
  expect(await (await get('/readyz')).json()).toEqual({ status: 'ready', reasons: [] });
});

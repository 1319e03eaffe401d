import { userInfo } from 'node:os';
import { expect, test } from 'vitest';
import { documentOf, up } from '../features/fleet/running-fleets.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

test('a flag that the CLI sets survives a kill, and the ledger has its changes and its use', async () => {
  const page = blocksOf('docs/guides/testing.md#change-behaviour-with-a-flag');
  const project = scratchProject({
    files: { 'fleet.ts': blockOf(page, { file: 'shop.ts' }).text },
  });
  const [set, send] = blockOf(page, { containing: 'skein flags set' }).text.split('\n');
  const first = await up(project);
  expect((await documentOf(project, set)).flags).toMatchObject([
    { name: 'discount', setting: { value: 15, percent: 100 } },
  ]);
  await first.stop('SIGKILL');
  const second = await up(project);
  expect((await documentOf(project, 'skein flags set discount 31', 2)).what).toContain(
    'from 0 to 30',
  );
  const { id, result } = await documentOf(project, send);
  expect(result).toBe(85);
  expect((await documentOf(project, 'skein flags reset discount')).flags).toMatchObject([
    { setting: null },
  ]);
  await second.stop();
  const by = userInfo().username;
  expect(
    (await documentOf(project, 'skein logs')).events.filter(({ event }) => event === 'flag'),
  ).toMatchObject([
    { detail: `discount set to 15 for 100 %, by ${by}, reason spring sale` },
    { detail: `discount reset, by ${by}` },
  ]);
  expect(JSON.stringify(await documentOf(project, `skein explain ${id}`))).toContain(
    'flag discount returned 15',
  );
});

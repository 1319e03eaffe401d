import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

it('lists, shows, compares and exports contracts as the reference shows', async () => {
  const project = scratchProject();
  const { code, stdout, stderr } = await project.run(
    blockOf(blocksOf('docs/reference/fleets.md#contracts'), { language: 'sh' }),
  );
  expect(code, stderr).toBe(0);
  expect(stdout).toMatch(/"bump": ?"none"/);
  expect(JSON.parse(project.read('before.json'))).toMatchObject({ type: 'order.intent.route.v2' });
  expect(JSON.parse(project.read('skein.asyncapi.json'))).toMatchObject({ asyncapi: '3.1.0' });
});

it('defines a contract from a Zod schema, and prints what its comments say', async () => {
  const project = scratchProject();
  symlinkSync(
    join(import.meta.dirname, '../../node_modules/zod'),
    join(project.directory, '../node_modules/zod'),
  );
  const example = blockOf(blocksOf('docs/reference/fleets.md#contracts'), { language: 'ts' });
  const { stdout, stderr } = await project.run(example);
  expect(stdout, stderr).toBe(
    [...example.text.matchAll(/; \/\/ (.*\n)/g)].map(([, said]) => said).join(''),
  );
});

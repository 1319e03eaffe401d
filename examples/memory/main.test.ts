import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';

it('three agents on three hosts end with what a person decided', async ({ annotate }) => {
  await annotate('opens seven hosts with stores of their own');
  const main = fileURLToPath(new URL('main.ts', import.meta.url));
  const said = execFileSync(process.execPath, ['--conditions=skein-source', main], { encoding: 'utf8' });
  expect(said).toContain('◆ depth at quay 4 is');
  for (const name of ['ann', 'ben', 'cleo'])
    expect(said).toMatch(new RegExp(`${name} +depth at quay 4 is 7 m: sounded at low tide`));
});

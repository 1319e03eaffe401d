import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';

it("three agents on three hosts converge on the user's decision", async ({ annotate }) => {
  await annotate('opens seven hosts with stores of their own');
  const main = fileURLToPath(new URL('main.ts', import.meta.url));
  const said = execFileSync(process.execPath, [main], { encoding: 'utf8' });
  expect(said).toContain('◆ depth at quay 4 is');
  expect(said).toMatch(/Result: 2 of 2 offline writes survived, and 0 conflicts remain on 3 replicas\.\n.*converged \d+ ms.*\n$/);
  for (const name of ['ann', 'ben', 'cleo']) {
    expect(said).toMatch(new RegExp(`${name} +depth at quay 4 is 7 m: sounded at low tide +\\(${name === 'ann' ? 90 : 72} %`));
  }
});

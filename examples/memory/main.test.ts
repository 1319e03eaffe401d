import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';

it("three agents on three hosts converge on the user's decision", async ({ annotate }) => {
  await annotate('opens seven hosts with stores of their own');
  const main = fileURLToPath(new URL('main.ts', import.meta.url));
  const said = execFileSync(process.execPath, [main], { encoding: 'utf8' });
  expect(said).toContain('◆ depth at quay 4 is');
  expect(said).toMatch(
    /Result: 2 of 2 offline writes survived, and 0 conflicts remain on 3 replicas\.\n.*converged \d+ ms/,
  );
  const picture = readFileSync(/Open the picture: (.+)\n$/.exec(said)[1], 'utf8');
  expect([picture.match(/7 m, from ann/g).length, picture.match(/5 m, from ben/g).length]).toEqual([
    7, 4,
  ]);
  for (const name of ['ann', 'ben', 'cleo']) {
    expect(said).toMatch(
      new RegExp(
        `${name} +depth at quay 4 is 7 m: sounded at low tide +\\(${name === 'ann' ? 90 : 72} %`,
      ),
    );
  }
});

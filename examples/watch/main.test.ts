import { execFile } from 'node:child_process';
import { rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

test('the demo merges two tickets after a question, a red CI run and a line comment', async ({
  annotate,
}) => {
  await annotate('five rounds of real runs');
  const { stdout } = await promisify(execFile)(process.execPath, [
    join(import.meta.dirname, 'main.ts'),
  ]);
  rmSync(dirname(/Repository: (.*)/.exec(stdout)[1]), {
    recursive: true,
    force: true,
    maxRetries: 10,
  });
  expect(stdout).toMatch(/ticket 2: the agent waits for a reply: What should shipping cost\?/);
  expect(stdout).toMatch(/lint failed[^]*Call it subtotal[^]*ticket 1: merged[^]*Success/);
  expect(stdout).toMatch(
    /Result: 2 of 2 tickets merged\. The maintainer gave [2-9] comments and [2-9] approvals\. Red CI runs: [1-9]\.\n$/,
  );
});

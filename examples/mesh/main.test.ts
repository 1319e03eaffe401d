import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../test/support/temporary.ts';

it("the demo begins with a fleet's KPIs, and ends by naming its report", () => {
  const directory = temporaryDirectory('tour');
  const args = [join(import.meta.dirname, 'main.ts'), '280'];
  const stdout = execFileSync(process.execPath, args, {
    env: { ...process.env, TMPDIR: directory },
    encoding: 'utf8',
  });

  expect(stdout).toMatch(/^fleet mesh: 5 operations in 24 h\n.*operations that reached quorum/);
  expect(stdout).toMatch(/D gpu +20, median impedance/);
  expect(stdout).toMatch(/went to gpu-\d+/);
  expect(stdout).toContain('0 open conflicts, and 1 reported');
  expect(stdout).toContain(
    'the conflict of edge-7 (DATA_CONTRADICTION) was resolved by provenance-trace',
  );
  expect(readFileSync(/Open the report: (.+)\n$/.exec(stdout)[1], 'utf8')).toContain(
    'commits were within 50 ms of T',
  );
});

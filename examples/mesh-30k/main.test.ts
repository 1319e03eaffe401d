import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../test/support/temporary.ts';

// How many agents are on time depends on the machine. The result must agree with the mesh's own report in any case.
it('the demo ends by printing the measurements of the mesh', async ({ annotate }) => {
  await annotate('runs a live mesh of 13 sectors');
  const directory = temporaryDirectory('tour');
  const args = [join(import.meta.dirname, 'main.ts'), '3900'];
  const stdout = execFileSync(process.execPath, args, { env: { ...process.env, TMPDIR: directory }, encoding: 'utf8' });
  const [tour, result] = stdout.split('\nResult: ');
  expect(tour).toMatch(/\d+ agents of sector\/12 killed/);
  expect(result).toMatch(/^3,900 synthetic agents/);
  expect(result).toContain(`committed on time: ${/committed on time +([\d.]+ %)/.exec(tour)[1]}`);
  expect(result).toMatch(/latency, p95: .*target <= 1,000 ms: (?:met|missed|not measured)\n$/);
  expect(readFileSync(join(directory, 'skein-mesh-30k.html'), 'utf8')).toContain('sector 7 frozen');
});

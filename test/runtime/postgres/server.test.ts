/** The PostgreSQL fixture itself. */
import { execFileSync } from 'node:child_process';
import { appendFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { hasPostgres, usePostgres } from './server.ts';

const processGroup = (pid) =>
  execFileSync('ps', ['-o', 'pgid=', '-p', String(pid)], { encoding: 'utf8' }).trim();

describe.skipIf(!hasPostgres)("with PostgreSQL, a test's server", () => {
  const server = usePostgres();

  it('is in the process group of the run, so that Ctrl-C stops it', () => {
    const [pid] = readFileSync(join(server().data, 'postmaster.pid'), 'utf8').split('\n');
    expect(processGroup(pid)).toBe(processGroup(process.pid));
  });

  it('reports why it did not start', async () => {
    await server().kill();
    appendFileSync(join(server().data, 'postgresql.conf'), 'no_such_setting = 1\n');
    await expect(server().run()).rejects.toThrow('no_such_setting');
  });
});

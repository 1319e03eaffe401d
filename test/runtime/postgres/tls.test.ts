/** `sslmode` against a real server, with `psql` as the reference. */
import { execFileSync } from 'node:child_process';
import { appendFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { Database } from '../../../src/runtime/postgres/index.ts';
import { hasOpenssl } from '../../cluster/security/certificates.ts';
import { hasPostgres, usePostgres } from './server.ts';

const IS_ENCRYPTED =
  "SELECT CASE WHEN ssl THEN 'tls' ELSE 'plain' END AS how FROM pg_stat_ssl WHERE pid = pg_backend_pid()";
const MODES = ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full'].map(
  (mode) => `sslmode=${mode}`,
);

async function transportOf(url) {
  const database = await Database.open({ url }).catch(() => null);
  if (database === null) return 'refused';
  const [{ how }] = await database.query(IS_ENCRYPTED);
  await database.close();
  return how;
}

describe.skipIf(!hasPostgres || !hasOpenssl)('with PostgreSQL and openssl, sslmode', () => {
  const server = usePostgres(['fsync = off']);
  const urlWith = (query) => `${server().urlOf('postgres')}?${query}`;

  async function expectSameAsPsql(queries) {
    const [found, expected] = [{}, {}];
    for (const query of queries) {
      found[query] = await transportOf(urlWith(query));
      const psql = server().program('psql', urlWith(query), '-XAtc', IS_ENCRYPTED);
      expected[query] = await psql.then(({ stdout }) => stdout.trim()).catch(() => 'refused');
    }
    expect(found).toEqual(expected);
    return found;
  }

  async function restartWith(connectionType) {
    writeFileSync(
      join(server().data, 'pg_hba.conf'),
      `${connectionType} all all 127.0.0.1/32 password\n`,
    );
    await server().kill();
    await server().run();
  }

  it('means what it does for psql, whether the server lacks, offers, requires or refuses TLS', async ({
    annotate,
  }) => {
    await annotate('restarts the server three times');
    expect(await expectSameAsPsql(['', ...MODES])).toMatchObject({
      '': 'plain',
      'sslmode=require': 'refused',
    });
    await expect(Database.open({ url: urlWith('sslmode=require') })).rejects.toThrow(/has no TLS/);

    const { data, user } = server();
    const request =
      'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=db'.split(' ');
    for (const name of ['server', 'other']) {
      execFileSync('openssl', [...request, '-keyout', `${name}.key`, '-out', `${name}.crt`], {
        cwd: data,
        stdio: 'pipe',
        ...user,
      });
    }
    appendFileSync(join(data, 'postgresql.conf'), 'ssl = on\n');
    await restartWith('host');
    const rooted = ['server', 'other'].flatMap((name) =>
      MODES.slice(3).map((mode) => `${mode}&sslrootcert=${data}/${name}.crt`),
    );
    expect(await expectSameAsPsql(['', ...MODES, ...rooted])).toMatchObject({
      '': 'tls',
      'sslmode=require': 'tls',
    });
    for (const query of ['sslmode=no-verify', 'uselibpqcompat=true&sslmode=require']) {
      expect(await transportOf(urlWith(query))).toBe('tls');
    }
    for (const query of ['ssl=true', 'sslmode=require&sslrootcert=system']) {
      expect(await transportOf(urlWith(query))).toBe('refused');
    }

    await restartWith('hostssl');
    expect(await expectSameAsPsql(['', ...MODES])).toMatchObject({ 'sslmode=allow': 'tls' });
    await restartWith('hostnossl');
    expect(await expectSameAsPsql(['', ...MODES])).toMatchObject({ 'sslmode=prefer': 'plain' });
  });
});

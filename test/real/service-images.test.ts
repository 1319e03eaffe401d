/** Private servers have the time zone, collation, users and passwords of CI's images. */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { stringify } from 'yaml';
import { skein } from '../features/runs/process.ts';
import { repository } from '../features/runs/repositories.ts';

const has = (program) => spawnSync(program, ['--version']).status === 0;
const TIMEOUT = { timeout: 300_000 };

/**
 * Runs each line as a step, on a machine in another time zone, and returns those that do not print
 * their expected output.
 */
async function mismatches(name, services, expected) {
  const steps = Object.entries(expected).map(([line, output]) => ({
    run: `${line} 2>&1 | grep -F '${String(output)}'`,
  }));
  const top = repository(name, {
    '.github/workflows/ci.yml': stringify({ on: 'push', jobs: { test: { services, steps } } }),
  });
  writeFileSync(join(top, 'change'), '');
  const { document, out } = await skein(top, ['check', '--evidence=off', '--pass-env=TZ'], {
    TZ: 'Asia/Tokyo',
  }).ended;
  expect(document.verdicts, out).toHaveLength(steps.length);
  return document.verdicts.filter(({ status }) => status !== 'green');
}

it.skipIf(!has('psql'))('with PostgreSQL: it matches its image', TIMEOUT, async () => {
  const services = {
    db: {
      image: 'postgres',
      env: { POSTGRES_USER: 'shop', POSTGRES_PASSWORD: 'secret' },
      ports: ['5432:5432'],
    },
    small: {
      image: 'postgres:alpine',
      env: { POSTGRES_HOST_AUTH_METHOD: 'trust', TZ: 'Europe/Paris' },
      ports: ['5433:5432'],
    },
  };
  const shop = 'psql -XAt postgres://shop:secret@localhost:5432/shop -c';
  const small = 'psql -XAtw postgres://postgres@localhost:5433 -c';
  const first = `"select min(name) from (values ('Banana'), ('apple')) as fruit (name)"`;
  const expected = {
    [`${shop} 'show timezone'`]: 'UTC',
    [`${shop} ${first}`]: 'apple',
    [`${shop.replace('secret', 'wrong')} 'select 1'`]: 'password authentication failed',
    [`${small} 'show timezone'`]: 'Europe/Paris',
    [`${small} ${first}`]: 'Banana',
  };
  expect(await mismatches('postgres', services, expected)).toEqual([]);
});

it.skipIf(!has('redis-server'))(
  'with Redis: it has a password only if its image would',
  TIMEOUT,
  async () => {
    const env = { REDIS_PASSWORD: 'secret' };
    const services = {
      official: { image: 'redis', env, ports: ['7001:6379'] },
      bitnami: { image: 'bitnami/redis', env, ports: ['7002:6379'] },
      command: {
        image: 'redis',
        command: 'redis-server --requirepass other',
        ports: ['7003:6379'],
      },
    };
    const expected = {
      'redis-cli -p 7001 ping': 'PONG',
      'redis-cli -p 7002 ping': 'NOAUTH',
      'redis-cli -p 7002 -a secret ping': 'PONG',
      'redis-cli -p 7003 auth other': 'OK',
    };
    expect(await mismatches('redis', services, expected)).toEqual([]);
  },
);

it.skipIf(!has('mariadb'))('with MariaDB: it matches its image', TIMEOUT, async () => {
  const env = {
    MYSQL_USER: 'shop',
    MYSQL_PASSWORD: 'secret',
    MYSQL_ROOT_PASSWORD: 'top',
    MYSQL_DATABASE: 'shop',
  };
  const client = 'mariadb --no-defaults -h 127.0.0.1 -BN';
  const expected = {
    [`${client} -u shop -psecret shop -e 'select current_user()'`]: 'shop@%',
    [`${client} -u shop -psecret -e 'select @@system_time_zone'`]: 'UTC',
    [`${client} -u shop -psecret -e "select convert_tz('2024-07-01 12:00', 'UTC', 'Europe/Paris')"`]:
      '14:00',
    [`${client} -u root -ptop -e "grant all on *.* to shop@'%'; select concat('by ', current_user())"`]:
      'by root@%',
    [`${client} -u root -e 'select 1'`]: 'Access denied',
  };
  expect(
    await mismatches('mariadb', { db: { image: 'mariadb', env, ports: ['3306:3306'] } }, expected),
  ).toEqual([]);
});

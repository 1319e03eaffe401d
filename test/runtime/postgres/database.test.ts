import { describe, expect, it, onTestFinished } from 'vitest';
import { Database, migrate } from '../../../src/runtime/postgres/index.ts';
import { freePort } from '../nats/server.ts';
import { hasPostgres, PASSWORD, usePostgres } from './server.ts';

async function open(url) {
  const database = await Database.open({ url });
  onTestFinished(() => database.close());
  return database;
}

describe.skipIf(!hasPostgres)('with PostgreSQL, a database', () => {
  const server = usePostgres();

  it('names the cause of a failed connection, without the password', async () => {
    const url = await server().createDatabase();
    for (const [wrong, code, message] of [
      [url.replace(PASSWORD, `${PASSWORD}x`), 'failed', /refused the login/],
      [`${url}x`, 'failed', /no such database/],
      [
        url.replace(/:\d+\//, `:${await freePort()}/`),
        'busy',
        /127\.0\.0\.1:\d+\/test1 cannot be reached/,
      ],
      [url.replace(PASSWORD, `${PASSWORD}/`), 'invalid-option', /percent-encoded/],
      [url.replace(PASSWORD, `${PASSWORD}%ff`), 'invalid-option', /percent-encoded/],
      [url.replace('postgres', 'mysql'), 'invalid-option', /not a valid PostgreSQL URL/],
    ]) {
      const error = await Database.open({ url: wrong }).catch((thrown) => thrown);
      expect(error.code).toEqual(code);
      expect(error.message).toEqual(expect.stringMatching(message));
      expect(error.message).not.toContain(PASSWORD);
    }
  });

  it('distinguishes data that the server rejects from other failures', async () => {
    const database = await open(await server().createDatabase());
    const states = [
      '22021',
      '23505',
      '27000',
      '44000',
      '54000',
      'P0001',
      '42501',
      '40001',
      '53100',
      '57014',
    ];
    const raise = (state) =>
      database
        .query(`DO $$ BEGIN RAISE SQLSTATE '${state}'; END $$`)
        .catch(({ isRefusal }) => isRefusal);
    expect(await Promise.all(states.map(raise))).toEqual(states.map((_, index) => index < 6));
  });

  it('rejects the queries that wait for a connection when it is closed', async () => {
    const database = await Database.open({ url: await server().createDatabase(), connections: 2 });
    const queries = Promise.allSettled([1, 2, 3].map(() => database.query('SELECT 1')));
    await database.close();
    expect((await queries).map(({ status }) => status)).toEqual([
      'rejected',
      'rejected',
      'rejected',
    ]);
  });

  it('uses the server of a list that answers, and connects again after a restart', async () => {
    const database = await open(
      (await server().createDatabase()).replace('@', `@127.0.0.1:${await freePort()},`),
    );
    await server().kill();
    await expect(database.query('SELECT 1')).rejects.toMatchObject({ code: 'busy' });
    await server().run();
    expect(await database.query('SELECT $1::int AS n', [7])).toEqual([{ n: 7 }]);
  });

  it('applies each migration once when nodes start together, rolls back a failed one, and refuses newer tables', async () => {
    const database = await open(await server().createDatabase());
    const steps = ['CREATE TABLE skein.thing (n integer)', 'INSERT INTO skein.thing VALUES (1)'];
    await Promise.all([1, 2, 3].map(() => migrate(database, 'things', steps)));
    await expect(migrate(database, 'things', [...steps, steps[1], 'nonsense'])).rejects.toThrow(
      /syntax error/,
    );
    expect(await database.query('SELECT n FROM skein.thing')).toEqual([{ n: 1 }]);
    await expect(migrate(database, 'things', steps.slice(0, 1))).rejects.toThrow(
      /version 2.*use a newer Skein/,
    );
  });
});

import { expect, it } from 'vitest';
import { parseAddress } from './address.ts';

const SPECIAL = ['@', '/', '?', '#', ':', ',', '&', '=', ''];

it('takes no part of an unencoded password for the host, the port or the database', () => {
  const outcomes = new Set();
  for (const first of ['sec', '4711']) {
    for (const a of SPECIAL) {
      for (const b of SPECIAL) {
        for (const c of SPECIAL) {
          const url = `postgres://user:${first}${a}sec${b}sec${c}sec@db:6432/app`;
          try {
            const [{ name, urls }, ...others] = parseAddress(url).servers;
            outcomes.add([name, new URL(urls[0]).host, others.length].join(' '));
          } catch (error) {
            expect(error.message).not.toMatch(/sec|4711/);
            outcomes.add(error.code);
          }
        }
      }
    }
  }
  expect([...outcomes].toSorted((a, b) => a.localeCompare(b))).toEqual([
    'db:6432/app db:6432 0',
    'invalid-option',
  ]);
});

it.each([
  'postgres://db/app&password=secret',
  'postgres://db/app?user=me?password=secret',
  'postgres://user:secret/app',
  'postgres://db/app?skein_schema=secret";',
  'postgres://db/app?skein_schema=pg_secret',
  'postgres://db/app?skein_pool_size=secret',
  'postgres://db/app?skein_pool_size=1',
])('refuses the PostgreSQL address %s without repeating it in the error', (url) => {
  const message = expect.not.stringContaining('secret');
  expect(() => parseAddress(url)).toThrow(
    expect.objectContaining({ code: 'invalid-option', message }),
  );
});

it.each([
  ['postgres://db/app?user=me@server&password=a@b', 'db:5432/app'],
  ['postgresql://me:a%40%2F%3F%23@[::1]:6432/app', '[::1]:6432/app'],
  ['postgres:///app?host=/run/postgresql', '/run/postgresql:5432/app'],
  ['postgres://db/app?schema=public', 'db:5432/app'],
  ['postgres://db/app?skein_schema=Team-1', 'db:5432/app (schema Team-1)'],
])('parses the PostgreSQL address %s as %s', (url, name) => {
  expect(parseAddress(url).servers).toMatchObject([{ name }]);
});

import { expect, test } from 'vitest';
import { childProxyVariables, chooseProxy } from './variables.ts';

const choose = (url: string, env: Record<string, string>) =>
  chooseProxy(new URL(url), env)?.url.host ?? null;

test("chooses HTTPS_PROXY or HTTP_PROXY by the URL's scheme, and prefers the lower-case variable", () => {
  const env = {
    https_proxy: 'a:1',
    HTTPS_PROXY: 'b:1',
    http_proxy: '',
    HTTP_PROXY: ' http://c:1/ ',
  };
  expect(choose('https://x.invalid', env)).toBe('a:1');
  expect(choose('http://x.invalid', env)).toBe('c:1');
  expect(choose('https://x.invalid', { HTTP_PROXY: 'c:1' })).toBe('c:1');
  expect(choose('http://x.invalid', { HTTPS_PROXY: 'b:1' })).toBeNull();
});

test.each([
  'localhost',
  'LOCALHOST.',
  'app.localhost',
  '127.9.9.9',
  '[::1]',
  '[::ffff:127.0.0.1]',
  '0.0.0.0',
])('%s is never proxied', (host) =>
  expect(choose(`https://${host}:8`, { HTTPS_PROXY: 'socks5://a' })).toBeNull(),
);

test.each([
  ['corp.invalid', 'git.corp.invalid', 'mycorp.invalid'],
  ['a, .CORP.invalid', 'corp.invalid', '127.0.0.1.invalid'],
  ['*.corp.invalid:443', 'git.corp.invalid', 'git.corp.invalid:8443'],
  ['192.0.2.0/25 192.0.2.0/99', '192.0.2.7', '192.0.2.200'],
  ['2001:db8::1', '[2001:db8::1]', '[2001:db8::2]'],
  ['[2001:db8::1]:8', '[2001:db8::1]:8', '[2001:db8::1]'],
])('NO_PROXY=%s exempts %s, but not %s', (list, exempt, other) => {
  for (const name of ['no_proxy', 'NO_PROXY']) {
    expect(
      [exempt, other].map((host) =>
        choose(`https://${host}`, { HTTPS_PROXY: 'a:1', [name]: list }),
      ),
    ).toEqual([null, 'a:1']);
  }
});

test.each([
  'http://me:secret@',
  'socks5://me:secret@a',
  'me:secret@a:port',
  'http://me:12/secret@a',
  'http://me:p@secret#@a',
])(
  'the error for the invalid proxy URL %s names the environment variable and not the password',
  (value) =>
    expect(() => choose('https://x.invalid', { HTTPS_PROXY: value })).toThrow(
      /^HTTPS_PROXY is not(?!.*secret)/,
    ),
);

test('child processes get both NO_PROXY lists plus loopback, or just an asterisk', () => {
  const list = 'a,b,localhost,127.0.0.1,::1';
  expect(childProxyVariables({ no_proxy: 'a', NO_PROXY: 'b', HTTP_PROXY: 'c' })).toEqual({
    no_proxy: list,
    NO_PROXY: list,
    http_proxy: 'c',
  });
  expect(childProxyVariables({ no_proxy: 'a', NO_PROXY: '*' }).no_proxy).toBe('*');
});

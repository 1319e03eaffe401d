import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { temporaryDirectory } from '../../test/support/temporary.ts';
import { locateHome } from './home-location.ts';

const root = temporaryDirectory('home');
for (const path of [
  'app/.skein',
  'app/src/deep',
  'app/repo/.git',
  'app/repo/src',
  'state',
  'empty',
]) {
  mkdirSync(join(root, path), { recursive: true });
}
writeFileSync(join(root, 'state/halt.db'), '');
const find = (cwd, more = {}) => {
  const found = locateHome({ cwd: join(root, cwd), env: {}, ...more });
  return found.ok
    ? found.value.slice(root.length + 1)
    : `${found.problem.what}; ${found.problem.next}`;
};

test('finds the state directory from --home, then SKEIN_HOME, then the nearest .skein within the repository', () => {
  expect(find('app', { home: '../state', env: { SKEIN_HOME: '.skein' } })).toBe('state');
  expect(find('app', { env: { SKEIN_HOME: '../state' } })).toBe('state');
  expect(find('app/src/deep', { env: { SKEIN_HOME: '' } })).toBe('app/.skein');
  expect(find('app/repo/src')).toBe('app/repo/.skein');
});

test('refuses a --home or SKEIN_HOME that is not a state directory, unless the command may create one', () => {
  expect(find('.', { home: 'stat' })).toMatch(/stat \(from --home\) does not exist/);
  expect(find('.', { env: { SKEIN_HOME: 'empty' } })).toMatch(
    /from SKEIN_HOME\) is not a state directory/,
  );
  expect(find('.', { home: 'app' })).toMatch(/not a state directory.*; --home .*app\/\.skein$/);
  expect(find('.', { home: 'state/halt.db', create: true })).toMatch(/is not a directory/);
  expect(find('.', { home: 'new', create: true })).toBe('new');
});

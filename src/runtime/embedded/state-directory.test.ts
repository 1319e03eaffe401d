import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../../test/support/temporary.ts';
import { createStateDirectory } from './state-directory.ts';

it('a state directory gets a .gitignore even if it already exists, but a foreign directory does not', () => {
  const top = temporaryDirectory('home');
  mkdirSync(join(top, 'old', '.skein'), { recursive: true });
  for (const home of ['new/.skein', 'elsewhere', 'old/.skein']) {
    createStateDirectory(join(top, home));
    createStateDirectory(join(top, home));
    expect(readFileSync(join(top, home, '.gitignore'), 'utf8')).toBe('*\n');
  }
  createStateDirectory(top);
  expect(existsSync(join(top, '.gitignore'))).toBe(false);
});

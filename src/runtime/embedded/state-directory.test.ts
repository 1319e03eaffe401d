import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { createStateDirectory } from './state-directory.ts';

it('a state directory gets a .gitignore even if it already exists, but a foreign directory does not', () => {
  const top = mkdtempSync(join(tmpdir(), 'skein-home-'));
  mkdirSync(join(top, 'old', '.skein'), { recursive: true });
  for (const home of ['new/.skein', 'elsewhere', 'old/.skein']) {
    createStateDirectory(join(top, home));
    createStateDirectory(join(top, home));
    expect(readFileSync(join(top, home, '.gitignore'), 'utf8')).toBe('*\n');
  }
  createStateDirectory(top);
  expect(existsSync(join(top, '.gitignore'))).toBe(false);
  rmSync(top, { recursive: true });
});

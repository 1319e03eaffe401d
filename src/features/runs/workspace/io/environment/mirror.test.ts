import {
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../../../test/support/temporary.ts';
import { mirror } from './mirror.ts';

const RULES = {
  link: () => 'adapted',
  skips: (path) => path === 'cache',
  launchers: (directory) => (directory === 'bin' ? (text) => `adapted ${text}` : null),
};

function packages() {
  const top = temporaryDirectory('mirror');
  for (const name of ['bin', 'cache', 'lib']) {
    mkdirSync(join(top, 'from', name), { recursive: true });
    writeFileSync(join(top, 'from', name, 'file'), name);
  }
  symlinkSync('lib', join(top, 'from/link'));
  return { top, from: join(top, 'from'), to: join(top, 'to') };
}

it('keeps the files that the clone command made, applies the rules to the rest, and later repairs them', async () => {
  const { top, from, to } = packages();
  const clone = ['/bin/sh', '-c', `cp -p -R "$0" "$1" && ln "$1/lib/file" ${top}/cloned`];
  const known = await mirror(from, to, {}, RULES, clone);
  expect(statSync(join(to, 'lib/file')).ino).toBe(statSync(join(top, 'cloned')).ino);
  expect(readdirSync(to)).toEqual(['bin', 'lib', 'link']);
  expect(readFileSync(join(to, 'bin/file'), 'utf8')).toBe('adapted bin');
  expect(readlinkSync(join(to, 'link'))).toBe('adapted');

  writeFileSync(join(to, 'lib/file'), 'LIB');
  await mirror(from, to, known, RULES, clone);
  expect(readFileSync(join(to, 'lib/file'), 'utf8')).toBe('lib');
});

it('copies every file if the clone command fails halfway', async () => {
  const { from, to } = packages();
  await mirror(from, to, {}, RULES, [
    '/bin/sh',
    '-c',
    'mkdir "$1/lib"; printf l >"$1/lib/file"; exit 1',
  ]);
  expect(readFileSync(join(to, 'lib/file'), 'utf8')).toBe('lib');
});

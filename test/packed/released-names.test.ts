/** Catches a released name that was deleted from both the source and the list. */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { expect, it } from 'vitest';
import { NAMES_FILE, readNames } from '../../tools/public-names/list.ts';
import { RELEASES } from '../releases.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const RELEASE = Object.values(RELEASES).at(-1);
const hasRelease = spawnSync('git', ['cat-file', '-e', RELEASE]).status === 0;

it.skipIf(!hasRelease)('lists every public name of the latest release in the git history', () => {
  const release = temporaryDirectory('release');
  execFileSync('sh', ['-c', `git archive ${RELEASE} src schema tools package.json | tar -x -C "$0"`, release]);
  symlinkSync(resolve('node_modules'), join(release, 'node_modules'));
  // A release that has the generator keeps its own, which fits its layout.
  for (const path of ['tools/public-names', 'tools/public-names.ts']) {
    cpSync(path, join(release, path), { recursive: true, force: false });
  }
  const list = join(release, NAMES_FILE);
  mkdirSync(dirname(list), { recursive: true });
  writeFileSync(list, '');

  execFileSync(process.execPath, ['--conditions=skein-source', 'tools/public-names.ts'], { cwd: release });

  const released = new Set(readNames(list));
  expect(released).toContain('command run');
  expect([...released.difference(new Set(readNames(NAMES_FILE)))]).toEqual([]);
});

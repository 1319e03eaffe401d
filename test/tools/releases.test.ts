/** What makes CI run the upgrade tests against the latest release. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { allowedSkips, reasonFor } from '../../tools/test/allowed-skips.ts';
import { findOwner } from '../../tools/test/capabilities.ts';
import { listTestFiles } from '../../tools/test/tiers.ts';
import { RELEASES } from '../releases.ts';

it('lists the commit of every release in the changelog', () => {
  const versions = readFileSync('CHANGELOG.md', 'utf8').match(/(?<=^## )\S+/gm);
  // The first section is unreleased, or is that of a release's own commit, which cannot list itself.
  expect(Object.keys(RELEASES)).toEqual(versions.slice(1).toReversed());
});

it('builds the release for each capability whose tests need it', () => {
  const files = listTestFiles().filter(
    (file) => !import.meta.filename.endsWith(file) && readFileSync(file, 'utf8').includes('with SKEIN_TEST_RELEASED'),
  );
  const listed = execFileSync('bash', ['-c', 'source .ci/tools.sh; echo "${need_release[*]}"'], { encoding: 'utf8' });
  expect(new Set(listed.trim().split(' '))).toEqual(new Set(files.map(findOwner)));
});

it.for(['with SKEIN_TEST_RELEASED', 'from the git history'])(
  'an upgrade test named "%s" may never be skipped, even if its suite is on the list of allowed skips',
  (name) => {
    expect(reasonFor(`with NATS > upgrades ${name}`, allowedSkips('with NATS # nats-server on PATH'))).toBeNull();
  },
);

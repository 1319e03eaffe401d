/** What makes CI run the rolling upgrade from the latest release. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { allowedSkips, reasonFor } from '../../tools/test/allowed-skips.ts';
import { findOwner } from '../../tools/test/capabilities.ts';
import { listTestFiles } from '../../tools/test/tiers.ts';
import { RELEASES } from '../releases.ts';

it('lists the commit of every release in the changelog', () => {
  const versions = readFileSync('CHANGELOG.md', 'utf8').match(/(?<=^## )\S+/gm);
  // The first section is unreleased, or is that of a release's own commit, which cannot list
  // itself.
  expect(Object.keys(RELEASES)).toEqual(versions.slice(1).toReversed());
});

it('needs the release only in tests for which CI builds it', () => {
  const files = listTestFiles().filter(
    (file) =>
      !import.meta.filename.endsWith(file) &&
      readFileSync(file, 'utf8').includes('with SKEIN_TEST_RELEASED'),
  );
  expect(files.map(findOwner)).toEqual(['cluster', 'cluster']);
});

it('never allows a skip of that test, even if its suite is on the list of allowed skips', () => {
  expect(
    reasonFor(
      'with NATS > upgrades with SKEIN_TEST_RELEASED',
      allowedSkips('with NATS # nats-server on PATH'),
    ),
  ).toBeNull();
});

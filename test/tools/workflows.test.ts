/** `.ci/run`, its tiers, and the GitHub Actions workflows that call it. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { matchesGlob } from 'node:path';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { CAPABILITIES, findOwner } from '../../tools/test/capabilities.ts';
import {
  INTEROP_ONLY,
  isInInteropTier,
  ISOLATED,
  listTestFiles,
  LONG,
  MEDIUM,
  SEEDED,
  SLOW,
} from '../../tools/test/tiers.ts';

const run = (command: string, ...args: string[]) => spawnSync(command, args, { encoding: 'utf8' });

it.skipIf(run('actionlint', '-version').status !== 0)(
  'the workflows are valid (needs actionlint)',
  () => {
    expect(run('actionlint')).toMatchObject({ status: 0, stdout: '' });
  },
);

it('the nightly workflow runs every capability', () => {
  const { jobs } = parse(readFileSync('.github/workflows/full.yml', 'utf8'));
  expect(jobs.full.strategy.matrix.capability.toSorted()).toEqual(CAPABILITIES.toSorted());
});

it('every capability has tests in interop, because the nightly workflow asks for them', async ({
  annotate,
}) => {
  await annotate('it reads every test file');
  const owners = new Set(listTestFiles().filter(isInInteropTier).map(findOwner));
  expect(owners).toEqual(new Set(CAPABILITIES));
});

it('.ci/run refuses an unknown capability, and lists the known ones', () => {
  const { status, stderr } = run('bash', '.ci/run', 'full', 'core', 'meshes');
  expect(status).toBe(2);
  expect(stderr).toEqual(expect.stringContaining('"meshes" is not a capability'));
  expect(stderr.trim().split('among: ')[1].split(' ').toSorted()).toEqual(CAPABILITIES.toSorted());
});

it.for(['gate', ...CAPABILITIES])('.ci/run can install every tool of %s', (name) => {
  const script = `source .ci/tools.sh; needed=$(tools_for ${name}) || exit 1
    for tool in $needed; do debian_command "$tool" > /dev/null || declare -F "install_$tool" > /dev/null || echo "$tool"; done`;
  expect(run('bash', '-c', script)).toMatchObject({ status: 0, stdout: '' });
});

it('every file that a tier lists exists', () => {
  const expand = (glob: string): string[] => {
    const [braces, choices] = /\{([^{}]*)\}/.exec(glob) ?? [];
    return choices === undefined
      ? [glob]
      : choices.split(',').flatMap((choice) => expand(glob.replace(braces, choice)));
  };
  const files = listTestFiles();
  const exists = (glob: string) =>
    glob.includes('*') ? files.some((file) => matchesGlob(file, glob)) : files.includes(glob);
  expect(
    [...MEDIUM, ...SLOW, ...LONG, ...ISOLATED, ...SEEDED, ...INTEROP_ONLY]
      .flatMap(expand)
      .filter((glob) => !exists(glob)),
  ).toEqual([]);
});

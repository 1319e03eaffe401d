/** The examples of the memory reference, as a reader runs them. */
import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = [
  'memory-usage.md',
  'memory-sync.md#resolve-conflicts',
  'memory-sync.md#share-with-other-agents',
  'memory-privacy.md#encrypt',
].flatMap((section) => blocksOf(`docs/reference/${section}`));
const shell = (containing) => blockOf(page, { language: 'sh', containing });

async function succeeds(project, example, options) {
  const { code, stdout, stderr } = await project.run(example, options);
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}

it('learns, recalls, syncs with a clone and resolves the conflict on both', async () => {
  const project = scratchProject({ git: true });
  await succeeds(
    project,
    "skein memory learn 'the build needs node 24' --tag build --fact 'node version = 24'",
  );
  expect(await succeeds(project, 'skein memory recall node build')).toMatch(
    /skein\.memory-recalled\.v1[^]*the build needs node 24/,
  );
  await succeeds(project, shell('git clone'));
  const conflicts = async (cwd) =>
    JSON.parse(await succeeds(project, 'skein memory conflicts', { cwd })).conflicts;
  const open = await conflicts('../other-clone');
  expect(open).toMatchObject([{ about: 'node version is', sides: [{}, {}] }]);
  await succeeds(project, shell('memory resolve'), { env: { CONFLICT: open[0].id.slice(0, 8) } });
  expect(await conflicts('../other-clone')).toEqual([]);
});

it.each([
  [
    'remember.ts',
    /^\[ 'the staging database is reset on Mondays' \]\nKnown\n- the staging database/,
  ],
  ['merge.ts', /^\[ 'the build needs node 24' \]\n$/],
  ['team.ts', /^the cache is cold after a deploy\n$/],
])('the documented example %s recalls the fact that it stored', async (file, expected) => {
  expect(await succeeds(scratchProject(), blockOf(page, { file }))).toMatch(expected);
});

it('imports notes and moves them to another state directory', async () => {
  const project = scratchProject({ git: true });
  await succeeds(
    project,
    "mkdir notes; echo '- use tabs' > CLAUDE.md; echo 'It leaves at noon.' > notes/Ferry.md",
  );
  await succeeds(project, shell('memory import CLAUDE.md'));
  const exported = await succeeds(project, 'skein memory export --home ../elsewhere');
  const lines = exported.trim().split('\n');
  expect(lines.map((line) => JSON.parse(line).text).toSorted()).toEqual([
    'Ferry: It leaves at noon.',
    'use tabs',
  ]);
});

it('encrypts at rest and changes the passphrase', async () => {
  const project = scratchProject();
  await succeeds(project, shell('memory rekey'));
  const recall = (key) =>
    project.run('skein memory recall vault --home ../private', { env: { SKEIN_MEMORY_KEY: key } });
  expect((await recall('second passphrase')).stdout).toContain('room 12');
  expect((await recall('first passphrase')).code).not.toBe(0);
  expect((await recall('')).stdout).toContain('is encrypted: set SKEIN_MEMORY_KEY');
});

it('passes an encrypted scope through a relay that cannot read it', async () => {
  const project = scratchProject({ git: true });
  const [, scope] = /"scope": "(collective\/team~\w+)"/.exec(
    await succeeds(project, shell('memory encrypt')),
  );
  expect(await succeeds(project, 'skein memory recall launch --home ../desktop')).toContain(
    '3 March',
  );
  const { scopes } = JSON.parse(await succeeds(project, 'skein memory scopes --home ../relay'));
  expect(scopes).toContainEqual(
    expect.objectContaining({ name: scope, sealed: true, readable: false }),
  );
});

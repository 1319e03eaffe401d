import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { BaseSettings } from '../../../src/operations/watch/base-settings.ts';
import { git, repository } from '../../features/runs/repositories.ts';

const naming = (person) => `watch: { people: [${person}] }\n`;

function commit(directory, text) {
  writeFileSync(join(directory, 'skein.yaml'), text);
  git(directory, 'commit', '-qam', 'Change the settings');
}

function site() {
  const origin = repository('settings', { 'skein.yaml': naming('first') });
  const clone = join(origin, '../clone');
  git(origin, 'clone', '-q', '.', clone);
  const lines = [];
  const open = (person = 'first') =>
    BaseSettings.open({
      repository: clone,
      sources: { base: 'main', remote: 'origin' },
      accepted: parse(naming(person)),
      dailyDefaultUsd: 20,
      resolve: async (file) => ({ people: file.watch.people, turn: {}, run: {} }),
      log: (_level, line) => lines.push(line),
    });
  return { origin, clone, lines, open };
}

it('an invalid or missing skein.yaml on the base branch pauses work and keeps the last valid settings, also after a restart', async () => {
  const { origin, open, lines } = site();
  commit(origin, naming('second'));
  commit(origin, 'chekcs: []\n');
  const settings = await open();
  expect(settings.current).toMatchObject({
    people: ['second'],
    turn: { error: expect.stringContaining('chekcs') },
  });
  git(origin, 'rm', '-q', 'skein.yaml');
  git(origin, 'commit', '-qm', 'Remove the settings');
  expect((await settings.refresh()).turn.error).toBe('main has no skein.yaml');
  git(origin, 'reset', '-q', '--hard', 'HEAD~2');
  expect((await settings.refresh()).turn.error).toBeUndefined();
  expect(lines.at(-1)).toContain('valid again');
});

it.for([
  ['uncommitted changes', (clone) => writeFileSync(join(clone, 'skein.yaml'), naming('local'))],
  ['commits that main lacks', (clone) => commit(clone, naming('local'))],
])('a local settings file with %s overrides that of the base branch', async ([reason, edit]) => {
  const { origin, clone, open, lines } = site();
  edit(clone);
  commit(origin, naming('second'));
  expect((await (await open('local')).refresh()).people).toEqual(['local']);
  expect(lines).toEqual([expect.stringContaining(reason)]);
});

it("refuses settings that come from a ticket's branch, even if that branch is checked out under another name", async () => {
  const { clone, open } = site();
  git(clone, 'switch', '-qc', 'review');
  commit(clone, naming('agent'));
  git(clone, 'push', '-q', 'origin', 'HEAD:skein/ticket-1');
  await expect(open('agent')).rejects.toThrow('comes from origin/skein/ticket-1');
});

it("an old settings file from the base is not mistaken for a ticket's edit, even without a ref for the base", async () => {
  const { origin, clone, open } = site();
  git(clone, 'push', '-q', 'origin', 'HEAD:skein/ticket-1');
  git(clone, 'update-ref', '-d', 'refs/remotes/origin/main');
  commit(origin, naming('second'));
  expect((await open()).current.people).toEqual(['second']);
});

it('while the git remote is down, a running service keeps the settings it last fetched, and a new one reports an error', async () => {
  const { origin, open } = site();
  commit(origin, naming('second'));
  const running = await open();
  renameSync(origin, `${origin}-down`);
  expect((await running.latest()).people).toEqual(['second']);
  await expect(running.refresh()).rejects.toThrow('ls-remote');
  await expect((await open()).latest()).rejects.toThrow('ls-remote');
});

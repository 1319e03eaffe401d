/** `skein pr RUN TASK` on a real Gitea. */
import { expect, it, vi } from 'vitest';
import { commit, project } from '../features/runs/moving-main.ts';
import { runInProcess } from '../features/runs/process.ts';
import { git } from '../features/runs/repositories.ts';
import { hasGitea, sharedGitea } from './gitea.ts';

it.skipIf(!hasGitea)(
  'with Gitea, stacked pull requests are updated after a conflict, a squash merge and a later reply',
  { timeout: 300_000 },
  async () => {
    const gitea = await sharedGitea();
    const owner = await gitea.user('stacker');
    const hosted = await gitea.repository(owner, 'shop', { isEmpty: true, isPrivate: true });
    const { top, run, typed, reply, calls } = project('pr-gitea', {
      notes: 'one\n',
      'skein.yaml': 'forge: gitea\n',
    });
    const remote = hosted.remoteUrlAs(owner);
    git(top, 'remote', 'add', 'origin', hosted.remoteUrl);
    git(top, 'push', '-q', remote, 'main');
    await run({ a: 'echo a >> notes; echo a > a', 'b, needs: a': 'echo b >> a' });
    const pull = (number) => owner.api('GET', `${hosted.path}/pulls/${number}`);
    const squash = (number) =>
      vi.waitFor(
        () =>
          owner.api('POST', `${hosted.path}/pulls/${number}/merge`, {
            Do: 'squash',
            MergeMessageField: 'Reworded',
          }),
        { timeout: 60_000, interval: 200 }, // Gitea refuses while it checks for conflicts
      );
    try {
      vi.stubEnv('SKEIN_FORGE_TOKEN', 'wrong');
      expect(await typed('pr', '1', 'b')).toMatchObject({ code: 4 });
      vi.stubEnv('SKEIN_FORGE_TOKEN', owner.token);
      expect(await typed('pr', '1', 'b')).toMatchObject({
        code: 0,
        pullRequests: [{ base: 'main' }, { base: 'skein/1-a' }],
      });
      await hosted.edit(owner, 2, { body: `${(await pull(2)).body}\n\nMine` });

      commit(top, { notes: 'one\nmain\n' });
      git(top, 'push', '-q', remote, 'main');
      calls();
      expect(await typed('pr', '1', 'a')).toMatchObject({ code: 0, updated: true });
      await squash(1);
      expect(await typed('pr', '--each')).toMatchObject({
        code: 0,
        pullRequests: [{ published: false }, { updated: true }],
      });
      expect(await pull(2)).toMatchObject({
        base: { ref: 'main' },
        body: expect.stringMatching(/Cost: [^]*Mine$/),
      });
      expect(git(top, 'diff', '--name-only', 'origin/main...origin/skein/1-b')).toBe('a');
      await squash(2);

      await reply('b', 'echo again >> a');
      expect(await typed('pr', '1', 'b')).toMatchObject({
        code: 0,
        url: expect.stringMatching(/\/3$/),
        base: 'main',
      });
      await squash(3);
      git(top, 'pull', '-q', '--ff-only', remote, 'main');
      expect(git(top, 'diff', 'skein/1')).toBe('');
      expect(git(top, 'show', 'HEAD:notes')).toBe('one\na\nmain');
      expect(calls()).toEqual(['merge', 'reply']);
    } finally {
      vi.unstubAllEnvs();
    }
  },
);

it.skipIf(!hasGitea)(
  'with Gitea, rerunning a task list skips the tasks of open and squash-merged pull requests, in any clone',
  { timeout: 300_000 },
  async () => {
    const gitea = await sharedGitea();
    const owner = await gitea.user('rerunner');
    const hosted = await gitea.repository(owner, 'shop', { isEmpty: true, isPrivate: true });
    const list = '- [ ] Task a (id: a)\n  DO a\n- [ ] Task b (id: b)\n  DO b\n';
    const { top, outside, script, typed } = project('pr-again', {
      'tasks.md': list,
      'skein.yaml': 'forge: gitea\n',
    });
    const [remote, clone] = [hosted.remoteUrlAs(owner), `${outside}/clone`];
    git(top, 'remote', 'add', 'origin', hosted.remoteUrl);
    git(top, 'push', '-q', remote, 'main');
    git(outside, 'clone', '-q', remote, clone);
    for (const id of ['a', 'b']) script(id, `echo ${id} > ${id}`);
    await typed(
      'run',
      'tasks.md',
      '--agent',
      `sh ${outside}/agent.sh`,
      '--no-sandbox',
      '--check',
      'true',
    );
    const plan = async (cwd) =>
      JSON.parse((await runInProcess(cwd, ['plan', 'tasks.md', '--agent', 'sh:true'])).stdout);
    const skipped = async (cwd) =>
      (await plan(cwd)).skipped?.map(({ id, reason }) => `${id} ${reason}`);
    try {
      vi.stubEnv('SKEIN_FORGE_TOKEN', owner.token);
      git(clone, 'remote', 'set-url', 'origin', hosted.remoteUrl);
      await typed('pr', '1', 'a', 'b');
      for (const cwd of [top, clone]) {
        expect(await skipped(cwd)).toEqual(['a pull-request-open', 'b pull-request-open']);
      }

      vi.stubEnv('SKEIN_FORGE_TOKEN', 'wrong');
      expect(await skipped(top)).toEqual(['a pull-request-unknown', 'b pull-request-unknown']);
      expect((await plan(clone)).notes.join()).toContain(
        'open pull requests could not be searched',
      );

      vi.stubEnv('SKEIN_FORGE_TOKEN', owner.token);
      await vi.waitFor(
        () =>
          owner.api('POST', `${hosted.path}/pulls/1/merge`, {
            Do: 'squash',
            MergeMessageField: 'Reworded',
          }),
        {
          timeout: 60_000,
          interval: 200,
        },
      );
      await owner.api('PATCH', `${hosted.path}/pulls/2`, { state: 'closed' });
      expect(await skipped(top)).toEqual(['a pull-request-merged']);
      git(top, 'pull', '-q', '--ff-only', remote, 'main');
      git(outside, 'clone', '-q', remote, `${outside}/fresh`);
      for (const cwd of [top, `${outside}/fresh`]) expect(await skipped(cwd)).toEqual(['a landed']);
    } finally {
      vi.unstubAllEnvs();
    }
  },
);

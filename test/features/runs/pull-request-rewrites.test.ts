/**
 * `skein pr` after people have force-pushed or retargeted, with real git and a stand-in for `gh`.
 */
import { execSync } from 'node:child_process';
import { afterEach, expect, it, vi } from 'vitest';
import { hostedProject } from './hosted.ts';
import { git } from './repositories.ts';

const TIMEOUT = { timeout: 240_000 };
const REMOVE_DATA = ['rm -q data', 'commit -q --amend --no-edit'];
const REFUSED = { code: 1, what: expect.stringContaining('was force-pushed') };

afterEach(() => void vi.unstubAllEnvs());

it(
  'skein pr never restores commits that a force push removed, and suggests commands that push only the new work',
  TIMEOUT,
  async () => {
    const { top, origin, run, typed, reply, forcePush, calls, edit } = hostedProject(
      'pr-force',
      {},
    );
    await run({ m: 'echo > code; echo > data' });
    await typed('pr');
    const amended = forcePush('skein/1', ...REMOVE_DATA);
    expect(await typed('pr')).toMatchObject({ code: 0, updated: true });
    await reply('m', 'echo > more');
    calls();
    const refused = await typed('pr');
    expect(refused).toMatchObject(REFUSED);
    expect(git(origin, 'rev-parse', 'skein/1')).toBe(amended);
    expect(calls()).toEqual([]);
    execSync(
      refused.next
        .replace(/^.*?: /, '')
        .replace('git cherry', 'git -c user.name=T -c user.email=t@t cherry'),
      {
        cwd: top,
        stdio: 'ignore',
      },
    );
    expect(await typed('pr')).toMatchObject({ code: 0 });
    expect(git(origin, 'diff', '--name-only', 'main', 'skein/1')).toBe('code\nmore');

    // A plain push would succeed now. Deleting the branch afterwards changes nothing.
    const rewound = forcePush('skein/1', 'reset -q --hard origin/main');
    for (const flags of [[], ['--no-resolve']]) {
      expect(await typed('pr', ...flags)).toMatchObject(REFUSED);
    }
    edit(0, { state: 'CLOSED', headRefOid: rewound });
    git(origin, 'branch', '-D', 'skein/1');
    expect(await typed('pr')).toMatchObject(REFUSED);
    expect(git(origin, 'branch', '--list', 'skein/*')).toBe('');
  },
);

it(
  'skein pr does not overwrite a remote branch that was reset after a manual push or during a merge',
  TIMEOUT,
  async () => {
    const { top, origin, run, typed, push, script, forcePush } = hostedProject('pr-rewind', {
      notes: 'one\n',
    });
    await run({ m: 'echo task >> notes' });
    const main = git(origin, 'rev-parse', 'main');
    git(top, 'push', '-q', 'origin', 'skein/1');
    forcePush('skein/1', 'reset -q --hard HEAD~');
    expect(await typed('pr')).toMatchObject(REFUSED);

    git(top, 'push', '-q', 'origin', 'skein/1');
    push('main', { notes: 'one\nmain\n' });
    script(
      'merge',
      `printf 'one\\ntask\\nmain\\n' > notes; git --git-dir ${origin} update-ref refs/heads/skein/1 ${main}`,
    );
    expect(await typed('pr')).toMatchObject({
      code: 4,
      details: [expect.stringContaining('stale info')],
    });
    expect(git(origin, 'rev-parse', 'skein/1')).toBe(main);
  },
);

it(
  'skein pr --each builds on an amended task branch, and never restores removed commits, even via a stacked branch',
  TIMEOUT,
  async () => {
    const { origin, run, typed, reply, forcePush, calls } = hostedProject('pr-force-each', {});
    await run({ a: 'echo > a; echo a > data', 'b, needs: a': 'echo > b' });
    await typed('pr', '--each');
    forcePush('skein/1-a', ...REMOVE_DATA);
    await reply('a', 'echo > more');
    expect((await typed('pr', '--each')).pullRequests).toMatchObject([
      { updated: true },
      {
        why: expect.stringContaining(
          'skein/1-b would contain commits that a force push removed from skein/1-a',
        ),
      },
    ]);
    forcePush('skein/1-b', 'rebase -q --onto origin/skein/1-a HEAD~');
    expect(await typed('pr', '--each')).toMatchObject({ code: 0 });
    expect(git(origin, 'diff', '--name-only', 'main', 'skein/1-b')).toBe('a\nb\nmore');

    const rewound = forcePush('skein/1-b', 'reset -q --hard HEAD~');
    expect(await typed('pr', '1', 'b')).toMatchObject({ code: 1, why: REFUSED.what });
    expect(git(origin, 'rev-parse', 'skein/1-b')).toBe(rewound);
    await reply('a', 'echo again >> data');
    calls();
    expect(await typed('pr', '1', 'a')).toMatchObject(REFUSED);
    expect(calls()).toEqual([]);
  },
);

it(
  'skein pr keeps a base branch that a user chose, and still retargets stacked pull requests after a merge',
  TIMEOUT,
  async () => {
    const template = {
      '.github/pull_request_template.md': '## Summary\n\n## Checklist\n- [ ] Tested\n',
    };
    const { origin, run, typed, reply, pulls, edit, push, calls } = hostedProject(
      'pr-base',
      template,
    );
    await run({ a: 'echo a > a', 'b, needs: a': 'echo > b', 'c, needs: a': 'echo > c' });
    await typed('pr', '--each');
    await typed('pr');
    const bases = () => pulls().map(({ baseRefName }) => baseRefName);
    expect(bases()).toEqual(['main', 'skein/1-a', 'skein/1-a', 'main']);
    git(origin, 'branch', 'release', 'main');
    for (const at of [0, 3]) {
      edit(at, { baseRefName: 'release', body: pulls()[at].body.replace('[ ]', '[x]') });
    }
    edit(2, { baseRefName: 'main' });
    const main = push('main', { a: 'conflict\n' });
    await reply('a', 'echo > more; echo Added more.');
    calls();
    expect(await typed('pr', '1', 'b')).toMatchObject({ code: 0 });
    expect(await typed('pr')).toMatchObject({ updated: true });
    expect(calls()).toMatchObject([]);
    expect(git(origin, 'branch', '--contains', main, '--list', 'skein/*')).toBe('');
    for (const at of [0, 3]) {
      expect(pulls()[at].body).toMatch(
        /^## Summary[^]*Added more[^]*## Checklist\n- \[x\] Tested$/,
      );
    }

    git(origin, 'branch', '-f', 'main', 'release');
    expect((await typed('pr', '1', 'c')).pullRequests).toMatchObject([
      { base: 'release' },
      { base: 'main' },
    ]);
    git(origin, 'branch', '-f', 'release', 'skein/1-a');
    edit(0, { state: 'MERGED', headRefOid: git(origin, 'rev-parse', 'release') });
    expect(await typed('pr', '--each')).toMatchObject({ code: 0 });
    expect(bases()).toEqual(['release', 'release', 'main', 'release']);
    await typed('pr', '--base', 'main');
    expect(bases()).toEqual(['release', 'release', 'main', 'main']);
  },
);

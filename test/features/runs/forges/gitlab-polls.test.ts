// What a poll of GitLab costs and notices, and how the project's rules and the base's pipelines
// show in a merge request.
import { expect, onTestFinished, test } from 'vitest';
import { openForge } from '../../../../src/features/runs/forges/index.ts';
import { PATH } from './gitlab-project.ts';
import { PREFIX, startGitLab } from './gitlab-server.ts';

const LONG_AGO = { updatedAt: '2020-01-01T00:00:00.000Z' };

/** Blocked tickets, each with a merge request whose pipeline is running. */
async function setUp(count: number) {
  const gitlab = await startGitLab();
  onTestFinished(async () => {
    await gitlab[Symbol.asyncDispose]();
    expect(gitlab.violations).toEqual([]);
  });
  const { project } = gitlab;
  const env = { SKEIN_FORGE_URL: gitlab.url + PREFIX, GITLAB_TOKEN: gitlab.token('bot') };
  const forge = await openForge({ kind: 'gitlab', remoteUrl: `git@git.example:${PATH}.git`, env });
  const tracker = forge.tickets('skein');
  const blocker = project.issue('Ada', 'First', '', []);
  const run = (ref: string, sha: string, status: string, fields = {}) =>
    project.pipeline({ sha, ref, status, ...fields }, [{ name: 'test', status }]);
  const tickets = Array.from({ length: count }, (_, index) => {
    const issue = Object.assign(project.issue('Ada', 'Title', '', ['skein']), LONG_AGO, {
      blockers: [blocker],
    });
    const branch = `skein/${index}`;
    const sha = project.push(branch, { 'file.txt': branch });
    const request = Object.assign(project.mergeRequest('bot', branch, 'main', 'Fix'), LONG_AGO);
    run(branch, sha, 'running');
    return { issue, request };
  });
  const poll = async () => [
    ...(await tracker.versions()).values(),
    ...(await forge.versions('skein/')).values(),
  ];
  return { gitlab, project, forge, blocker, tickets, poll, run };
}

test.for([
  [1, 'paid'],
  [12, 'paid'],
  [3, 'community'],
])(
  'an idle poll of %i tickets takes 18 requests in the %s edition',
  async ([count, edition], { annotate }) => {
    await annotate('a git branch for each ticket');
    const { gitlab, poll } = await setUp(count);
    gitlab.instance.edition = edition;
    await poll();
    const versions = await poll();
    gitlab.requested.length = 0;
    expect(await poll()).toEqual(versions);
    expect(versions.length).toEqual(2 * count);
    expect(gitlab.requested.length).toBe(18);
  },
);

test("a poll notices changes that GitLab's list endpoints omit, such as edited comments, closed blockers and new conflicts", async ({
  annotate,
}) => {
  await annotate('many polls');
  const { project, blocker, tickets, poll, run } = await setUp(2);
  for (const { issue, request } of tickets) {
    for (const item of [issue, request]) project.note('Ada', item, 'Text');
  }
  // Each applies to both tickets, because the rotation would find one.
  const changes = {
    'an edit on the issue': ({ issue }) => project.editNote('Ada', issue.notes[0], 'Edited'),
    'a closed blocker': () => (blocker.state = 'closed'),
    'an edit on the merge request': ({ request }) =>
      project.editNote('Ada', request.notes[0], 'Edited'),
    'a job of a running pipeline': ({ request }) => (request.pipeline.jobs[0].status = 'failed'),
    'an external status': ({ request }) => project.status(request.sha, 'scanner', 'success'),
    'an approval': ({ request }) => project.review('Ada', request, 'APPROVED'),
    'a reset approval': ({ request }) => (request.approvals = []),
    'a request for changes': ({ request }) => project.review('bob', request, 'CHANGES_REQUESTED'),
    'its removal': ({ request }) => request.requesters.clear(),
    'a failure on the base': ({ request }) => run('main', request.baseSha, 'failed'),
    'a required pipeline': () => (project.settings.only_allow_merge_if_pipeline_succeeds = true),
    'the merge method': () => (project.settings.merge_method = 'ff'),
  };
  await poll();
  let before = await poll();
  for (const [name, change] of Object.entries(changes)) {
    tickets.forEach(change);
    const after = await poll();
    expect(after.filter((version) => !before.includes(version)).length, `name ${name}`).toBe(2);
    before = after;
  }
  project.push('main', { 'other.txt': '' });
  expect(await poll()).toEqual(before);
  project.push('main', { 'file.txt': 'A conflict' });
  expect((await poll()).filter((version) => !before.includes(version))).toHaveLength(2);
});

test('where pipelines must succeed, only the jobs that decide the head pipeline are required', async () => {
  const { project, forge, tickets } = await setUp(1);
  const { sha, source } = tickets[0].request;
  const child = () =>
    project.pipeline({ sha, source: 'parent_pipeline', status: 'failed' }, [
      { name: 'unit', status: 'failed' },
    ]);
  project.pipeline({ sha, ref: 'refs/merge-requests/1/head', status: 'failed' }, [
    { name: 'build', status: 'success' },
    { name: 'audit', status: 'failed', allow_failure: true },
    { name: 'awaited', status: 'failed', downstream_pipeline: child() },
    { name: 'detached', status: 'success', downstream_pipeline: child() },
  ]);
  const required = async () =>
    (await forge.read(1)).checks.flatMap(({ name, isRequired }) => (isRequired ? name : []));
  expect(await required()).toEqual([]);
  project.settings.only_allow_merge_if_pipeline_succeeds = true;
  expect(await required()).toEqual(['awaited / unit', 'build', 'detached']);
  expect((await forge.read(1)).missingChecks).toBeUndefined();
  project.push(source, { 'next.txt': '' });
  expect((await forge.read(1)).missingChecks).toEqual(['pipeline']);
});

test('a failed job is compared with the same job on the base', async ({ annotate }) => {
  await annotate('many reads');
  const { project, forge, tickets, run } = await setUp(1);
  const { sha, source, baseSha } = tickets[0].request;
  const advance = (status: string) =>
    run('main', project.push('main', { 'other.txt': status }), status).sha;
  const onBase = async () => (await forge.read(1)).checks[0].onBase;
  run(source, sha, 'failed');
  expect(await onBase()).toBeUndefined();
  run('main', baseSha, 'running');
  expect(await onBase()).toBe('pending');
  run('main', baseSha, 'failed');
  for (const status of ['canceled', 'running']) advance(status);
  expect(await onBase()).toBe('failed');
  advance('success');
  expect(await onBase()).toBe('fixed');
  run('main', baseSha, 'success');
  expect(await onBase()).toBeUndefined();

  const merge = project.git([
    'commit-tree',
    `${sha}^{tree}`,
    '-p',
    advance('failed'),
    '-p',
    sha,
    '-m',
    'Merge',
  ]);
  run('refs/merge-requests/1/merge', merge, 'failed', { sourceSha: sha });
  advance('success');
  expect(await onBase()).toBe('fixed');
});

test.each([
  ['merge', 'never', undefined],
  ['ff', 'never', true],
  ['rebase_merge', 'never', true],
  ['ff', 'always', undefined],
])(
  'with the method %s and the squash option %s, mergesByRebase is %s',
  async (method, squash, expected) => {
    const { project, forge } = await setUp(1);
    Object.assign(project.settings, { merge_method: method, squash_option: squash });
    expect((await forge.read(1)).mergesByRebase).toBe(expected);
  },
);

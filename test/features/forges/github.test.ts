import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { openForge } from '../../../src/features/forges/index.ts';
import { forgeConformance, trackerConformance } from './conformance.ts';
import { type GitHubServer, startGitHub } from './github-server.ts';
import { checkExchange, hasOpenApi } from './openapi.ts';
import { startProxy } from './proxy.ts';

const open = (server: GitHubServer, env = {}) =>
  openForge({ kind: 'github', remoteUrl: server.remoteUrl, env: { GITHUB_TOKEN: server.token('bot'), ...env } });

describe('GitHub', () => {
  let github: GitHubServer & AsyncDisposable;
  beforeAll(async () => void (github = await startGitHub()));
  afterEach(() => expect(github.violations.splice(0)).toEqual([]));
  afterAll(() => github[Symbol.asyncDispose]());

  describe('as a tracker', () =>
    trackerConformance(() => ({
      url: github.url,
      token: github.token('bot'),
      manyCount: 101,
      revealsEditors: true,
      account: (person) => person.toLowerCase(),
      open: async (url, label, token) => {
        const forge = await open(github, {
          SKEIN_FORGE_URL: url,
          SKEIN_FORGE_TOKEN: token.value,
          SKEIN_FORGE_TOKEN_FILE: token.file,
        });
        return { ...forge, ...forge.tickets(label) };
      },
      issue: (...issue) => String(github.issue(...issue)),
      label: (by, id, label, isAdded) => (isAdded ? github.label(by, Number(id), label) : github.unlabel(Number(id), label)),
      edit: (by, id, fields) => github.edit(by, Number(id), fields),
      remove: (id) => github.items.delete(Number(id)),
      block: (id, blocker) => github.block(Number(id), Number(blocker)),
      comment: (by, id, body) => github.comment(by, Number(id), body),
      copyComment: (by, id) => github.comment(by, Number(id), github.items.get(Number(id)).comments[0].body),
      bodies: (id) => github.items.get(Number(id)).comments.map(({ body }) => body),
    })));

  describe('as a forge', () =>
    forgeConformance(() => ({
      url: github.url,
      open: (url) => open(github, { SKEIN_FORGE_URL: url }),
      push: (branch) => github.push(branch),
      conflict: (number) => (github.items.get(number).mergeable = 'CONFLICTING'),
      pullRequest: (by, head, base) => github.pullRequest(by, head, base, 'Theirs'),
      stored: (number) => {
        const { title, body, baseRefName } = github.items.get(number);
        return { title, body, base: baseRefName };
      },
      edit: (...edit) => github.edit(...edit),
      comment: (...comment) => github.comment(...comment),
      review: (...review) => github.review(...review),
      status: (...status) => github.status(...status),
    })));

  it('tells an app and a deleted account from a user, and names every editor of a comment', async () => {
    const number = github.issue('ada[bot]', 'Title', '', ['apps']);
    github.comment('', number, 'From a deleted account');
    for (let i = 0; i < 101; i++) github.editText('Bob', github.comment('ada', number, 'Text'), 'Edited');
    const often = github.comment('ada', number, 'Text');
    for (const by of ['eve', ...Array<string>(100).fill('ada')]) github.editText(by, often, 'Edited');
    const ticket = (await (await open(github)).tickets('APPS').read(String(number)))!;
    expect(ticket).toMatchObject({ authors: ['ada[bot]'], labelledBy: 'ada[bot]', isActive: true });
    expect(ticket.comments.map(({ authors }) => authors.join())).toEqual(['', ...Array<string>(101).fill('ada,bob'), 'ada,eve']);
  });

  it('reads every page of reviews, line comments and checks', async () => {
    const number = github.pullRequest('bot', 'many', 'main', 'Title');
    const lines = Array.from({ length: 101 }, (_, i) => ({ path: 'a.ts', line: i + 1, body: 'Line' }));
    for (const { line } of lines) {
      github.status(github.branches.get('many')!, `check ${line}`, 'success');
      github.review('ada', number, 'COMMENTED', 'Review', line === 101 ? lines : []);
    }
    const { checks, comments } = await (await open(github)).read(number);
    expect([checks.length, comments.length]).toEqual([101, 202]);
  });

  it("reports the newest run of each job, and gets a log's end from the storage host without the token", async () => {
    await using storage = await startProxy(github.url);
    github.logStorageUrl = storage.url;
    storage.fault = { status: 200, body: `${'é'.repeat(200_000)}\nFAIL total` };
    const number = github.pullRequest('bot', 'jobs', 'main', 'Title');
    const head = github.branches.get('jobs')!;
    github.job(head, 'CI', 'test', 'SUCCESS');
    const failed = github.job(head, 'CI', 'test', 'TIMED_OUT');
    github.job(head, 'Docs', 'test', 'SKIPPED');
    github.job(head, 'Release', 'test', null);
    github.items.get(number).mergeable = 'UNKNOWN';
    const forge = await open(github);
    const { checks, hasConflict } = await forge.read(number);
    expect(checks.map(({ name, state }) => `${name} ${state}`)).toEqual([
      'CI / test (push) failed',
      'Docs / test (push) passed',
      'Release / test (push) pending',
    ]);
    expect(hasConflict).toBeNull();
    expect(await forge.log(head, 'CI / test (push)')).toMatch(/é{5988}\nFAIL total$/);
    expect(storage.requests).toEqual([{ url: `/${failed}`, authorization: undefined, isWrite: false }]);
    storage.fault = { status: 410, body: '<Error>Expired</Error>' };
    expect(await forge.log(head, 'CI / test (push)')).toBeNull();
  });

  it('refuses a repository that it cannot see, and a text that is too long, with the reason', async () => {
    const missing = (await open(github, { SKEIN_FORGE_REPOSITORY: 'acme/other' })).tickets('skein');
    await expect(missing.read('1')).rejects.toMatchObject({ code: 'refused', message: expect.stringContaining('Repository') });
    const id = String(github.issue('ada', 'Title'));
    const comment = (await open(github)).tickets('skein').comment(id, 'status', 'x'.repeat(70_000));
    await expect(comment).rejects.toMatchObject({ code: 'refused', message: expect.stringContaining('too long') });
  });

  it('polls 500 tickets and 500 pull requests for 10 points, and stops when the limit is used up', async () => {
    await using large = await startGitHub();
    for (let i = 0; i < 500; i++) {
      large.issue('ada', 'Title', '', ['skein']);
      large.pullRequest('bot', `skein/${i}`, 'main', 'Title');
    }
    const forge = await open(large);
    const tickets = forge.tickets('skein');
    await tickets.versions();
    Object.assign(large.usage, { requests: 0, graphql: 0 });
    expect([(await tickets.versions()).size, (await forge.versions('skein/')).size]).toEqual([500, 500]);
    expect(large.usage).toEqual({ requests: 10, graphql: 10, core: 0 });
    expect(forge.minimumIntervalMs()).toBe(90_000);
    large.hourlyLimit = 12;
    await expect(tickets.versions()).rejects.toMatchObject({ code: 'rate-limit' });
    expect([large.usage.requests, large.violations]).toEqual([12, []]);
  });

  it('notices an edit of a comment that is older than those in the list', async () => {
    const number = github.issue('ada', 'Title', '', ['long']);
    const [first] = Array.from({ length: 21 }, () => github.comment('ada', number, 'Text'));
    const tickets = (await open(github)).tickets('long');
    const before = await tickets.versions();
    github.editText('ada', first, 'Edited');
    github.items.get(number).updatedAt = first.updatedAt;
    expect(await tickets.versions()).not.toEqual(before);
  });

  it('polls with smaller pages after a query has timed out', async () => {
    await using proxy = await startProxy(github.url);
    for (let i = 0; i < 30; i++) github.issue('ada', 'Title', '', ['slow']);
    const tickets = (await open(github, { SKEIN_FORGE_URL: proxy.url })).tickets('slow');
    await tickets.versions();
    proxy.fault = {
      status: 200,
      body: '{"data":null,"errors":[{"message":"Something went wrong while executing your query."}]}',
    };
    await expect(tickets.versions()).rejects.toMatchObject({ code: 'unavailable' });
    proxy.fault = null;
    proxy.requests.length = 0;
    expect([(await tickets.versions()).size, proxy.requests.length]).toEqual([30, 2]);
  });

  it('changes the version once more after a change whose second had not ended', async () => {
    const number = github.issue('ada', 'Title', '', ['recent']);
    const updatedAt = (github.items.get(number).updatedAt = '2021-01-01T00:00:00Z');
    const at = async (date: string) => {
      await using server = await startProxy(github.url);
      const tickets = (await open(github, { SKEIN_FORGE_URL: server.url })).tickets('recent');
      await tickets.versions();
      const page = {
        nodes: [{ number, updatedAt, lastEditedAt: updatedAt, timelineItems: { nodes: [], pageInfo: {} } }],
        pageInfo: {},
      };
      server.fault = {
        status: 200,
        headers: { date },
        body: JSON.stringify({ data: { repository: { page }, rateLimit: null } }),
      };
      return (await tickets.versions()).get(String(number));
    };
    const settled = await at('Fri, 01 Jan 2021 00:00:30 GMT');
    expect(await at('Fri, 01 Jan 2021 00:00:00 GMT')).not.toBe(settled);
    expect(await at('Fri, 01 Jan 2021 00:01:00 GMT')).toBe(settled);
  });

  it('works with a server that has no dependencies between issues', async () => {
    await using older = await startGitHub({ hasDependencies: false });
    older.issue('ada', 'Title', '', ['skein']);
    const tickets = (await open(older)).tickets('skein');
    expect([(await tickets.versions()).size, (await tickets.read('1'))!.blockers, older.violations]).toEqual([1, [], []]);
  });

  it('has a stand-in that notices a query outside the schema', async () => {
    const headers = { authorization: `token ${github.token('bot')}` };
    await fetch(`${github.url}/api/graphql`, { method: 'POST', headers, body: '{"query":"{ viewer { nickname } }"}' });
    expect(github.violations.splice(0)).toEqual([expect.stringContaining('nickname')]);
  });
});

it.skipIf(!hasOpenApi)("with GitHub's OpenAPI description, the stand-in notices a wrong request or response", () => {
  const route = 'PUT /repos/{owner}/{repo}/pulls/{pull_number}/merge';
  expect(() => checkExchange(route, { merge_method: 'SQUASH' }, 200, {})).toThrow(/merge_method/);
  expect(() => checkExchange(route, { head: 'a' }, 200, {})).toThrow(/does not take head/);
  expect(() => checkExchange(route, {}, 200, { merged: 'yes' })).toThrow(/merged/);
  expect(() => checkExchange(route, {}, 201, {})).toThrow(/never answers/);
});

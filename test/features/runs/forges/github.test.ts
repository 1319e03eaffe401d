import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { openForge } from '../../../../src/features/runs/forges/index.ts';
import { forgeConformance, trackerConformance } from './conformance.ts';
import { DOCUMENTED } from './github-credentials.ts';
import { type GitHubServer, startGitHub } from './github-server.ts';
import { checkExchange, hasOpenApi } from './openapi.ts';
import { startProxy } from './proxy.ts';

const open = (server: GitHubServer, env = {}) =>
  openForge({
    kind: 'github',
    remoteUrl: server.remoteUrl,
    env: { GITHUB_TOKEN: server.token('bot'), ...env },
  });

const allowOnly = (...methods: string[]) => ({
  type: 'pull_request',
  parameters: {
    allowed_merge_methods: methods,
    dismiss_stale_reviews_on_push: false,
    require_code_owner_review: false,
    require_last_push_approval: false,
    required_approving_review_count: 0,
    required_review_thread_resolution: false,
  },
});

describe('GitHub', () => {
  let github: GitHubServer & AsyncDisposable;
  beforeAll(async () => void (github = await startGitHub()));
  afterEach(() => expect(github.violations.splice(0)).toEqual([]));
  afterAll(() => github[Symbol.asyncDispose]());
  const openAs = (kind: string, account: string, url: string) =>
    open(github, {
      SKEIN_FORGE_URL: url,
      GITHUB_TOKEN: kind.includes('classic')
        ? github.token(account)
        : github.credentials.fineGrained(account, DOCUMENTED),
    });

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
      label: (by, id, label, isAdded) =>
        isAdded ? github.label(by, Number(id), label) : github.unlabel(Number(id), label),
      edit: (by, id, fields) => github.edit(by, Number(id), fields),
      remove: (id) => github.items.delete(Number(id)),
      block: (id, blocker) => github.block(Number(id), Number(blocker)),
      comment: (by, id, body) => github.comment(by, Number(id), body),
      copyComment: (by, id) =>
        github.comment(by, Number(id), github.items.get(Number(id)).comments[0].body),
      bodies: (id) => github.items.get(Number(id)).comments.map(({ body }) => body),
      upload: (id, bytes, place) => {
        const link = github.upload(bytes);
        if (place === 'comment') github.comment('Ada', Number(id), `![Screen](${link})`);
        else github.edit('Ada', Number(id), { body: `![Screen](${link})` });
        return link;
      },
    })));

  describe.each(['a classic token', 'a fine-grained token'])('as a forge, with %s', (kind) =>
    forgeConformance(() => ({
      url: github.url,
      revealsApprovedCommit: true,
      isVersionChangedByOwnComments: true,
      open: (url) => openAs(kind, 'bot', url),
      openReadOnly: (url) => openAs(kind, 'eve', url),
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
      setDraft: (number, isDraft) => (github.items.get(number).isDraft = isDraft),
      reply: (by, number, _, body) =>
        github.reply(by, number, github.items.get(number).reviewThreads[0], body),
      ownComments: (number) => {
        const { comments, reviewThreads } = github.items.get(number);
        return [...comments, ...reviewThreads.flatMap((thread) => thread.comments)]
          .filter(({ author }) => author.login === 'bot')
          .map(({ body, path }) => ({ body, file: path }));
      },
      status: (commit, name, state, summary) => {
        // Only a job can be skipped or cancelled, and a job's later results are those of its
        // reruns.
        const isJob =
          name === 'job' ||
          /skipped|cancelled/.test(state) ||
          github.checks.get(commit)?.some((check) => check.name === name);
        const conclusion = state === 'pending' ? null : state.toUpperCase();
        return isJob
          ? github.job(commit, 'CI', name, conclusion)
          : github.status(commit, name, state, summary);
      },
      upload: (number, bytes, path) => {
        const link = github.upload(bytes);
        if (path === undefined) {
          github.comment('Ada', number, `![Screen](${link})`);
        } else {
          github.review('Ada', number, 'COMMENTED', '', [
            { path, line: 1, body: `![Screen](${link})` },
          ]);
        }
        return link;
      },
    })),
  );

  it('tells an app and a deleted account from a user, and names every editor of a comment', async () => {
    const number = github.issue('ada[bot]', 'Title', '', ['apps']);
    github.comment('', number, 'From a deleted account');
    for (let i = 0; i < 101; i++) {
      github.editText('Bob', github.comment('ada', number, 'Text'), 'Edited');
    }
    const often = github.comment('ada', number, 'Text');
    for (const by of ['eve', ...Array<string>(100).fill('ada')]) {
      github.editText(by, often, 'Edited');
    }
    const ticket = (await (await open(github)).tickets('APPS').read(String(number)))!;
    expect(ticket).toMatchObject({ authors: ['ada[bot]'], labelledBy: 'ada[bot]', isActive: true });
    expect(ticket.comments.map(({ authors }) => authors.join())).toEqual([
      '',
      ...Array<string>(101).fill('ada,bob'),
      'ada,eve',
    ]);
  });

  it.each(['a classic token', 'a fine-grained token'])(
    'with %s, reads every page of reviews, threads and checks',
    async (kind) => {
      const number = github.pullRequest('bot', kind, 'main', 'Title');
      const lines = Array.from({ length: 101 }, (_, i) => ({
        path: 'a.ts',
        line: i + 1,
        body: 'Line',
      }));
      for (const { line } of lines) {
        github.status(github.branches.get(kind)!, `check ${line}`, 'success');
        github.job(github.branches.get(kind)!, 'CI', `job ${line}`, 'SUCCESS');
        github.review('ada', number, 'COMMENTED', 'Review', line === 101 ? lines : []);
      }
      const { checks, comments } = await (await openAs(kind, 'bot', github.url)).read(number);
      const threads = new Set(comments.flatMap(({ thread }) => thread ?? []));
      expect(checks.length).toBe(202);
      expect(comments.length).toBe(202);
      expect(threads.size).toBe(101);
    },
  );

  it('reports the commit that a reviewer saw, also after GitHub has moved the approval', async () => {
    const number = github.pullRequest('bot', 'moved', 'main', 'Title');
    const approved = github.push('moved');
    const review = github.review('ada', number, 'APPROVED', '');
    const forge = await open(github);
    const afterMove = async (head: string | null) => {
      review.commit = head === null ? null : github.commit(head);
      return (await forge.read(number)).comments[0].commit;
    };
    expect(await afterMove(github.push('moved', github.push('main')))).toBe(approved);
    expect(await afterMove(github.push('moved', github.push('main')))).toBe(approved);
    expect(await afterMove(github.push('moved'))).toBe('');
    expect(await afterMove(null)).toBe('');
    review.state = 'DISMISSED';
    expect((await forge.read(number)).comments).toMatchObject([{ review: 'commented' }]);
  });

  it.each([
    ['APPROVED', 'approved'],
    ['CHANGES_REQUESTED', 'changes-requested'],
  ])("lets a dismissed review supersede its author's earlier review %s", async (state, review) => {
    const number = github.pullRequest('bot', `dismissed ${state}`, 'main', 'Title');
    for (const by of ['ada', 'bob']) github.review(by, number, state, '');
    github.review('ada', number, 'DISMISSED', '');
    github.review('ada', number, state, '');
    const { comments } = await (await open(github)).read(number);
    expect(comments.map((each) => each.review)).toEqual(['commented', review, 'commented', review]);
  });

  describe.each(['a classic token', 'a fine-grained token'])('with %s', (kind) => {
    let serial = 0;
    const start = async () => {
      const branch = `runs/${kind}/${++serial}/`;
      const number = github.pullRequest('bot', branch, 'main', 'Title');
      const forge = await openAs(kind, 'bot', github.url);
      const checks = async () =>
        (await forge.read(number)).checks.map(
          ({ name, state, isTransient }) => `${name} ${state}${isTransient ? ' once' : ''}`,
        );
      return {
        head: github.branches.get(branch)!,
        checks,
        forge,
        version: async () => (await forge.versions(branch)).get(branch),
      };
    };

    it.each([
      ['queued', undefined, 'pending'],
      ['pending', undefined, 'pending'],
      ['completed', 'action_required', 'pending'],
      ['completed', 'startup_failure', 'failed'],
      ['completed', 'cancelled', 'cancelled'],
    ])(
      'reports a workflow run without jobs that is %s (%s) as a check, until a later run replaces it',
      async (status, conclusion, state) => {
        const { head, checks } = await start();
        github.job(head, 'Lint', 'lint', 'SUCCESS', 'pull_request_review');
        github.run(head, 'Manual', { status, conclusion, event: 'workflow_dispatch' });
        github.run(head, 'CI', { status, conclusion });
        github.run(head, 'CI', { status: 'completed', conclusion: 'skipped' });
        expect(await checks()).toEqual([
          `CI (push) ${state} once`,
          'Lint / lint (pull_request_review) passed once',
        ]);
        github.run(head, 'CI', { status: 'completed', conclusion: 'success' });
        expect(await checks()).toHaveLength(status === 'completed' ? 1 : 2);
      },
    );

    it('polls a workflow run that is still in progress after its jobs have ended, and stops once it completes', async () => {
      const { head, checks, version, forge } = await start();
      const run = github.run(head, 'CI', { status: 'in_progress' });
      github.job(head, 'CI', 'test', 'SUCCESS');
      expect(await checks()).toEqual(['CI (push) pending once', 'CI / test (push) passed']);
      const [before, intervalMs] = [await version(), forge.minimumIntervalMs()];
      expect(await version()).toEqual(before);
      expect(forge.minimumIntervalMs() - intervalMs).toBe(9000);
      Object.assign(run, { status: 'completed', conclusion: 'success' });
      const [after, requests] = [await version(), github.usage.core];
      expect(after).not.toBe(before);
      expect(await version()).toEqual(after);
      expect(github.usage.core).toEqual(requests);
      expect(await checks()).toEqual(['CI / test (push) passed']);
    });

    it.each([
      ['FAILURE', 'failed'],
      [null, 'pending'],
      ['SUCCESS', 'passed'],
    ])(
      "keeps a CI job's result %s when a later workflow run skips the job, but does not keep a cancellation",
      async (conclusion, state) => {
        const { head, checks } = await start();
        github.job(head, 'CI', 'test', conclusion);
        github.run(head, 'CI');
        github.job(head, 'CI', 'notify', 'CANCELLED');
        for (const name of ['notify', 'test']) github.job(head, 'CI', name, 'SKIPPED');
        expect(await checks()).toEqual(['CI / notify (push) skipped', `CI / test (push) ${state}`]);
      },
    );

    it('does not put an old pass after a newer failure when the rerun of the old run is skipped', async () => {
      const { head, checks } = await start();
      github.job(head, 'CI', 'test', 'SUCCESS');
      github.run(head, 'CI');
      github.job(head, 'CI', 'test', 'FAILURE');
      github.runs.get(head)!.reverse(); // the next job joins the older run
      github.job(head, 'CI', 'test', 'SKIPPED');
      expect(await checks()).toEqual(['CI / test (push) failed']);
    });
  });

  it("keeps a check failed when its rerun is skipped, without affecting another app's check of the same name", async () => {
    const number = github.pullRequest('bot', 'attempts', 'main', 'Title');
    const head = github.branches.get('attempts')!;
    for (const conclusion of ['FAILURE', 'SKIPPED']) {
      github.job(head, 'CI', 'test', conclusion);
      github.job(head, null, 'scan', conclusion);
    }
    github.job(head, null, 'test', 'SKIPPED');
    const { checks } = await (await open(github)).read(number);
    expect(checks.map(({ name, state }) => `${name} ${state}`)).toEqual([
      'CI / test (push) failed',
      'scan failed',
      'test skipped',
    ]);
  });

  it("reads a user's thread reply posted under Skein's account, and can reply in a thread whose first comment was deleted", async () => {
    const number = github.pullRequest('bot', 'replies', 'main', 'Title');
    const review = github.review('ada', number, 'COMMENTED', 'Review', [
      { path: 'a.ts', line: 1, body: 'First' },
    ]);
    const [thread] = github.items.get(number).reviewThreads;
    github.reply('bot', number, thread, 'Second');
    const forge = await open(github);
    const { comments } = await forge.read(number);
    expect(comments.map(({ text }) => text)).toEqual(['First', 'Review', 'Second', '']);
    for (const list of [thread.comments, review.comments]) list.shift();
    await forge.comment!(number, 'answer', 'Done', comments[0].thread);
    expect(thread.comments.map(({ body }) => body)).toEqual([
      'Second',
      expect.stringMatching(/Done$/),
    ]);
  });

  it('downloads only from the storage of GitHub, and says so if a private upload has no signed address', async () => {
    await using other = await startProxy(github.url);
    const link = github.upload(Uint8Array.of(1));
    const id = link.split('/').at(-1);
    const decoys = [
      `${other.url}/storage/1-${id}.png`,
      `${github.url}/eve/files/raw/main/1-${id}.png`,
    ];
    const number = github.issue('eve', 'Title', decoys.map((url) => `<img src="${url}">`).join(''));
    const download = async () =>
      (await open(github)).tickets('any').download!(String(number), link, 10);
    await expect(download()).rejects.toMatchObject({
      code: 'refused',
      message: expect.stringContaining('user-attachments'),
    });
    github.comment('ada', number, `![Screen](${link})`);
    expect(await download()).toEqual({ bytes: Uint8Array.of(1) });
    expect(other.requests).toEqual([]);
  });

  it.each([
    ['merge', { methods: ['rebase', 'squash', 'merge'] }, []],
    ['squash', { methods: ['merge', 'squash', 'rebase'], defaultMethod: 'SQUASH' }, []],
    [
      'merge',
      { methods: ['merge', 'squash', 'rebase'], defaultMethod: 'SQUASH' },
      [allowOnly('rebase', 'merge')],
    ],
    ['rebase', { methods: ['rebase'] }, []],
    ['squash', { methods: ['merge', 'squash'], linearHistory: 'visible' }, []],
    ['squash', { methods: ['merge', 'squash'], linearHistory: 'hidden' }, []],
    ['rebase', { methods: ['merge', 'rebase'] }, [{ type: 'required_linear_history' }]],
    [
      'rebase',
      { methods: ['merge', 'squash', 'rebase'] },
      [allowOnly('merge', 'rebase'), allowOnly('squash', 'rebase')],
    ],
    [undefined, { methods: ['merge'] }, [allowOnly('squash')]],
  ])(
    'merges with the method %s, given the settings %j and their rules',
    async (method, settings, rules) => {
      await using server = await startGitHub();
      Object.assign(server.settings, settings);
      server.rules.set('release/1#é', rules);
      const number = server.pullRequest('bot', 'topic', 'release/1#é', 'Title');
      const forge = await open(server);
      const { warnings } = await forge.checkAccess!({
        tickets: true,
        merge: true,
        base: 'release/1#é',
        people: [],
      });
      const reason = await forge.merge(number, server.branches.get('topic')!);
      const refusals =
        method === undefined ? [expect.stringContaining('allow no merge method')] : [];
      expect(server.items.get(number).method).toEqual(method);
      expect(warnings).toEqual(refusals);
      expect(reason).toEqual(refusals[0] ?? null);
      expect(server.violations).toEqual([]);
    },
  );

  it('adds a pull request to the merge queue once at the expected commit, removes it, and notices a removal between polls', async () => {
    await using proxy = await startProxy(github.url);
    const number = github.pullRequest('bot', 'queued', 'busy', 'Title');
    const [pull, head] = [github.items.get(number), github.branches.get('queued')!];
    const forge = await open(github, { SKEIN_FORGE_URL: proxy.url });
    const state = async () => [
      (await forge.read(number)).mergeQueue,
      (await forge.versions('queued')).get('queued'),
    ];
    const states = [await state()];
    github.queues.add('busy');
    states.push(await state());
    expect(await forge.merge(number, head)).toMatch(/merge queue/);
    pull.isDraft = true;
    expect(await forge.enqueue!(number, head)).toBe('Pull request is in draft');
    pull.isDraft = false;
    expect(await forge.enqueue!(number, head)).toBeNull();
    pull.isInMergeQueue = false;
    states.push(await state());

    proxy.losesNextWrite = true;
    await expect(forge.enqueue!(number, head)).rejects.toMatchObject({ code: 'unavailable' });
    expect(await forge.enqueue!(number, head)).toBeNull();
    expect(await forge.enqueue!(number, 'f'.repeat(40))).toMatch(/head/);
    states.push(await state());
    expect(states.map(([queue]) => queue)).toEqual([undefined, 'required', 'required', 'queued']);
    expect(new Set(states.map(([, version]) => version)).size).toBe(4);

    const reader = await open(github, { GITHUB_TOKEN: github.token('eve') });
    await expect(reader.dequeue!(number)).rejects.toMatchObject({ code: 'refused' });
    for (let i = 0; i < 2; i++) await forge.dequeue!(number);
    expect(pull.isInMergeQueue).toBe(false);
    pull.isInMergeQueue = true;
    proxy.beforeNextWrite = async () => (pull.isInMergeQueue = false);
    await forge.dequeue!(number);
    proxy.beforeNextWrite = async () => github.push('queued');
    expect(await forge.enqueue!(number, head)).toMatch(/head/);
    expect(pull.isInMergeQueue).toBe(false);
  });

  it.each(['a classic token', 'a fine-grained token'])(
    'with %s, reports the newest run of each job, and gets a log without sending the token to its host',
    async (kind) => {
      await using storage = await startProxy(github.url);
      github.logStorageUrl = storage.url;
      storage.fault = { status: 200, body: `${'é'.repeat(200_000)}\nFAIL total` };
      const number = github.pullRequest('bot', `jobs ${kind}`, 'main', 'Title');
      const head = github.branches.get(`jobs ${kind}`)!;
      github.job(head, 'CI', 'test', 'SUCCESS');
      const failed = github.job(head, 'CI', 'test', 'TIMED_OUT');
      github.job(head, 'Docs', 'test', 'SKIPPED');
      github.job(head, 'Docs', 'links', 'NEUTRAL');
      github.job(head, 'Release', 'test', null);
      github.job(head, 'Manual', 'deploy', 'FAILURE', 'workflow_dispatch');
      github.items.get(number).mergeable = 'UNKNOWN';
      const forge = await openAs(kind, 'bot', github.url);
      const { checks, hasConflict } = await forge.read(number);
      expect(checks.map(({ name, state }) => `${name} ${state}`)).toEqual([
        'CI / test (push) failed',
        'Docs / links (push) skipped',
        'Docs / test (push) skipped',
        'Release / test (push) pending',
      ]);
      expect(hasConflict).toBeNull();
      expect(await forge.log(head, 'CI / test (push)')).toMatch(/é{5988}\nFAIL total$/);
      expect(storage.requests).toEqual([
        { url: `/${failed}`, authorization: undefined, isWrite: false },
      ]);
      storage.fault = { status: 410, body: '<Error>Expired</Error>' };
      expect(await forge.log(head, 'CI / test (push)')).toBeNull();
    },
  );

  it('refuses a repository that it cannot see, and a text that is too long, with the reason', async () => {
    const missing = (await open(github, { SKEIN_FORGE_REPOSITORY: 'acme/other' })).tickets('skein');
    await expect(missing.read('1')).rejects.toMatchObject({
      code: 'refused',
      message: expect.stringContaining('Repository'),
    });
    const id = String(github.issue('ada', 'Title'));
    const comment = (await open(github)).tickets('skein').comment(id, 'status', 'x'.repeat(70_000));
    await expect(comment).rejects.toMatchObject({
      code: 'refused',
      message: expect.stringContaining('too long'),
    });
  });

  it('polls 500 tickets and 500 pull requests for 10 GraphQL rate-limit points, and stops when the rate limit is used up', async () => {
    await using large = await startGitHub();
    for (let i = 0; i < 500; i++) {
      large.issue('ada', 'Title', '', ['skein']);
      large.pullRequest('bot', `skein/${i}`, 'main', 'Title');
    }
    const forge = await open(large);
    const tickets = forge.tickets('skein');
    await Promise.all([tickets.versions(), forge.versions('skein/')]);
    Object.assign(large.usage, { requests: 0, graphql: 0, core: 0 });
    expect((await tickets.versions()).size).toBe(500);
    expect((await forge.versions('skein/')).size).toBe(500);
    expect(large.usage).toEqual({ requests: 10, graphql: 10, core: 0 });
    expect(forge.minimumIntervalMs()).toBe(90_000);
    large.hourlyLimit = 12;
    await expect(tickets.versions()).rejects.toMatchObject({ code: 'rate-limit' });
    expect(large.usage.requests).toBe(12);
    expect(large.violations).toEqual([]);
  });

  it('notices an edit of a comment that is older than the recent comments that a poll fetches', async () => {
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
    expect((await tickets.versions()).size).toBe(30);
    expect(proxy.requests.length).toBe(2);
  });

  it('rereads a ticket that was polled in the second of its last edit, because timestamps could hide a second edit', async () => {
    const number = github.issue('ada', 'Title', '', ['recent']);
    const updatedAt = (github.items.get(number).updatedAt = '2021-01-01T00:00:00Z');
    const at = async (date: string) => {
      await using server = await startProxy(github.url);
      const tickets = (await open(github, { SKEIN_FORGE_URL: server.url })).tickets('recent');
      await tickets.versions();
      const page = {
        nodes: [
          {
            number,
            updatedAt,
            lastEditedAt: updatedAt,
            timelineItems: { nodes: [], pageInfo: {} },
          },
        ],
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
    expect((await tickets.versions()).size).toBe(1);
    expect((await tickets.read('1'))!.blockers).toEqual([]);
    expect(older.violations).toEqual([]);
  });

  it('the mock server rejects a query outside the schema', async () => {
    const headers = { authorization: `token ${github.token('bot')}` };
    await fetch(`${github.url}/api/graphql`, {
      method: 'POST',
      headers,
      body: '{"query":"{ viewer { nickname } }"}',
    });
    expect(github.violations.splice(0)).toEqual([expect.stringContaining('nickname')]);
  });
});

it.skipIf(!hasOpenApi)(
  "with GitHub's OpenAPI description, the mock server detects an invalid request or response",
  () => {
    const route = 'PUT /repos/{owner}/{repo}/pulls/{pull_number}/merge';
    expect(() => checkExchange(route, { merge_method: 'SQUASH' }, 200, {})).toThrow(/merge_method/);
    expect(() => checkExchange(route, { head: 'a' }, 200, {})).toThrow(/does not take head/);
    expect(() => checkExchange(route, {}, 200, { merged: 'yes' })).toThrow(/merged/);
    expect(() => checkExchange(route, {}, 201, {})).toThrow(/never answers/);
  },
);

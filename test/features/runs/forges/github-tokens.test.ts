/** GitHub with each kind of credential: classic tokens, fine-grained tokens and apps. */
import { generateKeyPairSync, type KeyObject } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { openForge } from '../../../../src/features/runs/forges/index.ts';
import { credentialPaths } from '../../../../src/features/runs/workspace/io/index.ts';
import { removeTokens } from '../../../../src/operations/index.ts';
import { scratchProject } from '../../../manual/examples.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { DOCUMENTED, type Permissions } from './github-credentials.ts';
import { type GitHubServer, startGitHub } from './github-server.ts';

const NEEDS = { tickets: true, merge: true, base: 'main', people: ['ada'] };
const APP: Permissions = { ...DOCUMENTED, checks: 'read', workflows: 'write' };
const UNREADABLE = 'Checks that the token cannot read';
const MINUTE_MS = 60_000;
const key = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey;

let github: GitHubServer & AsyncDisposable;
beforeEach(async () => void (github = await startGitHub()));
afterEach(async () => {
  vi.useRealTimers();
  await github[Symbol.asyncDispose]();
  expect(github.violations).toEqual([]);
});

const open = (env: Record<string, string>) =>
  openForge({ kind: 'github', remoteUrl: github.remoteUrl, env });
const fineGrained = (permissions = DOCUMENTED) => ({
  GITHUB_TOKEN: github.credentials.fineGrained('bot', permissions),
});
/** GitHub issues keys in PKCS #1. */
const pem = (each: KeyObject) =>
  each.export({
    type: each.asymmetricKeyType === 'rsa' ? 'pkcs1' : 'pkcs8',
    format: 'pem',
  }) as string;

function app(permissions: Permissions | null = APP) {
  github.credentials.app = { id: 42, slug: 'weaver', key, permissions };
  const file = join(temporaryDirectory('key'), 'app.pem');
  writeFileSync(file, pem(key));
  return { SKEIN_GITHUB_APP_ID: '42', SKEIN_GITHUB_APP_KEY_FILE: file };
}

describe('the GitHub client with a token that may not read check runs', () => {
  it.each([
    [[], [], []],
    [['SUCCESS'], [], ['CI / job 0 (push) passed']],
    [['SKIPPED'], [], ['CI / job 0 (push) skipped']],
    [['SUCCESS'], [null], ['CI / job 0 (push) passed', `${UNREADABLE} (not finished) pending`]],
    [
      ['SUCCESS'],
      ['FAILURE'],
      ['CI / job 0 (push) passed', `${UNREADABLE} (at least one failed) pending`],
    ],
    [['FAILURE'], ['SUCCESS'], ['CI / job 0 (push) failed']],
    [[], ['SUCCESS'], [`${UNREADABLE} (passed) passed`]],
    [[], ['NEUTRAL'], [`${UNREADABLE} (none is known to have passed) skipped`]],
  ])(
    "derives a pull request's checks from Actions jobs with the results %j and another app's checks with %j",
    async (jobs, others, expected) => {
      const number = github.pullRequest('bot', 'topic', 'main', 'Title');
      for (const [i, result] of jobs.entries()) {
        github.job(github.branches.get('topic')!, 'CI', `job ${i}`, result);
      }
      for (const result of others) {
        github.job(github.branches.get('topic')!, null, 'Scanner', result);
      }
      for (const env of [fineGrained(), app(DOCUMENTED)]) {
        const forge = await open(env);
        expect([...(await forge.versions('')).keys()]).toEqual(['topic']);
        const { checks } = await forge.read(number);
        expect(checks.map(({ name, state }) => `${name} ${state}`)).toEqual(expected);
        for (const { name, state, isTransient = false } of checks) {
          expect(isTransient).toBe(name.startsWith(UNREADABLE) && state !== 'passed');
        }
      }
    },
  );

  it.each([
    [{ contents: 'write' }, 'result unknown'],
    [{ statuses: 'read' }, 'at least one failed'],
    [{ statuses: 'read', checks: 'read' }, 'at least one failed'],
  ] as const)(
    'reports a failed job as a pending check, never a pass, as a GitHub App with only the permissions %j',
    async (permissions, result) => {
      const number = github.pullRequest('bot', 'topic', 'main', 'Title');
      github.job(github.branches.get('topic')!, 'CI', 'test', 'FAILURE');
      github.job(github.branches.get('topic')!, 'Docs', 'test', 'SUCCESS');
      const forge = await open(app({ ...permissions, pull_requests: 'write' }));
      expect((await forge.versions('')).size).toBe(1);
      expect((await forge.read(number)).checks).toMatchObject([
        { name: `${UNREADABLE} (${result})`, state: 'pending' },
      ]);
    },
  );

  it('rereads a pull request with running CI jobs on a timer if GitHub also hides the counts of its checks', async () => {
    vi.useFakeTimers({ toFake: ['Date'] });
    github.pullRequest('bot', 'topic', 'main', 'Title');
    github.job(github.branches.get('topic')!, 'CI', 'test', null);
    const forge = await open(fineGrained());
    const changesWithTime = async () => {
      const before = (await forge.versions('')).get('topic');
      vi.setSystemTime(Date.now() + 10 * MINUTE_MS);
      return (await forge.versions('')).get('topic') !== before;
    };
    expect(await changesWithTime()).toBe(false);
    github.hidesCheckCounts = true;
    expect(await changesWithTime()).toBe(true);
    github.job(github.branches.get('topic')!, 'CI', 'test', 'SUCCESS');
    expect(await changesWithTime()).toBe(false);
  });
});

it('a ticket stays blocked by an issue in a repository that the token cannot read', async () => {
  const [number, blocker] = [
    github.issue('ada', 'Title', '', ['skein']),
    github.issue('ada', 'First'),
  ];
  github.items.get(blocker).repository = { nameWithOwner: 'acme/other' };
  github.block(number, blocker);
  const blockers = async (env) =>
    (await (await open(env)).tickets('skein').read(String(number)))!.blockers;
  expect(await blockers({ GITHUB_TOKEN: github.token('bot') })).toEqual([`acme/other#${blocker}`]);
  expect(await blockers(fineGrained())).toEqual(['an issue that the token cannot read']);
  github.edit('ada', blocker, { state: 'closed' });
  expect(await blockers(fineGrained())).toEqual([]);
});

describe('checkAccess', () => {
  const check = async (env, needs = {}) => {
    const report = await (await open(env)).checkAccess!({ ...NEEDS, ...needs });
    expect(github.items.size).toBe(0);
    return report;
  };
  const classic = (account: string, ...scopes: string[]) => ({
    GITHUB_TOKEN: github.credentials.classic(account, scopes),
  });

  it("names a classic token's missing scopes and role", async () => {
    expect(await check(classic('bot', 'repo', 'workflow'))).toEqual({ missing: [], warnings: [] });
    expect(await check(classic('bot', 'repo'))).toEqual({
      missing: [],
      warnings: [expect.stringContaining('"workflow"')],
    });
    expect((await check(classic('eve', 'repo'))).missing).toEqual([
      'the role "Write" in acme/shop',
    ]);
    expect((await check(classic('bot', 'public_repo'))).missing).toEqual(['the scope "repo"']);
    github.credentials.isPrivate = false;
    expect((await check(classic('bot', 'public_repo'))).missing).toEqual([]);
    expect((await check(classic('bot', 'gist'))).missing).toEqual(['the scope "repo"']);
  });

  it('probes a token whose list of scopes is blank', async () => {
    github.sendsBlankScopes = true;
    for (const env of [fineGrained(), app()]) expect((await check(env)).missing).toEqual([]);
    github.credentials.isPrivate = false;
    expect((await check(classic('bot'))).missing).toContain('"Contents: Read and write"');
  });

  it.each([
    ['contents', 'read', '"Contents: Read and write"'],
    ['pull_requests', 'read', '"Pull requests: Read and write"'],
    ['issues', 'read', '"Issues: Read and write"'],
    ['statuses', undefined, '"Commit statuses: Read-only"'],
    ['actions', undefined, '"Actions: Read-only"'],
  ])(
    'names the missing permission %s of a fine-grained token and of an app',
    async (name, level, expected) => {
      const permissions = { ...APP, [name]: level };
      for (const env of [fineGrained(permissions), app(permissions)]) {
        expect((await check(env)).missing).toEqual([expected]);
      }
    },
  );

  it('warns of checks that cannot be read, and asks only for what the settings need', async () => {
    expect(await check(app())).toEqual({ missing: [], warnings: [] });
    expect(await check(fineGrained())).toEqual({
      missing: [],
      warnings: [expect.stringMatching(/^Check runs.*GitHub App\.$/)],
    });
    const least: Permissions = { contents: 'write', pull_requests: 'write' };
    expect(await check(app(least), { tickets: false, merge: false })).toEqual({
      missing: [],
      warnings: ['Commit statuses', 'Actions', 'Checks', 'Workflows'].map((name) =>
        expect.stringContaining(`grant "${name}:`),
      ),
    });
    github.credentials.isPrivate = false;
    expect(await check(fineGrained(least), { tickets: false })).toEqual({
      missing: [],
      warnings: [],
    });
  });

  it('names a repository that is invisible, archived or without issues', async () => {
    const elsewhere = { ...fineGrained(), SKEIN_FORGE_REPOSITORY: 'acme/other' };
    expect((await check(elsewhere)).missing).toEqual(['access to acme/other (Not Found)']);
    github.settings.hasIssues = false;
    expect((await check(app())).warnings).toEqual([expect.stringContaining('issues turned off')]);
    github.settings.isArchived = true;
    expect((await check(app())).missing).toEqual([expect.stringContaining('archived')]);
  });
});

describe('a GitHub App', () => {
  it('takes precedence over a token, and recognises its own comments and pull requests', async () => {
    const forge = await open({ ...app(), SKEIN_FORGE_TOKEN: github.token('ada') });
    const [id, tickets] = [
      String(github.issue('ada', 'Title', '', ['skein'])),
      forge.tickets('skein'),
    ];
    const before = await tickets.versions();
    for (const text of ['One', 'Two']) await tickets.comment(id, 'status', text);
    expect(await forge.account()).toBe('weaver[bot]');
    expect(await tickets.versions()).toEqual(before);
    // A user may have the same name as an app.
    const earlier = github.comment(
      'weaver',
      Number(id),
      '<!-- skein:comment question -->\n\nWhich?',
    );
    await tickets.comment(id, 'question', 'Why?');
    expect(earlier.lastEditedAt).toBeNull();
    expect((await tickets.read(id))!.comments).toEqual([]);

    const draft = {
      branch: 'topic',
      base: 'main',
      title: 'Title',
      body: 'Text',
      head: github.push('topic'),
    };
    const { number } = await forge.publish(draft);
    github.review('ada', number, 'COMMENTED', 'Review', [{ path: 'a.ts', line: 1, body: 'Why?' }]);
    const { comments } = await forge.read(number);
    for (const text of ['One', 'Two']) {
      await forge.comment!(number, 'answer', text, comments[0].thread);
    }
    expect((await forge.read(number)).comments).toEqual(comments);
    expect(github.items.get(number).reviews.length).toBe(2);
    expect(await forge.publish({ ...draft, base: 'other' })).toMatchObject({
      number,
      isNew: false,
    });
    github.edit('ada', number, { state: 'closed' });
    expect(await forge.publish(draft)).toMatchObject({ number, isNew: false });
  });

  it.each([0, 30, -120])(
    'renews its token early, once, and for git too, if the clocks differ by %i minutes',
    async (minutes) => {
      vi.useFakeTimers({ toFake: ['Date'] });
      github.credentials.clockOffsetMs = minutes * MINUTE_MS;
      const forge = await open(app());
      const gitToken = async () =>
        atob((await forge.gitEnvironment()).GIT_CONFIG_VALUE_0.split(' ').at(-1)!).split(':')[1];
      const tokens = () => [...github.credentials.issued.keys()];
      for (const [wait, count] of [
        [0, 1],
        [44, 1],
        [2, 2],
        [600, 3],
      ]) {
        vi.setSystemTime(Date.now() + wait * MINUTE_MS);
        const [token] = await Promise.all([gitToken(), forge.account(), forge.versions('')]);
        expect(tokens().length).toEqual(count);
        expect(tokens().at(-1)).toEqual(token);
      }
      github.credentials.issued.clear();
      expect(await forge.account()).toBe('weaver[bot]');
      expect([await gitToken()]).toEqual(tokens());
    },
  );

  it('names a wrong key and a missing installation, and recovers from both without a restart', async () => {
    const env = app(null);
    const forge = await open(env);
    const refusal = (text: string) => ({ code: 'token', message: expect.stringContaining(text) });
    await expect(forge.account()).rejects.toMatchObject(refusal('install the app on acme/shop'));
    const next = generateKeyPairSync('rsa', { modulusLength: 1024 }).privateKey;
    Object.assign(github.credentials.app!, { key: next, permissions: APP });
    await expect(forge.gitEnvironment()).rejects.toMatchObject(
      refusal('check SKEIN_GITHUB_APP_ID and SKEIN_GITHUB_APP_KEY_FILE'),
    );
    writeFileSync(env.SKEIN_GITHUB_APP_KEY_FILE, pem(next));
    expect(await forge.account()).toBe('weaver[bot]');
  });

  it('refuses incomplete settings and unusable keys before any request, and quotes no key', async () => {
    const env = app();
    const problem = (changes = {}) =>
      open({ ...env, ...changes }).catch((error) => JSON.stringify(error.problem));
    expect(await problem({ SKEIN_GITHUB_APP_ID: '' })).toContain('needs both');
    expect(await problem({ SKEIN_GITHUB_APP_KEY_FILE: '' })).toContain('needs both');
    for (const name of Object.keys(env)) {
      expect(await problem({ [name]: pem(key) })).toContain(name);
      expect(await problem({ [name]: pem(key) })).not.toContain('PRIVATE KEY');
    }
    const encrypted = key.export({
      type: 'pkcs8',
      format: 'pem',
      cipher: 'aes-128-cbc',
      passphrase: 'secret',
    });
    for (const text of ['', 'a token', encrypted, pem(generateKeyPairSync('ed25519').privateKey)]) {
      writeFileSync(env.SKEIN_GITHUB_APP_KEY_FILE, text);
      expect(await problem()).toContain('not an unencrypted RSA private key');
    }
    expect(github.usage.requests).toBe(0);
  });

  it('is used for a self-managed server only if the user has named it', async () => {
    const openWith = (more = {}) =>
      openForge({
        kind: 'github',
        remoteUrl: 'git@git.example:acme/shop',
        env: { ...app(), ...more },
      });
    await expect(openWith()).rejects.toThrow(/would go to git\.example/);
    expect(await (await openWith({ SKEIN_FORGE_URL: github.url })).account()).toBe('weaver[bot]');
  });

  it('has its key hidden from agents, in the file and in other variables', () => {
    const env = {
      ...app(),
      COPY: pem(key),
      ESCAPED: JSON.stringify(pem(key)),
      OTHER: '-----BEGIN RSA PRIVATE KEY-----',
    };
    expect(removeTokens(env)).toEqual(['COPY', 'ESCAPED']);
    expect(credentialPaths(env, temporaryDirectory('repository'))).toContain(
      dirname(env.SKEIN_GITHUB_APP_KEY_FILE),
    );
  });

  it('opens the pull request of skein pr', async ({ annotate }) => {
    await annotate('a real run');
    const settings = `forge: github
checks: [{ command: sh -n agent.sh, kind: build }]
agents: { script: { command: 'sh agent.sh {prompt}', price: 0.25 } }\n`;
    const project = scratchProject({
      git: true,
      files: { 'agent.sh': 'echo 1 > total.txt', 'skein.yaml': settings },
    });
    await project.run('git clone -q --bare . ../shop.git; git remote add origin ../shop.git');
    // The stand-in has no git, so it is told what was pushed.
    github.branches.has = (branch) =>
      github.branches.set(branch, project.read(join('../shop.git/refs/heads', branch)).trim())
        .size > 0;
    const env = { ...app(), SKEIN_FORGE_URL: github.url, SKEIN_FORGE_REPOSITORY: 'acme/shop' };
    const result = await project.run(
      'skein run -m "Fix the total" --agent script --no-sandbox; skein pr',
      { env },
    );
    expect([...github.items.values()], result.stdout + result.stderr).toMatchObject([
      { author: { __typename: 'Bot', login: 'weaver' } },
    ]);
  });
});

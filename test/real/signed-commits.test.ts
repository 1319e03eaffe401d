/**
 * The author and signature of pushed commits, with real keys, and on a Gitea that accepts only
 * signed commits.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { landActivity, runBranchRef } from '../../src/features/runs/workspace/io/index.ts';
import { detectSandbox } from '../../src/runtime/embedded/index.ts';
import { opened } from '../features/fleet/running-fleets.ts';
import { hostedProject } from '../features/runs/hosted.ts';
import { commit, project } from '../features/runs/moving-main.ts';
import { git } from '../features/runs/repositories.ts';
import { bench, makeRepository, write } from '../features/runs/repository/support.ts';
import { Job, scene, team } from '../operations/coding/scene.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { hasGitea, PASSWORD, sharedGitea } from './gitea.ts';

const TIMEOUT = { timeout: 400_000 };
const has = (program) => spawnSync(program, ['--version']).error === undefined;
const configure = (top, settings) =>
  Object.entries(settings).forEach((setting) => git(top, 'config', ...setting));
const ADA = { 'user.name': 'Ada', 'user.email': 'ada@example.invalid' };

afterEach(() => void vi.unstubAllEnvs());

/** Returns the private key's file. */
function signWithSsh(top, directory = temporaryDirectory('key')) {
  const key = join(directory, 'signing');
  execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', key]);
  writeFileSync(`${key}-allowed`, `ada@example.invalid ${readFileSync(`${key}.pub`, 'utf8')}`);
  configure(top, {
    ...ADA,
    'commit.gpgSign': 'true',
    'gpg.format': 'ssh',
    'user.signingKey': `${key}.pub`,
  });
  configure(top, { 'gpg.ssh.allowedSignersFile': `${key}-allowed` });
  return key;
}

/** Each commit's signature status, author and committer. */
const identities = (top, ...range) =>
  execFileSync('git', ['log', '--format=%G? %an %cn', ...range], { cwd: top, encoding: 'utf8' })
    .trim()
    .split('\n');

async function openTeam(top, options) {
  const { coder, definition } = team(top, options);
  const running = await opened(definition, { home: temporaryDirectory('fleet') });
  return {
    coder,
    call: (request) =>
      running.call(Job, { request: { task: 'fix', title: 'Fix', branch: 'fix', ...request } }),
  };
}

it(
  "a coding agent's commits get an author only if git's configuration names one for that role",
  TIMEOUT,
  async () => {
    const { top, origin } = scene();
    configure(top, ADA);
    const { call } = await openTeam(top);
    await call({ text: 'USE two' });
    configure(top, { 'author.name': 'Bot', 'author.email': 'bot@example.invalid' });
    await call({ reply: { by: 'ada', text: 'USE three' } });
    expect(identities(origin, 'main..fix')).toEqual(['N Bot Ada', 'N script Skein']);
  },
);

it.skipIf(!has('gpg'))(
  'with gpg: a signed batch lands once, whichever step a crash interrupts',
  TIMEOUT,
  async () => {
    const home = temporaryDirectory('gpg');
    vi.stubEnv('GNUPGHOME', home);
    onTestFinished(() => void execFileSync('gpgconf', ['--homedir', home, '--kill', 'gpg-agent']));
    execFileSync(
      'gpg',
      [
        '--batch',
        '--passphrase',
        '',
        '--quick-generate-key',
        'Ada <ada@example.invalid>',
        'ed25519',
      ],
      {
        stdio: 'ignore',
      },
    );
    const b = await bench(makeRepository());
    configure(b.top, { ...ADA, 'commit.gpgSign': 'true' });
    const chain = [];
    for (const task of ['one', 'two']) {
      const { path } = await b.workspace(task);
      write(path, { [task]: task });
      const composed = await b.compose(await b.take(path, task), task, {
        onto: chain.at(-1)?.commit ?? b.base,
      });
      chain.push({ task, fence: 1, commit: composed.commit });
    }
    const branch = runBranchRef(b.run);
    const payload = {
      ...chain[1],
      run: b.run,
      repository: b.top,
      branch,
      expected: b.base,
      chain,
      asUser: true,
    };
    for (const [at, step] of ['verified', 'ref moved'].entries()) {
      git(b.top, 'update-ref', branch, b.base);
      const checkpoint = (reached) =>
        reached === step ? Promise.reject(new Error('crash')) : undefined;
      await expect(landActivity({ checkpoint })(payload, b.io)).rejects.toThrow('crash');
      // A repeated signature gives another commit.
      vi.stubEnv('GIT_COMMITTER_DATE', `@${1_800_000_000 + at} +0000`);
      const result = await landActivity()(payload, b.io);
      const commits = git(b.top, 'rev-list', '--reverse', `${b.base}..${branch}`).split('\n');
      expect(result).toEqual({
        ok: true,
        already: step === 'ref moved',
        commit: commits[1],
        commits,
      });
      expect(identities(b.top, `${b.base}..${branch}`)).toEqual(['G Ada Ada', 'G Ada Ada']);
    }
    git(b.top, 'update-ref', branch, b.base);
    configure(b.top, { 'user.signingKey': 'unknown' });
    await expect(landActivity()(payload, b.io)).rejects.toThrow('could not be signed');
    expect(git(b.top, 'rev-parse', branch)).toBe(b.base);
  },
);

it.skipIf(!has('ssh-keygen'))(
  'with ssh-keygen: without the key no agent starts, and no agent or check can read it',
  TIMEOUT,
  async () => {
    const { top, at, origin, starts } = scene();
    const key = signWithSsh(top, at('.'));
    renameSync(key, `${key}-away`);
    const { call } = await openTeam(top);
    await expect(call({ text: 'USE two' })).rejects.toThrow('could not be signed');
    expect(starts()).toEqual([]);
    expect(git(origin, 'branch', '--list', 'fix')).toBe('');

    renameSync(`${key}-away`, key);
    const isHidden = (await detectSandbox()).mode === 'full';
    const probe = `test -s ${key}.pub && ${isHidden ? '!' : ''} test -s ${key}`;
    writeFileSync(at('probe.sh'), probe);
    writeFileSync(
      join(top, 'skein.yaml'),
      `checks: ['sh ${at('probe.sh')}']\nagents: { script: { command: 'sh ${at('probe.sh')} && echo > new', price: 0 } }`,
    );
    const sandboxed = await openTeam(top, { request: {} });
    expect(await sandboxed.call({})).toMatchObject({
      state: 'landed',
      description: expect.stringContaining('probe.sh: passed'),
    });
    expect(identities(top, 'main..origin/fix')).toEqual(['G Ada Ada']);
  },
);

it.skipIf(!has('ssh-keygen'))(
  "with ssh-keygen: skein pr pushes signed copies, and merges people's commits on them without an agent",
  TIMEOUT,
  async () => {
    const { top, origin, run, typed, reply, push, forcePush, calls } = hostedProject('pr-signed', {
      notes: 'one\n',
    });
    const key = signWithSsh(top);
    await run({ m: 'echo two >> notes' });
    renameSync(key, `${key}-away`);
    expect(await typed('pr')).toMatchObject({
      code: 4,
      what: expect.stringContaining('could not be signed'),
    });
    expect(git(origin, 'branch', '--list', 'skein/*')).toBe('');
    renameSync(`${key}-away`, key);
    await typed('pr');
    const first = git(origin, 'rev-parse', 'skein/1');
    expect(await typed('pr')).toMatchObject({ code: 0 });
    expect(git(origin, 'rev-parse', 'skein/1')).toBe(first);
    for (const word of ['three', 'four']) {
      push('skein/1', { [word]: '' });
      await reply('m', `printf 'one\\n${word}\\n' > notes`);
      calls();
      expect(await typed('pr')).toMatchObject({ code: 0 });
      expect(calls()).toMatchObject([]);
    }
    expect(git(top, 'diff', 'skein/1', 'origin/skein/1')).toBe('');
    expect(identities(top, 'main..origin/skein/1').toSorted()).toEqual([
      ...Array(5).fill('G Ada Ada'),
      'N T T',
      'N T T',
    ]);
    expect(await typed('verify', '1')).toMatchObject({ code: 0, findings: [] });
    forcePush('skein/1', `reset -q --hard ${first}`);
    expect(await typed('pr')).toMatchObject({ what: expect.stringContaining('was force-pushed') });
  },
);

it.skipIf(!hasGitea || !has('ssh-keygen'))(
  'with Gitea, branches that require signed commits accept every push, merges included',
  TIMEOUT,
  async () => {
    const gitea = await sharedGitea();
    const ada = await gitea.user('ada');
    const shop = await gitea.repository(ada, 'shop', { isEmpty: true });
    const { top, outside, run, typed, reply, script } = project('signed-gitea', {
      notes: 'one\n',
      '.gitea/pull_request_template.md': '---\nname: Default\n---\n- [ ] Tested\n',
    });
    script('fix', 'echo fix >> notes');
    commit(top, {
      'skein.yaml': `forge: gitea\nchecks: [grep -q good value]\nagents: { script: { command: 'sh ${outside}/agent.sh', price: 0 } }`,
    });
    git(top, 'remote', 'add', 'origin', shop.remoteUrlAs(ada));
    git(top, 'push', '-q', 'origin', 'main');
    for (const rule_name of ['skein/*', 'fix']) {
      await ada.api('POST', `${shop.path}/branch_protections`, {
        rule_name,
        enable_push: true,
        require_signed_commits: true,
      });
    }
    vi.stubEnv('SKEIN_FORGE_TOKEN', ada.token);
    await run({ a: 'echo a >> notes', 'b, needs: a': 'echo > b' });
    expect(await typed('pr')).toMatchObject({
      code: 4,
      details: [expect.stringContaining('unverified commit')],
    });

    const key = signWithSsh(top);
    await registerKey(gitea, ada, key);
    const { call } = await openTeam(top);
    await call({ text: 'DO fix' });
    expect(await typed('pr', '1')).toMatchObject({ code: 0 });
    expect(await typed('pr', '1', '--each')).toMatchObject({ code: 0 });
    // Gitea also verifies the commits that a merge brings into the branch.
    execFileSync('sh', ['-c', 'echo main >> notes; git commit -qam Main'], { cwd: top });
    git(top, 'push', '-q', 'origin', 'main');
    await reply('b', 'echo more >> b');
    expect(await typed('pr', '1', '--each')).toMatchObject({ code: 0 });
    expect(await typed('pr', '1')).toMatchObject({ code: 0 });
    const { run: number, commit: tip } = await call({ update: true });
    expect(tip).toBe(git(top, 'rev-parse', `skein/${number}`));
    for (const command of ['verify', 'replay']) {
      expect(await typed(command, number)).toMatchObject({ code: 0 });
    }
    for (const branch of ['fix', 'skein/1', 'skein/1-a', 'skein/1-b']) {
      const commits = await ada.api(
        'GET',
        `${shop.path}/commits?sha=${encodeURIComponent(branch)}&not=main`,
      );
      expect(
        new Set(
          commits.map(
            ({ author, commit: { verification } }) => `${author.login} ${verification.verified}`,
          ),
        ),
      ).toEqual(new Set(['ada true']));
      expect(
        commits.some(({ parents }) => parents.length === 2),
        branch,
      ).toBe(true);
    }
    expect((await ada.api('GET', `${shop.path}/pulls/1`)).body).toMatch(
      /^<!-- skein:begin[^]*skein:end -->\s+- \[ \] Tested$/,
    );
  },
);

/**
 * Gitea trusts an SSH key only once its owner has signed a token with it, for which it has no API.
 */
async function registerKey(gitea, user, key) {
  const content = readFileSync(`${key}.pub`, 'utf8');
  const { fingerprint } = await user.api('POST', '/user/keys', { title: 'signing', key: content });
  const cookies = new Map();
  const page = async (path, fields) => {
    const body =
      fields &&
      new URLSearchParams({ ...fields, _csrf: decodeURIComponent(cookies.get('_csrf') ?? '') });
    const headers = { cookie: [...cookies].map((pair) => pair.join('=')).join('; ') };
    const response = await fetch(`${gitea.url}${path}`, {
      headers,
      redirect: 'manual',
      ...(body && { method: 'POST', body }),
    });
    for (const cookie of response.headers.getSetCookie()) {
      cookies.set(.../^([^=]+)=([^;]*)/.exec(cookie).slice(1));
    }
    return response.text();
  };
  await page('/user/login', { user_name: user.name, password: PASSWORD });
  const form = await page(`/user/settings/keys?verify_ssh=${encodeURIComponent(fingerprint)}`);
  const [, token] = /value="([0-9a-f]{64})"/.exec(form);
  const signature = execFileSync('ssh-keygen', ['-q', '-Y', 'sign', '-n', 'gitea', '-f', key], {
    input: token,
    encoding: 'utf8',
  });
  await page('/user/settings/keys', {
    type: 'verify_ssh',
    title: 'signing',
    content,
    fingerprint,
    signature,
  });
}

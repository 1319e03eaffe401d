/** None of these tests sends a request. */
import { describe, expect, it } from 'vitest';
import { locateRepository, openForge, openLinear } from './open.ts';

describe('locateRepository', () => {
  it.each([
    ['https://github.com/acme/shop.git', {}, 'https://github.com'],
    [
      'https://user:secret@git.example:8443/tools/gitea/acme/shop/',
      {},
      'https://git.example:8443/tools/gitea',
    ],
    ['git@git.example:acme/shop.git', {}, 'https://git.example'],
    ['git.example:/acme/shop', {}, 'https://git.example'],
    ['ssh://git@ssh.github.com:443/acme/shop.git', {}, 'https://github.com'],
    ['http://[::1]:3000/acme/shop.git', {}, 'http://[::1]:3000'],
    [
      'http://git.example/acme/shop',
      { SKEIN_FORGE_URL: 'http://git.example/api/v1/' },
      'http://git.example',
    ],
    [
      '/srv/mirror.git',
      { SKEIN_FORGE_URL: 'https://git.example', SKEIN_FORGE_REPOSITORY: 'acme/shop' },
      'https://git.example',
    ],
  ])('finds the server of %s', (remote, env, server) => {
    expect(locateRepository(remote, env)).toEqual({ server, repository: 'acme/shop' });
  });

  it.each([
    ['http://user:secret@git.example/acme/shop', {}, /unencrypted/],
    ['https://user:secret@git.example/shop', {}, /does not name a repository/],
    ['/srv/acme/shop.git', {}, /does not name a repository/],
    [
      'file:///srv/acme/shop.git',
      { SKEIN_FORGE_REPOSITORY: 'acme/shop' },
      /does not name a server/,
    ],
    ['git@git.example:acme/shop', { SKEIN_FORGE_REPOSITORY: '../user' }, /^SKEIN_FORGE_REPOSITORY/],
    [
      'git@git.example:acme/shop',
      { SKEIN_FORGE_URL: 'https://user:secret@git.example' },
      /^SKEIN_FORGE_URL/,
    ],
  ])('refuses %s with %o, and quotes no password', (remote, env, what) => {
    expect(() => locateRepository(remote, env)).toThrow(what);
    expect(() => locateRepository(remote, env)).not.toThrow(/secret/);
  });
});

describe('locateRepository with nested groups', () => {
  const prefixed = { SKEIN_FORGE_URL: 'https://git.example/gitlab/api/v4' };

  it.each([
    ['https://gitlab.com/acme/web/shop.git', {}, 'https://gitlab.com'],
    ['ssh://git@altssh.gitlab.com:443/acme/web/shop.git', {}, 'https://gitlab.com'],
    ['git@git.example:acme/web/shop.git', {}, 'https://git.example'],
    ['git@git.example:acme/web/shop.git', prefixed, 'https://git.example/gitlab'],
    ['https://git.example/gitlab/acme/web/shop.git', prefixed, 'https://git.example/gitlab'],
    [
      'https://git.example/gitlab/acme/web/shop',
      { SKEIN_FORGE_REPOSITORY: 'acme/web/shop' },
      'https://git.example/gitlab',
    ],
    [
      'https://git.example/a/mirror/of/it',
      { SKEIN_FORGE_REPOSITORY: 'acme/web/shop' },
      'https://git.example',
    ],
  ])('finds the server of %s with %o', (remote, env, server) => {
    expect(locateRepository(remote, env, { isNested: true })).toEqual({
      server,
      repository: 'acme/web/shop',
    });
  });

  it.each(['shop', 'acme/../user', 'acme//shop'])('refuses the project %s', (path) => {
    expect(() =>
      locateRepository('git@git.example:a/b', { SKEIN_FORGE_REPOSITORY: path }, { isNested: true }),
    ).toThrow(/does not name a repository/);
  });
});

describe('opening a forge client', () => {
  const remoteUrl = 'https://git.example/acme/shop';

  it.each([
    [
      'github',
      { GITHUB_TOKEN: 'secret', GITEA_TOKEN: 'secret' },
      'there is no token for GitHub at git.example',
    ],
    [
      'gitlab',
      { GITLAB_TOKEN: 'secret', GITHUB_TOKEN: 'secret' },
      'there is no token for GitLab at git.example',
    ],
    ['gitea', { GITHUB_TOKEN: 'secret' }, 'there is no token for Gitea at git.example'],
    [
      'gitea',
      { GITEA_TOKEN: 'two\nlines' },
      'GITEA_TOKEN does not give a token: expected one word of ASCII characters',
    ],
    [
      'gitea',
      { SKEIN_FORGE_TOKEN_FILE: 'secret', GITEA_TOKEN: 'other' },
      'cannot read the file in SKEIN_FORGE_TOKEN_FILE (ENOENT)',
    ],
  ] as const)(
    'for %s with the environment %o fails, and says why it has no usable token',
    async (kind, env, what) => {
      await expect(openForge({ kind, remoteUrl, env })).rejects.toMatchObject({
        problem: { kind: 'missing', what },
      });
    },
  );

  it('refuses plain http to a Linear that is not on this machine', async () => {
    const env = { LINEAR_API_KEY: 'secret', SKEIN_LINEAR_URL: 'http://linear.example' };
    await expect(openLinear({ team: 'ENG', label: 'skein', env })).rejects.toThrow(/unencrypted/);
  });

  it("copies the token at once, and gives it to git for this server only, after the user's own settings", async () => {
    const env = {
      SKEIN_FORGE_TOKEN: 'first',
      GITEA_TOKEN: 'other',
      GIT_CONFIG_COUNT: '1',
      GIT_CONFIG_KEY_0: 'a.b',
      GIT_CONFIG_VALUE_0: 'c',
    };
    const opening = openForge({ kind: 'gitea', remoteUrl, env });
    env.SKEIN_FORGE_TOKEN = 'second';
    expect(await (await opening).gitEnvironment()).toMatchObject({
      GIT_CONFIG_COUNT: '3',
      GIT_CONFIG_KEY_0: 'a.b',
      GIT_CONFIG_KEY_1: 'http.https://git.example/.extraHeader',
      GIT_CONFIG_VALUE_1: `Authorization: Basic ${btoa('x-access-token:first')}`,
    });
  });
});

/**
 * Opens a client for GitHub, GitLab, Gitea or Linear: finds the server, the repository and the
 * token, and loads the client's code. Only the git remote and the environment can name a server, so
 * no file in a repository can redirect the token.
 */
import { resolve } from 'node:path';
import { errorMessage } from '../../../core/kernel/index.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { isLoopback } from '../../../runtime/embedded/http-guard.ts';
import { Connection } from './connection.ts';
import { APP_ID, APP_KEY_FILE, AppConnection } from './github-app.ts';
import type { ForgeClient, ForgeKind, ServiceClient, Tracker } from './types.ts';

type Environment = Readonly<Record<string, string | undefined>>;
type GitSetting = readonly [key: string, value: string];

/** They hold the token for any forge, and take precedence over a service's usual variables. */
const TOKEN_VARIABLES = ['SKEIN_FORGE_TOKEN_FILE', 'SKEIN_FORGE_TOKEN'];
const NAME_CHARACTERS = 'abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-';

/** The variables that hold a token or lead to one. No agent or check may see them. */
export const FORGE_SECRET_VARIABLES: readonly string[] = [
  'SKEIN_FORGE_TOKEN',
  'SKEIN_FORGE_TOKEN_FILE',
  'GITHUB_TOKEN',
  'GH_TOKEN',
  APP_KEY_FILE,
  'GITEA_TOKEN',
  'GITLAB_TOKEN',
  'LINEAR_API_KEY',
  'LINEAR_API_KEY_FILE',
];

/**
 * The client for the repository at `remoteUrl`. It sends no request yet. `SKEIN_FORGE_URL`
 * overrides the server and `SKEIN_FORGE_REPOSITORY` the name. The token comes from the file
 * `SKEIN_FORGE_TOKEN_FILE`, which is read for each request, else from `SKEIN_FORGE_TOKEN`, else
 * from the service's usual variable. A GitHub App, from `SKEIN_GITHUB_APP_ID` and
 * `SKEIN_GITHUB_APP_KEY_FILE`, takes precedence over a token. Rejects with `ProblemError`.
 */
export async function openForge(options: {
  readonly kind: ForgeKind;
  readonly remoteUrl: string;
  readonly env: Environment;
}): Promise<ForgeClient> {
  const { kind, remoteUrl } = options;
  const env = { ...options.env };
  if (kind === 'gitlab') return openGitLabProject(remoteUrl, env);
  if (kind === 'gitea') return openGiteaRepository(remoteUrl, env);
  return openGitHubRepository(remoteUrl, env);
}

async function openGitHubRepository(remoteUrl: string, env: Environment): Promise<ForgeClient> {
  const { server, repository } = locateRepository(remoteUrl, env);
  const { host, hostname } = new URL(server);
  // `GITHUB_TOKEN`, `GH_TOKEN` and an app's key are normally for github.com. Use them for another
  // server only if it is local or the user has named it in `SKEIN_FORGE_URL`. The git remote alone
  // is not enough.
  const isUsualHost =
    /^github\.com$|\.ghe\.com$/.test(hostname) ||
    isLoopback(hostname) ||
    Boolean(env.SKEIN_FORGE_URL);

  if (env[APP_ID] || env[APP_KEY_FILE]) {
    if (isUsualHost) return openGitHubApp(server, repository, env);
    const next = `if the app is registered there, set SKEIN_FORGE_URL=${server}; otherwise unset ${APP_ID} and ${APP_KEY_FILE}`;
    throw new ProblemError({
      kind: 'usage',
      what: `the GitHub App's credentials would go to ${host}, which only the remote names`,
      next,
    });
  }

  const variables = [...TOKEN_VARIABLES];
  if (isUsualHost) variables.push('GITHUB_TOKEN', 'GH_TOKEN');
  const connection = connect(`GitHub at ${host}`, env, variables, (token) => `token ${token}`);

  const { openGitHub } = await import('./github.ts');
  return {
    ...openGitHub(await loadPackage('@octokit/rest', 'GitHub'), connection, server, repository),
    gitEnvironment: async () => gitEnvironment(server, connection.token(), env),
  };
}

async function openGiteaRepository(remoteUrl: string, env: Environment): Promise<ForgeClient> {
  const { server, repository } = locateRepository(remoteUrl, env);
  const { host } = new URL(server);
  const variables = [...TOKEN_VARIABLES, 'GITEA_TOKEN'];
  const connection = connect(`Gitea at ${host}`, env, variables, (token) => `token ${token}`);

  const { openGitea } = await import('./gitea.ts');
  return {
    ...openGitea(connection, server, repository),
    gitEnvironment: async () => gitEnvironment(server, connection.token(), env),
  };
}

async function openGitLabProject(remoteUrl: string, env: Environment): Promise<ForgeClient> {
  const { server, repository } = locateRepository(remoteUrl, env, { isNested: true });
  const { host, hostname } = new URL(server);
  // Like `GITHUB_TOKEN`, `GITLAB_TOKEN` goes to a self-managed server only if the user has named
  // that server.
  const isUsualHost =
    hostname === 'gitlab.com' || isLoopback(hostname) || Boolean(env.SKEIN_FORGE_URL);
  const variables = [...TOKEN_VARIABLES];
  if (isUsualHost) variables.push('GITLAB_TOKEN');
  const connection = connect(`GitLab at ${host}`, env, variables, (token) => `Bearer ${token}`);

  const { openGitLab } = await import('./gitlab.ts');
  const client = openGitLab(
    await loadPackage('@gitbeaker/core', 'GitLab'),
    connection,
    server,
    repository,
  );
  return {
    ...client,
    gitEnvironment: async () =>
      gitEnvironment(server, connection.token(), env, addGitSuffix(remoteUrl)),
  };
}

/**
 * The git settings that add `.git` to an HTTP remote, because GitLab redirects one without it.
 * `insteadOf` matches every URL that starts with its value, and the longest match wins, so each
 * longer name gets a rule that leaves it as it is.
 */
function addGitSuffix(remoteUrl: string): GitSetting[] {
  const bare = remoteUrl.replace(/\/+$/, '');
  if (!/^https?:\/\//i.test(bare) || bare.endsWith('.git')) return [];
  const longer = Array.from(NAME_CHARACTERS, (character) => bare + character);
  return [
    [`url.${bare}.git.insteadOf`, bare],
    ...longer.map((url): GitSetting => [`url.${url}.insteadOf`, url]),
  ];
}

/**
 * The issues with `label` of the Linear team with the key `team`, such as `ENG`. Accounts are
 * e-mail addresses. The API key comes from the file `LINEAR_API_KEY_FILE`, else from
 * `LINEAR_API_KEY`. `SKEIN_LINEAR_URL` overrides the endpoint. Rejects with `ProblemError`.
 */
export async function openLinear(options: {
  readonly team: string;
  readonly label: string;
  readonly env: Environment;
}): Promise<Tracker & ServiceClient> {
  const { team, label, env } = options;
  const url = parseServer('SKEIN_LINEAR_URL', env.SKEIN_LINEAR_URL || 'https://api.linear.app');
  if (url.pathname === '/') url.pathname = '/graphql';
  if (url.protocol === 'http:' && !isLoopback(url.hostname)) {
    throw new ProblemError({
      kind: 'usage',
      what: `the API key would travel to ${url.host} unencrypted`,
      next: 'use https in SKEIN_LINEAR_URL',
    });
  }

  const connection = connect('Linear', env, ['LINEAR_API_KEY_FILE', 'LINEAR_API_KEY'], (key) =>
    key.startsWith('lin_oauth_') ? `Bearer ${key}` : key,
  );
  const { linearTickets } = await import('./linear.ts');
  return linearTickets(
    await loadPackage('@linear/sdk', 'Linear'),
    connection,
    url.href,
    team,
    label,
  );
}

/**
 * Finds the server and `owner/name` of a git remote. `server` is the address of the web pages,
 * without a final slash. Errors do not quote the remote, which may contain a password. With
 * `isNested`, the owner may be a group within groups. The remote then does not show where a path
 * prefix of the server ends, so that takes `SKEIN_FORGE_URL` or `SKEIN_FORGE_REPOSITORY`.
 */
export function locateRepository(
  remoteUrl: string,
  env: Environment,
  { isNested = false }: { readonly isNested?: boolean } = {},
): { server: string; repository: string } {
  const remote = parseRemote(remoteUrl);
  const repository = repositoryName(remote, env, isNested);
  const url = serverUrl(remote, repository, env, isNested);
  if (url === null) {
    throw new ProblemError({
      kind: 'usage',
      what: "the remote's URL does not name a server",
      next: 'set SKEIN_FORGE_URL to the address of the forge',
    });
  }

  const origin = url.origin.replace(
    /^https:\/\/(?:ssh|altssh|www|api)\.(github|gitlab)\.com$/,
    'https://$1.com',
  );
  return { server: origin + serverPath(url), repository };
}

/** Parses a URL or an address such as `git@host:owner/name`. Null if the remote has no host. */
function parseRemote(remoteUrl: string): URL | null {
  const scpLike = /^(?:[^@/]+@)?(\[[^\]]+\]|[^:/@]{2,}):(?!\/\/)\/?(.*)$/.exec(remoteUrl.trim());
  const url = URL.parse(scpLike === null ? remoteUrl : `ssh://${scpLike[1]}/${scpLike[2]}`);
  return url?.hostname === '' ? null : url;
}

function repositoryName(remote: URL | null, env: Environment, isNested: boolean): string {
  let repository: string;
  if (env.SKEIN_FORGE_REPOSITORY) repository = env.SKEIN_FORGE_REPOSITORY;
  else if (isNested) repository = nestedPath(remote, env);
  else repository = remotePath(remote).split('/').slice(-2).join('/');

  const names = repository.split('/');
  const hasValidDepth = isNested ? names.length >= 2 : names.length === 2;
  if (hasValidDepth && names.every((name) => /^(?!\.+$)[\w.-]+$/.test(name))) return repository;

  const origin = env.SKEIN_FORGE_REPOSITORY ? 'SKEIN_FORGE_REPOSITORY' : "the remote's URL";
  throw new ProblemError({
    kind: 'usage',
    what: `${origin} does not name a repository`,
    next: 'set SKEIN_FORGE_REPOSITORY to OWNER/NAME',
  });
}

/** Null if neither the environment nor the remote names a server. */
function serverUrl(
  remote: URL | null,
  repository: string,
  env: Environment,
  isNested: boolean,
): URL | null {
  if (env.SKEIN_FORGE_URL) return parseServer('SKEIN_FORGE_URL', env.SKEIN_FORGE_URL);
  if (remote === null) return null;
  const isHttp = remote.protocol === 'http:' || remote.protocol === 'https:';
  if (!isHttp) return URL.parse(`https://${remote.hostname}`);

  // What precedes the repository's name in the path is the server's prefix.
  const segments = remotePath(remote).split('/');
  const depth = repository.split('/').length;
  const isOtherProject = isNested && segments.slice(-depth).join('/') !== repository;
  const prefix = isOtherProject ? '' : segments.slice(0, -depth).join('/');
  const url = new URL(remote.origin + prefix);
  if (url.protocol === 'http:' && !isLoopback(url.hostname)) {
    throw new ProblemError({
      kind: 'usage',
      what: `the token would travel to ${url.host} unencrypted`,
      next: `use an https remote, or set SKEIN_FORGE_URL=${url.href} to allow it`,
    });
  }
  return url;
}

function remotePath(remote: URL | null): string {
  return (remote?.pathname ?? '').replace(/(\.git)?\/*$/, '');
}

function serverPath({ pathname }: URL): string {
  return pathname.replace(/(\/api\/v[134])?\/*$/, '');
}

/**
 * The whole path of a remote, without the path prefix of the server in `SKEIN_FORGE_URL`, which
 * only HTTP remotes have.
 */
function nestedPath(remote: URL | null, env: Environment): string {
  const path = remotePath(remote);
  let prefix = '/';
  if (env.SKEIN_FORGE_URL && remote?.protocol.startsWith('http')) {
    prefix = `${serverPath(parseServer('SKEIN_FORGE_URL', env.SKEIN_FORGE_URL))}/`;
  }
  return path.slice(path.startsWith(prefix) ? prefix.length : 1);
}

async function openGitHubApp(
  server: string,
  repository: string,
  env: Environment,
): Promise<ForgeClient> {
  const id = env[APP_ID]?.trim() ?? '';
  const keyFile = env[APP_KEY_FILE];
  if (id === '' || !keyFile) {
    throw new ProblemError({
      kind: 'missing',
      what: 'a GitHub App needs both its id and its private key',
      next: `set ${APP_ID} and ${APP_KEY_FILE}, or neither`,
    });
  }
  if (!/^[\w.]{1,64}$/.test(id)) {
    throw new ProblemError({
      kind: 'usage',
      what: `${APP_ID} is not the id of an app`,
      next: "use the App ID or the Client ID from the app's settings",
    });
  }

  const [{ openGitHub }, { apiRoot }] = await Promise.all([
    import('./github.ts'),
    import('./github-api.ts'),
  ]);
  const settings = { id, keyFile: resolve(keyFile), root: apiRoot(server), repository };
  let connection: AppConnection;
  try {
    connection = new AppConnection(`GitHub at ${new URL(server).host}`, settings);
  } catch (error) {
    throw new ProblemError({
      kind: 'missing',
      what: errorMessage(error),
      next: `correct ${APP_KEY_FILE}`,
    });
  }

  return {
    ...openGitHub(await loadPackage('@octokit/rest', 'GitHub'), connection, server, repository),
    async gitEnvironment() {
      await connection.authenticate();
      return gitEnvironment(server, connection.token(), env);
    },
  };
}

function parseServer(variable: string, text: string): URL {
  const url = URL.parse(text);
  if (
    url !== null &&
    /^https?:$/.test(url.protocol) &&
    url.username + url.password + url.search + url.hash === ''
  ) {
    return url;
  }
  throw new ProblemError({
    kind: 'usage',
    what: `${variable} is not an http or https URL without credentials or a query`,
    next: `correct ${variable}`,
  });
}

/**
 * Creates a connection with the token from the first of `variables` that is set. `variables[0]`
 * names a file, and the others contain the token itself.
 */
function connect(
  name: string,
  env: Environment,
  variables: readonly string[],
  header: (token: string) => string,
): Connection {
  const variable = variables.find((candidate) => env[candidate]);
  if (variable === undefined) {
    throw new ProblemError({
      kind: 'missing',
      what: `there is no token for ${name}`,
      next: `set one of ${variables.join(', ')}`,
    });
  }

  const value = env[variable]!;
  const isFile = variable === variables[0];
  const source = isFile ? { variable, file: resolve(value) } : { variable, value };
  const connection = new Connection(name, source, header);
  try {
    connection.token();
  } catch (error) {
    throw new ProblemError({
      kind: 'missing',
      what: errorMessage(error),
      next: `correct ${variable}`,
    });
  }
  return connection;
}

/**
 * Imports an optional SDK. The specifier is a variable, which keeps megabytes of the SDKs' types
 * out of the build.
 */
function loadPackage<T>(name: string, service: string): Promise<T> {
  return (import(name) as Promise<T>).catch((cause: unknown) => {
    throw new ProblemError({
      kind: 'missing',
      what: `${service} requires an optional package`,
      next: `npm install ${name}`,
      details: [errorMessage(cause)],
    });
  });
}

/**
 * The variables that make git send the token to this server only. They extend any git settings that
 * the environment already has.
 */
function gitEnvironment(
  server: string,
  token: string,
  env: Environment,
  more: readonly GitSetting[] = [],
): Record<string, string> {
  const inheritedCount = Number(env.GIT_CONFIG_COUNT) || 0;
  const inherited = Array.from({ length: inheritedCount }, (_, i): GitSetting => [
    env[`GIT_CONFIG_KEY_${i}`] ?? '',
    env[`GIT_CONFIG_VALUE_${i}`] ?? '',
  ]);
  const settings: GitSetting[] = [
    ...inherited,
    [`http.${server}/.extraHeader`, `Authorization: Basic ${btoa(`x-access-token:${token}`)}`],
    // After a redirect, git would send the header to the new host.
    [`http.${server}/.followRedirects`, 'false'],
    ...more,
  ];

  const variables: Record<string, string> = {
    GIT_TERMINAL_PROMPT: '0',
    GIT_CONFIG_COUNT: String(settings.length),
  };
  for (const [i, [key, value]] of settings.entries()) {
    variables[`GIT_CONFIG_KEY_${i}`] = key;
    variables[`GIT_CONFIG_VALUE_${i}`] = value;
  }
  return variables;
}

/**
 * A real Gitea on loopback, with SQLite and everything switched off that would contact another
 * host.
 */
import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { IsolatedMachine } from './isolated-machine.ts';
import { sharedServer } from '../support/shared-servers.ts';
import { temporaryDirectory } from '../support/temporary.ts';

/**
 * For `it.skipIf(!hasGitea)`. Begin the title with "with Gitea", which test/allowed-skips.txt
 * lists.
 */
export const hasGitea: boolean = spawnSync('sh', ['-c', 'command -v gitea']).status === 0;

export const PASSWORD = 'dummy-password';
const SCOPES = ['write:repository', 'write:issue', 'read:user'];

/** Its first connection to the socket says that it listens. */
const RELAY = `
const net = require('node:net');
net.createServer((inner) => {
  const outer = net.connect(process.argv[1]);
  for (const socket of [inner, outer]) socket.on('error', () => (inner.destroy(), outer.destroy()));
  inner.pipe(outer).pipe(inner);
}).listen(Number(process.argv[2]), '127.0.0.1', () => net.connect(process.argv[1]).end());`;

/**
 * Replaces the hooks that Gitea gives each repository, which start Gitea's large binary three times
 * for every push. It leaves out the starts that do nothing: those for Gitea's internal pushes, and
 * `update`, which only guards refs/pull.
 */
const HOOK = `#!/bin/sh
name=\${0##*/}
[ "$GITEA_INTERNAL_PUSH" = true ] && exit 0
[ "$name" = update ] && [ "\${1#refs/pull/}" = "$1" ] && exit 0
exec gitea hook --config "\${0%/*}/../app.ini" "$name" "$@"
`;

export interface GiteaUser {
  readonly name: string;
  /** Has only the scopes that Skein documents. */
  readonly token: string;
  /** A request below /api/v1 as this user. Rejects unless it succeeds. */
  // oxlint-disable-next-line typescript/no-explicit-any -- tests read what they need from Gitea's responses
  api<T = any>(method: string, path: string, body?: object): Promise<T>;
}

export interface Gitea {
  readonly url: string;
  user(name: string): Promise<GiteaUser>;
  /** A public repository. Its branch `main` has a README, unless it `isEmpty`. */
  repository(
    owner: GiteaUser,
    name: string,
    options?: { writers?: readonly GiteaUser[]; isEmpty?: boolean; isPrivate?: boolean },
  ): Promise<GiteaRepository>;
}

export interface OwnGitea extends Gitea, AsyncDisposable {
  /** Has git's hooks in `hooks`, and the bare repositories in `data/gitea-repositories`. */
  readonly directory: string;
}

export class GiteaRepository {
  /** For git. It has no credentials. */
  readonly remoteUrl: string;
  /** `/repos/OWNER/NAME`, for `api`. */
  readonly path: string;
  readonly owner: GiteaUser;
  readonly name: string;
  readonly #labels = new Map<string, Promise<{ id: number }>>();

  constructor(url: string, owner: GiteaUser, name: string) {
    this.remoteUrl = `${url}/${owner.name}/${name}.git`;
    this.path = `/repos/${owner.name}/${name}`;
    this.owner = owner;
    this.name = name;
  }

  /** For a test's own pushes. */
  remoteUrlAs(user: GiteaUser): string {
    return this.remoteUrl.replace('//', `//${user.name}:${user.token}@`);
  }

  /** Resolves with its number. Gitea ignores the labels of someone who cannot write. */
  async issue(
    by: GiteaUser,
    title: string,
    body = '',
    labels: readonly string[] = [],
  ): Promise<number> {
    const ids = await Promise.all(labels.map((name) => this.#labelId(name)));
    return (await by.api('POST', `${this.path}/issues`, { title, body, labels: ids })).number;
  }

  async label(by: GiteaUser, number: number, name: string): Promise<void> {
    await by.api('POST', `${this.path}/issues/${number}/labels`, {
      labels: [await this.#labelId(name)],
    });
  }

  async unlabel(by: GiteaUser, number: number, name: string): Promise<void> {
    await by.api('DELETE', `${this.path}/issues/${number}/labels/${await this.#labelId(name)}`);
  }

  /** Changes an issue or a pull request. */
  async edit(
    by: GiteaUser,
    number: number,
    fields: { title?: string; body?: string; state?: 'open' | 'closed' },
  ): Promise<void> {
    await by.api('PATCH', `${this.path}/issues/${number}`, fields);
  }

  /**
   * Attaches a file to `target`, which is an issue's number or `comments/ID`. Resolves with its
   * URL.
   */
  async upload(by: GiteaUser, target: number | string, bytes: Uint8Array): Promise<string> {
    const form = new FormData();
    form.set('attachment', new Blob([bytes]), 'screen.png');
    return (await by.api('POST', `${this.path}/issues/${target}/assets`, form))
      .browser_download_url;
  }

  async block(number: number, blocker: number): Promise<void> {
    const fields = { owner: this.owner.name, repo: this.name, index: blocker };
    await this.owner.api('POST', `${this.path}/issues/${number}/dependencies`, fields);
  }

  /** On an issue or a pull request. Resolves with the comment's id. */
  async comment(by: GiteaUser, number: number, body: string): Promise<number> {
    return (await by.api('POST', `${this.path}/issues/${number}/comments`, { body })).id;
  }

  comments(
    number: number,
  ): Promise<{ id: number; body: string; user: { login: string }; updated_at: string }[]> {
    return this.owner.api('GET', `${this.path}/issues/${number}/comments`);
  }

  async review(
    by: GiteaUser,
    number: number,
    event: 'APPROVED' | 'REQUEST_CHANGES' | 'COMMENT' | 'PENDING',
    body: string,
    lines: readonly { path: string; line: number; body: string }[] = [],
  ): Promise<number> {
    const comments = lines.map((each) => ({
      path: each.path,
      new_position: each.line,
      body: each.body,
    }));
    return (await by.api('POST', `${this.path}/pulls/${number}/reviews`, { event, body, comments }))
      .id;
  }

  async status(
    commit: string,
    context: string,
    state: 'pending' | 'success' | 'failure' | 'error' | 'warning' | 'skipped',
    description = '',
  ): Promise<void> {
    await this.owner.api('POST', `${this.path}/statuses/${commit}`, {
      context,
      state,
      description,
    });
  }

  /**
   * Writes one file on `branch`, which starts from `from` if that is given. Resolves with the
   * commit.
   */
  async commit(
    by: GiteaUser,
    branch: string,
    file: string,
    content: string,
    from?: string,
  ): Promise<string> {
    const path = `${this.path}/contents/${file}`;
    const fields = {
      branch: from ?? branch,
      new_branch: branch,
      content: Buffer.from(content).toString('base64'),
    };
    for (let attempt = 1; ; attempt++) {
      const existing = await by
        .api('GET', `${path}?ref=${encodeURIComponent(from ?? branch)}`)
        .catch(() => null);
      if (attempt > 1 && from === undefined && existing?.content === fields.content) {
        return existing.last_commit_sha;
      }
      try {
        return (
          await by.api(existing === null ? 'POST' : 'PUT', path, { ...fields, sha: existing?.sha })
        ).commit.sha;
      } catch (error) {
        // Gitea pushes from a temporary clone, which fails if a merge moves the branch meanwhile.
        if (attempt === 10 || !/: (?:409|500) /.test(error.message)) throw error;
        await delay(100 * attempt);
      }
    }
  }

  async #labelId(name: string): Promise<number> {
    if (!this.#labels.has(name)) {
      this.#labels.set(
        name,
        this.owner.api('POST', `${this.path}/labels`, { name, color: '#336699' }),
      );
    }
    return (await this.#labels.get(name)!).id;
  }
}

/** The server that all test files share. The names of a test's users must be unique among them. */
export async function sharedGitea(): Promise<Gitea> {
  return giteaAt((await sharedServer('gitea')).url);
}

/**
 * A test's own server. `settings` are further lines of app.ini. @example await using gitea = await
 * startGitea();
 */
export async function startGitea(settings = ''): Promise<OwnGitea> {
  const top = temporaryDirectory('gitea', '/var/tmp');
  const probe = createServer().listen(0, '127.0.0.1');
  await once(probe, 'listening');
  const { port } = probe.address() as AddressInfo;
  await once(probe.close(), 'close');
  const url = `http://127.0.0.1:${port}`;
  const config = join(top, 'app.ini');
  mkdirSync(join(top, 'data'));
  mkdirSync(join(top, 'hooks'));
  for (const name of ['pre-receive', 'update', 'post-receive', 'proc-receive']) {
    writeFileSync(join(top, 'hooks', name), HOOK, { mode: 0o755 });
  }
  writeFileSync(config, `${configuration(top, port)}\n${settings}\n`);
  // GOGC trades memory for CPU time, in the server and in its hooks.
  const env = {
    PATH: process.env.PATH,
    HOME: top,
    USER: userInfo().username,
    GITEA_WORK_DIR: top,
    GOGC: '400',
  };
  // The shell ends Gitea when its stdin closes, so it cannot outlive the test.
  const script =
    'exec 3<&0; gitea web --config "$1" > "$2" 2>&1 & pid=$!; (read -r _ <&3; kill -9 $pid) & wait $pid';
  const server = spawn('sh', ['-c', script, 'sh', config, join(top, 'log')], {
    env,
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  const exited = once(server, 'exit');
  const dispose = async (): Promise<void> => {
    server.stdin.end();
    await exited;
    rmSync(top, { recursive: true, force: true, maxRetries: 10 });
  };

  try {
    while (!(await fetch(`${url}/api/healthz`).catch(() => null))?.ok) {
      if (server.exitCode !== null) {
        throw new Error(`Gitea did not start: ${readFileSync(join(top, 'log'), 'utf8')}`);
      }
      await delay(100);
    }
    const account = [
      '--username',
      'operator',
      '--password',
      PASSWORD,
      '--email',
      'operator@example.invalid',
      '--admin',
    ];
    await promisify(execFile)(
      'gitea',
      ['admin', 'user', 'create', '--config', config, ...account],
      { env },
    );
  } catch (error) {
    await dispose();
    throw error;
  }

  return { ...giteaAt(url), directory: top, [Symbol.asyncDispose]: dispose };
}

function giteaAt(url: string): Gitea {
  const request = (authorization: string): GiteaUser['api'] => {
    return async (method, path, body) => {
      const isForm = body instanceof FormData;
      const headers = { authorization, ...(!isForm && { 'content-type': 'application/json' }) };
      const response = await fetch(`${url}/api/v1${path}`, {
        method,
        headers,
        ...(body && { body: isForm ? body : JSON.stringify(body) }),
      });
      const text = await response.text();
      if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`);
      return text === '' ? null : JSON.parse(text);
    };
  };
  const signIn = async (name: string): Promise<GiteaUser> => {
    const api = request(`Basic ${btoa(`${name}:${PASSWORD}`)}`);
    return {
      name,
      api,
      token: (await api('POST', `/users/${name}/tokens`, { name: 'skein', scopes: SCOPES })).sha1,
    };
  };

  const admin = request(`Basic ${btoa(`operator:${PASSWORD}`)}`);

  return {
    url,
    async user(name) {
      const fields = {
        username: name,
        password: PASSWORD,
        email: `${name}@example.invalid`,
        must_change_password: false,
      };
      await admin('POST', '/admin/users', fields);
      return signIn(name);
    },
    async repository(owner, name, { writers = [], isEmpty = false, isPrivate = false } = {}) {
      await owner.api('POST', '/user/repos', {
        name,
        auto_init: !isEmpty,
        default_branch: 'main',
        private: isPrivate,
      });
      const repository = new GiteaRepository(url, owner, name);
      for (const writer of writers) {
        await owner.api('PUT', `${repository.path}/collaborators/${writer.name}`, {
          permission: 'write',
        });
      }
      return repository;
    },
  };
}

/** Makes a port of loopback reachable in the machine's network namespace too. */
export async function forwardPort(
  machine: IsolatedMachine,
  port: number,
): Promise<AsyncDisposable> {
  const socket = join(machine.home, '..', `port-${port}.sock`);
  const bridge = createServer((inner) => {
    const outer = connect(port, '127.0.0.1');
    for (const each of [inner, outer]) each.on('error', () => (inner.destroy(), outer.destroy()));
    inner.pipe(outer).pipe(inner);
  });
  await once(bridge.listen(socket), 'listening');
  chmodSync(socket, 0o666);
  const stop = new AbortController();
  const relay = machine.run(['node', '-e', RELAY, socket, String(port)], stop.signal);
  const failed = await Promise.race([once(bridge, 'connection').then(() => null), relay]);
  if (failed !== null) throw new Error(`the relay did not start: ${failed.stderr}`);
  return { [Symbol.asyncDispose]: async () => void (stop.abort(), bridge.close(), await relay) };
}

function configuration(top: string, port: number): string {
  return `
RUN_USER = ${userInfo().username}
I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
WORK_PATH = ${top}
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = ${port}
ROOT_URL = http://127.0.0.1:${port}/
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
PATH = ${top}/data/gitea.db
SQLITE_JOURNAL_MODE = WAL
SQLITE_TIMEOUT = 30000
[security]
INSTALL_LOCK = true
PASSWORD_HASH_ALGO = pbkdf2$2$50
DISABLE_WEBHOOKS = true
[oauth2]
ENABLED = false
[picture]
DISABLE_GRAVATAR = true
ENABLE_FEDERATED_AVATAR = false
[cron]
ENABLED = false
[cron.update_checker]
ENABLED = false
[mirror]
ENABLED = false
[packages]
ENABLED = false
[repository]
DISABLE_MIGRATIONS = true
[indexer]
ISSUE_INDEXER_TYPE = db
[queue]
TYPE = channel
; A channel queue that rejects duplicates records an item after sending it. If the item is received in between, it counts as
; queued for ever, and its pull request is never checked or merged. Gitea's default type is slower, but has no such race.
[queue.pr_patch_checker]
TYPE = level
[queue.actions_ready_job]
TYPE = level
[git.config]
core.fsync = none
core.hooksPath = ${top}/hooks
receive.autogc = false
maintenance.auto = false
[log]
LEVEL = Warn`;
}

/**
 * Runs a package manager in the sandbox, with the user's registry and proxy settings. "Logins" are
 * the user's credentials for package registries.
 */
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { createShortTemp } from '../../../../../../runtime/embedded/short-temp.ts';
import { ActivityError } from '../../../../../../runtime/embedded/activity.ts';
import { removeAll } from '../../../../../../runtime/embedded/paths.ts';
import { localRegistryPorts, registryConfiguration, withoutSecrets } from '../credentials.ts';
import { childEnv } from '../env.ts';
import { type DependencyProblem, type InstallContext, dependencyProblem } from './request.ts';

export interface PackageManagerCommand {
  readonly argv: readonly string[];
  /** Default: an empty directory. */
  readonly cwd?: string;
  readonly writable?: readonly string[];
  /**
   * The user's cache directories. Those that exist are exposed through an overlay mount (a sandbox
   * "layer") that discards writes.
   */
  readonly caches?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  readonly network: boolean;
  /**
   * Whether the program gets the logins. Set it only for a step that downloads and runs no code
   * from the change or its dependencies.
   */
  readonly logins?: boolean;
}

export interface PackageManagerResult {
  readonly ok: boolean;
  /** True when the program is not installed. */
  readonly isMissing: boolean;
  readonly stdout: string;
  /** Stderr and stdout combined, for error messages. */
  readonly output: string;
}

const TIMEOUT_MS = 10 * 60_000;
/**
 * Matches the environment variables that configure registries, proxies and certificates, which are
 * passed on.
 */
const SETTING =
  /^((https?|all|no)_proxy|npm_config_(registry|@.+:registry|(https_)?proxy|noproxy|cafile|strict_ssl|legacy_peer_deps|nodedir)|yarn_registry|go(proxy|noproxy|private|sumdb|nosumdb|insecure)|pip_((extra_)?index_url|find_links|no_index|cert|trusted_host|config_file)|uv_((extra_|default_)?index(_url)?|find_links|native_tls)|requests_ca_bundle|cargo_(http_\w+|registries_\w+_index|net_git_fetch_with_cli)|xdg_config_home)$/i;
/** Matches the errors of a registry that could not be reached or refused the login. */
const UNREACHABLE =
  /ENOTFOUND|EAI_AGAIN|ECONN|ETIMEDOUT|E(NET|HOST)UNREACH|timed.out|\bE?(40[137]|429|50[0234])\b|FETCH_(40[13]|5)|ENEEDAUTH|certificate|_CERT_|trouble with your network|dial tcp|resolve (host|proxy)|(n't|not|failed to) connect|NewConnectionError|ProxyError|network (error|failure)|dns error/i;

export const userHome = ({ env }: InstallContext): string => env.HOME ?? homedir();
export const userCacheDirectory = (request: InstallContext): string =>
  request.env.XDG_CACHE_HOME ||
  join(userHome(request), process.platform === 'darwin' ? 'Library/Caches' : '.cache');

export async function runPackageManager(
  request: InstallContext,
  tool: PackageManagerCommand,
): Promise<PackageManagerResult> {
  const temp = await createShortTemp('skein-install-');
  try {
    const logins = tool.logins === true;
    const extra = await installerVariables(request, tool, temp);
    const caches = (tool.caches ?? []).filter((path) => existsSync(path));
    const readable = [request.clone, request.repository, ...caches];
    if (logins) readable.push(...registryConfiguration(request.env));

    const done = await request.exec(tool.argv, {
      cwd: tool.cwd ?? temp,
      env: childEnv({
        from: request.env,
        temp,
        port: 0,
        passEnv: logins ? (request.passEnv ?? []) : [],
        extra,
      }),
      timeoutMs: TIMEOUT_MS,
      keepBytes: 256 * 1024,
      outputBytesMax: 64 * 1024 * 1024,
      sandbox: {
        mode: request.sandbox,
        writable: [temp, ...(tool.writable ?? [])],
        readable,
        layers: caches,
        home: userHome(request),
        network: tool.network,
        ports: tool.network ? localRegistryPorts(request.env, request.repository) : [],
      },
      signal: request.signal,
    });
    if (done.ended === 'cancelled' || done.retryable === true) {
      throw new ActivityError(`${tool.argv[0]} was interrupted while it installed dependencies`, {
        retryable: true,
      });
    }

    const stdout = done.stdout.toString('utf8');
    const ending = done.ended === 'exit' ? '' : `${tool.argv[0]}: ${done.error || done.ended}`;
    const output = [ending, done.stderr.toString('utf8'), stdout]
      .join('\n')
      .replaceAll(/:\/\/[^/\s]*@/g, '://')
      .trim();
    const isMissing =
      done.ended === 'not-started' || (done.exitCode === 127 && /^[^\n]*not found$/.test(output));
    return { ok: done.ended === 'exit' && done.exitCode === 0, isMissing, stdout, output };
  } finally {
    removeAll(temp);
  }
}

/**
 * Returns the variables that configure the package manager. If it gets no logins, they point to a
 * copy of the user's `.npmrc` without secrets, which is written to `temp`.
 */
async function installerVariables(
  request: InstallContext,
  tool: PackageManagerCommand,
  temp: string,
): Promise<Record<string, string>> {
  const { env } = request;
  const logins = tool.logins === true;
  let npmrc =
    env.npm_config_userconfig ?? env.NPM_CONFIG_USERCONFIG ?? join(userHome(request), '.npmrc');
  if (!logins) {
    const text = await readFile(npmrc, 'utf8').catch(() => '');
    npmrc = join(temp, 'npmrc');
    await writeFile(npmrc, withoutSecrets(text));
  }

  const variables: Record<string, string> = {};
  for (const [name, value] of Object.entries(env)) {
    if (value === undefined || !SETTING.test(name)) continue;
    const hasCredentials = /:\/\/[^/]*@/.test(value);
    if (logins || !hasCredentials) variables[name] = value;
  }

  variables.npm_config_userconfig = npmrc;
  variables.npm_config_logs_dir = join(temp, 'logs');
  variables.NO_COLOR = '1';
  if (!tool.network) variables.COREPACK_ENABLE_NETWORK = '0';
  return { ...variables, ...tool.env };
}

/**
 * Classifies a failed download for the manifest `what`. The manifest counts as `broken` only if the
 * registry answered. Otherwise a package that does not exist cannot be told from one that is just
 * not cached.
 */
export function downloadProblem(
  what: string,
  result: PackageManagerResult,
  network: boolean,
): DependencyProblem {
  if (result.isMissing) return dependencyProblem('unsupported', what, result.output);
  const hasAnswered = network && !UNREACHABLE.test(result.output);
  return dependencyProblem(hasAnswered ? 'broken' : 'needs-network', what, result.output, network);
}

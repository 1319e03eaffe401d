/**
 * Builds the environment for agents and checks. It contains an allowlist of variables that programs
 * need, the user's PATH and Node, and private directories for temporary files and caches. Other
 * variables are withheld, and a secret is passed only if the user names it (`passEnv`).
 */
import { createServer } from 'node:net';
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, delimiter, dirname, isAbsolute, join, sep } from 'node:path';
import { jvmOptions, withMavenOptions } from './jvm-options.ts';

export interface ChildEnv {
  /** The user's environment. */
  readonly from: Readonly<Record<string, string | undefined>>;
  /** An existing directory private to this execution, used for TMPDIR, caches and state. */
  readonly temp: string;
  /** A port that was free when it was allocated. */
  readonly port: number;
  /** Variables that the user allowed with `--pass-env`. */
  readonly passEnv?: readonly string[];
  /**
   * Directories to prepend to PATH, such as the clone's `node_modules/.bin` or a virtual
   * environment.
   */
  readonly bins?: readonly string[];
  /** Language-specific variables, applied last (VIRTUAL_ENV, PYTHONPATH, CARGO_TARGET_DIR). */
  readonly extra?: Readonly<Record<string, string>>;
}

const ALLOWED = new Set([
  'HOME', 'USER', 'LOGNAME', 'SHELL', 'LANG', 'LANGUAGE', 'TZ', 'COLUMNS',
  // Not replaced by TERM=dumb, with which Node's readline ignores keys and tests of interactive
  // prompts fail.
  'TERM',
  // Locations of installed language tools. None of these contains a credential.
  'NVM_DIR', 'NVM_BIN', 'VOLTA_HOME', 'FNM_DIR', 'FNM_MULTISHELL_PATH', 'ASDF_DIR', 'ASDF_DATA_DIR', 'MISE_DATA_DIR', 'PNPM_HOME', 'BUN_INSTALL',
  'PYENV_ROOT', 'PYENV_VERSION', 'RBENV_ROOT', 'RUSTUP_HOME', 'RUSTUP_TOOLCHAIN', 'RUSTUP_AUTO_INSTALL', 'CARGO_HOME', 'GOROOT', 'GOPATH', 'GOMODCACHE', 'JAVA_HOME',
  'GRADLE_USER_HOME',
  // Certificates and libraries, on systems that keep them in non-standard locations.
  'SSL_CERT_FILE', 'SSL_CERT_DIR', 'NODE_EXTRA_CA_CERTS', 'LD_LIBRARY_PATH', 'DYLD_FALLBACK_LIBRARY_PATH', 'NIX_PATH', 'NIX_SSL_CERT_FILE', 'LOCALE_ARCHIVE',
]); // prettier-ignore

/** Compiler settings, which can determine whether a project builds on this machine. */
const TOOLCHAIN = [
  'CC', 'CXX', 'AR', 'CFLAGS', 'CXXFLAGS', 'CPPFLAGS', 'LDFLAGS', 'CPATH', 'LIBRARY_PATH', 'PKG_CONFIG_PATH', 'SDKROOT', 'CONDA_PREFIX',
  'CGO_ENABLED', 'CGO_CFLAGS', 'CGO_LDFLAGS', 'GOFLAGS', 'GOEXPERIMENT', 'GOTOOLCHAIN', 'RUSTFLAGS',
  'CMAKE_PREFIX_PATH', 'CMAKE_TOOLCHAIN_FILE', 'CMAKE_GENERATOR', 'CMAKE_BUILD_TYPE',
]; // prettier-ignore

/**
 * Returns, as `NAME=value`, the user's settings that reach a check implicitly and can change its
 * result.
 */
export function toolchainSettings(from: ChildEnv['from']): string[] {
  const jvm = Object.entries(jvmOptions(from)).map(([name, value]) => `${name}=${value}`);
  return [
    ...[...TOOLCHAIN, 'PYTHONPATH'].flatMap((name) =>
      from[name] === undefined ? [] : `${name}=${from[name]}`,
    ),
    ...jvm,
  ];
}

/**
 * Names that look like secrets. They are withheld even if an allowlist matches, and pass only
 * through `passEnv`.
 */
const SECRET =
  /(?:^|_)(?:TOKEN|SECRET|SECRETS|KEY|KEYS|APIKEY|PASS|PASSWD|PASSWORD|PASSPHRASE|CREDENTIAL|CREDENTIALS|AUTH|COOKIE|SESSION|PRIVATE|DSN|PAT|JWT|CERT_KEY)(?:$|_)|^(?:AWS|AZURE|GCP|GOOGLE|GH|GITHUB|GITLAB|NPM|ANTHROPIC|OPENAI|GEMINI|MISTRAL|HF|SSH|GPG|GNUPG|VAULT|DOCKER|KUBE|PG|MYSQL|REDIS|DATABASE|MONGO)(?:$|_)|TOKEN$|SECRET$|PASSWORD$|APIKEY$/i;

export function isSecretName(name: string): boolean {
  return SECRET.test(name);
}

/**
 * Variables that can inject code into child processes or leak the state of a parent tool. Never
 * passed, even through `passEnv`.
 */
const BLOCKED =
  /^(?:npm_|NODE_OPTIONS$|NODE_PATH$|NODE_TEST_CONTEXT$|NODE_CHANNEL_|VITEST|JEST_WORKER_ID$|INIT_CWD$|GIT_|LD_PRELOAD$|DYLD_INSERT_LIBRARIES$|BASH_ENV$|ENV$|PYTHONSTARTUP$)/i;

export function childEnv(options: ChildEnv): Record<string, string> {
  const { from, temp } = options;
  const env = jvmOptions(from);
  for (const [name, value] of Object.entries(from)) {
    if (value === undefined || BLOCKED.test(name)) continue;
    if (
      (ALLOWED.has(name) || TOOLCHAIN.includes(name) || name.startsWith('LC_')) &&
      !isSecretName(name)
    ) {
      env[name] = value;
    }
  }
  for (const name of options.passEnv ?? []) {
    const value = from[name];
    if (value !== undefined && !BLOCKED.test(name)) env[name] = value;
  }
  env.HOME ??= homedir();
  env.LANG ??= 'C.UTF-8';
  // Pass the registry URL, because npm's cache is keyed by it, unless the URL may contain
  // credentials.
  const registry = from.npm_config_registry ?? from.NPM_CONFIG_REGISTRY ?? '';
  if (/^https?:\/\/[^@?]+$/.test(registry)) env.npm_config_registry = registry;
  const cache = join(temp, 'cache');
  Object.assign(env, {
    PATH: [...(options.bins ?? []), userPath(from)].join(delimiter),
    CI: '1',
    PORT: String(options.port),
    TMPDIR: temp,
    TMP: temp,
    TEMP: temp,
    TMPPREFIX: join(temp, 'zsh'), // where zsh writes here-documents, whatever TMPDIR says
    XDG_CACHE_HOME: cache,
    XDG_STATE_HOME: join(temp, 'state'),
    npm_config_cache: join(cache, 'npm'),
    npm_config_update_notifier: 'false',
    // The user's installed packages are read in place and must not be modified.
    PYTHONDONTWRITEBYTECODE: '1',
    // build-caches.ts replaces this default with a warm cache.
    GOCACHE: env.GOCACHE ?? join(cache, 'go-build'),
    GIT_TERMINAL_PROMPT: '0',
    ...cachedToolLocations(from),
    ...options.extra,
    ...(options.extra?.MAVEN_OPTS === undefined
      ? {}
      : withMavenOptions(env, options.extra.MAVEN_OPTS)),
  });
  return env;
}

/**
 * Points tools at their existing installations in the user's cache directory, which redirecting
 * XDG_CACHE_HOME would otherwise hide.
 */
function cachedToolLocations(
  from: Readonly<Record<string, string | undefined>>,
): Record<string, string> {
  const cache = from.XDG_CACHE_HOME ?? join(from.HOME ?? homedir(), '.cache');
  const places: Record<string, string> = {};
  for (const [name, directory] of [
    ['COREPACK_HOME', join('node', 'corepack')],
    ['PLAYWRIGHT_BROWSERS_PATH', 'ms-playwright'],
    ['CYPRESS_CACHE_FOLDER', 'Cypress'],
    ['PUPPETEER_CACHE_DIR', 'puppeteer'],
  ] as const) {
    if (existsSync(join(cache, directory))) places[name] = join(cache, directory);
  }
  return places;
}

/**
 * Returns the user's PATH without relative entries and without the `node_modules/.bin` directories
 * that `npx` and `npm run` prepend. In a monorepo, those directories would run the user's version
 * of a local package instead of the clone's version.
 */
export function userPath(
  from: Readonly<Record<string, string | undefined>>,
  node: string = process.execPath,
): string {
  const kept = (from.PATH ?? '/usr/local/bin:/usr/bin:/bin')
    .split(delimiter)
    .filter((entry) => isAbsolute(entry) && !isPackageBin(entry));
  const unique = [...new Set(kept)];
  // No Node on PATH, so use the one that runs Skein.
  if (!unique.some((entry) => existsSync(join(entry, 'node')))) unique.push(dirname(node));
  return unique.join(delimiter);
}

function isPackageBin(entry: string): boolean {
  return (
    (basename(entry) === '.bin' && basename(dirname(entry)) === 'node_modules') ||
    (entry.includes(`${sep}node_modules${sep}`) && entry.endsWith('node-gyp-bin'))
  );
}

/**
 * Returns a port that is free now. It is not reserved, so another process may take it before the
 * child does.
 */
export function freePort(): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once('error', reject);
    server.listen({ port: 0, host: '127.0.0.1' }, () => {
      const address = server.address();
      const port = typeof address === 'object' && address !== null ? address.port : 0;
      server.close(() => resolve(port));
    });
  });
}

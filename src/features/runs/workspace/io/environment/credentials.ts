/**
 * The files in which common tools keep credentials. The full sandbox hides them unless the user
 * grants them.
 */
import { readFileSync } from 'node:fs';
import { homedir, userInfo } from 'node:os';
import { delimiter, dirname, isAbsolute, join, resolve } from 'node:path';
import { entryAt, namesIn, readSettings, realPath } from '../../../../../runtime/embedded/paths.ts';
import { localPorts } from '../../../../../runtime/embedded/supervisor/network/local-addresses.ts';

type Env = Readonly<Record<string, string | undefined>>;

const words = (...lines: readonly string[]): string[] => lines.flatMap((line) => line.split(' '));

/** Relative to the home directory. */
const IN_HOME = words(
  '.ssh .gnupg .netrc .git-credentials .git-credential-cache .password-store .pki .mozilla .skein',
  '.aws .azure .kube .docker .oci .boto .gsutil .s3cfg .vault-token .terraformrc .terraform.d/credentials.tfrc.json',
  '.pulumi/credentials.json .fly/config.yml .databrickscfg .pgpass .my.cnf .mylogin.cnf .env',
  '.bash_history .zsh_history .psql_history .mysql_history .cache/huggingface/token .huggingface/token',
  '.claude .claude.json .claude.json.backup .codex .gemini .qwen .copilot .pi .factory .augment .cursor .continue .aider/oauth-keys.env .aider.conf.yml',
  '.bash_sessions .zsh_sessions Library/Keychains Library/Cookies Library/Safari',
  'snap/firefox snap/chromium .var/app/org.mozilla.firefox .var/app/com.google.Chrome .var/app/org.chromium.Chromium',
);
/**
 * Where macOS keeps both settings and data. Every system is searched for every name, so that one
 * list serves all.
 */
const MAC_BASES = ['Library/Application Support', 'Library/Preferences'];
/** Relative to XDG_CONFIG_HOME and `MAC_BASES`. */
const IN_CONFIG = words(
  'gh hub glab-cli git/credentials gcloud doctl hcloud rclone op sops age helm/registry containers/auth.json',
  'github-copilot claude anthropic cursor/auth.json goose/secrets.yaml Claude 1Password Bitwarden',
  'google-chrome google-chrome-beta google-chrome-unstable chromium BraveSoftware microsoft-edge vivaldi opera mozilla',
  'Google/Chrome Chromium Firefox Vivaldi Arc com.operasoftware.Opera',
).concat('Google/Chrome Beta', 'Google/Chrome Dev', 'Google/Chrome Canary', 'Microsoft Edge');
/** Relative to XDG_DATA_HOME and `MAC_BASES`. */
const IN_DATA = words('keyrings kwalletd opencode amp fish/fish_history com.vercel.cli');
/** Environment variables that relocate one of the paths above. */
const LOCATION_VARIABLES = words(
  'GNUPGHOME NETRC GH_CONFIG_DIR CLOUDSDK_CONFIG GOOGLE_APPLICATION_CREDENTIALS AWS_SHARED_CREDENTIALS_FILE AZURE_CONFIG_DIR',
  'KUBECONFIG DOCKER_CONFIG PGPASSFILE CLAUDE_CONFIG_DIR CODEX_HOME COPILOT_HOME QWEN_HOME PI_CODING_AGENT_DIR',
);
/**
 * Environment variables that name a file with Skein's own token or private key for a git host or an
 * issue tracker.
 */
const TOKEN_FILES = ['SKEIN_FORGE_TOKEN_FILE', 'SKEIN_GITHUB_APP_KEY_FILE', 'LINEAR_API_KEY_FILE'];
/**
 * Package manager settings. Offline builds need some of them, such as mirrors, so a file is hidden
 * only if it contains a secret.
 */
const REGISTRIES_IN_HOME = words(
  '.npmrc .yarnrc .yarnrc.yml .bunfig.toml .pypirc .pip/pip.conf .condarc .gem/credentials .bundle/config .m2/settings.xml',
  '.m2/settings-security.xml .gradle/gradle.properties .composer/auth.json .nuget/NuGet/NuGet.Config',
);
const REGISTRIES_IN_CONFIG = words(
  'pnpm/rc pnpm/auth.ini pip/pip.conf uv/uv.toml pypoetry/auth.toml composer/auth.json',
);
/** Matches credentials in a URL: `user:password@`, or a user name long enough to be a token. */
const URL_CREDENTIALS = String.raw`://(?:[^/\s:@]*:[^/\s@]+|[^/\s:@]{20,})@`;
const SECRET_PATTERN = new RegExp(
  String.raw`token|passw|secret|_auth\b|authident|api_?key|<master>|^\s*key\s*=|^BUNDLE_\w+__\w+: .+:|${URL_CREDENTIALS}`,
  'im',
);
const GIT_SECRET_PATTERN = new RegExp(
  String.raw`^\s*(?:extraheader|\w*token|\w*pass(?:word)?)\s*=|${URL_CREDENTIALS}`,
  'im',
);
const SETTINGS_BYTES_MAX = 1024 * 1024; // a larger file is hidden without being read

/**
 * Lists the user's existing credential files and directories, including those in the repository's
 * git directory.
 */
export function credentialPaths(env: Env, gitDirectory: string | null): string[] {
  const paths = homeDirectories(env).flatMap((home) => [
    ...IN_HOME.map((name) => join(home, name)),
    // The user's private keys for signing halts and policies.
    ...namesIn(home).flatMap((name) =>
      name.endsWith('.pem') && fileMatches(join(home, name), /PRIVATE KEY/)
        ? [join(home, name)]
        : [],
    ),
    ...inBases(env.XDG_CONFIG_HOME, home, '.config', IN_CONFIG),
    ...inBases(env.XDG_DATA_HOME, home, '.local/share', IN_DATA),
  ]);
  paths.push(
    ...LOCATION_VARIABLES.flatMap((name) => (env[name] ?? '').split(delimiter)).filter((path) =>
      isAbsolute(path),
    ),
  );
  paths.push(
    ...tokenFiles(env, gitDirectory ?? '').flatMap(({ file, directory }) => [
      file,
      ...(directory === null ? [] : [directory]),
    ]),
  );
  paths.push(
    ...registryConfiguration(env).filter(
      (path) => path.endsWith('credentials') || fileMatches(path, SECRET_PATTERN),
    ),
  );
  const settings = homeDirectories(env).flatMap((home) => [
    join(home, '.gitconfig'),
    join(home, '.config', 'git', 'config'),
  ]);
  if (gitDirectory !== null) {
    paths.push(join(gitDirectory, 'git-crypt'));
    // Each working tree's copy of its halts includes the operator's key.
    const linked = namesIn(join(gitDirectory, 'worktrees')).map((name) =>
      join(gitDirectory, 'worktrees', name),
    );
    paths.push(...[gitDirectory, ...linked].map((directory) => join(directory, 'skein')));
    settings.push(join(gitDirectory, 'config'));
  }
  paths.push(...settings.filter((path) => fileMatches(path, GIT_SECRET_PATTERN)));
  return [...new Set(paths.flatMap((path) => realPath(path) ?? []))];
}

/**
 * Lists the token files of git hosts and issue trackers, each with its parent `directory`, which
 * should be hidden too. If only the file were hidden, a token that is rotated while an agent runs
 * would become visible. `directory` is null if programs need it, because it contains the home
 * directory, `repository` or a system directory.
 */
export function tokenFiles(
  env: Env,
  repository: string,
): { readonly file: string; readonly directory: string | null }[] {
  const needed = [...homeDirectories(env), repository, '/etc', '/tmp', '/run', '/var/tmp'].map(
    (path) => `${realPath(path) ?? path}/`,
  );
  return TOKEN_FILES.flatMap((name) => env[name] || []).map((path) => {
    const directory = realPath(dirname(resolve(path))) ?? '/';
    const isShared = needed.some((one) => one.startsWith(join(directory, '/')));
    return { file: resolve(path), directory: isShared ? null : directory };
  });
}

/**
 * Lists the files with the user's package manager settings and logins. The sandbox must let a
 * dependency installation read them.
 */
export function registryConfiguration(env: Env): string[] {
  const paths = homeDirectories(env).flatMap((home) => [
    ...[...REGISTRIES_IN_HOME, '.netrc'].map((name) => join(home, name)),
    ...inBases(env.XDG_CONFIG_HOME, home, '.config', REGISTRIES_IN_CONFIG),
    ...baseDirectories(env.CARGO_HOME, join(home, '.cargo')).flatMap((base) => [
      join(base, 'credentials.toml'),
      join(base, 'credentials'),
    ]),
  ]);
  return [
    ...new Set([...paths, env.NPM_CONFIG_USERCONFIG ?? env.npm_config_userconfig ?? '']),
  ].filter((path) => entryAt(path) !== null);
}

/**
 * Returns the ports of this machine at which the user's settings name a package registry or a
 * proxy.
 */
export function localRegistryPorts(env: Env, repository: string): number[] {
  const others = homeDirectories(env).flatMap((home) =>
    ['.cargo/config.toml', '.config/go/env'].map((name) => join(home, name)),
  );
  const ofProject = ['.npmrc', '.yarnrc', '.yarnrc.yml', 'bunfig.toml', 'uv.toml'].map((name) =>
    join(repository, name),
  );
  const files = [
    ...registryConfiguration(env),
    ...others,
    ...ofProject,
    env.PIP_CONFIG_FILE ?? '',
    '/etc/pip.conf',
  ];
  return files.flatMap((path) => localPorts(readSettings(path)));
}

/**
 * Removes the lines that contain a secret from a settings file. Registry and proxy addresses, for
 * example, are kept.
 */
export function withoutSecrets(text: string): string {
  return text
    .split('\n')
    .filter((line) => !SECRET_PATTERN.test(line))
    .join('\n');
}

/** Returns the paths of `names` in an XDG base directory, and in its counterparts on macOS. */
function inBases(
  override: string | undefined,
  home: string,
  fallback: string,
  names: readonly string[],
): string[] {
  const bases = [
    ...baseDirectories(override, join(home, fallback)),
    ...MAC_BASES.map((base) => join(home, base)),
  ];
  return bases
    .filter((base) => entryAt(base) !== null)
    .flatMap((base) => names.map((name) => join(base, name)));
}

function baseDirectories(override: string | undefined, fallback: string): string[] {
  return override !== undefined && isAbsolute(override) && override !== fallback
    ? [override, fallback]
    : [fallback];
}

/** Returns HOME, plus the account's home directory if that differs, because ssh ignores HOME. */
function homeDirectories(env: Env): string[] {
  const home = env.HOME ?? homedir();
  try {
    return [...new Set([home, userInfo().homedir])];
  } catch {
    return [home]; // a user id without an account, as in many containers
  }
}

function fileMatches(path: string, pattern: RegExp): boolean {
  const entry = entryAt(realPath(path) ?? path);
  if (entry?.isFile() !== true) return false;
  try {
    return entry.size > SETTINGS_BYTES_MAX || pattern.test(readFileSync(path, 'utf8'));
  } catch {
    return false; // if this process cannot read the file, the sandboxed program cannot either
  }
}

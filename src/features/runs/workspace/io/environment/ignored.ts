/**
 * Finds git-ignored files that exist in the user's working tree but not in a fresh clone. They are
 * the usual reason why a check passes for the user and fails in a clone. Apart from generated
 * version files, they are copied only if the user names them (granted-files.ts).
 */
import { lstat, readFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { direct, type Exec } from '../../../../../runtime/embedded/exec.ts';

export interface IgnoredFile {
  /** Relative to the repository root. Directories end in `/`. */
  readonly path: string;
  /**
   * True if the name suggests credentials. Such a file is listed only so that the user can decide
   * about it.
   */
  readonly secret: boolean;
}

/** Paths not worth reporting, because Skein provides them another way or tools generate them. */
const NOISE =
  /(?:^|\/)(?:node_modules|\.venv|venv|__pycache__|\.pytest_cache|\.mypy_cache|\.ruff_cache|\.tox|\.gradle|\.git|\.idea|\.vscode|coverage|\.nyc_output|\.cache|\.turbo|\.next\/cache|target|\.DS_Store|Thumbs\.db)\/?$|\.(?:log|pyc|tsbuildinfo|swp|lcov)$|~$|(?:^|\/)\.skein\//;
const SECRET =
  /^\.env(?:\..+)?$|^\.npmrc$|^\.netrc$|\.(?:pem|key|p12|pfx|keystore|jks)$|credential|secret|^id_(?:rsa|ed25519|ecdsa)/i;
/** The most files to list, which is enough for the user to recognise what is missing. */
const FILES_MAX = 50;

export function isByProduct(path: string): boolean {
  return NOISE.test(path);
}

/** Git lists the contents of a cache that ignores itself with a `.gitignore` of its own. */
function isInByProduct(path: string): boolean {
  return NOISE.test(path) || /(?:^|\/)\.(?:\w+_cache|venv|tox)\//.test(path);
}

export async function listMissingIgnoredFiles(
  top: string,
  exec: Exec,
  env: Readonly<Record<string, string>>,
): Promise<readonly IgnoredFile[]> {
  const listed = await exec(
    ['git', 'ls-files', '--others', '--ignored', '--exclude-standard', '--directory', '-z'],
    {
      cwd: top,
      env,
      timeoutMs: 10_000,
      keepBytes: 4 * 1024 * 1024,
      outputBytesMax: 64 * 1024 * 1024,
    },
  );
  const provided = await versionFiles(top);
  return listed.stdout
    .toString('utf8')
    .split('\0')
    .filter(
      (path) =>
        path !== '' &&
        !path.startsWith('.skein/') &&
        !isInByProduct(path) &&
        !provided.includes(path),
    )
    .slice(0, FILES_MAX)
    .map((path) => ({ path, secret: SECRET.test(basename(path)) }));
}

/** Formats the hint shown when checks fail only in the clone. */
export function formatMissingFilesHint(ignored: readonly IgnoredFile[]): string {
  if (ignored.length === 0) return '';
  const shown = ignored.slice(0, 8).map((file) => file.path);
  const more = ignored.length > shown.length ? ` and ${ignored.length - shown.length} more` : '';
  return `a fresh clone has no git-ignored files; your working tree has ${shown.join(', ')}${more}. If a check needs one, name it under \`sandbox.files\` or create it with \`setup:\` in skein.yaml (for example \`setup: npm run build\`)`;
}

/**
 * Matches "version files", which are generated at install time from git tags or a tool's version.
 * They are safe to copy into a clone, because a code change cannot make them stale.
 */
const VERSION_FILE =
  /(?:^|\/)(?:_{0,2}(?:scm_)?version_{0,2}\.(?:pyi?|[cm]?[jt]s|go)|next-env\.d\.ts)$/;
const VERSION_BYTES_MAX = 16 * 1024;
const NAMES_SECRET = /token|secret|passw|credential|(?:api|access|private)[ _-]?key|:\/\/[^/\s]+@/i;
/**
 * How long the list of version files is cached. A run needs the list for every checkout, but a
 * long-lived server must notice the user's next install.
 */
const LISTING_MS = 60_000;
const versionListings = new Map<
  string,
  { readonly at: number; readonly paths: Promise<string[]> }
>();

/**
 * Lists generated version files, such as `_version.py`, that a `.gitignore` matches and that are
 * not inside an ignored directory.
 */
export function versionFiles(top: string): Promise<readonly string[]> {
  for (const [key, { at }] of versionListings) {
    if (performance.now() - at > LISTING_MS) versionListings.delete(key);
  }
  if (!versionListings.has(top)) {
    versionListings.set(top, { at: performance.now(), paths: listVersionFiles(top) });
  }
  return versionListings.get(top)!.paths;
}

async function listVersionFiles(top: string): Promise<string[]> {
  // Use only `.gitignore` files. A checkout lacks the user's private ignore rules, so a file that
  // only those rules ignore would become part of the agent's change.
  const options = ['--others', '--ignored', '--exclude-per-directory=.gitignore', '--directory'];
  const listed = await listFiles(top, options).catch((): string[] => []);
  const directories = listed.filter((path) => path.endsWith('/'));
  const found: string[] = [];
  for (const path of listed.filter((each) => VERSION_FILE.test(each))) {
    if (directories.some((directory) => path.startsWith(directory))) continue;
    const file = await lstat(join(top, path)).catch(() => null);
    if (file?.isFile() !== true || file.size > VERSION_BYTES_MAX) continue;
    const text = await readFile(join(top, path), 'utf8').catch(() => null);
    if (text !== null && !NAMES_SECRET.test(text)) found.push(path);
  }
  return found;
}

const LIST_BYTES_MAX = 512 * 1024 * 1024; // about five million paths

/**
 * Runs `git ls-files` in the user's working tree with the user's git configuration. Rejects if git
 * fails.
 */
export async function listFiles(top: string, options: readonly string[]): Promise<string[]> {
  const inherited = Object.entries(process.env).filter(
    (pair): pair is [string, string] => pair[1] !== undefined && !/^GIT_(?!CONFIG)/.test(pair[0]),
  );
  const listed = await direct(['git', '-c', 'core.fsmonitor=false', 'ls-files', '-z', ...options], {
    cwd: top,
    env: Object.fromEntries(inherited),
    timeoutMs: 120_000,
    keepBytes: LIST_BYTES_MAX,
    outputBytesMax: LIST_BYTES_MAX,
  });
  if (listed.exitCode !== 0) {
    throw new Error(
      `git ls-files failed in ${top}: ${listed.stderr.toString('utf8').trim() || listed.error || listed.ended}`,
    );
  }
  return listed.stdout
    .toString('utf8')
    .split('\0')
    .filter((path) => path !== '');
}

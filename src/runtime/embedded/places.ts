/**
 * The locations of Skein's files. The user's repository gets only `.skein/`, which git ignores.
 * Bulky data and anything that an agent can write to go in the user's cache directory or /var/tmp,
 * never in the working tree.
 */
import { createHash } from 'node:crypto';
import {
  accessSync,
  chmodSync,
  constants,
  existsSync,
  lstatSync,
  mkdirSync,
  writeFileSync,
} from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';

export interface Places {
  /** The state directory, `<repository>/.skein`. */
  readonly home: string;
  runDirectory(run: string): string;
  /** The run's SQLite store. Each run has one host, and each host one store. */
  store(run: string): string;
  blobs(run: string): string;
  /**
   * A JSON file that describes the run's live host: the path of its command socket, its pid and its
   * start time.
   */
  hostFile(run: string): string;
  /**
   * The signed halt and resume orders of this repository, shared by hosts, process supervisors and
   * commands.
   */
  readonly haltRecord: string;
  /**
   * The database of the witness, which countersigns this repository's ledgers. It is outside every
   * run's directory.
   */
  readonly witness: string;
  /** The database of the daily budget: what runs have reserved and spent. */
  readonly money: string;
  /** The usage limits of model providers that agents have recently reached. */
  readonly usageLimits: string;
  /** The operator's key, readable only by its owner. */
  readonly operatorSeed: string;
  /** Private clones of attempts: `<clones>/<repository>/runs/<run>/`. */
  workspaces(run: string): string;
  /** Cached check results by tree hash, shared by all runs of this repository. */
  readonly verdicts: string;
  /**
   * Prepared dependencies (such as installed packages) and build caches, which the clones of all
   * runs of this repository reuse. On the same file system as the clones.
   */
  readonly prepared: string;
  /**
   * Large checkouts that are being deleted in the background. On the same file system as the
   * clones.
   */
  readonly trash: string;
}

export function cacheHome(env: Readonly<Record<string, string | undefined>> = process.env): string {
  if (env.SKEIN_CACHE !== undefined && env.SKEIN_CACHE !== '') return env.SKEIN_CACHE;
  if (env.XDG_CACHE_HOME !== undefined && env.XDG_CACHE_HOME !== '') {
    return join(env.XDG_CACHE_HOME, 'skein');
  }
  const usual = join(
    homedir(),
    process.platform === 'darwin' ? 'Library/Caches' : '.cache',
    'skein',
  );
  if (mayCreate(usual) || process.getuid === undefined) return usual;

  // A container often has a read-only home directory, or none.
  const elsewhere = ['/var/tmp', tmpdir()].map((parent) =>
    join(parent, `skein-cache-${process.getuid!()}`),
  );
  return elsewhere.find(isPrivateAndExecutable) ?? usual;
}

/** Whether this user can write to the directory, or create it. */
export function mayCreate(directory: string): boolean {
  return existsSync(directory) ? mayWrite(directory) : mayCreate(dirname(resolve(directory)));
}

/**
 * Returns the directory for clones, avoiding hidden directories such as `~/.cache` if possible. Web
 * servers, globs and linters skip paths inside a hidden directory, so a check that passes in the
 * user's tree could fail in a clone there. `SKEIN_CACHE` is always used as given.
 */
export function cloneHome(env: Readonly<Record<string, string | undefined>> = process.env): string {
  const cache = cacheHome(env);
  const isHidden = /[/\\]\./.test(cache);
  if (!isHidden || cache === env.SKEIN_CACHE || process.getuid === undefined) return cache;
  const visibleDirectory = `/var/tmp/skein-${process.getuid()}`;
  return isPrivateAndExecutable(visibleDirectory) ? visibleDirectory : cache;
}

/**
 * Creates the directory if needed. Returns whether it is private to this user and allows programs
 * to be executed.
 */
function isPrivateAndExecutable(directory: string): boolean {
  try {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    const { uid, mode } = lstatSync(directory);
    // A symbolic link, or accessible to others.
    if (uid !== process.getuid!() || (mode & 0o170077) !== 0o040000) return false;
    const program = join(directory, '.runs');
    writeFileSync(program, '');
    chmodSync(program, 0o700);
    accessSync(program, constants.X_OK); // fails on a noexec mount
    return true;
  } catch {
    return false;
  }
}

/** Returns the directory for the pictures of cached verdicts. */
export function pictureCacheDirectory({ verdicts }: Pick<Places, 'verdicts'>): string {
  return `${verdicts}-pictures`;
}

/** Returns the path of the witness database for all hosts that share this state directory. */
export function witnessPath(home: string): string {
  return join(home, 'witness', 'seen.db');
}

/**
 * Returns the paths for a repository. `home` overrides the state directory, for use while it is not
 * yet at its final location.
 */
export function repositoryPlaces(
  repository: string,
  env: Readonly<Record<string, string | undefined>> = process.env,
  home: string = join(repository, '.skein'),
): Places {
  const name = createHash('sha256').update(repository).digest('hex').slice(0, 16);
  let clonesDirectory = '';
  const clones = (): string => (clonesDirectory ||= join(cloneHome(env), name));
  return {
    home,
    runDirectory: (run) => join(home, 'runs', run),
    store: (run) => join(home, 'runs', run, 'store.db'),
    blobs: (run) => join(home, 'runs', run, 'blobs'),
    hostFile: (run) => join(home, 'run', `${run}.json`),
    haltRecord: join(home, 'halt.db'),
    witness: witnessPath(home),
    money: join(home, 'money.db'),
    usageLimits: join(home, 'usage-limits'),
    operatorSeed: join(home, 'operator.seed'),
    workspaces: (run) => join(clones(), 'runs', run),
    verdicts: join(cacheHome(env), name, 'verdicts'),
    get prepared() {
      return join(clones(), 'prepared');
    },
    get trash() {
      return join(clones(), 'trash');
    },
  };
}

/**
 * Returns the directory for control sockets. It must be short, because a socket path is limited to
 * 107 bytes.
 */
export function socketHome(
  env: Readonly<Record<string, string | undefined>> = process.env,
): string {
  // After `su`, this still names the previous user's directory.
  const runtimeDirectory = env.XDG_RUNTIME_DIR ?? '';
  return runtimeDirectory !== '' && mayWrite(runtimeDirectory)
    ? join(runtimeDirectory, 'skein')
    : join(tmpdir(), `skein-${process.getuid?.() ?? 0}`);
}

/** Whether this user can write to the existing directory. */
export function mayWrite(directory: string): boolean {
  try {
    accessSync(directory, constants.W_OK | constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

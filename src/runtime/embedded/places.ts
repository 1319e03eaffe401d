/**
 * Where things are kept. In the user's repository only `.skein/` (it ignores itself); everything bulky and everything an agent
 * can write to is under the user's cache directory or beside it, never inside their tree.
 */
import { createHash } from 'node:crypto';
import { accessSync, chmodSync, constants, lstatSync, mkdirSync, writeFileSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';

export interface Places {
  /** `<repository>/.skein` */
  readonly home: string;
  runDirectory(run: string): string;
  /** One SQLite file per host; a run is one host. */
  store(run: string): string;
  blobs(run: string): string;
  /** JSON with the control socket's path, pid and start time of the live host. */
  hostFile(run: string): string;
  /** Halts and resumes of this repository, signed: hosts, wardens and commands share it. */
  readonly haltRecord: string;
  /** Who countersigns the ledgers of this repository, outside of every run. */
  readonly witness: string;
  /** What runs may use and have used of the money of a day. */
  readonly money: string;
  /** The operator's key, for its owner alone. */
  readonly operatorSeed: string;
  /** Private clones of attempts: `<clones>/<repository>/runs/<run>/`. */
  workspaces(run: string): string;
  /** Verdicts by tree hash, shared by all runs of this repository. */
  readonly verdicts: string;
  /** Links to dependencies, shared by all runs of this repository; on the disk of its clones. */
  readonly prepared: string;
  /** Large checkouts while they are deleted in the background; on the same disk. */
  readonly trash: string;
}

export function cacheHome(env: Readonly<Record<string, string | undefined>> = process.env): string {
  if (env.SKEIN_CACHE !== undefined && env.SKEIN_CACHE !== '') return env.SKEIN_CACHE;
  if (env.XDG_CACHE_HOME !== undefined && env.XDG_CACHE_HOME !== '') return join(env.XDG_CACHE_HOME, 'skein');
  if (process.platform === 'darwin') return join(homedir(), 'Library', 'Caches', 'skein');
  return join(homedir(), '.cache', 'skein');
}

/**
 * Clones lie in no hidden directory where that can be helped: web servers do not serve what lies below one, globs and linters
 * pass it by, and a check that is green in the user's tree would be red in its clone. `SKEIN_CACHE` is taken as it is.
 */
export function cloneHome(env: Readonly<Record<string, string | undefined>> = process.env): string {
  const cache = cacheHome(env);
  const isHidden = /[/\\]\./.test(cache);
  if (!isHidden || cache === env.SKEIN_CACHE || process.getuid === undefined) return cache;
  const open = `/var/tmp/skein-${process.getuid()}`;
  return isOurs(open) ? open : cache;
}

/** A directory of this user alone, in which programs may be run; made when it is missing. */
function isOurs(directory: string): boolean {
  try {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    const { uid, mode } = lstatSync(directory);
    if (uid !== process.getuid!() || (mode & 0o170077) !== 0o040000) return false; // a link, or open to others
    const program = join(directory, '.runs');
    writeFileSync(program, '');
    chmodSync(program, 0o700);
    accessSync(program, constants.X_OK); // refused where the disk is mounted noexec
    return true;
  } catch {
    return false;
  }
}

/** The witness of all hosts that share this directory. */
export function witnessOf(home: string): string {
  return join(home, 'witness', 'seen.db');
}

/** `home`: where `.skein` is to be looked for while it is not in its place yet. */
export function placesOf(
  repository: string,
  env: Readonly<Record<string, string | undefined>> = process.env,
  home: string = join(repository, '.skein'),
): Places {
  const name = createHash('sha256').update(repository).digest('hex').slice(0, 16);
  let found = '';
  const clones = (): string => (found ||= join(cloneHome(env), name));
  return {
    home,
    runDirectory: (run) => join(home, 'runs', run),
    store: (run) => join(home, 'runs', run, 'store.db'),
    blobs: (run) => join(home, 'runs', run, 'blobs'),
    hostFile: (run) => join(home, 'run', `${run}.json`),
    haltRecord: join(home, 'halt.db'),
    witness: witnessOf(home),
    money: join(home, 'money.db'),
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

/** Directory for control sockets: 0700 and short, because a socket path ends at 107 bytes. */
export function socketHome(env: Readonly<Record<string, string | undefined>> = process.env): string {
  const own = env.XDG_RUNTIME_DIR ?? '';
  return own !== '' && mayWrite(own) ? join(own, 'skein') : join(tmpdir(), `skein-${process.getuid?.() ?? 0}`);
}

/** Who became another user by `su` is still told the directory of the first one. */
function mayWrite(directory: string): boolean {
  try {
    accessSync(directory, constants.W_OK | constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

/**
 * `skein backup`: writes a state directory and Skein's git refs to one archive while hosts keep
 * running. The existing state is only read. A "part" is one file of the archive.
 *
 * Each database is copied as a consistent snapshot, and the archive's manifest records the length
 * of each ledger. The refs are packed into a git bundle after the ledgers were copied. Private keys
 * are included only if a passphrase is given to encrypt them. If concurrent changes leave two parts
 * inconsistent with each other, the whole backup starts again.
 *
 * An incremental backup (see `io/chain.ts`) compares each snapshot with the earlier backups instead
 * of copying it, and verifies only the ledger entries that are new.
 */
import { randomBytes } from 'node:crypto';
import {
  copyFileSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  rmSync,
  symlinkSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { hex, utf8 } from '../../core/kernel/index.ts';
import { StoreError } from '../../core/ports/index.ts';
import {
  ActivityError,
  direct,
  readProcessIdentity,
  readStoreStatus,
  deriveMasterKey,
  type Places,
  repositoryPlaces,
  readFrom,
  readStore,
  readWitness,
  sealAtRest,
  verifySnapshot,
  withSnapshot,
} from '../../runtime/embedded/index.ts';
import { bundleRefs, workingTrees } from '../../features/runs/workspace/io/index.ts';
import { type Base, openBase, START_CHAIN } from './base.ts';
import {
  ArchiveError,
  type ArchiveStorage,
  ArchiveWriter,
  CHAIN_SCHEMA,
  copyDatabase,
  type DatabaseChanges,
  type DiffDatabase,
  diffDatabase,
  FILE_STORAGE,
  LinkWriter,
  openLink,
  type StateFile,
  listStateFiles,
} from './io/index.ts';
import { type BackupManifest, BUNDLE, KEYS } from './manifest.ts';
import { refuse } from '../../platform/problem.ts';
import { viewFromRecords } from '../../features/runs/projection.ts';
import type { Outcome } from '../../platform/types.ts';
import { KEY_FILE } from '../../runtime/embedded/store/encryption.ts';
import { type BackupSite, findBackupSite } from './site.ts';
import { verifyNamedLedger, findLedgerStores } from '../ledger/verify-all.ts';

const ENCRYPTION_KEY_FILE = /^(?:memory\/[^/]+|hosts\/\w+\/store)\.keys$/;
const TRIES_MAX = 3; // a try can fail because a run that starts meanwhile deletes old runs

export interface BackupReport extends BackupManifest {
  readonly file: string;
  readonly bytes: number;
  readonly sha256: string;
}

export interface BackupOptions {
  readonly file: string;
  /** The state directory. Default: `.skein` in the repository. */
  readonly home?: string;
  /** Encrypts the private keys. Without it, they are left out. */
  readonly passphrase: string | null;
  /** Starts a chain of incremental backups. */
  readonly incremental?: boolean;
  /**
   * Writes only what has changed since this backup of a chain, which must be in the same directory
   * as `file`.
   */
  readonly since?: string | undefined;
  /** Where `file` and `since` are. Default: the file system. */
  readonly storage?: ArchiveStorage | undefined;
  readonly version: string;
  readonly onStep: (what: string, done: number, of: number) => void;
}

export async function backUp(
  repository: string,
  options: BackupOptions,
): Promise<Outcome<BackupReport>> {
  const { file, since, storage = FILE_STORAGE } = options;
  const site = await findBackupSite(repository, options.home);
  const places = repositoryPlaces(site.top, process.env, site.home);
  if (!existsSync(places.home)) {
    return refuse({
      kind: 'missing',
      what: 'there is nothing to back up: this repository has no .skein directory',
      next: 'skein run',
    });
  }
  if (storage === FILE_STORAGE && existsSync(file)) {
    return refuse({
      kind: 'usage',
      what: `${file} already exists, and a backup never overwrites a file`,
      next: 'choose another file name',
    });
  }
  if (storage === FILE_STORAGE && !existsSync(dirname(file))) {
    return refuse({
      kind: 'missing',
      what: `directory ${dirname(file)} does not exist`,
      next: 'create it, or choose another path',
    });
  }
  const staging = join(places.home, `backup-${process.pid}`);
  clearStagings(places.home);
  let base: Base | null = null;
  try {
    if (options.incremental === true || since !== undefined) {
      const opened = await openBase(storage, file, since);
      if (!opened.ok) return opened;
      base = opened.value;
    }
    for (let tries = 1; ; tries++) {
      rmSync(staging, { recursive: true, force: true });
      const report = await new Backup(places, site, staging, options, base).write(
        tries === TRIES_MAX,
      );
      if (report !== null) return { ok: true, value: report };
      if (tries === TRIES_MAX) {
        return refuse({
          kind: 'refused',
          what: 'no consistent backup could be taken: runs or keys kept changing',
          next: 'run skein backup again',
        });
      }
    }
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (error instanceof ArchiveError && since !== undefined) {
      return refuse({
        kind: 'missing',
        what: `the backup was not written: ${message}`,
        next: `fix the error above, or ${START_CHAIN}`,
      });
    }
    if (
      error instanceof ArchiveError ||
      error instanceof ActivityError ||
      error instanceof StoreError ||
      code !== undefined
    ) {
      return refuse({
        kind: 'missing',
        what: `the backup was not written: ${message}`,

        next: 'nothing was changed; free disk space or fix the error above, then run skein backup again',
      });
    }
    throw error;
  } finally {
    rmSync(staging, { recursive: true, force: true });
    await base?.chain.close();
  }
}

/** Removes the staging directories of backups whose processes were killed. */
function clearStagings(home: string): void {
  for (const name of readdirSync(home)) {
    const pid = Number(/^backup-(\d+)$/.exec(name)?.[1] ?? 0);
    if (pid > 0 && (pid === process.pid || readProcessIdentity(pid) === null)) {
      rmSync(join(home, name), { recursive: true, force: true });
    }
  }
}

/**
 * One item to archive: a file of the state directory, a directory of blobs, the git bundle or the
 * encrypted keys.
 */
type Step = StateFile | { readonly path: string; readonly kind: 'blobs' | 'bundle' | 'keys' };

/**
 * What to archive for a part: a path, bytes, or in a chain the changes of a database. Null leaves
 * it out.
 */
type Source = string | Uint8Array | DatabaseChanges | null;

class Backup {
  readonly #places: Places;
  /**
   * A staging directory with the layout of a restored state directory. Each database is copied and
   * verified here in turn.
   */
  readonly #staged: Places;
  readonly #repository: string;
  readonly #hasGit: boolean;
  readonly #options: BackupOptions;
  /** What an incremental backup continues, or null for a backup that stands alone. */
  readonly #base: Base | null;
  readonly #ledgers: BackupManifest['ledgers'][number][] = [];
  readonly #leftOut: BackupManifest['left'][number][] = [];
  /**
   * For each run in progress, the branch tip that its copied store records, by ref name. The
   * manifest uses it because the real branch may have advanced since the store was copied.
   */
  readonly #tips = new Map<string, string>();
  /** The stores that `#addBlobs` has already copied, each with the result of `#sourceFor`. */
  readonly #copiedEarly = new Map<string, Source>();
  /**
   * The key files of encrypted stores, read before any store was copied. If such a file changes
   * meanwhile, it may not decrypt the copied store, so the backup starts again.
   */
  readonly #encryptionKeys = new Map<string, Buffer>();
  /** The names of the ledgers that the copy of the witness's database lists. */
  #witnessedLedgers: readonly string[] = [];
  /** Whether two related parts were copied at inconsistent times. */
  #isInconsistent = false;
  /** Whether a blob was pruned or erased after its store was copied. */
  #hasLostBlobs = false;
  #refs: Map<string, string> = new Map();

  constructor(
    places: Places,
    { top: repository, hasGit }: BackupSite,
    staging: string,
    options: BackupOptions,
    base: Base | null,
  ) {
    this.#base = base;
    this.#places = places;
    this.#repository = repository;
    this.#hasGit = hasGit;
    this.#staged = repositoryPlaces(repository, process.env, staging);
    this.#options = options;
  }

  /** Writes the archive. Returns null if concurrent changes made its parts inconsistent. */
  async write(isLastTry: boolean): Promise<BackupReport | null> {
    const { file, passphrase, version, onStep, storage = FILE_STORAGE } = this.#options;
    const { home, witness } = this.#places;
    const stateFiles = listStateFiles(home);
    // Copy the witness's database first. It records the size of each ledger, so if it were newer
    // than the copy of a ledger, that ledger would look truncated.
    if (existsSync(witness)) {
      this.#witnessedLedgers =
        readWitness(this.#stage('witness/seen.db'))?.logs.map(({ name }) => name) ?? [];
    }
    const { stores } = findLedgerStores(
      this.#places,
      readdirSync(home).includes('runs') ? readdirSync(join(home, 'runs')).filter(isRun) : [],
    );
    // Maps the path of each store to the name of its ledger.
    const names = new Map([...stores].map(([name, path]) => [path, name]));
    for (const { path, kind } of stateFiles) {
      if (kind === 'file' && ENCRYPTION_KEY_FILE.test(path)) {
        this.#encryptionKeys.set(path, readFileSync(join(home, path)));
      }
    }
    const secrets = stateFiles.filter(({ kind }) => kind === 'secret');
    const blobs = new Set(
      stateFiles.flatMap(({ path, kind }) =>
        kind === 'store' || kind === 'blob' ? blobDirectory(path) : [],
      ),
    );
    // The archive needs its parts sorted by path. `soft` files can be recreated and are left out.
    // Private keys (`secret`) and blobs are added by steps of their own.
    const parts: readonly Step[] = [
      ...stateFiles.filter(({ kind }) => kind !== 'soft' && kind !== 'secret' && kind !== 'blob'),
      ...Array.from(blobs, (path) => ({ path, kind: 'blobs' as const })),
      { path: BUNDLE, kind: 'bundle' as const },
      ...(passphrase === null ? [] : [{ path: KEYS, kind: 'keys' as const }]),
    ].toSorted((a, b) => (a.path < b.path ? -1 : 1));
    const salt = passphrase === null ? null : randomBytes(16).toString('hex');
    const stateBytes = (): number =>
      stateFiles.reduce(
        (sum, { path }) =>
          sum + (lstatSync(join(home, path), { throwIfNoEntry: false })?.size ?? 0),
        0,
      );
    const archive = new ArchiveWriter(await storage.create(file, stateBytes));
    const link = this.#base === null ? null : new LinkWriter(archive, this.#base.chain);
    try {
      for (const [index, { path, kind }] of parts.entries()) {
        onStep(path, index, parts.length);
        if (kind === 'blobs') {
          await this.#addBlobs(link ?? archive, path, parts, names);
          continue;
        }
        const from =
          kind === 'keys'
            ? encryptKeys(home, secrets, passphrase!, salt!)
            : await this.#sourceFor(path, kind, names);
        if (from === null) continue;
        if (typeof from !== 'string' && 'rows' in from) {
          await link!.addDatabase(path, from);
          continue;
        }
        // The bundle and the keys belong to one link of a chain, and are never carried over to the
        // next.
        const writer = kind === 'bundle' || kind === 'keys' ? archive : (link ?? archive);
        if ((await addUnlessGone(writer, path, from)) === null) {
          this.#leaveOut(path, 'its name is too long');
        }
        if (typeof from === 'string' && from.startsWith(this.#staged.home)) rmSync(from);
      }
      if (this.#isIncomplete() || (this.#hasLostBlobs && !isLastTry)) {
        await archive.abandon();
        return null;
      }
      await link?.end();
      // An open file stays readable after it was deleted, as by a job that removes old backups
      // meanwhile.
      for (const earlier of this.#base?.names ?? []) {
        await (await openLink(storage, file, earlier)).close();
      }
      const manifest: BackupManifest = {
        schema: link === null ? 'skein.backup.v1' : CHAIN_SCHEMA,
        skein: version,
        at: new Date().toISOString(),
        repository: this.#repository,
        ledgers: this.#ledgers,
        refs: Object.fromEntries(
          [...this.#refs].map(([ref, to]) => [ref, this.#tips.get(ref) ?? to]),
        ),
        keys: salt,
        left: this.#leftOut,
        ...(link && { chain: this.#base!.names, stateBytes: link.stateBytes }),
      };
      return { ...manifest, file, ...(await archive.finish(manifest)) };
    } catch (error) {
      await archive.abandon();
      throw error;
    }
  }

  /**
   * Adds the blobs in `directory`. Their store comes later in the archive, but is staged here
   * first. That way, every blob to which the staged store refers already exists when the directory
   * is listed.
   */
  async #addBlobs(
    archive: ArchiveWriter | LinkWriter,
    directory: string,
    parts: readonly Step[],
    names: ReadonlyMap<string, string>,
  ): Promise<void> {
    const { home } = this.#places;
    const store = join(dirname(directory), 'store.db');
    const listBlobs = (): string[] =>
      lstatSync(join(home, directory), { throwIfNoEntry: false })?.isDirectory() === true
        ? listStateFiles(home, directory).flatMap(({ path, kind }) =>
            kind === 'blob' ? [path] : [],
          )
        : [];
    const before = listBlobs();
    if (parts.some(({ path, kind }) => kind === 'store' && path === store)) {
      this.#copiedEarly.set(store, await this.#sourceFor(store, 'store', names));
    }
    let lost: string | undefined;
    for (const path of [...new Set([...before, ...listBlobs()])].toSorted()) {
      if ((await addUnlessGone(archive, path, join(home, path))) === 'gone') lost = path;
    }
    // The copied store may still refer to that blob. A restore refuses a ledger that is called
    // sound and is not.
    const ledger = this.#ledgers.at(-1);
    if (
      lost === undefined ||
      ledger?.sound !== true ||
      ledger.name !== names.get(join(home, store))
    ) {
      return;
    }
    this.#ledgers.splice(-1, 1, {
      ...ledger,
      sound: false,
      finding: `${lost} was deleted while the backup was written`,
    });
    this.#hasLostBlobs = true;
  }

  /** `names` maps the path of each store to the name of its ledger. */
  async #sourceFor(
    path: string,
    kind: StateFile['kind'] | 'bundle',
    names: ReadonlyMap<string, string>,
  ): Promise<Source> {
    if (this.#copiedEarly.has(path)) return this.#copiedEarly.get(path) ?? null;
    if (kind === 'bundle') return this.#writeBundle();
    if (kind === null) return this.#leaveOut(path, 'not a file that Skein manages');
    const original = join(this.#places.home, path);
    if (!existsSync(original)) return null; // its run was deleted in the meantime
    if (this.#base !== null && (kind === 'store' || kind === 'database')) {
      return this.#changesOf(path, kind, names.get(original));
    }
    if (kind === 'store') return this.#stageStore(path, names.get(original));
    const keys = this.#encryptionKeys.get(path);
    this.#isInconsistent ||= keys?.equals(readFileSync(original)) === false;
    return kind === 'database' ? this.#stageOrLeaveOut(path) : (keys ?? original);
  }

  /**
   * Whether the backup must start again: its parts are inconsistent, or the copied witness lists a
   * ledger that was deleted before it could be copied.
   */
  #isIncomplete(): boolean {
    const copiedLedgers = new Set(this.#ledgers.map(({ name }) => name));
    const stillWitnessed = new Set(readWitness(this.#places.witness)?.logs.map(({ name }) => name));
    return (
      this.#isInconsistent ||
      this.#witnessedLedgers.some((name) => !copiedLedgers.has(name) && !stillWitnessed.has(name))
    );
  }

  #leaveOut(path: string, why: string): null {
    this.#leftOut.push({ path, why });
    return null;
  }

  /**
   * Copies a database, and the key files beside it, to the staging directory. Returns the path of
   * the copy.
   */
  #stage(path: string): string {
    const to = join(this.#staged.home, path);
    mkdirSync(dirname(to), { recursive: true, mode: 0o700 });
    copyDatabase(join(this.#places.home, path), to);
    for (const name of ['host.pub', KEY_FILE]) {
      const keys = join(dirname(join(this.#places.home, path)), name);
      if (existsSync(keys)) copyFileSync(keys, join(dirname(to), name));
    }
    return to;
  }

  #stageOrLeaveOut(path: string): string | null {
    const staged = join(this.#staged.home, path);
    try {
      return existsSync(staged) ? staged : this.#stage(path);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      return this.#leaveOut(path, error.message);
    }
  }

  /**
   * Stages a store and verifies the copy of its ledger, `name`. Returns the path of the copy, or
   * null to leave it out.
   */
  #stageStore(path: string, name: string | undefined): string | null {
    const staged = this.#stageOrLeaveOut(path);
    if (staged === null) return null;
    // A restore finds each ledger by its name. A store that never finished opening has no ledger,
    // and is skipped silently.
    if (name === undefined) {
      return readStoreStatus(staged) === null
        ? null
        : this.#leaveOut(path, 'the store has no known ledger');
    }
    // Verifying a run or a fleet needs its blobs. They never change, so link to them instead of
    // staging them.
    if (/^(?:run|host\/flow)\//.test(name)) {
      symlinkSync(join(this.#places.home, blobDirectory(path)), join(dirname(staged), 'blobs'));
    }
    const { sound, entries, finding } = verifyNamedLedger(this.#staged, name, staged);
    this.#ledgers.push({ name, sound, entries, finding });
    // If the witness first saw this ledger after the witness's database was copied, the copy fails
    // although the original passes. The backup must then start again.
    if (!sound && !this.#witnessedLedgers.includes(name)) {
      const originalResult = verifyNamedLedger(this.#places, name, join(this.#places.home, path));
      this.#isInconsistent ||= originalResult.sound && originalResult.witnessed > 0;
    }
    const run = /^run\/(\d+)$/.exec(name)?.[1];
    const isLive = run !== undefined && readStoreStatus(staged)?.opened?.alive === true;
    const view = isLive ? viewFromRecords(readStore(staged).records) : null;
    if (view !== null) this.#tips.set(view.run.spec.branch, view.run.tip);
    return staged;
  }

  /**
   * Compares a database with the earlier backups. `name` is that of a store's ledger. Returns null
   * to leave it out.
   */
  async #changesOf(
    path: string,
    kind: 'store' | 'database',
    name: string | undefined,
  ): Promise<DatabaseChanges | null> {
    const indexes = await this.#base!.chain.indexes(path);
    const original = join(this.#places.home, path);
    const staged = join(this.#staged.home, path);
    const diff: DiffDatabase = (database) => diffDatabase(database, indexes, staged);
    try {
      if (kind === 'database') return readFrom(existsSync(staged) ? staged : original, diff);
      const changes = name === undefined ? null : this.#verifyInPlace(original, name, diff);
      if (changes !== null || this.#stageStore(path, name) === null) return changes;
      const ledger = this.#ledgers.pop()!;
      return readFrom(staged, (database) => {
        const stagedChanges = diff(database);
        const root = ledger.sound
          ? database.prepare('SELECT * FROM host').get()?.['ledger_root']
          : null;
        this.#ledgers.push(root instanceof Uint8Array ? { ...ledger, root: hex(root) } : ledger);
        return stagedChanges;
      });
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      return this.#leaveOut(path, error.message);
    } finally {
      rmSync(staged, { force: true });
    }
  }

  /**
   * Verifies a store from where the previous backup ended, and calls `diff` on the same snapshot,
   * without a copy. Returns null if the store needs `#stageStore`: it fails verification, or it
   * belongs to a run that has changed or is in progress.
   */
  #verifyInPlace(store: string, name: string, diff: DiffDatabase): DatabaseChanges | null {
    const before = this.#base!.ledgers.find((one) => one.name === name && one.sound);
    const since =
      typeof before?.root === 'string'
        ? { size: before.entries, root: Buffer.from(before.root, 'hex') }
        : null;
    const { witness } = this.#staged;
    const options = { witness, name, seen: readWitness(witness), ...(since && { since }) };
    const isOfRun = name.startsWith('run/');
    try {
      if (isOfRun && (since === null || readStoreStatus(store)?.opened?.alive === true)) {
        return null;
      }
      return withSnapshot(store, (database) => {
        const { sound, entries, root, skipped } = verifySnapshot(database, store, options);
        if (!sound || (isOfRun && (skipped === undefined || entries !== since?.size))) return null;
        const changes = diff(database);
        this.#ledgers.push({
          name,
          sound,
          entries,
          finding: null,
          root,
          ...(skipped !== undefined && { skipped }),
        });
        return changes;
      });
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      return null;
    }
  }

  /**
   * Writes Skein's refs to a git bundle and returns its path, or null if there is nothing to write.
   */
  async #writeBundle(): Promise<string | null> {
    if (!this.#hasGit) {
      const hasRuns = this.#ledgers.some(({ name }) => name.startsWith('run/'));
      return hasRuns
        ? this.#leaveOut(
            BUNDLE,
            'the branches of the runs are in a git repository that was not found',
          )
        : null;
    }
    const to = join(this.#staged.home, BUNDLE);
    mkdirSync(this.#staged.home, { recursive: true, mode: 0o700 });
    const io = { exec: direct };
    this.#refs = await bundleRefs(io, this.#repository, to, Object.values(this.#base?.refs ?? {}));
    // All working trees of a repository share its refs, so leave out the refs of runs that belong
    // to other working trees.
    const otherTrees = (await workingTrees(io, this.#repository))
      .filter((top) => top !== this.#repository)
      .map((top) => repositoryPlaces(top));
    for (const ref of this.#refs.keys()) {
      const run = /^refs\/(?:heads\/skein|skein\/base|skein)\/(\d+)/.exec(ref)?.[1];
      if (run !== undefined && otherTrees.some((places) => existsSync(places.runDirectory(run)))) {
        this.#refs.delete(ref);
      }
    }
    return this.#refs.size === 0 || !existsSync(to) ? null : to;
  }
}

/** The blob directory that belongs to the path of a store or a blob. All meshes share one. */
const blobDirectory = (path: string): string =>
  `${path.split('/', path.startsWith('mesh/') ? 1 : 2).join('/')}/blobs`;
const isRun = (name: string): boolean => /^[1-9]\d{0,8}$/.test(name);

/**
 * Adds a file that may disappear at any time, such as a blob or the payload of a shard's request.
 */
async function addUnlessGone(
  archive: ArchiveWriter | LinkWriter,
  path: string,
  from: string | Uint8Array,
): Promise<object | 'gone' | null> {
  try {
    return await archive.add(path, from);
  } catch (error) {
    // The file is opened before anything of it is written.
    const { code, path: missing } = error as NodeJS.ErrnoException;
    if (code !== 'ENOENT' || missing !== from) throw error;
    return 'gone';
  }
}

/** Encrypts the private key files with the passphrase. The result starts with its 12-byte nonce. */
function encryptKeys(
  home: string,
  secrets: readonly StateFile[],
  passphrase: string,
  salt: string,
): Uint8Array {
  const keys = Object.fromEntries(
    secrets.map(({ path }) => [path, readFileSync(join(home, path), 'base64')]),
  );
  const nonce = randomBytes(12);
  const master = deriveMasterKey(passphrase, `backup ${salt}`);
  return Buffer.concat([nonce, sealAtRest(master, nonce, utf8(KEYS), utf8(JSON.stringify(keys)))]);
}

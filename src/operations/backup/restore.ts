/**
 * `skein restore`: restores a backup atomically. The archive is unpacked and verified in a staging
 * directory beside the state directory. A `Plan` then lists what remains: setting git refs, moving
 * the old state aside and renaming the staging directory. Storing that plan is the commit point. It
 * is stored in one git ref or, outside a git repository, in one file. If the process dies after
 * that, the next command completes the restore.
 *
 * The original may still be running elsewhere. So restored hosts continue under incarnation numbers
 * that the original never reaches, and get new keys unless the original's keys are restored too
 * (design/decisions/130-restored-homes.md).
 */
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statfsSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { fromUtf8, utf8 } from '../../core/kernel/index.ts';
import { KeysError, StoreError } from '../../core/ports/index.ts';
import { NewerStoreError } from '../../core/ports/store.ts';
import { HALTS_ONLY } from '../../core/protocol/index.ts';
import {
  ActivityError,
  direct,
  HaltRecordError,
  HaltRegister,
  readStoreStatus,
  createStateDirectory,
  deriveMasterKey,
  openAtRest,
  repositoryPlaces,
} from '../../runtime/embedded/index.ts';
import { syncPath, writeAtomicSync } from '../../runtime/embedded/atomic-file.ts';
import {
  copyTombstones,
  findCheckedOutRef,
  type GitIo,
  isOwnRef,
  writeRefText,
  readRefText,
  ownRefs,
  RESTORING_REF,
  setOwnRefs,
  unbundle,
} from '../../features/runs/workspace/io/index.ts';
import {
  Archive,
  ArchiveError,
  type ArchiveStorage,
  Chain,
  CHAIN_SCHEMA,
  databasePart,
  FILE_CHANGES,
  FILE_STORAGE,
  prepareRestoredDatabase,
  flushTree,
  type StateFile,
  partKind,
  listStateFiles,
} from './io/index.ts';
import { carryOverRecords } from './carry-over.ts';
import { BUNDLE, type BackupManifest, isValidManifest, KEYS } from './manifest.ts';
import { holdUnknownErasures } from './unknown-erasures.ts';
import { Halts, openHome } from '../../platform/halt/halts.ts';
import { AUTHOR } from '../../features/memory/keys.ts';
import { ProblemError, refuse } from '../../platform/problem.ts';
import { restoreStagingPath, isRestoring, RESTORE_MARKER } from './restoring.ts';
import { type BackupSite, findBackupSite } from './site.ts';
import type { HaltRow } from '../../platform/halt/types.ts';
import type { Outcome } from '../../platform/types.ts';
import { MISSING_LEDGER_TEXT, verifyAllLedgers } from '../ledger/verify-all.ts';
import { type Lock, lockFile } from '../../runtime/embedded/file-lock.ts';
import { findHaltCopy } from '../../runtime/embedded/halt/copy.ts';

const LOCK = 'restoring.db';
const PLAN = 'restoring.plan';
const UPGRADE_HINT = 'use a newer Skein';
// The wait for another process to finish a restore: a few git calls on a slow disk.
const FINISH_WAIT_MS = 10_000;

export interface RestoreOptions {
  readonly file: string;
  /** The state directory. Default: `.skein` in the repository. */
  readonly home?: string;
  /** Where `file` and the earlier backups of its chain are. Default: the file system. */
  readonly storage?: ArchiveStorage | undefined;
  /** Replaces the existing state, which is moved aside and kept. */
  readonly replace: boolean;
  /**
   * Only unpacks and verifies the backup and its chain, beside the state directory, and deletes the
   * result.
   */
  readonly check?: boolean;
  /**
   * Decrypts and restores the backup's keys, so that this copy takes over the original's identity.
   */
  readonly passphrase: string | null;
  readonly onStep: (what: string, done: number, of: number) => void;
}

export interface RestoreReport extends Pick<
  BackupManifest,
  'at' | 'repository' | 'ledgers' | 'left'
> {
  readonly keys: 'taken over' | 'new';
  /** Where the previous state was moved, or null if there was none. */
  readonly before: string | null;
  /**
   * The end-user erasures since the backup that could not be repeated on the restored data. Each
   * fleet retries them when it starts.
   */
  readonly unerased?: readonly string[];
  /**
   * The fleets with end users or remote members for which no list of later erasures was found. They
   * do not start until `skein forget --apply` or `--none` has run.
   */
  readonly erasuresUnknown?: readonly string[];
  /** Set if the backup was only checked: the number of archives that were read. */
  readonly checked?: number;
  /**
   * Problems in old history that an incremental backup did not verify again, and so copied without
   * noticing.
   */
  readonly damaged?: readonly string[];
}

/** The steps that remain after the commit point. */
interface Plan {
  /**
   * The root of the working tree that this plan is for. All working trees of a repository share its
   * refs, so the others see the plan too and must ignore it.
   */
  readonly top: string;
  /**
   * Must equal the content of the staging directory's `RESTORE_MARKER` file, so that the plan is
   * never applied to another directory.
   */
  readonly id: string;
  /** The git refs to set, with their commits. */
  readonly refs: Readonly<Record<string, string>>;
  /** Where to move the existing state, or null if it has nothing worth keeping. */
  readonly before: string | null;
}

const io: GitIo = { exec: direct };

/** Carries a failed outcome out of nested calls. */
class Refused extends Error {
  readonly outcome: ReturnType<typeof refuse>;

  constructor(fields: Parameters<typeof refuse>[0]) {
    super(fields.what);
    this.outcome = refuse(fields);
  }
}

export async function restore(
  directory: string,
  options: RestoreOptions,
): Promise<Outcome<RestoreReport>> {
  const site = await findBackupSite(directory, options.home);
  const { top, home } = site;
  const staging = restoreStagingPath(home);
  let archive: Archive | null = null;
  let chain: Chain | null = null;
  let lock: Lock | null = null;
  let isCommitted = false;
  try {
    await finishRestore(top, home);
    const { file, storage = FILE_STORAGE } = options;
    const source = await storage.open(file);
    if (source === null) {
      throw new Refused({
        kind: 'missing',
        what: `file ${file} does not exist`,
        next: 'pass a file that skein backup wrote',
      });
    }
    archive = await Archive.open(source);
    const manifest = readManifest(archive);
    chain = await Chain.open(
      storage,
      storage === FILE_STORAGE ? realpathSync(file) : file,
      archive,
    );
    for (const link of chain.links.slice(0, -1)) readManifest(link);
    if (!existsSync(top)) {
      throw new Refused({
        kind: 'missing',
        what: `directory ${top} does not exist`,
        next: 'create it, or choose another --home',
      });
    }
    const isCheck = options.check === true;
    const refs = isCheck ? {} : await planRefs(site, manifest, options.replace);
    if (!isCheck) checkTarget(site, options.replace);
    lock = lockStaging(
      staging,
      manifest.stateBytes ?? archive.parts.reduce((sum, { bytes }) => sum + bytes, 0),
    );
    const staged = new Restore(site, staging, chain, manifest, options);
    const damaged = await staged.unpack().catch(rethrowAsArchiveError);
    const { at, repository, ledgers, left } = manifest;
    const keys: RestoreReport['keys'] = options.passphrase === null ? 'new' : 'taken over';
    const report = { at, repository, ledgers, left, keys, ...(damaged.length > 0 && { damaged }) };
    if (isCheck) {
      return { ok: true, value: { ...report, before: null, checked: chain.links.length } };
    }
    const { id, erasuresUnknown } = await staged.prepare().catch(rethrowAsArchiveError);
    checkTarget(site, options.replace); // checked again, because preparing may have taken minutes
    const before = previousStatePath(site);
    await commitPlan(site, { top, id, refs, before });
    isCommitted = true;
    await finishLocked(site);
    return {
      ok: true,
      value: { ...report, before, ...(erasuresUnknown.length > 0 && { erasuresUnknown }) },
    };
  } catch (error) {
    if (error instanceof Refused) return error.outcome;
    if (error instanceof ArchiveError) {
      return refuse({
        kind: 'missing',
        what: `${options.file} cannot be restored: ${error.message}`,
        next: 'use another copy of the backup',
      });
    }
    if (!isExpected(error)) throw error;
    if (error instanceof NewerStoreError && !isCommitted) {
      return refuse({
        kind: 'refused',
        what: `nothing was restored: ${error.message}`,
        next: UPGRADE_HINT,
      });
    }
    return isCommitted
      ? incompleteRestore(error)
      : refuse({
          kind: 'missing',
          what: `nothing was restored: ${error.message}`,
          next: 'fix the error, then run skein restore again',
        });
  } finally {
    await (chain ?? archive)?.close();
    if (lock !== null && !isCommitted) rmSync(staging, { recursive: true, force: true });
    lock?.close();
  }
}

/**
 * Reports an unexpected error as a damaged archive, because a crafted file can make any reader
 * fail.
 */
function rethrowAsArchiveError(error: Error): never {
  const isKnown: boolean =
    [Refused, ArchiveError, ProblemError].some((kind) => error instanceof kind) ||
    isExpected(error);
  throw isKnown
    ? error
    : new ArchiveError(`its contents cannot be read: ${error.message}`, { cause: error });
}

function isExpected(error: unknown): error is Error {
  const known = [ActivityError, StoreError, HaltRecordError, KeysError].some(
    (kind) => error instanceof kind,
  );
  return known || (error as NodeJS.ErrnoException).code !== undefined;
}

function incompleteRestore({ message }: Error): ReturnType<typeof refuse> {
  return refuse({
    kind: 'missing',
    what: `a restore is incomplete: ${message}`,

    next: 'fix the error; the next skein command completes the restore',
  });
}

/** Completes a restore whose process was killed after the commit point. */
export async function finishRestore(
  top: string,
  home: string = join(top, '.skein'),
): Promise<Outcome<null>> {
  if (!isRestoring(top, home)) return { ok: true, value: null };
  const lock = lockFile(join(restoreStagingPath(home), LOCK), FINISH_WAIT_MS);
  try {
    if (lock === null && existsSync(restoreStagingPath(home))) {
      throw new ActivityError('another process is completing it', { retryable: true });
    }
    await finishLocked(await findBackupSite(top, home));
    return { ok: true, value: null };
  } catch (error) {
    if (!isExpected(error)) throw error;
    return incompleteRestore(error);
  } finally {
    lock?.close();
  }
}

/** Writes the plan durably. This is the commit point. */
async function commitPlan({ top, home, hasGit }: BackupSite, plan: Plan): Promise<void> {
  if (hasGit) return writeRefText(io, top, RESTORING_REF, JSON.stringify(plan));
  const file = join(restoreStagingPath(home), PLAN);
  writeAtomicSync(file, JSON.stringify(plan), { flush: true, temporary: `${file}.new` });
  await syncPath(restoreStagingPath(home));
}

/** Moves a committed restore into place. The caller holds the lock. Every step is idempotent. */
async function finishLocked(site: BackupSite): Promise<void> {
  const { top, home } = site;
  const staging = restoreStagingPath(home);
  // The marker file moves with the directory, so its location shows whether the rename has
  // happened.
  const markedDirectory = [staging, home].find((directory) =>
    existsSync(join(directory, RESTORE_MARKER)),
  );
  if (markedDirectory === undefined) return; // another process has finished it
  // The plan is in a git ref, unless it was written to a file.
  const hasGit = site.hasGit && !existsSync(join(markedDirectory, PLAN));
  const planFileText = existsSync(join(markedDirectory, PLAN))
    ? readFileSync(join(markedDirectory, PLAN), 'utf8')
    : null;
  const planText = hasGit ? await readRefText(io, top, RESTORING_REF) : planFileText;
  const plan = planText === null ? null : (JSON.parse(planText) as Plan);
  const isCommitted =
    plan?.top === top && plan.id === readFileSync(join(markedDirectory, RESTORE_MARKER), 'utf8');
  if (markedDirectory === staging) {
    if (!isCommitted) return; // interrupted before the commit point
    if (hasGit) await setOwnRefs(io, top, new Map(Object.entries(plan.refs)));
    // A program may have created state after the plan was made.
    const before = plan.before ?? previousStatePath(site);
    if (before === null) {
      rmSync(home, { recursive: true, force: true });
    }
    // An earlier try may have moved the old state to `before`, after which a program created a new
    // state directory. Keep both.
    else if (existsSync(home)) {
      renameSync(home, existsSync(before) ? `${before}-${process.pid}` : before);
    }
    renameSync(staging, home);
    await syncPath(top);
  }
  if (isCommitted) {
    // The restored halts replace the earlier ones in the copy too, which opening the record writes.
    findHaltCopy(home)?.remove();
    if (existsSync(join(home, 'halt.db'))) {
      new HaltRegister({ path: join(home, 'halt.db') }).close();
    }
  }
  if (isCommitted && hasGit) await setOwnRefs(io, top, new Map([[RESTORING_REF, null]]));
  for (const name of [LOCK, RESTORE_MARKER, PLAN]) rmSync(join(home, name), { force: true });
}

function readManifest({ says: manifest, parts }: Archive): BackupManifest {
  const read = manifest as unknown as BackupManifest;
  const format = Number(/^skein\.backup\.v(\d+)$/.exec(String(manifest['schema']))?.[1]);
  if (format > 2) {
    throw new Refused({
      kind: 'refused',
      what: `the backup has format ${format}, this version reads 1 and 2`,
      next: UPGRADE_HINT,
    });
  }
  const isLink = read.schema === CHAIN_SCHEMA;
  if (!isLink && read.schema !== 'skein.backup.v1') {
    throw new ArchiveError(`unsupported backup format: ${String(manifest['schema'])}`);
  }
  if (!isValidManifest(read)) throw new ArchiveError('its manifest is invalid');
  const isOwnPart = (path: string): boolean =>
    path === BUNDLE ||
    path === KEYS ||
    (isLink && (path === FILE_CHANGES || databasePart(path) !== null));
  const unexpected = parts.find(
    ({ path }) => !isOwnPart(path) && [null, 'soft', 'secret'].includes(partKind(path)),
  );
  if (unexpected !== undefined) {
    throw new ArchiveError(`it contains ${unexpected.path}, which is not allowed in a backup`);
  }
  const invalid = Object.entries(read.refs).find(
    ([ref, to]) => !isOwnRef(ref) || !/^(?:[0-9a-f]{40}|[0-9a-f]{64})$/.test(to),
  );
  if (invalid !== undefined) {
    throw new ArchiveError(`it would set ${invalid[0]}, which is not a valid Skein ref`);
  }
  return read;
}

/**
 * The refs to set: those of the backup, and copies under `refs/skein/before` of the existing refs
 * that they overwrite.
 */
async function planRefs(
  { top, home, hasGit }: BackupSite,
  { refs }: BackupManifest,
  replace: boolean,
): Promise<Plan['refs']> {
  if (!hasGit) {
    if (Object.keys(refs).length === 0) return {};
    const what = `the backup has the branches of runs, and ${home} is not the .skein of a git repository`;
    throw new Refused({
      kind: 'missing',
      what,
      next: 'run skein restore in a clone of the repository, or after git init',
    });
  }
  const currentRefs = await ownRefs(io, top);
  const differingRefs = Object.entries(refs).filter(
    ([ref, to]) => currentRefs.has(ref) && currentRefs.get(ref) !== to,
  );
  if (differingRefs.length > 0 && !replace) {
    const names = differingRefs.slice(0, 5).map(([ref]) => ref);
    throw new Refused({
      kind: 'refused',
      what: `${differingRefs.length} refs in this repository differ from the backup`,
      details: names,
      next: 'skein restore FILE --replace saves the current ones under refs/skein/before',
    });
  }
  const branches = differingRefs.flatMap(([ref]) => (ref.startsWith('refs/heads/') ? [ref] : []));
  const inUse = await findCheckedOutRef(io, top, branches);
  if (inUse !== null) {
    throw new Refused({
      kind: 'refused',
      what: `${inUse} is checked out and differs from the backup`,
      next: 'switch to another branch first',
    });
  }
  // Git cannot have both the branch `7` and a folder `7/` for that run's other refs.
  const folder = `refs/skein/before/${Date.now()}/`;
  const savedRefs = differingRefs.map(([ref]) => [
    folder + ref.replace(/^refs\/skein\//, 'refs/').replace(/^refs\/heads\/skein\//, ''),
    currentRefs.get(ref)!,
  ]);
  return { ...refs, ...Object.fromEntries(savedRefs) };
}

/**
 * The path to move the existing state to, or null if it has no data, halt or key that would be
 * lost.
 */
function previousStatePath({ top, home }: BackupSite): string | null {
  const places = repositoryPlaces(top, process.env, home);
  if (!existsSync(places.home)) return null;
  // Whether this is a private key that the restored state does not have, and that would therefore
  // be lost.
  const isUnrestoredKey = ({ path, kind }: StateFile): boolean => {
    const next = join(restoreStagingPath(home), path);
    return (
      kind === 'secret' &&
      !(existsSync(next) && readFileSync(next).equals(readFileSync(join(places.home, path))))
    );
  };
  if (
    !listStateFiles(places.home).some((part) => isUserData(part) || isUnrestoredKey(part)) &&
    hasNoActiveHalts(new Halts(places))
  ) {
    return null;
  }
  return `${home}.before-${new Date().toISOString().slice(0, 19).replaceAll(/\D/g, '')}`;
}

/**
 * Whether a file has data worth keeping. That excludes files that can be recreated (`soft`).
 * Private keys (`secret`) and the halt database are judged separately.
 */
const isUserData = ({ path, kind }: StateFile): boolean =>
  kind !== 'soft' && kind !== 'secret' && path !== 'halt.db';

function hasNoActiveHalts(halts: Halts): boolean {
  const activeHalts = halts.listReadOnly();
  return activeHalts.ok && activeHalts.value.length === 0;
}

/**
 * Throws if anything is running in the state directory, or if it has data and `replace` is false.
 */
function checkTarget({ top, home, hasGit }: BackupSite, replace: boolean): void {
  const places = repositoryPlaces(top, process.env, home);
  if (!existsSync(home)) return;
  if (lstatSync(home).dev !== statSync(top).dev) {
    throw new Refused({
      kind: 'refused',
      what: `${home} is a mount point, and a restore has to rename it`,
      next: `skein restore FILE --home ${join(home, '.skein')}`,
    });
  }
  const halts = new Halts(places);
  const dataFiles = listStateFiles(places.home).filter(isUserData);
  const stores = dataFiles.filter(({ kind }) => kind === 'store');
  const busy = stores.find(({ path }) => isOpen(join(places.home, path)));
  if (busy !== undefined || halts.isBusy()) {
    throw new Refused({
      kind: 'refused',
      what: `cannot restore while a run or host is running${busy === undefined ? '' : `: ${busy.path}`}`,
      next: 'skein status shows it; restore after it has ended',
    });
  }
  const isEmpty = dataFiles.length === 0 && hasNoActiveHalts(halts);
  if (!isEmpty && !replace) {
    throw new Refused({
      kind: 'refused',
      what: `${hasGit ? 'this repository' : home} already has Skein state (ledgers: ${stores.length}, files: ${dataFiles.length})`,
      next: 'skein restore FILE --replace moves the current state aside',
    });
  }
}

function isOpen(store: string): boolean {
  try {
    return readStoreStatus(store)?.opened?.alive === true;
  } catch {
    return false; // an unreadable store cannot be in use
  }
}

/**
 * Creates and locks the staging directory, which allows one restore at a time. Removes what a
 * killed restore left behind.
 */
function lockStaging(staging: string, needed: number): Lock {
  if (existsSync(staging)) {
    const staleLock = lockFile(join(staging, LOCK), 0);
    if (staleLock === null) {
      throw new Refused({
        kind: 'refused',
        what: 'another restore is in progress',
        next: 'wait until it has ended',
      });
    }
    staleLock.close();
    rmSync(staging, { recursive: true });
  }
  const { bavail, bsize } = statfsSync(dirname(staging));
  const what = `the restore needs ${Math.ceil(needed / 1e6)} MB, which is more than the free space at ${dirname(staging)}`;
  if (needed > bavail * bsize) {
    throw new Refused({ kind: 'missing', what, next: 'free some space' });
  }
  createStateDirectory(staging);
  const lock = lockFile(join(staging, LOCK), 0);
  if (lock === null) {
    throw new Refused({
      kind: 'refused',
      what: 'another restore is in progress',
      next: 'wait until it has ended',
    });
  }
  return lock;
}

class Restore {
  readonly #stagingDirectory: string;
  readonly #top: string;
  /** The state directory that the restore replaces. */
  readonly #targetDirectory: string;
  readonly #chain: Chain;
  readonly #manifest: BackupManifest;
  readonly #options: RestoreOptions;

  constructor(
    { top, home: target }: BackupSite,
    home: string,
    chain: Chain,
    manifest: BackupManifest,
    options: RestoreOptions,
  ) {
    this.#top = top;
    this.#targetDirectory = target;
    this.#stagingDirectory = home;
    this.#chain = chain;
    this.#manifest = manifest;
    this.#options = options;
  }

  /**
   * Extracts, verifies and adjusts the backup. It writes only to the staging directory, and returns
   * the result of `#verify`.
   */
  async unpack(): Promise<readonly string[]> {
    const { files, links } = this.#chain;
    for (const [index, path] of [...files.keys()].entries()) {
      this.#options.onStep(path, index, files.size);
      await this.#chain.extract(path, this.#stagingDirectory);
    }
    this.#options.onStep('ledgers', files.size, files.size);
    const damaged = this.#verify();
    for (const link of links) await link.verifyRest();
    await this.#restoreKeys();
    const restoredAtSeconds = Math.floor(Date.now() / 1000);
    for (const { path, kind } of listStateFiles(this.#stagingDirectory)) {
      if (kind === 'store' || kind === 'database') {
        prepareRestoredDatabase(join(this.#stagingDirectory, path), restoredAtSeconds);
      }
    }
    return damaged;
  }

  /**
   * Adds the git objects to the repository, and makes the staging directory ready to be moved. `id`
   * identifies the restore.
   */
  async prepare(): Promise<{ readonly id: string; readonly erasuresUnknown: readonly string[] }> {
    await this.#restoreGitObjects();
    this.#keepHalts();
    const fleets = this.#manifest.ledgers.flatMap(
      ({ name }) => /^host\/flow\/(.+)$/.exec(name)?.[1] ?? [],
    );
    const erasuresUnknown = await holdUnknownErasures(
      this.#targetDirectory,
      this.#stagingDirectory,
      fleets,
    );
    carryOverRecords(this.#targetDirectory, this.#stagingDirectory);
    copyTombstones(this.#targetDirectory, this.#stagingDirectory);
    const id = `${this.#chain.links.at(-1)!.sha256}/${Date.now()}/${process.pid}`;
    await flushTree(this.#stagingDirectory);
    writeFileSync(join(this.#stagingDirectory, RESTORE_MARKER), id, { flush: true });
    return { id, erasuresUnknown };
  }

  /**
   * Checks that the ledgers, checkpoints and witness verify as they did at backup time, with the
   * same number of entries. Returns the problems that the backup could not have seen.
   */
  #verify(): readonly string[] {
    const places = repositoryPlaces(this.#top, process.env, this.#stagingDirectory);
    const { ledgers: before } = this.#manifest;
    const runs = before.flatMap(({ name }) => /^run\/(\d+)$/.exec(name)?.[1] ?? []);
    const verified = verifyAllLedgers(places, runs, null);
    if (!verified.ok) throw new ArchiveError(verified.problem.what);
    const { ledgers, findings } = verified.value;
    const newer = ledgers.find(({ finding }) => finding?.endsWith(UPGRADE_HINT) === true);
    if (newer !== undefined) {
      throw new Refused({
        kind: 'refused',
        what: `a later version of Skein wrote ${newer.name} in this backup`,
        next: UPGRADE_HINT,
      });
    }
    const ledgersByName = new Map(ledgers.map((one) => [one.name, one]));
    const damaged: string[] = [];
    for (const { name, sound, entries, skipped } of before) {
      const one = ledgersByName.get(name);
      if (skipped !== undefined && one?.sound === false) {
        damaged.push(`${name}: ${one.finding}`);
      } else if (one?.entries !== entries || (sound && !one.sound)) {
        throw new ArchiveError(
          `the ledger of ${name} does not match the manifest: ${one?.finding ?? 'entries are missing'}`,
        );
      }
    }
    const known = new Set(before.map(({ name }) => name));
    const unexpected = ledgers.find(({ name }) => !known.has(name));
    if (unexpected !== undefined) {
      throw new ArchiveError(
        `it contains a ledger that its manifest does not list: ${unexpected.name}`,
      );
    }
    // A ledger that was already missing at backup time is not an error.
    const fatalFinding = findings.find((finding) => !finding.endsWith(MISSING_LEDGER_TEXT));
    if (fatalFinding !== undefined) throw new ArchiveError(fatalFinding);
    return damaged;
  }

  async #restoreGitObjects(): Promise<void> {
    const wanted = Object.values(this.#manifest.refs);
    if (wanted.length === 0) return;
    const file = join(this.#stagingDirectory, BUNDLE);
    // Each bundle of a chain builds on the earlier ones.
    const links = this.#chain.links.filter(({ parts }) =>
      parts.some(({ path }) => path === BUNDLE),
    );
    if (links.length === 0) throw new ArchiveError('its branches are missing');
    for (const link of links) {
      await link.extract(BUNDLE, this.#stagingDirectory);
      await unbundle(io, this.#top, file, link === links.at(-1) ? wanted : []);
      rmSync(file);
    }
  }

  /**
   * Restores the original's private keys if there is a passphrase. Otherwise each host and memory
   * generates a new key when it is first opened.
   */
  async #restoreKeys(): Promise<void> {
    const { passphrase } = this.#options;
    const own = repositoryPlaces(this.#top, process.env, this.#targetDirectory).operatorSeed;
    if (passphrase === null) {
      for (const { path } of listStateFiles(this.#stagingDirectory)) {
        if (/^memory\/.*\.keys$/.test(path)) removeAuthorKey(join(this.#stagingDirectory, path));
      }
      // Keep this machine's operator key, so that the operator can still halt and resume.
      if (existsSync(own)) {
        writeFileSync(join(this.#stagingDirectory, 'operator.seed'), readFileSync(own), {
          mode: 0o600,
        });
      }
      return;
    }
    const { keys } = this.#manifest;
    if (keys === null) {
      throw new Refused({
        kind: 'missing',
        what: 'there are no keys in this backup',
        next: 'skein restore FILE, without --keys',
      });
    }
    const sealed = await this.#chain.links.at(-1)!.read(KEYS);
    const opened = openAtRest(
      deriveMasterKey(passphrase, `backup ${keys}`),
      sealed.subarray(0, 12),
      utf8(KEYS),
      sealed.subarray(12),
    );
    if (opened === null) {
      throw new Refused({
        kind: 'missing',
        what: 'SKEIN_BACKUP_KEY does not decrypt the keys in this backup',
        next: 'set it to the passphrase that was used for the backup',
      });
    }
    for (const [path, text] of Object.entries(
      JSON.parse(fromUtf8(opened)) as Record<string, string>,
    )) {
      if (partKind(path) !== 'secret') throw new ArchiveError(`${path} is not a key file`);
      mkdirSync(dirname(join(this.#stagingDirectory, path)), { recursive: true, mode: 0o700 });
      writeFileSync(join(this.#stagingDirectory, path), Buffer.from(text, 'base64'), {
        mode: 0o600,
      });
    }
  }

  /**
   * Keeps the backup's active halts in force, and ensures that someone can lift them. The halt
   * record (`halt.db`) lists the keys that may sign orders. It is kept if it lists the local key,
   * or several signers of which one may resume. Otherwise it trusts only a key that was not
   * restored. This then starts a new record under the local key, and orders the same halts again.
   */
  #keepHalts(): void {
    const { haltRecord, operatorSeed } = repositoryPlaces(
      this.#top,
      process.env,
      this.#stagingDirectory,
    );
    if (!existsSync(haltRecord)) return;
    const own = openHome({ home: this.#stagingDirectory, operatorSeed });
    const before = new HaltRegister({ path: haltRecord, readOnly: true });
    const log = before.read();
    const { signers } = log.authority;
    const activeHalts = log.inForce(null).map(({ order, level }) => ({ ...order, level }));
    const isFollowing = log.followed !== null;
    before.close();
    // A signer with the role `HALTS_ONLY` cannot resume.
    if (
      signers.some(
        ({ publicKey, role }) =>
          publicKey === own.publicKey || (signers.length > 1 && role !== HALTS_ONLY),
      )
    ) {
      return;
    }
    rmSync(haltRecord);
    const register = new HaltRegister({ path: haltRecord, authority: own.alone });
    const halt = (scope: string, level: HaltRow['level'], reason: string): void => {
      const draft = {
        scope,
        kind: 'halt',
        level,
        names: null,
        share: 0,
        by: own.name,
        reason,
        at: Date.now(),
      } as const;
      const appended = register.append(draft, own.sign);
      if (!appended.ok) {
        throw new HaltRecordError(`${scope} cannot be halted again: ${appended.refusal.detail}`);
      }
    };
    for (const { scope, level, reason, by } of activeHalts) {
      halt(scope, level, `${reason.slice(0, 200)} (${by}, before the restore)`);
    }
    // The original obeyed the halts of another machine, and the new record does not. So halt
    // everything until an operator decides.
    if (isFollowing) {
      halt(
        'global',
        'HALTED',
        'the original followed the halts of another machine: skein lease follow PLACE',
      );
    }
    register.close();
  }
}

/** Removes the signing key that an encrypted memory keeps in its key file. */
function removeAuthorKey(path: string): void {
  const { [AUTHOR]: _, ...keys } = JSON.parse(readFileSync(path, 'utf8')) as Record<
    string,
    unknown
  >;
  writeFileSync(path, JSON.stringify(keys));
}

/**
 * Runs checks on git trees in fresh, temporary checkouts, and caches the verdicts by tree. It only
 * collects results. The activities that use it decide what they mean.
 */
import { createHash } from 'node:crypto';
import { mkdirSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import { canonicalJson } from '../../../../core/kernel/index.ts';
import { shortTempParent } from '../../../../runtime/embedded/short-temp.ts';
import { ActivityError, type ActivityIo } from '../../../../runtime/embedded/activity.ts';
import type { Places } from '../../../../runtime/embedded/places.ts';
import { copyGrantedFiles } from '../../workspace/io/environment/granted-files.ts';
import { provideDependencies } from '../../workspace/io/index.ts';
import type { DependencyProblem } from '../../workspace/io/environment/tree-dependencies.ts';
import { releaseCheckout, withdrawCheckout } from '../../workspace/io/repository/checkout-pool.ts';
import { removeInBackground } from '../../workspace/io/repository/remove-tree.ts';
import { pictureCacheDirectory } from '../../../../runtime/embedded/places.ts';
import { areChecksIsolated, CheckLock, type LockHolder } from './check-lock.ts';
import { checkConditions, queryNodeVersion } from './conditions.ts';
import { redetectChecks, isDetected, type PlanOption, treeOnDisk } from './detection/redetect.ts';
import { runInOrder } from './jobs/job-runner.ts';
import { PictureCache } from './pictures/picture-cache.ts';
import { watchPictures } from './pictures/written-pictures.ts';
import { runPostinstall } from './postinstall.ts';
import { type Checkout, runCheck, type RunCheckOptions, runInCheckout } from './run.ts';
import { isStatic, withPrerequisites } from './selection/static-checks.ts';
import { withServices } from './service-locks.ts';
import { projectJob } from './services/jobs.ts';
import { textCache, verdictCache, type VerdictCache, verdictKey } from './verdict-cache.ts';
import {
  asTestCheck,
  notRunVerdict,
  summarizeVerdict,
  type Verdict,
  type VerdictWithSpec,
} from './verdicts.ts';

export interface CheckActivities extends PlanOption {
  /** The paths within the state directory. */
  readonly places: Places;
  /** Checks out the tree into a new directory that shares nothing writable with the repository. */
  readonly checkout: (tree: string, into: string, io: ActivityIo) => Promise<void>;
  /** The user's environment. Default: that of this process. */
  readonly env?: Readonly<Record<string, string | undefined>>;
  readonly passEnv?: readonly string[];
  /** The ports and socket paths of the local services that the user lets checks use. */
  readonly services?: readonly string[];
  /** Called with each baseline verdict as its check finishes. */
  readonly onVerdict?: (verdict: work.VerdictSummary) => void;
  /** The limits of one program that runs with a fault. */
  readonly eachAllowance?: work.Allowance | undefined;
  /**
   * Marks the cached verdicts that this run produced. Default: the run's name, which must then be
   * unique.
   */
  readonly origin?: string | undefined;
  /** If true, results are not taken from the cache, but still stored there. */
  readonly isRerun?: boolean;
  /** Where the output of an unusable check is saved. Default: `logs` in the run's directory. */
  readonly logDirectory?: string | undefined;
}

/** Records which lines run while a check is executed. */
export interface CoverageProbe {
  /** Identifies what is recorded. A cached verdict serves only if its `coverage` has this key. */
  readonly key: string;
  wants(check: work.CheckSpec): boolean;
  /** Like `runCheck`, but the verdict has `coverage`. */
  run(check: work.CheckSpec, checkout: Checkout, options: RunCheckOptions): Promise<Verdict>;
}

type OnVerdict = (summary: work.VerdictSummary, verdict: Verdict) => void;

const SETUP_TIMEOUT_MS = 600_000;

/** Identifies a tree to check and how to prepare its checkout. */
export interface TreeOfRun {
  readonly run: string;
  readonly repository: string;
  readonly tree: string;
  readonly setup: string | null;
  readonly sandbox: work.RunSpec['sandbox'];
  readonly installOnline?: boolean;
}

/**
 * The result of running checks in one checkout. `problem` says why the tree's own dependencies
 * could not be installed, or is null.
 */
export interface RunChecks {
  readonly verdicts: readonly Verdict[];
  readonly notes: readonly string[];
  readonly problem: DependencyProblem | null;
}

/**
 * The result of preparing a checkout. `failed` is the verdict that all checks get if the `setup`
 * command failed.
 */
export interface CheckoutStatus extends Pick<Verdict, 'postinstall'> {
  readonly failed: Omit<work.CheckVerdict, 'check'> | null;
  readonly notes: readonly string[];
  readonly problem: DependencyProblem | null;
}

export interface Request {
  /** In the order in which they run. */
  readonly checks: readonly work.CheckSpec[];
  /**
   * If true, the checks that Skein detected from the repository's files are replaced by those
   * detected in this tree. Checks that the user configured stay.
   */
  readonly redetect?: boolean;
  /**
   * Selects the checks whose verdicts are needed (default: all). Any other check runs only if it
   * may build something that the selected checks need.
   */
  readonly wants?: (check: work.CheckSpec) => boolean;
  /** If true, no other check runs at the same time. */
  readonly serial: boolean;
  /** If true, cached verdicts are ignored. */
  readonly again?: boolean;
  readonly probe?: CoverageProbe | undefined;
}

export interface Measured {
  /** Every check of the request, after detection. */
  readonly checks: readonly work.CheckSpec[];
  /**
   * Results of the selected checks, or empty if there is a `problem`. New verdicts have not been
   * cached yet.
   */
  readonly results: readonly {
    readonly spec: work.CheckSpec;
    readonly key: string;
    readonly verdict: Verdict;
  }[];
  /** Remarks on the checkout's dependencies. */
  readonly notes: readonly string[];
  readonly problem: DependencyProblem | null;
  /** True if the checks of another tree ran at the same time. */
  readonly hasOverlapped?: boolean;
}

/** A checkout whose files a job edits between runs of the checks. */
export interface EditableCheckout extends Checkout {
  readonly options: RunCheckOptions;
  /**
   * Runs the checks that `wants` selects, after those before them that may build something, and
   * returns the selected verdicts.
   */
  run(
    checks: readonly work.CheckSpec[],
    wants?: (check: work.CheckSpec) => boolean,
    probe?: CoverageProbe,
  ): Promise<VerdictWithSpec[]>;
}

/**
 * The check runner. There is one per process and repository, because it caches data that is the
 * same for all trees and queues serial checks.
 */
export class Checks {
  readonly options: CheckActivities;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly #cache: VerdictCache;
  readonly #pictures: PictureCache;
  #nodeVersionQuery: Promise<string> | null = null;
  readonly #lock = new CheckLock();
  #isSerial = false;

  constructor(options: CheckActivities) {
    this.options = options;
    this.#cache = verdictCache(options.places.verdicts);
    this.#pictures = new PictureCache(pictureCacheDirectory(options.places));
    this.env = options.env ?? process.env;
  }

  async keys(
    target: TreeOfRun,
    checks: readonly work.CheckSpec[],
    io: ActivityIo,
  ): Promise<readonly string[]> {
    const conditions = await this.#conditionsHash(target, io);
    return checks.map((check) => checkCacheKey(conditions, check));
  }

  /** Identifies these checks and all that they depend on, apart from the tree. */
  async keyOnAnyTree(
    target: TreeOfRun,
    checks: readonly work.CheckSpec[],
    io: ActivityIo,
  ): Promise<string> {
    return verdictKey(['on any tree', ...(await this.keys({ ...target, tree: '' }, checks, io))]);
  }

  /**
   * Returns the cached verdict of each check, or null. Its pictures are copied to the blobs of
   * `io`. If checks may use local services, only the verdicts of the run `target` count, unless
   * `despiteServices` is set.
   */
  async cachedVerdicts(
    keys: readonly string[],
    checks: readonly work.CheckSpec[],
    io: ActivityIo,
    {
      despiteServices = false,
      target,
    }: { readonly despiteServices?: boolean; readonly target?: TreeOfRun } = {},
  ): Promise<readonly (Verdict | null)[]> {
    const isTrusted = ({ origin }: Verdict): boolean =>
      despiteServices ||
      !this.usesServices ||
      (target !== undefined && origin?.run === this.origin(target));
    const found: (Verdict | null)[] = [];
    for (const [index, key] of keys.entries()) {
      const stored: Verdict | null =
        this.options.isRerun === true ? null : await this.#cache.get(key);
      const verdict = stored !== null && isTrusted(stored) ? stored : null;
      const isWhole =
        verdict?.pictures === undefined ||
        (await this.#pictures.restore(verdict.pictures, io.blobs));
      found.push(verdict === null || !isWhole ? null : { ...verdict, check: checks[index]!.name });
    }
    return found;
  }

  async cacheVerdicts(
    target: TreeOfRun,
    keys: readonly string[],
    verdicts: readonly Verdict[],
    io: ActivityIo,
  ): Promise<void> {
    for (const [index, verdict] of verdicts.entries()) {
      if (verdict.cached || (verdict.status !== 'green' && this.usesServices)) continue;
      if (verdict.pictures !== undefined) await this.#pictures.save(verdict.pictures, io.blobs);
      const stored: Verdict = {
        ...verdict,
        origin: { run: this.origin(target), output: verdict.output },
      };
      await this.#cache.put(keys[index]!, stored);
    }
  }

  /** The name under which this run caches its verdicts. */
  origin({ run }: TreeOfRun): string {
    return this.options.origin ?? run;
  }

  /** From now on, the checks of different trees run one at a time. */
  stopOverlapping(): void {
    this.#isSerial = true;
  }

  /** Gives the project's private services to a command that is not one of the run's checks. */
  get jobField(): Pick<work.CheckSpec, 'job'> {
    const job = projectJob(this.options.plan?.().checks ?? [], this.options.access);
    return job === undefined ? {} : { job };
  }

  get usesServices(): boolean {
    return (this.options.access?.services.length ?? 0) > 0;
  }

  /**
   * False also if checks may use local services, because the state of a service is not part of the
   * cache key.
   */
  get readsCache(): boolean {
    return this.options.isRerun !== true && !this.usesServices;
  }

  async prune(): Promise<void> {
    await this.#cache.prune();
    await this.#pictures.prune();
  }

  /**
   * Returns the verdicts of the requested checks on a tree, with the dependencies that this tree
   * declares. Only checks without a cached verdict are run, together with earlier checks that may
   * build something for them. No checkout is made if all verdicts are cached.
   */
  async measure(target: TreeOfRun, request: Request, io: ActivityIo): Promise<Measured> {
    const { wants = () => true, probe } = request;
    const conditions = await this.#conditionsHash(target, io);
    const detections = textCache(this.options.places.verdicts);
    const detectionKey = verdictKey([
      conditions,
      'checks of the tree',
      JSON.stringify(request.checks),
      this.options.plan?.().base ?? null,
      JSON.stringify(this.options.plan?.().jobs ?? null),
    ]);

    const planFromCache = async (checks: readonly work.CheckSpec[]): Promise<Plan> => {
      const wanted = checks.filter(wants);
      const keys = wanted.map((check) => checkCacheKey(conditions, check));
      const cached =
        request.again === true
          ? wanted.map(() => null)
          : await this.cachedVerdicts(keys, wanted, io, { target });
      const usable = cached.map((verdict, index) =>
        probe?.wants(wanted[index]!) === true && verdict?.coverage?.key !== probe.key
          ? null
          : verdict,
      );
      return {
        checks,
        rows: wanted.map((spec, index) => ({ spec, key: keys[index]!, verdict: usable[index]! })),
      };
    };

    // `plan` stays null if the checks must be detected in this tree and no earlier detection is
    // cached. `detect` then sets it.
    let plan: Plan | null = null;
    if (request.redetect === true && request.checks.some(isDetected)) {
      const cachedDetection = await detections.get(detectionKey);
      if (cachedDetection !== null) {
        plan = await planFromCache(JSON.parse(cachedDetection) as work.CheckSpec[]);
      }
    } else {
      plan = await planFromCache(request.checks);
    }
    if (plan?.rows.every(({ verdict }) => verdict !== null) === true) {
      return toMeasured(plan, new Map(), []);
    }

    // Detects the checks in the checkout that will also run them, before dependencies and setup add
    // files to it.
    const detect = async (directory: string): Promise<void> => {
      if (plan !== null) return;
      const checks = await redetectChecks(
        request.checks,
        await treeOnDisk(directory),
        target.repository,
        this,
        io,
      );
      await detections.put(detectionKey, JSON.stringify(checks));
      plan = await planFromCache(checks);
    };

    const job = async (
      checkout: Checkout,
      options: RunCheckOptions,
      status: CheckoutStatus,
    ): Promise<Measured> => {
      const { checks, rows } = plan!;
      if (status.problem !== null) {
        return { checks, results: [], notes: status.notes, problem: status.problem };
      }
      const missing = new Set(
        rows.flatMap(({ spec, verdict }) => (verdict === null ? [spec] : [])),
      );
      const needed = await withPrerequisites(checks, (check) => missing.has(check), target, io);
      const verdicts = await runAll(needed, checkout, options, status, {
        probe,
        isProbed: (check) => missing.has(check),
      });
      return toMeasured(
        plan!,
        new Map(needed.map((check, index) => [check, verdicts[index]!])),
        status.notes,
      );
    };

    return this.#withLock(request.serial, async (holder) => {
      const measured = await this.withCheckout(target, 'candidate', io, job, detect);
      return { ...measured, hasOverlapped: holder.hasOverlapped };
    });
  }

  /**
   * Runs all checks in order in one fresh checkout. If the tree's own dependencies cannot be
   * installed, it uses the packages that are installed in the user's working tree. With `serial`,
   * no other check runs at the same time.
   */
  async runFresh(
    target: TreeOfRun & { readonly serial?: boolean },
    checks: readonly work.CheckSpec[],
    label: string,
    io: ActivityIo,
    onVerdict?: OnVerdict,
  ): Promise<RunChecks> {
    return this.#withLock(target.serial === true, () =>
      this.withCheckout(target, label, io, async (checkout, options, status) => ({
        verdicts: await runAll(checks, checkout, options, status, { onVerdict }),
        notes: status.problem === null ? status.notes : [...status.notes, status.problem.detail],
        problem: status.problem,
      })),
    );
  }

  /**
   * Runs a job in a fresh checkout, after providing its dependencies and running the `setup`
   * command, and then removes the checkout. `inspect` is called first, while the checkout has only
   * the tracked files. The job waits for any other that uses one of its local services.
   */
  withCheckout<T>(
    target: TreeOfRun,
    label: string,
    io: ActivityIo,
    job: (checkout: Checkout, options: RunCheckOptions, status: CheckoutStatus) => Promise<T>,
    inspect?: (directory: string) => Promise<void>,
  ): Promise<T> {
    const { places, services = [] } = this.options;
    return withServices(places, services, io.signal, () =>
      this.#inCheckout(target, label, io, job, inspect),
    );
  }

  async #inCheckout<T>(
    target: TreeOfRun,
    label: string,
    io: ActivityIo,
    job: (checkout: Checkout, options: RunCheckOptions, status: CheckoutStatus) => Promise<T>,
    inspect?: (directory: string) => Promise<void>,
  ): Promise<T> {
    const { places, passEnv = [] } = this.options;
    const name = createHash('sha256')
      .update([target.repository, target.run, io.idempotencyKey, label].join('\0'))
      .digest('hex')
      .slice(0, 12);
    const checkoutParent = join(places.workspaces(target.run), 'checks', name);
    const temp = join(shortTempParent(), `skein-${name}`);

    try {
      // Remove what a crashed earlier execution of this activity left behind.
      await removeDirectories(places, checkoutParent, temp);
      mkdirSync(checkoutParent, { recursive: true });
      mkdirSync(temp, { recursive: true, mode: 0o700 });
      const directory = join(realpathSync.native(checkoutParent), 'tree');
      await this.options.checkout(target.tree, directory, io);
      await inspect?.(directory);

      const execOptions = {
        exec: io.exec,
        signal: io.signal,
        sandbox: target.sandbox,
        env: this.env,
        passEnv,
      };
      const dependencies = await provideDependencies({
        ...execOptions,
        clone: directory,
        repository: target.repository,
        prepared: places.prepared,
        online: target.installOnline === true,
        setup: target.setup,
      });
      await copyGrantedFiles(target.repository, directory, this.options.access);

      const checkout: Checkout = { directory, source: target.repository, temp, dependencies };
      const options: RunCheckOptions = { ...execOptions, blobs: io.blobs };
      const postinstall = await runPostinstall(checkout, options);
      const failed = target.setup === null ? null : await setUp(target.setup, checkout, options);
      return await job(checkout, options, {
        failed,
        postinstall,
        notes: dependencies.notes,
        problem: dependencies.problem,
      });
    } finally {
      releaseCheckout(join(checkoutParent, 'tree'));
      await removeDirectories(places, checkoutParent, temp);
    }
  }

  /**
   * Runs a job in a checkout that it may edit. No verdict is cached, since the files no longer
   * match a tree. If `isPrivate`, the checkout is deleted afterwards instead of being kept for
   * reuse, where an agent could read it. Its verdicts have no pictures unless `keepsPictures` is
   * set. Nothing repeats its failures, so it runs alone where checks can collide, unless it
   * `mayOverlap`.
   */
  withEditableCheckout<T>(
    target: TreeOfRun & { readonly serial: boolean },
    {
      label,
      isPrivate,
      keepsPictures = false,
      mayOverlap = false,
    }: {
      readonly label: string;
      readonly isPrivate: boolean;
      readonly keepsPictures?: boolean;
      readonly mayOverlap?: boolean;
    },
    io: ActivityIo,
    job: (checkout: EditableCheckout) => Promise<T>,
  ): Promise<T> {
    const start = (): Promise<T> =>
      this.withCheckout(target, label, io, (checkout, options, status) => {
        if (isPrivate) withdrawCheckout(checkout.directory);
        const run: EditableCheckout['run'] = async (checks, wants = () => true, probe) => {
          const isWanted = (check: work.CheckSpec): boolean =>
            checks.includes(check) && wants(check);
          const needed = await withPrerequisites(
            this.#withEarlierSteps(checks),
            isWanted,
            target,
            io,
          );
          const verdicts = await runAll(needed, checkout, options, status, {
            probe,
            isProbed: isWanted,
            keepsPictures,
          });
          return needed.flatMap((spec, index) =>
            isWanted(spec) ? [{ ...verdicts[index]!, spec }] : [],
          );
        };
        return job({ ...checkout, options, run });
      });
    // Such a job can take many minutes, for which a rerun that only needs an idle machine should
    // not wait.
    if (!target.serial && areChecksIsolated(target.sandbox)) return start();
    return this.#withLock(target.serial || !mayOverlap, start);
  }

  /**
   * A job's services start empty, so a step that is run by itself needs the planned steps that
   * prepare them.
   */
  #withEarlierSteps(checks: readonly work.CheckSpec[]): readonly work.CheckSpec[] {
    const [{ name, step, job } = {}] = checks;
    if (step === undefined || (job?.services.length ?? 0) === 0) return checks;
    const own = (this.options.plan?.().checks ?? []).filter(
      (check) => check.step?.job === step.job,
    );
    const position = own.findIndex((check) => check.name === name);
    return [...own.slice(0, Math.max(0, position)), ...checks];
  }

  /** Hashes everything that a verdict depends on, apart from the check itself. */
  async #conditionsHash(
    { repository, tree, setup, sandbox }: TreeOfRun,
    io: ActivityIo,
  ): Promise<string> {
    // Remember Node's version only if the query succeeds, so that an interrupted query is repeated.
    this.#nodeVersionQuery ??= queryNodeVersion(io.exec, this.env).catch((error: unknown) => {
      this.#nodeVersionQuery = null;
      throw error;
    });
    const { passEnv = [], access } = this.options;
    const surroundings = {
      repository,
      env: this.env,
      passEnv,
      access,
      nodeVersion: await this.#nodeVersionQuery,
    };
    return verdictKey([tree, setup, sandbox, ...(await checkConditions(surroundings))]);
  }

  #withLock<T>(serial: boolean, job: (holder: LockHolder) => Promise<T>): Promise<T> {
    // The locks of services already admit one job at a time, and a second kind of lock could
    // deadlock with them.
    const hasServiceLocks = (this.options.services?.length ?? 0) > 0;
    return hasServiceLocks
      ? job({ hasOverlapped: false })
      : this.#lock.run(serial || this.#isSerial, job);
  }
}

/**
 * The checks of a request. `rows` has the selected checks, each with its cache key and its cached
 * verdict or null.
 */
interface Plan {
  readonly checks: readonly work.CheckSpec[];
  readonly rows: readonly {
    readonly spec: work.CheckSpec;
    readonly key: string;
    readonly verdict: Verdict | null;
  }[];
}

function toMeasured(
  { checks, rows }: Plan,
  fresh: ReadonlyMap<work.CheckSpec, Verdict>,
  notes: readonly string[],
): Measured {
  const results = rows.map(({ spec, key, verdict: cached }) => {
    const verdict = cached ?? fresh.get(spec)!;
    return { spec: asTestCheck(spec, verdict), key, verdict };
  });
  const current = checks.map(
    (check) => results.find(({ spec }) => spec.name === check.name)?.spec ?? check,
  );
  return { checks: current, results, notes, problem: null };
}

/** The kind is left out, because a check becomes a test check once its output has named tests. */
function checkCacheKey(conditions: string, check: work.CheckSpec): string {
  const { command, directory, junit = null, sarif = null, sarifLevel = null, job, step } = check;
  return verdictKey([
    conditions,
    command,
    directory,
    junit,
    sarif,
    sarifLevel,
    ...(job === undefined ? [] : [canonicalJson(job)]),
    ...(step === undefined ? [] : [canonicalJson(step)]),
  ]);
}

interface Observers {
  readonly onVerdict?: OnVerdict | undefined;
  readonly probe?: CoverageProbe | undefined;
  /** False for a check that runs only because it may build something. */
  readonly isProbed?: (check: work.CheckSpec) => boolean;
  /** Default: true. */
  readonly keepsPictures?: boolean;
}

/** Runs the checks in order, because a later check may use what an earlier one built. */
async function runAll(
  checks: readonly work.CheckSpec[],
  checkout: Checkout,
  options: RunCheckOptions,
  { failed, postinstall = [] }: CheckoutStatus,
  { onVerdict, probe, isProbed, keepsPictures = true }: Observers,
): Promise<Verdict[]> {
  const verdicts: Verdict[] = [];
  await runInOrder(checks, checkout, options, {
    async run(check, own) {
      if (failed !== null) return { ...failed, check: check.name };
      const isMeasured = probe !== undefined && isProbed?.(check) === true && probe.wants(check);
      return isMeasured ? probe.run(check, checkout, own) : runCheck(check, checkout, own);
    },
    async observe(check, run) {
      const readPictures =
        keepsPictures && !isStatic(check)
          ? await watchPictures(checkout.directory, options.blobs)
          : null;
      const result = await run();
      const pictures = await readPictures?.();
      const verdict = {
        ...result,
        ...(postinstall.length > 0 && { postinstall }),
        ...(pictures && { pictures }),
      };
      verdicts.push(verdict);
      onVerdict?.(summarizeVerdict(verdict), verdict);
    },
  });
  if (options.signal.aborted) {
    throw new ActivityError('the checks were cancelled', { retryable: true });
  }
  return verdicts;
}

/**
 * Removes the directories, ignoring errors. A leftover directory only wastes disk space, and is
 * removed when old runs are pruned.
 */
async function removeDirectories(
  { trash }: Places,
  ...directories: readonly string[]
): Promise<void> {
  for (const directory of directories) {
    await removeInBackground(directory, trash).catch(() => undefined);
  }
}

/**
 * Runs the user's `setup:` command. Returns null on success, or else the verdict that every check
 * gets.
 */
async function setUp(
  line: string,
  checkout: Checkout,
  options: RunCheckOptions,
): Promise<Omit<Verdict, 'check'> | null> {
  const result = await runInCheckout(
    line,
    '',
    checkout,
    { ...options, network: true },
    SETUP_TIMEOUT_MS,
  );
  if (result.ended === 'exit' && result.exitCode === 0) return null;
  const output = `${result.stdout.toString('utf8')}\n${result.stderr.toString('utf8')}`.trim();
  const failureReason =
    result.ended === 'exit'
      ? `exit code ${result.exitCode}`
      : `${result.ended}${result.error === '' ? '' : `: ${result.error}`}`;
  return {
    ...notRunVerdict(`setup failed (${failureReason}): ${line}`, output, result.durationMs),
    obstacle: result.lacksService === true ? 'service' : 'setup',
  };
}

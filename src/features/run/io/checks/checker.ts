/**
 * Runs checks on git trees in fresh, temporary checkouts, and caches the verdicts by tree. It only collects results. The
 * activities that use it decide what they mean.
 */
import { createHash } from 'node:crypto';
import { mkdirSync, realpathSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { work } from '../../../../core/contracts/index.ts';
import { ActivityError, type ActivityIo } from '../../../../runtime/embedded/activity.ts';
import type { Places } from '../../../../runtime/embedded/places.ts';
import { copyGrantedFiles, grantedFilesStamp } from '../../adapters/environment/granted-files.ts';
import { childEnv, dependencyStamp, provideDependencies, toolchainSettings, userPath } from '../../adapters/index.ts';
import type { DependencyProblem } from '../../adapters/environment/tree-dependencies.ts';
import { releaseCheckout } from '../../adapters/repository/checkout-pool.ts';
import { removeInBackground } from '../../adapters/repository/remove-tree.ts';
import { checksOfTree, isDetected, treeOnDisk } from './redetect.ts';
import { type Checkout, runCheck, type RunCheck, start } from './run.ts';
import { mayBuild } from './script.ts';
import { textCache, verdictCache, type VerdictCache, verdictKey } from './verdict-cache.ts';
import { notRun, summary, type Verdict } from './verdicts.ts';

export interface CheckActivities {
  readonly places: Places;
  /** Checks out the tree into a new directory that shares nothing writable with the repository. */
  readonly checkout: (tree: string, into: string, io: ActivityIo) => Promise<void>;
  /** The user's environment. Default: that of this process. */
  readonly env?: Readonly<Record<string, string | undefined>>;
  readonly passEnv?: readonly string[];
  readonly access?: work.Access | undefined;
  /** Called with each baseline verdict as its check finishes. */
  readonly onVerdict?: (verdict: work.VerdictSummary) => void;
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

export interface RunChecks {
  readonly verdicts: readonly Verdict[];
  readonly notes: readonly string[];
  readonly problem: DependencyProblem | null;
}

/** The result of preparing a checkout. `failed` is the verdict that all checks get if the `setup` command failed. */
export interface Ready {
  readonly failed: Omit<work.CheckVerdict, 'check'> | null;
  readonly notes: readonly string[];
  readonly problem: DependencyProblem | null;
}

export interface Request {
  /** In the order in which they run. */
  readonly checks: readonly work.CheckSpec[];
  /** If true, auto-detected checks are replaced by those detected in this tree. */
  readonly redetect?: boolean;
  /**
   * Selects the checks whose verdicts are needed (default: all). Any other check runs only if it may build something that these
   * need.
   */
  readonly wants?: (check: work.CheckSpec) => boolean;
  readonly serial: boolean;
  /** If true, cached verdicts are ignored. */
  readonly again?: boolean;
}

export interface Measured {
  /** Every check of the request, after detection. */
  readonly checks: readonly work.CheckSpec[];
  /** Results of the selected checks, or empty if there is a `problem`. New verdicts have not been cached yet. */
  readonly results: readonly { readonly spec: work.CheckSpec; readonly key: string; readonly verdict: Verdict }[];
  readonly problem: DependencyProblem | null;
}

/**
 * The check runner. There is one per process and repository, because it caches data that is the same for all trees and queues
 * serial checks.
 */
export class Checks {
  readonly options: CheckActivities;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly #cache: VerdictCache;
  #node: Promise<string> | null = null;
  #turn: Promise<unknown> = Promise.resolve();

  constructor(options: CheckActivities) {
    this.options = options;
    this.#cache = verdictCache(options.places.verdicts);
    this.env = options.env ?? process.env;
  }

  async keys(of: TreeOfRun, checks: readonly work.CheckSpec[], io: ActivityIo): Promise<readonly string[]> {
    const conditions = await this.#conditions(of, io);
    return checks.map((check) => keyOf(conditions, check));
  }

  /** Returns the cached verdict of each check, or null. */
  async kept(keys: readonly string[], checks: readonly work.CheckSpec[]): Promise<readonly (Verdict | null)[]> {
    const found: (Verdict | null)[] = [];
    for (const [index, key] of keys.entries()) {
      const verdict = this.#isCaching ? await this.#cache.get(key) : null;
      found.push(verdict === null ? null : { ...verdict, check: checks[index]!.name });
    }
    return found;
  }

  async keep(keys: readonly string[], verdicts: readonly Verdict[]): Promise<void> {
    if (!this.#isCaching) return;
    for (const [index, verdict] of verdicts.entries()) if (!verdict.cached) await this.#cache.put(keys[index]!, verdict);
  }

  prune(): Promise<void> {
    return this.#cache.prune();
  }

  /** Checks a tree with its own dependencies. No checkout is made if all verdicts are cached. */
  async measure(of: TreeOfRun, request: Request, io: ActivityIo): Promise<Measured> {
    const { wants = () => true } = request;
    const conditions = await this.#conditions(of, io);
    const detections = textCache(this.options.places.verdicts);
    const detectionKey = verdictKey([conditions, 'checks of the tree', JSON.stringify(request.checks)]);
    const lookUp = async (checks: readonly work.CheckSpec[]): Promise<Plan> => {
      const wanted = checks.filter(wants);
      const keys = wanted.map((check) => keyOf(conditions, check));
      const kept = request.again === true ? wanted.map(() => null) : await this.kept(keys, wanted);
      return { checks, rows: wanted.map((spec, index) => ({ spec, key: keys[index]!, verdict: kept[index]! })) };
    };
    let plan: Plan | null = null;
    if (request.redetect === true && request.checks.some(isDetected)) {
      const known = await detections.get(detectionKey);
      if (known !== null) plan = await lookUp(JSON.parse(known) as work.CheckSpec[]);
    } else plan = await lookUp(request.checks);
    if (plan?.rows.every(({ verdict }) => verdict !== null) === true) return measured(plan, new Map());

    // Detect checks in the checkout that is needed anyway, before dependencies and setup add files to it.
    const detect = async (directory: string): Promise<void> => {
      if (plan !== null) return;
      const checks = await checksOfTree(request.checks, await treeOnDisk(directory), of.repository, this.env);
      await detections.put(detectionKey, JSON.stringify(checks));
      plan = await lookUp(checks);
    };
    const job = async (checkout: Checkout, options: RunCheck, ready: Ready): Promise<Measured> => {
      const { checks, rows } = plan!;
      if (ready.problem !== null) return { checks, results: [], problem: ready.problem };
      const missing = new Set(rows.flatMap(({ spec, verdict }) => (verdict === null ? [spec] : [])));
      const last = checks.findLastIndex((check) => missing.has(check));
      const needed = checks.slice(0, last + 1).filter((check) => missing.has(check) || mayBuild(check.command));
      const verdicts = await runAll(needed, checkout, options, ready);
      return measured(plan!, new Map(needed.map((check, index) => [check, verdicts[index]!])));
    };
    return this.#alone(request.serial, () => this.within(of, 'candidate', io, job, detect));
  }

  /** Runs all checks in order in one fresh checkout. Falls back to the user's packages if the tree's own cannot be installed. */
  async fresh(
    of: TreeOfRun,
    checks: readonly work.CheckSpec[],
    label: string,
    io: ActivityIo,
    onVerdict?: OnVerdict,
  ): Promise<RunChecks> {
    return this.within(of, label, io, async (checkout, options, ready) => ({
      verdicts: await runAll(checks, checkout, options, ready, onVerdict),
      notes: ready.problem === null ? ready.notes : [...ready.notes, ready.problem.detail],
      problem: ready.problem,
    }));
  }

  /**
   * Runs a job in a fresh, fully prepared checkout, and then releases it. `inspect` is called first, while it has only the
   * tracked files.
   */
  async within<T>(
    of: TreeOfRun,
    label: string,
    io: ActivityIo,
    job: (checkout: Checkout, options: RunCheck, ready: Ready) => Promise<T>,
    inspect?: (directory: string) => Promise<void>,
  ): Promise<T> {
    const { places, passEnv = [] } = this.options;
    const name = createHash('sha256')
      .update([of.repository, of.run, io.idempotencyKey, label].join('\0'))
      .digest('hex')
      .slice(0, 12);
    const home = join(places.workspaces(of.run), 'checks', name);
    // Keep the path short, because tools create sockets in TMPDIR and socket paths are limited to 107 bytes.
    const temp = join(realpathSync.native(tmpdir()), `skein-${name}`);
    try {
      await clear(places, home, temp); // remove leftovers of a crashed try with the same key
      mkdirSync(home, { recursive: true });
      mkdirSync(temp, { recursive: true, mode: 0o700 });
      const directory = join(realpathSync.native(home), 'tree');
      await this.options.checkout(of.tree, directory, io);
      await inspect?.(directory);
      const running = { exec: io.exec, signal: io.signal, sandbox: of.sandbox, env: this.env, passEnv };
      const dependencies = await provideDependencies({
        ...running,
        clone: directory,
        repository: of.repository,
        prepared: places.prepared,
        online: of.installOnline === true,
        setup: of.setup,
      });
      await copyGrantedFiles(of.repository, directory, this.options.access);
      const checkout: Checkout = { directory, source: of.repository, temp, dependencies };
      const options: RunCheck = { ...running, blobs: io.blobs };
      const failed = of.setup === null ? null : await setUp(of.setup, checkout, options);
      return await job(checkout, options, { failed, notes: dependencies.notes, problem: dependencies.problem });
    } finally {
      releaseCheckout(join(home, 'tree'));
      await clear(places, home, temp);
    }
  }

  /** Caching is off if checks may use local services, because their state is not part of the cache key. */
  get #isCaching(): boolean {
    return (this.options.access?.services.length ?? 0) === 0;
  }

  /** Hashes everything that a verdict depends on, apart from the check itself. */
  async #conditions(of: TreeOfRun, io: ActivityIo): Promise<string> {
    const passed = (this.options.passEnv ?? []).map((name) => `${name}=${this.env[name] ?? ''}`).join('\0');
    // Cache only success, so that an interrupted query is repeated.
    this.#node ??= this.#nodeVersion(io).catch((error: unknown) => {
      this.#node = null;
      throw error;
    });
    return verdictKey([
      of.tree,
      of.setup,
      await this.#node,
      `${process.platform} ${process.arch}`,
      of.sandbox,
      userPath(this.env),
      passed,
      ...toolchainSettings(this.env),
      await dependencyStamp(of.repository, this.env),
      JSON.stringify(this.options.access ?? null),
      await grantedFilesStamp(of.repository, this.options.access),
    ]);
  }

  /** If `serial` is set, runs jobs one at a time, for checks that would conflict on ports or databases. */
  async #alone<T>(serial: boolean, job: () => Promise<T>): Promise<T> {
    if (!serial) return job();
    const before = this.#turn;
    const mine = before.then(job, job);
    this.#turn = mine.catch(() => undefined);
    return mine;
  }

  async #nodeVersion(io: ActivityIo): Promise<string> {
    const env = childEnv({ from: this.env, temp: tmpdir(), port: 0 });
    const result = await io.exec(['node', '--version'], {
      cwd: tmpdir(),
      env,
      timeoutMs: 10_000,
      keepBytes: 256,
      outputBytesMax: 4096,
    });
    return result.ended === 'exit' ? result.stdout.toString('utf8').trim() : 'no node';
  }
}

interface Plan {
  readonly checks: readonly work.CheckSpec[];
  readonly rows: readonly { readonly spec: work.CheckSpec; readonly key: string; readonly verdict: Verdict | null }[];
}

function measured({ checks, rows }: Plan, fresh: ReadonlyMap<work.CheckSpec, Verdict>): Measured {
  return { checks, results: rows.map((row) => ({ ...row, verdict: row.verdict ?? fresh.get(row.spec)! })), problem: null };
}

function keyOf(conditions: string, check: work.CheckSpec): string {
  const { command, directory, kind, junit = null, sarif = null, sarifLevel = null } = check;
  return verdictKey([conditions, command, directory, kind, junit, sarif, sarifLevel]);
}

/** Runs the checks in order, because a later check may use what an earlier one built. */
async function runAll(
  checks: readonly work.CheckSpec[],
  checkout: Checkout,
  options: RunCheck,
  { failed }: Ready,
  onVerdict?: OnVerdict,
): Promise<Verdict[]> {
  const verdicts: Verdict[] = [];
  for (const check of checks) {
    if (options.signal.aborted) break;
    const verdict = failed === null ? await runCheck(check, checkout, options) : { ...failed, check: check.name };
    verdicts.push(verdict);
    onVerdict?.(summary(verdict), verdict);
  }
  if (options.signal.aborted) throw new ActivityError('the checks were cancelled', { retryable: true });
  return verdicts;
}

/** Ignores errors. A leftover directory only wastes disk space, and is removed when old runs are pruned. */
async function clear({ trash }: Places, ...directories: readonly string[]): Promise<void> {
  for (const directory of directories) await removeInBackground(directory, trash).catch(() => undefined);
}

/** Runs the user's `setup:` command. Returns null on success, or else the verdict that every check gets. */
async function setUp(line: string, checkout: Checkout, options: RunCheck): Promise<Omit<work.CheckVerdict, 'check'> | null> {
  const result = await start(line, '', checkout, { ...options, network: true }, SETUP_TIMEOUT_MS);
  if (result.ended === 'exit' && result.exitCode === 0) return null;
  const said = `${result.stdout.toString('utf8')}\n${result.stderr.toString('utf8')}`.trim();
  const how =
    result.ended === 'exit' ? `exit code ${result.exitCode}` : `${result.ended}${result.error === '' ? '' : `: ${result.error}`}`;
  return notRun(`setup failed (${how}): ${line}`, said, result.durationMs);
}

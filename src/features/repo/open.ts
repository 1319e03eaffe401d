/**
 * The runs of one repository, for a surface: prepared, started, resumed, read, landed, published, removed. Whatever can be expected
 * to go wrong is an outcome with words for the person; a rejected promise is a defect.
 */
import { existsSync } from 'node:fs';
import { readdir, rm, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import type { host, work } from '../../contracts/index.ts';
import { NewerStoreError, StoreError } from '../../ports/store.ts';
import type { HaltAuthority } from '../../protocol/index.ts';
import { withAncestors } from '../../protocol/halt-order.ts';
import type { GitIo, Places, StoreReading, VerifyOptions } from '../../runtime/embedded/index.ts';
import { ActivityError } from '../../runtime/embedded/activity.ts';
import { callHost } from '../../runtime/embedded/control/host-file.ts';
import { direct } from '../../runtime/embedded/exec.ts';
import { exposition, Metrics } from '../../runtime/embedded/metrics.ts';
import { placesOf } from '../../runtime/embedded/places.ts';
import { claimedRuns, emptyClaim, workingTrees } from '../../runtime/embedded/repository/claims.ts';
import { unlandedCommits } from '../../runtime/embedded/repository/landed.ts';
import { allocateRun, ensureBranch, locateRepository, openRepository } from '../../runtime/embedded/repository/open.ts';
import { removeRun } from '../../runtime/embedded/repository/remove.ts';
import { verifyLedger } from '../../runtime/embedded/store/ledger-check.ts';
import { proveEntry } from '../../runtime/embedded/store/proof.ts';
import { readStore } from '../../runtime/embedded/store/reading.ts';
import { changedAllowances, NOTHING_SAID, raisedLimits } from '../../platform/default-limits.ts';
import { asUser } from '../run/delivery/as-user.ts';
import { deadLettersOf, settleLetter } from '../../platform/dead-letters.ts';
import { readEvidence, writeWhole } from '../run/evidence/evidence.ts';
import { Halts } from '../../platform/halt/halts.ts';
import type { LiveOptions } from '../run/live.ts';
import type { Machines } from '../run/remote/remote-workers.ts';
import { storePath as meshStore } from '../../platform/mesh-store-path.ts';
import { isFree, type MoneyOfDay, rememberSpent, shareOfDay, spentBy } from '../run/daily-budget.ts';
import { POLICY_LEDGER, policyStore } from '../../platform/policy/ledger.ts';
import { refuse } from '../../platform/problem.ts';
import { viewOf } from '../run/projection.ts';
import { isRestoring } from '../backup/restoring.ts';
import type { ReviewSite } from '../run/delivery/review-run.ts';
import { roomOnDisk, sizeOf } from '../run/disk-space.ts';
import { verifyRun } from '../run/evidence/receipts.ts';
import type { DeadLetterDone, Explanation, Outcome, Problem, RaisedLimit } from '../../platform/types.ts';
import type {
  LandOptions,
  LandReport,
  LedgerReport,
  LiveProcess,
  LiveRun,
  Prepared,
  PublishOptions,
  PullRequest,
  ResumeLimits,
  ResumeOptions,
  ReviewDecision,
  RunEvidence,
  RunReading,
  RunRequest,
  RunRow,
  RunView,
  StartOptions,
  ReplayReport,
} from '../run/types.ts';
import type { DrillReport, HaltReport, HaltRequest, HaltRow, OperatorsReport, ResumeReport } from '../../platform/halt/types.ts';
import type { EntryProofReport, FleetLedgers, ForkReport } from '../ledger/types.ts';
import type { Fleet, OpenFleet } from './types.ts';
import { gaugesOf } from '../run/gauges.ts';
import { forgetLedger } from '../../platform/witness.ts';
import { hostStore, storesOf, verifyFleet } from '../ledger/verify-all.ts';
import { haltScopes } from '../run/halt-scopes.ts';

export { schemaLibrary } from '../../runtime/embedded/checking.ts'; // loading this is what provides it, as with the whole runtime

const HOST_ANSWERS_MS = 3000;
const RUNS_KEPT = 20;
const DAYS_KEPT = 7; // older runs than both go when a new one starts, unless their work is in no other branch
const STARTING_MS = 30_000; // within it nobody is told that a run without a record was ended
const START_MS_MAX = 10 * 60_000; // from a run's number to its first record it takes a second; what is older was killed between them

export const openFleet: OpenFleet = async (cwd) => {
  const io: GitIo = { exec: direct };
  const found = await locateRepository(io, cwd);
  if (!found.ok) return refuse('missing', found.message, [], found.todo);
  const { top } = found;
  if (isRestoring(top)) {
    const restored = await (await import('../backup/restore.ts')).finishRestore(top);
    if (!restored.ok) return restored;
  }
  return { ok: true, value: new EmbeddedFleet(io, top) };
};

function changedLimits(before: work.Limits, changed: ResumeLimits): work.Limits {
  const costMax = changed.costMax ?? before.costMax;
  return {
    agentsMax: changed.agentsMax ?? before.agentsMax,
    ...(changed.agentsMax === null && before.agentsShared === true ? { agentsShared: true } : {}),
    checksMax: before.checksMax,
    attemptsMax: changed.attemptsMax ?? before.attemptsMax,
    wallTime: changed.wallTimeMs ?? before.wallTime,
    costMax,
    ...changedAllowances(before, changed.allowances ?? NOTHING_SAID, costMax),
  };
}

async function openMachines(names: readonly string[], sandbox: work.RunSpec['sandbox']): Promise<Outcome<Machines | null>> {
  if (names.length === 0) return { ok: true, value: null };
  const [{ Machines: Others }, { VERSION }] = await Promise.all([
    import('../run/remote/remote-workers.ts'),
    import('../../platform/sandbox-paths.ts'),
  ]);
  return Others.open(names, { version: VERSION, sandbox });
}

function withPlaces(limits: work.Limits, machines: Machines | null): work.Limits {
  return machines === null ? limits : { ...limits, agentsElsewhere: machines.places };
}

class EmbeddedFleet implements Fleet {
  readonly repository: string;
  readonly #io: GitIo;
  readonly #places: Places;
  readonly #halts: Halts;

  constructor(io: GitIo, top: string) {
    this.#io = io;
    this.repository = top;
    this.#places = placesOf(top);
    this.#halts = new Halts(this.#places);
  }

  async prepare(request: RunRequest): Promise<Outcome<Prepared>> {
    const opened = await openRepository(this.#io, this.repository);
    if (!opened.ok) return refuse('missing', opened.message, [], opened.todo);
    const { prepare } = await import('../run/prepare.ts');
    return prepare(this.#io, opened, request);
  }

  async start(prepared: Prepared, { record = false, listen = null }: StartOptions = {}): Promise<Outcome<LiveRun>> {
    const problem = (await this.#halts.refusal(prepared.spec.scopes ?? [])) ?? (await roomOnDisk(this.repository));
    if (problem !== null) return { ok: false, problem };
    const others = await openMachines(prepared.machines ?? [], prepared.spec.sandbox);
    if (!others.ok) return others;
    await this.prune({ keep: RUNS_KEPT, days: DAYS_KEPT, dryRun: false });
    const run = await allocateRun(this.#io, this.repository, prepared.spec.base);
    await ensureBranch(this.#io, this.repository, run, prepared.spec.base);
    const { policyOnRecord } = await import('../../platform/policy/policy.ts');
    const policy = policyOnRecord(this.repository);
    const branch = `refs/heads/skein/${run}`;
    const limits = await this.#withinDay(run, prepared.spec, 0, prepared.costDayMax);
    if (!limits.ok) {
      await others.value?.close();
      await this.drop(run, { force: false });
      return limits;
    }
    const spec: work.RunSpec = {
      ...prepared.spec,
      limits: withPlaces(limits.value, others.value),
      run,
      branch,
      ...(policy === null ? {} : { policy }),
    };
    const live = await this.#live({
      repository: this.repository,
      run,
      beginning: { kind: 'start', spec },
      passEnv: spec.passEnv,
      access: spec.access,
      agents: agentsOf(spec),
      limits: spec.limits,
      used: {},
      scopes: spec.scopes ?? [],
      record,
      listen,
      machines: others.value,
    });
    if (!live.ok) await this.drop(run, { force: false }); // it holds nothing yet
    // Of earlier runs; the next one, or `skein memory`, tries again.
    else void import('../run/run-memory.ts').then(({ rememberRuns }) => rememberRuns(this.repository)).catch(() => 0);
    return live;
  }

  async resume(
    run: string,
    changed: ResumeLimits,
    { listen = null, key = null, machines = [] }: ResumeOptions = {},
  ): Promise<Outcome<LiveRun>> {
    const stored = await this.#stored(run);
    if (!stored.ok) return stored;
    const { view, reading } = stored.value;
    if (reading.owner !== null) return liveProblem(run, reading.owner);
    const problem =
      (await this.#halts.refusal([`run/${run}`, ...(view.run.spec.scopes ?? [])])) ?? (await roomOnDisk(this.repository));
    if (problem !== null) return { ok: false, problem };
    const { limits: before, passEnv } = view.run.spec;
    const limits = changedLimits(before, changed);
    const refused = raisedLimits(before, limits).length > 0 ? await this.#halts.refusalToRaise(run, key) : null;
    if (refused !== null) return { ok: false, problem: refused };
    const within = await this.#withinDay(run, { ...view.run.spec, limits }, spentBy(view), changed.costDayMax);
    if (!within.ok) return within;
    const others = await openMachines(machines, view.run.spec.sandbox);
    if (!others.ok) return others;
    const { policyOnRecord } = await import('../../platform/policy/policy.ts');
    const policy = policyOnRecord(this.repository);
    const now = withPlaces(within.value, others.value);
    return this.#live({
      repository: this.repository,
      run,
      beginning: { kind: 'resume', limits: now, ...(policy === null ? {} : { policy }), ...(await this.#missingTree(view.run)) },
      passEnv,
      access: view.run.spec.access,
      agents: agentsOf(view.run.spec),
      limits: now,
      machines: others.value,
      used: view.run.used ?? {},
      listen,
      scopes: view.run.spec.scopes ?? [],
    });
  }

  /** A run of an older version did not record the tree of its tip, which the checks must run on before it goes on. */
  async #missingTree({ tip, tipTree, spec }: work.RunRecord): Promise<Pick<work.Resume, 'tipTree'>> {
    if (tipTree !== undefined || tip === spec.base) return {};
    const found = await asUser(this.repository, ['git', 'rev-parse', '--verify', '--quiet', `${tip}^{tree}`]);
    return found.exitCode === 0 ? { tipTree: found.stdout.toString().trim() } : {};
  }

  async review(run: string, decision: ReviewDecision): Promise<Outcome<RunView>> {
    const { reviewRun } = await import('../run/delivery/review-run.ts');
    const { repository } = this;
    const read: ReviewSite['read'] = async () => {
      const stored = await this.#stored(run);
      return stored.ok ? { ok: true, value: { view: stored.value.view, live: stored.value.reading.owner !== null } } : stored;
    };
    const open: ReviewSite['open'] = async ({ run: { spec, used = {} } }, review) => {
      const { passEnv, access, limits, scopes = [] } = spec;
      const problem = (await this.#halts.refusal([`run/${run}`, ...scopes])) ?? (await roomOnDisk(repository));
      if (problem !== null) return { ok: false, problem };
      return this.#live({
        repository,
        run,
        beginning: { kind: 'review', review },
        passEnv,
        access,
        agents: agentsOf(spec),
        limits,
        used,
        scopes,
      });
    };
    return reviewRun({ repository, places: this.#places, read, open }, run, decision);
  }

  /** With what is left of the money of the day, where somebody set it. */
  async #withinDay(
    run: string,
    { limits, ...spec }: Pick<work.RunSpec, 'agents' | 'reviewer' | 'limits'>,
    spent: number,
    max: number | null | undefined,
  ): Promise<Outcome<work.Limits>> {
    const agents = agentsOf(spec);
    if (max === null || max === undefined || isFree(agents)) return { ok: true, value: limits };
    const runs = async (): Promise<Awaited<ReturnType<MoneyOfDay['runs']>>> => {
      const stored = await Promise.all(
        (await this.#runsWithStore()).map(async (each) => [each, await this.#stored(each)] as const),
      );
      return stored.flatMap(([each, found]) =>
        found.ok ? { run: each, view: found.value.view, isLive: found.value.reading.owner !== null } : [],
      );
    };
    const amount = limits.costMax === null ? null : Math.max(0, limits.costMax - spent);
    const least = Math.min(...agents.map(({ attemptPrice }) => attemptPrice ?? 0));
    const share = await shareOfDay({ path: this.#places.money, runs }, { run, amount, least }, max);
    return share.ok ? { ok: true, value: { ...limits, costMax: spent + share.value } } : share;
  }

  async raised(run: string, changed: ResumeLimits): Promise<Outcome<readonly RaisedLimit[]>> {
    const stored = await this.#stored(run);
    if (!stored.ok) return stored;
    const { limits } = stored.value.view.run.spec;
    return { ok: true, value: raisedLimits(limits, changedLimits(limits, changed)) };
  }

  async #live(options: LiveOptions): Promise<Outcome<LiveRun>> {
    const { openLive, RunIsLive } = await import('../run/live.ts');
    const { CannotStart } = await import('../../platform/open-host.ts');
    try {
      return { ok: true, value: await openLive(options) };
    } catch (error) {
      await options.machines?.close();
      if (error instanceof RunIsLive || (error instanceof StoreError && error.code === 'busy')) {
        return refuse('refused', error.message, [], `skein status ${options.run}`);
      }
      if (error instanceof CannotStart && error.problem !== null) return { ok: false, problem: error.problem };
      if (error instanceof CannotStart)
        return refuse('missing', error.message, [], `then skein ${options.beginning.kind === 'start' ? 'run' : 'resume'} again`);
      if (error instanceof StoreError)
        return refuse(
          'missing',
          error.message,
          [],
          `the records of run ${options.run} are in ${this.#places.store(options.run)}`,
        );
      throw error;
    }
  }

  async halt(request: HaltRequest): Promise<Outcome<HaltReport>> {
    const run = /^run\/(.*)/.exec(request.scope)?.[1];
    // A wrong number would be a halt that stops nobody, and look like one. Who cannot tell halts.
    if (run !== undefined && !(await this.#known(run).catch(() => true)))
      return refuse('usage', `there is no run ${run} here: nothing was stopped`, [], 'skein halt');
    const ordered = await this.#halts.order(request);
    if (!ordered.ok) return ordered;
    if (ordered.value.answers.length > 0) {
      const unknown = await this.#scopesWithout(ordered.value);
      return unknown === null ? ordered : { ok: true, value: { ...ordered.value, unknown } };
    }
    const others = await this.#otherTrees().catch(() => []);
    return { ok: true, value: { ...ordered.value, elsewhere: others.filter((top) => new Halts(placesOf(top)).isBusy()) } };
  }

  /** All scopes of the runs at work when none of them is the halted one, which may be a slip of the pen; null = one is, or who knows. */
  async #scopesWithout({ scope, answers }: HaltReport): Promise<readonly string[] | null> {
    if (/^(?:global|mesh|(?:run|host|room)\/.*)$/.test(scope) || answers.some(({ stopped }) => stopped.length > 0)) return null;
    const known = new Set<string>();
    for (const { who } of answers) {
      if (who.endsWith('mesh')) continue; // it stops whomever it has of that name, at work or not
      const run = /^(?:host|warden) run\/(\d+)$/.exec(who)?.[1];
      // oxlint-disable-next-line no-await-in-loop -- a few
      const stored = run === undefined ? null : await this.#stored(run);
      if (stored?.ok !== true) return null;
      const { spec } = stored.value.view.run;
      for (const one of haltScopes(spec, agentsOf(spec))) known.add(one);
    }
    return withAncestors([scope]).some((one) => known.has(one)) ? null : [...known];
  }

  resumeHalt(id: string, reason: string, key: string | null): Promise<Outcome<ResumeReport>> {
    return this.#halts.resume(id, reason, key);
  }

  thaw(scope: string, key: string | null): Promise<Outcome<readonly ResumeReport[]>> {
    return this.#halts.thaw(scope, key);
  }

  halts(): Promise<Outcome<readonly HaltRow[]>> {
    return this.#halts.list();
  }

  operators(key: string | null): Promise<Outcome<OperatorsReport>> {
    return this.#halts.operators(key);
  }

  setOperators(authority: HaltAuthority, key: string | null): Promise<Outcome<OperatorsReport>> {
    return this.#halts.setOperators(authority, key);
  }

  async drill(): Promise<Outcome<DrillReport>> {
    return (await import('../../platform/halt/drill.ts')).drill(this.#places);
  }

  async read(run: string): Promise<Outcome<RunReading>> {
    const disk = await this.#disk(run);
    const reply = await callHost(this.#places.hostFile(run), { verb: 'status' }, HOST_ANSWERS_MS);
    if (reply.kind === 'answer' && reply.answer.ok && reply.answer.view !== null) {
      const { view, asOf, processes } = reply.answer as unknown as { view: RunView; asOf: number; processes: LiveProcess[] };
      return { ok: true, value: { view, state: 'live', asOf, processes, disk } };
    }
    const stored = await this.#stored(run);
    if (!stored.ok) return stored;
    const { view, reading } = stored.value;
    // A host that is just opening, or hangs, does not answer and is not dead.
    const state = reading.owner === null ? 'stored' : 'live';
    return { ok: true, value: { view, state, asOf: reading.asOf, processes: [], disk } };
  }

  async metrics(run: string): Promise<Outcome<string>> {
    const reply = await callHost(this.#places.hostFile(run), { verb: 'metrics' }, HOST_ANSWERS_MS);
    if (reply.kind === 'answer' && reply.answer.ok)
      return { ok: true, value: (reply.answer as unknown as { text: string }).text };
    const stored = await this.#stored(run);
    if (!stored.ok) return stored;
    const metrics = new Metrics();
    metrics.gauges(() => gaugesOf(stored.value.view));
    return { ok: true, value: exposition(metrics.read()) };
  }

  verify(run: string, options: VerifyOptions = {}): Promise<Outcome<LedgerReport>> {
    return this.#logs(run, () => {
      const path = this.#ledger(run);
      const { witness } = this.#places;
      const isRun = path === this.#places.store(run);
      const value = isRun
        ? verifyRun(path, { ...options, witness, name: `run/${run}` })
        : verifyLedger(path, { ...options, witness });
      const [first, ...others] = value.findings;
      if (first?.problem !== 'unnamed' || others.length > 0) return { ok: true, value };
      const what = `what was kept elsewhere does not speak of ${isRun ? `run ${run}` : run}: it is older, or of another place`;
      return refuse('missing', what, [], `skein verify ${run}`);
    });
  }

  async verifyAll(against: string | null): Promise<Outcome<FleetLedgers>> {
    const runs = await this.#runsWithStore();
    try {
      return verifyFleet(this.#places, runs, against);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      return refuse('missing', `the witness cannot be read: ${error.message}`, [], `the file is ${this.#places.witness}`);
    }
  }

  prove(run: string, entry: number): Promise<Outcome<EntryProofReport>> {
    return this.#logs(run, () => {
      const value = proveEntry(this.#ledger(run), entry);
      if (value !== null) return { ok: true, value };
      const what = `run ${run} has no ledger entry ${entry} that can be proven`;
      return refuse('missing', what, ['a run of an older version has proofs once it was resumed'], `skein verify ${run}`);
    });
  }

  replay(run: string): Promise<Outcome<ReplayReport>> {
    return this.#logs(run, async () => (await import('../run/evidence/replay.ts')).replayRun(this.#places, this.repository, run));
  }

  async explain(run: string, subject: string): Promise<Outcome<Explanation>> {
    if (subject.startsWith('halt/')) return this.#halts.explain(subject);
    if (run === '') return this.#across(subject);
    const { explainRun } = await import('../ledger/explain.ts');
    return this.#logs(run, () => explainRun(this.#places, run, subject));
  }

  async #across(message: string): Promise<Outcome<Explanation>> {
    const { stores } = storesOf(this.#places, await this.#runsWithStore());
    const { explainMessage } = await import('../ledger/explain.ts');
    try {
      return explainMessage(stores, message);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      return refuse('missing', `not every ledger here can be read: ${error.message}`, [], 'skein verify --all');
    }
  }

  async #runsWithStore(): Promise<readonly string[]> {
    const runs = (await this.list()).map(({ run }) => run).filter((run) => existsSync(this.#places.store(run)));
    return runs.toReversed();
  }

  async fork(from: string, entry: number): Promise<Outcome<ForkReport>> {
    const { stateAt, writeFork } = await import('../ledger/fork.ts');
    const state = await this.#logs(from, () => stateAt(this.#places, this.repository, from, entry));
    if (!state.ok) return state;
    const records = state.value;
    const view = viewOf(records);
    if (view === null) {
      const what = `at entry ${entry} run ${from} had not begun: there is nothing to go on with`;
      return refuse('refused', what, [], `skein explain TASK --run ${from}`);
    }
    const run = await allocateRun(this.#io, this.repository, view.run.spec.base);
    await ensureBranch(this.#io, this.repository, run, view.run.tip);
    await writeFork(this.#places, this.repository, { from, run, entry }, records);
    return { ok: true, value: { run, from, entry, records: records.length, branch: `skein/${run}` } };
  }

  /** Of a run, of another host of this directory, or of all changes of policy. */
  #ledger(name: string): string {
    if (name === POLICY_LEDGER) return policyStore(this.#places.home);
    if (/^mesh\/\d+$/.test(name)) return meshStore(this.#places.home, name.slice('mesh/'.length));
    return (name.startsWith('host/') ? hostStore(this.#places, name) : null) ?? this.#places.store(name);
  }

  /** Reads the files of a ledger; what cannot be read is an outcome. */
  async #logs<T>(run: string, look: () => Outcome<T> | Promise<Outcome<T>>): Promise<Outcome<T>> {
    const path = this.#ledger(run);
    if ((await stat(path).catch(() => null)) === null) {
      if (run !== POLICY_LEDGER) return this.#without(run);
      return refuse('missing', 'no policy was activated here', [], 'skein policy activate --key FILE');
    }
    try {
      return await look();
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      return refuse('missing', `the ledger of run ${run} cannot be read: ${error.message}`, [], `the file is ${path}`);
    }
  }

  async deadLetters(run: string): Promise<Outcome<readonly host.DeadLetter[]>> {
    const path = this.#ledger(run);
    if ((await stat(path).catch(() => null)) === null) return this.#without(run);
    try {
      return { ok: true, value: deadLettersOf(path) };
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      return refuse('missing', `the dead letters of ${run} cannot be read: ${error.message}`, [], `the file is ${path}`);
    }
  }

  settleDeadLetter(run: string, key: string, action: 'retry' | 'drop'): Promise<Outcome<DeadLetterDone>> {
    return settleLetter({ run, store: this.#ledger(run) }, key, action);
  }

  evidence(run: string, commits: readonly string[]): Promise<RunEvidence> {
    return readEvidence(this.#io, this.repository, this.#places.store(run), this.#places.witness, commits);
  }

  async keepReport(run: string, page: string): Promise<Outcome<string>> {
    const path = this.#report(run);
    try {
      await writeWhole(path, page);
      return { ok: true, value: path };
    } catch (error) {
      return refuse('missing', `the report of run ${run} could not be written: ${(error as Error).message}`, [], '');
    }
  }

  async reportOf(run: string): Promise<string | null> {
    const path = this.#report(run);
    return (await stat(path).catch(() => null)) === null ? null : path;
  }

  #report(run: string): string {
    return join(this.#places.runDirectory(run), 'report.html');
  }

  async list(): Promise<readonly RunRow[]> {
    const names = await readdir(join(this.#places.home, 'runs')).catch(() => [] as string[]);
    const numbers = names.filter((name) => /^[1-9]\d{0,8}$/.test(name));
    const claimed = await this.#claimed();
    const runs = [...new Set([...numbers, ...claimed])].toSorted((a, b) => Number(b) - Number(a));
    const rows: RunRow[] = [];
    for (const run of runs) {
      const branch = `skein/${run}`;
      const stored = await this.#stored(run);
      if (!stored.ok) {
        rows.push({ run, phase: 'unreadable', reason: stored.problem.what, startedAt: 0, tasks: 0, landed: 0, branch });
        continue;
      }
      const { view, reading } = stored.value;
      const { phase, reason, startedAt, landed } = view.run;
      const over = phase === 'finished' || phase === 'stopped';
      rows.push({
        run,
        phase: over || reading.owner !== null ? phase : 'interrupted',
        reason,
        startedAt,
        tasks: view.tasks.length,
        landed,
        branch,
      });
    }
    return rows;
  }

  async land(run: string, tasks: readonly string[], options: LandOptions = {}): Promise<Outcome<LandReport>> {
    const stored = await this.#stored(run);
    if (!stored.ok) return stored;
    const { landRun } = await import('../run/delivery/land-run.ts');
    return landRun(
      { io: this.#io, repository: this.repository, places: this.#places, halts: this.#halts },
      stored.value.view,
      tasks,
      options,
    );
  }

  async publish(
    run: string,
    text: { readonly title: string; readonly body: string },
    options: PublishOptions = {},
  ): Promise<Outcome<PullRequest>> {
    const stored = await this.#stored(run);
    if (!stored.ok) return stored;
    const { publishRun } = await import('../run/delivery/publish-run.ts');
    return publishRun({ repository: this.repository, halts: this.#halts }, stored.value.view, text, options);
  }

  async drop(run: string, options: { readonly force: boolean }): Promise<Outcome<{ readonly freedBytes: number | null }>> {
    const reply = await callHost(this.#places.hostFile(run), { verb: 'ping' }, HOST_ANSWERS_MS);
    if (reply.kind === 'answer' || reply.kind === 'no-answer')
      return liveProblem(run, reply.kind === 'no-answer' ? reply.pid : null);
    if (!(await this.#known(run))) return unknownRun(run);
    const stored = await this.#stored(run);
    if (stored.ok && stored.value.reading.owner !== null) return liveProblem(run, stored.value.reading.owner);
    const held = stored.ok ? stored.value.view.tasks.filter(({ state }) => state === 'held').length : 0;
    if (held > 0 && !options.force) {
      const what = `run ${run} has ${held} ${held === 1 ? 'change that needs' : 'changes that need'} review`;
      return refuse('refused', what, [], `skein review ${run}, or skein runs drop ${run} --force`);
    }
    const unmerged = await unlandedCommits(this.#io, this.repository, run);
    if (unmerged > 0 && !options.force) {
      return refuse(
        'refused',
        `run ${run} has ${unmerged} landed ${unmerged === 1 ? 'commit' : 'commits'} that no other branch has`,
        [],
        `skein land ${run}, or skein runs drop ${run} --force`,
      );
    }
    const used = await this.#disk(run);
    try {
      await removeRun(this.#io, this.repository, run);
    } catch (error) {
      if (!(error instanceof ActivityError)) throw error;
      return refuse('refused', error.message, [], `then skein runs drop ${run}`);
    }
    if (stored.ok) await rememberSpent(this.#places.money, run, stored.value.view);
    await rm(this.#places.workspaces(run), { recursive: true, force: true });
    await rm(this.#places.runDirectory(run), { recursive: true, force: true });
    forgetLedger(this.#places.witness, `run/${run}`);
    return { ok: true, value: { freedBytes: used.usedBytes } };
  }

  async prune(options: { readonly keep: number; readonly days: number; readonly dryRun: boolean }): Promise<readonly string[]> {
    const oldest = Date.now() - options.days * 24 * 60 * 60 * 1000;
    const pruned: string[] = [];
    for (const [index, row] of (await this.list()).entries()) {
      const over = row.phase === 'finished' || row.phase === 'stopped';
      const old = over ? index >= options.keep && row.startedAt <= oldest : await this.#neverBegan(row);
      if (!old) continue;
      if (options.dryRun || (await this.drop(row.run, { force: false })).ok) pruned.push(row.run);
    }
    return pruned;
  }

  /** A run without a store: unknown, or killed when it had only its number. */
  async #without(run: string): Promise<{ readonly ok: false; readonly problem: Problem }> {
    return (await this.#known(run)) ? this.#notBegun(run) : unknownRun(run);
  }

  /** It has a number and no record: somebody starts it right now, or was ended while doing so. */
  async #notBegun(run: string): Promise<{ readonly ok: false; readonly problem: Problem }> {
    const claimedAt = await emptyClaim(this.#io, this.repository, run);
    if (claimedAt !== null && claimedAt > Date.now() - STARTING_MS)
      return refuse('refused', `run ${run} is being started and has no record yet`, [], `skein status ${run}`);
    return refuse(
      'refused',
      `run ${run} has no record: it never began, or its directory was removed`,
      [],
      `skein runs drop ${run}`,
    );
  }

  async #known(run: string): Promise<boolean> {
    if ((await stat(this.#places.runDirectory(run)).catch(() => null)) !== null) return true;
    return (await this.#claimed()).includes(run);
  }

  async #otherTrees(): Promise<readonly string[]> {
    return (await workingTrees(this.#io, this.repository)).filter((top) => top !== this.repository);
  }

  /** Numbers that have a branch, without those of runs in another working tree: they are not ours to drop. */
  async #claimed(): Promise<readonly string[]> {
    const others = await this.#otherTrees();
    const claimed = await claimedRuns(this.#io, this.repository);
    return claimed.filter((run) => others.every((top) => !existsSync(placesOf(top).runDirectory(run))));
  }

  /** Killed between taking its number and its first record, so that nothing of it is worth keeping. */
  async #neverBegan({ run, phase }: RunRow): Promise<boolean> {
    if (phase !== 'unreadable') return false;
    const stored = await this.#stored(run);
    if (stored.ok || stored.problem.kind === 'missing') return false; // records that cannot be read are records
    const claimedAt = await emptyClaim(this.#io, this.repository, run);
    return claimedAt !== null && claimedAt < Date.now() - START_MS_MAX;
  }

  async #stored(run: string): Promise<Outcome<{ readonly view: RunView; readonly reading: StoreReading }>> {
    const path = this.#places.store(run);
    if ((await stat(path).catch(() => null)) === null) return this.#without(run);
    try {
      const reading = readStore(path);
      const view = viewOf(reading.records);
      if (view === null) return await this.#notBegun(run);
      return { ok: true, value: { view, reading } };
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      const next =
        error instanceof NewerStoreError
          ? 'upgrade Skein; the run is intact'
          : `skein runs drop ${run} --force removes it; its commits stay on skein/${run} until then`;
      return refuse('missing', `the records of run ${run} cannot be read: ${error.message}`, [], next);
    }
  }

  async #disk(run: string): Promise<RunReading['disk']> {
    const free = await statfs(this.repository).then(
      (fs) => fs.bavail * fs.bsize,
      () => null,
    );
    return { usedBytes: await sizeOf(this.#places.workspaces(run)), freeBytes: free };
  }
}

function agentsOf({ agents, reviewer }: Pick<work.RunSpec, 'agents' | 'reviewer'>): readonly work.AgentSpec[] {
  return reviewer === undefined ? agents : [...agents, reviewer];
}

function unknownRun(run: string): { readonly ok: false; readonly problem: Problem } {
  if (run.startsWith('host/')) return refuse('usage', `there is no ${run} here`, [], 'skein verify --all');
  return refuse('usage', `there is no run ${run} here`, [], '`skein runs` lists the runs of this repository');
}

function liveProblem(run: string, pid: number | null): { readonly ok: false; readonly problem: Problem } {
  const who = pid === null ? 'another process' : `process ${pid}`;
  return refuse('refused', `run ${run} is being worked on by ${who}`, [], `skein status ${run}`);
}

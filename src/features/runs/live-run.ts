/**
 * Opens a new or resumed run in this process: its host, its process supervisor and its command
 * socket. When the run ends, everything that it started is closed, and its store has all that a
 * resume needs.
 */
import { supervisorName } from '../../platform/halt/supervisor-name.ts';
import { mkdir } from 'node:fs/promises';
import { type IntervalHistogram, monitorEventLoopDelay } from 'node:perf_hooks';
import { work } from './contracts/index.ts';
import type { Contract } from '../../core/protocol/index.ts';
import {
  type ActivityFunction,
  type ActivityIo,
  type ActivityTable,
  type ControlAnswer,
  type ControlRequest,
  connectSupervisor,
  clearDeadHost,
  direct,
  type Exec,
  fileBlobs,
  HaltRegister,
  keepAwake,
  Metrics,
  ownIdentity,
  type Places,
  repositoryPlaces,
  serveHealth,
  serveHost,
  type SupervisorClient,
} from '../../runtime/embedded/index.ts';
import { type Fingerprint, fingerprint, ordinaryChanges } from './workspace/io/index.ts';
import { runningDraws } from './budget/draws.ts';
import { Meter, ConcurrentRuns } from './agents/io/index.ts';
import { createServices, type Services } from './goals/io/index.ts';
import { openCheckoutPool } from './workspace/io/repository/checkout-pool.ts';
import { removeInBackground } from './workspace/io/repository/remove-tree.ts';
import { join } from 'node:path';
import type { AgentMemory, LiveProcess, LiveRun, RunNews, RunView } from './types.ts';
import { goalServiceExec } from './goals/engine/goal-programs.ts';
import type { WorkTableOptions } from './activity-options.ts';
import { createPureThread, type WorkTable, createWorkActivities } from './activities.ts';
import { checkSlots } from './delivery/core/batches.ts';
import { unfinishedSince } from './core/resume-stages.ts';
import { StagedAgents, watchRun } from '../../platform/halt/halt-watch.ts';
import { openHome } from '../../platform/halt/halts.ts';
import { agentScopes } from './agents/core/halted-agents.ts';
import { withRemoteAgents } from './agents/remote/placement.ts';
import type { Machines } from './agents/remote/remote-workers.ts';
import { CannotStart } from '../../platform/open-host.ts';
import { hasValidSignature, type SignedCommand } from './delivery/signed-commands.ts';
import { reviewerActivity } from './verdict/reviewer/review-change.ts';
import { WorkHost } from './work-host.ts';
import { SharedMemory } from './agents/context/shared-memory.ts';
import { PassedSecrets } from './workspace/passed-secrets.ts';
import { RunWatch } from './monitoring.ts';

/**
 * The sampling interval for event loop lag. Sampling every millisecond instead would use 2% of a
 * core for as long as the run lasts, three times as much as this.
 */
const LAG_SAMPLE_MS = 5;

/**
 * The control commands that must be signed with the run's key, and the message that each sends to
 * the run's actor.
 */
const SIGNED_INTENTS: Readonly<Record<SignedCommand, Contract>> = {
  review: work.ReviewIntent,
  'add-task': work.AddTaskIntent,
  'cancel-task': work.CancelTaskIntent,
  delivery: work.DeliveryIntent,
  outward: work.OutwardIntent,
  dismissal: work.DismissalIntent,
  reply: work.ReplyIntent,
};

/**
 * Why the run is opened: to start it, to resume it with new limits, or to record a review decision,
 * a dismissal, a delivery to a branch or an external (`outward`) action such as a push.
 */
export type OpenReason =
  | { readonly kind: 'start'; readonly spec: work.RunSpec }
  | ({ readonly kind: 'resume' } & Omit<work.Resume, 'run'>)
  | { readonly kind: 'review'; readonly review: work.Review }
  | { readonly kind: 'delivery'; readonly delivery: work.Delivery }
  | { readonly kind: 'dismissal'; readonly dismissal: work.Dismissal }
  | { readonly kind: 'outward'; readonly outward: work.Outward };

export interface LiveOptions {
  readonly repository: string;
  readonly run: string;
  readonly beginning: OpenReason;
  readonly passEnv: readonly string[];
  readonly access: work.Access | undefined;
  readonly agents: readonly work.AgentSpec[];
  readonly limits: work.Limits;
  /** What each agent used in earlier sessions. */
  readonly used: Readonly<Record<string, work.Used>>;
  /** The halt scopes that apply to the run, in addition to `run/<number>`. */
  readonly scopes: readonly string[];
  /** If true, every input is journaled, regardless of its contract's setting. */
  readonly record?: boolean;
  /**
   * The port on 127.0.0.1 for metrics and health checks. 0 picks a free port, and null or undefined
   * disables the server.
   */
  readonly listen?: number | null;
  /** Remote workers for the run, which are closed with it. */
  readonly machines?: Machines | null;
  /** A memory to use instead of the repository's. */
  readonly memory?: AgentMemory | undefined;
  /** Called when another process asks the run to stop. */
  readonly onStop?: () => void;
}

/**
 * Opens the run. Rejects with `RunIsLive` or a `busy` `StoreError` if another process has it open.
 */
export async function openLiveRun(options: LiveOptions): Promise<LiveRun> {
  const { repository, run } = options;
  const places = repositoryPlaces(repository);
  if (!clearDeadHost(places.hostFile(run))) throw new RunIsLive(run);
  await mkdir(places.runDirectory(run), { recursive: true });
  await mkdir(places.workspaces(run), { recursive: true });

  // A snapshot of the user's repository, with which `meanwhile` later lists what changed during the
  // run.
  const initialFingerprint = fingerprint({ exec: direct }, repository);
  initialFingerprint.catch(() => {}); // awaited below, where a failure triggers the cleanup

  const closers: Closers = [];
  const closeAll = async (): Promise<void> => {
    for (const close of closers.splice(0).toReversed()) await close();
  };
  const metrics = new Metrics();
  const { machines = null } = options;
  if (machines !== null) closers.push(() => machines.close());
  const connected = Promise.withResolvers<SupervisorClient>();
  connected.promise.catch(() => {}); // only activities await it, and none run if connecting fails
  const lag = monitorLag(closers);
  if (['start', 'resume', 'review'].includes(options.beginning.kind)) {
    const allowSleep = keepAwake();
    closers.push(async () => allowSleep());
  }
  const context: RunContext = {
    options,
    places,
    closers,
    metrics,
    lag,
    connected: connected.promise,
  };

  try {
    const parts = await openRunHost(context);
    const { host, memory, scopes, services } = parts;

    const supervisor = await startSupervisor(context, host, scopes);
    // Insert these before the host's closer, so that they run after it. Closing the host cancels
    // the running activities.
    closers.splice(-1, 0, () => supervisor.close(), services.close);
    closers.unshift(await openCheckoutPool(places, run)); // closed last
    connected.resolve(supervisor);

    const address = await serveEndpoints(context, parts, supervisor);

    const { beginning } = options;
    if (beginning.kind === 'review') await memory.beforeReview(beginning.review);
    if (beginning.kind === 'resume' && beginning.rejection !== undefined) {
      await memory.beforeReview(beginning.rejection);
    }
    await sendOpeningMessage(host, run, beginning);

    // Watch the halts only after the opening message, so that a halt issued in the meantime
    // overrides it.
    const haltWatcher = watchRun(places.haltRecord, run, scopes, {
      drain: (why) => host.send(work.DrainIntent, { run, why }),
      kill: (why) => host.send(work.KillIntent, { run, why }),
      hold: (held) => host.send(work.HoldIntent, { run, scopes: held }),
    });
    closers.push(() => haltWatcher.close());

    host.awaitSettled();
    const before = await initialFingerprint;
    const ended = awaitEndAndClose(host, places, run, closeAll).then((view) => memory.addTo(view));
    return createHandle(options, parts, before, { address, ended });
  } catch (error) {
    connected.reject(error instanceof Error ? error : new Error(String(error)));
    await closeAll();
    throw error;
  }
}

/** Cleanup functions. They run in reverse order, so one that is added with `unshift` runs last. */
type Closers = (() => Promise<unknown>)[];

/** What the steps of opening a run share. */
interface RunContext {
  readonly options: LiveOptions;
  readonly places: Places;
  readonly closers: Closers;
  readonly metrics: Metrics;
  readonly lag: IntervalHistogram;
  /** Resolves when the process supervisor has connected. */
  readonly connected: Promise<SupervisorClient>;
}

/** The run's open host, and the objects that it shares with its activities. */
interface RunParts {
  readonly host: WorkHost;
  readonly scopes: readonly string[];
  readonly memory: SharedMemory;
  readonly secrets: PassedSecrets;
  readonly services: LazyServices;
  readonly listeners: Set<(news: RunNews) => void>;
}

/** The halts and limits that decide when an agent may start. */
interface Admission {
  readonly halts: HaltRegister;
  readonly scopes: readonly string[];
  readonly meter: Meter;
  readonly agentSlots: StagedAgents;
  /** Takes over from an earlier session the time at which the unfinished work began. */
  readonly resumeFrom: (previous: RunView) => void;
}

interface LazyServices {
  readonly get: () => Services;
  readonly close: () => Promise<unknown>;
}

/** Creates the run's host with its activities, and opens its store. */
async function openRunHost(context: RunContext): Promise<RunParts> {
  const { options, places, closers } = context;
  const { repository, run, limits } = options;
  const admission = createAdmission(context, () => requireView(host));
  const { halts, scopes } = admission;
  const exec = meteredExec(context.connected, admission.meter);

  // A worker thread for CPU-heavy functions.
  const pure = createPureThread();
  closers.push(() => pure.close());
  const blobs = fileBlobs(places.blobs(run));
  const listeners = new Set<(news: RunNews) => void>();
  const emitNews = (news: RunNews): void => {
    for (const listener of listeners) listener(news);
  };
  const services = lazyServices(context, exec, () => requireView(host));

  const secrets = new PassedSecrets(options.passEnv, options.agents);
  // The agent memory that this run's agents share.
  const memory = new SharedMemory({
    places,
    repository,
    run,
    view: () => host.view(),
    mask: (text) => secrets.mask(text),
    supplied: options.memory,
  });

  const host: WorkHost = new WorkHost({
    places,
    repository,
    run,
    table: createActivityTable(context, admission, () => host, {
      pure,
      services: services.get,
      say: emitNews,
      memory,
      secrets,
    }),
    atOnce: {
      get 'work.check'() {
        return checkSlots(limits, host.view()?.run.baseline ?? null);
      },
      get 'work.assess'() {
        return checkSlots(limits, host.view()?.run.baseline ?? null);
      },
      'work.agent': limits.agentsMax + (limits.agentsElsewhere ?? 0),
    },
    // A resolved conflict has waited once already, and keeps other tasks from its files until it
    // lands.
    isUrgent({ name, payload }) {
      if (name !== 'work.assess') return false;
      const { task } = payload as work.AssessPayload;
      return host.view()?.tasks.find(({ spec }) => spec.id === task)?.conflict !== undefined;
    },
    halts,
    scopes,
    exec,
    blobs,
    pure,
    record: options.record === true,
    telemetry: context.metrics,
  });

  // Open the store first, because its lock proves that no other process has this run. A supervisor
  // that connected earlier could kill that process's agents.
  await host.open();
  const previous = host.view();
  if (previous !== null) admission.resumeFrom(previous);
  closers.unshift(() => memory.close()); // closed after the agents have ended
  closers.push(() => host.close());
  host.onChange((view) => memory.onChange(view));
  return { host, scopes, memory, secrets, services, listeners };
}

function createAdmission(
  { options, places, closers }: RunContext,
  currentView: () => RunView,
): Admission {
  const { run } = options;
  // Read the halts before anything starts, so that a halt issued while no host was running still
  // applies.
  const halts = new HaltRegister({ path: places.haltRecord });
  closers.push(async () => halts.close());
  const scopes = [`run/${run}`, ...options.scopes];

  // Tracks the running agents' use of tokens, RAM and other resources against the run's limits.
  const meter = new Meter(run, options.limits, options.used, () => {
    const view = currentView();
    return { run: view.run, draws: runningDraws(view.run, view.tasks) };
  });

  const neighbours = new ConcurrentRuns();
  closers.push(async () => neighbours.leave());
  const { agentsMax, agentsShared = false } = options.limits;
  let workingSince = Date.now();
  // Decides when an agent may start. The machine must have a free slot (`places` gives their
  // number), and after a halt the agents resume in stages. With `agentsShared`, the concurrent runs
  // on this machine (`neighbours`) divide `agentsMax` among them.
  const agentSlots = new StagedAgents({
    register: halts,
    scope: `run/${run}`,
    scopes: ['global', ...scopes],
    since: () => workingSince,
    full: agentsMax,
    cancelsOnHalt: true,
    places: () =>
      Math.min(agentsShared ? neighbours.fairShare(agentsMax) : agentsMax, meter.maxConcurrency),
    operator: () => openHome(places),
    durations: () => successfulDurations(currentView()),
  });

  const resumeFrom = (previous: RunView): void => {
    workingSince = unfinishedSince(previous.run, previous.tasks) ?? workingSince;
  };
  return { halts, scopes, meter, agentSlots, resumeFrom };
}

/**
 * Runs programs under the supervisor. A program counts towards the run's resource limits, unless it
 * is one of Skein's own git commands (`plumbing`). If a limit killed it (`over`) and it can be
 * retried, fewer agents run at once from then on.
 */
function meteredExec(connected: Promise<SupervisorClient>, meter: Meter): Exec {
  return async (argv, execOptions) => {
    const accounts = [...(execOptions.accounts ?? []), meter.account];
    const supervisor = await connected;
    const result = await supervisor.exec(
      argv,
      execOptions.plumbing === true ? execOptions : { ...execOptions, accounts },
    );
    if (result.over !== undefined && result.retryable === true) meter.reduceConcurrency();
    return result;
  };
}

/** The long-running helper programs of the run's goals, created on first use. */
function lazyServices(
  { options: { repository, run }, places }: RunContext,
  exec: Exec,
  currentView: () => RunView,
): LazyServices {
  let services: Services | null = null;
  const get = (): Services => {
    if (services === null) {
      const { spec } = currentView().run;
      const serviceExec = goalServiceExec(exec, repository, places, run);
      services = createServices({
        repository,
        run,
        specs: spec.services,
        sandbox: spec.sandbox,
        exec: serviceExec,
        env: process.env,
      });
    }
    return services;
  };
  return { get, close: async () => services?.close() };
}

/**
 * Builds the run's activities. They reach the host through `getHost`, because the host is created
 * from this table.
 */
function createActivityTable(
  { options, places, connected }: RunContext,
  { halts, scopes, meter, agentSlots }: Admission,
  getHost: () => WorkHost,
  {
    memory,
    secrets,
    ...shared
  }: Pick<RunParts, 'memory' | 'secrets'> & Pick<WorkTableOptions, 'pure' | 'services' | 'say'>,
): ActivityTable {
  const { repository, run, limits, passEnv, access, agents, machines = null } = options;
  const onUsage = (payload: work.AgentPayload, usage: work.AgentUsage): Promise<void> =>
    reportUsage(getHost(), run, payload, usage);
  const onWait = (wait: work.Wait): Promise<void> => getHost().send(work.WaitIntent, wait);
  const askMemory = memory.answer.bind(memory);
  const plan = (): RunView['run']['spec'] => requireView(getHost()).run.spec;

  const local = createWorkActivities(
    { ...shared, places, passEnv, meter, access, agents, plan, onUsage, askMemory },
    secrets,
  );
  const placed = withRemoteAgents(
    local,
    machines,
    { halts, scopes, limits, pool: meter.pool, onUsage, askMemory, onWait, staged: agentSlots },
    (table) => withAgentSlots(table, agentSlots, onWait),
  );
  return gateActivities(
    connected,
    repository,
    placed,
    memory.withObjections(reviewerActivity(local)),
  );
}

function reportUsage(
  host: WorkHost,
  run: string,
  { task, fence, role }: work.AgentPayload,
  usage: work.AgentUsage,
): Promise<void> {
  const { cost, tokens, session, isEstimate, model } = usage;
  const optional = { ...(isEstimate && { isEstimate }), ...(model && { model }) };
  const reported = {
    run,
    task: task.id,
    fence,
    reviewer: role === 'reviewer',
    cost,
    tokens,
    session,
    ...optional,
  };
  // A lost report is harmless: the previous one still applies, and the agent's result has the final
  // figures.
  return host.send(work.UsageIntent, reported).catch(() => undefined);
}

function startSupervisor(
  { options: { run }, places, metrics }: RunContext,
  host: WorkHost,
  scopes: readonly string[],
): Promise<SupervisorClient> {
  const record = join(places.workspaces(run), 'processes.jsonl');
  return orCannotStart(
    connectSupervisor({
      run,
      record,
      onRestart: () => metrics.measure('skein_warden_restarts_total', 1),
      // The supervisor watches the halts itself. `answers: 'stop'` makes a halt command wait for
      // its acknowledgement only at the levels that abort work. If the supervisor is killed, it is
      // restarted as long as this process lives.
      halt: {
        path: places.haltRecord,
        scopes,
        who: supervisorName(`run/${run}`),
        answers: 'stop',
        process: ownIdentity(),
        record,
      },
      onHalt: (why) => {
        host.halt(why);
        // The run has already ended.
        void host.send(work.KillIntent, { run, why: why.slice(0, 500) }).catch(() => {});
      },
    }),
  );
}

/**
 * Starts the health server, if the run has a port for it, and the command socket. Returns the
 * health server's address.
 */
async function serveEndpoints(
  context: RunContext,
  parts: RunParts,
  supervisor: SupervisorClient,
): Promise<string | null> {
  const { options, places, closers, metrics, lag } = context;
  const { host } = parts;
  metrics.gauges(() => [['skein_host_loop_lag_p99_ms', lagP99(lag)]]);
  const watch = new RunWatch({ metrics, view: () => host.view(), halted: () => host.halted });

  const port = options.listen ?? null;
  const health =
    port === null
      ? null
      : await orCannotStart(
          serveHealth(
            port,
            () => watch.text(),
            () => watch.readiness(),
          ),
        );
  if (health !== null) closers.push(() => health.close());

  const control = await orCannotStart(
    serveHost(places.hostFile(options.run), commandHandler(context, parts, supervisor, watch)),
  );
  closers.push(() => control.close());
  return health?.address ?? null;
}

/** Returns the function that answers requests on the run's command socket. */
function commandHandler(
  { options: { repository, run, onStop }, places, metrics, lag }: RunContext,
  { host, memory, secrets }: RunParts,
  supervisor: SupervisorClient,
  watch: RunWatch,
): (request: ControlRequest) => Promise<ControlAnswer> {
  return async (request) => {
    switch (request.verb) {
      case 'ping':
        return { ok: true };
      case 'status':
        return {
          ok: true,
          view: host.view(),
          asOf: Date.now(),
          processes: await listProcesses(supervisor),
          lagP99Ms: lagP99(lag),
          counters: metrics.sums(),
        };
      case 'metrics':
        return { ok: true, text: watch.text(), readiness: watch.readiness() };
      case 'diff': {
        const { answerLiveDiff } = await import('./workspace/live-diff.ts');
        return answerLiveDiff(repository, requireView(host), request, (text) => secrets.mask(text));
      }
      case 'drain':
        onStop?.();
        await host.send(work.DrainIntent, { run });
        return { ok: true };
      case 'kill':
        onStop?.();
        await host.send(work.KillIntent, { run });
        return { ok: true };
      case 'review':
      case 'add-task':
      case 'cancel-task':
      case 'reply':
      case 'outward':
      case 'dismissal':
      case 'delivery': {
        const data = { ...(request[request.verb] as object), run };
        if (!(await hasValidSignature(places, request.verb, data, request['proof']))) {
          return { ok: false, detail: "the decision was not made with this run's key" };
        }
        if (request.verb === 'review') await memory.beforeReview(data as work.Review);
        await host.send(SIGNED_INTENTS[request.verb], data);
        if (request.verb === 'review') void memory.learn();
        return { ok: true };
      }
      default:
        return {
          ok: false,
          detail: `unknown command ${request.verb}: this host supports ping, status, metrics, diff, drain, kill, ${Object.keys(SIGNED_INTENTS).join(', ')}`,
        };
    }
  };
}

function sendOpeningMessage(host: WorkHost, run: string, beginning: OpenReason): Promise<void> {
  if (beginning.kind === 'start') return host.send(work.RunIntent, beginning.spec);
  if (beginning.kind === 'review') return host.send(work.ReviewIntent, beginning.review);
  if (beginning.kind === 'delivery') return host.send(work.DeliveryIntent, beginning.delivery);
  if (beginning.kind === 'dismissal') return host.send(work.DismissalIntent, beginning.dismissal);
  if (beginning.kind === 'outward') return host.send(work.OutwardIntent, beginning.outward);
  const { kind: _kind, ...resume } = beginning;
  return host.send(work.ResumeIntent, { run, ...resume });
}

/**
 * The caller's handle on the run. `before` is the snapshot of the repository from when the run was
 * opened.
 */
function createHandle(
  { repository, run }: LiveOptions,
  { host, listeners }: RunParts,
  before: Fingerprint,
  { address, ended }: Required<Pick<LiveRun, 'address' | 'ended'>>,
): LiveRun {
  // The run ended before it received the message.
  const ignoreFailure = (sending: Promise<void>): void => void sending.catch(() => {});
  return {
    run,
    address,
    view: () => requireView(host),
    onChange: (listener) => host.onChange(listener),
    onNews: (listener) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    meanwhile: async () => ordinaryChanges(before, await fingerprint({ exec: direct }, repository)),
    drain: () => ignoreFailure(host.send(work.DrainIntent, { run })),
    kill: () => ignoreFailure(host.send(work.KillIntent, { run })),
    ended,
  };
}

/**
 * Delays all activities until `ready` resolves, which happens when the process supervisor has
 * connected. Activities that a crash interrupted are rerun at once, and they must not touch files
 * before the supervisor has killed their leftover processes.
 *
 * It also overrides `repository` in each payload, because the repository may have been moved or
 * restored since the payload was stored.
 */
function gateActivities(
  ready: Promise<unknown>,
  repository: string,
  table: WorkTable,
  review: ActivityTable[string],
): ActivityTable {
  const gated = Object.entries({ ...table, 'work.review': review }).map(([name, run]) => {
    const perform = run as ActivityFunction<unknown, unknown>;
    return [
      name,
      (payload: unknown, io: ActivityIo) =>
        ready.then(() => perform(movedTo(repository, payload as object), io)),
    ];
  });
  return Object.fromEntries(gated) as ActivityTable;
}

function movedTo(
  repository: string,
  payload: Partial<Pick<work.AgentPayload, 'repository' | 'attachments'>>,
): object {
  const { repository: before, attachments } = payload;
  const isInside = before !== undefined && attachments?.startsWith(`${before}/`) === true;
  return {
    ...payload,
    repository,
    ...(isInside ? { attachments: repository + attachments.slice(before.length) } : {}),
  };
}

/**
 * Wraps the agent activity so that each agent waits for a free slot. `reportWait` reports the wait
 * to the run's actor.
 */
function withAgentSlots(
  table: WorkTable,
  staged: StagedAgents,
  reportWait: (wait: work.Wait) => Promise<void>,
): WorkTable {
  const agent = table['work.agent'];
  // Whether the agent ended successfully. Null if a limit of the agent or the whole run stopped it,
  // which shows neither success nor failure.
  const succeeded = ({ ended, exitCode, over }: work.AgentResult): boolean | null =>
    over !== undefined && over.scope !== 'attempt' ? null : ended === 'exit' && exitCode === 0;
  return {
    ...table,
    'work.agent': (payload, io) => {
      const { run, task, fence } = payload;
      const wait = (why: string): Promise<void> => reportWait({ run, task: task.id, fence, why });
      return staged.runWhenAdmitted(
        agentScopes(payload.agent),
        io.signal,
        () => agent(payload, io),
        succeeded,
        wait,
      );
    },
  };
}

function monitorLag(closers: Closers): IntervalHistogram {
  const lag = monitorEventLoopDelay({ resolution: LAG_SAMPLE_MS });
  lag.enable();
  closers.push(async () => lag.disable());
  return lag;
}

/**
 * Returns the 99th percentile of event loop lag in milliseconds. Each sample includes the sampling
 * interval, which is subtracted.
 */
function lagP99(lag: IntervalHistogram): number {
  return Math.max(0, Math.round(lag.percentile(99) / 1e6) - LAG_SAMPLE_MS);
}

/** Returns the durations of the attempts that did not fail. */
function successfulDurations({ tasks }: RunView): readonly number[] {
  return tasks.flatMap(({ attempts }) =>
    attempts.flatMap(({ durationMs, failure }) => (failure === '' ? (durationMs ?? []) : [])),
  );
}

export class RunIsLive extends Error {
  override readonly name = 'RunIsLive';

  constructor(run: string) {
    super(`run ${run} is already running in another process`);
  }
}

async function orCannotStart<T>(starting: Promise<T>): Promise<T> {
  try {
    return await starting;
  } catch (cause) {
    throw new CannotStart((cause as Error).message, { cause });
  }
}

async function awaitEndAndClose(
  host: WorkHost,
  places: Places,
  run: string,
  closeAll: () => Promise<void>,
): Promise<RunView> {
  try {
    const view = await host.settled;
    await closeAll();
    // Remove the clones only if the run has finished. A stopped run resumes in them.
    // An early attempt's edits are only in its workspace until its turn comes, which a reply to a
    // dismissed task brings about.
    const hasKeptEdits = view.tasks.some(
      ({ isDismissed, attempts }) => isDismissed && attempts.some(({ lane }) => lane),
    );
    if (view.run.phase === 'finished' && !hasKeptEdits) {
      await removeInBackground(places.workspaces(run), places.trash);
    }
    return view;
  } catch (error) {
    await closeAll();
    throw error;
  }
}

function requireView(host: WorkHost): RunView {
  const view = host.view();
  if (view === null) throw new Error('the run has not started');
  return view;
}

async function listProcesses(supervisor: SupervisorClient): Promise<LiveProcess[]> {
  const { processes } = await supervisor.status();
  const now = Date.now();
  return processes.map(({ label, pid, command, runningMs, rssBytes }) => ({
    task: label,
    pid,
    command,
    startedAt: now - runningMs,
    memoryBytes: rssBytes,
  }));
}

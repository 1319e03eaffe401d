/**
 * The entry point of a worker thread that hosts mesh agents. It connects their state (`AgentRows`) to the bus, starts the "gate"
 * thread that commits them at an operation's target time, and sends the coordinator one heartbeat a second for all of them. The
 * parent thread also has a direct port to it, for halts, statistics, fault injection and shutdown.
 *
 * Agents do synthetic work or call the user's module. If the module exports `commit`, `TwoPhase` runs its broadcasts and tasks.
 * An agent's "context" is a hash of the broadcasts that it has received. `spoke` is this thread's connection to the bus, whose
 * hub is in the parent.
 */
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { getEnvironmentData, type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { host as between, mesh } from '../../../core/contracts/index.ts';
import { base64, idSource } from '../../../core/kernel/index.ts';
import { type Contract, type Envelope, makeEnvelope } from '../../../core/protocol/index.ts';
import { schemaLibrary } from '../../../runtime/embedded/schema-library.ts';
import { openCrypto } from '../../../runtime/embedded/crypto/index.ts';
import { machineMs } from './machine-time.ts';
import { SocketSpoke } from '../../../runtime/embedded/bus/socket-spoke.ts';
import { Gate } from './gate.ts';
import { hashKey, KeyTable, QuantileSketch } from '../../../core/structures/index.ts';
import type { AgentColumns } from './agent-columns.ts';
import { AgentRows, BOUND_US } from './agent-rows.ts';
import type { AnswerBatch } from './answers.ts';
import { trackOrigins } from './attribution.ts';
import { poisonKey, PULSE } from './blame.ts';
import { Deliveries } from './deliveries.ts';
import { type AgentFault, type WorkInProgress, ModuleCalls } from './module-calls.ts';
import { decodeRuns, type HostReport } from './reports.ts';
import { TwoPhase } from './two-phase.ts';
import { type HostCredentials, meshAddress, createSocketIdentity } from './membership.ts';
import { countUndelivered, interleaveKinds, type Mix, type Undelivered } from './traffic.ts';
import { type AgentProgram, type ModuleShape, loadWork, type WorkName } from './work.ts';

export interface HostStart {
  /** The host's number on the bus. The root has 0, so the hosts of agents count from 1. */
  readonly index: number;
  /** The key and the membership records with which the host authenticates on the bus. */
  readonly admitted: HostCredentials;
  readonly socket: string;
  /** The numbers of this host's agents, in the order that heartbeats use. */
  readonly agents: Uint32Array;
  /** Increases each time that the host's thread is restarted. */
  readonly incarnation: number;
  readonly columns: AgentColumns;
  /**
   * Shared with the parent: a heartbeat counter, the agent whose code is running and the commits in progress. `PULSE` has the
   * indexes.
   */
  readonly pulse: Int32Array;
  /** Carries full answers to the parent, because they may be larger than a frame of the bus. */
  readonly answers: MessagePort;
  /** Broadcasts that made an agent fail and are not replayed to it. Each is a `poisonKey` of the agent and the text's hash. */
  readonly poison: ReadonlySet<string>;
  /** Each agent's class, shared by the whole mesh. More entries are filled in when it grows. */
  readonly classOf: Uint8Array;
  readonly work: WorkName;
  /**
   * Host time minus the machine's monotonic time, in milliseconds. The parent updates it in shared memory, so all threads have
   * one clock.
   */
  readonly ahead: Float64Array;
}

/** A message from the parent thread. `ask` is a request id that the reply repeats. */
export type ParentMessage =
  /** Injects a failure. */
  | { readonly do: 'fail'; readonly how: 'exit' | 'hang' }
  /** Some agents have just been halted. */
  | { readonly do: 'halted' }
  | { readonly do: 'in-hand'; readonly ask: number; readonly max: number }
  | { readonly do: 'figures'; readonly ask: number }
  /** For benchmarks: sends `count` single agent messages within `withinMs`. A `perSecond` of 0 means as fast as possible. */
  | {
      readonly do: 'traffic';
      readonly mix: Mix;
      readonly count: number;
      readonly perSecond: number;
      readonly to: string;
      readonly withinMs: number;
    }
  | { readonly do: 'close' };

/** Statistics since the previous request for them: event loop lag, how late the gate committed, and message counts. */
export interface HostFigures {
  readonly lagP99Ms: number;
  readonly gateLateP99Us: number;
  readonly gateLateMaxUs: number;
  readonly sent: number;
  readonly received: number;
  readonly refused: number;
}
export type HostThreadMessage =
  | { readonly ready: ModuleShape | null }
  | { readonly fault: AgentFault }
  | { readonly ask: number; readonly inHand?: readonly WorkInProgress[]; readonly figures?: HostFigures }
  /** The messages that could not be delivered since the previous such report. */
  | { readonly undelivered: readonly Undelivered[] };

const HEARTBEAT_MS = 1_000;
const EARLY_HEARTBEAT_MS = 5;
const LAG_SAMPLE_MS = 5;
/** The factor by which the reported event loop lag (`wakeLateUs`) decays with each heartbeat. */
const LAG_DECAY = 0.7;
/**
 * The number of message ids that are remembered, so that a duplicate after a reconnect is not carried out twice. It is about a
 * minute's worth.
 */
const SEEN_IDS_MAX = 65_536;
/** Benchmark messages sent per event loop turn, which fill one frame. */
const MESSAGES_PER_TURN = 256;

const start = workerData as HostStart;
const port = parentPort!;
const me = meshAddress(start.index);
const now = (): number => machineMs() + start.ahead[0]!;
schemaLibrary(); // load it now, so that the first message does not wait for it
const { crypto } = await openCrypto();
if (getEnvironmentData('skein.proxy')) (await import('../../../runtime/embedded/proxy/clients.ts')).followProxyVariables();
const work = await loadWork(start.work, (agent) => start.classOf[agent]!, me);
const ids = idSource(start.admitted.host, start.incarnation);
const startedAt = now();
const lag = monitorEventLoopDelay({ resolution: LAG_SAMPLE_MS });
lag.enable();
/** The event loop lag since the last heartbeat only, so that a host that was busy once is not reported as busy forever. */
const beatLag = monitorEventLoopDelay({ resolution: LAG_SAMPLE_MS });
beatLag.enable();
let wakeLateUs = 0;
let gateLate = new QuantileSketch(5, 32);
let sent = 0;
let received = 0;
let refused = 0;
/** Counts by type and reason, reported to the parent with the next heartbeat. */
const undelivered = new Map<string, Undelivered>();

const spoke = new SocketSpoke({
  identity: createSocketIdentity(start.admitted, crypto, start.incarnation),
  hub: meshAddress(0),
  path: start.socket,
  now: () => Math.floor(now()),
  onUndelivered: ({ type }, refusal) => countUndelivered(undelivered, { type, ...refusal, count: 1 }),
});

function sendMessage<T>(contract: Contract<T>, audience: string, data: T, priority: 0 | 1 | 2): void {
  sent += 1;
  spoke.send(
    makeEnvelope(contract, data, { id: ids.next(), source: me, audience, subject: '', time: Math.floor(now()), priority }),
  );
}

const committing = start.pulse.subarray(PULSE.committing);
const gate = new Gate({ held: start.columns.held, committing }, (fired) => {
  gateLate.add(Math.max(0, fired.lateUs));
  rows.fired(fired.id);
  // Commits change the agents' contexts. Report those promptly, because the coordinator restores restarted agents to their peers'
  // context.
  heartbeatSoon();
});
const sharedOptions = {
  columns: start.columns,
  now,
  say({ contract, to, data }: HostReport): void {
    sendMessage(contract as Contract<typeof data>, to, data, 1);
    // A module's agents can commit without the gate, so the early heartbeat with their new contexts is also triggered here.
    if (module !== null && contract === mesh.CommittedEvent) heartbeatSoon();
  },
  onAnswers: (batch: AnswerBatch): void => start.answers.postMessage(batch),
  soon: (turn: () => void): void => void setImmediate(turn),
  later: (turn: () => void, ms: number): void => void setTimeout(turn, ms).unref(),
};
const module = work.call === null ? null : hostModule(work.call);
const rows: AgentRows = new AgentRows({
  ...sharedOptions,
  agents: start.agents,
  work,
  module,
  committing,
  gate,
  machineAhead: () => -start.ahead[0]!,
});
const twoPhase = module && work.actions ? new TwoPhase({ ...sharedOptions, actions: work.actions, calls: module.calls }) : null;

/** Sets up the calls to the user's module. An agent whose code throws outside a call is stopped and reported to the parent. */
function hostModule(program: AgentProgram): { readonly calls: ModuleCalls; readonly deliveries: Deliveries } {
  const poison = new Set(start.poison);
  const calls = new ModuleCalls({
    ...sharedOptions,
    // Publish whose code is running, so that the parent can find an agent that blocks or crashes this thread. 0 means no agent.
    runAs: trackOrigins((origin) => {
      start.pulse[PULSE.agent] = origin === null ? 0 : origin.agent + 1;
      start.pulse[PULSE.textHash] = origin?.textHash ?? 0;
    }),
    onFault(fault) {
      poison.add(poisonKey(fault.agent, fault.textHash));
      port.postMessage({ fault } satisfies HostThreadMessage);
      stop((agent) => agent === fault.agent, 'the agent was quarantined');
    },
  });
  return { calls, deliveries: new Deliveries(program, calls, now, (agent, hash) => poison.has(poisonKey(agent, hash))) };
}

/** Discards the pending work of the matching agents, and aborts their signals. */
function stop(matches: (agent: number) => boolean, why: string): void {
  rows.drop(matches);
  module?.calls.cancel(({ agent, isCleanup }) => matches(agent) && isCleanup !== true, why);
  twoPhase?.drop(matches, why);
}

const seenIds = new KeyTable(SEEN_IDS_MAX);
const hashPair = new Int32Array(2);
/** Whether this message id is seen for the first time. Ids are remembered, as hashes, until their message expires. */
function isNew({ id, time, ttl }: Envelope): boolean {
  // Writes a 64-bit hash of the id into `hashPair`. The first argument is the hash function's key.
  hashKey([start.index, 1], id, hashPair);
  return seenIds.add(hashPair[0]!, hashPair[1]!, time + ttl, Math.floor(now())) === 'added';
}

/** By coordinator: the timestamp of its last heartbeat (`at`), and when that arrived (`heard`). */
const beats = new Map<string, { readonly at: number; readonly heard: number }>();
let coordinators = 0;
function handleEnvelope(envelope: Envelope): void {
  received += 1;
  const { data, source, time, ttl } = envelope;
  acknowledge(envelope);
  if (time + ttl < now() || !isNew(envelope)) return;
  switch (envelope.type) {
    case mesh.PrepareIntent.type:
      // Drop a message sent before this thread started, because it may have crashed the previous thread. The coordinator then
      // instructs standby agents instead.
      if ((data as mesh.Prepare).sent < startedAt) return;
      if (!mesh.PrepareIntent.check(data)) refused += 1;
      else if (twoPhase !== null && TwoPhase.takes(data)) twoPhase.prepare(data, hostPart(source), now());
      else if (!rows.prepare(data, hostPart(source), now())) refused += 1;
      return;
    case mesh.RetimeIntent.type:
      if (mesh.RetimeIntent.check(data)) (twoPhase?.has(data.operation) === true ? twoPhase : rows).retime(data);
      return;
    case mesh.RecountIntent.type:
      if (!mesh.RecountIntent.check(data)) return;
      return twoPhase?.has(data.operation) === true ? twoPhase.recount(data) : rows.recount(data, hostPart(source));
    case mesh.RestoreIntent.type:
      if (!mesh.RestoreIntent.check(data)) return;
      restore(data);
      heartbeatSoon();
      return sendMessage(
        mesh.RestoredEvent,
        hostPart(source),
        { id: data.id, agents: data.agents, context: data.agents.map((agent) => rows.context[agent]!), failed: [] },
        0,
      );
    case mesh.BeatState.type:
      if (!mesh.BeatState.check(data)) return;
      beats.set(hostPart(source), { at: data.at, heard: Math.floor(now()) });
      if (beats.size > coordinators) heartbeat(); // a new coordinator has not seen this host yet
      coordinators = beats.size;
      return;
    case mesh.AdoptIntent.type:
      if (!mesh.AdoptIntent.check(data)) return;
      rows.adopt(decodeRuns(data.runs));
      reportedDepth = new Uint16Array(0);
      heartbeat();
      return;
    case between.Ack.type:
      return; // this thread sends nothing that needs an acknowledgement
    default:
      refused += 1;
  }
}

function restore(request: mesh.Restore): void {
  const restarted = rows.restore(request);
  stop((agent) => restarted.has(agent), 'the agent was restarted');
}

/** Acknowledges a durable message, which stays in its sender's outbox until then. */
function acknowledge({ type, id, source }: Envelope): void {
  if (type === mesh.RestoreIntent.type || type === mesh.AdoptIntent.type) {
    sendMessage(between.Ack, hostPart(source), { acks: [{ id, refusal: null, result: null }] }, 0);
  }
}

/** Strips the actor's name from an address of the form `host:<realm>/<host>/<actor>`. */
function hostPart(source: string): string {
  return source.split('/', 2).join('/');
}

let sequence = Math.floor(now()); // heartbeat number; starting from the time keeps it increasing across restarts
let reportedDepth = new Uint16Array(0);
let reportedContext = new Uint32Array(0);

/** True while an early heartbeat is scheduled. Early heartbeats repeat until all changes are reported. */
let isHeartbeatScheduled = false;
function heartbeatSoon(): void {
  if (isHeartbeatScheduled) return;
  isHeartbeatScheduled = true;
  setTimeout(() => {
    isHeartbeatScheduled = false;
    if (heartbeat()) heartbeatSoon();
  }, EARLY_HEARTBEAT_MS);
}

/**
 * Sends each coordinator a bitmap of the live agents, and the queue depth and context of the agents for which those changed.
 * Returns true if the message was full, so that more changes may remain.
 */
function heartbeat(): boolean {
  const { agents, alive: isAlive, depth, context } = rows;
  const alive = new Uint8Array(Math.ceil(agents.length / 8));
  const changed = { index: [] as number[], depth: [] as number[], age_ms: [] as number[], context: [] as number[] };
  if (reportedDepth.length !== agents.length) {
    reportedDepth = new Uint16Array(agents.length).fill(0xffff); // forces every agent into the heartbeat
    reportedContext = new Uint32Array(agents.length);
  }
  for (let i = 0; i < agents.length; i++) {
    const agent = agents[i]!;
    if (isAlive[agent] === 0) continue;
    alive[i >>> 3]! |= 1 << (i & 7);
    if ((depth[agent] === reportedDepth[i] && context[agent] === reportedContext[i]) || changed.index.length === mesh.ROWS_MAX) {
      continue;
    }
    reportedDepth[i] = depth[agent]!;
    reportedContext[i] = context[agent]!;
    changed.index.push(i);
    changed.depth.push(depth[agent]!);
    changed.age_ms.push(0);
    changed.context.push(context[agent]!);
  }
  const bits = base64(alive);
  sequence += 1;
  for (const [coordinator, { at, heard }] of beats) {
    const data: mesh.HostState = {
      host: start.index - 1,
      sequence,
      at: Math.floor(now()),
      beat_at: at,
      beat_heard: heard,
      agents: agents.length,
      wake_late_us: wakeLateUs,
      clock_bound_us: BOUND_US,
      alive: bits,
      ...changed,
    };
    sendMessage(mesh.HostStateReport, coordinator, data, 0);
  }
  return changed.index.length === mesh.ROWS_MAX;
}

/** Sends the benchmark messages at the requested rate, and pauses while the bus has backpressure. */
async function traffic({ mix, count, perSecond, to, withinMs }: Extract<ParentMessage, { do: 'traffic' }>): Promise<void> {
  const began = now();
  const kinds = interleaveKinds(mix);
  for (let sentCount = 0; sentCount < count && now() < began + withinMs;) {
    const due = perSecond === 0 ? count : Math.min(count, Math.ceil(((now() - began) * perSecond) / 1_000));
    for (const until = Math.min(due, sentCount + MESSAGES_PER_TURN); sentCount < until && !spoke.pressured(to); sentCount++) {
      const { contract, data } = kinds.next().value;
      sendMessage(contract, to, data(sentCount, rows.agents[sentCount % rows.agents.length]!, Math.floor(now())), 2);
    }
    await new Promise(
      (resolve) => void (sentCount >= due || spoke.pressured(to) ? setTimeout(resolve, 1) : setImmediate(resolve)),
    );
  }
}

port.on('message', (order: ParentMessage) => {
  switch (order.do) {
    case 'fail':
      if (order.how === 'exit') process.exit(1);
      // `hang`: block the event loop for good.
      for (;;);
    case 'halted':
      return stop((agent) => start.columns.held[agent] !== 0, 'the agent was halted');
    case 'in-hand':
      return port.postMessage({ ask: order.ask, inHand: rows.inHand(order.max) } satisfies HostThreadMessage);
    case 'figures': {
      const figures: HostFigures = {
        lagP99Ms: Math.max(0, lag.percentile(99) / 1e6 - LAG_SAMPLE_MS),
        gateLateP99Us: gateLate.quantile(990_000) ?? 0,
        gateLateMaxUs: gateLate.quantile(1_000_000) ?? 0,
        sent,
        received,
        refused,
      };
      lag.reset();
      gateLate = new QuantileSketch(5, 32);
      sent = 0;
      received = 0;
      refused = 0;
      return port.postMessage({ ask: order.ask, figures } satisfies HostThreadMessage);
    }
    case 'traffic':
      return void traffic(order);
    case 'close':
      clearInterval(heartbeatTimer);
      if (module !== null) stop(() => true, 'the mesh was closed');
      spoke.close();
      void gate.close().then(() => port.close());
  }
});

spoke.attach(me, (envelope) => {
  handleEnvelope(envelope);
  return true;
});
const heartbeatTimer = setInterval(() => {
  Atomics.add(start.pulse, PULSE.beats, 1);
  const lateUs = Math.round(beatLag.percentile(99) / 1e3 - LAG_SAMPLE_MS * 1e3);
  wakeLateUs = Math.max(0, lateUs, Math.round(LAG_DECAY * wakeLateUs));
  beatLag.reset();
  heartbeat();
  if (undelivered.size > 0) port.postMessage({ undelivered: [...undelivered.values()] } satisfies HostThreadMessage);
  undelivered.clear();
}, HEARTBEAT_MS);
await gate.ready;
port.postMessage({ ready: work.shape ?? null } satisfies HostThreadMessage);

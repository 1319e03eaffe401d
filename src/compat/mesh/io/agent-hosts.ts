/**
 * Supervises the hosts of a standalone mesh. Each host is a worker thread that runs many agents, which either do synthetic work or
 * call the user's module. This class starts and stops the threads, can inject failures, and owns the hub of the bus that connects
 * them to the root.
 *
 * A thread that dies or hangs is reported through `onEnded`, and restarted under its next incarnation number. Its agents' state
 * survives that, because it is in shared memory (`columns`).
 *
 * Each thread also shares a small array, its `pulse`, with this class. The array has a heartbeat counter, the agent whose code is
 * running, and the number of commits in progress. Each host has a second thread, its "gate", which commits the prepared agents at
 * an operation's target time.
 */
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { extname, join } from 'node:path';
import { setTimeout as after } from 'node:timers/promises';
import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads';
import { embeddedClock } from '../../../runtime/embedded/clock.ts';
import { openCrypto } from '../../../runtime/embedded/crypto/index.ts';
import { machineMs } from './machine-time.ts';
import { socketHome } from '../../../runtime/embedded/places.ts';
import { SocketHub } from '../../../runtime/embedded/bus/socket-hub.ts';
import { threadFlags } from '../../../runtime/embedded/thread-flags.ts';
import { backoffMs } from '../../../core/structures/retry.ts';
import { type AgentColumns, agentColumns } from './agent-columns.ts';
import type { HostFigures, HostStart, HostThreadMessage, ParentMessage } from './host-thread.ts';
import type { AnswerBatch } from './answers.ts';
import { findCulprit, poisonKey, PULSE, type Suspect, readSuspect } from './blame.ts';
import type { AgentFault, WorkInProgress } from './module-calls.ts';
import { admitAll, createSocketIdentity, meshAddress } from './membership.ts';
import { type Mix, type TrafficActor, Sink, type Traffic, type Undelivered } from './traffic.ts';
import type { ModuleShape, WorkName } from './work.ts';

/** The interval for following clock adjustments and checking for hung threads. */
const CHECK_MS = 250;
/**
 * A thread counts as hung after five missed heartbeats, because an event loop that is blocked this long rarely recovers. Its
 * agents already count as lost after three.
 */
const HUNG_MS = 5_000;
/**
 * After this long without a heartbeat, each check records which agent's code is running, to find the agent that blocks the
 * thread.
 */
const SUSPECT_MS = 2_000;
/** How long a halted agent's module has to stop before its thread is terminated. It keeps the whole halt under a second. */
const HALT_GRACE_MS = 500;
/** The backoff for restarting a thread that keeps dying. The first restart is immediate. */
const RESTART_MS = 500;
const RESTART_MS_MAX = 30_000;
/** A thread that ran this long did not fail at start-up, so its backoff is reset. */
const STABLE_RUN_MS = 60_000;
const ANSWER_MS_MAX = 5_000;
/** The timeout of a traffic measurement, in addition to its planned duration. */
const TRAFFIC_MS_MAX = 30_000;
/**
 * The size of a thread's young generation in V8's heap. A larger one would be collected less often, but with pauses of many
 * milliseconds.
 */
const YOUNG_MB = 24;
/** The pause before delivery resumes to an actor whose inbox is full. It has enough work to do meanwhile. */
const FULL_INBOX_PAUSE_MS = 1;

export interface AgentHostsOptions {
  /** Returns the current agent numbers of a host. */
  readonly agentsOn: (host: number) => Uint32Array;
  readonly hosts: number;
  /** Each agent's class, in shared memory. The array is large enough for the mesh's maximum size. */
  readonly classOf: Uint8Array;
  readonly work: WorkName;
  readonly onUndelivered: (undelivered: Undelivered) => void;
  /** Called when a host's thread has exited and is about to be restarted. */
  readonly onEnded: (ended: HostEnded) => void;
  /** Receives every non-empty answer of a module, untruncated. */
  readonly onAnswers?: (batch: AnswerBatch) => void;
  /** An agent's code failed outside any call, and the agent should be quarantined. Its thread keeps running. */
  readonly onFault?: (fault: AgentFault) => void;
}

export interface HostEnded {
  readonly host: number;
  readonly why: string;
  /** The agent whose module crashed or blocked the thread, or null if there is none or it is unknown. */
  readonly agent: number | null;
}

type Distributed<T> = T extends unknown ? Omit<T, 'ask'> : never;
type HostReply = Extract<HostThreadMessage, { readonly ask: number }>;

/** The supervision state of one host, across restarts of its thread. */
interface HostState {
  readonly host: number;
  readonly start: Omit<HostStart, 'agents' | 'incarnation' | 'answers' | 'poison'>;
  worker: Worker | null;
  answers: MessagePort | null;
  /** The agent that was running each time the blocked thread was sampled. */
  suspects: (Suspect | null)[];
  isUp: boolean;
  incarnation: number;
  startedAt: number;
  /** Consecutive exits soon after starting. */
  deaths: number;
  /** The thread's heartbeat counter at the last check. `beatAt` is when it last changed. */
  beats: number;
  beatAt: number;
  /** The timer of the pending restart. */
  again: NodeJS.Timeout | null;
  /** By request id: the callbacks of queries that the thread has not answered yet. */
  readonly waiting: Map<number, (answer: HostReply | null) => void>;
  /** The reason if the thread was terminated for a halt, otherwise ''. */
  halted: string;
}

export class AgentHosts {
  readonly bus: SocketHub;
  readonly columns: AgentColumns;
  /** What the module exports; null for synthetic agents. */
  module: ModuleShape | null = null;
  /**
   * Pairs of an agent and the hash of a message text that made it fail. A broadcast with that text is not replayed to that agent.
   */
  readonly #poison = new Set<string>();
  readonly #options: AgentHostsOptions;
  readonly #hosts: readonly HostState[];
  readonly #checkTimer: NodeJS.Timeout;
  #checkedAt = performance.now();
  #requestId = 0;
  /** The receiver of the traffic measurement in progress. */
  #sink: Sink | null = null;
  #isClosing = false;

  private constructor(
    options: AgentHostsOptions,
    bus: SocketHub,
    starts: readonly HostState['start'][],
    updateClockOffset: () => void,
  ) {
    this.#options = options;
    this.bus = bus;
    this.columns = starts[0]!.columns;
    this.#hosts = starts.map((start, host) => ({
      host,
      start,
      worker: null,
      answers: null,
      suspects: [],
      isUp: false,
      incarnation: 0,
      startedAt: 0,
      deaths: 0,
      beats: 0,
      beatAt: 0,
      again: null,
      waiting: new Map(),
      halted: '',
    }));
    this.#checkTimer = setInterval(() => {
      updateClockOffset();
      this.#terminateHung();
    }, CHECK_MS);
    this.#checkTimer.unref();
  }

  /** Resolves when every host is on the bus and its gate thread is running. */
  static async open(options: AgentHostsOptions): Promise<AgentHosts> {
    const { hosts, agentsOn, classOf, work } = options;
    const { crypto } = await openCrypto();
    const clock = embeddedClock();
    const ahead = new Float64Array(new SharedArrayBuffer(8));
    // The threads compute host time (the embedded clock) as the machine's monotonic time plus the shared offset `ahead`. Host
    // time is rounded down to whole milliseconds, so each reading of the offset is a little low, and the largest one is the most
    // exact.
    const readClockOffset = (): number => clock.now() - machineMs();
    const updateClockOffset = (): void => {
      const seen = readClockOffset();
      // The offset only increases, because host time never goes back.
      if (seen > ahead[0]!) ahead[0] = seen;
    };
    ahead[0] = readClockOffset();
    for (const until = machineMs() + 3; machineMs() < until;) updateClockOffset();
    // Creates the bus credentials. Entry 0 is the root's, and entry `host + 1` is that of a host.
    const members = admitAll(hosts, crypto, clock.now());
    mkdirSync(socketHome(), { recursive: true, mode: 0o700 });
    const path = join(socketHome(), `mesh-${process.pid}-${(opened += 1)}.sock`);
    const bus = new SocketHub({
      identity: createSocketIdentity(members[0]!, crypto),
      path,
      now: () => clock.now(),
      onUndelivered: ({ type }, { reason, detail }) => supervisor.#undelivered({ type, reason, detail, count: 1 }),
    });
    await bus.listen();
    const columns = agentColumns(classOf.length);
    const starts = Array.from({ length: hosts }, (_, host) => {
      for (const agent of agentsOn(host)) columns.alive[agent] = 1;
      const pulse = new Int32Array(new SharedArrayBuffer(4 * Object.keys(PULSE).length));
      return { index: host + 1, admitted: members[host + 1]!, socket: path, columns, pulse, classOf, work, ahead };
    });
    const supervisor = new AgentHosts(options, bus, starts, updateClockOffset);
    try {
      await Promise.all(supervisor.#hosts.map((state) => supervisor.#start(state)));
      return supervisor;
    } catch (error) {
      await supervisor.close();
      throw error;
    }
  }

  /** Kills agents: they stop answering and lose their state. */
  kill(agents: Uint32Array): void {
    const { alive, context, done } = this.columns;
    for (const agent of agents) alive[agent] = context[agent] = done[agent] = 0;
  }

  /**
   * Halts agents. They start and commit nothing from now on, and their work in progress is discarded. If one of their module
   * calls keeps running, its thread is terminated. Returns the agents with a running call; poll `goesOn` to see when a call has
   * ended.
   */
  halt(agents: Uint32Array): Uint32Array {
    for (const agent of agents) Atomics.store(this.columns.held, agent, 1);
    for (const { worker } of this.#hosts) worker?.postMessage({ do: 'halted' } satisfies ParentMessage);
    const busy = agents.filter((agent) => this.goesOn(agent));
    if (busy.length > 0) setTimeout(() => this.#terminateHalted(), HALT_GRACE_MS).unref();
    return busy;
  }

  release(agents: Uint32Array): void {
    for (const agent of agents) this.columns.held[agent] = 0;
  }

  /** Whether a module call of this agent is running. */
  goesOn(agent: number): boolean {
    return Atomics.load(this.columns.calls, agent) !== 0;
  }

  /** Like `goesOn`, but ignores abandoned calls, whose result is no longer awaited. */
  isBusy(agent: number): boolean {
    return Atomics.load(this.columns.calls, agent) > Atomics.load(this.columns.abandoned, agent);
  }

  /** Passes every answer that has been sent so far to `onAnswers`. */
  flushAnswers(): void {
    for (const { answers } of this.#hosts) {
      if (answers === null) continue;
      for (let next = receiveMessageOnPort(answers); next !== undefined; next = receiveMessageOnPort(answers)) {
        this.#options.onAnswers?.(next.message as AnswerBatch);
      }
    }
  }

  /**
   * Whether a thread is in the middle of committing, which lasts only briefly. Such a commit may include agents that were halted
   * after it began, but never those that were halted before.
   */
  get isCommitting(): boolean {
    return this.#hosts.some(({ start }) => Atomics.load(start.pulse, PULSE.committing) !== 0);
  }

  /** Injects a failure: the host's thread exits, or blocks its event loop for good. */
  fail(host: number, how: 'exit' | 'hang'): void {
    this.#hosts[host]?.worker?.postMessage({ do: 'fail', how } satisfies ParentMessage);
  }

  /** Returns the agents' work in progress, longest-running first. */
  async inHand(max: number): Promise<readonly WorkInProgress[]> {
    const answers = await this.#askAll({ do: 'in-hand', max });
    return answers
      .flatMap(({ inHand }) => inHand ?? [])
      .toSorted((a, b) => b.sinceMs - a.sinceMs)
      .slice(0, max);
  }

  /**
   * Measures throughput for benchmarks. The hosts send `count` individual messages from their agents, of the kinds in `mix`. The
   * messages are validated here, or handled by `actor` if it is given. A `perSecond` of 0 means as fast as possible.
   */
  async traffic(mix: Mix, count: number, perSecond: number, actor: TrafficActor | null): Promise<Traffic> {
    const hosts = this.#hosts.length;
    // A fresh address, so that late messages do not count for the next measurement.
    const to = `${meshAddress(0)}/traffic-${(this.#requestId += 1)}`;
    const withinMs = TRAFFIC_MS_MAX + (perSecond === 0 ? 0 : (1_000 * count) / perSecond);
    const sink = (this.#sink = new Sink(count, actor));
    this.bus.attach(to, (envelope, _pull, received = envelope) => {
      const isTaken = sink.take(received);
      if (!isTaken) setTimeout(() => this.bus.resume(to), FULL_INBOX_PAUSE_MS);
      return isTaken;
    });
    for (const { host, worker } of this.#hosts) {
      const hostCount = Math.floor(((host + 1) * count) / hosts) - Math.floor((host * count) / hosts);
      const order: ParentMessage = { do: 'traffic', mix, count: hostCount, perSecond: perSecond / hosts, to, withinMs };
      worker?.postMessage(order);
    }
    const late = new AbortController();
    await Promise.race([sink.all, after(withinMs, undefined, { signal: late.signal }).catch(() => {})]);
    late.abort();
    this.bus.detach(to);
    this.#sink = null;
    return sink.traffic;
  }

  async figures(): Promise<readonly HostFigures[]> {
    return (await this.#askAll({ do: 'figures' })).flatMap(({ figures }) => figures ?? []);
  }

  async close(): Promise<void> {
    this.#isClosing = true;
    clearInterval(this.#checkTimer);
    const exits = this.#hosts.map(async ({ worker, again }) => {
      if (again !== null) clearTimeout(again);
      if (worker === null) return;
      const exited = once(worker, 'exit');
      worker.postMessage({ do: 'close' } satisfies ParentMessage);
      const late = setTimeout(() => void worker.terminate(), ANSWER_MS_MAX); // a hung thread never reads the message
      await exited;
      clearTimeout(late);
    });
    await Promise.all(exits);
    await this.bus.close();
  }

  /** Starts a thread for a host. Resolves when it is on the bus, and rejects if it exits before that. */
  #start(state: HostState): Promise<void> {
    state.incarnation += 1;
    state.start.pulse.fill(0);
    const { port1, port2 } = new MessageChannel();
    port1.on('message', (batch: AnswerBatch) => this.#options.onAnswers?.(batch));
    const workerData: HostStart = {
      ...state.start,
      agents: this.#options.agentsOn(state.host),
      incarnation: state.incarnation,
      answers: port2,
      poison: this.#poison,
    };
    const worker = new Worker(new URL(`./host-thread${extname(import.meta.url)}`, import.meta.url), {
      workerData,
      transferList: [port2],
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_MB },
      ...threadFlags(),
    });
    state.worker = worker;
    state.answers = port1;
    state.suspects = [];
    state.startedAt = performance.now();
    state.beats = 0;
    state.halted = '';
    let errorText = '';
    worker.on('error', (error) => (errorText = error instanceof Error ? error.message : String(error))); // an `exit` event follows
    return new Promise((resolve, reject) => {
      worker.on('message', (answer: HostThreadMessage) => {
        if (typeof answer !== 'object' || answer === null) return; // a module can post to this port too
        if ('ready' in answer) {
          this.module = answer.ready;
          state.isUp = true;
          state.beatAt = performance.now();
          return resolve();
        }
        if ('undelivered' in answer) {
          answer.undelivered.forEach((each) => this.#undelivered(each));
        } else if ('fault' in answer) {
          this.#poison.add(poisonKey(answer.fault.agent, answer.fault.textHash));
          this.#options.onFault?.(answer.fault);
        } else {
          state.waiting.get(answer.ask)?.(answer);
        }
      });
      worker.once('exit', (code) => {
        const { isUp, beatAt, incarnation } = state;
        state.worker = null;
        state.isUp = false;
        state.start.pulse[PULSE.committing] = 0;
        for (const agent of this.#options.agentsOn(state.host)) this.columns.calls[agent] = this.columns.abandoned[agent] = 0;
        for (const answer of state.waiting.values()) answer(null);
        const hung = isUp && performance.now() - beatAt > HUNG_MS;
        const cause = state.halted || errorText;
        const why =
          cause !== ''
            ? cause
            : hung
              ? `its event loop was blocked for ${HUNG_MS / 1_000} s`
              : `its thread exited with code ${code}`;
        if (!isUp) reject(new Error(why));
        // Restart the thread, unless its very first start failed. In that case `open` rejects.
        if (!this.#isClosing && (isUp || incarnation > 1)) this.#onThreadExit(state, why, hung && errorText === '');
      });
    });
  }

  #undelivered(undelivered: Undelivered): void {
    this.#options.onUndelivered(undelivered);
    this.#sink?.refuse(undelivered);
  }

  /** Reports a thread's exit along with the agent that caused it, if that is known, and schedules the restart. */
  #onThreadExit(state: HostState, why: string, wasBlocked: boolean): void {
    // For a blocked thread, blame the agent that was sampled most often. For a crash, blame the one whose code ran last.
    const found = wasBlocked ? findCulprit(state.suspects) : readSuspect(state.start.pulse);
    const culprit = state.halted === '' ? found : null; // a halt is not the agent's fault
    if (culprit !== null) this.#poison.add(poisonKey(culprit.agent, culprit.textHash));
    state.deaths = performance.now() - state.startedAt > STABLE_RUN_MS ? 1 : state.deaths + 1;
    this.#options.onEnded({ host: state.host, why, agent: culprit?.agent ?? null });
    const wait = state.deaths === 1 ? 0 : backoffMs(state.deaths - 2, RESTART_MS, RESTART_MS_MAX);
    state.again = setTimeout(() => {
      state.again = null;
      this.#start(state).catch(() => {}); // the exit handler has already reported it
    }, wait);
  }

  /** Terminates the threads in which a halted agent's module call is still running. */
  #terminateHalted(): void {
    for (const state of this.#hosts) {
      const agent = this.#options.agentsOn(state.host).find((each) => this.columns.held[each] !== 0 && this.goesOn(each));
      if (agent === undefined) continue;
      state.halted = `terminated by a halt: the module of agent/${agent} did not stop`;
      void state.worker?.terminate();
    }
  }

  /** Terminates threads whose event loop is blocked. If this check itself runs late, that delay is not counted against them. */
  #terminateHung(): void {
    const now = performance.now();
    const late = Math.max(0, now - this.#checkedAt - 2 * CHECK_MS);
    this.#checkedAt = now;
    for (const state of this.#hosts) {
      const beats = Atomics.load(state.start.pulse, PULSE.beats);
      if (beats !== state.beats) {
        state.beats = beats;
        state.beatAt = now;
        state.suspects = [];
      } else {
        state.beatAt += late;
      }
      if (state.isUp && now - state.beatAt > SUSPECT_MS) state.suspects.push(readSuspect(state.start.pulse));
      if (state.isUp && now - state.beatAt > HUNG_MS) void state.worker?.terminate();
    }
  }

  /** Sends a query to every host. Hosts that are hung or down are missing from the result. */
  async #askAll(order: Distributed<Extract<ParentMessage, { readonly ask: number }>>): Promise<readonly HostReply[]> {
    const asked = this.#hosts.flatMap(({ worker, waiting }) => {
      if (worker === null) return [];
      const ask = (this.#requestId += 1);
      const answered = new Promise<HostReply | null>((resolve) => {
        const timer = setTimeout(() => waiting.get(ask)?.(null), ANSWER_MS_MAX);
        waiting.set(ask, (answer) => {
          clearTimeout(timer);
          waiting.delete(ask);
          resolve(answer);
        });
      });
      worker.postMessage({ ...order, ask });
      return [answered];
    });
    return (await Promise.all(asked)).filter((answer) => answer !== null);
  }
}

/** The number of meshes opened in this process, which makes each socket path unique. */
let opened = 0;

/**
 * Supervises the hosts of a numbered mesh: one worker thread per host, each running many agents, and the hub of the bus that
 * connects them to the root. It starts and stops the threads, and can inject failures. A thread that dies or hangs is reported
 * through `onEnded` and restarted under its next incarnation number. Its agents' state is in shared memory, which outlives it.
 *
 * Each host also has a "gate", a second thread that commits its prepared agents at an operation's target time.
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
import type { HostFigures, HostStart, LocalAnswer, LocalOrder } from './host-thread.ts';
import type { AnswerBatch } from './answers.ts';
import { culpritOf, poisonKey, PULSE, type Suspect, suspectIn } from './blame.ts';
import type { AgentFault, InHand } from './module-calls.ts';
import { admitAll, identityOf, meshAddress } from './membership.ts';
import { type Mix, type TrafficRoom, Sink, type Traffic, type Undelivered } from './traffic.ts';
import type { ModuleShape, WorkName } from './work.ts';

/** The interval for following clock adjustments and checking for hung threads. */
const LOOK_MS = 250;
/**
 * A thread is hung after five missed heartbeats. Its agents count as lost after three, and a loop blocked this long rarely
 * recovers.
 */
const HUNG_MS = 5_000;
/** After this long without a heartbeat, the running agent is sampled to find the cause. */
const SUSPECT_MS = 2_000;
/** How long a halted agent's module has to stop before its thread is terminated. It keeps the whole halt under a second. */
const HALTED_MS = 500;
/** The backoff for restarting a thread that keeps dying. The first restart is immediate. */
const AGAIN_MS = 500;
const AGAIN_MS_MAX = 30_000;
/** A thread that ran this long did not fail at start-up, so its backoff is reset. */
const STEADY_MS = 60_000;
const ANSWER_MS_MAX = 5_000;
/** The timeout of a traffic measurement, in addition to its planned duration. */
const TRAFFIC_MS_MAX = 30_000;
/** The size of a thread's young generation. With a larger one, V8 collects less often and pauses for many milliseconds. */
const YOUNG_MB = 24;
/** The pause before delivery resumes to an actor whose inbox is full. It has enough work to do meanwhile. */
const FULL_MS = 1;

export interface AgentHostsOptions {
  /** Returns the current agent numbers of a host. */
  readonly agentsOn: (host: number) => Uint32Array;
  readonly hosts: number;
  /** Each agent's class, in shared memory and sized for the largest that the mesh may grow. */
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
type Answer = Extract<LocalAnswer, { readonly ask: number }>;

/** The supervision state of one host, across restarts of its thread. */
interface Line {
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
  beats: number;
  beatAt: number;
  again: NodeJS.Timeout | null;
  readonly waiting: Map<number, (answer: Answer | null) => void>;
  /** The reason if the thread was terminated for a halt, otherwise ''. */
  halted: string;
}

export class AgentHosts {
  readonly bus: SocketHub;
  readonly columns: AgentColumns;
  /** What the module exports; null for synthetic agents. */
  module: ModuleShape | null = null;
  readonly #poison = new Set<string>();
  readonly #options: AgentHostsOptions;
  readonly #lines: readonly Line[];
  readonly #looking: NodeJS.Timeout;
  #lookedAt = performance.now();
  #asked = 0;
  /** The receiver of the traffic measurement in progress. */
  #sink: Sink | null = null;
  #isClosing = false;

  private constructor(options: AgentHostsOptions, bus: SocketHub, starts: readonly Line['start'][], settle: () => void) {
    this.#options = options;
    this.bus = bus;
    this.columns = starts[0]!.columns;
    this.#lines = starts.map((start, host) => ({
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
    this.#looking = setInterval(() => {
      settle();
      this.#lookForHung();
    }, LOOK_MS);
    this.#looking.unref();
  }

  /** Resolves when every host is on the bus and its gate thread is running. */
  static async open(options: AgentHostsOptions): Promise<AgentHosts> {
    const { hosts, agentsOn, classOf, work } = options;
    const { crypto } = await openCrypto();
    const clock = embeddedClock();
    const ahead = new Float64Array(new SharedArrayBuffer(8));
    // `ahead` is host time minus machine time. Host time has whole milliseconds, so the maximum of many readings is the most
    // exact.
    const read = (): number => clock.now() - machineMs();
    const settle = (): void => {
      const seen = read();
      // It only increases, because host time never goes back.
      if (seen > ahead[0]!) ahead[0] = seen;
    };
    ahead[0] = read();
    for (const until = machineMs() + 3; machineMs() < until;) settle();
    const members = admitAll(hosts, crypto, clock.now());
    mkdirSync(socketHome(), { recursive: true, mode: 0o700 });
    const path = join(socketHome(), `mesh-${process.pid}-${(opened += 1)}.sock`);
    const bus = new SocketHub({
      identity: identityOf(members[0]!, crypto),
      path,
      now: () => clock.now(),
      onUndelivered: ({ type }, { reason, detail }) => all.#undelivered({ type, reason, detail, count: 1 }),
    });
    await bus.listen();
    const columns = agentColumns(classOf.length);
    const starts = Array.from({ length: hosts }, (_, host) => {
      for (const agent of agentsOn(host)) columns.alive[agent] = 1;
      const pulse = new Int32Array(new SharedArrayBuffer(4 * Object.keys(PULSE).length));
      return { index: host + 1, admitted: members[host + 1]!, socket: path, columns, pulse, classOf, work, ahead };
    });
    const all = new AgentHosts(options, bus, starts, settle);
    try {
      await Promise.all(all.#lines.map((line) => all.#start(line)));
      return all;
    } catch (error) {
      await all.close();
      throw error;
    }
  }

  /** Kills agents: they stop answering and lose their state. */
  kill(agents: Uint32Array): void {
    const { alive, context, done } = this.columns;
    for (const agent of agents) alive[agent] = context[agent] = done[agent] = 0;
  }

  /**
   * Halts agents. They start and commit nothing from now on, their work in progress is discarded, and a thread in which one of
   * their module calls keeps running is terminated. Returns the agents with a running call; poll `goesOn` to see when it has
   * ended.
   */
  halt(agents: Uint32Array): Uint32Array {
    for (const agent of agents) Atomics.store(this.columns.held, agent, 1);
    for (const { worker } of this.#lines) worker?.postMessage({ do: 'halted' } satisfies LocalOrder);
    const busy = agents.filter((agent) => this.goesOn(agent));
    if (busy.length > 0) setTimeout(() => this.#endHalted(), HALTED_MS).unref();
    return busy;
  }

  release(agents: Uint32Array): void {
    for (const agent of agents) this.columns.held[agent] = 0;
  }

  /** Whether a module call of this agent is running. */
  goesOn(agent: number): boolean {
    return Atomics.load(this.columns.calls, agent) !== 0;
  }

  /** Like `goesOn`, without the calls that outlived their time limit. */
  isBusy(agent: number): boolean {
    return Atomics.load(this.columns.calls, agent) > Atomics.load(this.columns.abandoned, agent);
  }

  /** Passes every answer that has been sent so far to `onAnswers`. */
  flushAnswers(): void {
    for (const { answers } of this.#lines) {
      if (answers === null) continue;
      for (let next = receiveMessageOnPort(answers); next !== undefined; next = receiveMessageOnPort(answers))
        this.#options.onAnswers?.(next.message as AnswerBatch);
    }
  }

  /**
   * Whether a commit that has not seen the latest halt may be in progress. This is brief, and never involves an agent halted
   * earlier.
   */
  get isCommitting(): boolean {
    return this.#lines.some(({ start }) => Atomics.load(start.pulse, PULSE.committing) !== 0);
  }

  /** Injects a failure: the host's thread exits, or blocks its event loop for good. */
  fail(host: number, how: 'exit' | 'hang'): void {
    this.#lines[host]?.worker?.postMessage({ do: 'fail', how } satisfies LocalOrder);
  }

  /** Returns the agents' work in progress, longest-running first. */
  async inHand(max: number): Promise<readonly InHand[]> {
    const answers = await this.#askAll({ do: 'in-hand', max });
    return answers
      .flatMap(({ inHand }) => inHand ?? [])
      .toSorted((a, b) => b.sinceMs - a.sinceMs)
      .slice(0, max);
  }

  /**
   * Measures throughput. The hosts send `count` single messages from their agents, which are checked here or handled by the given
   * actor. A `perSecond` of 0 means as fast as possible.
   */
  async traffic(mix: Mix, count: number, perSecond: number, room: TrafficRoom | null): Promise<Traffic> {
    const hosts = this.#lines.length;
    // A fresh address, so that late messages do not count for the next measurement.
    const to = `${meshAddress(0)}/traffic-${(this.#asked += 1)}`;
    const withinMs = TRAFFIC_MS_MAX + (perSecond === 0 ? 0 : (1_000 * count) / perSecond);
    const sink = (this.#sink = new Sink(count, room));
    this.bus.attach(to, (envelope, _pull, received = envelope) => {
      const isTaken = sink.take(received);
      if (!isTaken) setTimeout(() => this.bus.resume(to), FULL_MS);
      return isTaken;
    });
    for (const { host, worker } of this.#lines) {
      const own = Math.floor(((host + 1) * count) / hosts) - Math.floor((host * count) / hosts);
      const order: LocalOrder = { do: 'traffic', mix, count: own, perSecond: perSecond / hosts, to, withinMs };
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
    clearInterval(this.#looking);
    const gone = this.#lines.map(async ({ worker, again }) => {
      if (again !== null) clearTimeout(again);
      if (worker === null) return;
      const exited = once(worker, 'exit');
      worker.postMessage({ do: 'close' } satisfies LocalOrder);
      const late = setTimeout(() => void worker.terminate(), ANSWER_MS_MAX); // a hung thread never reads the message
      await exited;
      clearTimeout(late);
    });
    await Promise.all(gone);
    await this.bus.close();
  }

  /** Starts a thread for a host. Resolves when it is on the bus, and rejects if it exits before that. */
  #start(line: Line): Promise<void> {
    line.incarnation += 1;
    line.start.pulse.fill(0);
    const { port1, port2 } = new MessageChannel();
    port1.on('message', (batch: AnswerBatch) => this.#options.onAnswers?.(batch));
    const workerData: HostStart = {
      ...line.start,
      agents: this.#options.agentsOn(line.host),
      incarnation: line.incarnation,
      answers: port2,
      poison: this.#poison,
    };
    const worker = new Worker(new URL(`./host-thread${extname(import.meta.url)}`, import.meta.url), {
      workerData,
      transferList: [port2],
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_MB },
      ...threadFlags(),
    });
    line.worker = worker;
    line.answers = port1;
    line.suspects = [];
    line.startedAt = performance.now();
    line.beats = 0;
    line.halted = '';
    let said = '';
    worker.on('error', (error) => (said = error instanceof Error ? error.message : String(error))); // an `exit` event follows
    return new Promise((resolve, reject) => {
      worker.on('message', (answer: LocalAnswer) => {
        if (typeof answer !== 'object' || answer === null) return; // a module can post to this port too
        if ('ready' in answer) {
          this.module = answer.ready;
          [line.isUp, line.beatAt] = [true, performance.now()];
          return resolve();
        }
        if ('undelivered' in answer) answer.undelivered.forEach((each) => this.#undelivered(each));
        else if ('fault' in answer) {
          this.#poison.add(poisonKey(answer.fault.agent, answer.fault.textHash));
          this.#options.onFault?.(answer.fault);
        } else line.waiting.get(answer.ask)?.(answer);
      });
      worker.once('exit', (code) => {
        const { isUp, beatAt, incarnation } = line;
        [line.worker, line.isUp, line.start.pulse[PULSE.committing]] = [null, false, 0];
        for (const agent of this.#options.agentsOn(line.host)) this.columns.calls[agent] = this.columns.abandoned[agent] = 0;
        for (const answer of line.waiting.values()) answer(null);
        const hung = isUp && performance.now() - beatAt > HUNG_MS;
        const cause = line.halted || said;
        const why =
          cause !== ''
            ? cause
            : hung
              ? `its event loop was blocked for ${HUNG_MS / 1_000} s`
              : `its thread exited with code ${code}`;
        if (!isUp) reject(new Error(why));
        if (!this.#isClosing && (isUp || incarnation > 1)) this.#ended(line, why, hung && said === '');
      });
    });
  }

  #undelivered(undelivered: Undelivered): void {
    this.#options.onUndelivered(undelivered);
    this.#sink?.refuse(undelivered);
  }

  #ended(line: Line, why: string, wasBlocked: boolean): void {
    const found = wasBlocked ? culpritOf(line.suspects) : suspectIn(line.start.pulse);
    const culprit = line.halted === '' ? found : null; // a halt is not the agent's fault
    if (culprit !== null) this.#poison.add(poisonKey(culprit.agent, culprit.textHash));
    line.deaths = performance.now() - line.startedAt > STEADY_MS ? 1 : line.deaths + 1;
    this.#options.onEnded({ host: line.host, why, agent: culprit?.agent ?? null });
    const wait = line.deaths === 1 ? 0 : backoffMs(line.deaths - 2, AGAIN_MS, AGAIN_MS_MAX);
    line.again = setTimeout(() => {
      line.again = null;
      this.#start(line).catch(() => {}); // the exit handler has already reported it
    }, wait);
  }

  #endHalted(): void {
    for (const line of this.#lines) {
      const agent = this.#options.agentsOn(line.host).find((each) => this.columns.held[each] !== 0 && this.goesOn(each));
      if (agent === undefined) continue;
      line.halted = `terminated by a halt: the module of agent/${agent} did not stop`;
      void line.worker?.terminate();
    }
  }

  /** Terminates threads whose event loop is blocked. If this check itself runs late, that delay is not counted against them. */
  #lookForHung(): void {
    const now = performance.now();
    const late = Math.max(0, now - this.#lookedAt - 2 * LOOK_MS);
    this.#lookedAt = now;
    for (const line of this.#lines) {
      const beats = Atomics.load(line.start.pulse, PULSE.beats);
      if (beats !== line.beats) [line.beats, line.beatAt, line.suspects] = [beats, now, []];
      else line.beatAt += late;
      if (line.isUp && now - line.beatAt > SUSPECT_MS) line.suspects.push(suspectIn(line.start.pulse));
      if (line.isUp && now - line.beatAt > HUNG_MS) void line.worker?.terminate();
    }
  }

  /** Sends a query to every host. Hosts that are hung or down are missing from the result. */
  async #askAll(order: Distributed<Extract<LocalOrder, { readonly ask: number }>>): Promise<readonly Answer[]> {
    const asked = this.#lines.flatMap(({ worker, waiting }) => {
      if (worker === null) return [];
      const ask = (this.#asked += 1);
      const answered = new Promise<Answer | null>((resolve) => {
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

let opened = 0;

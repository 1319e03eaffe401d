/**
 * Synthetic traffic for mesh benchmarks: the individual messages that agents on separate machines would send. A local mesh has no
 * such traffic, because each host batches the reports of its agents. This file defines the message mixes, and the `Sink` that
 * counts what arrives.
 */
import { mesh } from '../../../core/contracts/index.ts';
import type { Contract, Envelope, Refusal } from '../../../core/protocol/index.ts';

interface Kind {
  readonly contract: Contract;
  /** Builds a message's data from its sequence number, the agent's number and the host time in milliseconds. */
  readonly data: (number: number, agent: number, now: number) => unknown;
}

const agentAddress = (agent: number): string => `agent:mesh/${agent}`;
/** Lets the compiler check a message builder against its contract. */
function kind<T>(contract: Contract<T>, data: (number: number, agent: number, now: number) => T): Kind {
  return { contract, data };
}

const answer = kind(mesh.AcknowledgeEvent, (number, agent, now) => ({
  message_id: `m${number}`,
  agent_id: agentAddress(agent),
  trinary_state: 1 as const,
  actual_arrival_time: now,
  processing_time_ms: 1,
}));

const task = kind(mesh.CoordinateIntent, (number, agent, now) => ({
  message_id: `m${number}`,
  target_arrival_time: now + 500,
  compensation: [{ agent_id: agentAddress(agent), lead_time_ms: 120, expected_processing_ms: 90, confidence: 970 }],
  verb: 'act' as const,
  payload: { text: 'market closed early today' },
}));

const heartbeat = kind(mesh.HeartbeatState, (_, agent, now) => ({
  agent_id: agentAddress(agent),
  timestamp: now,
  impedance: {
    agent_class: 'A' as const,
    sector_id: `sector/${agent % 100}`,
    cluster_id: `cluster/${agent % 1_000}`,
    current_latency_ms: 12,
    current_processing_ms: 90,
    current_queue_depth: 0,
    impedance_score: 170,
    reliability_score: 999,
    drift_coefficient: 120,
    operational_state: 'active' as const,
    current_context_hash: '0'.repeat(64),
    capabilities: ['routing', 'monitoring'],
  },
}));

/** A report that summarizes one cluster. `leads` has its 30 agents' lead times, as a small histogram for each agent class. */
const summary = kind(mesh.RegionStateReport, (number, agent, now) => ({
  coordinator: agent,
  sequence: number,
  at: now,
  pulse_at: now,
  pulse_heard: now,
  sectors: [agent % 100],
  active: [30],
  degraded: [0],
  offline: [0],
  quarantined: [0],
  impedance_ms: [170],
  open_sectors: [],
  open_clusters: [],
  anomalies: 0,
  unstable: 0,
  leads: [[80, 12, 81, 9, 84, 3], [96, 4], [99, 2], [], [], []],
  conflicts_hour: 0,
  best: [{ capability: 'routing', agent, score: 170 }],
}));

/** The name of a combination of message kinds; see `MIXES`. */
export type Mix = 'answers' | 'steady' | 'burst';
const MIXES: Readonly<Record<Mix, readonly (readonly [Kind, share: number])[]>> = {
  answers: [[answer, 1]],
  /**
   * One second of traffic from 30,000 agents: a heartbeat from each every 5 s, ten tasks per cluster and one per sector, and a
   * summary of each cluster and sector every 5 s.
   */
  steady: [
    [heartbeat, 6_000],
    [task, 10_100],
    [summary, 220],
  ],
  /** Every agent gets a task, answers it, and sends a heartbeat. */
  burst: [
    [task, 1],
    [answer, 1],
    [heartbeat, 1],
  ],
};

/** Yields the message kinds of a mix endlessly, evenly interleaved by their shares (smooth weighted round-robin). */
export function* interleaveKinds(mix: Mix): Generator<Kind, never> {
  const kinds = MIXES[mix];
  const totalShare = kinds.reduce((sum, [, share]) => sum + share, 0);
  const credit = kinds.map(() => 0);
  for (;;) {
    for (const [i, [, share]] of kinds.entries()) credit[i]! += share;
    const next = credit.indexOf(Math.max(...credit));
    credit[next]! -= totalShare;
    yield kinds[next]![0];
  }
}

/** A count of undeliverable messages with the same type and reason. `detail` comes from the first such message. */
export interface Undelivered extends Refusal {
  readonly type: string;
  readonly count: number;
}

/** Adds `next` to the count for its type and reason. */
export function countUndelivered(all: Map<string, Undelivered>, next: Undelivered): void {
  const key = `${next.type} ${next.reason}`;
  const known = all.get(key);
  all.set(key, known === undefined ? next : { ...known, count: known.count + next.count });
}

/**
 * The result of a measurement. `taken` counts the accepted messages. A message in neither `taken` nor `refused` did not arrive in
 * time.
 */
export interface Traffic {
  readonly taken: number;
  readonly perSecond: number;
  readonly refused: readonly Undelivered[];
}

/** Delivers a message to an actor. Returns a rejection if it was not accepted; otherwise `done` is called with the outcome. */
export type TrafficActor = (envelope: Envelope, done: (refusal: Refusal | null) => void) => Refusal | null;
const AGENT_MESSAGE_TYPES = new Set([heartbeat, answer].map(({ contract }) => contract.type));

/**
 * Receives benchmark messages. If an actor is given, heartbeats and answers are delivered to it, and count only once it has
 * handled them. All other messages are just validated against their contract. `all` resolves when `count` messages have been
 * accepted or rejected.
 */
export class Sink {
  readonly all: Promise<void>;
  #done: () => void = () => {};
  readonly #refused = new Map<string, Undelivered>();
  readonly #contracts = new Map([answer, task, heartbeat, summary].map(({ contract }) => [contract.type, contract]));
  readonly #actor: TrafficActor | null;
  #accepted = 0;
  #remaining: number;
  #beganMs = 0;
  #lastMs = 0;

  constructor(count: number, actor: TrafficActor | null = null) {
    this.#remaining = count;
    this.#actor = actor;
    this.all = new Promise((resolve) => (this.#done = resolve));
  }

  /** Receives one message. Returns false if the actor's inbox is full, in which case the message must be delivered again. */
  take(envelope: Envelope): boolean {
    this.#beganMs ||= performance.now();
    const { type } = envelope;
    if (this.#actor === null || !AGENT_MESSAGE_TYPES.has(type)) {
      this.#check(envelope);
      return true;
    }
    const refusal = this.#actor(envelope, (laterRefusal) =>
      laterRefusal === null ? this.#countAccepted() : this.refuse({ type, ...laterRefusal, count: 1 }),
    );
    if (refusal?.reason === 'overloaded') return false;
    if (refusal !== null) this.refuse({ type, ...refusal, count: 1 });
    return true;
  }

  #check({ type, data }: Envelope): void {
    const contract = this.#contracts.get(type);
    if (contract?.check(data) !== true) {
      const detail = contract?.explain(data).join(', ') ?? 'nobody here knows it';
      return this.refuse({ type, reason: 'invalid', detail, count: 1 });
    }
    this.#countAccepted();
  }

  #countAccepted(): void {
    this.#accepted += 1;
    this.#settle(1);
  }

  refuse(undelivered: Undelivered): void {
    countUndelivered(this.#refused, undelivered);
    this.#settle(undelivered.count);
  }

  get traffic(): Traffic {
    const tookMs = Math.max(1, this.#lastMs - this.#beganMs);
    return { taken: this.#accepted, perSecond: (1_000 * this.#accepted) / tookMs, refused: [...this.#refused.values()] };
  }

  #settle(messages: number): void {
    this.#lastMs = performance.now();
    this.#remaining -= messages;
    if (this.#remaining <= 0) this.#done();
  }
}

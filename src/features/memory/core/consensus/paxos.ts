/**
 * Single-decree Paxos (Lamport, "Paxos Made Simple", 2001). Each replica is proposer, acceptor and
 * learner. It tolerates crashes and an unreliable network, but not a member that is malicious or
 * loses its saved state.
 */
import type { memoryConsensus } from '../../../../core/contracts/index.ts';
import type { Millis } from '../../../../core/kernel/index.ts';
import type { Environment, Instance } from './instance.ts';

type Accepted = memoryConsensus.Accepted;
type Message = memoryConsensus.PaxosMessage;

const RETRY_MS: Millis = 250;
const RETRY_MS_MAX: Millis = 2000;

export interface PaxosState {
  /**
   * The highest ballot promised, or 0 for none. A ballot is `round * size + member index`, with
   * rounds from 1.
   */
  readonly promised: number;
  readonly accepted: Accepted | null;
  readonly decided: string | null;
}

/**
 * The ballot that this replica leads. It is not saved: after a restart the replica takes a higher
 * one.
 */
interface Attempt {
  readonly ballot: number;
  readonly promises: Map<number, Accepted | null>;
  readonly accepts: Set<number>;
  /** Set when phase 2 begins. */
  value: string | null;
}

export class Paxos implements Instance<Message> {
  deadline: Millis | null = null;
  readonly #environment: Environment<PaxosState, Message>;
  #state: PaxosState;
  #candidate: string | null = null;
  #attempt: Attempt | null = null;
  #attempts = 0;
  #highestSeen = 0;

  constructor(environment: Environment<PaxosState, Message>, saved: PaxosState | null) {
    this.#environment = environment;
    this.#state = saved ?? { promised: 0, accepted: null, decided: null };
  }

  get decided(): string | null {
    return this.#state.decided;
  }

  /**
   * Proposes a value. If the value originated on another replica (`isOwn` is false), this replica
   * waits before it starts a ballot, so that the original proposer usually finishes without
   * competition.
   */
  propose(value: string, isOwn: boolean, now: Millis): void {
    if (this.decided !== null || this.#candidate !== null) return;
    this.#candidate = value;
    if (isOwn) this.#begin(now);
    else this.deadline = now + RETRY_MS + this.#backoff();
  }

  tick(now: Millis): void {
    if (this.deadline !== null && now >= this.deadline) this.#begin(now);
  }

  announce(to: number): void {
    if (this.decided !== null) this.#send(to, { type: 'decided', value: this.decided });
  }

  receive(from: number, message: Message): void {
    if (this.decided !== null) {
      if (message.type === 'prepare' || message.type === 'accept') this.announce(from);
    } else if (message.type === 'prepare') {
      this.#onPrepare(from, message.ballot);
    } else if (message.type === 'promise') {
      this.#onPromise(from, message.ballot, message.accepted);
    } else if (message.type === 'accept') {
      this.#onAccept(from, message.ballot, message.value);
    } else if (message.type === 'accepted') {
      this.#onAccepted(from, message.ballot);
    } else if (message.type === 'rejected') {
      this.#highestSeen = Math.max(this.#highestSeen, message.ballot);
    } else {
      this.#decide(message.value);
    }
  }

  /**
   * Starts phase 1 with a new ballot. The replica's promise to itself saves the ballot, so it never
   * leads the same one twice.
   */
  #begin(now: Millis): void {
    const { size, self } = this.#environment;
    const round = Math.floor(Math.max(this.#state.promised, this.#highestSeen) / size) + 1;
    const ballot = round * size + self;
    this.#attempt = { ballot, promises: new Map(), accepts: new Set(), value: null };
    this.deadline = now + this.#backoff();
    this.#attempts += 1;
    this.#broadcast({ type: 'prepare', ballot });
  }

  #onPrepare(from: number, ballot: number): void {
    const { promised, accepted } = this.#state;
    if (ballot < promised) return this.#send(from, { type: 'rejected', ballot: promised });
    this.#save({ ...this.#state, promised: ballot });
    this.#send(from, { type: 'promise', ballot, accepted });
  }

  #onPromise(from: number, ballot: number, accepted: Accepted | null): void {
    const attempt = this.#attempt;
    if (attempt?.ballot !== ballot || attempt.value !== null) return;
    if (attempt.promises.set(from, accepted).size < this.#environment.quorum) return;
    let latest: Accepted | null = null;
    for (const each of attempt.promises.values()) {
      if (each !== null && each.ballot > (latest?.ballot ?? 0)) latest = each;
    }
    attempt.value = latest?.value ?? this.#candidate!;
    this.#broadcast({ type: 'accept', ballot, value: attempt.value });
  }

  #onAccept(from: number, ballot: number, value: string): void {
    if (ballot < this.#state.promised) {
      return this.#send(from, { type: 'rejected', ballot: this.#state.promised });
    }
    this.#save({ promised: ballot, accepted: { ballot, value }, decided: null });
    this.#send(from, { type: 'accepted', ballot });
  }

  #onAccepted(from: number, ballot: number): void {
    const attempt = this.#attempt;
    if (attempt?.ballot !== ballot || attempt.value === null) return;
    if (attempt.accepts.add(from).size >= this.#environment.quorum) {
      this.#broadcast({ type: 'decided', value: attempt.value });
    }
  }

  #decide(value: string): void {
    this.#save({ promised: 0, accepted: null, decided: value });
    this.deadline = null;
    this.#attempt = null;
  }

  /**
   * Returns the retry delay. It is randomized, so that competing proposers stop preempting each
   * other.
   */
  #backoff(): Millis {
    const base = Math.min(RETRY_MS * (this.#attempts + 1), RETRY_MS_MAX);
    return base + this.#environment.random().below(base);
  }

  #save(state: PaxosState): void {
    this.#state = state;
    this.#environment.save(state);
  }

  #broadcast(message: Message): void {
    const { size, self } = this.#environment;
    for (let to = 0; to < size; to++) if (to !== self) this.#send(to, message);
    this.#send(self, message);
  }

  #send(to: number, message: Message): void {
    if (to === this.#environment.self) this.receive(to, message);
    else this.#environment.send(to, message);
  }
}

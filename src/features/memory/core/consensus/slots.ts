/**
 * Runs the consensus group's protocol for each slot (one single-value decision), stores its state,
 * and connects it to the host's messages and timers. Paxos and PBFT run in this process. For Raft,
 * the decision is delegated to the "engine": the coordination store in NATS JetStream.
 */
import { memory, memoryConsensus } from '../../../../core/contracts/index.ts';
import {
  base64,
  fromBase64,
  fromHex,
  type Json,
  type Millis,
  utf8,
} from '../../../../core/kernel/index.ts';
import type { ActivityOutcome } from '../../../../core/ports/index.ts';
import type { Crypto, KeyPair } from '../../../../core/protocol/index.ts';
import { coordinationActivity, type Turn } from '../actor-part.ts';
import { initialPrimary, type Group } from './group.ts';
import type { Environment, Instance } from './instance.ts';
import { Paxos, type PaxosState } from './paxos.ts';
import { Pbft, type PbftState } from './pbft.ts';

/** By slot: a `PaxosState`, a `PbftState`, or for Raft `{ decided }`. */
export const SLOT_TABLE = 'consensus-slot';
/** The prefix of a slot's timer and activity keys. */
export const SLOT_KEY = 'consensus/slot/';
// How many protocol instances are cached for slots in which this replica has not proposed. An
// evicted one is restored from its saved state.
const IDLE_MAX = 1024;
const VERIFIED_MAX = 4096;
const ENGINE_RETRY_MS: Millis = 500;

type Message = memoryConsensus.PaxosMessage | memoryConsensus.PbftMessage;

export class Slots {
  /** Why the last request to the Raft engine failed, or null if it succeeded. */
  engineProblem: string | null = null;
  readonly #group: Group;
  readonly #self: number;
  readonly #crypto: Crypto;
  readonly #keys: KeyPair;
  readonly #states: Map<string, Json> = new Map();
  readonly #instances: Map<string, Instance<Message>> = new Map();
  /**
   * The slots that this replica is trying to decide, each with the first value that this replica
   * proposed.
   */
  readonly #active: Map<string, string> = new Map();
  /** A cache of verified signatures. The same ones recur in every certificate of a view change. */
  readonly #verified: Set<string> = new Set();
  /** The current turn, for the callbacks that an instance makes. */
  #turn!: Turn;

  constructor(group: Group, self: number, primitives: Crypto, keys: KeyPair) {
    this.#group = group;
    this.#self = self;
    this.#crypto = primitives;
    this.#keys = keys;
  }

  get activeCount(): number {
    return this.#active.size;
  }

  isActive(slot: string): boolean {
    return this.#active.has(slot);
  }

  load(slot: string, state: Json): void {
    this.#states.set(slot, state);
  }

  decision(slot: string): string | null {
    const { decided = null } = (this.#states.get(slot) ?? {}) as Partial<PaxosState | PbftState>;
    return typeof decided === 'string' ? decided : (decided?.value ?? null);
  }

  propose(slot: string, value: string, isOwn: boolean, turn: Turn): void {
    if (this.decision(slot) !== null) return;
    const isFirst = !this.#active.has(slot);
    if (isFirst) this.#active.set(slot, value);
    if (this.#group.protocol !== 'raft') {
      this.#withInstance(slot, turn, (instance) => instance.propose(value, isOwn, turn.now));
    } else if (isFirst) {
      this.#askEngine(slot, value, turn);
    }
  }

  /**
   * Records a decision that was proved outside the protocol, by a quorum of signatures on the
   * winning memory. This does nothing for PBFT, where a replica needs the commit certificate in
   * order to pass the decision on to others.
   */
  learn(slot: string, value: string, { out }: Turn): void {
    if (this.#group.protocol === 'pbft') return;
    this.#save(slot, { promised: 0, accepted: null, decided: value } satisfies PaxosState, out);
    this.abandon(slot);
  }

  /** Stops trying to decide the slot. Its saved state is kept and used to answer other members. */
  abandon(slot: string): void {
    this.#active.delete(slot);
    this.#instances.delete(slot);
  }

  /** Asks for the slot's decision without proposing a value. */
  inquire(slot: string, turn: Turn): void {
    if (this.#group.protocol === 'raft') {
      if (!this.#active.has(slot)) this.#askEngine(slot, null, turn);
    } else {
      for (const to of this.#group.members.keys()) {
        if (to !== this.#self) this.#send(to, { slot }, turn);
      }
    }
  }

  /**
   * Handles a member's message. A message that has only a slot comes from `inquire`, and is
   * answered with the decision.
   */
  receive(from: number, { slot, ...messages }: memoryConsensus.ConsensusMessage, turn: Turn): void {
    const { protocol } = this.#group;
    if (protocol === 'raft' || from === this.#self) return;
    const message = messages[protocol];
    this.#withInstance(slot, turn, (instance) =>
      message === undefined ? instance.announce(from) : instance.receive(from, message, turn.now),
    );
  }

  timer(slot: string, turn: Turn): void {
    const value = this.#active.get(slot);
    if (value === undefined) return;
    if (this.#group.protocol === 'raft') this.#askEngine(slot, value, turn);
    else this.#withInstance(slot, turn, (instance) => instance.tick(turn.now));
  }

  outcome(slot: string, outcome: ActivityOutcome, { now, out }: Turn): void {
    if (this.decision(slot) !== null) return;
    if (outcome.status === 'done') {
      this.engineProblem = null;
    } else {
      this.engineProblem = outcome.status === 'refused' ? outcome.refusal.detail : outcome.detail;
    }
    if (outcome.status !== 'done' || typeof outcome.value !== 'string') {
      return out.timer(SLOT_KEY + slot, now + ENGINE_RETRY_MS);
    }
    this.#save(slot, { decided: outcome.value }, out);
    this.abandon(slot);
  }

  /**
   * Proposes a value to the Raft engine, or only reads if it is null. The first value committed
   * under a key is final.
   */
  #askEngine(slot: string, value: string | null, { now, out }: Turn): void {
    const key = `memory/consensus/${slot}`;
    out.perform(
      SLOT_KEY + slot,
      coordinationActivity(
        { key, value, isRead: value === null, replicasMin: this.#group.quorum },
        now,
      ),
    );
  }

  /**
   * Calls `use` with the slot's protocol instance, creating it if needed. Then sets its timer and
   * trims the cache of instances.
   */
  #withInstance(slot: string, turn: Turn, use: (instance: Instance<Message>) => void): void {
    this.#turn = turn;
    const instance = this.#instances.get(slot) ?? this.#create(slot);
    use(instance);
    if (this.#active.has(slot)) turn.out.timer(SLOT_KEY + slot, instance.deadline);
    if (instance.decided !== null) return this.abandon(slot);
    this.#instances.set(slot, instance);
    if (this.#instances.size <= this.#active.size + IDLE_MAX) return;
    this.#instances.delete([...this.#instances.keys()].find((each) => !this.#active.has(each))!);
  }

  #create(slot: string): Instance<Message> {
    const { protocol, members, quorum } = this.#group;
    const saved: unknown = this.#states.get(slot) ?? null;
    const environment: Environment<PaxosState | PbftState, Message> = {
      size: members.length,
      self: this.#self,
      quorum,
      random: () => this.#turn.ctx.random,
      save: (state) => this.#save(slot, state as unknown as Json, this.#turn.out),
      send: (to, message) => this.#send(to, { slot, [protocol]: message }, this.#turn),
    };
    if (protocol === 'paxos') return new Paxos(environment, saved as PaxosState | null);
    // Signatures include the slot id, which is a hash that also covers the group.
    const signedBytes = (text: string): Uint8Array => utf8(`skein memory pbft 1 ${slot} ${text}`);
    const sign = (text: string): string =>
      base64(this.#crypto.sign(this.#keys.secretKey, signedBytes(text)));
    const verify = (member: number, text: string, signature: string): boolean => {
      const name = `${slot} ${member} ${signature} ${text}`;
      if (this.#verified.has(name)) return true;
      const key = members[member]?.key;
      const bytes = fromBase64(signature);
      if (
        key === undefined ||
        bytes === null ||
        !this.#crypto.verify(fromHex(key)!, signedBytes(text), bytes)
      ) {
        return false;
      }
      if (this.#verified.size >= VERIFIED_MAX) this.#verified.clear();
      this.#verified.add(name);
      return true;
    };
    return new Pbft(
      { ...environment, firstPrimary: initialPrimary(this.#group, slot), sign, verify },
      saved as PbftState | null,
    );
  }

  #save(slot: string, state: Json, out: Turn['out']): void {
    this.#states.set(slot, state);
    out.put(SLOT_TABLE, slot, state);
  }

  #send(to: number, message: Omit<memoryConsensus.ConsensusMessage, 'group'>, { out }: Turn): void {
    const { id, members } = this.#group;
    const data = { group: id, ...message };
    out.send({
      contract: memoryConsensus.ConsensusEvent,
      data,
      audience: members[to]!.host,
      subject: memory.MEMORY_ACTOR,
    });
  }
}

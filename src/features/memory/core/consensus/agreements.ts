/**
 * Certifies memories of the `universal` scope in a consensus group. Every such memory is a proposal
 * for a slot, which is one instance of Raft, Paxos or PBFT. A slot decides on the value
 * `<memory id> <statement>`, where the statement is a hash of the memory's content. Each member
 * then signs that statement. Once the memory has a quorum of signatures, every replica that
 * receives it treats it as agreed.
 *
 * A `question` is the subject and relation of a fact. The decisions on one question form a chain:
 * the first slot decides the first memory, and each later slot decides which memory replaces the
 * previous winner.
 */
import { type memory, memoryConsensus } from '../../../../core/contracts/index.ts';
import { equalBytes, fromHex, hex, type Millis } from '../../../../core/kernel/index.ts';
import type { Effects, ActivityOutcome, StoredRecord } from '../../../../core/ports/index.ts';
import type { Crypto, KeyPair } from '../../../../core/protocol/index.ts';
import { baseScopeName } from '../sharing/access.ts';
import type { EntryScope, EntryChanges } from '../entries/entry-scope.ts';
import {
  type MessageHandler,
  type MessageTurn,
  on,
  type MemoryPart,
  type Turn,
} from '../actor-part.ts';
import type { ScopeRegistry } from '../scopes/scope-registry.ts';
import { type Group, memberIndex, type Proposal, buildProposal, slotId } from './group.ts';
import { SLOT_KEY, SLOT_TABLE, Slots } from './slots.ts';

/**
 * The table of the proposals that are still pending here: this member has not signed them, and has
 * not seen them lose.
 */
const PENDING_TABLE = 'consensus-pending';
/** The table that holds the id of the group under whose rules the stored memories were derived. */
const GROUP_TABLE = 'consensus-group';
const JOIN_KEY = 'consensus/join';
const MEMORY_KEY = 'consensus/memory/';
// Slots that this member starts at a time: with more, a busy machine misses PBFT's view timeouts.
const ACTIVE_MAX = 8;
const INQUIRE_MS: Millis = 2000;

/** The status of one proposal, as this member knows it. */
export interface ProposalStatus {
  readonly isAgreed: boolean;
  /** The members whose signatures the proposal has. */
  readonly signers: readonly string[];
  /**
   * If this proposal has lost: the id of the latest memory that the group has decided for the same
   * question.
   */
  readonly winner: string | null;
  /** Known problems that prevent a decision. */
  readonly obstacles: readonly string[];
}

export class Agreements implements MemoryPart {
  readonly name = 'consensus';
  readonly handles: readonly MessageHandler[] = [
    on(memoryConsensus.ConsensusEvent, (data, incoming) => this.#receive(data, incoming)),
  ];
  readonly #scopes: ScopeRegistry;
  readonly #group: Group;
  readonly #crypto: Crypto;
  readonly #keys: KeyPair;
  readonly #slots: Slots;
  /**
   * Whether this host can vote. False after a restore without the signing key, when the host only
   * verifies the members' signatures.
   */
  readonly #isMember: boolean;
  /**
   * By proposal id, the undecided slot that it waits for, or null if it has not been processed yet.
   */
  readonly #pending: Map<string, string | null> = new Map();
  /** By slot, the ids of the proposals that wait for its decision. */
  readonly #waiting: Map<string, Set<string>> = new Map();
  /** Slots that wait for one of the active ones to end. */
  readonly #queued: Set<string> = new Set();
  /** Members whose last message had a different group id. */
  readonly #misconfigured: Set<string> = new Set();
  /** Whether the stored memories were derived under this group's rules (see `#join`). */
  #hasJoined = false;

  constructor(
    scopes: ScopeRegistry,
    group: Group,
    host: string,
    primitives: Crypto,
    keys: KeyPair,
  ) {
    this.#scopes = scopes;
    this.#group = group;
    this.#crypto = primitives;
    this.#keys = keys;
    const self = memberIndex(group, host, keys.publicKey);
    this.#isMember = self !== -1;
    this.#slots = new Slots(group, self, primitives, keys);
  }

  load({ table, key, value }: StoredRecord, now: Millis, out: Effects): void {
    if (table === SLOT_TABLE) {
      this.#slots.load(key, value);
    } else if (table === GROUP_TABLE) {
      this.#hasJoined = value === this.#group.id;
    } else if (table === PENDING_TABLE) {
      this.#pending.set(key, null);
      out.timer(MEMORY_KEY + key, now);
    }
  }

  /** Called after all records are loaded. */
  start(now: Millis, out: Effects): void {
    if (!this.#hasJoined) out.timer(JOIN_KEY, now);
  }

  get isJoining(): boolean {
    return !this.#hasJoined;
  }

  /**
   * Schedules `#processProposal` for each universal memory that has changed, and each pending one
   * that is gone.
   */
  changed({ engrams, gone }: Pick<EntryChanges, 'engrams' | 'gone'>, turn: Turn | null): void {
    if (turn === null) return;
    const universal = engrams
      .filter(({ scope }) => baseScopeName(scope) === 'universal')
      .map(({ id }) => id);
    for (const id of [...universal, ...gone.filter((each) => this.#pending.has(each))]) {
      turn.out.timer(MEMORY_KEY + id, turn.now);
      if (this.#pending.has(id)) continue;
      this.#pending.set(id, null);
      turn.out.put(PENDING_TABLE, id, true);
    }
  }

  timer(key: string, turn: Turn): void {
    if (key === JOIN_KEY) {
      this.#join(turn);
    } else if (key.startsWith(MEMORY_KEY)) {
      this.#processProposal(key.slice(MEMORY_KEY.length), turn);
    } else {
      this.#slots.timer(key.slice(SLOT_KEY.length), turn);
      this.#advanceSlots(key.slice(SLOT_KEY.length), turn);
    }
  }

  outcome(key: string, outcome: ActivityOutcome, turn: Turn): void {
    this.#slots.outcome(key.slice(SLOT_KEY.length), outcome, turn);
    this.#advanceSlots(key.slice(SLOT_KEY.length), turn);
  }

  /** Returns the ids of the memories that were decided for a question, oldest first. */
  chain(question: string): readonly string[] {
    const ids = new Set<string>();
    for (let last: string | null = null; ;) {
      last = this.#slots.decision(slotId(this.#group, question, last))?.split(' ')[0] ?? null;
      if (last === null || ids.has(last)) return [...ids];
      ids.add(last);
    }
  }

  /** Whether the group has decided on a memory that replaces this one. */
  isReplaced(id: string): boolean {
    const found = this.#findProposal(id);
    return (
      found !== null &&
      this.#slots.decision(slotId(this.#group, found.proposal.question, id)) !== null
    );
  }

  /** Returns the proposal's status, or null if there is no such universal memory. */
  proposalStatus(id: string): ProposalStatus | null {
    const found = this.#findProposal(id);
    if (found === null) return null;
    const { scope, engram: entry, proposal } = found;
    const decided = this.#slots.decision(slotId(this.#group, proposal.question, proposal.replaces));
    const hasLost = decided !== null && decided !== `${id} ${proposal.statement}`;
    const { engineProblem } = this.#slots;
    return {
      isAgreed: !entry.proposed,
      signers: this.#signers(scope, id, proposal),
      winner: hasLost ? (this.chain(proposal.question).at(-1) ?? decided.split(' ')[0]!) : null,
      obstacles: [
        ...(engineProblem === null ? [] : [engineProblem]),
        ...[...this.#misconfigured].map(
          (host) => `${host} has a different protocol, members or quorum`,
        ),
      ],
    };
  }

  /**
   * Runs once when the group is new or has changed. Derives all universal memories again under the
   * group's rules, so that memories certified before the group existed become proposals.
   */
  #join({ out }: Turn): void {
    for (const name of this.#scopes.withPartitions('universal')) {
      if (this.#scopes.get(name) !== null) this.#scopes.getForWrite(name, out).invalidateAll();
    }
    this.#hasJoined = true;
    out.put(GROUP_TABLE, 'id', this.#group.id);
  }

  #receive(message: memoryConsensus.ConsensusMessage, incoming: MessageTurn): null {
    const { source } = incoming.envelope;
    const from = this.#group.members.findIndex(({ host }) => host === source);
    if (from === -1 || !this.#isMember) return null;
    if (message.group !== this.#group.id) {
      this.#misconfigured.add(source);
      return null;
    }
    this.#misconfigured.delete(source);
    // Start a queued slot when another member runs it. Members start slots in different orders and
    // would otherwise deadlock.
    if (this.#queued.has(message.slot)) this.#start(message.slot, incoming);
    this.#slots.receive(from, message, incoming);
    this.#advanceSlots(message.slot, incoming);
    return null;
  }

  /** Advances one proposal: waits for or starts its slot, signs it if it won, or drops it. */
  #processProposal(id: string, turn: Turn): void {
    const found = this.#findProposal(id);
    if (found === null || !this.#isMember) return this.#finish(id, turn);
    const { scope, engram: entry, proposal } = found;
    const { question, replaces, statement } = proposal;
    const slot = slotId(this.#group, question, replaces);
    // A quorum of signatures proves the decision, even to a member that has lost its voting state.
    const isUnrecordedDecision = !entry.proposed && this.#slots.decision(slot) === null;
    if (isUnrecordedDecision && this.#signers(scope, id, proposal).length >= this.#group.quorum) {
      this.#slots.learn(slot, `${id} ${statement}`, turn);
      this.#advanceSlots(slot, turn);
    }
    // Archive a memory that has been replaced. It may still be unarchived because it arrived after
    // its replacement, or because a replica restored it.
    if (!entry.archived && this.isReplaced(id)) {
      this.#scopes.getForWrite(scope.name, turn.out).archive(id, true, turn.now);
    }
    const chain = replaces === null ? [] : this.chain(question);
    if (replaces !== null && !chain.includes(replaces)) {
      // This member has missed an earlier decision in the chain. Ask the group for it instead of
      // waiting for a sync, because the winning memory may have been erased and would then never
      // arrive.
      const missing = slotId(this.#group, question, chain.at(-1) ?? null);
      this.#setAwaitedSlot(id, missing, turn);
      this.#slots.inquire(missing, turn);
      return turn.out.timer(MEMORY_KEY + id, turn.now + INQUIRE_MS);
    }
    const decided = this.#slots.decision(slot);
    // An archived memory does not compete. Otherwise, importing a fact's history could get an old
    // value decided.
    if (decided === null && !entry.archived) {
      this.#setAwaitedSlot(id, slot, turn);
      if (this.#slots.isActive(slot) || this.#slots.activeCount < ACTIVE_MAX) {
        this.#start(slot, turn);
      } else {
        this.#queued.add(slot);
      }
      return;
    }
    if (
      decided === `${id} ${statement}` &&
      !this.#hasSigned(hex(this.#keys.publicKey), scope, id, proposal)
    ) {
      this.#sign(scope.name, id, proposal, turn);
    }
    this.#finish(id, turn);
  }

  /** Proposes, in the slot, every memory that waits for it. */
  #start(slot: string, turn: Turn): void {
    this.#queued.delete(slot);
    for (const id of this.#waiting.get(slot) ?? []) {
      const found = this.#findProposal(id);
      if (
        found === null ||
        slotId(this.#group, found.proposal.question, found.proposal.replaces) !== slot
      ) {
        continue;
      }
      const isOwn = found.scope.wasCreatedWith(id, this.#keys.publicKey);
      this.#slots.propose(slot, `${id} ${found.proposal.statement}`, isOwn, turn);
    }
    this.#wakeProposals(slot, turn);
  }

  /**
   * Wakes the proposals of a slot if it is decided, and starts queued slots while there is
   * capacity.
   */
  #advanceSlots(slot: string, turn: Turn): void {
    this.#wakeProposals(slot, turn);
    for (const next of this.#queued) {
      if (this.#slots.activeCount >= ACTIVE_MAX) break;
      this.#start(next, turn);
    }
  }

  #wakeProposals(slot: string, { now, out }: Turn): void {
    if (this.#slots.decision(slot) === null) return;
    for (const id of this.#waiting.get(slot) ?? []) out.timer(MEMORY_KEY + id, now);
  }

  /** Records which slot a proposal waits for. A slot that no proposal waits for is abandoned. */
  #setAwaitedSlot(id: string, slot: string | null, turn: Turn): void {
    const before = this.#pending.get(id) ?? null;
    if (before === slot) return;
    this.#pending.set(id, slot);
    if (slot !== null) {
      this.#waiting.set(slot, (this.#waiting.get(slot) ?? new Set<string>()).add(id));
    }
    const others = this.#waiting.get(before ?? '');
    others?.delete(id);
    if (before === null || others?.size !== 0) return;
    this.#waiting.delete(before);
    this.#queued.delete(before);
    this.#slots.abandon(before);
    this.#advanceSlots(before, turn);
  }

  #finish(id: string, turn: Turn): void {
    this.#setAwaitedSlot(id, null, turn);
    if (this.#pending.delete(id)) turn.out.put(PENDING_TABLE, id, null);
  }

  /**
   * Signs the winning proposal. The memory that it replaces is archived first, so that no replica
   * shows both as agreed.
   */
  #sign(name: string, id: string, { statement, replaces }: Proposal, { now, out }: Turn): void {
    const replaced = replaces === null ? null : this.#findProposal(replaces);
    if (replaced !== null && !replaced.engram.archived) {
      this.#scopes.getForWrite(replaced.scope.name, out).archive(replaces!, true, now);
    }
    const vote = [
      this.#keys.publicKey,
      this.#crypto.sign(this.#keys.secretKey, fromHex(statement)!),
    ];
    if (!this.#scopes.getForWrite(name, out).change(id, [{ field: 'votes', add: vote }], now).ok) {
      return;
    }
    out.audit({
      kind: 'decision',
      body: { memory: 'certified', id, statement, protocol: this.#group.protocol },
    });
  }

  #signers(scope: EntryScope, id: string, proposal: Proposal): readonly string[] {
    return this.#group.members
      .filter(({ key }) => this.#hasSigned(key, scope, id, proposal))
      .map(({ host }) => host);
  }

  #hasSigned(key: string, scope: EntryScope, id: string, { statement }: Proposal): boolean {
    const publicKey = fromHex(key)!;
    return scope.votes(id).some((vote) => {
      const [signer, signature] = Array.isArray(vote) ? (vote as readonly unknown[]) : [];
      if (
        !(
          signer instanceof Uint8Array &&
          signature instanceof Uint8Array &&
          equalBytes(signer, publicKey)
        )
      ) {
        return false;
      }
      return this.#crypto.verify(publicKey, fromHex(statement)!, signature);
    });
  }

  #findProposal(id: string): {
    readonly scope: EntryScope;
    readonly engram: memory.EngramRecord;
    readonly proposal: Proposal;
  } | null {
    const scope = this.#scopes.findByEntryId(id);
    const entry =
      scope !== null && baseScopeName(scope.name) === 'universal' ? scope.read(id) : null;
    return entry === null
      ? null
      : { scope: scope!, engram: entry, proposal: buildProposal(this.#group, entry) };
  }
}

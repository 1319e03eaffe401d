/**
 * One two-phase operation inside a member host, the process that runs members of a fleet's mesh. It
 * schedules each member's `prepare`, sends their votes to the node's coordinator, has them commit
 * at the target time T or abort, and reports the outcomes. It calls no member itself: `poll` emits
 * effects that ask for the calls, and `answer` receives their results. Times from the coordinator
 * are converted to the local clock by subtracting `clock.offsetMs`.
 */
import { truncateWithLength } from '../../../../../core/kernel/truncate.ts';
import type { ClockEstimate } from '../clock-bound.ts';
import { chunks, driftMs } from './link.ts';
import type { HostEffect, HostInput, HostOperation } from './machines.ts';
import {
  type HostResult,
  type HostToSector,
  type Prepare,
  REASON_LENGTH_MAX,
  VOTE_INTERVAL_MS,
} from './messages.ts';
import type { DecisionRecord, MemberOutcome, RemotePath } from './types.ts';

/** How long a report waits for `abort` to return. */
const ABORT_WAIT_MS = 5_000;
/** How long remote members may take to report once the quorum has committed. */
const CONCLUDE_MS = 1_000;
/** Members that are due to start preparing within this time of each other start together. */
const START_GRAIN_MS = 4;
/**
 * Reporting commits costs many times the CPU of making them, and would delay other hosts on the
 * machine that are still committing. The results of a large batch are therefore held back until
 * this long after T.
 */
const QUIET_MS = 100;
const LARGE_BATCH_MIN = 100;

/**
 * One member's part in the operation. It should start preparing at `startAt`, and is expected to
 * need `leadMs` for that.
 */
interface Participant {
  readonly startAt: number;
  readonly leadMs: number;
  readonly result: { -readonly [Key in keyof HostResult]: HostResult[Key] };
  phase: 'waiting' | 'preparing' | 'prepared' | 'committing' | 'aborting' | 'done';
  startedAt: number;
}

interface Batch {
  readonly members: readonly Participant[];
  readonly names: readonly string[];
}

export class HostRun {
  readonly operation: HostOperation;
  readonly #participants = new Map<string, Participant>();
  /** The members that have not started preparing, with the earliest start last. */
  readonly #queue: Participant[];
  /** The members to abort at the next `poll`, as lists of names by reason. */
  readonly #aborts = new Map<string, string[]>();
  readonly #commitTimeoutMs: number;
  /** How long before T the commit effect is emitted, for members that wait for T themselves. */
  readonly #commitLeadMs: number;
  /** Prepared members that have not been told to commit. */
  #ready: Participant[] = [];
  /**
   * A large batch that is assembled before T, because iterating over it at T would delay the
   * commits of every host on the machine.
   */
  #staged: Batch | null = null;
  /**
   * Batches that were told to commit. `#markCommitting` updates their members' `phase` later,
   * because a loop over them at T would delay the commits.
   */
  readonly #commitBatches: Batch[] = [];
  #isCommitting = false;
  #send: (message: HostToSector) => void;
  /** T on the local clock, or null while it is unknown. `#boundMs` is its error bound. */
  #at: number | null;
  #boundMs = 0;
  /**
   * The state of the whole operation. `open`: there is no decision yet. `armed`: it will commit at
   * T. `closing`: it only waits for calls to return.
   */
  #phase: 'open' | 'armed' | 'closing' = 'open';
  /** When the current `#phase` ends. While it is `armed`, this is T. */
  #until: number;
  /** Counts of the members that are prepared, that have withdrawn, and that have finished. */
  #prepared = 0;
  #declined = 0;
  #conflicts = 0;
  #done = 0;
  #committed = 0;
  readonly #remote: RemotePath | undefined;
  /** When to stop waiting for reports that the quorum does not need. */
  #concludeAt = Infinity;
  #hasNewVotes = false;
  #votedAt = -Infinity;
  /** How long after T the decision arrived, or 0 if it was in time. */
  #decisionLateMs = 0;

  constructor(
    prepare: Prepare,
    clock: ClockEstimate,
    commitLeadMs: number,
    send: (message: HostToSector) => void,
  ) {
    const { run, id, action, payload } = prepare;
    this.operation = { run, id, action, payload };
    this.#send = send;
    this.#remote = prepare.remote;
    this.#commitLeadMs = commitLeadMs;
    this.#at = prepare.at === null ? null : prepare.at - clock.offsetMs;
    this.#until = prepare.expiresAt - clock.offsetMs;
    this.#commitTimeoutMs = prepare.commitTimeoutMs;
    for (const [i, name] of prepare.members.entries()) {
      const leadMs = prepare.leadsMs[i] ?? null;
      const startAt = leadMs === null ? 0 : prepare.readyBy - clock.offsetMs - leadMs;
      const result = { name, outcome: 'unknown' } as const;
      this.#participants.set(name, {
        startAt,
        leadMs: leadMs ?? 0,
        result,
        phase: 'waiting',
        startedAt: 0,
      });
    }
    this.#queue = [...this.#participants.values()]
      .toSorted((a, b) => a.startAt - b.startAt)
      .toReversed();
  }

  get isFinished(): boolean {
    return this.#done === this.#participants.size;
  }

  /**
   * Applies the root's decision. A commit arms the operation for T, unless T has already passed.
   */
  decide(
    decision: DecisionRecord & { readonly boundMs: number },
    clock: ClockEstimate,
    now: number,
  ): void {
    if (this.#phase !== 'open') return;
    if (decision.decision === 'abort' || decision.at === null) {
      return this.#close('aborted', decision.reason, decision.timedOut, now);
    }
    const at = decision.at - clock.offsetMs;
    if (now > at) {
      this.#decisionLateMs = now - at;
      return this.#close(
        'missed',
        `the decision arrived ${Math.ceil(now - at)} ms after T`,
        false,
        now,
      );
    }
    this.#phase = 'armed';
    this.#until = this.#at = at;
    this.#boundMs =
      decision.boundMs + clock.boundMs + driftMs(at - now) + (this.#remote?.boundMs ?? 0);
  }

  conclude(now: number): void {
    this.#concludeAt = Math.min(this.#concludeAt, Math.max(now, this.#at ?? now) + CONCLUDE_MS);
  }

  /**
   * Called when the link is lost. No report is sent any more, but a decision that has already
   * arrived is still carried out.
   */
  detach(now: number): void {
    this.#send = () => {};
    if (this.#phase === 'open') {
      this.#close('missed', 'the connection to the coordinator was lost', false, now);
    }
  }

  leave(name: string): void {
    const member = this.#participants.get(name);
    this.#markCommitting();
    if (member === undefined || !isUncommitted(member)) return;
    // The staged batch may contain this member, so dissolve it.
    if (this.#staged !== null) this.#ready = [...this.#staged.members, ...this.#ready];
    this.#staged = null;
    this.#withdraw(member, 'aborted', 'the member left');
  }

  /** Handles the result of a member's `prepare`, `commit` or `abort`. */
  answer(input: Extract<HostInput, { run: string }>, now: number): void {
    const member = this.#participants.get(input.name);
    if (member === undefined) return;
    this.#markCommitting();
    const { phase, result } = member;
    if (input.type === 'aborted') {
      if (phase === 'aborting') this.#finish(member);
    } else if (input.type === 'prepared') {
      if (phase !== 'preparing') return;
      result.prepareMs = round(now - member.startedAt);
      member.phase = 'prepared';
      this.#ready.push(member);
      this.#prepared += 1;
      this.#hasNewVotes = true;
    } else if (input.type === 'refused') {
      if (phase === 'preparing' || phase === 'committing') {
        this.#withdraw(
          member,
          input.missed === true ? 'missed' : 'aborted',
          truncateWithLength(input.reason, REASON_LENGTH_MAX),
        );
      }
    } else if (phase === 'committing') {
      result.outcome = input.type === 'committed' ? 'committed' : 'failed';
      if (input.type === 'threw') {
        Object.assign(
          result,
          { reason: truncateWithLength(input.reason, REASON_LENGTH_MAX) },
          failureKind(input),
        );
      } else if (this.#remote !== undefined) {
        this.#committed += 1;
        this.#hasNewVotes = true;
      }
      if (input.calledAt !== undefined) {
        result.lateMs = round(input.calledAt - this.#at!);
        result.clockBoundMs = round(this.#boundMs + 0.001);
      }
      this.#finish(member);
    } else if (phase === 'preparing' && input.type === 'threw') {
      Object.assign(result, failureKind(input));
      if (input.conflict !== undefined) this.#conflicts += 1;
      this.#withdraw(member, 'failed', truncateWithLength(input.reason, REASON_LENGTH_MAX));
    }
  }

  poll(now: number, effects: HostEffect[]): void {
    const { operation } = this;
    if (now >= this.#commitAt()) this.#commit(effects);
    else if (this.#phase === 'armed' && this.#commitLeadMs === 0) this.#stage(effects);
    if (now >= this.#until) this.#endPhase(now);
    if (now >= this.#concludeAt) {
      this.#stopWaiting({ reason: 'it had not reported when the quorum had committed' });
    }
    const names: string[] = [];
    while (this.#queue.length > 0 && this.#queue.at(-1)!.startAt <= now + START_GRAIN_MS) {
      const member = this.#queue.pop()!;
      if (member.phase !== 'waiting') continue;
      member.phase = 'preparing';
      member.startedAt = now;
      names.push(member.result.name);
    }
    if (names.length > 0) effects.push({ type: 'prepare', operation, names, at: this.#at });
    for (const [reason, aborted] of this.#aborts) {
      effects.push({ type: 'abort', operation, names: aborted, reason });
    }
    this.#aborts.clear();
    if (now >= this.#voteAt()) {
      const progress = this.#committed > 0 && { committed: this.#committed };
      const votes = {
        prepared: this.#prepared,
        declined: this.#declined,
        conflicts: this.#conflicts,
      };
      this.#send({ type: 'votes', run: operation.run, ...votes, ...progress });
      this.#hasNewVotes = false;
      this.#votedAt = now;
    }
    if (!this.isFinished) return;
    for (const members of chunks(
      Array.from(this.#participants.values(), (member) => member.result),
    )) {
      this.#send({
        type: 'report',
        run: operation.run,
        members,
        decisionLateMs: this.#decisionLateMs,
      });
    }
    effects.push({ type: 'finished', operation });
  }

  wakeAt(): number {
    return Math.min(
      this.#until,
      this.#queue.at(-1)?.startAt ?? Infinity,
      this.#voteAt(),
      this.#commitAt(),
      this.#concludeAt,
    );
  }

  #commitAt(): number {
    const isDue = this.#phase === 'armed' && (this.#staged !== null || this.#ready.length > 0);
    return isDue ? this.#until - this.#commitLeadMs : Infinity;
  }

  /**
   * Assembles a large batch ahead of T, and announces it in a `stage` effect so that the driver can
   * get ready.
   */
  #stage(effects: HostEffect[]): void {
    if (this.#staged !== null || this.#ready.length < LARGE_BATCH_MIN) return;
    this.#staged = this.#takeReady();
    effects.push({
      type: 'stage',
      operation: this.operation,
      names: this.#staged.names,
      at: this.#until,
    });
  }

  #commit(effects: HostEffect[]): void {
    const delaysResults = this.#prepared >= LARGE_BATCH_MIN && this.#commitTimeoutMs > 2 * QUIET_MS;
    const at = this.#until;
    const quietUntil = delaysResults ? this.#until + QUIET_MS : -Infinity;
    for (const batch of [this.#staged, this.#takeReady()]) {
      if (batch === null || batch.names.length === 0) continue;
      this.#commitBatches.push(batch);
      this.#isCommitting = true;
      effects.push({
        type: 'commit',
        operation: this.operation,
        names: batch.names,
        at,
        quietUntil,
      });
    }
    this.#staged = null;
  }

  #takeReady(): Batch {
    const members = this.#ready.splice(0).filter((member) => member.phase === 'prepared');
    return { members, names: members.map(({ result }) => result.name) };
  }

  #markCommitting(): void {
    while (this.#commitBatches.length > 0) {
      for (const member of this.#commitBatches.pop()!.members) member.phase = 'committing';
    }
  }

  /**
   * When to send the vote totals: at once if every member has voted, and otherwise at most every
   * `VOTE_INTERVAL_MS`.
   */
  #voteAt(): number {
    if (!this.#hasNewVotes) return Infinity;
    if (this.#phase !== 'open') {
      return this.#committed > 0 && !this.isFinished ? this.#votedAt + VOTE_INTERVAL_MS : Infinity;
    }
    return this.#prepared + this.#declined === this.#participants.size
      ? -Infinity
      : this.#votedAt + VOTE_INTERVAL_MS;
  }

  /**
   * Called when `#until` has passed: the decision never came, T has been reached, or the wait for
   * outstanding calls is over.
   */
  #endPhase(now: number): void {
    if (this.#phase === 'open') {
      return this.#close('missed', 'no decision arrived in time', false, now);
    }
    if (this.#phase === 'armed') {
      return this.#close('missed', 'it was not prepared at T', true, now);
    }
    this.#stopWaiting({
      reason: `commit did not return within ${this.#commitTimeoutMs} ms`,
      fault: 'hung',
    });
  }

  /**
   * Finishes every member. Those that were told to commit stay `unknown`, with this explanation.
   */
  #stopWaiting(explanation: Pick<HostResult, 'reason' | 'fault'>): void {
    this.#markCommitting();
    for (const member of this.#participants.values()) {
      if (member.phase === 'committing') Object.assign(member.result, explanation);
      if (member.phase !== 'done') this.#finish(member);
    }
  }

  /**
   * Enters the `closing` phase, and withdraws every member that has not been told to commit.
   * `blamesSlowMembers` is true if time ran out waiting for members: a `prepare` that has run
   * longer than expected then counts as the member's fault.
   */
  #close(outcome: MemberOutcome, reason: string, blamesSlowMembers: boolean, now: number): void {
    this.#phase = 'closing';
    this.#until = now + (this.#isCommitting ? this.#commitTimeoutMs : ABORT_WAIT_MS);
    this.#queue.length = 0;
    // If every member was told to commit, there is no one to withdraw. Skip the loop, which would
    // run at T.
    if (
      this.#commitBatches.reduce((sum, { names }) => sum + names.length, 0) ===
      this.#participants.size
    ) {
      return;
    }
    this.#markCommitting();
    const transitMs = 2 * (this.#remote?.slowDelayMs ?? 0);
    for (const member of this.#participants.values()) {
      if (
        blamesSlowMembers &&
        member.phase === 'preparing' &&
        now - member.startedAt > member.leadMs + transitMs
      ) {
        member.result.fault = 'hung';
      }
      if (!isUncommitted(member)) continue;
      const wasPreparing = member.phase === 'preparing';
      this.#withdraw(member, outcome, reason);
      // Do not wait for this member's `abort`, which may be blocked by a `prepare` that never
      // returns.
      if (wasPreparing) this.#finish(member);
    }
  }

  /**
   * Takes a member out of the operation with this outcome, and asks for its `abort` if it has
   * started preparing.
   */
  #withdraw(member: Participant, outcome: MemberOutcome, reason: string): void {
    Object.assign(member.result, { outcome, reason });
    if (member.phase === 'prepared') this.#prepared -= 1;
    this.#declined += 1;
    this.#hasNewVotes = true;
    if (member.phase === 'waiting') return this.#finish(member);
    member.phase = 'aborting';
    if (!this.#aborts.has(reason)) this.#aborts.set(reason, []);
    this.#aborts.get(reason)!.push(member.result.name);
  }

  #finish(member: Participant): void {
    member.phase = 'done';
    this.#done += 1;
  }
}

/**
 * Classifies a member's error. A conflict (the action contradicts the member's state) does not
 * count as the member's fault.
 */
function failureKind({
  conflict,
}: Extract<HostInput, { type: 'threw' }>): Pick<HostResult, 'fault' | 'conflict'> {
  return conflict === undefined ? { fault: 'threw' } : { conflict };
}

function isUncommitted({ phase }: Participant): boolean {
  return phase === 'waiting' || phase === 'preparing' || phase === 'prepared';
}

/** Rounds to microseconds, which keeps reports short. Adding zero removes a negative zero. */
function round(ms: number): number {
  return Math.round(ms * 1000) / 1000 + 0;
}

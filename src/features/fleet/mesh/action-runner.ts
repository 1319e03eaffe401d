/**
 * Calls the user's `prepare`, `commit` and `abort` functions for a group of mesh members that share
 * these functions. The `MemberHost` state machine says what to call and when (`HostEffect`), and
 * this file reports the outcomes back to it (`HostInput`). T is an action's target time, at which
 * all members commit. The commit path avoids extra work, so that the members' calls stay close
 * together.
 *
 * `forEachWithin` makes the calls, and interrupts one that blocks the process for longer than
 * `spinLimitMs`.
 */
import { truncateAfter } from '../../../core/kernel/truncate.ts';
import {
  CancelledError,
  checkArgument,
  is,
  errorMessage,
  SkeinError,
} from '../../../core/kernel/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import type { ActionContext, ActionHandlers } from '../engine/definition/actions.ts';
import type { ConflictType, HostEffect, HostInput, HostOperation } from './core/index.ts';
import type { MeshClock } from './alarm.ts';
import { aConflictType } from './members/member-lines.ts';
import { forEachWithin } from './spin-limit.ts';
import type { Spend } from '../engine/core/index.ts';
import { acceptSpend } from '../engine/definition/usage.ts';
import { operationKey } from './operation-key.ts';

const REASON_CHARS_MAX = 500; // short, because a reason is stored for each member

export interface RunnerOptions {
  readonly handlers: ActionHandlers;
  readonly actions: readonly Contract[];
  readonly clock: MeshClock;
  readonly spinLimitMs: number;
  /**
   * Checks halts and policies right before a batch of `prepare` or `commit` calls. Returns null if
   * all members may proceed. Otherwise it returns a function that takes a member, and gives the
   * reason why that member must not proceed, or null.
   */
  readonly checkVetoes: (operation: HostOperation) => ((member: string) => string | null) | null;
  readonly report: (input: HostInput) => void;
  readonly spend: (id: string, spend: Required<Spend>) => void;
  /** Reports an error that belongs to no member's outcome. */
  readonly warn: (detail: string) => void;
}

/**
 * One execution of an action. `seats` has each member's state, by name. `staged` has the members
 * that will commit at T. They are looked up in advance, on the `stage` effect, so that no time is
 * lost at T.
 */
interface ActionRun {
  readonly operation: HostOperation;
  readonly payload: unknown;
  readonly spend: ActionContext['spend'];
  /** Why the payload violates this process's contract, or null if it is valid. */
  readonly invalid: string | null;
  readonly seats: Map<string, Participant>;
  staged?: { readonly names: readonly string[]; readonly seats: readonly Participant[] };
}

export class ActionRunner {
  readonly #options: RunnerOptions;
  readonly #runs = new Map<string, ActionRun>();
  /** The calls of `abort` that have not ended. */
  readonly #aborting = new Set<Promise<void>>();
  /**
   * One function for each batch of commits whose reports are being delayed. Calling it sends them.
   */
  readonly #releases = new Set<() => void>();
  #isClosed = false;

  constructor(options: RunnerOptions) {
    this.#options = options;
  }

  perform(effect: HostEffect): void {
    if (!('operation' in effect) || this.#isClosed) return;
    const run = this.#getOrCreateRun(effect.operation);
    if (effect.type === 'finished') return this.#end(run, 'the operation has ended');
    if (effect.type === 'abort') {
      return this.#abort(this.#participants(run, effect.names), effect.reason);
    }
    // If the `stage` effect has announced this very list of names, reuse the participants that were
    // looked up then.
    const namedParticipants =
      run.staged?.names === effect.names ? run.staged.seats : this.#participants(run, effect.names);
    if (namedParticipants !== run.staged?.seats) {
      for (const { context } of namedParticipants) context.at = effect.at;
    }
    if (effect.type === 'stage') {
      return void (run.staged = { names: effect.names, seats: namedParticipants });
    }
    const participants = this.#permitted(run, namedParticipants);
    if (effect.type === 'prepare') this.#prepare(run, participants);
    else this.#commit(participants, effect.quietUntil);
  }

  /** Aborts all open actions. Resolves when the resulting calls of `abort` have ended. */
  async close(reason: string): Promise<void> {
    this.#isClosed = true;
    for (const release of this.#releases) release();
    for (const run of this.#runs.values()) this.#end(run, reason);
    await Promise.all(this.#aborting);
  }

  #permitted(
    { operation, invalid }: ActionRun,
    participants: readonly Participant[],
  ): readonly Participant[] {
    const veto = invalid === null ? this.#options.checkVetoes(operation) : () => invalid;
    if (veto === null) return participants;
    return participants.filter(({ member }) => {
      const reason = veto(member);
      if (reason !== null) {
        this.#options.report({
          type: 'refused',
          run: operation.run,
          name: member,
          reason: truncateReason(reason),
        });
      }
      return reason === null;
    });
  }

  #prepare({ operation: { run }, payload }: ActionRun, participants: readonly Participant[]): void {
    const { handlers, report } = this.#options;
    this.#callEach(
      participants,
      (participant) => (
        (participant.state = 'preparing'),
        handlers.prepare?.(payload, participant.context)
      ),
      (participant, isOk, value) => {
        const name = participant.member;
        [participant.state, participant.prepared] = isOk
          ? ['prepared', value]
          : ['ended', undefined];
        if (participant.abortReason !== null) {
          return this.#abort([participant], participant.abortReason);
        }
        report(
          isOk
            ? { type: 'prepared', run, name }
            : { type: 'threw', run, name, ...describeFailure(value) },
        );
      },
    );
  }

  /**
   * Calls `commit` for all members in one pass at T. The reports are delayed until the time
   * `quietUntil`, so that processing them takes no CPU from other processes that are still
   * committing.
   */
  #commit(participants: readonly Participant[], quietUntil: number): void {
    const { clock, spinLimitMs } = this.#options;
    const release = (): void => {
      if (!this.#releases.delete(release)) return;
      for (const participant of participants) {
        participant.isHeld = false;
        if (participant.state === 'committed') this.#reportCommit(participant);
      }
    };
    this.#releases.add(release);
    forEachWithin(participants, spinLimitMs, this.#callCommit, (participant) =>
      this.#endCommit(participant, describeFailure(spinReason(spinLimitMs))),
    );
    const quietMs = quietUntil - clock();
    if (quietMs > 0) setTimeout(release, quietMs);
    else release();
  }

  /**
   * A single function for all operations, so that V8 does not have to optimize a new closure at
   * each T.
   */
  readonly #callCommit = (participant: Participant): void => {
    const { handlers, clock } = this.#options;
    participant.state = 'committing';
    participant.calledAt = clock();
    try {
      const value = handlers.commit(
        participant.run.payload,
        participant.prepared,
        participant.context,
      );
      if (isThenable(value)) this.#awaitCommit(participant, value);
      else this.#endCommit(participant, null);
    } catch (error) {
      this.#endCommit(participant, describeFailure(error));
    }
  };

  #awaitCommit(participant: Participant, commit: unknown): void {
    Promise.resolve(commit).then(
      () => this.#endCommit(participant, null),
      (error: unknown) => this.#endCommit(participant, describeFailure(error)),
    );
  }

  #endCommit(participant: Participant, failure: Participant['failure']): void {
    participant.state = 'committed';
    participant.failure = failure;
    if (!participant.isHeld) this.#reportCommit(participant);
  }

  #reportCommit({ run: { operation }, member: name, calledAt, failure }: Participant): void {
    const { run } = operation;
    this.#options.report(
      failure === null
        ? { type: 'committed', run, name, calledAt }
        : { type: 'threw', run, name, calledAt, ...failure },
    );
  }

  /**
   * Aborts members. If a member's `prepare` is still running, only its signal is aborted now, and
   * this method is called again once `prepare` has ended.
   */
  #abort(participants: readonly Participant[], reason: string): void {
    const { handlers, report, warn } = this.#options;
    const done = ({ run, member }: Participant): void =>
      report({ type: 'aborted', run: run.operation.run, name: member });
    for (const participant of participants) {
      if (participant.state !== 'committed') participant.abort(reason);
    }
    for (const participant of participants) {
      if (participant.state === 'idle' || participant.state === 'ended') done(participant);
    }
    const prepared = participants.filter(({ state }) => state === 'prepared');
    for (const participant of prepared) participant.state = 'aborted';
    let pendingAborts = prepared.length;
    const { promise, resolve } = Promise.withResolvers<void>();
    if (pendingAborts > 0) this.#aborting.add(promise);
    this.#callEach(
      prepared,
      (participant) =>
        handlers.abort?.(participant.run.payload, participant.prepared, participant.context),
      (participant, isOk, value) => {
        if (!isOk) warn(`the abort of ${participant.member} threw: ${errorMessage(value)}`);
        done(participant);
        if (--pendingAborts === 0 && this.#aborting.delete(promise)) resolve();
      },
    );
  }

  #end(run: ActionRun, reason: string): void {
    this.#runs.delete(run.operation.run);
    this.#abort([...run.seats.values()], reason);
  }

  /**
   * Calls `call` for each member, and passes each result or error to `onEnd`. It makes all calls
   * before it processes any result, so that no other work comes between two calls.
   */
  #callEach(
    participants: readonly Participant[],
    call: (participant: Participant) => unknown,
    onEnd: (participant: Participant, isOk: boolean, value: unknown) => void,
  ): void {
    const { spinLimitMs } = this.#options;
    const ended: Participant[] = [];
    const values: unknown[] = [];
    const errors = new Map<Participant, unknown>();
    const attempt = (participant: Participant): void => {
      try {
        const value = call(participant);
        // A synchronous result is stored in `values`, at the participant's index in `ended`.
        if (!isThenable(value)) return void (values[ended.push(participant) - 1] = value);
        Promise.resolve(value).then(
          (settled) => onEnd(participant, true, settled),
          (error: unknown) => onEnd(participant, false, error),
        );
      } catch (error) {
        errors.set(participant, error);
      }
    };
    forEachWithin(participants, spinLimitMs, attempt, (participant) =>
      errors.set(participant, spinReason(spinLimitMs)),
    );
    ended.forEach(
      (participant, index) => errors.has(participant) || onEnd(participant, true, values[index]),
    );
    for (const [participant, error] of errors) onEnd(participant, false, error);
  }

  #getOrCreateRun(operation: HostOperation): ActionRun {
    let run = this.#runs.get(operation.run);
    if (run !== undefined) return run;
    const contract = this.#options.actions.find(({ type }) => type === operation.action);
    let payload: unknown = null;
    let invalid: string | null = null;
    try {
      payload = freezePayload(acceptRemotePayload(contract, operation.payload));
    } catch (error) {
      invalid = errorMessage(error);
    }
    const spend: ActionRun['spend'] = (report) =>
      this.#options.spend(operation.id, acceptSpend(report));
    this.#runs.set(operation.run, (run = { operation, spend, payload, invalid, seats: new Map() }));
    return run;
  }

  #participants(run: ActionRun, names: readonly string[]): Participant[] {
    return names.map(
      (name) => run.seats.get(name) ?? run.seats.set(name, new Participant(run, name)).get(name)!,
    );
  }
}

/**
 * Validates and copies a payload from another process, which may not have had the contract. Throws
 * if it is invalid.
 */
export function acceptRemotePayload(contract: Contract | undefined, payload: unknown): unknown {
  return contract === undefined || contract.check(payload)
    ? structuredClone(payload)
    : contract.parse(payload, contract.type);
}

/** Deep-freezes a value. The members of a process share one payload, so none may change it. */
export function freezePayload<T>(value: T): T {
  if (typeof value === 'object' && value !== null) {
    for (const part of Object.values(Object.freeze(value))) freezePayload(part);
  }
  return value;
}

export function truncateReason(reason: string): string {
  return truncateAfter(reason, REASON_CHARS_MAX, '...').toWellFormed();
}

function isThenable(value: unknown): boolean {
  return typeof (value as Partial<PromiseLike<unknown>> | null | undefined)?.then === 'function';
}

function spinReason(limitMs: number): string {
  return `it blocked the process for more than ${limitMs} ms (spinLimitMs), and was interrupted`;
}

function describeFailure(error: unknown): {
  readonly reason: string;
  readonly conflict: ConflictType | undefined;
} {
  return { reason: truncateReason(errorMessage(error)), conflict: conflicts.get(error as object) };
}

/**
 * The errors that the user's code has raised with `ctx.conflict`, each with the type of conflict
 * that it reported.
 */
const conflicts = new WeakMap<object, ConflictType>();

function throwConflict(detail: string, type: ConflictType = 'DATA_CONTRADICTION'): never {
  checkArgument('conflict', 'detail', detail, is.text);
  checkArgument('conflict', 'type', type, aConflictType);
  const error = new SkeinError('conflict', detail);
  conflicts.set(error, type);
  throw error;
}

/** The state of one member in one run of an action. */
class Participant {
  readonly run: ActionRun;
  readonly member: string;
  readonly context: Context;
  /**
   * `ended` means that its `prepare` threw. `committed` means that its `commit` has returned or
   * thrown.
   */
  state: 'idle' | 'preparing' | 'prepared' | 'committing' | 'committed' | 'aborted' | 'ended' =
    'idle';
  prepared: unknown;
  /**
   * When `commit` was called. It starts as NaN and not 0: with an integer, V8 would have to change
   * the layout of every instance at T, when it is first set to a fraction.
   */
  calledAt = Number.NaN;
  /** Whether the report of its commit is still delayed. */
  isHeld = true;
  failure: ReturnType<typeof describeFailure> | null = null;
  abortReason: string | null = null;
  /** Created lazily, because most members never read their signal. */
  #controller: AbortController | null = null;

  constructor(run: ActionRun, member: string) {
    this.run = run;
    this.member = member;
    this.context = new Context(this);
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.abortReason !== null) this.abort(this.abortReason);
    return this.#controller.signal;
  }

  abort(reason: string): void {
    this.abortReason ??= reason;
    this.#controller?.abort(new CancelledError(this.abortReason));
  }
}

class Context implements ActionContext {
  readonly member: string;
  readonly type: string;
  readonly idempotencyKey: string;
  at: number | null = null;
  readonly #participant: Participant;

  constructor(participant: Participant) {
    this.#participant = participant;
    this.member = participant.member;
    this.type = participant.run.operation.action;
    this.idempotencyKey = operationKey(participant.run.operation.id);
  }

  get conflict(): ActionContext['conflict'] {
    return throwConflict;
  }

  get signal(): AbortSignal {
    return this.#participant.signal;
  }

  get spend(): ActionContext['spend'] {
    return this.#participant.run.spend;
  }
}

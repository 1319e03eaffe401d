/**
 * Keeps parallel branches outside `ctx.map` from taking each other's results and idempotency keys.
 * Results reach a handler in a fixed order, so only I/O outside steps can make its branches start
 * their operations in another order than before. An operation that follows such I/O is refused,
 * before its effect, unless something else identifies it:
 *
 * - The handler awaits it and nothing beside it.
 * - It is in a branch of `Promise.all`, and no other branch has started a step of its name after
 *   I/O. The branch alone is not enough, because a worker of a pool may take another item in each
 *   run.
 * - It has a *tag*: the hash of a step's option `key`, or of what an adapter knows about it.
 */
import { NonDeterminismError, sha256Hex } from '../../../../core/kernel/index.ts';
import { isNumbered, type LoggedOperation, namesakeKey, type Operation } from '../core/index.ts';
import { callerLocation } from '../source-location.ts';
import { isSequential } from './call-sites.ts';
import type {
  ActiveRun,
  ExecutionOptions,
  OperationIdentity,
  StartedOperation,
} from './execution-types.ts';
import { describeOperation, hasEffect } from './started-operation.ts';

/**
 * Where an operation comes from: code whose order is fixed, a branch of `Promise.all` after I/O, or
 * unknown code after I/O.
 */
export interface Origin {
  readonly is: 'ordered' | 'branch' | 'unknown';
  readonly tag?: string | undefined;
  /**
   * Set if the tag is derived from all that the operation does, so that operations with the same
   * tag are interchangeable.
   */
  readonly isDerived?: true;
}

const ORDERED: Origin = { is: 'ordered' };
const warnedHandlers = new WeakSet<object>();

export class BranchGuard {
  /** Set once the handler has used `ctx.busy`, and so knows that it does I/O outside steps. */
  isIoDeclared = false;
  readonly #execution: ActiveRun;
  readonly #options: ExecutionOptions;
  /** The last turn after I/O that is known to continue sequential code. */
  #sequentialTurn = -1;
  /** The branches that have done I/O since their last step or call. */
  #branchesAfterIo: Set<string> | undefined;
  /**
   * By `namesakeKey`: the branches that have started such a step after I/O, and the last turn in
   * which one did.
   */
  #claims: Map<string, { readonly branches: Set<string>; turn: number }> | undefined;

  constructor(execution: ActiveRun, options: ExecutionOptions) {
    this.#execution = execution;
    this.#options = options;
  }

  /**
   * Call from code that detaches its operations from the caller's stack, while that stack is still
   * there.
   */
  noteCaller(): void {
    const { order } = this.#execution;
    if (order.followsIo && isSequential()) this.#sequentialTurn = order.enterTurn();
  }

  /**
   * Call when the handler starts an operation, before it is placed. `branch` is its label from
   * `currentBranch`.
   */
  findOrigin(
    operation: Pick<Operation, 'kind' | 'name'>,
    branch: string | null,
    identity: OperationIdentity = {},
  ): Origin {
    const { order, scope } = this.#execution;
    const followsIo = order.followsIo && order.enterTurn() !== this.#sequentialTurn;
    let is: Origin['is'] = 'ordered';

    if (followsIo && !branch && scope === undefined && isSequential()) {
      this.#sequentialTurn = order.turn;
      this.#warn(operation);
    } else if (branch) {
      if (followsIo) (this.#branchesAfterIo ??= new Set()).add(branch);
      if (hasEffect(operation) && this.#branchesAfterIo?.delete(branch) === true) is = 'branch';
    } else if (followsIo) {
      is = 'unknown';
    }

    if (identity.key !== undefined) return { is, tag: this.hash(identity.key) };
    if (is === 'ordered') return this.#findEarlierTag(operation, identity) ?? ORDERED;
    const derived = scope !== undefined && isSequential() ? scope : identity.derive?.();
    return derived === undefined ? { is } : { is, tag: this.hash(derived), isDerived: true };
  }

  /** An earlier run may have reached an operation after I/O, although this one has not. */
  #findEarlierTag(
    { kind, name }: Pick<Operation, 'kind' | 'name'>,
    { derive }: OperationIdentity,
  ): Origin | undefined {
    const { log, scope, started, items } = this.#execution;
    if (log.tags.size === 0) return undefined;
    const tags = [scope, derive?.()].flatMap((text) =>
      text === undefined ? [] : [this.hash(text)],
    );
    if (!tags.some((tag) => log.tags.has(tag))) return undefined;

    const path = items.current?.path;
    const isCandidate = (logged: LoggedOperation): boolean =>
      logged.kind === kind &&
      logged.name === name &&
      logged.item?.path === path &&
      !started.has(logged.at);
    const candidates = [...log.operations.values()]
      .filter(isCandidate)
      .toSorted((first, second) => first.at - second.at);
    const tag = candidates.find(
      (logged) => logged.tag === undefined || tags.includes(logged.tag),
    )?.tag;
    return tag === undefined ? undefined : { is: 'ordered', tag, isDerived: true };
  }

  /** Salted, so that the step log does not confirm a guess of the text. */
  hash(text: string): string {
    return sha256Hex(`${this.#options.idempotencyKey} ${text}`).slice(0, 16);
  }

  /** Checks an operation that has its position. Returns false if the run has failed. */
  accepts(started: StartedOperation, origin: Origin, logged: LoggedOperation | undefined): boolean {
    if (origin.is === 'ordered' || origin.isDerived === true) return true;
    if (origin.is === 'branch') return started.kind !== 'step' || this.#claim(started, logged);
    if (started.tag !== undefined) return true;

    // The protocol of workers promises matching by name. A handler may continue what it has stored,
    // unless it then had an order.
    started.isUncertain =
      this.#execution.isRelayed || (started.wasStarted && !this.#hasOrderedNamesake(logged!));
    return (
      started.isUncertain ||
      this.#refuse(
        started,
        'in code whose parallel branch is unknown, as under a concurrency limiter',
      )
    );
  }

  /** Branches that one event has woken together keep their order, so they may share a name. */
  #claim(started: StartedOperation, logged: LoggedOperation | undefined): boolean {
    const { log } = this.#execution;
    const key = namesakeKey(started);
    const claim = (this.#claims ??= new Map()).get(key) ?? {
      branches: new Set(log.announced.get(key)),
      turn: -1,
    };
    const isFree =
      claim.branches.size === 0 ||
      claim.branches.has(started.branch!) ||
      claim.turn === started.turn;
    if (!isFree && !log.hasComparedInputs) {
      return this.#refuse(started, 'in more than one branch of Promise.all');
    }

    this.#claims.set(key, claim);
    claim.branches.add(started.branch!);
    claim.turn = started.turn;
    // An interrupted step has used its idempotency key, so the next run must know of the claim.
    started.needsAnnouncing = logged === undefined;
    if (started.tag === undefined) this.#warn(started);
    return true;
  }

  #hasOrderedNamesake(logged: LoggedOperation): boolean {
    const isNamesake = (other: LoggedOperation): boolean =>
      other !== logged && namesakeKey(other) === namesakeKey(logged);
    return !isNumbered(logged) && [...this.#execution.log.operations.values()].some(isNamesake);
  }

  #refuse(started: StartedOperation, where: string): false {
    const location = callerLocation();
    const key =
      started.kind === 'step' ? ', give the step a key of its own, as in { key: order.id },' : '';
    this.#execution.fail(
      new NonDeterminismError(
        `NonDeterminismError: ${location === null ? '' : `${location}: `}${describeOperation(started)} follows I/O outside a step ${where}, so a replay could give it the result or the idempotency key of another item; move that I/O into a step${key} or use ctx.map`,
      ),
    );
    return false;
  }

  #warn(operation: Pick<Operation, 'kind' | 'name'>): void {
    const { handler, canSuspend } = this.#options;
    if (
      !canSuspend ||
      this.isIoDeclared ||
      this.#execution.isRelayed ||
      warnedHandlers.has(handler)
    ) {
      return;
    }
    warnedHandlers.add(handler);
    const location = callerLocation();
    if (location === null) return; // the handler is one of Skein's own
    process.emitWarning(
      `${location}: ${describeOperation(operation)} follows I/O outside a step, which every replay repeats; move that I/O into a step, or pass it to ctx.busy if it is meant to repeat`,
      { type: 'SkeinWarning', code: 'skein-replay-lint' },
    );
  }
}

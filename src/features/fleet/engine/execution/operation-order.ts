/**
 * Finds the position in the step log (the stored results of a message) of each operation that a
 * handler starts: a step, sleep, signal wait or call. Usually that is the next position. But if
 * parallel code does I/O outside steps, it can start its operations in a different order in each
 * run. So each operation is stored with a label (`branch`) that identifies it:
 *
 * - `2.0`: the operation is in element 2 of a `Promise.all`, which is itself in element 0 of an
 *   outer one.
 * - `?3`: the operation has a tag (see `branch-guard.ts`), or began after such I/O in code that the
 *   stack trace does not connect to the handler (`isHidden`). It is the fourth operation with its
 *   name and tag.
 * - `+3`: it is the fourth operation with its name, and follows an operation with a `?` label.
 * - `*`, followed by any indexes: it is *unordered*. A replay finds it by its name, and need not
 *   start it.
 * - The empty string: any other operation.
 *
 * Labels with `?` or `+` are called numbered. A position is claimed once an operation of this run
 * has taken it.
 *
 * A turn is here one stretch of handler code, until the microtasks are drained. An operation that
 * starts outside a turn must have been triggered by I/O.
 */
import {
  isNumbered,
  type LoggedOperation,
  type Operation,
  type OperationKind,
  type StepLog,
} from '../core/index.ts';
import { afterMicrotasks } from './call-sites.ts';

/** The stored operations of the handler itself, or of one item of `ctx.map`. */
type Sequence = Pick<StepLog, 'operations' | 'extent' | 'hasNumbered'>;

/** Which operations are unordered: all, or those that are not stored at their position. */
export type Unordered = 'all' | 'new';

export function isUnordered(operation: Pick<Operation, 'branch'> | undefined): boolean {
  return operation?.branch?.[0] === '*';
}

export class OperationOrder {
  /** Applies to the operations that start while it is set. */
  unordered: Unordered | undefined;
  /**
   * While it is set, an operation takes the first position that is stored with its name, or else a
   * free one.
   */
  isAnywhere = false;
  readonly #log: Sequence;
  /** The order that keeps track of turns. The items of `ctx.map` share that of their handler. */
  readonly #root: OperationOrder;
  readonly #claimedPositions: ReadonlyMap<number, unknown>;
  /** By kind, name and tag: how many operations outside `Promise.all` were started. */
  readonly #counts = new Map<string, number>();
  /** The lowest position that no operation has taken. */
  #next = 0;
  /**
   * Set by the first `?` label. From then on, every operation outside `Promise.all` gets a numbered
   * label.
   */
  #isNumbering = false;
  #isInTurn = false;
  #turns = 0;
  /** Whether the current turn was triggered by I/O outside steps. */
  #isInIoTurn = false;
  /** Whether no operation has been placed since that I/O. */
  #isFirstAfterIo = false;
  /** The numbers, kinds and names of the skipped operations that have numbered labels. */
  #skipped: Set<string> | undefined;

  constructor(log: Sequence, taken: ReadonlyMap<number, unknown>, root?: OperationOrder) {
    this.#root = root ?? this;
    this.#log = log;
    this.#claimedPositions = taken;
  }

  /** The number of the current turn, or -1 between turns. */
  get turn(): number {
    return this.#isInTurn ? this.#turns : -1;
  }

  /** Whether the running code was triggered by I/O outside steps. */
  get followsIo(): boolean {
    return !this.#isInTurn || this.#isInIoTurn;
  }

  get next(): number {
    while (
      this.#claimedPositions.has(this.#next) ||
      isUnordered(this.#log.operations.get(this.#next))
    ) {
      this.#next += 1;
    }
    return this.#next;
  }

  /**
   * Call just before the handler runs or continues. The operations that it starts until the
   * microtasks are drained have the same order in every run.
   */
  beginTurn(): void {
    if (this.#isInTurn) return;
    this.#turns += 1;
    this.#isInTurn = true;
    afterMicrotasks(this.#endTurn);
  }

  /**
   * Call from the handler's code. Between turns, it begins one that follows I/O. Returns the number
   * of the turn.
   */
  enterTurn(): number {
    if (!this.#isInTurn) this.#isInIoTurn = this.#isFirstAfterIo = true;
    this.beginTurn();
    return this.#turns;
  }

  /**
   * Assigns a position and a label to an operation. `indexes` comes from `currentBranch` in
   * `call-sites.ts`: the `Promise.all` indexes, an empty string in sequential code, or null if the
   * stack does not lead to the handler. `readHash` is given for an operation without effects, and
   * identifies what it reads.
   */
  place(
    kind: OperationKind,
    name: string,
    indexes: string | null,
    tag?: string,
    readHash?: string,
  ): Operation {
    const isSame = (logged: LoggedOperation | undefined): logged is LoggedOperation =>
      logged?.kind === kind && logged.name === name;
    if (this.isAnywhere && this.unordered === undefined) {
      // The label keeps other operations from taking this position, in whichever order they start.
      return {
        at: this.#findUnclaimed(isSame) ?? this.#firstFreePosition(),
        kind,
        name,
        branch: indexes || '+0',
      };
    }

    const isStoredUntagged = tag !== undefined && this.#isStoredUntagged(isSame, tag);
    const placed = this.#placeInOrder(kind, name, indexes, isStoredUntagged ? undefined : tag);
    const isAdded = readHash !== undefined && this.#isAdded(placed, readHash);
    // The items of a map are stored below its position, and all have to start again.
    if ((this.unordered === undefined && !isAdded) || kind === 'map') return placed;

    const branch = `*${indexes ?? ''}`;
    const isMatch = (logged: LoggedOperation | undefined): boolean =>
      isSame(logged) &&
      logged.branch === branch &&
      logged.tag === placed.tag &&
      !readsOtherData(logged, readHash);
    const stored = this.#findUnclaimed(isMatch, 0);
    if (
      stored === undefined &&
      this.unordered === 'new' &&
      isSame(this.#log.operations.get(placed.at))
    ) {
      return placed;
    }
    return { ...placed, at: stored ?? this.#firstFreePosition(), branch };
  }

  /**
   * Counts a stored operation that this run does not start, so that the others of its name keep
   * their numbers.
   */
  skip(logged: LoggedOperation): void {
    const key = logged.kind + logged.name + (logged.tag ?? '');
    if (isNumbered(logged)) (this.#skipped ??= new Set()).add(logged.branch.slice(1) + key);
    else if (logged.branch === '') this.#counts.set(key, (this.#counts.get(key) ?? 0) + 1);
  }

  #placeInOrder(
    kind: OperationKind,
    name: string,
    indexes: string | null,
    tag: string | undefined,
  ): Operation {
    const root = this.#root;
    root.enterTurn();
    const isAfterIo = root.#isFirstAfterIo;
    root.#isFirstAfterIo = false;

    const operation = tag === undefined ? { kind, name } : { kind, name, tag };
    if (indexes !== null && indexes !== '') {
      return { at: this.#findByBranch(indexes), ...operation, branch: indexes };
    }

    const key = kind + name + (tag ?? '');
    let count = this.#counts.get(key) ?? 0;
    while (this.#skipped?.has(count + key) === true) count += 1;
    this.#counts.set(key, count + 1);

    const isHidden = tag !== undefined || (isAfterIo && indexes === null);
    this.#isNumbering ||= isHidden;
    const at = this.#findByName(operation, count, isHidden);
    return this.#isNumbering
      ? { at, ...operation, branch: `${isHidden ? '?' : '+'}${count}` }
      : { at, ...operation };
  }

  readonly #endTurn = (): void => {
    this.#isInTurn = this.#isInIoTurn = this.#isFirstAfterIo = false;
  };

  /**
   * Whether an earlier run has stored an operation that now has a tag without one, as before its
   * code had a `key`.
   */
  #isStoredUntagged(
    isSame: (logged: LoggedOperation | undefined) => logged is LoggedOperation,
    tag: string,
  ): boolean {
    const untagged = this.#findUnclaimed((logged) => isSame(logged) && logged.tag === undefined);
    if (
      untagged === undefined ||
      this.#findUnclaimed((logged) => isSame(logged) && logged.tag === tag) !== undefined
    ) {
      return false;
    }
    // Otherwise it follows a tagged one, and belongs to that one's branch.
    return [...this.#log.operations.values()].find(isSame)?.tag === undefined;
  }

  /**
   * Whether newer code has added an operation without effects, at a position that is stored with
   * another one.
   */
  #isAdded({ at, kind, name }: Operation, readHash: string): boolean {
    const { operations } = this.#log;
    const logged = operations.get(at);
    if (logged === undefined || logged.state === 'void') return false;
    if (logged.kind === kind && logged.name === name) return readsOtherData(logged, readHash);

    // If the one before it does not show what it has read, that one may be the added one, and have
    // this one's result.
    const before = operations.get(at - 1);
    return before?.name !== name || before.dataHash !== undefined;
  }

  /**
   * The position of an operation in a `Promise.all` branch. In order of preference:
   * 1. The first unclaimed position that is stored with this label.
   * 2. The next position, if it is empty or has no label.
   * 3. The first position that is neither claimed nor stored.
   */
  #findByBranch(branch: string): number {
    const { next } = this;
    const logged = this.#log.operations.get(next);
    if (logged?.branch === branch) return next;
    const matchingPosition = this.#findUnclaimed((each) => each?.branch === branch);
    return (
      matchingPosition ??
      (logged === undefined || logged.branch === '' ? next : this.#firstFreePosition())
    );
  }

  /**
   * The position of an operation outside `Promise.all`. It is simply the next position, unless the
   * operation is hidden or the log has numbered labels. Then it is matched by its name and by
   * `count`, the number of earlier operations with that name.
   */
  #findByName(
    { kind, name, tag }: Omit<Operation, 'at'>,
    count: number,
    isHidden: boolean,
  ): number {
    const { next } = this;
    if (!isHidden && !this.#log.hasNumbered) return next;

    const isSame = (each: LoggedOperation | undefined): each is LoggedOperation =>
      each?.kind === kind && each.name === name && each.tag === tag;
    const matchingPosition = this.#findUnclaimed(
      (each) => isSame(each) && isNumbered(each) && Number(each.branch.slice(1)) === count,
    );
    if (matchingPosition !== undefined) return matchingPosition;

    // A new map must not pass over stored operations, because its items would repeat their work.
    if (isHidden && kind !== 'map') {
      return (
        this.#findUnclaimed((each) => isSame(each) && each.branch === '') ??
        this.#firstFreePosition()
      );
    }
    return (
      this.#findUnclaimed(
        (each) => each === undefined || !(isNumbered(each) || isUnordered(each)),
      ) ?? this.#firstFreePosition()
    );
  }

  #findUnclaimed(
    matches: (logged: LoggedOperation | undefined) => boolean,
    from: number = this.next,
  ): number | undefined {
    const { operations, extent } = this.#log;
    for (let at = from; at < extent; at++) {
      if (!this.#claimedPositions.has(at) && matches(operations.get(at))) return at;
    }
    return undefined;
  }

  #firstFreePosition(): number {
    let at = this.next;
    while (this.#claimedPositions.has(at) || this.#log.operations.has(at)) at += 1;
    return at;
  }
}

function readsOtherData({ dataHash }: LoggedOperation, readHash: string | undefined): boolean {
  return readHash !== undefined && dataHash !== undefined && dataHash !== readHash;
}

/**
 * Finds the position in the step log (the stored results of a message) of each operation that a handler starts: a step, sleep,
 * signal wait or call. Usually that is the next position. But if parallel code does I/O outside steps, it can start its
 * operations in a different order in each run. So each operation is stored with a label (`branch`) that identifies it:
 *
 * - `2.0`: the operation is in element 2 of a `Promise.all`, which is itself in element 0 of an outer one.
 * - `?3`: the operation began after such I/O, in code that the stack trace does not connect to the handler (`isHidden`). It is
 * the fourth operation with its name.
 * - `+3`: it is the fourth operation with its name, and follows an operation with a `?` label.
 * - `*`, followed by any indexes: it is *unordered*. A replay finds it by its name, and need not start it.
 * - The empty string: any other operation.
 *
 * Labels with `?` or `+` are called numbered. A position is claimed once an operation of this run has taken it.
 *
 * A turn is here one stretch of handler code, until the microtasks are drained. An operation that starts outside a turn must have
 * been triggered by I/O.
 */
import { afterMicrotasks } from '../inference.ts';
import { isNumbered, type LoggedOperation, type Operation, type OperationKind, type StepLog } from '../core/index.ts';

export interface PlacedOperation extends Operation {
  /** Whether it is the first operation since I/O outside steps. */
  readonly isAfterIo: boolean;
  /** Whether only its name distinguishes it from other operations, in this run or in the run that stored it. */
  readonly isUncertain: boolean;
  /**
   * Whether its branch of a `Promise.all` has done I/O outside steps, so that it may have taken a different item from a shared
   * queue than in an earlier run.
   */
  readonly isUnsteady?: boolean;
}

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
  /** While it is set, an operation takes the first position that is stored with its name, or else a free one. */
  isAnywhere = false;
  readonly #log: Sequence;
  /** The order that keeps track of turns. The items of `ctx.map` share that of their handler. */
  readonly #root: OperationOrder;
  readonly #claimedPositions: ReadonlyMap<number, unknown>;
  /** By kind and name: how many operations outside `Promise.all` were started. */
  readonly #counts = new Map<string, number>();
  /** The lowest position that no operation has taken. */
  #next = 0;
  /** Set by the first `?` label. From then on, every operation outside `Promise.all` gets a numbered label. */
  #isNumbering = false;
  #isInTurn = false;
  #turns = 0;
  /** Whether the current turn was triggered by I/O outside steps. */
  #isInIoTurn = false;
  #unsteadyBranches: Set<string> | undefined;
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

  get next(): number {
    while (this.#claimedPositions.has(this.#next) || isUnordered(this.#log.operations.get(this.#next))) this.#next += 1;
    return this.#next;
  }

  /**
   * Call just before the handler runs or continues. The operations that it starts until the microtasks are drained have the same
   * order in every run.
   */
  beginTurn(): void {
    if (this.#isInTurn) return;
    this.#turns += 1;
    this.#isInTurn = true;
    afterMicrotasks(this.#endTurn);
  }

  /**
   * Assigns a position and a label to an operation. `indexes` comes from `currentBranch` in `call-sites.ts`: the `Promise.all`
   * indexes, an empty string in sequential code, or null if the stack does not lead to the handler.
   */
  place(kind: OperationKind, name: string, indexes: string | null): PlacedOperation {
    if (this.isAnywhere && this.unordered === undefined) {
      const at = this.#findUnclaimed((logged) => logged?.kind === kind && logged.name === name) ?? this.#firstFreePosition();
      // The label keeps other operations from taking this position, in whichever order they start.
      return { at, kind, name, branch: indexes || '+0', isAfterIo: false, isUncertain: false };
    }

    const placed = this.#placeInOrder(kind, name, indexes);
    // The items of a map are stored below its position, and all have to start again.
    if (this.unordered === undefined || kind === 'map') return placed;

    const isSame = (logged: LoggedOperation | undefined): boolean => logged?.kind === kind && logged.name === name;
    const branch = `*${indexes ?? ''}`;
    const stored = this.#findUnclaimed((logged) => isSame(logged) && logged!.branch === branch, 0);
    if (stored === undefined && this.unordered === 'new' && isSame(this.#log.operations.get(placed.at))) return placed;
    return { ...placed, at: stored ?? this.#firstFreePosition(), branch };
  }

  /** Counts a stored operation that this run does not start, so that the others of its name keep their numbers. */
  skip(logged: LoggedOperation): void {
    const key = logged.kind + logged.name;
    if (isNumbered(logged)) (this.#skipped ??= new Set()).add(logged.branch.slice(1) + key);
    else if (logged.branch === '') this.#counts.set(key, (this.#counts.get(key) ?? 0) + 1);
  }

  #placeInOrder(kind: OperationKind, name: string, indexes: string | null): PlacedOperation {
    const isAfterIo = !this.#root.#isInTurn;
    this.#root.beginTurn();
    this.#root.#isInIoTurn ||= isAfterIo;

    if (indexes !== null && indexes !== '') {
      if (this.#isInIoTurn) (this.#unsteadyBranches ??= new Set()).add(indexes);
      const isUnsteady = this.#unsteadyBranches?.has(indexes) === true;
      return { at: this.#findByBranch(indexes), kind, name, branch: indexes, isAfterIo, isUncertain: false, isUnsteady };
    }

    let count = this.#counts.get(kind + name) ?? 0;
    while (this.#skipped?.has(count + kind + name) === true) count += 1;
    this.#counts.set(kind + name, count + 1);

    const isHidden = isAfterIo && indexes === null;
    this.#isNumbering ||= isHidden;
    const at = this.#findByName(kind, name, count, isHidden);
    const isUncertain = isHidden || this.#log.operations.get(at)?.branch[0] === '?';
    const label = this.#isNumbering ? { branch: `${isHidden ? '?' : '+'}${count}` } : {};
    return { at, kind, name, ...label, isAfterIo, isUncertain };
  }

  readonly #endTurn = (): void => {
    this.#isInTurn = this.#isInIoTurn = false;
  };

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
    return matchingPosition ?? (logged === undefined || logged.branch === '' ? next : this.#firstFreePosition());
  }

  /**
   * The position of an operation outside `Promise.all`. It is simply the next position, unless the operation is hidden or the log
   * has numbered labels. Then it is matched by its name and by `count`, the number of earlier operations with that name.
   */
  #findByName(kind: OperationKind, name: string, count: number, isHidden: boolean): number {
    const { next } = this;
    if (!isHidden && !this.#log.hasNumbered) return next;

    const isSame = (each: LoggedOperation | undefined): each is LoggedOperation => each?.kind === kind && each.name === name;
    const matchingPosition = this.#findUnclaimed(
      (each) => isSame(each) && isNumbered(each) && Number(each.branch.slice(1)) === count,
    );
    if (matchingPosition !== undefined) return matchingPosition;

    // A new map must not pass over stored operations, because its items would repeat their work.
    if (isHidden && kind !== 'map') {
      return this.#findUnclaimed((each) => isSame(each) && each.branch === '') ?? this.#firstFreePosition();
    }
    return (
      this.#findUnclaimed((each) => each === undefined || !(isNumbered(each) || isUnordered(each))) ?? this.#firstFreePosition()
    );
  }

  #findUnclaimed(matches: (logged: LoggedOperation | undefined) => boolean, from: number = this.next): number | undefined {
    const { operations, extent } = this.#log;
    for (let at = from; at < extent; at++) if (!this.#claimedPositions.has(at) && matches(operations.get(at))) return at;
    return undefined;
  }

  #firstFreePosition(): number {
    let at = this.next;
    while (this.#claimedPositions.has(at) || this.#log.operations.has(at)) at += 1;
    return at;
  }
}

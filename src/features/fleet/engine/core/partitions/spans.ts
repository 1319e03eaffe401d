/**
 * Tracks the work that one input causes across the partitions of a cluster, so that signals and
 * cancellation reach all of it. A *span* is one partition's record of that work, and `id` is always
 * the id of the input. Spans are unrelated to tracing.
 *
 * The partitions with a span form a tree, as in Dijkstra and Scholten, "Termination detection for
 * diffusing computations" (1980). When a partition receives its first message for an input, the
 * sender becomes its parent. Each message is acknowledged with a `release`: later messages at once,
 * and the first only when the partition's own work has ended.
 *
 * The root of the tree buffers the signals that are sent to the input. If a handler in another
 * partition waits for a signal, that partition asks the root for it with a `want`.
 */
import { type Id, type Json, type Millis, HighChurnMap } from '../../../../../core/kernel/index.ts';
import { userHash } from '../../../../../core/protocol/user-key.ts';
import type { TableOf } from '../../../../../core/ports/index.ts';
import type { Streams } from './streams.ts';
import { LINGER_MS, matchesSignal, type RemoteWaits } from '../handlers/waits.ts';
import type { Effects } from '../tables.ts';

export const SPAN_TABLE: TableOf<'span', Span> = 'span';
export const WANT_TABLE: TableOf<'want', SignalRequest> = 'want';
export const SPAN_TIMER = '#span ';

interface Span {
  readonly root: number;
  /** The parent partition, or null at the root. */
  readonly parent: number | null;
  /** By partition: the number of messages sent to it that it has not released. */
  readonly sent: Record<string, number>;
  cancelled?: true;
  /** At the root: the hash of the user of the first message that it sent. */
  readonly user?: string;
  /**
   * A partition that has a dead letter of this input. When the span ends, the unused signals go
   * there, so that a retry can receive them.
   */
  heir?: number;
}

interface SignalRequest {
  readonly id: Id;
  readonly from: number;
  readonly name: string;
}

export class Spans implements RemoteWaits {
  readonly #partition: number;
  readonly #streams: Streams;
  readonly #spans = new HighChurnMap<string, Span>();
  readonly #signalRequests = new Map<string, SignalRequest[]>();
  /** The spans that must not end before their timer fires. */
  readonly #lingering = new Set<string>();
  readonly #changed = new Set<string>();
  readonly #toCheck = new Set<string>();

  constructor(self: number, streams: Streams) {
    this.#partition = self;
    this.#streams = streams;
  }

  loadSpan(id: string, span: Span, now: Millis, out: Effects): void {
    this.#spans.set(id, { ...span, sent: { ...span.sent } });
    this.linger(id, now, out);
  }

  loadWant(value: SignalRequest): void {
    this.#addRequest(value);
  }

  isOpen(id: string): boolean {
    const span = this.#spans.get(id);
    return span !== undefined && span.cancelled === undefined;
  }

  isCancelled(id: string): boolean {
    return this.#spans.get(id)?.cancelled === true;
  }

  userOf(id: string): string | undefined {
    return this.#spans.get(id)?.user;
  }

  /** Whether this partition is not the root, so that another partition keeps the signals. */
  isBranch(id: string): boolean {
    return (this.#spans.get(id)?.parent ?? null) !== null;
  }

  /** Counts a message to another partition, and returns the root. */
  sent(id: Id, to: number, user?: string): number {
    const span: Span = this.#spans.get(id) ?? {
      root: this.#partition,
      parent: null,
      sent: {},
      ...(user && { user: userHash(user) }),
    };
    span.sent[to] = (span.sent[to] ?? 0) + 1;
    this.#save(id, span);
    return span.root;
  }

  received(id: Id, from: number, root: number, out: Effects): void {
    if (this.#spans.has(id)) this.#streams.send(from, { is: 'release', id }, out);
    else this.#save(id, { root, parent: from, sent: {} });
  }

  released(id: Id, by: number, heir: number | undefined): void {
    const span = this.#spans.get(id)!;
    if (heir !== undefined) span.heir = heir;
    if ((span.sent[by]! -= 1) === 0) delete span.sent[by];
    this.#save(id, span);
  }

  /** Passes a cancellation down the tree. Returns whether other partitions have work to cancel. */
  cancel(id: Id, out: Effects): boolean {
    const span = this.#spans.get(id);
    if (span === undefined || span.cancelled === true) return false;
    const children = Object.keys(span.sent);
    this.#save(id, { ...span, cancelled: true });
    for (const to of children) this.#streams.send(Number(to), { is: 'cancel', id }, out);
    return children.length > 0;
  }

  want(id: Id, name: string, out: Effects): void {
    const root = this.#spans.get(id)?.root ?? this.#partition;
    if (root !== this.#partition) this.#streams.send(root, { is: 'want', id, name }, out);
  }

  /**
   * At the root: records that a handler in the partition `from` waits for a signal that has not
   * arrived yet.
   */
  wanted(id: Id, from: number, name: string, out: Effects): void {
    if (
      !this.#spans.has(id) ||
      this.#signalRequests.get(id)?.some((one) => one.from === from && one.name === name) === true
    ) {
      return;
    }
    const want = { id, from, name };
    this.#addRequest(want);
    out.put(WANT_TABLE, wantKey(want), want);
  }

  awaited(id: string): readonly string[] {
    return this.#signalRequests.get(id)?.map(({ name }) => name) ?? [];
  }

  /**
   * At the root: forwards a signal to a partition that has asked for it. Returns false if none has.
   */
  pass(id: string, name: string, data: Json, out: Effects): boolean {
    const wants = this.#signalRequests.get(id) ?? [];
    const index = wants.findIndex((one) => matchesSignal(name, one.name));
    if (index < 0 || !this.isOpen(id)) return false;
    const want = wants.splice(index, 1)[0]!;
    out.put(WANT_TABLE, wantKey(want), null);
    this.#streams.send(want.from, { is: 'signal', id: want.id, name, data }, out);
    return true;
  }

  /**
   * Keeps the span open for a moment. An emitted message may be passing the host's policy gate, and
   * is in no queue meanwhile.
   */
  linger(id: string, now: Millis, out: Effects): void {
    if (!this.#spans.has(id)) return;
    this.#lingering.add(id);
    out.timer(SPAN_TIMER + id, now + LINGER_MS);
  }

  fire(timer: string): void {
    const id = timer.slice(SPAN_TIMER.length);
    this.#lingering.delete(id);
    this.touch(id);
  }

  /**
   * Call when an item of this input has ended, so that `flush` checks whether its span has ended
   * too.
   */
  touch(id: string): void {
    if (this.#spans.has(id)) this.#toCheck.add(id);
  }

  /**
   * Writes the spans that have changed, and ends those without work. Returns the id of each ended
   * span, paired with the partition to send its unused signals to. Only the root sends signals, and
   * only to an `heir` other than itself; in all other cases the partition is undefined.
   */
  flush(
    hasItems: (id: string) => boolean,
    hasDeadLetter: (id: string) => boolean,
    out: Effects,
  ): [Id, number | undefined][] {
    const ended: [Id, number | undefined][] = [];
    for (const id of this.#toCheck) {
      const span = this.#spans.get(id)!;
      if (Object.keys(span.sent).length > 0 || this.#lingering.has(id) || hasItems(id)) {
        if (this.#changed.has(id)) out.put(SPAN_TABLE, id, { ...span, sent: { ...span.sent } });
        continue;
      }
      const heir = hasDeadLetter(id) ? this.#partition : span.heir;
      const release = {
        is: 'release',
        id: id as Id,
        ...(heir === undefined ? {} : { heir }),
      } as const;
      if (span.parent !== null) this.#streams.send(span.parent, release, out);
      for (const want of this.#signalRequests.get(id) ?? []) {
        out.put(WANT_TABLE, wantKey(want), null);
      }
      out.put(SPAN_TABLE, id, null);
      this.#signalRequests.delete(id);
      this.#spans.delete(id);
      ended.push([id as Id, span.parent === null && heir !== this.#partition ? heir : undefined]);
    }
    this.#toCheck.clear();
    this.#changed.clear();
    return ended;
  }

  #save(id: string, span: Span): void {
    this.#spans.set(id, span);
    this.#changed.add(id);
    this.#toCheck.add(id);
  }

  #addRequest(want: SignalRequest): void {
    const wants = this.#signalRequests.get(want.id);
    if (wants === undefined) this.#signalRequests.set(want.id, [want]);
    else wants.push(want);
  }
}

function wantKey({ id, from, name }: SignalRequest): string {
  return `${id}/${from}/${name}`;
}

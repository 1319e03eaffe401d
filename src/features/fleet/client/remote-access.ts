/**
 * Implements `MessageAccess` (looking up, streaming, signalling and approving messages) for a fleet
 * in another process, over any request transport: a fleet's command socket, or the link to a
 * partition. The reads of all streams are multiplexed onto a few long polls.
 */
import { randomUUID } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { SkeinError } from '../../../core/kernel/index.ts';
import {
  type AccessRequest,
  type MessageAccess,
  type SingleRequest,
  StopToken,
  type StreamCursor,
  type StreamPage,
} from '../engine/client/message-access.ts';
import {
  takeBatch,
  isTransientPartitionError,
  type PartitionReply,
} from '../partition/requests.ts';
import { decodeError, encodeError } from './wire.ts';
import type { Asker } from '../../../platform/ask.ts';

const POLL_MS = 1_000;
const POLLS_MAX = 3;

/**
 * The answer to a poll. Each `page` has the next events of one stream, and `index` says which of
 * the request's cursors it belongs to.
 */
type Pages = (readonly [index: number, page: PartitionReply<StreamPage>])[];

type AccessRequests = { read(request: Extract<AccessRequest, { method: 'read' }>): Pages } & {
  [Name in SingleRequest]: (request: {
    op: 'message';
    args: readonly unknown[];
  }) => Awaited<ReturnType<MessageAccess[Name]>>;
};

type Request = Asker<AccessRequests, 'method'>;

const FORWARDED_METHODS: readonly SingleRequest[] = [
  'parts',
  'search',
  'threads',
  'deliver',
  'approvals',
  'decide',
];

export function remoteAccess(send: (request: AccessRequest) => Promise<unknown>): MessageAccess {
  const request = send as Request;
  const polls = new StreamPolls(request);
  const forwarded = FORWARDED_METHODS.map((method) => [
    method,
    (...args: unknown[]) => send({ op: 'message', method, args }),
  ]);
  return {
    ...(Object.fromEntries(forwarded) as Pick<MessageAccess, SingleRequest>),
    // In JSON, a missing user would become null.
    parts: (id, user, isLatest = false) =>
      request({
        op: 'message',
        method: 'parts',
        args: user === undefined ? [id] : [id, user, isLatest],
      }),
    read: (cursor, stop) => polls.read(cursor, stop),
  };
}

/** The fleet's side: answers the requests that `remoteAccess` sends. */
export class AccessServer {
  readonly #access: MessageAccess;
  readonly #polls = new Map<string, () => void>();

  constructor(access: MessageAccess) {
    this.#access = access;
  }

  async answer(request: AccessRequest): Promise<unknown> {
    if (request.method === 'read') return this.#read(request);
    if (!FORWARDED_METHODS.includes(request.method)) {
      throw new SkeinError(
        'unsupported',
        'the fleet runs a version of Skein that does not support this request',
      );
    }
    return (this.#access[request.method] as (...args: readonly unknown[]) => unknown)(
      ...request.args,
    );
  }

  /**
   * Serves a long poll. It answers as soon as one stream has data, or after `POLL_MS`. `poll` is
   * the poll's id, and `replaces` is the id of an earlier poll to end now. `takeBatch` limits the
   * answer to the pages that fit in one message.
   */
  async #read({
    poll,
    cursors,
    replaces = '',
  }: Extract<AccessRequest, { method: 'read' }>): Promise<Pages> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const stop = new StopToken();
    const timer = setTimeout(resolve, POLL_MS);
    const pages: Pages = [];
    this.#polls.get(replaces)?.();
    this.#polls.set(poll, resolve);
    for (const [index, cursor] of cursors.entries()) {
      void this.#access
        .read(cursor, stop)
        .then(
          (value) => value === null || pages.push([index, { value }]),
          (error: unknown) => pages.push([index, { error: encodeError(error) }]),
        )
        .then(() => resolve());
    }
    await promise;
    await nextTurn(); // lets the other streams of the same commit arrive
    stop.stop();
    clearTimeout(timer);
    this.#polls.delete(poll);
    // A temporary failure of the partition fails the whole poll, instead of becoming one stream's
    // error.
    for (const [, page] of pages) {
      if ('error' in page && isTransientPartitionError(page.error)) throw decodeError(page.error);
    }
    return takeBatch(pages);
  }
}

/**
 * A caller's request for the next page of one stream. `stop` cancels it, and `waiters` are called
 * once `outcome` is set.
 */
interface Read {
  readonly cursor: StreamCursor;
  readonly stop: StopToken;
  readonly waiters: Set<() => void>;
  outcome: PartitionReply<StreamPage> | { readonly thrown: unknown } | null;
}

/**
 * The client's side: batches the reads of all streams into at most `POLLS_MAX` concurrent long
 * polls.
 */
class StreamPolls {
  readonly #request: Request;
  /** The polls in flight, by id, each with the reads that it serves. */
  readonly #polls = new Map<string, readonly Read[]>();
  #queuedReads: Read[] = [];

  constructor(request: Request) {
    this.#request = request;
  }

  async read(cursor: StreamCursor, stop: StopToken): Promise<StreamPage | null> {
    const read: Read = { cursor, stop, waiters: new Set(), outcome: null };
    this.#enqueue(read);
    await stop.wait(read.waiters);
    const { outcome } = read;
    if (outcome === null || 'value' in outcome) return outcome?.value ?? null;
    throw 'thrown' in outcome ? outcome.thrown : decodeError(outcome.error);
  }

  #enqueue(read: Read): void {
    if (this.#queuedReads.push(read) === 1) setImmediate(() => void this.#poll());
  }

  /**
   * Starts a poll for the queued reads. If `POLLS_MAX` polls are already in flight, the new poll
   * replaces the one with the fewest reads, and takes over its reads. That way a new read never has
   * to wait for polls of idle streams. Reads that get no page are queued again.
   */
  async #poll(): Promise<void> {
    const isOpen = ({ outcome, stop }: Read): boolean => outcome === null && !stop.isStopped;
    const newReads = this.#queuedReads.filter(isOpen);
    this.#queuedReads = [];
    if (newReads.length === 0) return;
    const [replaces, inheritedReads = []] =
      this.#polls.size < POLLS_MAX
        ? []
        : [...this.#polls].reduce((a, b) => (b[1].length < a[1].length ? b : a));
    const poll = randomUUID();
    const reads = [...inheritedReads.filter(isOpen), ...newReads];
    const settle = (read: Read, outcome: Read['outcome']): void => {
      read.outcome ??= outcome;
      for (const wake of read.waiters) wake();
    };
    this.#polls.delete(replaces ?? '');
    this.#polls.set(poll, reads);
    try {
      const cursors = reads.map(({ cursor }) => cursor);
      for (const [index, page] of await this.#request({
        op: 'message',
        method: 'read',
        poll,
        cursors,
        replaces,
      })) {
        settle(reads[index]!, page);
      }
    } catch (thrown) {
      for (const read of this.#polls.get(poll) ?? []) settle(read, { thrown });
    }
    for (const read of this.#polls.get(poll) ?? []) if (isOpen(read)) this.#enqueue(read);
    this.#polls.delete(poll);
  }
}

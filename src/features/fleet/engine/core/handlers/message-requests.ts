/**
 * The flow actor's side of `ctx.sendSignal`, `ctx.cancel` and `ctx.result`, with which a handler
 * addresses another message. A request takes effect in the commit that ends its operation, so it
 * happens exactly once. Until then it is a stored wait.
 *
 * - A *child* is an input that a handler has sent with `ctx.start`. Its id and its result belong to
 *   the partition of its `parent`, even if another partition handles it.
 * - When a child ends, the archive stores its result in `RESULT_TABLE` and *holds* it: it does not
 *   expire while the parent may continue. A parent that already waits is answered at once
 *   (`childEnded`), and one that asks later from the table (`read`). Either way, `#answerParent`
 *   copies the result to the parent's step log and, unless it is a failure, *releases* it to
 *   expire.
 * - In a cluster, a message that is not open here is searched for with `find` transfers, which
 *   carry no data. The signal or the cancellation then goes to the partition that has answered with
 *   its id.
 */
import type { Id, Json } from '../../../../../core/kernel/index.ts';
import type { Context, RecordsInput } from '../../../../../core/ports/index.ts';
import { recordValue } from '../../../../../core/ports/tables.ts';
import { userHash } from '../../../../../core/protocol/user-key.ts';
import { linkToParent } from '../../../../../migrations/features/fleet/engine/core/started-messages.ts';
import { RESULT_TABLE } from '../retention/archive.ts';
import type { Item } from '../items.ts';
import { reportDropped } from '../reports/leftovers.ts';
import type { Lifecycle } from '../lifecycle.ts';
import {
  type Ending,
  type MessageRequest,
  type MessageTarget,
  type Operation,
  operationIdentity,
} from './steps.ts';
import type { RequestTransfer } from '../partitions/streams.ts';
import { sentSignalName, signalFieldKey, traceUser, USER_TABLE } from '../retention/user-index.ts';
import type { Wait } from './waits.ts';
import type { ColdEffects } from '../tables.ts';

/** The prefix of the reads of a child's stored result. */
export const RESULT_READ = '#result ';

const RECEIVERS_MAX = 1_000;

type Delivery = Exclude<MessageRequest, { is: 'result' }>;
type Search = Pick<Extract<RequestTransfer, { is: 'find' }>, 'target' | 'sender'>;
type Found = Pick<Extract<RequestTransfer, { is: 'found' }>, 'id' | 'refusal'>;

export class MessageRequests {
  readonly #work: Lifecycle;

  constructor(work: Lifecycle) {
    this.#work = work;
  }

  begin(
    item: Item,
    operation: Operation,
    request: MessageRequest,
    context: Context,
    out: ColdEffects,
  ): void {
    const { partition, items } = this.#work;
    if (request.is === 'result') return this.#awaitChild(item, operation, request.id, out);
    if (request.is === 'signal' && request.userField !== undefined) {
      out.put(USER_TABLE, signalFieldKey(request.name, request.userField), true);
    }

    const found = this.#find(searchFor(item, request));
    if (found.id !== undefined || partition === undefined || partition.layout.count === 1) {
      return this.#conclude(item, operation, request, found, undefined, context, out);
    }

    const all = Array.from({ length: partition.layout.count }, (_, number) => number);
    const others = all.filter((number) => number !== partition.number);
    items.append(item, { is: 'begun', ...operationIdentity(operation) }, out);
    const wait = { ...operationIdentity(operation), until: null, request };

    // Ask the partition that the id names first, because the message is most likely open there.
    const { id } = request.target;
    const home = id === undefined ? undefined : homePartition(id);
    if (home !== undefined && others.includes(home)) {
      const rest = others.filter((number) => number !== home);
      this.#ask(item, wait, context.nextId(), [home], rest, out);
    } else {
      this.#ask(item, wait, context.nextId(), others, [], out);
    }
  }

  /** Call after loading. Repeats the reads of results, which are not durable. */
  restore(items: readonly Item[], out: ColdEffects): void {
    for (const item of items) {
      for (const { at, request } of this.#work.waits.of(item.key)) {
        if (request?.is === 'result' && this.#openChild(request.id) === undefined) {
          readResult(item, at, request.id, out);
        }
      }
    }
  }

  /** The open children whose results the item waits for. */
  awaitedChildren({ key }: Item): Item[] {
    return this.#work.waits.of(key).flatMap(({ request }) => {
      if (request?.is !== 'result') return [];
      return this.#openChild(request.id) ?? [];
    });
  }

  /**
   * Passes a child's result to its parent. If the parent is in another partition, the result
   * normally returns there as the reply to the forwarded message. A retried dead letter
   * (`isRetried`) owes no such reply, so its result is sent from here, and replaces the failure
   * that the parent's partition has stored.
   */
  childEnded({ id, record }: Item, ending: Ending, isRetried: boolean, out: ColdEffects): void {
    const { partition } = this.#work;
    const parent = record.parent!;
    const home = homePartition(id);
    if (partition === undefined || home === partition.number) {
      this.#answerParent(parent, id, ending, out);
    } else if (isRetried) {
      partition.streams.send(home, { is: 'result', id, agent: record.agent, parent, ending }, out);
    }
  }

  /** Handles the records of a read under `RESULT_READ`. */
  read({ key, records }: RecordsInput, out: ColdEffects): void {
    const [parentKey, at] = key.slice(RESULT_READ.length).split(' at ') as [string, string];
    const request = this.#work.waits.of(parentKey).find((wait) => wait.at === Number(at))?.request;
    // The child may be open again, because its dead letter was retried.
    if (request?.is !== 'result' || this.#openChild(request.id) !== undefined) return;

    const result = records
      .map(({ value }) => recordValue(RESULT_TABLE, value))
      .find(({ isOffered }) => isOffered);
    let ending: Ending;
    if (result === undefined) {
      const message = `the result of ${request.id} has expired or was erased`;
      ending = { error: { kind: 'failed', reason: 'not-found', message } };
    } else if (result.error === undefined) {
      ending = { value: result.value ?? null };
    } else {
      ending = { error: result.error };
    }
    this.#answerParent(parentKey, request.id, ending, out);
  }

  /** Applies a transfer from the partition `from`. */
  receive(transfer: RequestTransfer, from: number, context: Context, out: ColdEffects): void {
    const { partition, archive } = this.#work;
    switch (transfer.is) {
      case 'find': {
        const { key, token } = transfer;
        const found = this.#find(transfer);
        return partition!.streams.send(from, { is: 'found', key, token, ...found }, out);
      }
      case 'found':
        return this.#receiveAnswer(transfer, from, context, out);
      case 'signal-sent':
        return this.#signal(transfer.id, transfer.name, transfer.data, transfer.by, out);
      case 'result': {
        const { id, agent, parent, ending } = transfer;
        const result = { ...ending, isOffered: true, isLast: true, isOnly: false, remote: from };
        archive.putResult(id, agent, result, context.now, out, parent);
        return this.#answerParent(parent, id, ending, out);
      }
    }
  }

  #awaitChild(parent: Item, operation: Operation, id: Id, out: ColdEffects): void {
    const work = this.#work;
    const child = this.#openChild(id);
    const blocker = child === undefined ? null : work.findBlocker(parent, child);
    if (child !== undefined && blocker !== null) {
      const { agent, type } = child.record;
      const message = `waiting for the ${type} that ${parent.record.agent} started would deadlock: ${agent} handles its ordering key in order, and ${blocker} waits for this handler; use another key, or do not wait for it`;
      return work.endOperation(parent, operation, { error: { kind: 'deadlock', message } }, out);
    }

    const identity = operationIdentity(operation);
    work.items.append(parent, { is: 'begun', ...identity }, out);
    work.waits.store(parent, { ...identity, until: null, request: { is: 'result', id } }, out);
    if (child === undefined) return readResult(parent, operation.at, id, out);
    linkToParent(child, parent, work.items);
  }

  #openChild(id: Id): Item | undefined {
    const work = this.#work;
    return work.items
      .forMessage(id)
      .find(({ record }) => record.resultId === id && work.offers(record.agent, record.type));
  }

  #answerParent(key: string, id: Id, ending: Ending, out: ColdEffects): void {
    const work = this.#work;
    // A failure stays held, because a retry of the child's dead letter replaces it.
    const isFinal = ending.error === undefined || ending.error.kind === 'cancelled';
    const waits = work.waits
      .of(key)
      .filter(({ request }) => request?.is === 'result' && request.id === id);
    for (const wait of waits) {
      work.waits.remove(key, wait, out);
      const answer = isFinal ? { ...ending, child: id } : ending;
      work.endOperation(work.items.get(key)!, wait, answer, out);
      if (isFinal) work.archive.release(id, out);
    }
  }

  /**
   * Looks for the target among the messages whose signals this partition keeps, and checks that the
   * sender may signal it.
   */
  #find({ target, sender }: Search): Found {
    const { partition, waits, items } = this.#work;
    const id = candidateIds(target, partition?.layout.count ?? 1).find(
      (candidate) => partition?.spans.isBranch(candidate) !== true && waits.isOpen(candidate),
    );
    if (id === undefined) return {};
    if (sender === undefined) return { id };

    const records = [...items.causedBy(id)].map(({ record }) => record);
    const users = [
      partition?.spans.userOf(id),
      ...records.map(({ user }) => user && userHash(user)),
    ];
    const refuse = (reason: string, message: string): Found => ({
      id,
      refusal: { kind: 'failed', reason, message },
    });

    // The data is stored with the message that receives it, where the erasure of another user would
    // not find it.
    if (sender.user !== undefined && !users.includes(sender.user)) {
      return refuse(
        'denied',
        `a user's message can signal only messages of the same user, and ${id} is not one`,
      );
    }

    // If only other partitions work on the input, any agent may be the receiver.
    const mayReceive = (name: string): boolean =>
      records.length === 0 || records.some(({ agent }) => agent === name);
    const barred = sender.barred.find(mayReceive);
    if (barred !== undefined) {
      return refuse(
        'denied',
        `a policy forbids this signal to ${barred}, or requires an approval, which a signal cannot wait for`,
      );
    }

    if (!waits.isFull(id)) return { id };
    return refuse('overloaded', `message ${id} has too many signals that no handler has taken yet`);
  }

  /**
   * Stores the wait, and asks the partitions `first`. Those in `rest` are asked if none of them has
   * the message.
   */
  #ask(
    item: Item,
    wait: Wait,
    token: Id,
    first: readonly number[],
    rest: readonly number[],
    out: ColdEffects,
  ): void {
    const { partition, waits } = this.#work;
    const search = searchFor(item, wait.request as Delivery);
    waits.store(item, { ...wait, search: { token, pending: first.length, rest } }, out);
    for (const to of first) {
      partition!.streams.send(to, { is: 'find', key: item.key, token, ...search }, out);
    }
  }

  #receiveAnswer(
    answer: Extract<RequestTransfer, { is: 'found' }>,
    from: number,
    context: Context,
    out: ColdEffects,
  ): void {
    const { waits, items } = this.#work;
    const wait = waits.of(answer.key).find(({ search }) => search?.token === answer.token);
    if (wait === undefined) return; // another partition has answered, or the sender has ended

    const item = items.get(answer.key)!;
    const search = wait.search!;
    waits.remove(item.key, wait, out);

    const isLastAnswer = search.pending === 1 && search.rest.length === 0;
    if (answer.id !== undefined || isLastAnswer) {
      this.#conclude(item, wait, wait.request as Delivery, answer, from, context, out);
    } else if (search.pending > 1) {
      waits.store(item, { ...wait, search: { ...search, pending: search.pending - 1 } }, out);
    } else {
      this.#ask(item, wait, search.token, search.rest, [], out);
    }
  }

  /**
   * Ends the operation, and delivers the request if its target was found: here, or in the partition
   * `remote`.
   */
  #conclude(
    item: Item,
    operation: Operation,
    request: Delivery,
    { id, refusal }: Found,
    remote: number | undefined,
    context: Context,
    out: ColdEffects,
  ): void {
    const work = this.#work;
    const by = `agent ${item.record.agent}`;
    const ending = refusal === undefined ? { value: id !== undefined } : { error: refusal };
    work.endOperation(item, operation, ending, out);
    if (id === undefined || refusal !== undefined) return;

    if (request.is === 'cancel') {
      if (remote === undefined) work.cancellation.cancelInput(id, context, out, by);
      else work.partition!.streams.send(remote, { is: 'cancel', id }, out);
      return;
    }

    const { name, data } = request;
    const { user } = item.record;
    if (user !== undefined) traceUser(user, 'sent', sentSignalName(id, data), out);
    if (remote === undefined) this.#signal(id, name, data, by, out);
    else work.partition!.streams.send(remote, { is: 'signal-sent', id, name, data, by }, out);
  }

  /**
   * The message may have ended while the signal came from another partition. Its sender was told
   * that it is open.
   */
  #signal(id: Id, name: string, data: Json, by: string, out: ColdEffects): void {
    if (this.#work.waits.signal(id, name, data, out) !== 'taken') {
      return reportDropped(this.#work, [{ id, name }], out);
    }
    out.audit({ kind: 'decision', body: { message: id, signal: name, by } });
  }
}

function searchFor({ record: { user } }: Item, request: Delivery): Search {
  if (request.is === 'cancel') return { target: request.target };
  const { target, barred } = request;
  return { target, sender: user === undefined ? { barred } : { barred, user: userHash(user) } };
}

/**
 * The ids that the target may have. That of a chosen id ends with the partition at which the
 * message has entered.
 */
function candidateIds({ id, stem, userStem }: MessageTarget, partitions: number): Id[] {
  const ids = id === undefined ? [] : [id];
  for (const start of [userStem, stem]) {
    if (start === undefined) continue;
    for (let number = 0; number < partitions; number++) {
      ids.push((start + number.toString(16).padStart(2, '0')) as Id);
    }
  }
  return ids;
}

function homePartition(id: Id): number {
  return Number.parseInt(id.slice(-2), 16);
}

function readResult({ key }: Item, at: number, id: Id, out: ColdEffects): void {
  out.read(`${RESULT_READ}${key} at ${at}`, {
    table: RESULT_TABLE,
    prefix: `${id}/`,
    limit: RECEIVERS_MAX,
  });
}

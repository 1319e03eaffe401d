/**
 * In a cluster, a fleet's flow is split into partitions that send each other numbered *transfers*,
 * through `streams`. This file applies the transfers that another partition has sent: messages,
 * results, cancellations, signals, and permits under per-key limits.
 *
 * - `lines` are the agents' queues.
 * - A *stand-in* is a local item that waits for the result of an item in the partition `remote`.
 *   That item has the stand-in's partition as its `origin`.
 * - A *callee* is an item that another item has called, and its `owner` is that caller.
 *   `recovery.retained` keeps a callee's progress or result (`ending`), in case the call is
 *   repeated.
 * - `spans` tracks which partitions work on an input. One of them, the `root`, stores the input's
 *   signals. Another partition requests a signal with `want`, and sends back an unused one with
 *   `signal-returned`.
 */
import { addRejections } from '../rejections.ts';
import type { Context } from '../../../../../core/ports/index.ts';
import { relayBatch } from '../handlers/relay.ts';
import { decodeMessageRecord } from '../items.ts';
import type { Partition } from './partition.ts';
import type { MessageTransfer, Transfer, TransferBatch, TransferReceipt } from './streams.ts';
import type { Workload } from '../workload.ts';
import { setRetired } from '../retirements.ts';
import type { ColdEffects } from '../tables.ts';

export class Arrivals {
  readonly #work: Workload;
  readonly #partition: Partition;

  constructor(work: Workload, partition: Partition) {
    this.#work = work;
    this.#partition = partition;
  }

  /**
   * Applies a batch, skipping transfers that were already received. During a rolling upgrade it
   * stops before a message whose agent or contract only the sender's code knows.
   */
  receive(
    from: number,
    { first, transfers }: TransferBatch,
    context: Context,
    out: ColdEffects,
  ): TransferReceipt {
    const { lines, contracts } = this.#work;
    const { streams } = this.#partition;
    let upTo = streams.receivedFrom(from);
    let problem =
      first > upTo + 1 ? `it has not received the transfers ${upTo + 1} to ${first - 1}` : null;
    for (const transfer of problem === null ? transfers.slice(upTo + 1 - first) : []) {
      if (
        transfer.is === 'message' &&
        !(lines.has(transfer.agent) && contracts.has(transfer.type))
      ) {
        problem = `the code of its node has no agent ${transfer.agent} for ${transfer.type}`;
        break;
      }
      this.#apply(from, transfer, context, out);
      upTo += 1;
    }
    streams.markReceived(from, upTo, out);
    const { congested } = this.#work;
    return problem === null ? { upTo, congested } : { upTo, congested, problem };
  }

  #apply(from: number, transfer: Transfer, context: Context, out: ColdEffects): void {
    const work = this.#work;
    const { spans, streams } = this.#partition;

    switch (transfer.is) {
      case 'message':
        return this.#acceptMessage(from, transfer, context, out);
      case 'permit':
        return work.keyLimits.receive(transfer, from, context.now, out);
      case 'retirement':
        return setRetired(work, transfer.shard, transfer.isRetired, context, out);
      case 'claim':
        return work.claims.receive(transfer, from, context.now, out);
      case 'key':
        return work.emittedKeys.receive(transfer, from, context, out);
      case 'find':
      case 'found':
      case 'signal-sent':
      case 'result':
        return work.requests.receive(transfer, from, context, out);
      case 'output':
        return work.archive.publish(decodeMessageRecord(transfer.message), out);

      case 'ended': {
        const standIn = work.items.get(transfer.key);
        if (standIn?.record.remote !== from) return;
        if (standIn.record.cancelled === true) {
          return work.cancellation.end(standIn, transfer.ending, context, out);
        }
        return work.finish(standIn, transfer.ending, context, out);
      }

      case 'cancel-item': {
        const item = work.items.get(transfer.key);
        return item === undefined
          ? undefined
          : void work.cancellation.cancel([item], context, out, transfer.isStop);
      }
      case 'relayed':
        return relayBatch(
          work,
          { key: transfer.key, partition: this.#partition.number },
          transfer.batch,
          out,
        );
      case 'cancel':
        return void work.cancellation.cancelInput(transfer.id, context, out);

      // The sender's work on the input has ended. `heir` is a partition with a dead letter of it,
      // which gets the unused signals.
      case 'release':
        return spans.released(transfer.id, from, transfer.heir);
      // The caller `owner` will not repeat its calls, so nothing of its callees has to be retained.
      case 'release-callees':
        return work.recovery.releaseOwner(transfer.owner);

      case 'want': {
        const { id, name } = transfer;
        const kept = work.waits.take(id, name, out);
        if (kept === null) return spans.wanted(id, from, name, out);
        return streams.send(from, { is: 'signal', id, name: kept.name, data: kept.data }, out);
      }
      case 'signal': {
        const { id, name, data } = transfer;
        if (!work.waits.deliver(id, name, data, out)) {
          return streams.send(from, { ...transfer, is: 'signal-returned' }, out);
        }
        // The root remembers only one request for each partition and signal name. Other handlers
        // here may still be waiting, so request their signals again.
        for (const awaited of work.waits.describe(id).awaited) spans.want(id, awaited, out);
        return;
      }
      case 'signal-returned':
        return void work.waits.signal(transfer.id, transfer.name, transfer.data, out, true);
    }
  }

  #acceptMessage(
    from: number,
    transfer: MessageTransfer,
    context: Context,
    out: ColdEffects,
  ): void {
    const work = this.#work;
    const { spans } = this.#partition;
    const { agent, root, isAwaited, owner, callers, followed, options } = transfer;
    const message = this.#partition.unpack(transfer.message);
    const { correlation } = message;
    spans.received(correlation, from, root, out);
    // `followed` is the sender's loop detection for this input: `looped` counts the messages sent
    // around a cycle since the time `since`. Adopt it if it is newer or higher.
    if (followed !== undefined) {
      const known = work.trackInput(correlation, followed.at);
      if (
        followed.since > known.since ||
        (followed.since === known.since && followed.looped > known.looped)
      ) {
        Object.assign(known, { looped: followed.looped, since: followed.since });
      }
    }
    // A repeated call may find that its callee has already finished, or is open again because its
    // dead letter was retried.
    const key = `${agent}/${message.id}`;
    const { ending } = work.recovery.retained.get(key) ?? {};
    if (ending !== undefined) {
      work.recovery.retained.put(key, null, out);
      return this.#partition.streams.send(from, { is: 'ended', key, ending }, out);
    }
    // Only a message that is not a call (it has no `owner`) may be delayed or debounced.
    const item =
      work.items.get(key) ??
      work.accept(agent, message, options, owner === undefined, context, out);
    item.record.callers = callers;
    if (owner !== undefined) item.record.owner = owner;
    if (transfer.parent !== undefined) item.record.parent = transfer.parent;
    if (transfer.payers !== undefined) item.record.payers = transfer.payers;
    addRejections(item.record, transfer.earlierRejections);
    if (isAwaited === true) item.record.origin = from;
    if (isAwaited === true && owner === undefined) item.record.resultId = message.id;
    work.items.save(item);
    // If progress was retained for this item, continue from it.
    work.recovery.adopt(item, context, out);
    if (spans.isCancelled(correlation)) work.cancellation.cancel([item], context, out);
  }
}

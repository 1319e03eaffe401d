/**
 * The client's side of the backlog, the durable queue for messages that are sent while a fleet is
 * down. A send goes to the fleet if it answers, and is otherwise added to the backlog.
 */
import { ClosedError } from '../../../core/kernel/index.ts';
import type { Receipt } from '../engine/flow.ts';
import type { ConnectClusterOptions } from '../cluster/client.ts';
import { readRecord } from '../cluster/node-record.ts';
import { exchangeInHome, FleetConnection } from '../client/connection.ts';
import type { SendRequest } from '../client/wire.ts';
import type { KeyFields } from '../client/send-request.ts';
import { type QueueInCluster, toQueuedMessage, withChosenId } from './queued-message.ts';
import type { QueuedMessage } from './table.ts';

export interface QueueingConnection {
  /**
   * A connection whose requests wait for the fleet to come up. Its `fleet` summary has only the
   * name filled in, because the fleet may be down.
   */
  readonly connection: FleetConnection;
  /**
   * Sends a message. If the fleet is down, it queues the message when `mayQueue` is true, and
   * otherwise waits for the fleet.
   */
  send(request: SendRequest, how: KeyFields & { readonly mayQueue: boolean }): Promise<Receipt>;
  /** Present with a `store` URL. */
  readonly queue: QueueInCluster | undefined;
  /** Call it before `queue` gets a transaction. It never rejects. */
  prepareTransactions(): Promise<void>;
  close(): Promise<void>;
}

type FleetAddress = Omit<ConnectClusterOptions, 'store'> & {
  readonly store?: string | undefined;
  readonly fleet: string;
  readonly home: string;
};

/**
 * Creates a connection whose sends fall back to the backlog. It does no I/O before the first
 * request.
 */
export async function connectQueueing(
  address: FleetAddress,
  reconnectMs: number,
): Promise<QueueingConnection> {
  const { store, fleet, home } = address;
  // With a `store` URL, requests go to any node of that cluster. Otherwise they go to the fleet
  // that runs in the state directory.
  const nodes =
    store === undefined
      ? null
      : new (await import('../cluster/fleet-connection.ts')).AnyNode({ ...address, store });
  const exchange = nodes === null ? exchangeInHome(home, fleet) : nodes.exchange.bind(nodes);
  const summary = { name: fleet, pid: 0, accepts: [], outputs: [] };
  const noRetryConnection = new FleetConnection(summary, exchange, 0);
  // Adds a message to the backlog, and returns false if its id is taken by a message with different
  // data. A cluster's backlog is in its database, and an embedded fleet's is in a local file. Even
  // without `store`, the fleet is a cluster if one of its nodes has left its address in this state
  // directory (`readRecord`).
  const addToBacklog = async (message: QueuedMessage): Promise<boolean> => {
    if (nodes !== null) return nodes.queue(message);
    const record = readRecord(home, fleet);
    if (record === null) return (await import('./file.ts')).fileBacklog(home, fleet).add(message);
    const cluster = new (await import('../cluster/fleet-connection.ts')).AnyNode(record);
    try {
      return await cluster.queue(message);
    } finally {
      await cluster.close();
    }
  };
  const connection = new FleetConnection(summary, exchange, reconnectMs);
  let lastAdd: Promise<unknown> = Promise.resolve();
  return {
    connection,
    queue: nodes?.queue.bind(nodes),
    async send(original, { mayQueue, ...fields }) {
      const request = withChosenId(original, fields);
      if (!mayQueue) return connection.request(request);
      const message = toQueuedMessage(request, fields);
      try {
        return await noRetryConnection.request(request);
      } catch (error) {
        if (!(error instanceof ClosedError)) throw error;
      }
      // Add messages one at a time, to keep their order.
      const added = lastAdd.then(() => addToBacklog(message));
      lastAdd = added.catch(() => {});
      const id = message.id as Receipt['id'];
      return (await added) ? { id, queued: true } : { id, conflict: true };
    },
    prepareTransactions: async () => nodes?.prepareTransactions(),
    close: async () => nodes?.close(),
  };
}

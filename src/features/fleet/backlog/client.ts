/**
 * The client's side of the backlog, the durable queue for messages that are sent while a fleet is down. A send goes to the fleet
 * if it answers, and is otherwise added to the backlog.
 */
import { ClosedError } from '../../../core/kernel/index.ts';
import type { Receipt } from '../../flow/flow.ts';
import { acceptPayload } from '../../flow/storage/payloads.ts';
import { acceptSendOptions } from '../../flow/client/send-options.ts';
import type { ConnectClusterOptions } from '../cluster/client.ts';
import { readRecord } from '../cluster/node-record.ts';
import { exchangeInHome, FleetConnection } from '../client/connection.ts';
import type { SendRequest } from '../client/wire.ts';
import { generateId } from './generated-id.ts';
import type { QueuedMessage } from './table.ts';

/** What `send` of a client resolves with. */
export interface ClientReceipt<R = unknown> extends Receipt<R> {
  /** Present if the fleet was down and will receive the message when it starts. `id` is then the id that the client chose. */
  readonly queued?: true;
}

export interface QueueingConnection {
  /**
   * A connection whose requests wait for the fleet to come up. Its `fleet` summary has only the name filled in, because the fleet
   * may be down.
   */
  readonly connection: FleetConnection;
  /**
   * Sends a message. If the fleet is down, it queues the message when `mayQueue` is true, and otherwise waits for the fleet.
   * `field` is the value of the contract's idempotency field in the data, and `user` the `userKey` of the message, if it has them.
   */
  send(
    request: SendRequest,
    how: { readonly field?: unknown; readonly user?: string | undefined; readonly mayQueue: boolean },
  ): Promise<ClientReceipt>;
  close(): Promise<void>;
}

type FleetAddress = Omit<ConnectClusterOptions, 'store'> & {
  readonly store?: string | undefined;
  readonly fleet: string;
  readonly home: string;
};

/** Creates a connection whose sends fall back to the backlog. It does no I/O before the first request. */
export async function connectQueueing(address: FleetAddress, reconnectMs: number): Promise<QueueingConnection> {
  const { store, fleet, home } = address;
  // With a `store` URL, requests go to any node of that cluster. Otherwise they go to the fleet that runs in the state directory.
  const nodes = store === undefined ? null : new (await import('../cluster/fleet-connection.ts')).AnyNode({ ...address, store });
  const exchange = nodes === null ? exchangeInHome(home, fleet) : nodes.exchange.bind(nodes);
  const summary = { name: fleet, pid: 0, accepts: [], outputs: [] };
  const noRetryConnection = new FleetConnection(summary, exchange, 0);
  // Adds a message to the backlog, and returns false if its id is taken by a message with different data. A cluster's backlog is
  // in its database, and an embedded fleet's is in a local file. Even without `store`, the fleet is a cluster if one of its nodes
  // has left its address in this state directory (`readRecord`).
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
    async send(original, { field, user, mayQueue }) {
      const request = withChosenId(original, field, user);
      const now = Date.now();
      if (!mayQueue) return connection.request(request);
      const { op: _op, token: _token, afterBacklog: _after, delayMs, ...rest } = request;
      // A delay becomes an absolute time, because it counts from now and not from when the fleet starts.
      const message = delayMs ? { ...rest, at: now + delayMs } : rest;
      const { type, data, key: _key, ...options } = message;
      // Validate here, because a fleet that is down cannot reject the message.
      acceptSendOptions(options, false);
      acceptPayload(data, type);
      try {
        return await noRetryConnection.request(request);
      } catch (error) {
        if (!(error instanceof ClosedError)) throw error;
      }
      // Add messages one at a time, to keep their order.
      const added = lastAdd.then(() => addToBacklog(user === undefined ? message : { ...message, user }));
      lastAdd = added.catch(() => {});
      const id = message.id as Receipt['id'];
      return (await added) ? { id, queued: true } : { id, conflict: true };
    },
    close: async () => nodes?.close(),
  };
}

/** Gives the request a client-chosen id. `afterBacklog` makes the fleet accept all queued messages before this one. */
function withChosenId(request: SendRequest, field: unknown, user: string | undefined): SendRequest & { readonly id: string } {
  const { type, id, key } = request;
  return { ...request, id: id ?? generateId({ type, key, field, user }), afterBacklog: true };
}

/**
 * Connects `connectFleet` and the CLI to a cluster from outside. Any node can answer for the whole
 * fleet, so requests go to one live node and fail over to another. The exception is a contract that
 * only some nodes have, as during a rolling upgrade.
 */
import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { SkeinError } from '../../../core/kernel/index.ts';
import { checkBacklog, TransactionSender } from '../backlog/in-transaction.ts';
import { queueInCluster } from '../backlog/postgres.ts';
import type { PostgresClient } from '../engine/transactions/types.ts';
import type { QueueInCluster } from '../backlog/queued-message.ts';
import type { QueuedMessage } from '../backlog/table.ts';
import { FleetConnection } from '../client/connection.ts';
import {
  decodeError,
  type FleetAnswer,
  type FleetRequest,
  type FleetSummary,
} from '../client/wire.ts';
import { connectCluster, type ConnectClusterOptions } from './client.ts';
import { readRecord } from './node-record.ts';
import type { ClusterLink } from './types.ts';

const ANSWER_MS_MIN = 4000;
const ANSWER_MS_MAX = 10_000; // a request times out after one lease period, clamped to this range
const IDLE_MS = 1000;
const RETRY_MS = 200;

/**
 * Connects to a cluster, waiting up to `waitMs` for a node. `reconnectMs` is how long to keep
 * trying when nodes stop answering. The connection releases its resources whenever it is idle, so
 * calling `close` is optional.
 */
export async function connectToNodes(
  options: ConnectClusterOptions,
  waitMs: number,
  reconnectMs: number,
): Promise<{
  readonly connection: FleetConnection;
  readonly queue: QueueInCluster;
  prepareTransactions(): Promise<void>;
  close(): Promise<void>;
}> {
  const nodes = new AnyNode(options);
  try {
    for (const started = Date.now(); ; await sleep(RETRY_MS)) {
      const answer = await nodes.exchange({ op: 'describe' });
      if (typeof answer !== 'string' && 'error' in answer) throw decodeError(answer.error);
      if (typeof answer !== 'string' && 'value' in answer) {
        const connection = new FleetConnection(
          answer.value as FleetSummary,
          (request) => nodes.exchange(request),
          reconnectMs,
        );
        return {
          connection,
          queue: nodes.queue.bind(nodes),
          prepareTransactions: () => nodes.prepareTransactions(),
          close: () => nodes.close(),
        };
      }
      // A node that has just died is still listed as up. So if any node was listed, keep trying for
      // at least `reconnectMs`, since another node may answer.
      const until = started + (nodes.hasFoundNode ? Math.max(waitMs, reconnectMs) : waitMs);
      if (typeof answer === 'string' && Date.now() >= until) {
        throw new SkeinError('not-running', answer, { retryable: true });
      }
    }
  } catch (error) {
    await nodes.close();
    throw error;
  }
}

/** Sends requests to one live node of a cluster, and picks another after a failure. */
export class AnyNode {
  /** Whether any node was listed as up when the list of nodes was last read. */
  hasFoundNode = false;
  readonly #transactions = new TransactionSender(() => this.#useBacklog(checkBacklog));
  #options: ConnectClusterOptions;
  #link: Promise<ClusterLink> | null = null;
  #node: string | null = null;
  /** The last node that did not answer. */
  #unresponsiveNode: string | null = null;
  #hasBeenAnswered = false;
  #activeCalls = 0;
  #idleTimer: NodeJS.Timeout | undefined;

  constructor(options: ConnectClusterOptions) {
    this.#options = options;
  }

  /**
   * Sends one request. Returns the reason as a string if no node answered. Throws errors that a
   * retry cannot fix, such as a wrong password.
   */
  async exchange(request: FleetRequest): Promise<FleetAnswer | string> {
    try {
      const link = await this.#acquire();
      const node = (this.#node ??= await this.#choose(link));
      const answer = await this.#ask(link, node, request);
      if (typeof answer === 'string') return answer;
      if (request.op === 'describe' && request.allNodes === true && 'value' in answer) {
        return { value: combine(answer.value as FleetSummary, await describeNodes(link)) };
      }
      if (request.op !== 'send' || !('error' in answer) || answer.error.code !== 'invalid-option') {
        return answer;
      }
      // Nothing was sent. If that is because the node's code lacks the contract, use a node that
      // has it.
      const accepting = (await describeNodes(link)).filter(({ accepts }) =>
        includesContract(accepts, request.type),
      );
      if (accepting.length === 0 || accepting.some((summary) => summary.node === node)) {
        return answer;
      }
      this.#node = accepting[randomInt(accepting.length)]!.node;
      return await this.#ask(link, this.#node, request);
    } catch (error) {
      this.#node = null;
      if (!(error instanceof SkeinError)) throw error;
      // An idle client connects to NATS again. Its settings have worked before, so a failure now is
      // an outage.
      if (error.retryable || (this.#hasBeenAnswered && error.code === 'unreachable')) {
        return error.message;
      }
      throw error;
    } finally {
      this.#release();
    }
  }

  /**
   * Queues a message in PostgreSQL, where the fleet picks it up once it is running again. It needs
   * no node.
   */
  queue(message: QueuedMessage, transaction?: PostgresClient): Promise<boolean> {
    if (transaction !== undefined) return this.#transactions.add(message, transaction);
    return this.#useBacklog((link) => queueInCluster(link, message));
  }

  /**
   * Reads what a send in a transaction needs, while the caller's transactions do not yet hold a
   * pooler's connections.
   */
  prepareTransactions(): Promise<void> {
    return this.#transactions.prepare();
  }

  async #useBacklog<T>(use: (link: ClusterLink) => Promise<T>): Promise<T> {
    try {
      return await use(await this.#acquire());
    } catch (error) {
      if (!(error instanceof SkeinError && error.code === 'not-running')) throw error;
      // Nothing can be queued before the fleet's first start, which determines whether it is
      // encrypted and where its data may be stored.
      throw new SkeinError(
        error.code,
        `${error.message}, so nothing was queued: start it once with skein up`,
        {
          retryable: true,
        },
      );
    } finally {
      this.#release();
    }
  }

  async close(): Promise<void> {
    clearTimeout(this.#idleTimer);
    const link = this.#link;
    this.#link = null;
    await link?.then((one) => one.close()).catch(() => {});
  }

  async #ask(
    link: ClusterLink,
    node: string,
    request: FleetRequest,
  ): Promise<FleetAnswer | string> {
    const answer = await askNode(link, node, request).catch((error: unknown) => {
      this.#unresponsiveNode = node;
      throw error;
    });
    this.#hasBeenAnswered = true;
    // The node may be starting or stopping, so choose again next time.
    if (typeof answer === 'string' || 'error' in answer) this.#node = null;
    return answer;
  }

  #acquire(): Promise<ClusterLink> {
    clearTimeout(this.#idleTimer);
    this.#activeCalls += 1;
    return (this.#link ??= this.#connect());
  }

  #release(): void {
    this.#activeCalls -= 1;
    if (this.#activeCalls === 0) {
      this.#idleTimer = setTimeout(() => void this.close(), IDLE_MS).unref();
    }
  }

  async #connect(): Promise<ClusterLink> {
    try {
      const link = await connectCluster(this.#options);
      // Pin the name, because a second fleet may be added to the database.
      this.#options = { ...this.#options, fleet: link.fleet.name };
      return link;
    } catch (error) {
      this.#link = null;
      throw error;
    }
  }

  /**
   * Picks a live node at random. Without NATS, it prefers the node in the local state directory,
   * which is reachable over a socket.
   */
  async #choose(link: ClusterLink): Promise<string> {
    const up = (await link.nodes()).filter(({ state }) => state === 'up');
    this.hasFoundNode = up.length > 0;
    if (up.length === 0) {
      throw new SkeinError('not-running', `no node of the fleet ${link.fleet.name} is up`, {
        retryable: true,
      });
    }
    const { home } = this.#options;
    // A node records its `session`, the id of its process lifetime, in its state directory.
    const session = home === undefined ? undefined : readRecord(home, link.fleet.name)?.session;
    const localNode =
      this.#options.nats === undefined ? up.find((node) => node.session === session) : undefined;
    const reachable = up.filter(
      ({ name, nats }) => nats !== 'down' && name !== this.#unresponsiveNode,
    );
    const candidates = reachable.length > 0 ? reachable : up;
    return (localNode ?? candidates[randomInt(candidates.length)]!).name;
  }
}

async function askNode(
  link: ClusterLink,
  node: string,
  request: FleetRequest,
): Promise<FleetAnswer | string> {
  const timeoutMs = Math.min(ANSWER_MS_MAX, Math.max(ANSWER_MS_MIN, link.fleet.leaseMs));
  const answer = await link.ask({ node }, { verb: 'fleet', request }, { timeoutMs });
  return answer.ok
    ? (answer as unknown as FleetAnswer)
    : `the node ${node} is starting or stopping`;
}

/** The summaries of the live nodes that answer. */
async function describeNodes(
  link: ClusterLink,
): Promise<readonly (FleetSummary & { readonly node: string })[]> {
  const up = (await link.nodes()).filter(({ state }) => state === 'up');
  const answers = await Promise.allSettled(
    up.map(({ name }) => askNode(link, name, { op: 'describe' })),
  );
  return answers.flatMap((answer, index) =>
    answer.status === 'fulfilled' && typeof answer.value !== 'string' && 'value' in answer.value
      ? [{ ...(answer.value.value as FleetSummary), node: up[index]!.name }]
      : [],
  );
}

/** Adds the contracts of `others` to a summary. */
function combine(summary: FleetSummary, others: readonly FleetSummary[]): FleetSummary {
  const union = (list: 'accepts' | 'actions' | 'outputs'): string[] => [
    ...new Set([summary, ...others].flatMap((one) => one[list] ?? [])),
  ];
  return {
    ...summary,
    accepts: union('accepts'),
    actions: union('actions'),
    outputs: union('outputs'),
  };
}

/** `name` is a contract's type or, from `skein send --queue`, its short name. */
function includesContract(types: readonly string[], name: string): boolean {
  return types.some((type) => type === name || type.split('.')[2] === name);
}

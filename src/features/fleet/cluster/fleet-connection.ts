/** The connection of `connectFleet` and the CLI to a cluster from outside. Any node answers for the whole fleet. */
import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { SkeinError } from '../../../core/kernel/index.ts';
import { queueInCluster } from '../backlog/postgres.ts';
import type { QueuedMessage } from '../backlog/table.ts';
import { FleetConnection } from '../connection.ts';
import { decodeError, type FleetAnswer, type FleetRequest, type FleetSummary } from '../wire.ts';
import { connectCluster, type ConnectClusterOptions } from './client.ts';
import { readRecord } from './home.ts';
import type { ClusterLink } from './types.ts';

const [ANSWER_MS_MIN, ANSWER_MS_MAX] = [4000, 10_000]; // between them, a lease period
const IDLE_MS = 1000;
const RETRY_MS = 200;

/** Waits up to `waitMs` for a node. The connection closes its link whenever it is idle, so `close` only does that sooner. */
export async function connectToNodes(
  options: ConnectClusterOptions,
  waitMs: number,
  reconnectMs: number,
): Promise<{ readonly connection: FleetConnection; close(): Promise<void> }> {
  const nodes = new AnyNode(options);
  try {
    for (const started = Date.now(); ; await sleep(RETRY_MS)) {
      const answer = await nodes.exchange({ op: 'describe' });
      if (typeof answer !== 'string' && 'error' in answer) throw decodeError(answer.error);
      if (typeof answer !== 'string' && 'value' in answer) {
        const connection = new FleetConnection(answer.value as FleetSummary, (request) => nodes.exchange(request), reconnectMs);
        return { connection, close: () => nodes.close() };
      }
      // A node that has just died is still in the roster, and another may be up.
      const until = started + (nodes.hasFoundNode ? Math.max(waitMs, reconnectMs) : waitMs);
      if (typeof answer === 'string' && Date.now() >= until) throw new SkeinError('not-running', answer, { retryable: true });
    }
  } catch (error) {
    await nodes.close();
    throw error;
  }
}

export class AnyNode {
  /** Whether the roster had a node that is up when it was last read. */
  hasFoundNode = false;
  #options: ConnectClusterOptions;
  #link: Promise<ClusterLink> | null = null;
  #node: string | null = null;
  /** The last node that did not answer. */
  #silent: string | null = null;
  #busy = 0;
  #idle: NodeJS.Timeout | undefined;

  constructor(options: ConnectClusterOptions) {
    this.#options = options;
  }

  /** Text if no node answered. Throws what a retry cannot fix, such as a wrong password. */
  async exchange(request: FleetRequest): Promise<FleetAnswer | string> {
    try {
      const link = await this.#acquire();
      const node = (this.#node ??= await this.#choose(link));
      const timeoutMs = Math.min(ANSWER_MS_MAX, Math.max(ANSWER_MS_MIN, link.fleet.leaseMs));
      const answer = await link.ask({ node }, { verb: 'fleet', request }, { timeoutMs }).catch((error: unknown) => {
        this.#silent = node;
        throw error;
      });
      if (!answer.ok || 'error' in answer) this.#node = null; // it may be starting or stopping
      return answer.ok ? (answer as unknown as FleetAnswer) : `the node ${node} is starting or stopping`;
    } catch (error) {
      this.#node = null;
      if (error instanceof SkeinError && error.retryable) return error.message;
      throw error;
    } finally {
      this.#release();
    }
  }

  /** See `Backlog.add`. It needs only PostgreSQL. */
  async queue(message: QueuedMessage): Promise<boolean> {
    try {
      return await queueInCluster(await this.#acquire(), message);
    } catch (error) {
      if (!(error instanceof SkeinError && error.code === 'not-running')) throw error;
      // Its first node decides whether it is encrypted and where its data may be.
      throw new SkeinError(error.code, `${error.message}, so nothing was queued: start it once with skein up`, {
        retryable: true,
      });
    } finally {
      this.#release();
    }
  }

  async close(): Promise<void> {
    clearTimeout(this.#idle);
    const link = this.#link;
    this.#link = null;
    await link?.then((one) => one.close()).catch(() => {});
  }

  #acquire(): Promise<ClusterLink> {
    clearTimeout(this.#idle);
    this.#busy += 1;
    return (this.#link ??= this.#connect());
  }

  #release(): void {
    this.#busy -= 1;
    if (this.#busy === 0) this.#idle = setTimeout(() => void this.close(), IDLE_MS).unref();
  }

  async #connect(): Promise<ClusterLink> {
    try {
      const link = await connectCluster(this.#options);
      this.#options = { ...this.#options, fleet: link.fleet.name }; // the database may get a second fleet
      return link;
    } catch (error) {
      this.#link = null;
      throw error;
    }
  }

  /** The node of this home needs no NATS. */
  async #choose(link: ClusterLink): Promise<string> {
    const up = (await link.nodes()).filter(({ state }) => state === 'up');
    this.hasFoundNode = up.length > 0;
    if (up.length === 0)
      throw new SkeinError('not-running', `no node of the fleet ${link.fleet.name} is up`, { retryable: true });
    const { home } = this.#options;
    const session = home === undefined ? undefined : readRecord(home, link.fleet.name)?.session;
    const own = this.#options.nats === undefined ? up.find((node) => node.session === session) : undefined;
    const promising = up.filter(({ name, nats }) => nats !== 'down' && name !== this.#silent);
    const candidates = promising.length > 0 ? promising : up;
    return (own ?? candidates[randomInt(candidates.length)]!).name;
  }
}

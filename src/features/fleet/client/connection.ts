/**
 * Sends requests to a fleet in another process. It finds the fleet's command socket in a state
 * directory (`home`), and retries a request while the fleet reloads or restarts.
 *
 * `askSocket` finds a socket from the path of a file, which the code calls `store`. For an embedded
 * fleet, that file is its database (`embeddedStore`). For a cluster, it is the file that a local
 * node leaves in the state directory (`recordPath`). `FleetSummary.node` is set only for a cluster.
 */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ClosedError, InvalidOptionError, SkeinError } from '../../../core/kernel/index.ts';
import { findDirectCall } from '../../../platform/direct-commands.ts';
import { type TimeLimit, unlessAborted } from './abort.ts';
import { readRecord, recordPath, recordPaths } from '../cluster/node-record.ts';
import { partitionDirectory } from '../names.ts';
import type { PartitionReply } from '../partition/requests.ts';
import { askSocket } from './socket-request.ts';
import type { OutputLog } from '../subscriptions.ts';
import {
  decodeError,
  type FleetAnswer,
  type FleetRequest,
  type FleetRequests,
  type FleetResult,
  type FleetSummary,
} from './wire.ts';

const RETRY_MS = 100;
// Concurrent requests of each kind; the socket serves 64 connections in total.
const EXCHANGES_MAX = 8;

/**
 * Sends one request and returns its answer. If no fleet answered, it returns the reason as a
 * string.
 */
export type Exchange = (request: FleetRequest) => Promise<FleetAnswer | string>;

/** Connects to the fleet, or to the node of a cluster, that runs in `home`. */
export async function connectInHome(
  home: string,
  name: string | undefined,
  waitMs: number,
  reconnectMs: number,
): Promise<FleetConnection> {
  const fleet = await findFleet(home, name, waitMs);
  const store =
    fleet.node === undefined ? embeddedStore(home, fleet.name) : recordPath(home, fleet.name);
  const call = findDirectCall(store);
  const isCurrent = call === undefined ? undefined : (): boolean => findDirectCall(store) === call;
  return new FleetConnection(
    fleet,
    (request) => askFleetSocket(store, request),
    reconnectMs,
    isCurrent,
  );
}

/**
 * Creates an `Exchange` for a fleet that may not be running yet. It locates the socket anew for
 * each request.
 */
export function exchangeInHome(home: string, name: string): Exchange {
  return (request) =>
    askFleetSocket(
      readRecord(home, name) === null ? embeddedStore(home, name) : recordPath(home, name),
      request,
    );
}

/** Waits up to `waitMs` for a running fleet. Without a name, exactly one must be running. */
export async function findFleet(
  home: string,
  name: string | undefined,
  waitMs: number,
): Promise<FleetSummary> {
  const hosts = join(home, 'hosts');
  for (const until = Date.now() + waitMs; ; await sleep(RETRY_MS)) {
    const all =
      name === undefined && existsSync(hosts)
        ? readdirSync(hosts).map((id) => join(hosts, id, 'store.db'))
        : [];
    const stores =
      name === undefined
        ? [...all, ...recordPaths(home)]
        : [embeddedStore(home, name), recordPath(home, name)];
    const answers = await Promise.all(
      stores.map((store) => askFleetSocket(store, { op: 'describe' })),
    );
    const running = answers.flatMap((one) =>
      typeof one !== 'string' && 'value' in one ? [one.value as FleetSummary] : [],
    );
    if (running.length === 1) return running[0]!;
    if (running.length > 1) {
      const names = running.map((one) => one.name).toSorted();
      throw new InvalidOptionError(
        `${names.length} fleets are running in ${home} (${names.join(', ')}): name one of them`,
      );
    }
    if (Date.now() >= until) {
      throw new SkeinError(
        'not-running',
        name === undefined
          ? `no fleet is running in ${home}`
          : `the fleet ${name} is not running in ${home}`,
        {
          retryable: true,
        },
      );
    }
  }
}

export class FleetConnection {
  readonly fleet: FleetSummary;
  /**
   * Whether the fleet runs in this process and is called without a socket, so that any number of
   * requests may be in flight.
   */
  readonly isDirect: boolean;
  /**
   * True while the host or node that answered directly has neither closed nor reloaded. False if
   * the fleet is not direct.
   */
  readonly isCurrent: () => boolean;
  readonly #exchange: Exchange;
  readonly #reconnectMs: number;
  /** Separate concurrency limits, so that long polls never block quick requests. */
  readonly #slots = {
    quick: new Slots(),
    waiting: new Slots(),
    streams: new Slots(),
    tokens: new Slots(),
  };

  /** `isCurrent` is given for a direct fleet. */
  constructor(fleet: FleetSummary, send: Exchange, reconnectMs: number, isCurrent?: () => boolean) {
    this.fleet = fleet;
    this.isDirect = isCurrent !== undefined;
    this.isCurrent = isCurrent ?? (() => false);
    this.#exchange = send;
    this.#reconnectMs = reconnectMs;
  }

  /**
   * Sends a request. Rejects with the fleet's error, with the reason of `signal` or `limit`, or
   * with `ClosedError` if the fleet stays unreachable.
   */
  async request<Op extends keyof FleetRequests>(
    request: FleetRequest<Op>,
    signal?: AbortSignal,
    limit?: TimeLimit,
  ): Promise<FleetResult<Op>> {
    const outcome = await this.outcome(request, signal, limit);
    if ('error' in outcome) throw decodeError(outcome.error);
    return outcome.value as FleetResult<Op>;
  }

  /** Like `request`, but returns the fleet's error instead of rejecting with it. */
  async outcome(
    request: FleetRequest,
    signal?: AbortSignal,
    limit?: TimeLimit,
  ): Promise<PartitionReply> {
    // Choose the concurrency limit by how long the request may block:
    // - `streams` for a read of streams, which has a `poll` field.
    // - `waiting` for a request with `wait` set, or with one of the listed operations. A mesh
    //   request names its operation in `do`.
    // - `tokens` for the check of a user token, which anybody can cause without credentials.
    // - `quick` for the rest.
    const isLongPoll =
      'wait' in request
        ? request.wait
        : ['result', 'read', 'act', 'forget-user', 'export-user', 'memory'].includes(
            'do' in request ? request.do : request.op,
          );
    const kind =
      'poll' in request
        ? 'streams'
        : isLongPoll
          ? 'waiting'
          : request.op === 'check-token'
            ? 'tokens'
            : 'quick';
    const deadline = performance.now() + (limit?.ms ?? Infinity);
    const throwIfEnded = (): void => {
      signal?.throwIfAborted();
      if (limit !== undefined && performance.now() >= deadline) throw limit.reason();
    };
    const exchange = (): Promise<FleetAnswer | string> => {
      // A check whose client has left while it was queued is dropped, so that abandoned ones cannot
      // pile up.
      if (kind === 'tokens') throwIfEnded();
      return this.#exchange(request);
    };

    for (let lastAnswerAt = Date.now(); ;) {
      throwIfEnded();
      const answering =
        this.isDirect && kind !== 'tokens' ? exchange() : this.#slots[kind].run(exchange);
      const timeLeft = limit && {
        ms: Math.ceil(deadline - performance.now()),
        reason: limit.reason,
      };
      const answer = await unlessAborted(answering, signal, timeLeft);
      if (
        typeof answer !== 'string' &&
        'error' in answer &&
        answer.error.code === 'busy' &&
        this.fleet.node !== undefined
      ) {
        // The node is busy because its database is restarting or failing over. Keep retrying until
        // `reconnectMs` has passed.
        if (Date.now() - lastAnswerAt >= this.#reconnectMs) throw decodeError(answer.error);
      } else if (typeof answer !== 'string') {
        if ('value' in answer || ('error' in answer && answer.error.code !== 'closed')) {
          return answer;
        }
        lastAnswerAt = Date.now();
        // `pending` means that the fleet is still working on the request, so ask again at once.
        if ('pending' in answer) continue;
      }
      if (Date.now() - lastAnswerAt >= this.#reconnectMs) {
        const why =
          this.fleet.node !== undefined && typeof answer === 'string' ? ` (${answer})` : '';
        throw new ClosedError(
          `the fleet ${this.fleet.name} has not answered for ${this.#reconnectMs} ms${why}: start it with skein up`,
        );
      }
      await sleep(RETRY_MS);
    }
  }

  /**
   * Returns the summary from the time of connecting if `isSufficient` accepts it, and otherwise a
   * current one that covers all nodes. The two differ when the fleet's code has changed since, or
   * has changed on only some nodes.
   */
  async summary(isSufficient: (summary: FleetSummary) => boolean): Promise<FleetSummary> {
    return isSufficient(this.fleet) ? this.fleet : this.request({ op: 'describe', allNodes: true });
  }

  /**
   * The log for one subscription. A node names its run of PostgreSQL (`server`), and refuses a
   * cursor from another.
   */
  outputLog(types: readonly string[] = this.fleet.outputs): OutputLog {
    let origin = {};
    return {
      types,
      start: async (name, from) => {
        const outcome = await this.outcome({
          op: 'start',
          name,
          ...(from === undefined ? {} : { from }),
        });
        if ('error' in outcome) throw decodeError(outcome.error);
        origin = 'server' in outcome ? { server: outcome.server } : {};
        return outcome.value as FleetResult<'start'>;
      },
      read: (after, wait, signal) =>
        this.request({ op: 'read', after, wait, ...origin }, signal).catch((error: unknown) => {
          if (signal?.aborted !== true) throw error;
          return [];
        }),
      acknowledge: (name, number) => this.request({ op: 'acknowledge', name, number, ...origin }),
      unsubscribe: (name) => this.request({ op: 'unsubscribe', name }),
    };
  }
}

function embeddedStore(home: string, fleet: string): string {
  return join(partitionDirectory(home, fleet, 0), 'store.db');
}

async function askFleetSocket(store: string, request: FleetRequest): Promise<FleetAnswer | string> {
  const answer = await askSocket(store, 'fleet', request);
  if (typeof answer === 'string') return answer;
  return answer.ok ? (answer as unknown as FleetAnswer) : answer.detail;
}

/** Runs at most `limit` tasks at a time, in arrival order. */
export class Slots {
  readonly #limit: number;
  readonly #waiting: (() => void)[] = [];
  #used = 0;

  constructor(limit: number = EXCHANGES_MAX) {
    this.#limit = limit;
  }

  async run<T>(task: () => Promise<T>): Promise<T> {
    if (this.#used < this.#limit) this.#used += 1;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      return await task();
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#used -= 1;
      else next();
    }
  }
}

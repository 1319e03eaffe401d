/**
 * Sends control requests within a cluster. The target is a node, or a host (a partition of the
 * fleet), whose current owner is looked up in the roster of nodes. A request is retried until it is
 * answered or times out, also across a change of owner.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  ClosedError,
  errorMessage,
  PayloadTooLargeError,
  SkeinError,
} from '../../../core/kernel/index.ts';
import type { ControlAnswer, ControlRequest } from '../../../runtime/embedded/index.ts';
import type { Queryable } from '../../../runtime/postgres/index.ts';
import { backoffMs } from '../../../core/structures/retry.ts';
import { unlessAborted } from '../client/abort.ts';
import { isLive, readRoster, type Roster } from './roster.ts';
import type { AskOptions, AskTarget, FleetSettings, NodeInfo } from './types.ts';

export const MESSAGE_BYTES_MAX: number = 16 * 1024 * 1024 + 4096; // with room for the envelope
const TIMEOUT_MS_MIN = 30_000;
const WATCH_MS = 250;
const RETRY_MS_MIN = 10;
const RETRY_MS_MAX = 200;
const REREAD_MS = 50;

/**
 * What a node receives: a request for the node itself or, with `host`, for one of its partitions.
 * The node answers with a `ControlAnswer`, or with `null` if it does not have that partition open.
 */
export interface Envelope {
  readonly host?: string;
  /** The run of PostgreSQL that the sending node trusts. */
  readonly server?: string;
  readonly request: ControlRequest;
}

/**
 * Delivers an encoded envelope to a node and returns the reply, or null if it did not arrive. An
 * error with the code `no-route` is not retried.
 */
export type EnvelopeTransport = (
  node: NodeInfo,
  envelope: string,
  signal: AbortSignal,
) => Promise<string | null>;

export class Asker {
  readonly #database: Queryable;
  readonly #fleet: FleetSettings;
  readonly #transport: EnvelopeTransport;
  readonly #transportProblem: () => string | null;
  readonly #attempts = new Set<AbortController>();
  #roster: Roster;
  #reading: Promise<unknown> | null = null;
  #readAt = 0;
  #readError: string | null = null;
  #isClosed = false;

  /**
   * `problem` returns the reason why the transport is down, if it is, for the error message after a
   * timeout.
   */
  constructor(
    database: Queryable,
    fleet: FleetSettings,
    roster: Roster,
    transport: EnvelopeTransport,
    problem: () => string | null,
  ) {
    this.#database = database;
    this.#fleet = fleet;
    this.#roster = roster;
    this.#transport = transport;
    this.#transportProblem = problem;
  }

  get roster(): Roster {
    return this.#roster;
  }

  /** Caches a roster, unless the cached one was read later (`askedAt`). */
  updateRoster(roster: Roster): Roster {
    if (roster.askedAt > this.#roster.askedAt) this.#roster = roster;
    this.#readError = null;
    return roster;
  }

  async read(): Promise<Roster> {
    return this.updateRoster(await readRoster(this.#database, this.#fleet.name));
  }

  /**
   * Sends a request to the node that serves `target`, and retries with backoff until it is
   * answered. Throws `unreachable` after the timeout, or as soon as a roster read during this call
   * shows that a target node is not up.
   */
  async ask(
    target: AskTarget,
    request: ControlRequest,
    options: AskOptions = {},
  ): Promise<ControlAnswer> {
    const {
      timeoutMs = Math.max(TIMEOUT_MS_MIN, 3 * this.#fleet.leaseMs),
      signal,
      isOnce = false,
    } = options;
    const envelope = JSON.stringify(
      'host' in target ? { host: target.host, request } : { request },
    );
    if (Buffer.byteLength(envelope) > MESSAGE_BYTES_MAX) {
      throw new PayloadTooLargeError(`the request ${request.verb}`, MESSAGE_BYTES_MAX);
    }
    const started = performance.now();
    const hasTimedOut = (): boolean => performance.now() - started >= timeoutMs;
    let failure: string | null = null;
    for (let failures = 0; ; failures++) {
      signal?.throwIfAborted();
      if (this.#isClosed) {
        throw new ClosedError(`the connection to the fleet ${this.#fleet.name} is closed`);
      }
      const node = this.#locate(target);
      const isGone = node === null && 'node' in target && this.#roster.askedAt >= started;
      if (isGone || (failures > 0 && (isOnce || hasTimedOut()))) {
        throw this.#unreachable(target, node, failure);
      }
      try {
        const text =
          node === null ? null : await this.#attempt(target, node, envelope, hasTimedOut, signal);
        const answer = JSON.parse(text ?? 'null') as ControlAnswer | null;
        if (answer !== null) return answer;
      } catch (error) {
        if (error instanceof SkeinError && error.code === 'no-route') {
          throw new SkeinError('unreachable', error.message);
        }
        failure = errorMessage(error);
      }
      this.#refreshRoster(REREAD_MS);
      await sleep(backoffMs(failures, RETRY_MS_MIN, RETRY_MS_MAX));
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const attempt of this.#attempts) attempt.abort();
  }

  #locate(target: AskTarget): NodeInfo | null {
    const { nodes, owners } = this.#roster;
    const name =
      'node' in target ? target.node : owners.find(({ host }) => host === target.host)?.node;
    return nodes.find((node) => node.name === name && isLive(node)) ?? null;
  }

  /**
   * Sends the request once. A paused or disconnected node would never reply, so the roster is
   * watched meanwhile. Returns null on a timeout, or if another process (`session`) now serves the
   * target.
   */
  async #attempt(
    target: AskTarget,
    node: NodeInfo,
    envelope: string,
    hasTimedOut: () => boolean,
    signal: AbortSignal | undefined,
  ): Promise<string | null> {
    const attempt = new AbortController();
    const abort = (): void => attempt.abort();
    const watch = setInterval(() => {
      if (hasTimedOut() || this.#locate(target)?.session !== node.session) abort();
      else this.#refreshRoster(this.#fleet.leaseMs / 4);
    }, WATCH_MS);
    this.#attempts.add(attempt);
    signal?.addEventListener('abort', abort);
    try {
      return await unlessAborted(this.#transport(node, envelope, attempt.signal), attempt.signal);
    } catch (error) {
      if (attempt.signal.aborted) return null;
      throw error;
    } finally {
      clearInterval(watch);
      this.#attempts.delete(attempt);
      signal?.removeEventListener('abort', abort);
    }
  }

  /**
   * Refreshes the roster if it is older than `ageMs`. This runs in the background, so that requests
   * continue with the cached roster during a database outage.
   */
  #refreshRoster(ageMs: number): void {
    const isFresh = performance.now() - Math.max(this.#readAt, this.#roster.askedAt) < ageMs;
    if (isFresh || this.#reading !== null || this.#isClosed) return;
    this.#readAt = performance.now();
    this.#reading = this.read()
      .catch((error: unknown) => (this.#readError = errorMessage(error)))
      .finally(() => (this.#reading = null));
  }

  #unreachable(target: AskTarget, node: NodeInfo | null, failure: string | null): SkeinError {
    const what =
      'node' in target
        ? `the node ${target.node} ${node === null ? 'is not up' : 'did not answer'}`
        : node === null
          ? `no node holds the partition ${target.host}`
          : `the node ${node.name}, which holds the partition ${target.host}, did not answer`;
    const refusals =
      'host' in target && node === null ? describeHostRefusals(this.#roster, target.host) : null;
    const why = this.#readError ?? this.#transportProblem() ?? failure ?? refusals;
    return new SkeinError('unreachable', why === null ? what : `${what}: ${why}`, {
      retryable: true,
    });
  }
}

/**
 * Lists the reasons that live nodes have given for refusing to own a host. Returns null if there
 * are none.
 */
export function describeHostRefusals({ nodes }: Roster, host: string): string | null {
  const reasons = nodes.filter((node) => isLive(node) && Object.hasOwn(node.refuses, host));
  return reasons.map(({ name, refuses }) => `${name}: ${refuses[host]}`).join('; ') || null;
}

/**
 * Sends messages to a running fleet and follows them, for the MCP and A2A servers. It stores
 * nothing, and cannot approve.
 */
import { randomUUID } from 'node:crypto';
import { copyJson, SkeinError, TimeoutError } from '../../../core/kernel/index.ts';
import { withoutStaffText } from '../engine/core/staff-text.ts';
import type { ApprovalRequest } from '../engine/index.ts';
import type { FleetConnection } from './connection.ts';
import type { ListedContract } from '../catalog/contract-list.ts';
import { ResultWaiters } from './results.ts';
import { decodeError } from './wire.ts';

const SEND_MS = 30_000;
const POLL_MS = 1_000;
const FAILURES: ReadonlySet<string> = new Set(['message-failed', 'deadlock', 'cancelled']);

type PendingRequest = Pick<ApprovalRequest, 'id' | 'reason' | 'correlation'>;

/**
 * `pending` covers queued, running, and paused by a halt or a budget. A `held` message waits for a
 * person's approval.
 */
export type MessageState = { readonly id: string } & (
  | { readonly state: 'pending' | 'cancelled' }
  | { readonly state: 'held'; readonly approvals: readonly Pick<PendingRequest, 'id' | 'reason'>[] }
  | { readonly state: 'completed'; readonly result: unknown }
  | { readonly state: 'denied' | 'failed'; readonly error: string }
);

export interface MessageOptions {
  readonly key?: string | undefined;
  /**
   * A fallback idempotency key, which makes a repeated request safe. It is used only if `key` is
   * absent and the data has no idempotency field.
   */
  readonly token?: string;
  /** Anything with the W3C fields `traceparent` and `tracestate`. */
  readonly trace?: Readonly<Record<string, unknown>> | undefined;
}

export class MessageClient {
  readonly fleet: string;
  /**
   * The contracts that can be sent: the fleet's inputs, and those that its agents can be called
   * with (`offer`). The key is the short name, or the full type if two contracts share a name. Dots
   * in the key are replaced by underscores.
   */
  readonly contracts: ReadonlyMap<string, ListedContract>;
  readonly #connection: FleetConnection;
  readonly #waiters: ResultWaiters;
  readonly #sender: { readonly person: string };
  #approvalsRequest: Promise<readonly PendingRequest[]> | null = null;

  /** `sender` is the name that the ledger records. */
  static async open(connection: FleetConnection, sender: string): Promise<MessageClient> {
    return new MessageClient(connection, sender, await connection.request({ op: 'contracts' }));
  }

  private constructor(connection: FleetConnection, person: string, all: readonly ListedContract[]) {
    const sendable = all.filter(({ roles }) => roles.includes('input') || roles.includes('offer'));
    const isShared = (name: string): boolean =>
      sendable.filter((one) => one.name === name).length > 1;
    this.contracts = new Map(
      sendable.map((one) => [(isShared(one.name) ? one.type : one.name).replaceAll('.', '_'), one]),
    );
    this.fleet = connection.fleet.name;
    this.#connection = connection;
    this.#waiters = new ResultWaiters(connection);
    this.#sender = { person };
  }

  /** Resolves with the message's id once it is durable. */
  async send(
    type: string,
    data: unknown,
    { key, token = randomUUID(), trace = {} }: MessageOptions,
  ): Promise<string> {
    const [traceparent, tracestate] = [trace['traceparent'], trace['tracestate']].map((one) =>
      typeof one === 'string' ? one : undefined,
    );
    const request = {
      op: 'send',
      type,
      data: copyJson(data, type),
      key,
      token,
      traceparent,
      tracestate,
      ...this.#sender,
    } as const;
    const timeout = AbortSignal.timeout(SEND_MS);
    const { id, conflict } = await this.#connection
      .request(request, timeout)
      .catch((error: unknown) => {
        const what = `the fleet ${this.fleet} has not accepted the message within ${SEND_MS / 1000} s, but may still do so`;
        throw timeout.aborted ? new TimeoutError(what) : error;
      });
    if (conflict !== true) return id;
    throw new SkeinError(
      'invalid-data',
      `nothing was sent: message ${id} has the same idempotency key, but different data`,
    );
  }

  /**
   * Returns the message's state, after waiting up to `waitMs` for it to end. Rejects with the code
   * `not-found` for an unknown id.
   */
  async state(id: string, signal: AbortSignal, waitMs = 0): Promise<MessageState> {
    const outcome = await this.#waiters.outcome(id, waitMs, signal);
    if (outcome === null) {
      const approvals = (await this.#readApprovals())
        .filter(({ correlation }) => correlation === id)
        .map((request) => ({ id: request.id, reason: request.reason }));
      return approvals.length === 0 ? { id, state: 'pending' } : { id, state: 'held', approvals };
    }
    if ('value' in outcome) return { id, state: 'completed', result: outcome.value };
    const { code, reason, message } = outcome.error;
    if (!FAILURES.has(code)) throw decodeError(outcome.error);
    if (code === 'cancelled') return { id, state: code };
    return { id, state: reason === 'denied' ? reason : 'failed', error: withoutStaffText(message) };
  }

  /**
   * Yields the current state and then each change, until the message has ended or `waitMs` have
   * passed.
   */
  async *watch(
    id: string,
    signal: AbortSignal,
    waitMs: number = Infinity,
  ): AsyncGenerator<MessageState> {
    const until = performance.now() + waitMs;
    for (let lastJson = ''; lastJson === '' || performance.now() < until;) {
      const current = await this.state(
        id,
        signal,
        lastJson === '' ? 0 : Math.min(POLL_MS, until - performance.now()),
      );
      if (JSON.stringify(current) !== lastJson) yield current;
      if (current.state !== 'pending' && current.state !== 'held') return;
      lastJson = JSON.stringify(current);
    }
  }

  /**
   * Cancels a message and the work that it has caused. Resolves with its state, which is unchanged
   * if it had already ended.
   */
  async cancel(id: string, signal: AbortSignal): Promise<MessageState> {
    await this.#connection.request({ op: 'cancel', id, ...this.#sender }, signal);
    return this.state(id, signal, POLL_MS);
  }

  /** Reads the pending approvals. Concurrent callers share one request. */
  #readApprovals(): Promise<readonly PendingRequest[]> {
    return (this.#approvalsRequest ??= this.#connection
      .request({ op: 'approvals' })
      .finally(() => (this.#approvalsRequest = null)));
  }
}

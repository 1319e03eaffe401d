/** `ask`: finds the node behind a target, and repeats the request until that node, or the host's next owner, has answered. */
import { setTimeout as sleep } from 'node:timers/promises';
import { ClosedError, messageOf, PayloadTooLargeError, SkeinError } from '../../../core/kernel/index.ts';
import type { ControlAnswer, ControlRequest } from '../../../runtime/embedded/index.ts';
import type { Queryable } from '../../../runtime/postgres/index.ts';
import { backoffMs } from '../../../core/structures/retry.ts';
import { unlessAborted } from '../abort.ts';
import { isLive, readRoster, type Roster } from './roster.ts';
import type { AskOptions, AskTarget, FleetSettings, NodeInfo } from './types.ts';

export const MESSAGE_BYTES_MAX: number = 16 * 1024 * 1024 + 4096; // with room for the envelope
const TIMEOUT_MS_MIN = 30_000;
const WATCH_MS = 250;
const [RETRY_MS_MIN, RETRY_MS_MAX] = [10, 200];
const REREAD_MS = 50;

/** What a node receives. It answers with a `ControlAnswer`, or with `null` if it does not have the host open. */
export interface Envelope {
  readonly host?: string;
  readonly request: ControlRequest;
}

/** Takes an encoded envelope to a node. Null if it did not arrive. What it throws is final if it has the code `no-route`. */
export type Carrier = (node: NodeInfo, envelope: string, signal: AbortSignal) => Promise<string | null>;

export class Asker {
  readonly #database: Queryable;
  readonly #fleet: FleetSettings;
  readonly #carry: Carrier;
  readonly #problem: () => string | null;
  readonly #attempts = new Set<AbortController>();
  #roster: Roster;
  #reading: Promise<unknown> | null = null;
  #readAt = 0;
  #readError: string | null = null;
  #isClosed = false;

  /** `problem` says why messages cannot pass, for the error after a timeout. */
  constructor(database: Queryable, fleet: FleetSettings, roster: Roster, carry: Carrier, problem: () => string | null) {
    this.#database = database;
    this.#fleet = fleet;
    this.#roster = roster;
    this.#carry = carry;
    this.#problem = problem;
  }

  get roster(): Roster {
    return this.#roster;
  }

  learn(roster: Roster): Roster {
    if (roster.askedAt > this.#roster.askedAt) this.#roster = roster;
    this.#readError = null;
    return roster;
  }

  async read(): Promise<Roster> {
    return this.learn(await readRoster(this.#database, this.#fleet.name));
  }

  async ask(target: AskTarget, request: ControlRequest, options: AskOptions = {}): Promise<ControlAnswer> {
    const { timeoutMs = Math.max(TIMEOUT_MS_MIN, 3 * this.#fleet.leaseMs), signal } = options;
    const envelope = JSON.stringify('host' in target ? { host: target.host, request } : { request });
    if (Buffer.byteLength(envelope) > MESSAGE_BYTES_MAX)
      throw new PayloadTooLargeError(`the request ${request.verb}`, MESSAGE_BYTES_MAX);
    const started = performance.now();
    const isLate = (): boolean => performance.now() - started >= timeoutMs;
    let failure: string | null = null;
    for (let failures = 0; ; failures++) {
      signal?.throwIfAborted();
      if (this.#isClosed) throw new ClosedError(`the connection to the fleet ${this.#fleet.name} is closed`);
      const node = this.#locate(target);
      const isGone = node === null && 'node' in target && this.#roster.askedAt >= started;
      if (isGone || (failures > 0 && isLate())) throw this.#unreachable(target, node, failure);
      try {
        const text = node === null ? null : await this.#attempt(target, node, envelope, isLate, signal);
        const answer = JSON.parse(text ?? 'null') as ControlAnswer | null;
        if (answer !== null) return answer;
      } catch (error) {
        if (error instanceof SkeinError && error.code === 'no-route') throw new SkeinError('unreachable', error.message);
        failure = messageOf(error);
      }
      this.#reread(REREAD_MS);
      await sleep(backoffMs(failures, RETRY_MS_MIN, RETRY_MS_MAX));
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const attempt of this.#attempts) attempt.abort();
  }

  #locate(target: AskTarget): NodeInfo | null {
    const { nodes, owners } = this.#roster;
    const name = 'node' in target ? target.node : owners.find(({ host }) => host === target.host)?.node;
    return nodes.find((node) => node.name === name && isLive(node)) ?? null;
  }

  /** Ends without an answer when the target has moved: a node that is paused or cut off never says so. */
  async #attempt(
    target: AskTarget,
    node: NodeInfo,
    envelope: string,
    isLate: () => boolean,
    signal: AbortSignal | undefined,
  ): Promise<string | null> {
    const attempt = new AbortController();
    const abort = (): void => attempt.abort();
    const watch = setInterval(() => {
      if (isLate() || this.#locate(target)?.session !== node.session) abort();
      else this.#reread(this.#fleet.leaseMs / 4);
    }, WATCH_MS);
    this.#attempts.add(attempt);
    signal?.addEventListener('abort', abort);
    try {
      return await unlessAborted(this.#carry(node, envelope, attempt.signal), attempt.signal);
    } catch (error) {
      if (attempt.signal.aborted) return null;
      throw error;
    } finally {
      clearInterval(watch);
      this.#attempts.delete(attempt);
      signal?.removeEventListener('abort', abort);
    }
  }

  /** In the background, so that requests go on by the last roster while the database is away. */
  #reread(ageMs: number): void {
    const isFresh = performance.now() - Math.max(this.#readAt, this.#roster.askedAt) < ageMs;
    if (isFresh || this.#reading !== null || this.#isClosed) return;
    this.#readAt = performance.now();
    this.#reading = this.read()
      .catch((error: unknown) => (this.#readError = messageOf(error)))
      .finally(() => (this.#reading = null));
  }

  #unreachable(target: AskTarget, node: NodeInfo | null, failure: string | null): SkeinError {
    const what =
      'node' in target
        ? `the node ${target.node} ${node === null ? 'is not up' : 'did not answer'}`
        : node === null
          ? `no node holds the partition ${target.host}`
          : `the node ${node.name}, which holds the partition ${target.host}, did not answer`;
    const refusals = 'host' in target && node === null ? refusalsOf(this.#roster, target.host) : null;
    const why = this.#readError ?? this.#problem() ?? failure ?? refusals;
    return new SkeinError('unreachable', why === null ? what : `${what}: ${why}`, { retryable: true });
  }
}

/** Why the live nodes do not hold a host; null if none has given a reason. */
export function refusalsOf({ nodes }: Roster, host: string): string | null {
  const reasons = nodes.filter((node) => isLive(node) && Object.hasOwn(node.refuses, host));
  return reasons.map(({ name, refuses }) => `${name}: ${refuses[host]}`).join('; ') || null;
}

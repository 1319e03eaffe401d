/**
 * Repeats a request to another fleet until that fleet answers, and awaits the results of its
 * messages in shared polls.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { SkeinError } from '../../../core/kernel/index.ts';
import { NonRetryableError } from '../engine/index.ts';
import { FleetConnection } from '../client/connection.ts';
import { ResultWaiters } from '../client/results.ts';
import {
  type FleetAnswer,
  type FleetRequest,
  type FleetRequests,
  type FleetResult,
  RETIRING,
  type WireError,
} from '../client/wire.ts';
import type { Peers } from './peers.ts';

export const RETRY_MS = 250;
const BRIEF_MS = 30_000;
const BRIEF_RETRIES = 8;
const RECONNECT_MS = 500;
const RESULT_WAIT_MS = 600_000;
const TRANSIENT_CODES: ReadonlySet<string> = new Set([
  'closed',
  'unreachable',
  'overloaded',
  'busy',
  'storage',
  'host-failed',
  'fenced',
  RETIRING,
]);

export class PeerRequests {
  readonly #peers: Peers;
  readonly #results = new Map<string, ResultWaiters>();

  constructor(peers: Peers) {
    this.#peers = peers;
  }

  /** Gives up with the code `unreachable` if the fleet does not answer for a few seconds. */
  async requestBriefly<Op extends keyof FleetRequests>(
    fleet: string,
    request: FleetRequest<Op>,
  ): Promise<FleetResult<Op>> {
    for (let failures = 0; ;) {
      const answer = await this.#peers.exchange(fleet, request, AbortSignal.timeout(BRIEF_MS));
      if (answer !== null && 'value' in answer) return answer.value as FleetResult<Op>;
      if (answer !== null && 'pending' in answer) continue;
      if (answer !== null) throwIfFinal(fleet, answer.error);
      if ((failures += 1) > BRIEF_RETRIES) {
        throw new SkeinError('unreachable', 'none of its nodes answers');
      }
      await sleep(RETRY_MS);
    }
  }

  /** Waits for the result of a message, however long its fleet is down. */
  async result(fleet: string, id: string, signal: AbortSignal): Promise<unknown> {
    for (; ; await sleep(RETRY_MS, undefined, { signal })) {
      const outcome = await this.#waiters(fleet)
        .outcome(id, RESULT_WAIT_MS, signal)
        .catch((error: unknown) => {
          if (error instanceof SkeinError && TRANSIENT_CODES.has(error.code)) return null;
          throw error;
        });
      if (outcome !== null && 'value' in outcome) return outcome.value;
      if (outcome !== null) throwIfFinal(fleet, outcome.error);
    }
  }

  #waiters(fleet: string): ResultWaiters {
    if (!this.#results.has(fleet)) {
      // A poll serves many calls, so none of them may abort it.
      const exchange = async (request: FleetRequest): Promise<FleetAnswer | string> =>
        (await this.#peers.exchange(fleet, request, new AbortController().signal)) ??
        'does not answer';
      const summary = { name: fleet, pid: 0, accepts: [], outputs: [] };
      this.#results.set(
        fleet,
        new ResultWaiters(new FleetConnection(summary, exchange, RECONNECT_MS)),
      );
    }
    return this.#results.get(fleet)!;
  }
}

export function throwIfFinal(fleet: string, { code, message }: WireError): void {
  if (!TRANSIENT_CODES.has(code)) {
    throw new NonRetryableError(`the call to the fleet ${fleet} failed: ${message}`);
  }
}

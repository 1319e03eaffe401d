/** Reaches the other embedded fleets of a state directory, through their command sockets. */
import { sha256Hex } from '../../../core/kernel/index.ts';
import type { Peers } from '../calls/peers.ts';
import { unlessAborted } from '../client/abort.ts';
import { exchangeInHome, Slots } from '../client/connection.ts';
import type { FleetAnswer, FleetRequest } from '../client/wire.ts';

export class DirectoryPeers implements Peers {
  readonly place = 'this state directory';
  readonly #home: string;
  readonly #fleet: string;
  /** By fleet. Its socket serves few connections, and all of its clients share them. */
  readonly #slots = new Map<string, Slots>();

  constructor(home: string, fleet: string) {
    this.#home = home;
    this.#fleet = fleet;
  }

  async offering(type: string): Promise<string[]> {
    const { embeddedOutlines } = await import('../users/stopped.ts');
    return embeddedOutlines(this.#home)
      .filter(({ name, agents }) => name !== this.#fleet && agents.some(({ offers }) => offers?.includes(type) === true))
      .map(({ name }) => name)
      .toSorted();
  }

  callKey(idempotencyKey: string): string {
    return sha256Hex(idempotencyKey).slice(0, 32);
  }

  async exchange(fleet: string, request: FleetRequest, signal: AbortSignal): Promise<FleetAnswer | null> {
    const ask = async (): Promise<FleetAnswer | string> => {
      signal.throwIfAborted();
      return exchangeInHome(this.#home, fleet)(request);
    };
    if (!this.#slots.has(fleet)) this.#slots.set(fleet, new Slots());
    // `ResultWaiters` limits the polls for results, which must not delay a send.
    const answer = await unlessAborted(request.op === 'results' ? ask() : this.#slots.get(fleet)!.run(ask), signal);
    return typeof answer === 'string' ? null : answer;
  }
}

/** Reaches the other embedded fleets of a state directory, through their command sockets. */
import { sha256Hex } from '../../../core/kernel/index.ts';
import { findShardRequest } from '../../../migrations/features/fleet/calls/shard-requests.ts';
import { FIND_MS } from '../calls/choose-fleet.ts';
import type { Peers, UnawardedCall } from '../calls/peers.ts';
import { unlessAborted } from '../client/abort.ts';
import { exchangeInHome, Slots } from '../client/connection.ts';
import type { FleetAnswer, FleetRequest } from '../client/wire.ts';
import { offeringFleets } from './offers-file.ts';

export class DirectoryPeers implements Peers {
  readonly place = 'this state directory';
  /** A state directory keeps the files of a fleet that will never run again. */
  readonly patienceMs: number = FIND_MS;
  readonly #home: string;
  readonly #fleet: string;
  /** By fleet. Its socket serves few connections, and all of its clients share them. */
  readonly #slots = new Map<string, Slots>();

  constructor(home: string, fleet: string) {
    this.#home = home;
    this.#fleet = fleet;
  }

  holdsBids(): boolean {
    return true;
  }

  async offering(type: string): Promise<string[]> {
    const listed = offeringFleets(this.#home, this.#fleet, type, 'none');
    return listed.length > 0 ? listed : offeringFleets(this.#home, this.#fleet, type, 'readable');
  }

  /** Ignores `holdsBids`, because the retry of a dead letter makes an earlier call again. */
  async findUnawarded({ type, idempotencyKey }: UnawardedCall): ReturnType<Peers['findUnawarded']> {
    const offerers = (): string[] => offeringFleets(this.#home, this.#fleet, type, 'readable');
    return findShardRequest({
      home: this.#home,
      fleet: this.#fleet,
      type,
      idempotencyKey,
      offerers,
    });
  }

  callKey(idempotencyKey: string): string {
    return sha256Hex(idempotencyKey).slice(0, 32);
  }

  async exchange(
    fleet: string,
    request: FleetRequest,
    signal: AbortSignal,
  ): Promise<FleetAnswer | null> {
    const ask = async (): Promise<FleetAnswer | string> => {
      signal.throwIfAborted();
      return exchangeInHome(this.#home, fleet)(request);
    };
    if (!this.#slots.has(fleet)) this.#slots.set(fleet, new Slots());
    // `ResultWaiters` limits the polls for results, which must not delay a send.
    const answer = await unlessAborted(
      request.op === 'results' ? ask() : this.#slots.get(fleet)!.run(ask),
      signal,
    );
    return typeof answer === 'string' ? null : answer;
  }
}

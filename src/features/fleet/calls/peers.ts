/** How a fleet finds and reaches the other fleets of its state directory or database. */
import type { FleetAnswer, FleetRequest } from '../client/wire.ts';

export interface Peers {
  /** Where they are, for errors. */
  readonly place: string;
  /** The other fleets that offered the contract when they last started, sorted by name. */
  offering(type: string): Promise<readonly string[]>;
  /** The key by which a callee recognizes a call. Its work id derives from it, so this is a stored format. */
  callKey(idempotencyKey: string): string;
  /** Sends a request once. Returns null if nothing answered. */
  exchange(fleet: string, request: FleetRequest, signal: AbortSignal): Promise<FleetAnswer | null>;
}

/** The context of one connection of a source or sink. */
import type { BackendContext, StartedFleet } from '../backend.ts';
import type { Session } from './types.ts';

/** What one connection (`Session`) of a source or sink needs. `how` has the options with which the fleet was opened. */
export interface Transfer extends Session, Pick<BackendContext, 'definition' | 'how'> {
  readonly label: string;
  readonly fleet: StartedFleet;
  readonly warn: (detail: string) => void;
  /** Resolves once no halt covers the fleet, and rejects if the session has ended. */
  readonly unhalted: () => Promise<void>;
}

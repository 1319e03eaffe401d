/** The context of one connection of a source or sink. */
import type { BackendContext, StartedFleet } from '../backend.ts';
import type { TopicConnection } from './types.ts';

/** `how` has the options with which the fleet was opened. */
export interface ConnectionContext
  extends TopicConnection, Pick<BackendContext, 'definition' | 'how'> {
  readonly label: string;
  readonly fleet: StartedFleet;
  readonly warn: (detail: string) => void;
  /**
   * Resolves once no halt covers the fleet, with whether it had to wait. Rejects if the connection
   * has ended.
   */
  readonly waitWhileHalted: () => Promise<boolean>;
}

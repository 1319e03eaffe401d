/** What the adapter of a source gets from the fleet. */
import type { Position, Positions } from './positions.ts';
import type { ConnectionContext } from './connection-context.ts';
import type { ReportGap, TopicRecord } from './types.ts';

/** One connection of a source, as its adapter sees it. */
export interface SourceSession extends ConnectionContext {
  readonly positions: Positions;
  /** Makes the records durable, and then stores the positions after them. */
  readonly deliver: (records: readonly TopicRecord[], after: readonly Position[]) => Promise<void>;
  readonly reportGap: ReportGap;
  /** Registers how to count the records that wait at the broker. */
  readonly measureLag: (measure: () => Promise<number>) => void;
}

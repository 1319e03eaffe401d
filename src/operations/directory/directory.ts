/**
 * The context that the modules in this folder share. Together they implement `Deployment` for a
 * state directory, `home`.
 */
import type { Location } from '../location.ts';
import type { Runs } from '../repo/index.ts';

export interface Directory {
  readonly location: Location;
  readonly home: string;
  /** The fleets that were imported into a cluster. Their old stores are not read. */
  readonly moved: readonly string[];
  readonly runs: () => Promise<Runs>;
}

/** The limits, fault classes and checkers of `skein simulate`, without loading the simulator. */
import {
  AGENTS_MAX,
  drawFleet,
  FAULT_CLASSES,
  type FaultClass,
  type FleetRequest,
  HOSTS_MAX,
} from '../../runtime/simulation/reference-fleet/options.ts';
import { CHECKERS } from '../../runtime/simulation/reference-fleet/checkers.ts';

export const SIMULATION: {
  readonly faultClasses: readonly FaultClass[];
  readonly hostsMax: number;
  readonly agentsMax: number;
  readonly checkers: Readonly<Record<string, string>>;
  /** The number of faults that the request's seed injects. */
  readonly incidents: (request: FleetRequest) => number;
} = {
  faultClasses: FAULT_CLASSES,
  hostsMax: HOSTS_MAX,
  agentsMax: AGENTS_MAX,
  checkers: CHECKERS,
  incidents: (request) => drawFleet(request).incidents.length,
};

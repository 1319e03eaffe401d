/**
 * The public methods with which an operator changes how a fleet's mesh chooses members, and the
 * requests behind them.
 */
import type { OnCall } from './on-call-hours.ts';

/** A class of members that gets no work of a capability. */
export interface ClassExclusion {
  /**
   * A letter from `A` to `F`, or a name such as `gpu`, which means only the members that have
   * declared that class.
   */
  readonly class: string;
  /** The value of the label `capability`, or the name or type of a contract. */
  readonly capability: string;
}

/**
 * The methods of a fleet's mesh that change its routing. Each change applies on every node, and is
 * recorded in the ledger.
 */
export interface MeshRoutingMethods {
  /**
   * Gives the members of a class, also those that join later, no more tasks, questions or gathers
   * of a capability. Resolves with all exclusions once the change is stored.
   *
   * @throws InvalidOptionError if the class is neither a letter from A to F nor the name of one.
   * @example
   * await app.mesh.exclude('local', 'inference');
   */
  exclude(memberClass: string, capability: string): Promise<readonly ClassExclusion[]>;
  /**
   * Ends an exclusion, and resolves with the remaining ones.
   *
   * @throws SkeinError with the code `not-found` if there is no such exclusion.
   */
  include(memberClass: string, capability: string): Promise<readonly ClassExclusion[]>;
  /** The stored exclusions. */
  exclusions(): Promise<readonly ClassExclusion[]>;
  /**
   * Discards the measured prepare and answer times of these members, agents, clusters, sectors or
   * classes, by default of all, so that their next action or task measures them again. Resolves
   * with the names of the members.
   *
   * @throws SkeinError with the code `no-members` if a name selects nobody.
   */
  calibrate(members?: readonly string[]): Promise<readonly string[]>;
  /**
   * Stores the hours of a `person`, which replace those of its option `onCall`. Null returns to
   * that option.
   *
   * @throws SkeinError with the code `not-found` if the fleet has no such person, and
   *   InvalidOptionError for invalid hours.
   */
  setOnCall(person: string, onCall: OnCall | null): Promise<void>;
}

export type RoutingRequest =
  | { readonly change: 'none' }
  | { readonly change: 'exclude' | 'include'; readonly exclusion: ClassExclusion }
  | { readonly change: 'calibrate'; readonly members?: readonly string[] | undefined }
  | { readonly change: 'on-call'; readonly person: string; readonly onCall: OnCall | null };

/**
 * The row `routing/rules` of the key registry. It is one row, because other nodes do not learn that
 * a row was deleted.
 */
export interface RoutingRules {
  readonly exclusions: readonly ClassExclusion[];
  readonly onCall: readonly (readonly [person: string, hours: OnCall])[];
}

/**
 * The row `calibration/latest`, by which every node learns of a calibration. Without `names`, it is
 * for all members.
 */
export interface Calibration {
  readonly id: string;
  readonly names?: readonly string[];
}

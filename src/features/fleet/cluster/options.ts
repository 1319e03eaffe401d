/**
 * The public options and events of a clustered fleet. Embedded fleets load this file too, so it
 * imports no cluster code.
 */
import { InvalidOptionError, is, type OptionRules } from '../../../core/kernel/index.ts';
import type { NatsPlace } from '../../../core/ports/index.ts';
import type { SecurityOptions } from './security/options.ts';

/** Names and values that describe a node, such as `{ region: 'eu' }`. */
export type Labels = Readonly<Record<string, string>>;

/** PostgreSQL URLs by the name of a region. */
export type RegionUrls = Readonly<Record<string, string>>;

/**
 * The options of `FleetDefinition.open` that make the process a node of a cluster. All but `store`
 * require `store`.
 */
export interface ClusterOptions {
  /**
   * The PostgreSQL URL of the cluster's database. Default: the fleet is embedded, and stores its
   * data in `home`.
   */
  readonly store?: string;
  /**
   * The PostgreSQL URL of each region's database, by region name. Agents with
   * `placement: { region }` store their data there. A node needs only the URL of its own region,
   * which its `labels` name. A region's first node must have it, or `'main'` in its place to keep
   * the region's data in `store`.
   */
  readonly regionStores?: Readonly<Record<string, string>>;
  /**
   * The NATS servers over which nodes reach each other, for lower latency. Default: they do so
   * through the database.
   */
  readonly nats?: string | NatsPlace;
  /**
   * The node's name, unique in the fleet. Default: the name that it last had in this `home`, else
   * the machine's name with a suffix.
   */
  readonly node?: string;
  /** The node's labels, which decide the partitions that it may hold. */
  readonly labels?: Labels;
  /**
   * How long a node that has stopped responding keeps its partitions, in milliseconds. Default: the
   * fleet's stored setting, or 10,000 for a new fleet.
   */
  readonly leaseMs?: number;
  /**
   * The number of partitions. It is fixed when the fleet is created. Default: the fleet's stored
   * setting, or 12 for a new fleet.
   */
  readonly partitions?: number;
  /**
   * TLS, logins, the join token and encryption at rest. Default: none of them; requests between
   * nodes are always encrypted.
   */
  readonly security?: SecurityOptions;
}

/** Something that happened to a node of a cluster. */
export interface ClusterEvent {
  /** Distinguishes it from the other events of a fleet. */
  readonly kind: 'cluster';
  /**
   * What happened. `acquired`, `released` and `refused` mean that this node opened, closed or could
   * not run a partition, and `unplaced` that no node can hold one. `waiting` says why the node does
   * not start yet.
   * `notice` is anything else that is worth a log line.
   */
  readonly change:
    | 'joined'
    | 'acquired'
    | 'released'
    | 'refused'
    | 'unplaced'
    | 'lease-lost'
    | 'lease-renewed'
    | 'waiting'
    | 'notice';
  /** How serious it is. */
  readonly level: 'info' | 'warn' | 'error';
  /** The name of this node. */
  readonly node: string;
  /** The partition, if the event is about one: `<fleet>` or `<fleet>/<number>`. */
  readonly host?: string;
  /** The event as a sentence. */
  readonly detail: string;
}

const LABEL_PATTERN = /^[A-Za-z0-9][\w./-]{0,127}$/;
// Validation rules for the options. A rule's error would quote the value, so a URL, which may
// contain a password, is checked only for its type here.
export const CLUSTER_RULES: OptionRules<ClusterOptions> = {
  store: is.string,
  // `checkRegionUrls` validates this instead, without quoting it.
  regionStores: is.rule('an object', () => true),
  nats: is.rule(
    'a NATS URL, or an object with `servers`',
    (value) =>
      typeof value === 'string' ||
      typeof (value as Partial<NatsPlace> | null)?.servers === 'string',
  ),
  node: is.matching(/^[A-Za-z0-9][\w.-]{0,127}$/, 'at most 128 letters, digits, ".", "-" and "_"'),
  labels: is.rule(
    'an object whose names and values have at most 128 letters, digits, ".", "/", "-" and "_"',
    (value) =>
      typeof value === 'object' &&
      value !== null &&
      !Array.isArray(value) &&
      Object.entries(value).every((pair) =>
        pair.every((one) => typeof one === 'string' && LABEL_PATTERN.test(one)),
      ),
  ),
  leaseMs: is.integer(500, 600_000),
  partitions: is.integer(1, 256),
  security: is.object,
};

/** Stands in `regionStores` for the URL of a region that has no database of its own. */
export const MAIN_DATABASE = 'main';

/** The URLs of the regions that have a database of their own. */
export function ownDatabaseUrls(urls: RegionUrls | undefined): Map<string, string> {
  return new Map(Object.entries(urls ?? {}).filter(([, url]) => url !== MAIN_DATABASE));
}

/**
 * Validates `regionStores`. The error does not quote the value, because a misplaced URL may contain
 * a password.
 */
export function checkRegionUrls(urls: unknown): void {
  const isPlain =
    typeof urls === 'object' &&
    urls !== null &&
    [Object.prototype, null].includes(Object.getPrototypeOf(urls) as object);
  if (
    !isPlain ||
    !Object.entries(urls).every(
      ([name, url]) => /^[A-Za-z0-9][\w-]{0,63}$/.test(name) && typeof url === 'string',
    )
  ) {
    throw new InvalidOptionError(
      'regionStores must be an object of PostgreSQL URLs, by names of at most 64 letters, digits, "-" and "_"',
    );
  }
}

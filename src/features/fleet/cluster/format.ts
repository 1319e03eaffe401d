/**
 * Keeps nodes apart that could misread each other's data or messages. Each node announces the
 * *format* of its release, and works beside nodes whose format is one lower. A fleet stores the
 * lowest format that it still admits, which only grows. A trigger refuses to add or renew a node
 * below it, so a node that was cut off during an upgrade cannot come back.
 */
import {
  enableFeatures,
  migrateFeatures,
} from '../../../migrations/features/fleet/cluster/features.ts';
import { migrateRoutes } from '../../../migrations/features/fleet/cluster/nats-only.ts';
import { type Database, migrate, type Queryable } from '../../../runtime/postgres/index.ts';
import { isLive } from './roster.ts';
import type { NodeInfo } from './types.ts';

/**
 * Add one in each release that changes what nodes store or send. It must still write what the
 * format before can read.
 */
export const FORMAT = 2;
const PEER_FORMAT_MIN = FORMAT - 1;

// Each write of a node's row shares an advisory lock that `raiseFormat` takes exclusively, so one
// of the two sees the other. Triggers fire in name order, and `refuse_revoked` has to come first. A
// node that announces no format has at most 1.
const MIGRATIONS = [
  `CREATE TABLE skein.cluster_format (fleet text PRIMARY KEY, format integer NOT NULL);
  CREATE FUNCTION skein.cluster_require_format() RETURNS trigger LANGUAGE plpgsql
  SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
  BEGIN
    PERFORM pg_advisory_xact_lock_shared(hashtext('features'), hashtext(NEW.fleet));
    IF coalesce((NEW.info ->> 'format')::integer, 1) < (SELECT format FROM skein.cluster_format WHERE fleet = NEW.fleet) THEN
      RAISE 'the node % runs a version of Skein that is too old for the fleet %: upgrade Skein on this node', NEW.name, NEW.fleet;
    END IF;
    RETURN NEW;
  END $$;
  CREATE TRIGGER require_format BEFORE INSERT ON skein.cluster_node
    FOR EACH ROW EXECUTE FUNCTION skein.cluster_require_format()`,
];

/** The cluster's own tables must already exist. */
export async function migrateFormat(database: Database): Promise<void> {
  await migrateFeatures(database);
  await migrate(database, 'format', MIGRATIONS);
  await migrateRoutes(database);
}

export function isOutdated({ format }: Pick<NodeInfo, 'format'>): boolean {
  return format < PEER_FORMAT_MIN;
}

/**
 * A live node with a lower format number. While there is one, nothing may start that it would
 * ignore or misread.
 */
export function findEarlierNode(nodes: readonly NodeInfo[]): NodeInfo | undefined {
  return nodes.find((node) => isLive(node) && node.format < FORMAT);
}

export function describeOutdated({
  name,
  pid,
  machine,
}: Pick<NodeInfo, 'name' | 'pid' | 'machine'>): string {
  return `the node ${name} (process ${pid} on ${machine}) runs a version of Skein that is too old to work with this one: stop it first, and then upgrade it`;
}

/**
 * Locks outdated nodes out of the fleet for good. Returns false, and changes nothing, if
 * `liveNodes` has one. The transaction must have locked the fleet's row.
 */
export async function raiseFormat(
  transaction: Queryable,
  fleet: string,
  liveNodes: () => Promise<readonly NodeInfo[]>,
): Promise<boolean> {
  const values = [fleet, PEER_FORMAT_MIN];
  const raised = await transaction.query(
    'SELECT 1 FROM skein.cluster_format WHERE fleet = $1 AND format >= $2',
    values,
  );
  if (raised.length > 0) return true;

  await transaction.query("SELECT pg_advisory_xact_lock(hashtext('features'), hashtext($1))", [
    fleet,
  ]);
  if ((await liveNodes()).some(isOutdated)) return false;
  await enableFeatures(transaction, fleet);
  await transaction.query(
    'INSERT INTO skein.cluster_format VALUES ($1, $2) ON CONFLICT (fleet) DO UPDATE SET format = $2',
    values,
  );
  return true;
}

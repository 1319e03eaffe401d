/**
 * Enables a feature (see `FEATURES`) for a fleet once every live node announces it. That is permanent: the fleet's row lists the
 * feature, and a trigger refuses to add or renew a node that lacks it. PostgreSQL has to enforce this, because a node of an earlier
 * release checks nothing.
 */
import { type Database, HISTORY_VERSIONS, migrate, migrateHistory, type Queryable } from '../../../runtime/postgres/index.ts';
import type { FlowAgent } from '../engine/core/index.ts';
import { everyNodeSupports, FEATURES } from './roster.ts';
import type { ClusterView } from './types.ts';

// Migrated separately, so that nodes of an earlier release can still open the cluster's tables.
//
// Each write of a node's row shares an advisory lock that the switch takes exclusively, so one of the two sees the other. The
// switch first waits for the fleet's row, which a joining node holds. Otherwise a stalled join would hold up every renewal.
// Triggers fire in name order, and `refuse_revoked` has to come first.
const MIGRATIONS = [
  `ALTER TABLE skein.cluster_fleet ADD COLUMN features text[] NOT NULL DEFAULT '{}';
  CREATE FUNCTION skein.cluster_refuse_earlier() RETURNS trigger LANGUAGE plpgsql AS $$
  DECLARE missing text;
  BEGIN
    PERFORM pg_advisory_xact_lock_shared(hashtext('features'), hashtext(NEW.fleet));
    SELECT string_agg(feature, ', ') INTO missing FROM skein.cluster_fleet f, unnest(f.features) feature
    WHERE f.name = NEW.fleet AND feature NOT IN (SELECT json_array_elements_text(NEW.info -> 'features'));
    IF missing IS NOT NULL THEN
      RAISE 'the node % runs an earlier version of Skein than the fleet % was upgraded to, and would misread its data (%): upgrade Skein on this node',
        NEW.name, NEW.fleet, missing;
    END IF;
    RETURN NEW;
  END $$;
  CREATE TRIGGER require_features BEFORE INSERT ON skein.cluster_node
    FOR EACH ROW EXECUTE FUNCTION skein.cluster_refuse_earlier();
  CREATE FUNCTION skein.cluster_can_enable(text, text[]) RETURNS text[] LANGUAGE sql AS $$
    SELECT array_agg(feature) FROM skein.cluster_fleet f, unnest($2) feature
    WHERE f.name = $1 AND feature <> ALL (f.features) AND NOT EXISTS (
      SELECT FROM skein.cluster_node n WHERE n.fleet = $1 AND n.expires_at > clock_timestamp()
        AND feature NOT IN (SELECT json_array_elements_text(n.info -> 'features')))
  $$;
  CREATE FUNCTION skein.cluster_enable(text, text[]) RETURNS boolean LANGUAGE plpgsql AS $$
  DECLARE added text[];
  BEGIN
    IF skein.cluster_can_enable($1, $2) IS NULL THEN RETURN false; END IF;
    PERFORM FROM skein.cluster_fleet WHERE name = $1 FOR UPDATE;
    PERFORM pg_advisory_xact_lock(hashtext('features'), hashtext($1));
    added := skein.cluster_can_enable($1, $2);
    UPDATE skein.cluster_fleet SET features = features || added WHERE name = $1 AND added IS NOT NULL;
    RETURN FOUND;
  END $$`,
];

/** The cluster's own tables must already exist. */
export function migrateFeatures(database: Database): Promise<void> {
  return migrate(database, 'features', MIGRATIONS);
}

/** Enables the features of this release that every live node announces. Returns whether there was a new one. */
export async function enableFeatures(database: Queryable, fleet: string): Promise<boolean> {
  const enable = 'SELECT skein.cluster_enable($1, $2::text[]) AS "hasEnabled"';
  const [row] = await database.query<{ hasEnabled: boolean }>(enable, [fleet, [...FEATURES]]);
  return row!.hasEnabled;
}

/**
 * Makes the commands of earlier releases that read history refuse this database. Their `prune` would take every journal row of a
 * newer format for an old one and delete it. The same version check keeps their nodes from starting, so this waits until every fleet
 * in the database is upgraded. Returns whether it changed the version.
 */
export async function refuseEarlierCommands(database: Database): Promise<boolean> {
  const earlierFleets = 'SELECT 1 FROM skein.cluster_fleet WHERE $1 <> ALL (features)';
  const raise = `UPDATE skein.schema_version SET version = $2
    WHERE component = 'history' AND version < $2 AND NOT EXISTS (${earlierFleets}) RETURNING 1`;
  for (const [feature, version] of [...HISTORY_VERSIONS].toReversed()) {
    if ((await database.query(earlierFleets, [feature])).length > 0) continue;
    await migrateHistory(database);
    return (await database.query(raise, [feature, version])).length > 0;
  }
  return false;
}

/** Returns why a node cannot run these agents while the fleet has nodes of an earlier release, or null if it can. */
export function findUnsupportedAgent(view: ClusterView, agents: readonly { readonly plan: FlowAgent }[]): string | null {
  for (const { name, person, profile } of agents.map(({ plan }) => plan)) {
    if (person !== undefined && !everyNodeSupports(view, 'people')) return `${name} is a person()`;
    if (profile?.instances !== undefined && !everyNodeSupports(view, 'shard-instances')) {
      return `the shard ${name} has "instances"`;
    }
  }
  return null;
}

export function hasAllFeatures(view: ClusterView): boolean {
  return FEATURES.every((feature) => everyNodeSupports(view, feature));
}

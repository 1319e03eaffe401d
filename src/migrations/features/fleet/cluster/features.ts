/**
 * Lets nodes of 0.7.0 run beside this release, and locks out those before. Releases 0.4.0 to 0.7.0
 * had no format number. Each node announced a list of features, the fleet's row listed those that
 * were enabled, and a trigger refused a node that lacked one. A node of 0.7.0 has them all.
 */
import { SkeinError } from '../../../../core/kernel/index.ts';
import {
  type Database,
  HISTORY_VERSION_MAX,
  migrate,
  migrateHistory,
  type Queryable,
} from '../../../../runtime/postgres/index.ts';

const FEATURES = [
  'user-addresses',
  'encrypted-history',
  'memory-metadata',
  'subtree-roots',
  'expiry',
  'compressed-journal',
  'large-values',
  'cold-letters',
  'shared-values',
  'source-positions',
  'refused-outputs',
  'current-values',
  'shard-instances',
  'work-ids',
  'people',
  'stored-chats',
  'tool-keys',
  'stored-schedules',
  'key-claims',
  'weighted-recall',
];

/** What the trigger, and the nodes and clients of 0.7.0, expect in every node's row. */
export const ANNOUNCEMENT: object = {
  features: FEATURES,
  hasMailbox: true,
  seesAddedPartitions: true,
};

// A node of 0.7.0 that finds this component calls its functions.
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

export function migrateFeatures(database: Database): Promise<void> {
  return migrate(database, 'features', MIGRATIONS);
}

/** The format of a node that announces none: 1 for 0.7.0, and 0 for any release before. */
export function inferFormat(entry: object): number {
  const { features = [] }: { readonly features?: readonly string[] } = entry;
  return Number(FEATURES.every((feature) => features.includes(feature)));
}

/**
 * Makes the trigger refuse nodes before 0.7.0, and makes those of 0.7.0 write what this release
 * writes.
 */
export async function enableFeatures(transaction: Queryable, fleet: string): Promise<void> {
  await transaction.query('UPDATE skein.cluster_fleet SET features = $2 WHERE name = $1', [
    fleet,
    FEATURES,
  ]);
}

/**
 * Throws if `lockOutHistoryReaders` would keep a running node of another fleet from starting again.
 */
export async function checkOtherFleets(database: Database, fleet: string): Promise<void> {
  const [node] = await database.query<{ fleet: string; name: string }>(
    `SELECT fleet, name FROM skein.cluster_node WHERE fleet <> $1 AND expires_at > clock_timestamp()
       AND 'large-values' NOT IN (SELECT json_array_elements_text(info -> 'features'))`,
    [fleet],
  );
  if (node === undefined) return;
  throw new SkeinError(
    'unsupported',
    `the node ${node.name} of the fleet ${node.fleet} runs Skein 0.4.0 or earlier, which cannot share a database with this version: stop it first, and then upgrade it`,
  );
}

/**
 * Makes 0.4.0 and earlier refuse the history of this database. Their `prune` would delete the
 * journal rows that they cannot read. Call it before a partition opens.
 */
export async function lockOutHistoryReaders(database: Database): Promise<void> {
  const version = [HISTORY_VERSION_MAX];
  const raised = await database.query(
    "SELECT 1 FROM skein.schema_version WHERE component = 'history' AND version >= $1",
    version,
  );
  if (raised.length > 0) return;
  await migrateHistory(database);
  await database.query(
    "UPDATE skein.schema_version SET version = $1 WHERE component = 'history' AND version < $1",
    version,
  );
}

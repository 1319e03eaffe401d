/**
 * A node of 0.7.0 sends to other nodes only over NATS, and expects to be alone without it. So it
 * can work beside another node only if both have NATS.
 */
import { type Database, migrate } from '../../../../runtime/postgres/index.ts';

const MAIL_FORMAT = 2;

// Such a node renews an expired lease without asking, so one that was paused during the upgrade
// would return beside its successor.
const MIGRATIONS = [
  `CREATE FUNCTION skein.cluster_require_route() RETURNS trigger LANGUAGE plpgsql AS $$
  BEGIN
    IF EXISTS (
      SELECT FROM skein.cluster_node n WHERE n.fleet = NEW.fleet AND n.name <> NEW.name AND n.expires_at > clock_timestamp()
        AND n.info ->> 'format' IS NOT NULL AND 'none' IN (n.info ->> 'nats', NEW.info ->> 'nats')
    ) THEN
      RAISE 'the node % runs Skein 0.7.0, which cannot reach the other nodes of the fleet % without NATS: upgrade Skein on this node',
        NEW.name, NEW.fleet;
    END IF;
    RETURN NEW;
  END $$;
  CREATE TRIGGER require_route BEFORE INSERT ON skein.cluster_node
    FOR EACH ROW WHEN (NEW.info ->> 'format' IS NULL) EXECUTE FUNCTION skein.cluster_require_route()`,
];

interface ListedNode {
  readonly name: string;
  readonly format: number;
  readonly nats: string;
}

export function migrateRoutes(database: Database): Promise<void> {
  return migrate(database, 'routes', MIGRATIONS);
}

/** Returns why a starting node has to wait until `other` has stopped, or null. */
export function describeSoleNode(other: ListedNode): string | null {
  if (other.format >= MAIL_FORMAT || other.nats !== 'none') return null;
  return `the node ${other.name} runs Skein 0.7.0 without NATS, so it works alone: waiting until it has stopped`;
}

/** Returns why a starting node with this state of NATS cannot join `other`, or null. */
export function describeMissingRoute(nats: string, other: ListedNode): string | null {
  if (other.format >= MAIL_FORMAT || other.nats === 'none' || nats !== 'none') return null;
  return `the node ${other.name} runs Skein 0.7.0, which reaches other nodes only over NATS: pass --nats until every node is upgraded`;
}

/**
 * The PostgreSQL schema of a cluster: its fleets, their nodes, the leases on their partitions
 * (`host`), and their regions. A lease names a node's session, and is valid until that node's row
 * expires.
 */
import { type Database, migrate } from '../../../runtime/postgres/index.ts';

const MIGRATIONS = [
  `CREATE TABLE skein.cluster_fleet (
    name text PRIMARY KEY, id text NOT NULL, partitions integer NOT NULL, lease_ms integer NOT NULL,
    created_at timestamptz NOT NULL DEFAULT now()
  );
  CREATE TABLE skein.cluster_node (
    fleet text NOT NULL, name text NOT NULL, session text NOT NULL,
    started_at timestamptz NOT NULL, expires_at timestamptz NOT NULL, info json NOT NULL,
    PRIMARY KEY (fleet, name)
  ) WITH (fillfactor = 20);
  CREATE TABLE skein.cluster_lease (
    fleet text NOT NULL, host text NOT NULL, session text, isolating boolean NOT NULL DEFAULT false,
    PRIMARY KEY (fleet, host)
  );
  CREATE TABLE skein.cluster_region (fleet text NOT NULL, region text NOT NULL, id text, database text, PRIMARY KEY (fleet, region));
  CREATE TABLE skein.cluster_progress (
    fleet text NOT NULL, name text NOT NULL, incarnation bigint NOT NULL, sequence bigint NOT NULL, accounts jsonb NOT NULL,
    PRIMARY KEY (fleet, name)
  ) WITH (fillfactor = 20)`,
];

export function migrateCluster(database: Database): Promise<void> {
  return migrate(database, 'cluster', MIGRATIONS);
}

/**
 * Stores the backlog (messages sent while no node is up) of a cluster, in a table of its main database. The rows are encrypted if
 * the fleet is.
 */
import { InvalidOptionError, SkeinError } from '../../../core/kernel/index.ts';
import { retryDuringOutage, migrate } from '../../../runtime/postgres/index.ts';
import { readRegions } from '../cluster/regions/registry.ts';
import type { ClusterLink } from '../cluster/types.ts';
import type { PostgresClient } from '../engine/transactions/types.ts';
import { Backlog, type BacklogDatabase, type QueuedMessage } from './table.ts';

const MIGRATIONS = [
  `CREATE TABLE skein.fleet_backlog (
    position bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, fleet text NOT NULL, id_hash text NOT NULL, state text NOT NULL,
    error text, body text NOT NULL, UNIQUE (fleet, id_hash)
  )`,
];
const ENCRYPTED_PREFIX = 'sealed:';

type Link = Pick<ClusterLink, 'database' | 'fleet' | 'cipher'>;

/**
 * Opens the backlog. Until `giveUp` is aborted, its methods retry during a database outage. Without `giveUp`, they fail at once.
 */
export function postgresBacklog(link: Link, giveUp: AbortSignal = AbortSignal.abort()): Promise<Backlog> {
  return openBacklog(link, 'skein.fleet_backlog', (text, values) =>
    retryDuringOutage(() => link.database.query(text, values), giveUp),
  );
}

/** The backlog as the caller's transaction sees it. Throws if that is in another database. */
async function backlogIn(link: Link, transaction: PostgresClient): Promise<Backlog> {
  const { database, fleet } = link;
  const query = async <Row>(text: string, values: readonly unknown[]): Promise<Row[]> =>
    (await transaction.query(text, [...values])).rows as Row[];
  const fleets = `"${database.schema}".cluster_fleet`;
  // A query of a missing table would abort the transaction.
  const hasTable = (await query('SELECT 1 WHERE to_regclass($1) IS NOT NULL', [fleets])).length > 0;
  if (!hasTable || (await query(`SELECT 1 FROM ${fleets} WHERE id = $1`, [fleet.id])).length === 0) {
    throw new InvalidOptionError(`send: "transaction" must be in the database of the fleet ${fleet.name}, at ${database.name}`);
  }
  return openBacklog(link, `"${database.schema}".fleet_backlog`, query);
}

async function openBacklog(link: Link, table: string, query: BacklogDatabase['query']): Promise<Backlog> {
  const { database, fleet } = link;
  await migrate(database, 'backlog', MIGRATIONS);
  const cipher = await link.cipher();
  return new Backlog(
    {
      table,
      exists: () => true,
      query,
      seal: async (json) =>
        cipher === null ? json : ENCRYPTED_PREFIX + cipher.encryptBytes(Buffer.from(json)).toString('base64'),
      open: async (stored) =>
        cipher !== null && stored.startsWith(ENCRYPTED_PREFIX)
          ? (await cipher.decryptBytes(Buffer.from(stored.slice(ENCRYPTED_PREFIX.length), 'base64'))).toString()
          : stored,
    },
    fleet.name,
  );
}

/**
 * Adds a message, like `Backlog.add`. Throws if one of the fleet's regions keeps its data in a database of its own (its `id` is
 * then not null). The client does not know which agent will receive the message, so it might put that region's data into the main
 * database.
 */
export async function queueInCluster(link: Link, message: QueuedMessage, transaction?: PostgresClient): Promise<boolean> {
  const region = (await readRegions(link.database, link.fleet.name)).find(({ id }) => id !== null);
  if (region === undefined) return (await (transaction ? backlogIn(link, transaction) : postgresBacklog(link))).add(message);
  if (transaction !== undefined) {
    throw new SkeinError(
      'unsupported',
      `send: "transaction" cannot be used, because the region ${region.name} has its own database`,
    );
  }
  throw new SkeinError(
    'unsupported',
    `no node of the fleet ${link.fleet.name} answers, and nothing was queued: the data of its region ${region.name} must stay out of the main database. Send again once a node is up`,
  );
}

/**
 * Stores the backlog (messages sent while no node is up) of a cluster, in a table of its main
 * database. The rows are encrypted if the fleet is.
 */
import { SkeinError } from '../../../core/kernel/index.ts';
import { retryDuringOutage, migrate } from '../../../runtime/postgres/index.ts';
import { readRegions } from '../cluster/regions/registry.ts';
import type { ClusterLink } from '../cluster/types.ts';
import { Backlog, type QueuedMessage } from './table.ts';

const MIGRATIONS = [
  `CREATE TABLE skein.fleet_backlog (
    position bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, fleet text NOT NULL, id_hash text NOT NULL, state text NOT NULL,
    error text, body text NOT NULL, UNIQUE (fleet, id_hash)
  )`,
];
const ENCRYPTED_PREFIX = 'sealed:';

export type BacklogLink = Pick<ClusterLink, 'database' | 'fleet' | 'cipher'>;

/**
 * Opens the backlog. Until `giveUp` is aborted, its methods retry during a database outage. Without
 * `giveUp`, they fail at once.
 */
export async function postgresBacklog(
  link: BacklogLink,
  giveUp: AbortSignal = AbortSignal.abort(),
): Promise<Backlog> {
  const { database, fleet } = link;
  await migrate(database, 'backlog', MIGRATIONS);
  const cipher = await link.cipher();
  return new Backlog(
    {
      table: 'skein.fleet_backlog',
      exists: () => true,
      query: (text, values) => retryDuringOutage(() => database.query(text, values), giveUp),
      seal: async (json) =>
        cipher === null
          ? json
          : ENCRYPTED_PREFIX + cipher.encryptBytes(Buffer.from(json)).toString('base64'),
      open: async (stored) =>
        cipher !== null && stored.startsWith(ENCRYPTED_PREFIX)
          ? (
              await cipher.decryptBytes(
                Buffer.from(stored.slice(ENCRYPTED_PREFIX.length), 'base64'),
              )
            ).toString()
          : stored,
    },
    fleet.name,
  );
}

/**
 * The name of a region that keeps its data in a database of its own, if the fleet has one. It then
 * has no backlog: a client does not know which agent will receive a message, so it might put that
 * region's data into the main database.
 */
export async function findSeparateRegion({
  database,
  fleet,
}: BacklogLink): Promise<string | undefined> {
  return (await readRegions(database, fleet.name)).find(({ id }) => id !== null)?.name;
}

/** Adds a message, like `Backlog.add`. */
export async function queueInCluster(link: BacklogLink, message: QueuedMessage): Promise<boolean> {
  const region = await findSeparateRegion(link);
  if (region === undefined) return (await postgresBacklog(link)).add(message);
  throw new SkeinError(
    'unsupported',
    `no node of the fleet ${link.fleet.name} answers, and nothing was queued: the data of its region ${region} must stay out of the main database. Send again once a node is up`,
  );
}

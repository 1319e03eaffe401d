/**
 * Recognises a restored database, and reports it until `skein forget --apply` has been run. A database stores its own identity,
 * so a backup has the identity of the database that it was taken from.
 *
 * A restored dump has other oids or another system identifier. Recovery from an archive only starts a new timeline, and so does a
 * failover. The difference is that nodes keep running through a failover, so a node that saw the old timeline records the new one.
 *
 * Version 0.3.0 stored no identity, but its restored dump shows in the order of the tables' oids. A disk snapshot keeps the
 * identity, and shows only to a node whose witness has countersigned later ledger entries.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage } from '../../../core/kernel/index.ts';
import { type Database, fleetHeads, migrateHistory } from '../../../runtime/postgres/index.ts';
import { contradictsWitness, nodeWitnessPath } from '../../../runtime/postgres/witness.ts';
import { migrateErasures } from './erasure-table.ts';
import type { OwnRegion } from './regions/start.ts';
import type { ClusterNode, NodePlugin } from './types.ts';

const COPY = `SELECT 'skein.schema_version'::regclass::oid || '/' || oid AS value FROM pg_database WHERE datname = current_database()`;
const SERVER = 'SELECT system_identifier::text AS value FROM pg_control_system()';
const TIMELINE = 'SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8) AS value';
/** Skein creates `schema_version` before any other table, and a dump creates tables in the order of their names. */
const IS_FROM_DUMP = `SELECT 1 WHERE 'skein.cluster_fleet'::regclass::oid < 'skein.schema_version'::regclass::oid`;
/** In the column `copy`, which then matches no database. */
const RESTORED = 'restored';
/** In the column `region`, for the fleet's main database. */
const MAIN = '';

/** A part is null if the server does not reveal it, as some managed services do not. */
type Identity = Readonly<Record<'copy' | 'server' | 'timeline', string | null>>;

/** Checks the node's databases now and once per lease period. A restored one makes the node degraded. */
export async function watchForRestore(node: ClusterNode, region: OwnRegion | null): Promise<NodePlugin> {
  const watched = [
    new RestoreCheck(node, MAIN, node.database),
    ...(region === null ? [] : [new RestoreCheck(node, region.name, region.database)]),
  ];
  const check = (): Promise<unknown> => Promise.all(watched.map((one) => one.run()));
  await check();
  node.monitor({ degraded: () => watched.flatMap(({ problem }) => problem ?? []) });
  const closed = new AbortController();
  const loop = (async () => {
    while (await sleep(node.fleet.leaseMs, true, { signal: closed.signal }).catch(() => false)) await check();
  })();
  return { close: () => (closed.abort(), loop) };
}

/** Records that the fleet's databases lack no erasure. The nodes of a region record the identity of its database again. */
export async function markErasuresApplied(database: Database, fleet: string): Promise<void> {
  await migrateErasures(database);
  const { copy, server, timeline } = await readIdentity(database);
  await database.query(
    `WITH regions AS (DELETE FROM skein.erasure_origin WHERE fleet = $1 AND region <> $2)
     INSERT INTO skein.erasure_origin VALUES ($1, $2, $3, $4, $5)
     ON CONFLICT (fleet, region) DO UPDATE SET copy = $3, server = $4, timeline = $5`,
    [fleet, MAIN, copy, server, timeline],
  );
}

class RestoreCheck {
  problem: string | null = null;
  readonly #node: ClusterNode;
  readonly #region: string;
  readonly #database: Database;
  /** The identity that this node last found to match the stored one. */
  #matched: Identity | null = null;
  #hasResult = false;

  constructor(node: ClusterNode, region: string, database: Database) {
    [this.#node, this.#region, this.#database] = [node, region, database];
  }

  async run(): Promise<void> {
    const where = `PostgreSQL at ${this.#database.name}`;
    const restored =
      `${where} was restored or copied, so users and memories that were erased after its backup may be back: ` +
      'run skein forget --apply FILE, with the output of skein forget --list from before the restore';
    // An outage is reported elsewhere, and leaves the last result as it is.
    const problem = await this.#isRestored().then(
      (isRestored) => ((this.#hasResult = true), isRestored ? restored : null),
      (error: unknown) => (this.#hasResult ? this.problem : `cannot tell whether ${where} was restored: ${errorMessage(error)}`),
    );
    if (problem !== null && problem !== this.problem) this.#node.report('warn', problem);
    this.problem = problem;
  }

  async #isRestored(): Promise<boolean> {
    const { database: main, fleet } = this.#node;
    const key = [fleet.name, this.#region];
    if (!this.#hasResult) {
      await migrateErasures(main);
      // It is stored, so that the other nodes report it too, also after this node's witness was moved aside.
      if (await this.#hasGoneBack())
        await main.query(
          'INSERT INTO skein.erasure_origin VALUES ($1, $2, $3) ON CONFLICT (fleet, region) DO UPDATE SET copy = $3',
          [...key, RESTORED],
        );
    }
    const now = await readIdentity(this.#database);
    const [stored] = await main.query<Identity>(
      'SELECT copy, server, timeline FROM skein.erasure_origin WHERE fleet = $1 AND region = $2',
      key,
    );
    if (stored === undefined && this.#region === MAIN && (await this.#isEarlierDump())) return true;
    const differs = (part: keyof Identity): boolean => (stored?.[part] ?? now[part]) !== (now[part] ?? stored?.[part] ?? null);
    const isFailover = differs('timeline') && this.#matched?.timeline === stored?.timeline;
    if (differs('copy') || differs('server') || (differs('timeline') && !isFailover)) {
      this.#matched = null;
      return true;
    }
    const identity = {
      copy: now.copy,
      server: now.server ?? stored?.server ?? null,
      timeline: now.timeline ?? stored?.timeline ?? null,
    };
    if (identity.copy !== stored?.copy || identity.server !== stored.server || identity.timeline !== stored.timeline)
      await main.query(
        'INSERT INTO skein.erasure_origin VALUES ($1, $2, $3, $4, $5) ON CONFLICT (fleet, region) DO UPDATE SET server = $4, timeline = $5',
        [...key, identity.copy, identity.server, identity.timeline],
      );
    if (now.timeline !== null) this.#matched = identity;
    return false;
  }

  async #hasGoneBack(): Promise<boolean> {
    const { home, fleet } = this.#node;
    await migrateHistory(this.#database);
    return contradictsWitness(this.#database, fleet.name, nodeWitnessPath(home, fleet.name));
  }

  /** A fleet that is new in a restored database has no history yet. */
  async #isEarlierDump(): Promise<boolean> {
    if ((await this.#database.query(IS_FROM_DUMP)).length === 0) return false;
    return (await fleetHeads(this.#database, this.#node.fleet.name)).some(({ length }) => length > 0);
  }
}

async function readIdentity(database: Database): Promise<Identity> {
  const read = async (query: string): Promise<string> => (await database.query<{ value: string }>(query))[0]!.value;
  return {
    copy: await read(COPY),
    server: await read(SERVER).catch(() => null),
    timeline: await read(TIMELINE).catch(() => null),
  };
}

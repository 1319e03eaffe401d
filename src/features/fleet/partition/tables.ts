/**
 * The PostgreSQL tables that the partitions of a clustered fleet share. They hold:
 * - placements: the labels that a node must have to own a partition or run an agent
 * - claims: the partition that each idempotency key was first sent to, so that a duplicate is sent
 *   there too
 * - the state of the agents' rate limits
 * - offers: the contracts for which other fleets may call each fleet
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { sha256Hex } from '../../../core/kernel/index.ts';
import { hostId } from '../../../platform/host-address.ts';
import { type Database, retryDuringOutage, migrate } from '../../../runtime/postgres/index.ts';
import { burstSize, type Layout, type RateLimit } from '../engine/core/index.ts';
import type { Labels } from '../cluster/options.ts';
import { partitionHost } from '../names.ts';
import type { FleetDefinition } from '../types.ts';
import { addedPartitions, dividePartitions, buildLayout, type Placement } from './placement.ts';
import type { KeyClaim } from './sender.ts';

const MIGRATIONS = [
  `CREATE TABLE skein.fleet_partition (
    fleet text NOT NULL, number integer NOT NULL, name text NOT NULL, host text NOT NULL, placement jsonb,
    PRIMARY KEY (fleet, number)
  );
  CREATE TABLE skein.fleet_agent (fleet text NOT NULL, agent text NOT NULL, placement jsonb, PRIMARY KEY (fleet, agent));
  CREATE TABLE skein.fleet_offer (type text NOT NULL, fleet text NOT NULL, PRIMARY KEY (type, fleet));
  CREATE TABLE skein.fleet_key (hash uuid PRIMARY KEY, partition smallint NOT NULL, expires_at timestamptz NOT NULL);
  CREATE INDEX ON skein.fleet_key (expires_at);
  CREATE TABLE skein.fleet_rate (
    fleet text NOT NULL, agent text NOT NULL, "limit" text NOT NULL, due_ms numeric NOT NULL,
    PRIMARY KEY (fleet, agent, "limit")
  ) WITH (fillfactor = 20)`,
];

// Inserts claims, and returns the partition of each. An existing claim wins unless it has expired.
// A partition remembers an idempotency key for a day after the message arrived, so a claim lasts 25
// hours to outlive that. Each use renews it, because the messages of several users may have the
// key.
const CLAIM = `INSERT INTO skein.fleet_key AS k SELECT hash, partition, now() + interval '25 hours'
  FROM unnest($1::uuid[], $2::smallint[]) AS claim (hash, partition) ORDER BY hash
  ON CONFLICT (hash) DO UPDATE SET
    partition = CASE WHEN k.expires_at < now() THEN excluded.partition ELSE k.partition END,
    expires_at = excluded.expires_at
  RETURNING replace(hash::text, '-', '') AS hash, partition`;
const EXPIRE_MAX = 10_000;
const EXPIRE = `DELETE FROM skein.fleet_key WHERE hash IN
  (SELECT hash FROM skein.fleet_key WHERE expires_at < now() LIMIT ${EXPIRE_MAX} FOR UPDATE SKIP LOCKED)`;

// A node reserves attempts in batches: as many as the rate allows in this time, but at most the
// burst size.
const GRANT_MS = 50;
// How far into the future a node may reserve attempts; reservations make the nodes take turns.
const RESERVE_MS = 1_000;
const NOW_MS = 'extract(epoch FROM statement_timestamp())::numeric * 1000';
// Reserves attempts with the generic cell rate algorithm (GCRA), in which `due_ms` is the
// theoretical arrival time. With the interval between two attempts as the unit, $4 is the number of
// attempts and $5 is the burst size, both converted to milliseconds. Returns how long to wait, or
// no row if the wait would exceed `RESERVE_MS`.
const TAKE_RATE = `INSERT INTO skein.fleet_rate AS r VALUES ($1, $2, $3, ${NOW_MS} + $4::numeric)
  ON CONFLICT (fleet, agent, "limit") DO UPDATE SET due_ms = greatest(r.due_ms, ${NOW_MS}) + $4::numeric
    WHERE r.due_ms + $4::numeric - $5::numeric <= ${NOW_MS} + ${RESERVE_MS}
  RETURNING (due_ms - $5::numeric - ${NOW_MS})::float8 AS wait`;

export interface StoredLayout {
  readonly layout: Layout;
  /** The placement of each partition, by number. */
  readonly placements: readonly Placement[];
}

export class FleetTables {
  readonly #database: Database;
  readonly #fleet: string;
  readonly #closed: AbortSignal;

  /** Until `closed` is aborted, the methods retry during a database outage. */
  constructor(database: Database, fleet: string, closed: AbortSignal) {
    this.#database = database;
    this.#fleet = fleet;
    this.#closed = closed;
  }

  /**
   * Registers the fleet's definition: checks its placements against the stored ones, adds
   * partitions for new placements, and publishes its offers. `count` is the number of partitions at
   * the fleet's creation, and `labels` are this node's labels.
   */
  async register(
    { agents, offers }: Pick<FleetDefinition, 'agents' | 'offers'>,
    count: number,
    labels: Labels,
  ): Promise<StoredLayout> {
    const fleet = this.#fleet;
    const plans = agents.map(({ plan }) => plan);
    await migrate(this.#database, 'partitions', MIGRATIONS);
    return this.#database.transaction(async (transaction) => {
      const insert = (table: string, rows: readonly object[]): Promise<unknown> =>
        transaction.query(
          `INSERT INTO skein.${table} SELECT * FROM jsonb_populate_recordset(NULL::skein.${table}, $1) ON CONFLICT DO NOTHING`,
          [JSON.stringify(rows.map((row) => ({ ...row, fleet })))],
        );
      const select = <Row>(table: string): Promise<(Row & { placement: Placement })[]> =>
        transaction.query(`SELECT * FROM skein.${table} WHERE fleet = $1 ORDER BY 2`, [fleet]);
      await transaction.query('SELECT pg_advisory_xact_lock(hashtext($1))', [
        `skein partitions ${fleet}`,
      ]);
      const stored = (await select('fleet_partition')).map(({ placement }) => placement);
      const added = stored.length > 0 ? addedPartitions(plans, stored, count, labels) : [];
      const placements =
        stored.length > 0 ? [...stored, ...added] : dividePartitions(fleet, plans, count);
      const before = new Map(
        (await select<{ agent: string }>('fleet_agent')).map(({ agent, placement }) => [
          agent,
          placement,
        ]),
      );
      const layout = buildLayout(fleet, plans, placements, before);
      const partitions = placements.map((placement, number) => {
        const name = partitionHost(fleet, number);
        return { number, name, host: hostId('flow', name), placement };
      });
      await insert('fleet_partition', partitions);
      await insert(
        'fleet_agent',
        plans.map(({ name, placement }) => ({ agent: name, placement })),
      );
      await transaction.query('DELETE FROM skein.fleet_offer WHERE fleet = $1', [fleet]);
      await insert(
        'fleet_offer',
        offers.map(({ type }) => ({ type })),
      );
      return { layout, placements };
    });
  }

  /** Claims idempotency keys, and returns the partition that each was first claimed for. */
  async claim(claims: readonly KeyClaim[]): Promise<number[]> {
    const hashes = claims.map(({ type, key }) =>
      sha256Hex(`${this.#fleet} ${type} ${key}`).slice(0, 32),
    );
    // Reversed, so that the first claim wins if a key occurs twice in the list.
    const first = new Map(
      claims.map(({ partition }, i) => [hashes[i]!, partition] as const).toReversed(),
    );
    const rows = await this.#query<{ hash: string; partition: number }>(CLAIM, [
      [...first.keys()],
      [...first.values()],
    ]);
    const claimed = new Map(rows.map(({ hash, partition }) => [hash, partition]));
    return hashes.map((hash) => claimed.get(hash)!);
  }

  async expireClaims(): Promise<void> {
    while ((await this.#query(`${EXPIRE} RETURNING 1`, [])).length === EXPIRE_MAX) {
      this.#closed.throwIfAborted();
    }
  }

  /**
   * Reserves a batch of attempts within the agent's cluster-wide rate limit. Resolves with their
   * number once they may start.
   */
  async takeRate(agent: string, limit: RateLimit): Promise<number> {
    const intervalMs = limit.perMs / limit.max;
    const burst = burstSize(limit);
    const count = Math.max(1, Math.min(burst, Math.floor(GRANT_MS / intervalMs)));
    const values = [
      this.#fleet,
      agent,
      `${limit.max}/${limit.perMs}`,
      count * intervalMs,
      burst * intervalMs,
    ];
    for (;;) {
      const [booked] = await this.#query<{ wait: number }>(TAKE_RATE, values);
      const waitMs = booked?.wait ?? RESERVE_MS * (0.5 + Math.random() / 2);
      if (waitMs > 0) await sleep(Math.ceil(waitMs), undefined, { signal: this.#closed });
      if (booked !== undefined) return count;
    }
  }

  /** All other fleets that offer the contract. */
  async findOfferers(type: string): Promise<string[]> {
    const query =
      'SELECT fleet FROM skein.fleet_offer WHERE type = $1 AND fleet <> $2 ORDER BY fleet';
    return (await this.#query<{ fleet: string }>(query, [type, this.#fleet])).map(
      ({ fleet }) => fleet,
    );
  }

  #query<Row>(text: string, values: readonly unknown[]): Promise<Row[]> {
    return retryDuringOutage(() => this.#database.query<Row>(text, values), this.#closed);
  }
}

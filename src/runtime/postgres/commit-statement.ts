/**
 * Writes groups of commits, of one or more hosts, as a single SQL statement. One statement is
 * atomic, and holds no lock while the client is paused.
 *
 * The statement begins with `fence`, which passes a group only if its host's row is exactly as this
 * process left it. That keeps a former owner of the host from writing, and makes a retry harmless.
 * All other rows are written only for the groups that passed.
 *
 * Rows are joined to their group by its position `n`, not by the host's id, because a former and a
 * current owner of one host may both have a group in the statement.
 */
import { byteaArray } from './array-parameter.ts';
import type { FinalizedGroup } from './commit-group.ts';
import type { Queryable } from './database.ts';
import { type Prepared, SERVER_SQL } from './session.ts';

const sql = (condition: string, more: string): string => `
  WITH fence AS (
    UPDATE skein.host h SET commit_sequence = g.last, committed_at = greatest(h.committed_at, $1), ledger_length = g.length, ledger_root = g.root
    FROM unnest($2::integer[], $3::integer[], $4::bigint[], $5::text[], $6::bigint[], $7::bigint[], $8::bigint[], $9::bytea[])
      AS g (n, id, incarnation, holder, previous, last, length, root)
    WHERE h.id = g.id AND h.incarnation = g.incarnation AND h.holder = g.holder AND h.commit_sequence = g.previous ${condition}
      AND ($34::text IS NULL OR $34 = ${SERVER_SQL})
    RETURNING g.n, h.id, h.incarnation
  ), put AS (
    INSERT INTO skein.record SELECT id, room, "table", key, version, convert_from(value, 'UTF8')
    FROM fence JOIN unnest($10::integer[], $11::text[], $12::text[], $13::bytea[], $14::integer[], $15::bytea[])
      AS w (n, room, "table", key, version, value) USING (n)
    ON CONFLICT (host, room, "table", key) DO UPDATE SET version = excluded.version, value = excluded.value
  ), removed AS (
    DELETE FROM skein.record WHERE ctid = ANY (ARRAY(
      SELECT (SELECT ctid FROM skein.record r WHERE r.host = fence.id AND r.room = w.room AND r."table" = w."table" AND r.key = w.key)
      FROM fence JOIN unnest($16::integer[], $17::text[], $18::text[], $19::bytea[]) AS w (n, room, "table", key) USING (n)))
  ), entries AS (
    INSERT INTO skein.ledger_entry SELECT id, index, header, body_hash, body, leaf, nodes
    FROM fence JOIN unnest($20::integer[], $21::bigint[], $22::bytea[], $23::bytea[], $24::bytea[], $25::bytea[], $26::bytea[])
      AS e (n, index, header, body_hash, body, leaf, nodes) USING (n)
  ), erased AS (
    UPDATE skein.ledger_entry SET body = NULL WHERE ctid = ANY (ARRAY(
      SELECT (SELECT ctid FROM skein.ledger_entry l WHERE l.host = fence.id AND l.index = e.index)
      FROM fence JOIN unnest($27::integer[], $28::bigint[]) AS e (n, index) USING (n)))
  ), journaled AS (
    INSERT INTO skein.journal SELECT id, incarnation, sequence, class, inputs, writes
    FROM fence JOIN unnest($29::integer[], $30::bigint[], $31::smallint[], $32::bytea[], $33::bytea[])
      AS j (n, sequence, class, inputs, writes) USING (n)
  )${more} SELECT n FROM fence`;

const STORE_VALUES = `, shared AS (
    INSERT INTO skein.large_value SELECT id, name, convert_from(value, 'UTF8')
    FROM fence JOIN unnest($35::integer[], $36::bytea[], $37::bytea[]) AS v (n, name, value) USING (n) ON CONFLICT DO NOTHING
  )`;
/**
 * The statement for several groups skips any host that another transaction has locked, so that one
 * locked host neither delays the other groups nor causes a deadlock.
 */
const IS_UNLOCKED =
  'AND h.id = ANY (ARRAY(SELECT id FROM skein.host WHERE id = ANY ($3) FOR NO KEY UPDATE SKIP LOCKED))';

// The statements are prepared, because planning them takes longer than running them. Even a part
// without rows takes time, so only groups with large values get the part that stores them.
export const COMMIT_GROUP: Prepared = { name: 'skein_commit_group', text: sql('', '') };
const COMMIT_GROUPS: Prepared = { name: 'skein_commit_groups', text: sql(IS_UNLOCKED, '') };
const COMMIT_LARGE_GROUP: Prepared = {
  name: 'skein_commit_large_group',
  text: sql('', STORE_VALUES),
};
const COMMIT_LARGE_GROUPS: Prepared = {
  name: 'skein_commit_large_groups',
  text: sql(IS_UNLOCKED, STORE_VALUES),
};

/** Resolves with whether the group was written. */
export async function writeGroup(database: Queryable, group: FinalizedGroup): Promise<boolean> {
  return (
    (
      await database.query(
        hasValues(group) ? COMMIT_LARGE_GROUP : COMMIT_GROUP,
        parameters(database, [group]),
      )
    ).length === 1
  );
}

/** Resolves with the groups that were written. */
export async function writeGroups(
  database: Queryable,
  groups: readonly FinalizedGroup[],
): Promise<ReadonlySet<FinalizedGroup>> {
  const statement = groups.some(hasValues) ? COMMIT_LARGE_GROUPS : COMMIT_GROUPS;
  return new Set(
    (await database.query<{ n: number }>(statement, parameters(database, groups))).map(
      ({ n }) => groups[n]!,
    ),
  );
}

function hasValues({ values }: FinalizedGroup): boolean {
  return values.length > 0;
}

function parameters(
  { requiredServer = null }: Queryable,
  groups: readonly FinalizedGroup[],
): readonly unknown[] {
  /**
   * Transposes one kind of row into array parameters: first an array with each row's group
   * position, then one array per column.
   */
  const columns = (
    selectRows: (group: FinalizedGroup) => readonly (readonly unknown[])[],
    types: string,
  ): unknown[] => {
    const rows = groups.flatMap(selectRows);
    const values = Array.from(types, (type, column) => {
      const cells = rows.map((row) => row[column]);
      return type === 'b' ? byteaArray(cells as (Uint8Array | null)[]) : cells;
    });
    return [groups.flatMap((group, n) => selectRows(group).map(() => n)), ...values];
  };
  // In the type strings, `b` is a column of bytes, `t` of text and `i` of integers.
  return [
    Date.now(),
    ...columns(({ fence }) => [fence], 'iitiiib'),
    ...columns(({ puts }) => puts, 'ttbib'),
    ...columns(({ deletions }) => deletions, 'ttb'),
    ...columns(({ entries }) => entries, 'ibbbbb'),
    ...columns(({ erased }) => erased, 'i'),
    ...columns(({ journal }) => journal, 'iibb'),
    requiredServer, // behind a pooler, a connection outlives a failover
    ...(groups.some(hasValues) ? columns(({ values }) => values, 'bb') : []),
  ];
}

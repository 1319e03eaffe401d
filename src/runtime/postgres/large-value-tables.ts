/**
 * The table of `large-values.ts`, and the SQL that reads references. Triggers count the rows that
 * refer to a value, and delete it in the transaction that removes the last one, so code that
 * deletes or overwrites rows need not know about values.
 */
export const MARK = '\u0001';
export const ID_BYTES = 16;

export function recordRefersSql(row: string): string {
  return `starts_with(${row}.value, chr(1))`;
}

export function journalRefersSql(row: string): string {
  return `(octet_length(${row}.writes) > 0 AND encode(substring(${row}.inputs FOR 1), 'hex') IN ('01', '02'))`;
}

/** An array of the ids in the column `writes` of a journal row that has references. */
export function journalIdsSql(writes: string): string {
  return `ARRAY(SELECT substring(${writes} FROM at FOR ${ID_BYTES}) FROM generate_series(1, length(${writes}), ${ID_BYTES}) at)`;
}

/**
 * The value of the record `row` with its references resolved. `MARK` stands for a missing value. It
 * is not a function, because in a view that would need the reader's own privileges.
 */
export function wholeValueSql(row: string): string {
  const backslashes = '(1 << (ascii(piece) & 3))';
  return `CASE WHEN ${recordRefersSql(row)} THEN (
    SELECT string_agg(CASE WHEN n % 2 = 1 THEN piece ELSE coalesce((
      SELECT replace(replace(shared.value, chr(92), repeat(chr(92), ${backslashes})), '"', repeat(chr(92), ${backslashes} - 1) || '"')
      FROM skein.large_value shared WHERE shared.host = ${row}.host AND shared.id = ${PIECE_ID}
    ), chr(1)) END, '' ORDER BY n) FROM ${piecesSql(row)}) ELSE ${row}.value END`;
}

/** Null for a damaged reference. */
const PIECE_ID = `CASE WHEN length(piece) = ${1 + ID_BYTES * 2} AND piece ~ '^[0-3][0-9a-f]+$' THEN decode(substr(piece, 2), 'hex') END`;

function piecesSql(row: string): string {
  return `unnest(string_to_array(substr(${row}.value, 2), chr(1))) WITH ORDINALITY AS pieces (piece, n)`;
}

/**
 * References are released at the end of a transaction, after all new ones were counted. A release
 * first locks the host's row, as a commit does. So a pruning or an erasure neither deadlocks with a
 * commit, nor deletes a value that the commit has just found.
 */
function countReferences(
  table: string,
  refers: (row: string) => string,
  ids: (row: string) => string,
): string {
  const count = (name: string, row: string, other: string, body: string): string => `
    CREATE FUNCTION skein.${table}_${name}() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$
    DECLARE ids bytea[] := ${ids(row)};
    BEGIN
      IF TG_OP = 'UPDATE' AND ${refers(other)} THEN ids := ARRAY(SELECT unnest(ids) EXCEPT SELECT unnest(${ids(other)})); END IF;
      ${body}
      RETURN NULL;
    END $$`;
  const retain =
    'UPDATE skein.large_value SET refs = refs + 1 WHERE host = NEW.host AND id = ANY (ids);';
  const release = `PERFORM FROM skein.host WHERE id = OLD.host FOR NO KEY UPDATE;
    DELETE FROM skein.large_value WHERE host = OLD.host AND id = ANY (ids) AND refs = 1;
    UPDATE skein.large_value SET refs = refs - 1 WHERE host = OLD.host AND id = ANY (ids);`;
  return `${count('retain', 'NEW', 'OLD', retain)}; ${count('release', 'OLD', 'NEW', release)};
    CREATE TRIGGER retain_values AFTER INSERT OR UPDATE ON skein.${table}
      FOR EACH ROW WHEN (${refers('NEW')}) EXECUTE FUNCTION skein.${table}_retain();
    CREATE CONSTRAINT TRIGGER release_values AFTER UPDATE OR DELETE ON skein.${table} INITIALLY DEFERRED
      FOR EACH ROW WHEN (${refers('OLD')}) EXECUTE FUNCTION skein.${table}_release()`;
}

/**
 * No column is added to an existing table, because that would wait for every reader, such as a
 * backup, and hold up all commits meanwhile. The tables are locked in the order in which a commit
 * locks them. `toast_tuple_target` keeps a value out of its row, so that changing the count does
 * not write it again.
 */
export const LARGE_VALUE_STEPS: readonly string[] = [
  `CREATE TABLE skein.large_value (
    host integer NOT NULL, id bytea NOT NULL, value text NOT NULL, refs integer NOT NULL DEFAULT 0, PRIMARY KEY (host, id)
  ) WITH (fillfactor = 50, toast_tuple_target = 256);
  ${countReferences('record', recordRefersSql, (row) => `ARRAY(SELECT ${PIECE_ID} FROM ${piecesSql(row)} WHERE n % 2 = 0)`)};
  ${countReferences('journal', journalRefersSql, (row) => journalIdsSql(`${row}.writes`))}`,
];

/**
 * The SQL views documented in docs/reference/monitoring.md. This SQL is a released migration step
 * and must not change. To change a view, add a new step.
 */
import { LEDGER_KINDS } from '../../core/protocol/ledger.ts';
import { wholeValueSql } from './large-value-tables.ts';
import { RESTORE_FUNCTIONS } from './restore-sql.ts';

const KINDS = Object.entries(LEDGER_KINDS).map(([name, number]) => `WHEN ${number} THEN '${name}'`);
/**
 * Returns SQL that reads a big-endian integer at the byte offset `from` of a ledger entry's header.
 */
const headerNumber = (from: number, bytes: number): string =>
  `('x' || encode(substring(e.header FROM ${from + 1} FOR ${bytes}), 'hex'))::bit(${bytes * 8})::bigint`;
/** SQL that splits a host's name, `<fleet>/<partition>`, into two columns. */
const FLEET_AND_PARTITION = `split_part(h.name, '/', 1) AS fleet, coalesce(substring(h.name FROM '/([0-9]{1,9})$'), '0')::integer AS partition`;

// `STORABLE` is an SQL expression that makes the JSON text in the parameter `given` acceptable to
// jsonb. jsonb cannot contain U+0000 or a lone surrogate, so their escapes are replaced by U+FFFD.
// (JSON.stringify escapes a surrogate only if it is alone.) Escaped backslashes are rewritten
// first, so that every remaining backslash starts an escape.
const BACKSLASH = 'chr(92)';
const STORABLE = `regexp_replace(
  replace(given, ${BACKSLASH} || ${BACKSLASH}, ${BACKSLASH} || 'u005c'),
  ${BACKSLASH} || ${BACKSLASH} || 'u(0000|d[89a-f][0-9a-f]{2})', ${BACKSLASH} || ${BACKSLASH} || 'ufffd', 'gi')`;

/** `payload` is the value of the record `p`. */
const messagesSql = (payload: string, ledger: string): string => `
    WITH item AS MATERIALIZED (
      SELECT ${FLEET_AND_PARTITION}, r.host, r.key, skein.json_of(r.value) AS item
      FROM skein.host h JOIN skein.record r ON r.host = h.id AND r.room = 'flow' AND r."table" = 'item' WHERE h.realm = 'flow'
    ), decision AS MATERIALIZED (SELECT fleet, partition, at, body FROM ${ledger} WHERE kind = 'decision')
    SELECT fleet, partition, right(skein.text_of(key), 32) AS id, left(skein.text_of(key), -33) AS agent, item->>'type' AS type,
      CASE WHEN jsonb_typeof(item) IS DISTINCT FROM 'object' THEN 'open' WHEN item->>'wait' = 'approval' THEN 'approval'
        WHEN item->>'wait' = 'suspended' THEN 'waiting' WHEN item->>'running' = 'true' THEN 'running' ELSE 'queued' END AS state,
      to_timestamp((item->>'at')::numeric / 1000) AS at,
      (SELECT skein.json_of(skein.json_of(${payload}) #>> '{}')->'data' FROM skein.record p
        WHERE p.host = item.host AND p.room = 'flow' AND p."table" = 'payload' AND p.key = item.key) AS data
    FROM item WHERE item->'remote' IS NULL AND substring(key FOR 6) <> 'skein-'
    UNION ALL
    SELECT fleet, partition, body->>'message', body->>'agent', body->>'took',
      CASE WHEN body->'gave_up' IS NULL THEN 'completed' ELSE 'failed' END, at, NULL
    FROM decision WHERE (body->'said' IS NOT NULL OR body->'gave_up' IS NOT NULL) AND body->>'agent' NOT LIKE 'skein-%'`;

const LEDGER = `
    SELECT ${FLEET_AND_PARTITION}, e.index AS entry,
      CASE WHEN e.header <> '' THEN CASE get_byte(e.header, 1) ${KINDS.join(' ')} END END AS kind,
      CASE WHEN e.header <> '' THEN to_timestamp(${headerNumber(16, 8)} / 1000.0) END AS at,
      nullif(nullif(encode(substring(e.header FROM 57 FOR 16), 'hex'), repeat('0', 32)), '') AS causation,
      skein.json_of(skein.text_of(e.body)) AS body, encode(e.leaf, 'hex') AS hash, e.header = '' AS pruned
    FROM skein.ledger_entry e JOIN skein.host h ON h.id = e.host AND h.realm = 'flow'`;

const DEAD_LETTERS = `
    WITH dead AS MATERIALIZED (
      SELECT ${FLEET_AND_PARTITION}, skein.text_of(r.key) AS key, skein.json_of(r.value) AS letter
      FROM skein.host h JOIN skein.record r ON r.host = h.id AND r.room = 'host' AND r."table" = 'dead' WHERE h.realm = 'flow'
    )
    SELECT fleet, partition, key, envelope->>'subject' AS agent, letter->>'type' AS type, envelope->>'correlation' AS correlation,
      letter->>'reason' AS reason, letter->>'detail' AS detail, (letter->>'triesTotal')::bigint AS attempts,
      to_timestamp((letter->>'at')::numeric / 1000) AS at, envelope->'data' AS data
    FROM dead, skein.json_of(letter->>'bytes') AS envelope`;

const costsSql = (ledger: string): string => `
    WITH decision AS MATERIALIZED (SELECT fleet, partition, at, body FROM ${ledger} WHERE kind = 'decision')
    SELECT fleet, partition, body->>'message' AS id, body->>'agent' AS agent, body->>'took' AS type, at,
      (body->'usage'->>'tokens')::numeric AS tokens, (body->'usage'->>'usd')::numeric AS usd
    FROM decision WHERE body->'usage' IS NOT NULL`;

/**
 * Creates the views. They read these stored formats:
 * - A flow records each handled message in a ledger entry of kind `decision`. In its body, `took`
 *   is the message's type. `said` is present if the message completed, and `gave_up` if it failed.
 * - An `item` record is an unfinished message at one agent. Its key is the agent's name, a
 *   separator and the 32-digit message id. `remote` is set if another partition handles it.
 * - Agents named `skein-*` are system agents, which `skein.messages` leaves out.
 */
export const VIEWS: string = `
  CREATE FUNCTION skein.json_of(given text) RETURNS jsonb LANGUAGE plpgsql IMMUTABLE STRICT AS $$
    BEGIN RETURN ${STORABLE}::jsonb;
    EXCEPTION WHEN data_exception OR program_limit_exceeded THEN RETURN NULL; END $$;
  CREATE FUNCTION skein.text_of(given bytea) RETURNS text LANGUAGE plpgsql IMMUTABLE STRICT AS $$
    BEGIN RETURN convert_from(given, 'UTF8');
    EXCEPTION WHEN data_exception THEN RETURN encode(given, 'escape'); END $$;

  CREATE VIEW skein.ledger AS ${LEDGER};
  CREATE VIEW skein.messages AS ${messagesSql('p.value', 'skein.ledger')};
  CREATE VIEW skein.dead_letters AS ${DEAD_LETTERS};
  CREATE VIEW skein.costs AS ${costsSql('skein.ledger')}`;

/**
 * The subquery runs once. A cheaper condition of the reader comes first, so a query for one fleet
 * does not fail for another.
 */
const guarded = (name: string, rows: string): string => `CREATE OR REPLACE VIEW skein.${name} AS
  SELECT * FROM (${rows}) found WHERE skein.refuse((SELECT skein.restore_problems()) ->> fleet) IS NOT FALSE`;

/**
 * Makes the views read large values, and refuse the rows of a restored fleet. A reader too locks
 * `ledger` last.
 */
export const GUARDED_VIEWS: string = `${RESTORE_FUNCTIONS};
  ${guarded('messages', messagesSql(wholeValueSql('p'), `(${LEDGER}) ledger`))};
  ${guarded('costs', costsSql(`(${LEDGER}) ledger`))};
  ${guarded('dead_letters', DEAD_LETTERS)};
  ${guarded('ledger', LEDGER)}`;

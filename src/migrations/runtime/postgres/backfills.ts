/**
 * Fills two tables from the rows that 0.3.0 and earlier stored without them. Each statement runs in
 * the transaction that creates its table.
 */

/** `columns` and `isLetter` derive a row of `letter_order` from a record. */
export function fillLetterOrderSql(columns: string, isLetter: string): string {
  return `INSERT INTO skein.letter_order SELECT ${columns} FROM skein.record
    WHERE host = ANY (ARRAY(SELECT id FROM skein.host)) AND ${isLetter}`;
}

/**
 * Those releases did not record which checkpoints were saved, so a retention keeps every hash of
 * what they wrote.
 */
export const KEEP_EXISTING_HASHES = `INSERT INTO skein.ledger_saved SELECT id, 'upgrade', ledger_length FROM skein.host WHERE ledger_length > 0`;

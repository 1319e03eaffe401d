/**
 * Takes over a host that is stored in PostgreSQL. Such a host is not tied to a process: one process
 * at a time is its *holder*, for a period called a *tenure*. A takeover increments the host's
 * incarnation, so that writes of earlier holders are rejected, and restores the Merkle state that
 * is needed to append to the ledger.
 */
import { equalBytes } from '../../core/kernel/index.ts';
import { StoreError } from '../../core/ports/index.ts';
import { ledgerNodes } from '../../core/protocol/index.ts';
import { emptyMerkleRoot, merklePeaks, MerkleRange } from '../../core/structures/index.ts';
import { sha256 } from '../embedded/crypto/sha256.ts';
import type { StoreCipher } from '../embedded/crypto/store-cipher.ts';
import { ledgerWriter } from '../embedded/store/packing.ts';
import type { Tenure } from './commit-group.ts';
import type { Database, Queryable } from './database.ts';
import { PostgresError } from './errors.ts';
import { readLedger } from './records.ts';

export interface LogicalHost {
  readonly database: Database;
  /** Encrypts record values, ledger bodies and the journal. */
  readonly cipher?: StoreCipher | null;
  readonly realm: string;
  /** The host's id: 12 hexadecimal digits. */
  readonly host: string;
  /** The host's display name. */
  readonly name: string;
  /**
   * Enables the journal of inputs and writes. `full` keeps all inputs. With `contracts`, each
   * message's contract decides whether it is kept.
   */
  readonly journal?: 'contracts' | 'full';
  /**
   * Decides, in the opening transaction, whether this process may take the host, for example by
   * checking its lease. It is called on every reopening. By default, a host may be taken only if no
   * other holder has it open.
   */
  readonly mayOpen?: (transaction: Queryable) => Promise<boolean>;
}

interface HostRow {
  readonly id: number;
  readonly incarnation: string;
  readonly holder: string | null;
  readonly commit_sequence: string;
  readonly ledger_length: string;
  readonly ledger_root: Buffer;
}

export function beginTenure(options: LogicalHost, holder: string): Promise<Tenure> {
  return options.database.transaction((transaction) => takeOver(transaction, options, holder));
}

/** Makes `holder`, a unique id of the caller, the host's holder. Creates the host if it is new. */
export async function takeOver(
  transaction: Queryable,
  options: LogicalHost,
  holder: string,
): Promise<Tenure> {
  const { database, realm, host, name, journal, mayOpen } = options;
  const [setting] = await transaction.query<{ value: string }>(
    "SELECT current_setting('synchronous_commit') AS value",
  );
  if (setting!.value === 'off') {
    throw new StoreError(
      'failed',
      `PostgreSQL at ${database.name} has synchronous_commit off, so a crash would lose acknowledged work: turn it on for this user`,
    );
  }
  // The no-op update locks and returns an existing row.
  const [row] = (await transaction.query<HostRow>(
    `INSERT INTO skein.host (realm, host, name, ledger_root) VALUES ($1, $2, $3, $4)
       ON CONFLICT (realm, host) DO UPDATE SET name = skein.host.name RETURNING *`,
    [realm, host, name, Buffer.from(emptyMerkleRoot(sha256))],
  )) as [HostRow];
  if (!((await mayOpen?.(transaction)) ?? (row.holder === null || row.holder === holder))) {
    throw new PostgresError(
      'busy',
      `${realm}/${name} in PostgreSQL at ${database.name} is held by another process`,
    );
  }
  const { id } = row;
  const incarnation = Number(row.incarnation) + 1;
  const range = await restoreMerkleRange(transaction, row, `${realm}/${name}`);
  const advance =
    'UPDATE skein.host SET incarnation = $2, holder = $3, commit_sequence = 0 WHERE id = $1';
  await transaction.query(advance, [id, incarnation, holder]);
  if (journal !== undefined) {
    // Each incarnation's journal starts with a row of sequence 0, which names the previous
    // incarnation's last commit.
    const opening =
      incarnation === 1
        ? { records: [] }
        : { follows: [incarnation - 1, Number(row.commit_sequence)] };
    const values = [id, incarnation, Buffer.from(JSON.stringify(opening))];
    await transaction.query("INSERT INTO skein.journal VALUES ($1, $2, 0, 0, $3, '')", values);
  }
  return {
    id,
    incarnation,
    holder,
    range,
    ledger: { writer: ledgerWriter(options, incarnation), length: range.size },
  };
}

/**
 * Restores the peaks of the ledger's Merkle tree: the roots of its complete subtrees, which are all
 * that is needed to append. Each peak is stored with the last entry of its subtree. The length and
 * root must match the host's row, since appending to a truncated ledger would hide the damage.
 */
async function restoreMerkleRange(
  from: Queryable,
  row: HostRow,
  name: string,
): Promise<MerkleRange> {
  const length = Number(row.ledger_length);
  const needed: number[] = [];
  // A first pass only collects the indexes of the entries to read. The query also asks for the
  // entry at `length`, to check that the ledger has none beyond its committed end.
  merklePeaks(length, (level, index) => {
    needed.push((index + 1) * 2 ** level - 1);
    return new Uint8Array(0);
  });
  const entries = new Map(
    (await readLedger(from, row.id, [...needed, length])).map((entry) => [entry.index, entry]),
  );
  if (entries.size === needed.length && !entries.has(length)) {
    const nodes = ledgerNodes((index) => entries.get(index)!);
    const range = new MerkleRange(sha256, length, merklePeaks(length, nodes));
    if (equalBytes(range.root(), row.ledger_root)) return range;
  }
  throw new StoreError(
    'corrupt',
    `the ledger of ${name} is not the one of ${length} entries that was committed: keep the database as evidence and run skein verify`,
  );
}

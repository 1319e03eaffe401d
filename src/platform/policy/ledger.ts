/**
 * Reads and appends to the policy ledger, which has one entry for each activation and rollback of a
 * policy set. It is stored like a host's ledger, so it is signed, countersigned by the witness and
 * verified in the same way. `state.ts` interprets the entries.
 */
import { existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { ActivationRecord } from '../../core/governance/index.ts';
import { hex, type Json } from '../../core/kernel/index.ts';
import { StoreError } from '../../core/ports/store.ts';
import { decodeLedgerHeader } from '../../core/protocol/ledger.ts';
import type { SqliteStoreOptions } from '../../runtime/embedded/index.ts';
import { witnessPath } from '../../runtime/embedded/places.ts';
import { readEntries } from '../../runtime/embedded/store/ledger/entries.ts';
import { verifyLedger } from '../../runtime/embedded/store/ledger/ledger-check.ts';
import { readWitness } from '../../runtime/embedded/store/ledger/witness.ts';
import { commitOnce } from '../commit-once.ts';

/** The ledger's name in `skein verify`. */
export const POLICY_LEDGER = 'policy';
const HOST = '706f6c696379'; // the host id of the store: "policy" in hexadecimal

export interface PolicyEntry {
  readonly record: ActivationRecord;
  readonly entry: number;
  /**
   * The entry's Merkle leaf hash in hexadecimal. A run records it to identify the activation under
   * which it started.
   */
  readonly leaf: string;
}

export function policyStore(home: string): string {
  return join(home, 'hosts', HOST, 'store.db');
}

/** A string that changes whenever the ledger does. It is cheap: two `stat` calls and no reads. */
export function policyVersion(home: string): string {
  const path = policyStore(home);
  return [path, `${path}-wal`]
    .map((file) => statSync(file, { throwIfNoEntry: false }))
    .map((found) => `${found?.mtimeMs}/${found?.size}`)
    .join();
}

/** Returns all entries, oldest first. Throws `StoreError` if the ledger fails verification. */
export function readPolicyLedger(home: string): readonly PolicyEntry[] {
  const path = policyStore(home);
  const witness = witnessPath(home);
  if (!existsSync(path)) {
    if (readWitness(witness)?.logs.some(({ name }) => name === POLICY_LEDGER) !== true) return [];
    throw new StoreError('corrupt', `the policy ledger was countersigned, but ${path} is missing`);
  }
  const [finding] = verifyLedger(path, { witness }).findings;
  if (finding !== undefined) throw new StoreError('corrupt', finding.detail);
  return readEntries(path).flatMap(({ header, body, index, leaf }) => {
    if (body === null || decodeLedgerHeader(header)?.kind !== 'config') return [];
    return [
      {
        record: JSON.parse(Buffer.from(body).toString()) as ActivationRecord,
        entry: index,
        leaf: hex(leaf),
      },
    ];
  });
}

/**
 * Durably appends a record if the ledger still has `expectedLength` entries. Returns false, and
 * writes nothing, if another change came first.
 */
export function appendPolicy(
  home: string,
  record: ActivationRecord,
  expectedLength: number,
): Promise<boolean> {
  const witness = { path: witnessPath(home), name: POLICY_LEDGER };
  const options: SqliteStoreOptions = {
    path: policyStore(home),
    realm: POLICY_LEDGER,
    host: HOST,
    witness,
  };
  return commitOnce(
    options,
    [],
    { ...record } as unknown as Json,
    () => readPolicyLedger(home).length === expectedLength,
  );
}

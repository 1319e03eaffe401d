/**
 * Updates the witness when a ledger is deleted on purpose. The witness countersigns ledger
 * checkpoints, and would otherwise report the ledger as missing.
 */
import { existsSync } from 'node:fs';
import { StoreError } from '../core/ports/store.ts';
import { WitnessFile } from '../runtime/embedded/store/ledger/witness.ts';

/**
 * Tells the witness at `path` that the ledger `name`, of a run or a memory, was deleted on purpose.
 */
export function forgetLedger(path: string, name: string): void {
  if (!existsSync(path)) return;
  try {
    const witness = new WitnessFile(path);
    witness.forget(name, Date.now());
    witness.close();
  } catch (error) {
    // `verify --all` will then keep reporting the ledger as missing.
    if (!(error instanceof StoreError)) throw error;
  }
}

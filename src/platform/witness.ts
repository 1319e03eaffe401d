/** Keeps the witness in step when a ledger is removed on purpose. */
import { existsSync } from 'node:fs';
import { StoreError } from '../core/ports/store.ts';
import { WitnessFile } from '../runtime/embedded/store/witness.ts';

/** After a run or a memory was removed on purpose. `path`: of the witness. */
export function forgetLedger(path: string, name: string): void {
  if (!existsSync(path)) return;
  try {
    const witness = new WitnessFile(path);
    witness.forget(name, Date.now());
    witness.close();
  } catch (error) {
    if (!(error instanceof StoreError)) throw error; // then `verify --all` goes on naming it
  }
}

/** What the writer and the verifiers of a host's ledger agree on about its checkpoints. */

/**
 * Ledger entries between signed checkpoints. Without a witness, truncation is detectable only to
 * this granularity.
 */
export const CHECKPOINT_EVERY = 10_000;

/** Returns the origin line that identifies a host's ledger in its checkpoints. */
export function ledgerOrigin(realm: string, host: string): string {
  return `skein/${encodeURIComponent(realm)}/${host}`;
}

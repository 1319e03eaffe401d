import type { ErasableStore } from '../../../runtime/embedded/store/erasable.ts';
import type { ExpiryRequest } from '../engine/core/index.ts';

/** A partition of a fleet, as its retention sees it. */
export interface ExpiringPartition {
  readonly store: ErasableStore;
  /** Hands a request to the partition's flow actor. */
  readonly expire: (request: Omit<ExpiryRequest, 'do'>) => Promise<unknown>;
}

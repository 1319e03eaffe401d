/**
 * The entry point of a worker thread that handles one request: plan a pruning, sweep blobs, or
 * scrub a search index.
 */
import { parentPort, workerData } from 'node:worker_threads';
import type { StoreError } from '../../../../core/ports/store.ts';
import { storeError } from '../database.ts';
import { type BlobSweep, sweepBlobs } from './prune-blobs.ts';
import { planPrune } from './prune-plan.ts';
import { scrubSearchFile } from '../search/search-scrub.ts';

export type PruneRequest =
  | {
      readonly kind: 'plan';
      readonly path: string;
      readonly before: number;
      readonly collapse?: boolean;
    }
  | { readonly kind: 'search'; readonly path: string }
  | ({ readonly kind: 'blobs' } & BlobSweep);

export type PruneAnswer =
  | { readonly ok: true; readonly value: unknown }
  | { readonly ok: false; readonly code: StoreError['code']; readonly message: string };

const request = workerData as PruneRequest;
let answer: PruneAnswer;
try {
  if (request.kind === 'search') {
    scrubSearchFile(request.path);
    answer = { ok: true, value: null };
  } else {
    answer = {
      ok: true,
      value:
        request.kind === 'plan'
          ? planPrune(request.path, request.before, request.collapse)
          : sweepBlobs(request),
    };
  }
} catch (error) {
  const { code, message } = storeError(request.path, error);
  answer = { ok: false, code, message };
}
parentPort!.postMessage(answer);

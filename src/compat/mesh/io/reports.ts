/**
 * The reports that a mesh host sends to its coordinator about an operation (prepared, committed, conflicts), and their batch
 * sizes.
 */
import { mesh } from '../../../core/contracts/index.ts';

/** Reports are collected for this long. */
export const TICK_MS = 10;
/** The most rows in one report. The coordinator processes this many in half a millisecond. */
export const REPORTED_AT_ONCE = 1_024;
/** The most conflicts in one report. Even with the longest texts they fit into a frame. */
const CONFLICTS_AT_ONCE = 64;

export type HostReport =
  | { readonly contract: typeof mesh.PreparedEvent; readonly to: string; readonly data: mesh.Prepared }
  | { readonly contract: typeof mesh.CommittedEvent; readonly to: string; readonly data: mesh.Committed }
  | { readonly contract: typeof mesh.ConflictEvent; readonly to: string; readonly data: mesh.Conflicts };

export function conflictReports(operation: string, to: string, all: readonly mesh.Conflict[]): HostReport[] {
  return chunks(all, CONFLICTS_AT_ONCE).map((conflicts) => ({
    contract: mesh.ConflictEvent,
    to,
    data: { operation, conflicts },
  }));
}

export function chunks<T>(items: readonly T[], size: number): T[][] {
  return Array.from({ length: Math.ceil(items.length / size) }, (_, i) => items.slice(i * size, (i + 1) * size));
}

/** Decodes run-length encoded agent numbers: `first, count, first, count, ...`. */
export function decodeRuns(runs: readonly number[]): Uint32Array {
  let count = 0;
  for (let i = 1; i < runs.length; i += 2) count += runs[i]!;
  const agents = new Uint32Array(count);
  let at = 0;
  for (let i = 0; i < runs.length; i += 2) for (let n = 0; n < runs[i + 1]!; n++) agents[at++] = runs[i]! + n;
  return agents;
}

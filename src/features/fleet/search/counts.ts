/**
 * Counts a fleet's unfinished and failed messages with the search that lists them, so that a
 * counter equals its list.
 */
import type { MessageRow } from '../inspect/rows.ts';
import type { FleetSource } from '../inspect/source.ts';
import { findMessages } from './messages.ts';

/**
 * Counters are polled, so they read a bounded number of rows and do not wait long for an index that
 * is behind.
 */
const ROWS_MAX = 5000;
const WAIT_MS = 2000;

/** Returns null if there are too many to count in this way, or if the search is incomplete. */
export async function countableMessages(
  source: FleetSource,
  state: 'open' | 'failed',
  expected: number,
): Promise<readonly Pick<MessageRow, 'agent' | 'state'>[] | null> {
  if (expected >= ROWS_MAX) return null;
  const { hits, isComplete } = await findMessages(
    source,
    [],
    { state },
    { limit: ROWS_MAX, waitMs: WAIT_MS },
  );
  return isComplete && hits.length < ROWS_MAX ? hits.map(({ message }) => message) : null;
}

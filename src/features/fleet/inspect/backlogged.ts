/**
 * Explains a message that is still in the backlog, because a client sent it while the fleet was
 * down. It has no history until the fleet accepts it.
 */
import { fileBacklog } from '../backlog/file.ts';
import { postgresBacklog } from '../backlog/postgres.ts';
import type { ClusterClient } from '../cluster/client.ts';

/** `place` is a state directory or a cluster. Returns null if the backlog has no such message. */
export async function explainBacklogged(
  place: string | ClusterClient,
  fleet: string,
  id: string,
): Promise<string | null> {
  const row = await (
    typeof place === 'string' ? fileBacklog(place, fleet) : await postgresBacklog(place)
  ).find(id);
  if (row === null) return null;
  return `message ${id} has no history: it was queued while the fleet ${fleet} was down, and waits for it to be started with skein up`;
}

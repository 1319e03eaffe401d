/**
 * Distinguishes a connection that a NAT or load balancer has silently dropped from one whose
 * statement is merely slow. It asks the server, over a new connection, whether it is working on
 * that statement.
 */
import type * as Pg from 'pg';
import type { Request, DatabaseSession } from './session.ts';

const SILENT_MS = 900; // a reply may be in flight, so two observations this far apart are needed
// Allows for upload time, since the server lists only fully received statements.
const UPLOAD_BYTES_PER_MS_MIN = 128;
/**
 * Selects the tags of the sessions whose statement the server is working on. A session is one
 * connection, and its tag is an SQL comment that starts each of its statements. If the server does
 * not track activity, all count as working.
 */
const WORKING = `
  SELECT tag FROM unnest($1::text[]) AS tag WHERE current_setting('track_activities') = 'off' OR EXISTS (
    SELECT FROM pg_stat_activity
    WHERE starts_with(query, tag) AND state = 'active' AND wait_event_type IS DISTINCT FROM 'Client')`;

/**
 * When the server was first seen not working on a request, and the bytes that its connection had
 * received by then.
 */
const suspects = new WeakMap<Request, { readonly since: number; readonly bytesRead: number }>();

/**
 * Returns the sessions whose statement or reply was lost. `probe` is a new connection to the same
 * server. A session counts as dropped if two calls, about a second apart, both find the server not
 * working on its request, and no bytes arrived in between.
 */
export async function findDropped(
  probe: Pg.Client,
  sessions: Iterable<DatabaseSession>,
): Promise<DatabaseSession[]> {
  const waiting = [...sessions].flatMap((session) => {
    const { request, socket } = session;
    if (request === null) return [];
    const uploadMs = (socket.bytesWritten - request.bytesWrittenBefore) / UPLOAD_BYTES_PER_MS_MIN;
    return performance.now() - request.sentAt < SILENT_MS + uploadMs ? [] : [{ session, request }];
  });
  if (waiting.length === 0) return [];
  const { rows } = await probe.query<{ tag: string }>(WORKING, [
    waiting.map(({ session }) => session.tag),
  ]);
  const dropped: DatabaseSession[] = [];
  for (const { session, request } of waiting) {
    const suspect = suspects.get(request);
    const { bytesRead } = session.socket;
    if (session.request !== request || rows.some(({ tag }) => tag === session.tag)) {
      suspects.delete(request);
    } else if (suspect?.bytesRead !== bytesRead) {
      suspects.set(request, { since: performance.now(), bytesRead });
    } else if (performance.now() - suspect.since >= SILENT_MS) {
      dropped.push(session);
    }
  }
  return dropped;
}

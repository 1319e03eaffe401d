/**
 * A clock that slows down with the machine. A tick takes a timer, a turn of this process's event
 * loop and a replicated commit, so the time in which the process or the database was starved does
 * not count.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import pg from 'pg';

export const TICK_MS = 100;

export function startTicking(url, onTick) {
  for (const [host] of url.matchAll(/\d+(\.\d+){3}/g)) void tickAt(host, onTick);
}

/** Only the primary accepts the write. */
async function tickAt(host, onTick) {
  const pool = new pg.Pool({
    host,
    user: 'skein',
    database: 'postgres',
    connectionTimeoutMillis: 1000,
    query_timeout: 1000,
  });
  pool.on('error', () => {});
  for (;;) {
    const hasWritten = await pool
      .query("SELECT pg_logical_emit_message(true, 'tick', '')")
      .catch(() => false);
    if (hasWritten) onTick();
    await sleep(hasWritten ? TICK_MS : 10 * TICK_MS, null, { ref: false });
  }
}

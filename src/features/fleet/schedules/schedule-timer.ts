/**
 * The timer behind a fleet's cron schedules. When a schedule is due, it only sends the current time
 * to the fleet, in a `ClockReport` message. A built-in agent (in `schedules.ts`) then emits a
 * message for each tick, or scheduled time, that has passed.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Flow } from '../engine/index.ts';
import { CORRECTION_MS } from './recurrence.ts';
import { ClockReport, type Timetable } from './schedules.ts';

/**
 * Timers sleep in short steps, because they do not notice a clock change or a suspended machine.
 */
export const SLEEP_MS_MAX = 10_000;

/**
 * Runs until `signal` is aborted. Only one report is in flight at a time, so reports do not pile up
 * during a halt.
 */
export async function runTimetable(
  flow: Pick<Flow, 'send' | 'result'>,
  timetable: Timetable,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    const now = Date.now();
    try {
      // An empty `traceparent` starts a new trace.
      const { id } = await flow.send(
        ClockReport,
        { schedule: timetable.name, now },
        { traceparent: '' },
      );
      await flow.result(id);
    } catch {
      // A failed report becomes a dead letter and leaves the stored time unchanged, so the next
      // report covers its ticks.
    }
    const next = timetable.next(now);
    if (next === null) return;
    // Stop sleeping early if the clock was set back past a tick, so that the schedule says why it
    // waits, or by more than `CORRECTION_MS`.
    const isSetBack = (clock: number): boolean =>
      clock < now && (clock <= now - CORRECTION_MS || (timetable.next(clock) ?? next) < next);
    while (Date.now() < next && !isSetBack(Date.now()) && !signal.aborted) {
      await sleep(Math.min(next - Date.now(), SLEEP_MS_MAX), undefined, { signal }).catch(() => {});
    }
  }
}

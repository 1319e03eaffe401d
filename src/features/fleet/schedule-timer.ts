/** Reports the real time to a fleet's schedules. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Flow } from '../flow/index.ts';
import { ClockReport, CORRECTION_MS, type Timetable } from './schedules.ts';

const SLEEP_MS_MAX = 10_000; // timers do not follow a clock that is set, or a machine that is suspended

/** Runs until `signal` is aborted. One report is in flight at a time, so a halt lets none pile up. */
export async function runTimetable(
  flow: Pick<Flow, 'send' | 'result'>,
  timetable: Timetable,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    const now = Date.now();
    try {
      const { id } = await flow.send(ClockReport, { schedule: timetable.name, now }, { traceparent: '' }); // a trace of its own
      await flow.result(id);
    } catch {
      // A failed report is a dead letter, and leaves the stored time as it was: the next report covers its ticks.
    }
    const next = timetable.next(now);
    if (next === null) return;
    while (Date.now() < next && Date.now() > now - CORRECTION_MS && !signal.aborted)
      await sleep(Math.min(next - Date.now(), SLEEP_MS_MAX), undefined, { signal }).catch(() => {});
  }
}

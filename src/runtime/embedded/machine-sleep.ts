/**
 * Keeps the machine awake during a run, and tells the run of a sleep that happens anyway, as when a
 * laptop is closed.
 */
import { spawn } from 'node:child_process';
import { SleepDetector } from './awake-clock.ts';
import type { ClockOptions } from './clock.ts';
import { findTool } from './supervisor/sandbox.ts';

/**
 * Prevents idle sleep where macOS's `caffeinate` exists. It ends with the returned function, or
 * with this process.
 */
export function keepAwake(): () => void {
  const program = process.env['SKEIN_KEEP_AWAKE'] === 'false' ? null : findTool('caffeinate');
  if (program === null) return () => {};

  // In its own process group, so that it outlasts the first Ctrl-C, after which the run still
  // drains.
  const child = spawn(program, ['-i', '-w', String(process.pid)], {
    stdio: 'ignore',
    detached: true,
  });
  child.on('error', () => {}).unref();
  return () => void child.kill();
}

export interface SleepReporter extends Required<Pick<ClockOptions, 'wall' | 'monotonic'>> {
  close(): void;
}

/**
 * Returns the clocks for a run's host. After a sleep they stand still until `report` has settled,
 * because the run's deadline would otherwise pass before the run has moved it.
 */
export function reportSleeps(report: (sleptMs: number) => Promise<void>): SleepReporter {
  let shown = { wall: Date.now(), monotonic: performance.now() };
  let unreported = 0;
  const detector = new SleepDetector(shown.wall);

  const send = async (sleptMs: number): Promise<void> => {
    await Promise.resolve(); // the host may be reading its clock within a turn
    await report(sleptMs).catch(() => {}); // the run has ended
    unreported -= 1;
  };
  const read = (): typeof shown => {
    const now = { wall: Date.now(), monotonic: performance.now() };
    const sleptMs = detector.read(now.wall);
    if (sleptMs > 0) {
      unreported += 1;
      void send(sleptMs);
    }
    if (unreported === 0) shown = now;
    return shown;
  };

  const timer = SleepDetector.everyTick(read);
  return {
    wall: () => read().wall,
    monotonic: () => read().monotonic,
    close: () => clearInterval(timer),
  };
}

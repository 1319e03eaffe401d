/**
 * Reads a run from another process, and builds the same summary that the run itself prints,
 * together with whether it is live.
 */
import type { Runs } from '../../operations/repo/index.ts';
import type { HaltRow, Outcome } from '../../platform/index.ts';
import type { RunReading } from '../../features/runs/index.ts';
import type { RunSummary } from './schema.ts';
import { summarise, estimateSwarm } from './summary.ts';
import type { Surface } from './surface.ts';

export interface RunStatus {
  readonly reading: RunReading;
  readonly summary: RunSummary;
  /** All active halts of the state directory, including those that do not cover this run. */
  readonly halts: readonly HaltRow[];
}

export async function readRun(
  runs: Runs,
  run: string,
  surface: Pick<Surface, 'now' | 'versions'>,
): Promise<Outcome<RunStatus>> {
  const found = await runs.read(run);
  if (!found.ok) return found;
  const reading = found.value;
  const { phase } = reading.view.run;
  // `stored` means that no process has the run open. If the run has not ended, its process must
  // have died.
  const interrupted = reading.state === 'stored' && phase !== 'finished' && phase !== 'stopped';
  const now = reading.state === 'live' ? surface.now() : reading.asOf;
  const report = await runs.reportOf(run);
  const swarm = await estimateSwarm(reading.view);
  const { versions } = surface;
  const activeHalts = await runs.halts();
  const halts = activeHalts.ok ? activeHalts.value : [];
  const { readChangeSizes } = await import('../../features/runs/history/task-change.ts');
  const sizes = await readChangeSizes(runs.repository, reading.view);
  const { dismissedTasks } = await import('../../features/runs/delivery/dismissals.ts');
  const dismissed = await dismissedTasks(runs.repository, reading.view);
  const context = {
    versions,
    now,
    failOnOpen: false,
    agentsFound: [],
    notes: [],
    report,
    swarm,
    interrupted,
    halts,
    sizes,
    dismissed,
  };
  return { ok: true, value: { reading, summary: summarise(reading.view, context), halts } };
}

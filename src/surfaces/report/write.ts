/**
 * Renders the HTML report of a finished run and saves it beside the run's records. A failure never fails the run; it is returned
 * as a note.
 */
import type { Fleet } from '../../operations/repo/index.ts';
import type { RunView } from '../../features/run/index.ts';
import type { RunSummary } from '../shared/schema.ts';
import { commitsToShow, type ReportData } from './data.ts';

const EVENTS_READ = 40; // transcript events read per attempt; `skein logs` has all

export type Kept = { readonly path: string; readonly note: null } | { readonly path: null; readonly note: string };

export async function keepReport(fleet: Fleet, summary: RunSummary, view: RunView): Promise<Kept> {
  try {
    const { reportPage } = await import('./page.ts');
    const { lastEvents } = await import('../../features/run/transcripts.ts');
    const activity: ReportData['activity'] = (task, fence) =>
      lastEvents(fleet.repository, summary.run, { task, fence }, EVENTS_READ);
    const evidence = await fleet.evidence(summary.run, commitsToShow(summary));
    const kept = await fleet.keepReport(summary.run, reportPage({ summary, view, evidence, activity }));
    return kept.ok ? { path: kept.value, note: null } : { path: null, note: kept.problem.what };
  } catch (error) {
    return { path: null, note: `cannot write the report of run ${summary.run}: ${(error as Error).message}` };
  }
}

/**
 * Mentions the jobs that a standalone mesh of a release up to 0.7.0 has left open. It loads their
 * reader only if there is a store.
 */
import { plural } from '../../../core/kernel/plural.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Parsed } from '../../../surfaces/shared/flags.ts';
import { resolveHome } from '../../../surfaces/shared/home.ts';
import type { Surface } from '../../../surfaces/shared/surface.ts';
import { findMeshStores } from '../../operations/ledger/mesh-stores.ts';

/**
 * Nothing can finish a job, so `skein status` mentions it only for this long after its deadline.
 */
const JOB_NOTICE_MS = 30 * 86_400_000;

/** Tells the operator on standard error of the jobs that will never finish. */
export async function noteUnfinishedJobs(flags: Parsed, surface: Surface): Promise<void> {
  const home = resolveHome(flags, surface);
  for (const [name, path] of home.ok ? findMeshStores(home.value) : []) {
    const { readMeshStore } = await import('../../operations/ledger/mesh-records.ts');
    try {
      const { jobs } = readMeshStore(path);
      const open = jobs.filter(
        (job) => job.ended_at === null && surface.now() < job.answer_by + JOB_NOTICE_MS,
      );
      if (open.length === 0) continue;
      const what = `the standalone ${name} left ${plural(open.length, 'job')} unfinished`;
      surface.stderr.write(
        `note: ${what}, which nothing will continue: skein mesh incidents ${name}\n`,
      );
    } catch (error) {
      if (!(error instanceof ProblemError)) throw error;
      surface.stderr.write(`note: the standalone ${name} cannot be read: skein verify ${name}\n`);
    }
  }
}

/** Starts the preview of a task, with the settings in the user's own `skein.yaml`, and records it in the run's ledger. */
import { skeinFile } from '../../features/run/config/read.ts';
import { type Preview, type PreviewLog, startPreview } from '../../features/run/preview/preview.ts';
import { ProblemError, unwrap } from '../../platform/problem.ts';
import { checkRecordable, recordSent } from './land.ts';
import { runAccess, type Site } from './run-records.ts';
import { storedSandboxProblem } from './stored-sandbox.ts';

export async function previewTask(site: Site, run: string, task: string, log: PreviewLog): Promise<Preview> {
  const { view } = unwrap(await runAccess(site, run).read());
  const problem = await storedSandboxProblem(site, view.run.spec);
  if (problem !== null) throw new ProblemError(problem);
  unwrap(await checkRecordable(site, run, 'a preview'));
  const { preview = {} } = unwrap(await skeinFile(site.repository));
  const started = await startPreview(site, view, task, typeof preview === 'string' ? { command: preview } : preview, log);

  const warnings = await recordSent(site, run, [{ sent: 'preview', task, commit: started.commit }]);
  for (const warning of warnings) log(`skein: ${warning}\n`);
  return started;
}

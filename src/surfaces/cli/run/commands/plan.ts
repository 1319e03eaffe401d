/**
 * `skein plan`: shows what `skein run` with the same flags would do, including every command,
 * without running anything. With `--from`, it has an agent draft the tasks instead.
 */
import { planId } from '../../../../features/runs/plan/plan-id.ts';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { planText } from '../plan-text.ts';
import { estimateLines, estimateRun } from '../estimate.ts';
import { prepareRunFromFlags } from '../request.ts';
import { planDocument } from '../../../shared/summary.ts';
import { type ExitCode, type Reply, type Surface, wantsJson } from '../../../shared/surface.ts';

export async function planCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  const json = wantsJson(surface, flags.on('json'));
  if (flags.text('from') !== null) {
    return (await import('../draft.ts')).draftTasks(flags, surface, json);
  }
  if (flags.text('out') !== null || flags.on('force')) {
    throw new ProblemError({
      kind: 'usage',
      what: '--out and --force need --from',
      next: 'skein plan --from SPEC.md --agent claude',
    });
  }
  const ready = unwrap(await prepareRunFromFlags(flags, surface));
  const { fleet: runs, prepared, settings } = ready;
  // If the tasks have no agent yet, add an estimate from a simulation of the run.
  const rehearsal = await estimateRun(ready);
  const document = {
    ...planDocument(prepared, runs.repository, surface.versions),
    id: planId(prepared),
    ...(rehearsal === null ? {} : { rehearsal }),
  };
  return {
    document,
    text: (style) => [
      ...planText(prepared, settings, style),
      ...(rehearsal === null ? [] : ['', ...estimateLines(rehearsal, style)]),
    ],
  };
}

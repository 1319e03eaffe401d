/**
 * `skein status`: shows a run with its tasks, processes, disk use and cost, followed by the other
 * hosts of the state directory. For a mesh or a cluster, it shows their status instead. Only
 * `--dismiss-loss` changes anything.
 */
import { noteUnfinishedJobs } from '../../../../migrations/surfaces/cli/unfinished-mesh-jobs.ts';
import { namesMesh } from '../../../../operations/mesh-targets.ts';
import { hostTarget } from '../../../../operations/targets.ts';
import { ProblemError } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import type { ExitCode, Reply, Surface } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';
import { operate } from '../../deployment.ts';

export async function statusCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  const [word] = flags.words;
  if (flags.on('dismiss-loss')) return dismissLoss(flags, surface);
  if (namesMesh(word)) {
    return (await import('../../mesh/members.ts')).listMembers(flags, surface, word);
  }
  if (word === undefined) await noteUnfinishedJobs(flags, surface);
  return operate(flags, surface, hostTarget(word ?? null), async (deployment): Promise<Reply> => {
    const status = await deployment.status(word ?? null);
    const { spendingLines, statusSpending } = await import('../../home/spending.ts');
    const spending = await statusSpending(
      deployment,
      status,
      word ?? null,
      flags.number('spending'),
    );
    const { statusReply } = await import('../status-reply.ts');
    const { document, text } = await statusReply(status, surface, flags.on('all'));
    if (spending === null) return { document, text };
    const isSpendingFirst = flags.number('spending') !== null;
    return {
      document: { ...document, spending },
      text: (style) =>
        isSpendingFirst
          ? [...spendingLines(spending, style).slice(1), '', ...text(style)] // without the blank line that precedes the section
          : [...text(style), ...spendingLines(spending, style)],
    };
  });
}

function dismissLoss(flags: Parsed, surface: Surface): Promise<Reply> {
  return operate(flags, surface, hostTarget(flags.words[0] ?? null), async (deployment) => {
    if (deployment.kind !== 'postgres') {
      throw new ProblemError({
        kind: 'usage',
        what: '--dismiss-loss needs a cluster',
        next: 'pass --store',
      });
    }
    const notes = await deployment.dismissLoss(surface.env['SKEIN_ON_BEHALF_OF']);
    return {
      document: { schema: 'skein.loss-dismissed.v1', notes },
      text: () => notes.map((note) => clean(note)),
    };
  });
}

/**
 * `skein status`: shows a run with its tasks, processes, disk use and cost, followed by the other hosts of the state directory.
 * For a mesh or a cluster, it shows their status instead. It changes nothing.
 */
import { namesMesh, normalizeMeshTarget } from '../../../../operations/mesh-targets.ts';
import { hostTarget } from '../../../../operations/targets.ts';
import type { Parsed } from '../../../shared/flags.ts';
import type { ExitCode, Reply, Surface } from '../../../shared/surface.ts';
import { operate } from '../../deployment.ts';

export async function statusCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  const [word] = flags.words;
  if (namesMesh(word)) {
    const { askMesh } = await import('../../mesh/client.ts');
    return askMesh({ verb: 'status', target: normalizeMeshTarget(word) ?? 'mesh' }, flags, surface);
  }
  return operate(flags, surface, hostTarget(word ?? null), async (deployment): Promise<Reply> => {
    const status = await deployment.status(word ?? null);
    const { spendingLines, statusSpending } = await import('../../home/spending.ts');
    const spending = await statusSpending(deployment, status, word ?? null, flags.number('spending'));
    const { statusReply } = await import('../status-text.ts');
    const { document, text } = await statusReply(status, surface);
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

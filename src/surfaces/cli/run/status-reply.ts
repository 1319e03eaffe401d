/**
 * Assembles the reply of `skein status`: the tasks that need a person, one run, and the other
 * hosts. Each part loads if it is shown.
 */
import { formatHalt, liftCommand } from '../../../operations/halt-text.ts';
import type { Status } from '../../../operations/index.ts';
import { listTasks } from '../../../operations/repo/open.ts';
import { readShownRun, runStatusDocument, statusDocument } from '../../shared/status-document.ts';
import type { Reply, Surface } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { waitingLines } from '../../shared/waiting-tasks.ts';

export async function statusReply(
  status: Status,
  surface: Surface,
  listsAll = false,
): Promise<Reply> {
  if (status.kind === 'postgres') {
    const { clusterText } = await import('../cluster/status.ts');
    return {
      document: await statusDocument(status, surface),
      text: (style) => clusterText(status, style),
    };
  }
  const { runs, hosts } = status;
  const renderHosts = hosts && (await import('../home/status.ts')).hostsText.bind(null, hosts);
  const shown = await readShownRun(status, surface);
  if (shown === null) {
    return {
      document: await statusDocument({ ...status, run: null }, surface),
      text: renderHosts!,
    };
  }
  const { run, value: read } = shown;
  const { statusText } = await import('./status-text.ts');
  const list = await listTasks(runs);
  const document = runStatusDocument(status, read, list);
  const { inbox } = document;
  const known = {
    landed: list.landed.get(run),
    listsAll,
    listed: new Set(inbox.flatMap((one) => (one.run === run ? (one.follows ?? one.task) : []))),
  };
  const listing = listsAll
    ? { perKindMax: Infinity }
    : { listCommand: `skein status ${status.isNamed ? `${run} ` : ''}--all` };
  // Also show the halts that do not apply to this run, for example because the run has ended. They
  // may still block the next run.
  const otherHalts = read.halts.filter(
    ({ id }) => !read.summary.halts.some((halt) => halt.id === id),
  );
  const text: Reply['text'] = (style) => [
    ...otherHalts.flatMap((halt) => [
      style.paint('alarm', clean(formatHalt(halt))),
      ...(liftCommand(halt) === '' ? [] : [`  to lift it: ${liftCommand(halt)}`]),
    ]),
    ...withGap(waitingLines(inbox, status.isNamed ? [] : list.unreadable, style, listing)),
    ...(inbox.length + list.unreadable.length === 0 && !status.isNamed
      ? ['no task needs you', '']
      : []),
    ...statusText(read, surface.now(), style, document.agents, known),
    ...(renderHosts === null ? [] : ['', ...renderHosts(style, inbox.length > 0)]),
  ];
  return { document, text };
}

function withGap(lines: readonly string[]): readonly string[] {
  return lines.length === 0 ? lines : [...lines, ''];
}

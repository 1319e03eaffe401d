/**
 * The confirmation prompt and the report of `skein resume halt/N` and `skein thaw`. In a
 * `ResumeReport`:
 *
 * - `over` means that the halt is lifted. It is false while other operators still have to confirm.
 * - `still` lists the other halts that cover the same scope.
 * - `share` is the percentage of agents that restart first, since they restart in stages.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { HALT_MODES } from '../../../core/protocol/halts/halt-levels.ts';
import { liftCommand, formatHalt, participantName } from '../../../operations/halt-text.ts';
import { type Confirm, isLocalHalt, liftHalt } from '../../../operations/halts.ts';
import type { Deployment, DirectoryDeployment } from '../../../operations/index.ts';
import type { HaltRow, ResumeReport } from '../../../platform/index.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { iso } from '../../shared/iso-time.ts';
import type { Reply, Surface } from '../../shared/surface.ts';
import { clean, type Style } from '../../shared/terminal.ts';
import { confirmRelaxation } from '../confirmation.ts';
import { operate } from '../deployment.ts';
import { operatorKeyPath, formatHaltRow } from './halting.ts';

/**
 * Lifts the halt `id`. On a cluster node, the halt may be stored in the cluster's database or in
 * the node's own state directory. So this first opens the database, if there is one, and switches
 * to the directory if the halt turns out to be local.
 */
export function resumeHalt(id: string, flags: Parsed, surface: Surface): Promise<Reply> {
  const lift = async (deployment: Deployment): Promise<Reply> => {
    const request = {
      id,
      reason: flags.text('reason') ?? '',
      key: operatorKeyPath(flags, surface),
    };
    const report = await liftHalt(
      deployment,
      request,
      liftConfirmation(deployment, flags, surface),
    );
    return {
      document: { schema: 'skein.resume-halt.v1', ...report },
      text: (style) => liftedText([report], deployment, style),
    };
  };
  return operate(flags, surface, { reach: 'database', subject: id }, async (deployment) =>
    flags.text('store') === null && (await isLocalHalt(deployment, id))
      ? operate(flags, surface, { reach: 'directory', subject: id }, lift)
      : lift(deployment),
  );
}

/**
 * Returns a callback that shows what lifting the halts will do, and throws unless the user
 * confirms.
 */
export function liftConfirmation(deployment: Deployment, flags: Parsed, surface: Surface): Confirm {
  return async (halts) => {
    const lines =
      deployment.kind === 'postgres'
        ? [...halts.map(formatHalt), 'Once it is lifted, work resumes on every node.']
        : (await Promise.all(halts.map((halt) => effectLines(deployment, halt)))).flat();
    const refused = await confirmRelaxation(flags, surface, lines);
    if (refused !== null) throw new ProblemError(refused);
  };
}

/**
 * Reports each halt as lifted or as awaiting confirmations, then the remaining halts and the
 * command to run next.
 */
export function liftedText(
  reports: readonly ResumeReport[],
  deployment: Deployment,
  style: Style,
): string[] {
  const hasRuns = deployment.kind === 'directory' && mayHaveRuns(deployment);
  const liftedLine = ({ id, scope, share }: ResumeReport): string => {
    if (deployment.kind === 'postgres') {
      return `${id} is lifted: ${scope === 'global' ? 'everything' : scope} may continue on every node`;
    }
    if (share === 100 || !hasRuns) {
      return `${id} is lifted: ${scope === 'global' ? 'everything' : scope} may continue`;
    }
    const subject = scope === 'global' ? 'every stopped run' : scope;
    return `${id} is lifted: agents of ${subject} restart in stages: ${share} %, then 50 %, then all`;
  };
  const { scope, still } = reports.at(-1)!;
  const coveringHalt = still.find((row) => row.scope === 'global' || row.scope === scope);
  // A run that was drained or stopped does not resume by itself.
  const resumeRunCommand = `skein resume${scope.startsWith('run/') ? ` ${scope.slice('run/'.length)}` : ''}  (if the halt stopped a run)`;
  const next =
    coveringHalt === undefined
      ? hasRuns
        ? resumeRunCommand
        : 'skein status'
      : liftCommand(coveringHalt);
  return [
    ...reports.map((report) =>
      clean(report.over ? liftedLine(report) : pendingConfirmationText(report)),
    ),
    ...(still.length === 0
      ? []
      : ['also in force:', ...still.map((row) => `  ${formatHaltRow(row, style)}`)]),
    ...(reports.some(({ over }) => over) ? [`${style.paint('dim', 'next:')}  ${next}`] : []),
  ];
}

/** Describes what this halt stopped, and how that work will resume. */
async function effectLines(directory: DirectoryDeployment, halt: HaltRow): Promise<string[]> {
  const explained = await (await directory.runs()).explain('', halt.id);
  const stopped = explained.ok
    ? explained.value.lines.filter(
        ({ kind, what }) => kind === 'acknowledged' && what !== 'stopped nothing',
      )
    : [];
  return [
    formatHalt(halt),
    ...stopped.map(({ who, what }) => `  ${participantName(who)} ${what}`),
    HALT_MODES[halt.level].liftedBy === 'thaw' || !mayHaveRuns(directory)
      ? 'Once it is lifted, all work resumes immediately.'
      : 'Once it is lifted, agents resume in stages: 10 %, then 50 %, then all.',
    ...(mayHaveRuns(directory)
      ? ['A run that it has stopped stays stopped until you resume that run.']
      : []),
  ];
}

/**
 * Whether the state directory may contain runs, which resume in stages. False if it has only the
 * `hosts` folder of flows, fleets and other hosts, which resume by themselves and all at once.
 */
function mayHaveRuns({ home }: DirectoryDeployment): boolean {
  return existsSync(join(home, 'runs')) || !existsSync(join(home, 'hosts'));
}

function pendingConfirmationText({ id, confirmed, needs, until }: ResumeReport): string {
  const deadline = until === null ? '' : ` before ${iso(until)}`;
  return `${id} is still active: confirmed by ${confirmed.join(', ')}, ${confirmed.length} of ${needs}; the other operators must run the same command with their keys${deadline}`;
}

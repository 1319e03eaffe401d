/**
 * Issues the order behind `skein halt`, `reduce` and `freeze`, and reports how each host responded.
 * Also lists the active halts.
 *
 * `operate` opens the deployment that the flags select, either a state directory or a cluster's
 * database, and passes it to a callback. `clean` removes control characters from text for the
 * terminal.
 */
import { resolve } from 'node:path';
import { plural } from '../../../core/kernel/plural.ts';
import { HALT_MODES } from '../../../core/protocol/halts/halt-levels.ts';
import { participantName } from '../../../operations/halt-text.ts';
import { haltScope, type OrderedHalt, orderHalt } from '../../../operations/halts.ts';
import type { Deployment } from '../../../operations/index.ts';
import { haltTarget } from '../../../operations/targets.ts';
import { displayName } from '../../../platform/host-address.ts';
import type { HaltReport, HaltRow } from '../../../platform/index.ts';
import { haltDocument } from '../../shared/documents.ts';
import type { Parsed } from '../../shared/flags.ts';
import { hint } from '../../shared/nearest.ts';
import { liftCommand } from '../../shared/summary.ts';
import { iso } from '../../shared/iso-time.ts';
import type { Surface, Reply } from '../../shared/surface.ts';
import { clean, type Style } from '../../shared/terminal.ts';
import { operate } from '../deployment.ts';

const NAMES_MAX = 20; // keeps the line readable; the JSON document lists all

export type Level = HaltReport['level'];

/**
 * The private key file given with `--key`, or null to use the state directory's own key. Commands
 * that relax a restriction use this. It ignores `SKEIN_OPERATOR_KEY`, because they may use a
 * personal key only if the user names it explicitly.
 */
export function operatorKeyPath(flags: Parsed, surface: Surface): string | null {
  const path = flags.text('key');
  return path === null ? null : resolve(surface.cwd, path);
}

/**
 * The private key file that signs a halt. Unlike `operatorKeyPath`, this falls back to
 * `SKEIN_OPERATOR_KEY`, because a halt only adds a restriction.
 */
export function haltingKeyPath(flags: Parsed, surface: Surface): string | null {
  // `SKEIN_ON_BEHALF_OF` means that a server runs this command for a user. `SKEIN_OPERATOR_KEY` is
  // then the personal key of the server's owner. That key must not sign for the user, and a prompt
  // for its passphrase must not delay the halt.
  const defaultKey =
    surface.env['SKEIN_ON_BEHALF_OF'] === undefined ? surface.env['SKEIN_OPERATOR_KEY'] : undefined;
  return (
    operatorKeyPath(flags, surface) ??
    (defaultKey === undefined ? null : resolve(surface.cwd, defaultKey))
  );
}

/**
 * Orders the halt. Exits with 0 if every host acknowledged it or none is running, and with 1 if
 * something did not stop or the target matches nothing.
 */
export async function issueHalt(level: Level, flags: Parsed, surface: Surface): Promise<Reply> {
  const scope = haltScope(flags.words[0]);
  const request = {
    scope,
    level,
    reason: flags.text('reason') ?? '',
    key: haltingKeyPath(flags, surface),
  };
  return operate(flags, surface, haltTarget(scope), async (deployment) => {
    const halt = await orderHalt(deployment, request, surface.env['SKEIN_ON_BEHALF_OF']);
    const text: Reply['text'] = (style) =>
      halt.cluster?.reached === false
        ? localOnlyText(halt, deployment, style)
        : haltReportLines(
            halt,
            style,
            halt.nodes === undefined ? null : plural(halt.nodes.length, 'node'),
          );
    return {
      document: haltDocument(halt),
      text,
      exit: halt.everybody && !matchesNothing(halt) ? 0 : 1,
    };
  });
}

/**
 * The report for a halt that could not reach the cluster's database, and so applies only in this
 * state directory. The usual last line, which says how to lift the halt, is replaced.
 */
function localOnlyText(halt: OrderedHalt, deployment: Deployment, style: Style): string[] {
  return [
    style.paint(
      'alarm',
      clean(`this halt holds only in ${deployment.home}: ${halt.cluster?.error}`),
    ),
    ...(deployment.kind === 'postgres' && deployment.isNode
      ? [
          'the node of this state directory passes it on to the cluster once it reaches the database',
        ]
      : []),
    ...haltReportLines(halt, style).slice(0, -1),
    `${style.paint('dim', 'next:')}  skein halt --list shows its id once the database is back`,
  ];
}

/**
 * Whether the halt's scope looks like a mistake, because it matches nothing that is running. If
 * nothing matches, the report has the field `unknown`, which lists the scopes that are running.
 *
 * The exception is a label scope, such as `venue/x`, while nothing runs at all. Programs declare
 * such labels only while they run, so the name cannot be checked.
 */
export function matchesNothing({ scope, unknown }: HaltReport): boolean {
  return (
    unknown !== undefined &&
    (unknown.length > 0 || !/^(?:venue|strategy|symbol|client)\//.test(scope))
  );
}

export async function listHalts(flags: Parsed, surface: Surface): Promise<Reply> {
  const rows = await operate(flags, surface, haltTarget('global'), ({ halts }) => halts.list());
  return {
    document: { schema: 'skein.halts.v1', halts: rows.map((row) => ({ ...row, at: iso(row.at) })) },
    text: (style) =>
      rows.length === 0
        ? ['nothing is halted']
        : rows.map(
            (row) =>
              `${formatHaltRow(row, style)}${row.local ? '  (this state directory only)' : ''}`,
          ),
  };
}

export function formatHaltRow(
  { id, scope, level, by, reason, at, confirmed }: HaltRow,
  style: Style,
): string {
  const reasonText = reason === '' ? '' : `: ${clean(reason)}`;
  // `at` is 0 if the halt's record failed verification.
  const since = at === 0 ? '' : ` since ${iso(at)}`;
  const partialConfirmation =
    confirmed.length === 0 ? '' : `  (resume confirmed by ${confirmed.join(', ')})`;
  return `${style.paint('strong', id)}  ${style.paint('alarm', level)} ${clean(displayName(scope))}${since} by ${clean(by)}${reasonText}${partialConfirmation}`;
}

/**
 * Renders a halt's report. For a cluster, `nodes` is text such as `3 nodes`, and otherwise it is
 * null. In the report:
 * - `answers` has one entry per host, with what it `stopped` and what is `left` running.
 * - `fenced` counts the process groups that were killed because their host did not answer.
 * - `unknown` is set if the scope matched nothing, and lists the scopes that are running.
 * - `workingTrees` lists the repository's other working trees, which the halt covers too.
 * - `unreached` lists hosts and state directories that were not stopped, because they do not share
 *   this state directory.
 * - `resumeNeeds` is how many operators, each with a different one of `roles`, must agree to lift
 *   the halt.
 */
export function haltReportLines(
  report: HaltReport,
  style: Style,
  nodes: string | null = null,
): string[] {
  const {
    id,
    scope,
    level,
    answers,
    acknowledgedMs,
    durableMs,
    fenced,
    resumeNeeds,
    roles,
    by,
    unknown,
  } = report;
  // This placeholder id means that the order could not be written to disk, so it has no number yet.
  if (id === 'halt/pending') {
    return [
      `${style.paint('alarm', 'HALTED')} everything, although the order could not be recorded: ${clean(report.reason)}`,
      `nothing is running and nothing can start${fenced === 0 ? '' : `; killed ${plural(fenced, 'process group')}`}`,
      `${style.paint('dim', 'next:')}  free space or repair the disk; \`skein halt --list\` then records the halt and shows its number`,
    ];
  }
  const lines = [
    `${style.paint('strong', id)}  ${style.paint('alarm', level)} ${clean(displayName(scope))}  durable after ${durableMs} ms`,
  ];
  if (answers.length === 0 && fenced === 0 && unknown === undefined) {
    lines.push(
      `nothing${scope === 'global' ? '' : ` in ${clean(displayName(scope))}`} is running: the halt blocks the next start`,
    );
  }
  if (report.workingTrees !== undefined) {
    lines.push(`also in ${plural(report.workingTrees.length, 'other working tree')}`);
  }
  if (unknown !== undefined) {
    const requestedScope = displayName(scope);
    const running = unknown.map(displayName);
    const more = running.length > NAMES_MAX ? ` and ${running.length - NAMES_MAX} more` : '';
    const runningList =
      running.length === 0 ? '' : ` (running: ${running.slice(0, NAMES_MAX).join(', ')}${more})`;
    const what = `nothing that is running matches ${requestedScope}, so nothing was stopped${hint(requestedScope, running)}${runningList}`;
    lines.push(
      style.paint('alarm', clean(what)),
      `the halt still applies to anything that starts as ${clean(requestedScope)}`,
    );
  } else if (acknowledgedMs !== null) {
    lines.push(
      `${nodes ?? `all hosts${report.unreached === undefined ? '' : ' of this state directory'}`} acknowledged after ${acknowledgedMs} ms`,
    );
  }
  for (const name of report.unreached ?? []) {
    const remedy = name.startsWith('host/')
      ? 'it uses another state directory; run skein halt there'
      : `run skein halt --home ${name}${nodes === null ? '' : ' --local'}`;
    lines.push(style.paint('alarm', clean(`  not stopped: ${displayName(name)}: ${remedy}`)));
  }
  for (const { who, host, workingTree, acknowledged, stopped, left, detail } of answers) {
    const response = acknowledged
      ? `acknowledged${detail === '' ? '' : `, ${detail}`}`
      : style.paint('alarm', detail);
    const names =
      stopped.length === 0
        ? ', nothing to stop'
        : `, stopped ${stopped.slice(0, NAMES_MAX).map(programLabel).join(', ')}`;
    const more = stopped.length > NAMES_MAX ? ` and ${stopped.length - NAMES_MAX} more` : '';
    const where = workingTree === undefined ? '' : ` in ${workingTree}`;
    lines.push(
      `  ${clean(displayName(host ?? participantName(who)) + where)}  ${response}${acknowledged ? names : ''}${more}`,
    );
    for (const name of left) {
      lines.push(`    ${style.paint('alarm', 'did not stop')}  ${clean(name)}`);
    }
  }
  if (fenced > 0) {
    lines.push(`killed ${plural(fenced, 'process group')} of hosts that did not answer`);
  }
  // `liftedBy` is the command that lifts this level of halt, or null if it is permanent. The
  // operator who ordered a freeze may thaw it alone.
  const { liftedBy } = HALT_MODES[level];
  if (liftedBy === null) return [...lines, '--kill is permanent: this halt cannot be lifted'];
  const who =
    resumeNeeds === 1
      ? `the key of ${roles.join(' or ')}`
      : `${resumeNeeds} operators from ${roles.join(', ')}`;
  const requirement =
    liftedBy === 'thaw' && resumeNeeds > 1
      ? `${by}, who froze it, or ${who}`
      : `${who}; halted by ${by}`;
  // By default a cluster has the single role `operator`, which any key may use, so there is no
  // requirement to mention.
  const anyoneMayLift = nodes !== null && roles.join() === 'operator';
  return [
    ...lines,
    `${style.paint('dim', 'to lift it:')}  ${liftCommand(report)}${anyoneMayLift ? '' : `  (requires ${requirement})`}`,
  ];
}

/**
 * Shortens `fix-12 (da1599b9580f-18)` to `fix-12`. The suffix only distinguishes the programs of
 * one task.
 */
function programLabel(name: string): string {
  return clean(name.replace(/ \([\da-f]+-\d+\)$/, ''));
}

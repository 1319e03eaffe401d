/**
 * Formats a post-mortem as Markdown. Its statements cite the ledger entries that support them, as
 * `LEDGER#N`. A `Counted` value says how many entries of some kind there are, and cites the first
 * and the last. Recorded text is escaped, so that it stays text wherever the document is rendered.
 */
import { plural } from '../../../core/kernel/plural.ts';
import { displayName, recordText } from '../../../core/structures/plain-names.ts';
import type {
  Citation,
  Counted,
  EventKind,
  HaltAccount,
  Postmortem,
} from '../../../operations/ledger/postmortem/types.ts';
import { formatDuration } from '../../../core/kernel/index.ts';
import { iso } from '../../shared/iso-time.ts';
import { clean } from '../../shared/terminal.ts';

/**
 * The rows of the Impact table: each kind of event with its label. `flag` is a change to a feature
 * flag.
 */
const IMPACT: readonly (readonly [EventKind, string])[] = [
  ['completed', 'Messages handled and changes finished'],
  ['failure', 'Failures'],
  ['denial', 'Policy denials'],
  ['dead-letter', 'Dead letters'],
  ['dead-letter-retried', 'Dead letters retried'],
  ['dead-letter-dropped', 'Dead letters dropped'],
  ['approval-request', 'Held for approval'],
  ['approval', 'Approved'],
  ['rejection', 'Rejected'],
  ['halt', 'Halts'],
  ['restart', 'Restarts'],
  ['flag', 'Flag changes'],
  ['schedule', 'Schedule changes'],
];

export function formatPostmortem(
  subject: string | null,
  postmortem: Postmortem,
): readonly string[] {
  const { period, verified, ledgers } = postmortem;
  const unreadableCount = ledgers.reduce((sum, { unreadable }) => sum + unreadable, 0);
  const incompleteNotice = `**This account may be incomplete:** ${plural(unreadableCount, 'entry is', 'entries are')} pruned, erased or encrypted.`;
  return [
    `# Post-mortem${subject === null ? '' : `: ${/^\d+$/.test(subject) ? 'run ' : ''}${escapeMarkdown(subject)}`}`,
    '',
    period === null
      ? 'The ledgers have no readable entry in this period.'
      : `From ${iso(period.first.at)} (${cite(period.first)}) to ${iso(period.last.at)} (${cite(period.last)}).`,
    verified
      ? `${ledgers.length === 1 ? 'The ledger' : `The ${ledgers.length} ledgers`} passed verification.`
      : '**Verification failed, so the statements below cannot be relied on.** See Evidence.',
    ...(unreadableCount === 0 ? [] : [incompleteNotice]),
    ...(period === null
      ? []
      : [...formatImpact(postmortem), ...formatHalts(postmortem), ...formatTimeline(postmortem)]),
    ...formatEvidence(postmortem),
    ...section('Root cause and follow-up', [
      'The ledger records what happened, not why. This section is for the reviewers to write.',
    ]),
  ];
}

function formatImpact({ impact, open }: Postmortem): readonly string[] {
  const rows = [
    ...IMPACT.map(([kind, label]) => [label, impact[kind] ?? null] as const),
    ['Dead letters neither retried nor dropped', open.deadLetters] as const,
    ['Held and not decided', open.approvals] as const,
  ];
  return section(
    'Impact',
    table(
      ['What', 'Count', 'First and last entry'],
      rows.map(([label, counted]) => [
        label,
        String(counted?.count ?? 0),
        counted === null ? '' : citeRange(counted),
      ]),
    ),
  );
}

function formatHalts({ halts }: Postmortem): readonly string[] {
  return halts.flatMap((halt) => section(`Halt: ${halt.id}`, formatHalt(halt)));
}

/**
 * Describes one halt. `before` counts the failures that preceded it, and `during` the work that
 * completed while it was in force. `applied`, `lifted` and `recovered` cite the entries for those
 * moments.
 */
function formatHalt(halt: HaltAccount): readonly string[] {
  const {
    by,
    level,
    scope,
    reason,
    orderedAt,
    applied,
    before,
    during,
    lifted,
    recovered,
    timeToRecoverMs,
  } = halt;
  const order = `${by} ordered ${level} for ${scope === 'global' ? 'everything' : scope}${reason === '' ? '' : ` ("${reason}")`}`;
  const timeBeforeHalt = formatDuration(Math.max(0, orderedAt - (before?.first.at ?? orderedAt)));
  return [
    `- At ${iso(orderedAt)}, ${escapeMarkdown(order)} (${cite(applied)}).`,
    ...(before === null
      ? []
      : [
          `- Failures, denials and dead letters before it: ${before.count}, the first ${timeBeforeHalt} earlier (${citeRange(before)}).`,
        ]),
    `- **Time to halt: ${formatDuration(halt.timeToHaltMs)}**, from the order until the last host applied it (${cite(applied)}).`,
    ...(during === null
      ? []
      : [`- Work completed before it was lifted: ${during.count} (${citeRange(during)}).`]),
    lifted === null
      ? `- No entry records that it was lifted. A host that is not running does not record that: see \`skein explain ${halt.id}\`.`
      : `- ${escapeMarkdown(lifted.by)} lifted it after ${formatDuration(lifted.afterMs)} (${cite(lifted)}).`,
    recovered === null || timeToRecoverMs === null
      ? '- **Time to recover: unknown.** No entry shows work that was completed after it ended.'
      : `- **Time to recover: ${formatDuration(timeToRecoverMs)}**, from the order until work was completed again (${cite(recovered)}).`,
  ];
}

function formatTimeline({ timeline, omitted }: Postmortem): readonly string[] {
  if (timeline.length === 0) {
    return section('Timeline', ['The period has no event besides completed work.']);
  }
  const rows = timeline.map((row) => {
    const more =
      row.count === 1
        ? ''
        : ` (and ${row.count - 1} more of this kind in the next ${formatDuration(row.last.at - row.first.at)})`;
    return [
      iso(row.first.at),
      row.kind,
      escapeMarkdown(recordText(row.text)) + more,
      citeRange(row),
    ];
  });
  const rest = `${plural(omitted, 'later event')} did not fit, and ${omitted === 1 ? 'is' : 'are'} counted under Impact. Narrow the period with \`--since\` and \`--until\`.`;
  return section('Timeline', [
    ...table(['Time', 'Kind', 'Event', 'Entries'], rows),
    ...(omitted === 0 ? [] : ['', rest]),
  ]);
}

function formatEvidence({ ledgers, findings }: Postmortem): readonly string[] {
  const rows = ledgers.map(({ name, entries, witnessed, unreadable, finding }) => [
    escapeMarkdown(displayName(name)),
    String(entries),
    String(witnessed),
    String(unreadable),
    finding === null ? 'passed' : `**failed:** ${escapeMarkdown(finding)}`,
  ]);
  return section('Evidence', [
    ...table(
      ['Ledger', 'Entries', 'Countersigned', 'Pruned, erased or encrypted', 'Verification'],
      rows,
    ),
    ...findings.flatMap((finding) => ['', `**Failed:** ${escapeMarkdown(finding)}`]),
    '',
    'To prove the entry `LEDGER#N`, run `skein verify LEDGER --proof N`.',
  ]);
}

function section(heading: string, lines: readonly string[]): readonly string[] {
  return ['', `## ${heading}`, '', ...lines];
}

function table(header: readonly string[], rows: readonly (readonly string[])[]): readonly string[] {
  return [header, header.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`);
}

function citeRange({ count, first, last }: Counted): string {
  return count === 1 ? cite(first) : `${cite(first)} to ${cite(last)}`;
}

function cite({ ledger, entry }: Citation): string {
  return `\`${clean(displayName(ledger)).replaceAll(/[`|]/g, ' ')}#${entry}\``;
}

/**
 * Escapes the characters that Markdown would interpret, including list and heading markers at the
 * start.
 */
function escapeMarkdown(recorded: string): string {
  return clean(recorded).replaceAll(/[\\`*_[\]<>|&~$]|^[#+=-]|(?<=^\d+)[.)]/g, '\\$&');
}

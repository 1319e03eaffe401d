/** Renders the result of `skein check` for a terminal, and as Markdown for a pull request. */
import { plural } from '../../../core/kernel/plural.ts';
import { truncate } from '../../../core/kernel/truncate.ts';
import type { work } from '../../../features/runs/contracts/index.ts';
import { completionText, labelText } from '../../../features/runs/contracts/completion.ts';
import { ruleName } from '../../../core/structures/plain-names.ts';
import type { CheckReport } from '../../../features/runs/index.ts';
import {
  escapeMarkdown,
  evidenceLines,
  evidenceMarkdown,
  fenced,
  oneLine,
  unusableOutputLines,
} from '../../../features/runs/verdict/evidence-display.ts';
import type { Problem } from '../../../platform/index.ts';
import { verdictDocument } from '../../shared/summary.ts';
import { checkResultText } from '../../shared/summary-text.ts';
import { clean, type Style, symbol, table, money } from '../../shared/terminal.ts';
import { objectionLines } from './objection-text.ts';
import { verdictRow } from './report.ts';

const SYMBOLS = {
  passed: 'success',
  held: 'conflict',
  rejected: 'refused',
  empty: 'waiting',
} as const;
/** Limits per section, which keep a comment below GitHub's 65,536 characters. */
const LIST_CHARS_MAX = 5000;
const ITEM_CHARS_MAX = 600;
const FAILURE_CHARS_MAX = 17_000;

/** A held change that does not fail the command (`exit` is 0) is shown as something to look at. */
export function checkLines(report: CheckReport, exit: number, style: Style): string[] {
  const { verdict, evidence } = report;
  const failure = plainFailure(report);
  const rows = report.verdicts.map((one) => verdictRow(verdictDocument(one), '', style));
  const labelled = (label: string, items: readonly string[]): string[] =>
    items.map((item) => `  ${style.paint('dim', `${label}:`)} ${oneLine(item)}`);
  const tone = verdict === 'rejected' ? 'alarm' : verdict === 'held' ? 'conflict' : 'strong';
  return [
    style.paint(tone, `${symbol(style, SYMBOLS[verdict])} ${oneLine(headline(report, exit))}`),
    `  ${style.paint('dim', oneLine(subject(report)))}`,
    ...table(style, rows, [2]),
    ...(evidence === null ? [] : evidenceLines(evidence)).map((line) => `  ${line}`),
    ...labelled(exit === 0 ? 'look at this' : 'needs review', report.reasons.map(reasonText)),
    ...report.unusable.flatMap((problem) => [
      ...labelled('could not run', [`${problem.check}: ${problem.cause}`]),
      ...unusableOutputLines(problem).map((line) => `    ${clean(line)}`),
    ]),
    ...labelled('allowed', report.allowed.map(reasonText)),
    ...labelled('flagged', report.flagged.map(reasonText)),
    ...labelled('flaky', report.flaky),
    ...labelled(
      'note',
      report.notes.filter((note) => !headline(report, exit).endsWith(note)),
    ),
    ...objectionLines(evidence?.reviewer, style),
    ...(failure === '' ? [] : ['', ...failure.split('\n').map(clean)]),
  ];
}

/** The line that is shown while the evidence is still being gathered. */
export function earlyVerdict(report: CheckReport, exit: number): string {
  return `${report.verdict === 'passed' ? 'passed' : headline(report, exit)}; gathering evidence`;
}

export function checkMarkdown(report: CheckReport, exit: number): string {
  const { verdicts, evidence } = report;
  const failure = plainFailure(report);
  const unusable = report.unusable
    .flatMap((problem) => [`${problem.check}: ${problem.cause}`, ...unusableOutputLines(problem)])
    .join('\n');
  return joinBlocks([
    `## skein check: ${escapeMarkdown(headline(report, exit))}`,
    `Compared ${escapeMarkdown(subject(report))}.`,
    section(exit === 0 ? 'Look at this' : 'Needs review', list(report.reasons.map(reasonText))),
    section('Could not run', unusable === '' ? '' : fenced(unusable, FAILURE_CHARS_MAX)),
    failure === '' ? '' : fenced(failure, FAILURE_CHARS_MAX),
    section('Checks', list(verdicts.map(checkText))),
    section('Evidence', evidence === null ? '' : evidenceMarkdown(evidence)),
    section('Allowed without review', list(report.allowed.map(reasonText))),
    section('Flagged', list(report.flagged.map(reasonText))),
    section('Flaky tests', list(report.flaky)),
    section('Notes', list(report.notes)),
  ]);
}

export function problemMarkdown({ what, details, next }: Problem): string {
  return joinBlocks([
    '## skein check: not checked',
    list([what, ...details]),
    next === '' ? '' : `Next: ${escapeMarkdown(next)}`,
  ]);
}

function headline(
  { verdict, verdicts, verifiedBy, newTests, evidence }: CheckReport,
  exit: number,
): string {
  if (verdict === 'empty') return 'no change, so nothing was checked';
  if (verdict === 'passed') {
    return `passed, ${labelText(completionText(verdicts, verifiedBy, newTests, evidence ?? undefined), evidence ?? undefined)}`;
  }
  if (verdict === 'rejected') return 'rejected';
  return exit === 0 ? 'look at this change' : 'held for review';
}

/** For example `working tree against HEAD (3f9a1c0e5), 2 files`. */
function subject({ base, change, filesTotal, review }: CheckReport): string {
  const named = ({ name, commit }: CheckReport['change']): string =>
    commit === null || commit.startsWith(name) ? name : `${name} (${commit.slice(0, 9)})`;
  const cost = review?.cost == null ? '' : ` for ${money(review.cost)}`;
  const reviewed = review === undefined ? '' : `, reviewed by ${review.agent}${cost}`;
  return `${named(change)} against ${named(base)}${filesTotal === 0 ? '' : `, ${plural(filesTotal, 'file')}`}${reviewed}`;
}

/**
 * Puts the rules in words. The first paragraph lists them; the later ones quote the checks' output,
 * which stays as it is.
 */
function plainFailure({ failure }: CheckReport): string {
  const [violations = '', ...rest] = failure.split('\n\n');
  return [violations.replaceAll(/(?<=^- )[a-z-]+(?=: )/gm, ruleName), ...rest].join('\n\n');
}

function reasonText({ kind, detail }: work.ReviewReason): string {
  return `${kind}: ${detail}`;
}

function checkText(verdict: work.VerdictSummary): string {
  const { check, passed, failed } = verdict;
  const counts = [
    ...(passed > 0 ? [`${plural(passed, 'test')} passed`] : []),
    ...(failed > 0 ? [`${failed} failed`] : []),
  ];
  return `${check}: ${checkResultText(verdict)}${counts.length === 0 ? '' : ` (${counts.join(', ')})`}`;
}

function list(items: readonly string[]): string {
  let chars = 0;
  // A list item that starts like a heading, a quote or a list would become one, which a zero-width
  // space prevents.
  const lines = items.map(
    (item) =>
      `- ${escapeMarkdown(truncate(item, ITEM_CHARS_MAX, '...')).replace(/^(?![A-Za-z])/, '&#8203;')}`,
  );
  const shown = lines.filter((line) => (chars += line.length) <= LIST_CHARS_MAX);
  return [
    ...shown,
    ...(shown.length < lines.length ? [`- and ${lines.length - shown.length} more`] : []),
  ].join('\n');
}

function section(heading: string, body: string): string {
  return body === '' ? '' : `### ${heading}\n\n${body}`;
}

function joinBlocks(blocks: readonly string[]): string {
  return `${blocks.filter((block) => block !== '').join('\n\n')}\n`;
}

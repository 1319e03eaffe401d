/**
 * Describes a change's evidence for people. Every surface uses this wording. The label is not part
 * of it.
 */
import { plural } from '../../../../core/kernel/plural.ts';
import type { work } from '../../contracts/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import { formatLineRange } from './evidence-label.ts';
import { escapeMarkdown, fenced, oneLine } from './markdown-text.ts';
import { WHOLE_TASK } from './requirements.ts';
import { unobservedMigrationLines } from '../../../../migrations/features/runs/verdict/core/stored-evidence.ts';

const NAME_CHARS_MAX = 160;
const REASON_CHARS_MAX = 300;
const OUTPUT_CHARS_MAX = 4000;
const SECTION_CHARS_MAX = 10_000;
const OWN_DIRECTORY =
  'a hunk or mutant was tried only against the checks whose directory holds its file';
const COVERAGE_UNKNOWN = 'it is not known whether the tests run all of the changed code';
/** How many items of a list are named. `brief` also leaves out why something was not measured. */
const JOB_CHARS_MAX = 300;
const NAMED = { brief: 2, normal: 3, full: 10 } as const;

export type EvidenceDetail = keyof typeof NAMED;
/** What to say instead for a landed change that has no evidence record. */
export const NOT_MEASURED = 'test strength not measured';
/** The stored reasons for a measurement that nobody asked for. Only JSON lists those. */
export const NEEDS_FULL = 'they are tried with --evidence full';
export const SWITCHED_OFF = 'it is switched off';
/** Worth saying of the lines only: without tests, nobody expects hunks or mutants to be tried. */
export const NO_TESTS = 'there is no usable test check';

type Described = work.Measurements & Pick<work.Evidence, 'candidates'>;

/**
 * A few short lines of plain text. A change without code, a reproduction or rivals has none.
 * Without `withResult`, the reproduction's failing tests are left out.
 */
export function evidenceLines(
  evidence: Described,
  detail: EvidenceDetail = 'normal',
  withResult = true,
): string[] {
  return [
    ...(withResult ? reproductionLines(evidence.reproduction, NAMED[detail]) : []),
    ...requirementLines(evidence.reproduction?.requirements ?? []),
    ...correctionLines(evidence.reproduction?.correction, NAMED[detail]),
    ...objectionLines(evidence.reviewer, NAMED[detail]),
    ...pictureLines(evidence.pictures),
    ...strengthLines(withoutUnrequested(evidence), detail),
    ...serviceLines(evidence, NAMED[detail], true),
    ...differenceLines(evidence.candidates, NAMED[detail]),
  ].map(oneLine);
}

/**
 * Only the gaps in the evidence: a failing reproduction, the requirements and the code that no test
 * checks, and what was not measured.
 */
export function uncheckedLines(measured: work.Measurements | undefined): string[] {
  if (measured === undefined) return [NOT_MEASURED];
  const { reproduction, hunks, notMeasured } = withoutUnrequested(measured);
  const failing =
    reproduction?.status === 'fails' ? reproductionLines(reproduction, NAMED.brief) : [];
  const open = requirementLines(
    (reproduction?.requirements ?? []).filter(({ status }) => status !== 'shown'),
  );
  const unmeasured = notMeasured.length === 0 ? [] : [notMeasuredClause(measured, notMeasured)];
  const gaps = hunks?.total === 0 ? [] : [...gapLines(measured, NAMED.brief), ...unmeasured];
  const objections = measured.reviewer?.failed
    ? objectionLines(measured.reviewer, NAMED.brief).slice(0, 1)
    : [];
  return [
    ...failing,
    ...objections,
    ...open,
    ...gaps,
    ...serviceLines(measured, NAMED.brief, false),
  ].map(oneLine);
}

/**
 * The gaps, and what else limits the reproduction: that there is none, that no check runs it, or
 * that it was corrected.
 */
export function evidenceWarnings(measured: work.Measurements): string[] {
  const { reproduction } = measured;
  const caveats = reproductionLines(reproduction, NAMED.brief).slice(
    reproduction?.status === 'missing' ? 0 : 1,
  );
  const correction = correctionLines(reproduction?.correction, NAMED.brief).join(' ');
  return [...caveats, ...(correction === '' ? [] : [correction]), ...uncheckedLines(measured)].map(
    oneLine,
  );
}

/**
 * The evidence as a Markdown list, followed by a failing reproduction's output and an objection.
 * Empty if there is nothing to say.
 */
export function evidenceMarkdown(evidence: Described): string {
  const list = evidenceLines(evidence, 'full').map((line) => `- ${escapeMarkdown(line)}`);
  const output =
    evidence.reproduction?.status === 'fails' ? evidence.reproduction.detail.trim() : '';
  const sides = objectionSections(evidence.reviewer).flatMap(({ heading, text }) => [
    '',
    `${escapeMarkdown(heading)}:`,
    '',
    fenced(text, SECTION_CHARS_MAX),
  ]);
  return [...list, ...(output === '' ? [] : ['', fenced(output, OUTPUT_CHARS_MAX)]), ...sides].join(
    '\n',
  );
}

/** Both sides of a shown objection that stands. Empty if there is none. */
export function objectionSections(
  reviewer: work.ReviewerEvidence | undefined,
): Record<'heading' | 'text', string>[] {
  if (reviewer === undefined || reviewer.failed === 0) return [];
  const { author, reason = '', source = '', output = '', response = '' } = reviewer;
  const sections = [
    { heading: `The objection of ${author}`, text: reason },
    { heading: 'Its tests', text: source },
    { heading: 'Their output with the change', text: output },
    { heading: "The answer of the change's agent", text: response },
  ];
  return sections.filter(({ text }) => text !== '');
}

/** For example `a regression: keeps digits; a missed case: trims tabs`. */
export function describeObjections(
  { objections, failed }: Pick<work.ReviewerTrial, 'objections' | 'failed'>,
  named: number = NAMED.full,
): string {
  const items = objections.map(
    ({ test, isRegression }) => `${isRegression ? 'a regression' : 'a missed case'}: ${test}`,
  );
  return listed(items, failed, named, '; ');
}

/**
 * Where the evidence tells the reviewer of a pull request to look, without the terms of the
 * measurements.
 */
export function reviewerLines(measured: work.Measurements | undefined): string[] {
  if (measured === undefined) return [COVERAGE_UNKNOWN];
  const { reproduction, hunks, notMeasured } = measured;
  const [_result, ...caveats] = reproductionLines(reproduction, NAMED.full);
  const isUnknown =
    notMeasured.some(({ what }) => what === 'lines') &&
    notMeasured.some(({ what }) => what === 'hunks');
  return [
    ...caveats,
    ...objectionLines(measured.reviewer, NAMED.full),
    ...(reproduction?.correction === undefined
      ? []
      : [correctionLines(reproduction.correction, NAMED.normal).join(' ')]),
    ...(hunks?.total === 0
      ? []
      : [...gapLines(measured, NAMED.full), ...(isUnknown ? [COVERAGE_UNKNOWN] : [])]),
    ...serviceLines(measured, NAMED.full, false),
  ];
}

/** Without `withApplied`, only what was left out. */
function serviceLines(
  { migrations, jobsNotRun = [] }: work.Measurements,
  named: number,
  withApplied: boolean,
): string[] {
  const isFull = named >= NAMED.full;
  const shown = isFull
    ? jobsNotRun
    : jobsNotRun.slice(0, named + 1).map((job) => truncate(job, JOB_CHARS_MAX));
  const jobs = shown.map((job) => `not checked: CI's job ${job}`);
  if (shown.length < jobsNotRun.length) {
    jobs.push(`not checked: more of CI's jobs, which skein review lists`);
  }
  return migrations === undefined
    ? jobs
    : [...migrationLines(migrations, named, withApplied), ...jobs];
}

function migrationLines(
  migrations: NonNullable<work.Measurements['migrations']>,
  named: number,
  withApplied: boolean,
): string[] {
  const { paths, total, applied, unobserved } = migrations;
  if (applied === undefined) {
    return unobservedMigrationLines(migrations, listed(paths, total, named), withApplied);
  }

  const lines = applied.flatMap((step) => {
    const files = listed(step.paths, step.paths.length, named);
    const onEmpty = withApplied
      ? [`${files}: \`${step.check}\` passed on an empty ${step.database}`]
      : [];
    const upgrade = `${files}: the upgrade of the base's database`;
    if (step.upgrade === 'passed') return withApplied ? [...onEmpty, `${upgrade} passed`] : [];
    return [
      ...onEmpty,
      `${upgrade} ${step.upgrade === 'failed' ? 'fails' : 'is untested'}: ${step.why}`,
    ];
  });
  const rest = paths.filter((path) => !applied.some((step) => step.paths.includes(path)));
  const names = listed(rest, rest.length, named);
  if (rest.length > 0 && unobserved === undefined) {
    lines.push(`nothing applied ${names}`);
  } else if (rest.length > 0) {
    lines.push(`no check is known to apply ${names}${unobserved ? `: ${unobserved}` : ''}`);
  }
  if (total > paths.length) {
    lines.push(`no check is known to apply ${plural(total - paths.length, 'more migration')}`);
  }
  return lines;
}

/** For example `3 pictures changed: 2 taken by the change's own tests and 1 image file`. */
function pictureLines(pictures: work.Pictures | undefined): string[] {
  if (pictures === undefined) return [];
  const { changed, unchanged, leftOut, files } = pictures;
  const sources = [
    ...(changed === 0
      ? []
      : [`${files === 0 ? '' : `${changed} `}taken by the change's own tests`]),
    ...(files === 0 ? [] : [plural(files, 'image file')]),
  ];
  const total = `${plural(changed + files, 'picture')} changed${files === 0 ? ',' : ':'} ${joined(sources)}`;
  const clauses = [
    ...(sources.length > 0
      ? [total]
      : unchanged > 0
        ? [`no picture changed, of ${unchanged} that the tests take`]
        : []),
    ...(leftOut === 0 ? [] : [`${plural(leftOut, 'picture')} not kept`]),
  ];
  return clauses.length === 0 ? [] : [clauses.join('; ')];
}

function withoutUnrequested(measured: work.Measurements): work.Measurements {
  return {
    ...measured,
    notMeasured: measured.notMeasured.filter(
      ({ what, why }) =>
        why !== NEEDS_FULL && why !== SWITCHED_OFF && (why !== NO_TESTS || what === 'lines'),
    ),
  };
}

function reproductionLines(
  reproduction: work.ReproductionResult | undefined,
  named: number,
): string[] {
  if (reproduction === undefined) return [];
  const { status, total, failed, failing, notRunByChecks = [] } = reproduction;
  const reason = truncate(reproduction.detail.trim(), REASON_CHARS_MAX, '...');
  if (status === 'missing') {
    return [reason === '' ? 'no reproduction' : `no reproduction: ${reason}`];
  }
  if (status === 'fails') {
    const names = failing.length === 0 ? '' : `: ${listed(failing, failed, named)}`;
    return [
      `reproduction: ${plural(failed, 'test')} ${failed === 1 ? 'fails' : 'fail'} with the change${names}`,
    ];
  }
  return [
    `reproduction: ${plural(total, 'test')} failed before and ${total === 1 ? 'passes' : 'pass'} now`,
    ...(reason === '' ? [] : [`the reproduction is not part of the change: ${reason}`]),
    ...(notRunByChecks.length === 0
      ? []
      : [
          `no check reports the tests in ${listed(notRunByChecks, notRunByChecks.length, named)}: add them to one, or they protect nothing`,
        ]),
  ];
}

/** Leaves out the one requirement that stands for a reproduction without a list. */
export function listedRequirements(
  requirements: readonly work.RequirementResult[],
): work.RequirementResult[] {
  return requirements.filter(({ text }) => text !== WHOLE_TASK);
}

function requirementLines(requirements: readonly work.RequirementResult[]): string[] {
  return listedRequirements(requirements).map(({ text, status, tests, why = '' }) => {
    if (status === 'left') return `left to the reviewer: ${text} (${why})`;
    return `${status === 'shown' ? 'shown by' : 'failing in'} ${plural(tests, 'test')}: ${text}`;
  });
}

function objectionLines(reviewer: work.ReviewerEvidence | undefined, named: number): string[] {
  if (reviewer === undefined) return [];
  const { failed, repaired, committed, leftOut } = reviewer;
  const lines: string[] = [];
  if (failed > 0) lines.push(`the reviewer's tests show ${describeObjections(reviewer, named)}`);
  if (repaired.length > 0) {
    lines.push(
      `repaired after the reviewer showed ${describeObjections({ objections: repaired, failed: repaired.length }, named)}`,
    );
  }
  if (committed.length > 0) {
    lines.push(`the reviewer added ${listed(committed, committed.length, named)}`);
  }
  if (leftOut !== undefined) lines.push(`the reviewer's tests are left out: ${leftOut}`);
  return lines;
}

function correctionLines(correction: work.Correction | undefined, named: number): string[] {
  if (correction === undefined) return [];
  const lines = correction.diff.split('\n');
  const shown = lines.slice(0, 2 * named + 1).map((line) => truncate(line, NAME_CHARS_MAX, '...'));
  const more =
    lines.length > shown.length ? [`and ${plural(lines.length - shown.length, 'more line')}`] : [];
  const [first = 'nothing but whitespace', ...rest] = shown.filter((line) => line !== '');
  return [`its author corrected the reproduction after seeing it fail: ${first}`, ...rest, ...more];
}

function strengthLines(strength: work.TestStrength, detail: EvidenceDetail): string[] {
  if (strength.hunks?.total === 0) return [];
  const counts = countClauses(strength);
  const gaps = gapLines(strength, NAMED[detail]);
  const { otherChecks = [] } = strength;
  const scope =
    otherChecks.length === 0
      ? []
      : [
          `${OWN_DIRECTORY}, which leaves out ${listed(otherChecks, otherChecks.length, NAMED[detail])}`,
        ];

  if (detail === 'brief') {
    const clauses = [
      ...counts,
      ...(strength.notMeasured.length === 0
        ? []
        : [notMeasuredClause(strength, strength.notMeasured)]),
    ];
    const remedy = strength.notMeasured.find(
      ({ what, why }) => what === 'lines' && why !== NO_TESTS,
    );
    if (counts.length === 0 && remedy !== undefined) clauses.push(remedy.why);
    return [
      ...(clauses.length === 0 ? [] : [clauses.join('; ')]),
      ...gaps,
      ...(gaps.length === 0 ? [] : scope),
    ];
  }

  const reasons = [...new Set(strength.notMeasured.map(({ why }) => why))].map((reason) => {
    const entries = strength.notMeasured.filter(({ why }) => why === reason);
    return `${notMeasuredClause(strength, entries)}: ${truncate(reason, REASON_CHARS_MAX, '...')}`;
  });
  const unbuildable = trialKinds(strength).flatMap(([noun, trials]) =>
    trials.unbuildable === 0 ? [] : [plural(trials.unbuildable, noun)],
  );
  return [
    ...(counts.length === 0 ? [] : [counts.join('; ')]),
    ...gaps,
    ...scope,
    ...(unbuildable.length === 0
      ? []
      : [`not counted, because the code no longer built: ${joined(unbuildable)}`]),
    ...reasons,
  ];
}

/** Only the faults that gave a result are counted. */
function countClauses(strength: work.TestStrength): string[] {
  const { lines } = strength;
  const tried = trialKinds(strength).filter(([, { caught, survived }]) => caught + survived > 0);
  const shares = tried.map(
    ([noun, { caught, survived }]) => `${caught} of ${plural(caught + survived, noun)}`,
  );
  const isSingle = tried.length === 1 && tried[0]![1].caught + tried[0]![1].survived === 1;
  return [
    ...(lines === undefined || lines.total === 0
      ? []
      : [`${lines.ran} of ${plural(lines.total, 'changed line')} ran`]),
    ...(shares.length === 0 ? [] : [`${joined(shares)} ${isSingle ? 'was' : 'were'} caught`]),
  ];
}

/**
 * Names the code that the tests do not pin down. A fault in code that no test runs is not named a
 * second time.
 */
function gapLines({ lines, hunks, mutants }: work.TestStrength, named: number): string[] {
  const notRun = lines?.notRun ?? [];
  const ran = ({ path, from, to }: work.LineRange): boolean =>
    !notRun.some((range) => range.path === path && range.from <= from && to <= range.to);

  const gaps: string[] = [];
  if (lines !== undefined && notRun.length > 0) {
    const shown = notRun.slice(0, named);
    const rest =
      lines.total - lines.ran - shown.reduce((sum, { from, to }) => sum + to - from + 1, 0);
    // A range may span blank lines and comments, so the remainder is only known to exist, not how
    // large it is.
    const more = notRun.length > shown.length || rest > 0 ? ' and more' : '';
    gaps.push(`no test runs ${shown.map(formatLineRange).join(', ')}${more}`);
  }

  const unnoticed = hunks?.survivors.filter(ran).map(formatLineRange) ?? [];
  if (hunks !== undefined && unnoticed.length > 0) {
    gaps.push(
      `no test notices the change to ${listed(unnoticed, unnoticed.length + unlisted(hunks), named)}`,
    );
  }

  const survivors = (mutants?.survivors ?? [])
    .filter(({ path, line }) => ran({ path, from: line, to: line }))
    .map(({ path, line, change }) => `${change} at ${path}:${line}`);
  if (mutants !== undefined && survivors.length > 0) {
    gaps.push(
      `no test would notice if ${listed(survivors, survivors.length + unlisted(mutants), named, '; ')}`,
    );
  }
  return gaps;
}

/** For example `line coverage and 4 more mutants not measured`. */
function notMeasuredClause(
  strength: work.TestStrength,
  entries: work.TestStrength['notMeasured'],
): string {
  if (countClauses(strength).length === 0 && new Set(entries.map(({ what }) => what)).size === 3) {
    return NOT_MEASURED;
  }
  const subjects = [...new Set(entries.map(({ what }) => what))].map((what) => {
    if (what === 'lines') return (strength.lines?.total ?? 0) > 0 ? 'other lines' : 'line coverage';
    const { total = 0, caught = 0, survived = 0, unbuildable = 0 } = strength[what] ?? {};
    if (caught + survived === 0) return what;
    const left = total - caught - survived - unbuildable;
    return left > 0 ? plural(left, `more ${what.slice(0, -1)}`) : `other ${what}`;
  });
  return `${joined(subjects)} not measured`;
}

/** The tests on which candidates behave differently, of which at most `named` are named. */
export function differenceLines(
  candidates: work.CandidateComparison | undefined,
  named: number,
): string[] {
  if (candidates === undefined) return [];
  const shown = candidates.differences.slice(0, named);
  const omitted = candidates.differences.length - shown.length + candidates.differencesOmitted;
  const lines = shown.map(({ test, passes, fails }) => {
    const passing = `passed by ${passes.length === 1 ? 'attempt' : 'attempts'} ${attemptNumbers(passes)}`;
    return `attempts ${attemptNumbers([...passes, ...fails])} differ on: ${truncate(test, NAME_CHARS_MAX, '...')} (${passing})`;
  });
  return omitted === 0
    ? lines
    : [...lines, `the attempts differ on ${plural(omitted, 'more test')}`];
}

function trialKinds({
  hunks,
  mutants,
}: work.TestStrength): (readonly [string, work.Trials<unknown>])[] {
  return [
    ...(hunks === undefined ? [] : [['reverted hunk', hunks] as const]),
    ...(mutants === undefined ? [] : [['mutant', mutants] as const]),
  ];
}

function unlisted({ survived, survivors }: work.Trials<unknown>): number {
  return survived - survivors.length;
}

function listed(items: readonly string[], total: number, named: number, separator = ', '): string {
  const shown = items
    .slice(0, named)
    .map((item) => truncate(item, NAME_CHARS_MAX + REASON_CHARS_MAX, '...'));
  return `${shown.join(separator)}${total > shown.length ? ` and ${total - shown.length} more` : ''}`;
}

function attemptNumbers(numbers: readonly number[]): string {
  return joined(numbers.toSorted((a, b) => a - b).map(String));
}

function joined(items: readonly string[]): string {
  return items.length < 2 ? items.join('') : `${items.slice(0, -1).join(', ')} and ${items.at(-1)}`;
}

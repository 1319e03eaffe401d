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
const JOB_CHARS_MAX = 300;
/** How many items of a list are named. `brief` also leaves out why something was not measured. */
const NAMED = { brief: 2, normal: 3, full: 10 } as const;

export type EvidenceDetail = keyof typeof NAMED;
/** What to say instead for a ready change that has no evidence record. */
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
  const result = withResult ? reproductionLines(evidence.reproduction, NAMED[detail]) : [];
  return [
    ...result,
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

  const lines: string[] = [];
  if (reproduction?.status === 'fails') lines.push(...reproductionLines(reproduction, NAMED.brief));
  if (measured.reviewer?.failed) {
    lines.push(...objectionLines(measured.reviewer, NAMED.brief).slice(0, 1));
  }
  const open = (reproduction?.requirements ?? []).filter(({ status }) => status !== 'shown');
  lines.push(...requirementLines(open));
  if (hunks?.total !== 0) {
    lines.push(...gapLines(measured, NAMED.brief));
    if (notMeasured.length > 0) lines.push(notMeasuredClause(measured, notMeasured));
  }
  return [...lines, ...serviceLines(measured, NAMED.brief, false)].map(oneLine);
}

/**
 * The gaps, and what else limits the reproduction: that there is none, that no check runs it, or
 * that it was corrected.
 */
export function evidenceWarnings(measured: work.Measurements): string[] {
  const { reproduction } = measured;
  const lines = reproductionLines(reproduction, NAMED.brief);
  // The first line is the result, unless there is no reproduction.
  const caveats = reproduction?.status === 'missing' ? lines : lines.slice(1);

  const correction = correctionLines(reproduction?.correction, NAMED.brief).join(' ');
  if (correction !== '') caveats.push(correction);
  return [...caveats, ...uncheckedLines(measured)].map(oneLine);
}

/**
 * The evidence as a Markdown list, followed by a failing reproduction's output and an objection.
 * Empty if there is nothing to say.
 */
export function evidenceMarkdown(evidence: Described): string {
  const { reproduction, reviewer } = evidence;
  const lines = evidenceLines(evidence, 'full').map((line) => `- ${escapeMarkdown(line)}`);

  const output = reproduction?.status === 'fails' ? reproduction.detail.trim() : '';
  if (output !== '') lines.push('', fenced(output, OUTPUT_CHARS_MAX));
  for (const { heading, text } of objectionSections(reviewer)) {
    lines.push('', `${escapeMarkdown(heading)}:`, '', fenced(text, SECTION_CHARS_MAX));
  }
  return lines.join('\n');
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

  const lines = [...caveats, ...objectionLines(measured.reviewer, NAMED.full)];
  if (reproduction?.correction !== undefined) {
    lines.push(correctionLines(reproduction.correction, NAMED.normal).join(' '));
  }
  if (hunks?.total !== 0) {
    lines.push(...gapLines(measured, NAMED.full));
    const unmeasured = notMeasured.map(({ what }) => what);
    if (unmeasured.includes('lines') && unmeasured.includes('hunks')) lines.push(COVERAGE_UNKNOWN);
  }
  return [...lines, ...serviceLines(measured, NAMED.full, false)];
}

/** Without `withApplied`, only what was left out. */
function serviceLines(
  { migrations, jobsNotRun = [] }: work.Measurements,
  named: number,
  withApplied: boolean,
): string[] {
  let shown = jobsNotRun;
  if (named < NAMED.full) {
    shown = jobsNotRun.slice(0, named + 1).map((job) => truncate(job, JOB_CHARS_MAX));
  }
  const jobs = shown.map((job) => `not checked: CI's job ${job}`);
  if (shown.length < jobsNotRun.length) {
    jobs.push(`not checked: more of CI's jobs, which skein review lists`);
  }

  if (migrations === undefined) return jobs;
  return [...migrationLines(migrations, named, withApplied), ...jobs];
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

  const lines: string[] = [];
  for (const step of applied) {
    const files = listed(step.paths, step.paths.length, named);
    if (withApplied) lines.push(`${files}: \`${step.check}\` passed on an empty ${step.database}`);

    const upgrade = `${files}: the upgrade of the base's database`;
    if (step.upgrade === 'failed') lines.push(`${upgrade} fails: ${step.why}`);
    else if (step.upgrade !== 'passed') lines.push(`${upgrade} is untested: ${step.why}`);
    else if (withApplied) lines.push(`${upgrade} passed`);
  }

  const rest = paths.filter((path) => !applied.some((step) => step.paths.includes(path)));
  if (rest.length > 0) {
    const names = listed(rest, rest.length, named);
    if (unobserved === undefined) lines.push(`nothing applied ${names}`);
    else if (unobserved) lines.push(`no check is known to apply ${names}: ${unobserved}`);
    else lines.push(`no check is known to apply ${names}`);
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
  const total = `${plural(changed + files, 'picture')} changed`;
  const byTests = "taken by the change's own tests";
  const imageFiles = plural(files, 'image file');

  const clauses: string[] = [];
  if (changed > 0 && files > 0) clauses.push(`${total}: ${changed} ${byTests} and ${imageFiles}`);
  else if (changed > 0) clauses.push(`${total}, ${byTests}`);
  else if (files > 0) clauses.push(`${total}: ${imageFiles}`);
  else if (unchanged > 0) clauses.push(`no picture changed, of ${unchanged} that the tests take`);
  if (leftOut > 0) clauses.push(`${plural(leftOut, 'picture')} not kept`);
  return clausesLine(clauses);
}

function withoutUnrequested(measured: work.Measurements): work.Measurements {
  const notMeasured = measured.notMeasured.filter(({ what, why }) => {
    if (why === NO_TESTS) return what === 'lines';
    return why !== NEEDS_FULL && why !== SWITCHED_OFF;
  });
  return { ...measured, notMeasured };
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
    const fail = failed === 1 ? 'fails' : 'fail';
    return [`reproduction: ${plural(failed, 'test')} ${fail} with the change${names}`];
  }

  const pass = total === 1 ? 'passes' : 'pass';
  const lines = [`reproduction: ${plural(total, 'test')} failed before and ${pass} now`];
  if (reason !== '') lines.push(`the reproduction is not part of the change: ${reason}`);
  if (notRunByChecks.length > 0) {
    const files = listed(notRunByChecks, notRunByChecks.length, named);
    lines.push(`no check reports the tests in ${files}: add them to one, or they protect nothing`);
  }
  return lines;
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
    const outcome = status === 'shown' ? 'shown by' : 'failing in';
    return `${outcome} ${plural(tests, 'test')}: ${text}`;
  });
}

function objectionLines(reviewer: work.ReviewerEvidence | undefined, named: number): string[] {
  if (reviewer === undefined) return [];
  const { failed, repaired, committed, leftOut } = reviewer;
  const lines: string[] = [];
  if (failed > 0) lines.push(`the reviewer's tests show ${describeObjections(reviewer, named)}`);
  if (repaired.length > 0) {
    const objections = describeObjections({ objections: repaired, failed: repaired.length }, named);
    lines.push(`repaired after the reviewer showed ${objections}`);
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
  const omitted = lines.length - shown.length;
  const more = omitted > 0 ? [`and ${plural(omitted, 'more line')}`] : [];
  const [first = 'nothing but whitespace', ...rest] = shown.filter((line) => line !== '');
  return [`its author corrected the reproduction after seeing it fail: ${first}`, ...rest, ...more];
}

function strengthLines(strength: work.TestStrength, detail: EvidenceDetail): string[] {
  if (strength.hunks?.total === 0) return [];
  const { notMeasured, otherChecks = [] } = strength;
  const counts = countClauses(strength);
  const gaps = gapLines(strength, NAMED[detail]);
  const scope: string[] = [];
  if (otherChecks.length > 0) {
    const names = listed(otherChecks, otherChecks.length, NAMED[detail]);
    scope.push(`${OWN_DIRECTORY}, which leaves out ${names}`);
  }

  if (detail === 'brief') {
    const clauses = [...counts];
    if (notMeasured.length > 0) clauses.push(notMeasuredClause(strength, notMeasured));
    const remedy = notMeasured.find(({ what, why }) => what === 'lines' && why !== NO_TESTS);
    if (counts.length === 0 && remedy !== undefined) clauses.push(remedy.why);
    if (gaps.length === 0) return clausesLine(clauses);
    return [...clausesLine(clauses), ...gaps, ...scope];
  }

  const lines = [...clausesLine(counts), ...gaps, ...scope];
  const unbuildable = trialKinds(strength)
    .filter((kind) => kind.unbuildable > 0)
    .map((kind) => plural(kind.unbuildable, kind.noun));
  if (unbuildable.length > 0) {
    lines.push(`not counted, because the code no longer built: ${joined(unbuildable)}`);
  }

  for (const reason of new Set(notMeasured.map(({ why }) => why))) {
    const entries = notMeasured.filter(({ why }) => why === reason);
    const clause = notMeasuredClause(strength, entries);
    lines.push(`${clause}: ${truncate(reason, REASON_CHARS_MAX, '...')}`);
  }
  return lines;
}

/** Only the faults that gave a result are counted. */
function countClauses(strength: work.TestStrength): string[] {
  const { lines } = strength;
  const clauses: string[] = [];
  if (lines !== undefined && lines.total > 0) {
    clauses.push(`${lines.ran} of ${plural(lines.total, 'changed line')} ran`);
  }

  const shares: string[] = [];
  let triedTotal = 0;
  for (const { noun, caught, survived } of trialKinds(strength)) {
    const tried = caught + survived;
    if (tried > 0) shares.push(`${caught} of ${plural(tried, noun)}`);
    triedTotal += tried;
  }
  const were = triedTotal === 1 ? 'was' : 'were';
  if (shares.length > 0) clauses.push(`${joined(shares)} ${were} caught`);
  return clauses;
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
    const shownLines = shown.reduce((sum, { from, to }) => sum + to - from + 1, 0);
    const rest = lines.total - lines.ran - shownLines;
    // A range may span blank lines and comments, so the remainder is only known to exist, not how
    // large it is.
    const more = notRun.length > shown.length || rest > 0 ? ' and more' : '';
    gaps.push(`no test runs ${shown.map(formatLineRange).join(', ')}${more}`);
  }

  const unnoticed = hunks?.survivors.filter(ran).map(formatLineRange) ?? [];
  if (hunks !== undefined && unnoticed.length > 0) {
    const ranges = listed(unnoticed, unnoticed.length + unlisted(hunks), named);
    gaps.push(`no test notices the change to ${ranges}`);
  }

  const survivors = (mutants?.survivors ?? [])
    .filter(({ path, line }) => ran({ path, from: line, to: line }))
    .map(({ path, line, change }) => `${change} at ${path}:${line}`);
  if (mutants !== undefined && survivors.length > 0) {
    const changes = listed(survivors, survivors.length + unlisted(mutants), named, '; ');
    gaps.push(`no test would notice if ${changes}`);
  }
  return gaps;
}

/** For example `line coverage and 4 more mutants not measured`. */
function notMeasuredClause(
  strength: work.TestStrength,
  entries: work.TestStrength['notMeasured'],
): string {
  const unmeasured = [...new Set(entries.map(({ what }) => what))];
  const isNothingMeasured = countClauses(strength).length === 0 && unmeasured.length === 3;
  if (isNothingMeasured) return NOT_MEASURED;

  const subjects = unmeasured.map((what) => {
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
    const all = attemptNumbers([...passes, ...fails]);
    const name = truncate(test, NAME_CHARS_MAX, '...');
    const noun = passes.length === 1 ? 'attempt' : 'attempts';
    return `attempts ${all} differ on: ${name} (passed by ${noun} ${attemptNumbers(passes)})`;
  });
  if (omitted > 0) lines.push(`the attempts differ on ${plural(omitted, 'more test')}`);
  return lines;
}

type TrialKind = work.Trials<unknown> & { readonly noun: string };

function trialKinds({ hunks, mutants }: work.TestStrength): TrialKind[] {
  const kinds: TrialKind[] = [];
  if (hunks !== undefined) kinds.push({ ...hunks, noun: 'reverted hunk' });
  if (mutants !== undefined) kinds.push({ ...mutants, noun: 'mutant' });
  return kinds;
}

/** One line with all the clauses, or no line if there are none. */
function clausesLine(clauses: readonly string[]): string[] {
  return clauses.length === 0 ? [] : [clauses.join('; ')];
}

function unlisted({ survived, survivors }: work.Trials<unknown>): number {
  return survived - survivors.length;
}

function listed(items: readonly string[], total: number, named: number, separator = ', '): string {
  const shown = items
    .slice(0, named)
    .map((item) => truncate(item, NAME_CHARS_MAX + REASON_CHARS_MAX, '...'));
  const more = total > shown.length ? ` and ${total - shown.length} more` : '';
  return shown.join(separator) + more;
}

function attemptNumbers(numbers: readonly number[]): string {
  return joined(numbers.toSorted((a, b) => a - b).map(String));
}

function joined(items: readonly string[]): string {
  return items.length < 2 ? items.join('') : `${items.slice(0, -1).join(', ')} and ${items.at(-1)}`;
}

/**
 * Builds the message of a task's commit: the task's title and text, followed by `Skein-*` trailers
 * that let crash recovery, people and tools identify the commit.
 */
import type { work } from '../../contracts/index.ts';
import { completionText, requirementsLeftText } from '../../contracts/completion.ts';
import type { Completion } from '../../verdict/core/completion.ts';
import { conventionalTitle, isTypePrefix } from './conventional-subject.ts';
import { fitTrailer, LINE_MAX, shortened, wrapLines } from './message-lines.ts';

const SUBJECT_MAX = 72; // the length that git's tools show without truncation
const TITLE_MIN = 40; // what a title keeps, however much else a template puts into the subject
const BODY_MAX = 4000;

export const IDENTITY_TRAILER = 'Skein-Identity';
/** Names the tree of a rebased commit whose label still holds. */
export const RECHECKED_TRAILER = 'Skein-Rechecked';

const PLACEHOLDERS = ['title', 'text', 'id', 'run', 'agent'] as const;

export interface CommitFacts {
  readonly run: Pick<work.RunSpec, 'run' | 'commitMessage' | 'conventionalCommits'>;
  readonly task: Pick<work.TaskSpec, 'id' | 'title' | 'text' | 'isFollowUp' | 'identity'>;
  readonly attempt: Pick<
    work.AttemptRecord,
    'fence' | 'agent' | 'approval' | 'editedBy' | 'automatic'
  >;
  readonly merge?: work.MergeRequest | undefined;
}

type BodyFacts = Omit<CommitFacts, 'attempt'> & {
  readonly attempt: Pick<work.AttemptRecord, 'agent' | 'editedBy'>;
};
type Values = Readonly<Record<string, string>>;
type CheckStatus = Pick<work.VerdictSummary, 'check' | 'status'>;

/**
 * The check results of a commit. They are known only after the commit was created, so a copy of it
 * lands, with the results in its message. The fields of `Completion` are the evidence that the task
 * is done, such as the tests that fail without the change (`verifiedBy`).
 */
export interface CommitVerdict extends Completion {
  readonly verdicts: readonly CheckStatus[];
  /**
   * Queued commits can be checked together, by checking only the last one. This is the number of
   * later commits that the checked tree includes. 0 means that this commit's own tree was checked.
   */
  readonly later: number;
  /** The review reasons that `allow:` or a person's approval covered. */
  readonly accepted: readonly work.ReviewReason[];
}

export function commitMessage(facts: CommitFacts, verdict?: CommitVerdict): string {
  const { run, task, attempt, merge } = facts;
  const trailers = [
    `Skein-Run: ${run.run}`,
    `Skein-Task: ${oneLine(task.id)} ${attempt.fence}`,
    `Skein-Agent: ${oneLine(attempt.agent)}`,
  ];
  if (attempt.editedBy !== undefined) {
    trailers.push(`Skein-Edited-By: ${oneLine(attempt.editedBy)}`);
  }
  if (merge !== undefined) {
    const note = attempt.automatic === true ? ' (no agent ran)' : '';
    trailers.push(`Skein-Merge: ${merge.commit}${note}`);
  }
  if (verdict !== undefined) trailers.push(...verdictTrailers(verdict, attempt.approval?.by));

  const identity = task.identity === undefined ? '' : `${IDENTITY_TRAILER}: ${task.identity}\n`;
  return `${wrapBody(commitBody(facts))}\n\n${trailers.map(fitTrailer).join('\n')}\n${identity}`;
}

/** Returns the part of the message above the trailers, before its lines are wrapped. */
export function commitBody({ run, task, attempt, merge }: BodyFacts): string {
  const isFollowUp = task.isFollowUp === true && merge === undefined;
  const written = task.text.trim();
  const omitsText = merge !== undefined || isFollowUp || written === task.title.trim();
  const text = omitsText ? '' : shortened(written, BODY_MAX);
  const values = { text, id: oneLine(task.id), run: run.run, agent: oneLine(attempt.agent) };
  const template = run.commitMessage?.trim() ?? '{title}\n\n{text}';

  // A suffix leaves intact the prefixes that commit hooks look for, such as `fix:` or a ticket's
  // key.
  const followUp = attempt.editedBy === undefined ? ' (address feedback)' : ' (manual edit)';
  const suffix = isFollowUp ? followUp : '';
  const plain = oneLine(task.title);
  let title = plain;
  if (run.conventionalCommits === true) {
    title = conventionalTitle(plain, subjectPrefix(template, values));
  }

  const room =
    run.commitMessage === undefined || isFollowUp ? SUBJECT_MAX : titleRoom(template, values);
  const body = fill(template, {
    ...values,
    title: shortened(title, room - suffix.length) + suffix,
  }).trim();
  return sanitizeBody(body === '' ? plain : body);
}

/** Wraps the lines below the subject. */
export function wrapBody(body: string): string {
  const [subject, ...lines] = body.split('\n');
  if (lines.length === 0) return body;
  // Wrapping may put `Skein-` at the start of a line, and defusing that takes one more column.
  return `${subject}\n${defuseTrailers(wrapLines(lines.join('\n'), LINE_MAX - 1))}`;
}

/**
 * Replaces what stands above the trailers of a task's commit. `template` is like `commit-message`.
 * Long trailers are shortened too, because they may be what a hook objects to.
 */
export function reworded(
  message: string,
  template: string,
  { run, task, merge }: Omit<BodyFacts, 'attempt'>,
): string {
  const trailers = message.slice(message.lastIndexOf('\nSkein-Run: ') + 1);
  const agent = /^Skein-Agent: (.*)$/m.exec(trailers)?.[1] ?? '';
  const editedBy = /^Skein-Edited-By: (.*)$/m.exec(trailers)?.[1];

  const isConventional =
    run.conventionalCommits === true || isTypePrefix(subjectPrefix(template.trim(), {}));
  const body = commitBody({
    run: {
      run: run.run,
      commitMessage: template,
      ...(isConventional && { conventionalCommits: true }),
    },
    task,
    attempt: editedBy === undefined ? { agent } : { agent, editedBy },
    merge,
  });
  return `${wrapBody(body)}\n\n${trailers.split('\n').map(fitTrailer).join('\n')}`;
}

/**
 * Formats the value of the `Skein-Verdict` trailer, such as
 * `red (lint), green (npm test) when it landed`. `later` is `CommitVerdict.later`.
 */
export function verdictText(verdicts: readonly CheckStatus[], later = 0): string {
  if (verdicts.length === 0) return 'no checks';
  const parts = (['red', 'timed-out', 'unavailable', 'green'] as const).flatMap((status) => {
    const names = verdicts
      .filter((verdict) => verdict.status === status)
      .map(({ check }) => oneLine(check));
    return names.length === 0 ? [] : [`${status} (${formatList(names, 20)})`];
  });

  if (later === 0) return `${parts.join(', ')} when it landed`;
  const commits = later === 1 ? 'commit' : `${later} commits`;
  return `not checked on its own; ${parts.join(', ')} together with the next ${commits}`;
}

/** Returns what is wrong with a `commit-message` template, or null if it is valid. */
export function templateProblem(template: string): string | null {
  const unknown = [...template.matchAll(/\{(\w+)\}/g)].find(
    ([, name]) => !PLACEHOLDERS.some((known) => known === name),
  );
  if (unknown === undefined) return null;
  return `${unknown[0]} is not one of ${PLACEHOLDERS.map((name) => `{${name}}`).join(', ')}`;
}

/**
 * Keeps text from users and agents from forging a trailer. A line that starts with `Skein-`,
 * directly or indented as in a squash, gets one more space. An identity counts at any indentation,
 * and a hosting service may rewrap lines, so its key is altered.
 */
export function defuseTrailers(text: string): string {
  return text.replace(/(skein)-(identity:)/gi, '$1 $2').replace(/^((?: {4})?skein-)/gim, ' $1');
}

export function completionTrailer(completion: string): string {
  return fitTrailer(`Skein-Completion: ${oneLine(completion)}`);
}

export function verdictTrailer(verdicts: readonly CheckStatus[], later: number): string {
  return fitTrailer(`Skein-Verdict: ${verdictText(verdicts, later)}`);
}

function fill(template: string, values: Values): string {
  return template.replaceAll(/\{(\w+)\}/g, (whole, name: string) =>
    Object.hasOwn(values, name) ? values[name]! : whole,
  );
}

/** What the template puts before the title. */
function subjectPrefix(template: string, values: Values): string {
  const [prefix = ''] = template.split('{title}', 1);
  return fill(prefix, values);
}

/**
 * The length that the template's subject leaves for the title. Further down, a title is wrapped
 * instead.
 */
function titleRoom(template: string, values: Values): number {
  const [subject = ''] = template.split('\n', 1);
  if (!subject.includes('{title}')) return Infinity;
  return Math.max(TITLE_MIN, LINE_MAX - fill(subject, { ...values, title: '' }).length);
}

function verdictTrailers(
  { verdicts, later, verifiedBy, newTests, evidence, accepted }: CommitVerdict,
  approver: string | undefined,
): string[] {
  const trailers = [
    verdictTrailer(verdicts, later),
    completionTrailer(completionText(verdicts, verifiedBy, newTests, evidence)),
  ];
  const left = requirementsLeftText(evidence);
  if (left !== '') trailers.push(`Skein-Requirements: ${left}`);

  const kinds = [...new Set(accepted.map(({ kind }) => kind))].join(', ');
  const review = approver === undefined ? 'allowed in advance' : `approved by ${oneLine(approver)}`;
  if (kinds !== '') trailers.push(`Skein-Review: ${review} (${kinds})`);
  else if (approver !== undefined) trailers.push(`Skein-Review: ${review}`);
  return trailers;
}

function formatList(names: readonly string[], max: number): string {
  if (names.length <= max) return names.join(', ');
  return `${names.slice(0, max).join(', ')} and ${names.length - max} more`;
}

function oneLine(text: string): string {
  return defuseTrailers(printable(text, false)).replace(/ +/g, ' ').trim();
}

function sanitizeBody(text: string): string {
  return defuseTrailers(printable(text.replaceAll('\r\n', '\n'), true));
}

/** Replaces control characters with spaces. Line feeds are kept if `keepLineFeeds` is true. */
function printable(text: string, keepLineFeeds: boolean): string {
  let out = '';
  for (const char of text) {
    const code = char.charCodeAt(0);
    const isControl = code < 32 || code === 127;
    const isKept = keepLineFeeds && char === '\n';
    out += isControl && !isKept ? ' ' : char;
  }
  return out;
}

/**
 * Builds the message of a landed commit: the task's title and text, followed by `Skein-*` trailers that let crash recovery,
 * people and tools identify the commit.
 */
import type { work } from '../../../../core/contracts/index.ts';
import { completionText, requirementsLeftText } from '../../../../core/protocol/runs/completion.ts';
import type { Completion } from '../../verdict/core/completion.ts';

const SUBJECT_MAX = 72; // the length that git's tools show without truncation
const BODY_MAX = 4000;

export const IDENTITY_TRAILER = 'Skein-Identity';
/** Names the tree of a rebased commit whose label still holds. */
export const RECHECKED_TRAILER = 'Skein-Rechecked';

const PLACEHOLDERS = ['title', 'text', 'id', 'run', 'agent'] as const;

export interface CommitFacts {
  readonly run: Pick<work.RunSpec, 'run' | 'commitMessage'>;
  readonly task: work.TaskSpec;
  readonly attempt: Pick<work.AttemptRecord, 'fence' | 'agent' | 'approval' | 'editedBy' | 'automatic'>;
  readonly merge?: work.MergeRequest | undefined;
}

/**
 * The check results of a commit. They are known only after the commit was created, so a copy of it lands, with the results in its
 * message. The fields of `Completion` are the evidence that the task is done, such as the tests that fail without the change
 * (`verifiedBy`).
 */
export interface CommitVerdict extends Completion {
  readonly verdicts: readonly work.VerdictSummary[];
  /**
   * Queued commits can be checked together, by checking only the last one. This is the number of later commits that the checked
   * tree includes. 0 means that this commit's own tree was checked.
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
    ...(attempt.editedBy === undefined ? [] : [`Skein-Edited-By: ${oneLine(attempt.editedBy)}`]),
    ...(merge === undefined ? [] : [`Skein-Merge: ${merge.commit}${attempt.automatic === true ? ' (no agent ran)' : ''}`]),
    ...(verdict === undefined ? [] : verdictTrailers(verdict, attempt.approval?.by)),
  ];
  const identity = task.identity === undefined ? '' : `${IDENTITY_TRAILER}: ${task.identity}\n`;
  return `${commitBody(facts)}\n\n${trailers.join('\n')}\n${identity}`;
}

/** Returns the part of the message above the trailers. */
export function commitBody({
  run,
  task,
  attempt,
  merge,
}: Omit<CommitFacts, 'attempt'> & { readonly attempt: Pick<work.AttemptRecord, 'agent' | 'editedBy'> }): string {
  const isFollowUp = task.isFollowUp === true && merge === undefined;
  // A suffix leaves intact the prefixes that commit hooks look for, such as `fix:` or a ticket's key.
  const suffix = attempt.editedBy === undefined ? ' (address feedback)' : ' (manual edit)';
  const title = isFollowUp ? shortened(oneLine(task.title), SUBJECT_MAX - suffix.length) + suffix : oneLine(task.title);
  const written = task.text.trim();
  const text = merge !== undefined || isFollowUp || written === task.title.trim() ? '' : shortened(written, BODY_MAX);
  const values: Readonly<Record<string, string>> = {
    title,
    text,
    id: oneLine(task.id),
    run: run.run,
    agent: oneLine(attempt.agent),
  };
  const body =
    run.commitMessage === undefined
      ? `${shortened(title, SUBJECT_MAX)}\n\n${text}`
      : run.commitMessage.replaceAll(/\{(\w+)\}/g, (whole, name: string) =>
          Object.hasOwn(values, name) ? values[name]! : whole,
        );
  return sanitizeBody(body.trim() === '' ? title : body.trim());
}

/**
 * Formats the value of the `Skein-Verdict` trailer, such as `red (lint), green (npm test) when it landed`. `later` is
 * `CommitVerdict.later`.
 */
export function verdictText(verdicts: readonly work.VerdictSummary[], later = 0): string {
  if (verdicts.length === 0) return 'no checks';
  const parts = (['red', 'timed-out', 'unavailable', 'green'] as const).flatMap((status) => {
    const names = verdicts.filter((verdict) => verdict.status === status).map(({ check }) => oneLine(check));
    return names.length === 0 ? [] : [`${status} (${formatList(names, 20)})`];
  });
  if (later === 0) return `${parts.join(', ')} when it landed`;
  return `not checked on its own; ${parts.join(', ')} together with the next ${later === 1 ? 'commit' : `${later} commits`}`;
}

/** Returns what is wrong with a `commit-message` template, or null if it is valid. */
export function templateProblem(template: string): string | null {
  const unknown = [...template.matchAll(/\{(\w+)\}/g)].find(([, name]) => !PLACEHOLDERS.some((known) => known === name));
  return unknown === undefined ? null : `${unknown[0]} is not one of ${PLACEHOLDERS.map((name) => `{${name}}`).join(', ')}`;
}

/**
 * Keeps text from users and agents from forging a trailer. A line that starts with `Skein-`, directly or indented as in a squash,
 * gets one more space. An identity counts at any indentation, and a hosting service may rewrap lines, so its key is altered.
 */
export function defuseTrailers(text: string): string {
  return text.replace(/(skein)-(identity:)/gi, '$1 $2').replace(/^((?: {4})?skein-)/gim, ' $1');
}

export function completionTrailer(completion: string): string {
  return `Skein-Completion: ${oneLine(completion)}`;
}

function verdictTrailers(
  { verdicts, later, verifiedBy, newTests, evidence, accepted }: CommitVerdict,
  approver: string | undefined,
): string[] {
  const kinds = [...new Set(accepted.map(({ kind }) => kind))].join(', ');
  const review = approver === undefined ? 'allowed in advance' : `approved by ${oneLine(approver)}`;
  const left = requirementsLeftText(evidence);
  return [
    `Skein-Verdict: ${verdictText(verdicts, later)}`,
    completionTrailer(completionText(verdicts, verifiedBy, newTests, evidence)),
    ...(left === '' ? [] : [`Skein-Requirements: ${left}`]),
    ...(approver === undefined && kinds === '' ? [] : [`Skein-Review: ${review}${kinds === '' ? '' : ` (${kinds})`}`]),
  ];
}

function formatList(names: readonly string[], max: number): string {
  return names.length <= max ? names.join(', ') : `${names.slice(0, max).join(', ')} and ${names.length - max} more`;
}

function shortened(text: string, max: number): string {
  return text.length <= max
    ? text
    : `${text
        .slice(0, max - 3)
        .replace(/[\uD800-\uDBFF]$/, '')
        .trimEnd()}...`;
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
    const code = char.codePointAt(0)!;
    out += (code < 32 && !(keepLineFeeds && code === 10)) || code === 127 ? ' ' : char;
  }
  return out;
}

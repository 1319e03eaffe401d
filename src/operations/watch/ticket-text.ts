/**
 * What `skein watch` writes on tickets and pull requests. Named people are the accounts that may
 * steer work.
 */
import { truncate } from '../../core/kernel/truncate.ts';
import { labelText } from '../../features/runs/contracts/completion.ts';
import { sha256Hex } from '../../core/kernel/index.ts';
import { escapeMarkdown, evidenceMarkdown } from '../../features/runs/verdict/evidence-display.ts';
import { mentionName } from './commands.ts';
import type { Observation, Withheld } from './observation.ts';
import { lastReply, type Round, type TicketState } from './ticket-state.ts';

export type Status =
  | {
      readonly state:
        | 'working'
        | 'needs-description'
        | 'needs-input'
        | 'held'
        | 'merged'
        | 'stopped';
    }
  | ({ readonly state: 'ignored' } & NonNullable<Observation['activation']>)
  | { readonly state: 'blocked'; readonly blockers: readonly string[] }
  | {
      readonly state: 'in-review';
      readonly obstacle: string;
      readonly refusal?: string;
      readonly remedy?: string;
    }
  | { readonly state: 'not-done'; readonly limitUsd: number }
  | { readonly state: 'declined'; readonly reopenedBy: string | null }
  | { readonly state: 'paused'; readonly rounds: number }
  | { readonly state: 'failed' | 'unusable'; readonly error: string; readonly isInSettings?: true };

export interface StatusText {
  /** One line of plain text. */
  readonly summary: string;
  /** The agent's message or an error. */
  readonly detail: string;
  /** Markdown: what a person has to do. Empty if nothing. */
  readonly next: string;
}

export const RETRY = 'comment `/skein retry`';
const INSTRUCT = 'a comment that starts with `/skein`';
const ITEMS_LISTED = 5;
const ITEM_CHARS_MAX = 100;

/** Describes a ticket's status for people. `verdict` is the coding agent's latest report. */
export function statusText(status: Status, state: TicketState, branch: string): StatusText {
  const { verdict, pull, round } = state;
  const text = (summary: string, detail = '', next = ''): StatusText => ({ summary, detail, next });
  const comment = pull === null ? 'a comment' : INSTRUCT;
  switch (status.state) {
    case 'ignored':
      return text(
        `ignored: it was ${status.how} by ${status.by || 'an unknown account'}, who is not a named person`,
        `To continue, a named person removes the label and adds it again.${status.by === '' && status.how === 'labelled' ? ' They can comment /skein retry instead.' : ''}`,
      );
    case 'blocked':
      return text(`blocked by ${status.blockers.join(', ')}`);
    case 'needs-description':
      return text(
        'not started: someone who is not a named person wrote this ticket, or may have edited it',
        '',
        'Describe the work in a comment. The agent sees only what named people write.',
      );
    case 'working': {
      const { progress, cause } = round ?? {};
      const advice = progress !== undefined && 'detail' in progress ? (progress.detail ?? '') : '';
      return text(
        progressText(progress),
        paragraphs(cause === undefined ? '' : `started by ${cause}`, advice),
      );
    }
    case 'needs-input':
      return text('the agent waits for a reply', lastReply(state)!.text, 'Answer in a comment.');
    case 'held': {
      const { message, evidence, heldDiff, heldChange, run } = verdict!;
      const omitted = heldDiff?.omittedFiles ?? 0;
      return text(
        'the change is held for review, and was not pushed',
        message,
        paragraphs(
          evidence === undefined ? '' : evidenceMarkdown(evidence),
          fenced(heldDiff?.text ?? '', 'diff'),
          omitted === 0
            ? ''
            : `**This diff is incomplete.** Files that are too large for a comment: ${omitted}.`,
          `\`skein review ${run}\` shows it too. Comment ${approveCommand(heldChange!)} or \`/skein reject\`, or say what to change in ${comment}.`,
        ),
      );
    }
    case 'not-done':
      return verdict!.isOverBudget === true
        ? text(
            'the ticket has reached its cost limit',
            verdict!.message,
            `To raise the limit and continue, comment \`/skein budget ${Math.ceil(Math.max(status.limitUsd, 0.5) * 2)}\`.`,
          )
        : text(
            'the agent did not finish',
            verdict!.message,
            `Say how to continue in ${comment}, or ${RETRY}.${pull === null ? '' : ' To keep the pull request as it is, comment `/skein reject`.'}`,
          );
    case 'in-review': {
      const { obstacle, refusal, remedy = '' } = status;
      if (pull === null) return text(`ready on the branch ${branch}`);
      if (refusal !== undefined) {
        return text('in review; the forge refuses to merge it', refusal, remedy);
      }
      return text(
        obstacle === '' ? 'in review' : `in review; the merge waits for ${obstacle}`,
        '',
        remedy,
      );
    }
    case 'paused':
      return text(
        `paused after ${status.rounds} rounds of feedback`,
        '',
        `To give the agent the rest, ${RETRY}.`,
      );
    case 'failed':
      return text('failed', status.error, `Fix the cause, then ${RETRY}.`);
    case 'unusable':
      if (status.isInSettings) {
        return text('paused until skein.yaml on the base branch is corrected', status.error);
      }
      return state.task === null
        ? text('not started', status.error, 'Change the ticket, and it starts.')
        : text('paused', status.error, 'Change the ticket, and it continues.');
    case 'declined':
      return status.reopenedBy === null
        ? text(
            'the pull request was closed without a merge',
            '',
            'Reopen it to continue, or close this ticket.',
          )
        : text(
            `the pull request was reopened by ${status.reopenedBy || 'an unknown account'}, who is not a named person`,
            '',
            'To continue, a named person closes it and reopens it.',
          );
    case 'merged':
      return text('merged');
    case 'stopped':
      return text('stopped, because the ticket was closed or lost its label');
  }
}

function progressText(progress: Round['progress']): string {
  switch (progress?.is) {
    case 'queued':
      return 'waiting for a free agent';
    case 'budget':
      return 'waiting for the daily budget, which is spent or reserved by other tickets';
    case 'provider':
      return `waiting for the provider of ${progress.agent}, which ${progress.cause}`;
    case 'usage-limit':
      return `waiting for the usage limit of ${progress.agent}, which resets at ${new Date(progress.until).toISOString().slice(0, 16).replace('T', ' ')} UTC`;
    default:
      return 'in progress';
  }
}

/**
 * The status comment, which is edited in place. Edits send no notifications, so when a person has
 * to act, `requestComment` is posted as a separate comment.
 */
export function statusComment(
  { summary, detail, next }: StatusText,
  { pull, verdict, roundsWithoutCommit = 0 }: TicketState,
): string {
  const facts = [
    ...(pull === null ? [] : [`Pull request: ${pull.url}`]),
    ...(verdict?.confirmed === true
      ? [`Evidence: ${labelText(verdict.completion, verdict.evidence)}`]
      : []),
    ...(verdict === null
      ? []
      : [`Cost so far: ${verdict.costUsd.toFixed(2)} USD, as far as the agent reports it`]),
    ...(roundsWithoutCommit === 0 ? [] : [`Rounds without a new commit: ${roundsWithoutCommit}`]),
  ];
  return paragraphs(
    skeinSays(`${escapeMarkdown(summary)}.`),
    next === '' ? fenced(detail) : '',
    ...facts,
  );
}

/**
 * The number of rounds without a new commit that a status comment shows. Only its last line is
 * read, which no agent writes.
 */
export function parseRoundsWithoutCommit(comment: string): number {
  return Number(/\nRounds without a new commit: (\d{1,9})$/.exec(comment.trimEnd())?.[1] ?? 0);
}

export function requestComment({ summary, detail, next }: StatusText): string {
  return paragraphs(skeinSays(`${escapeMarkdown(summary)}.`), fenced(detail), next);
}

/**
 * The agent's answer. In the thread with the number `label`, it is the part that the agent has
 * marked with that number.
 */
export function answerComment(
  { text, commit }: NonNullable<TicketState['answer']>,
  label: number | undefined,
): string {
  const parts = text.split(/^(?=[ \t*-]{0,8}\[\d+\])/m);
  const own = parts.filter((part) => /^[ \t*-]*\[(\d+)\]/.exec(part)?.[1] === String(label));
  const answer =
    own.length === 0 ? text : own.map((part) => part.replace(/^[^\]]*\][*:]*/, '')).join('');
  return paragraphs(
    skeinSays(commit === null ? 'the agent changed nothing.' : `changed in ${commit}.`),
    fenced(answer),
  );
}

export function helpText(unknown: string | undefined, account: string): string {
  const mention =
    account === '' ? '' : `, as does a comment that mentions ${code(mentionName(account))}`;
  return [
    `${unknown === undefined ? 'these' : `${code(unknown)} is not a command, and was not given to the agent. These`} are the commands:\n`,
    `- \`/skein WHAT TO DO\` gives the agent an instruction of two words or more${mention}.`,
    '- `/skein retry` tries again after a failure or a pause.',
    '- `/skein approve COMMIT` accepts a held change, and `/skein reject` discards it.',
    '- `/skein budget USD` sets the cost limit of this ticket.',
    '- `/skein status` shows what the ticket waits for.',
  ].join('\n');
}

export function approveCommand(change: string): string {
  return `\`/skein approve ${change.slice(0, 12)}\``;
}

export function refusalComment(by: string, chars: number, charsMax: number): string {
  return skeinSays(
    `a message of ${code(by)} was not given to the agent. It has ${chars} characters, and the limit is ${charsMax}. Send it in several comments.`,
  );
}

export function recoveryComment(until: number): string {
  const time = new Date(until).toISOString().slice(0, 19).replace('T', ' ');
  return skeinSays(
    `the branch has work of ${time} UTC that my stored state lacks, as after a restore from a backup. I continue from the branch. Comments up to that time and edits of the ticket are not given to the agent again. If one of them is still open, repeat it in ${INSTRUCT}.`,
  );
}

export function withheldComment({ by, at }: Withheld): string {
  const what =
    at === null
      ? 'the current title and description were'
      : `the comment of ${code(by)} from ${new Date(at).toUTCString()} was`;
  return skeinSays(
    `${what} not given to the agent, because someone who is not a named person may have edited the text. Write what the agent should know in a new comment, and do not edit it.`,
  );
}

export function skeinSays(markdown: string): string {
  return `**Skein:** ${markdown}`;
}

/** The key by which a comment is posted only once. */
export function commentKey(kind: string, identity: unknown): string {
  return `${kind}-${sha256Hex(JSON.stringify(identity)).slice(0, 12)}`;
}

/** Joins the first few distinct items, and counts the rest. */
export function listed(items: readonly string[]): string {
  const distinct = [...new Set(items)];
  const shown = distinct.slice(0, ITEMS_LISTED).map(shortLine).join(', ');
  return distinct.length <= ITEMS_LISTED
    ? shown
    : `${shown} and ${distinct.length - ITEMS_LISTED} more`;
}

export function code(text: string): string {
  return `\`${text.replaceAll('`', "'").replaceAll(/\s+/g, ' ').slice(0, 300).toWellFormed()}\``;
}

/** Wraps text in a code block, where it cannot form markup, mention a user or close a ticket. */
export function fenced(text: string, language = 'text'): string {
  const longest = (text.match(/`+/g) ?? []).reduce((most, { length }) => Math.max(most, length), 2);
  return text.trim() === ''
    ? ''
    : `${'`'.repeat(longest + 1)}${language}\n${text.trim()}\n${'`'.repeat(longest + 1)}`;
}

export function paragraphs(...parts: readonly string[]): string {
  return parts.filter((part) => part !== '').join('\n\n');
}

function shortLine(text: string): string {
  const line = text.replaceAll(/\s+/g, ' ');
  return truncate(line, ITEM_CHARS_MAX, '...');
}

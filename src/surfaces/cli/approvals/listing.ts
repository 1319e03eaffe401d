/** Renders the fleet messages that wait for approval, for `skein review`. */
import { plural } from '../../../core/kernel/plural.ts';
import { approvalReason } from '../../../core/structures/plain-names.ts';
import { rejectionLines } from '../../../core/structures/rejection-history.ts';
import { describeToolCall } from '../../../core/structures/data-summary.ts';
import { spellOut } from '../../../core/structures/invisible-text.ts';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { isApprovalId } from '../../../operations/approvals.ts';
import type { Target } from '../../../operations/index.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { Review } from '../../shared/review.ts';
import { clean, type Style } from '../../shared/terminal.ts';

const PREVIEW_CHARS_MAX = 2000; // a message that is named on the command line is shown in full

/**
 * Selects the deployment to review. Messages can be in a cluster, but the held changes of a run are
 * always in a state directory.
 */
export function reviewTarget({ words }: Parsed): Target {
  return { reach: words.every(isApprovalId) ? 'fleet' : 'directory', subject: words[0] ?? null };
}

/**
 * The flags that the suggested commands need to find the same state directory. No URL is repeated,
 * as it may hold a password.
 */
export function locationArguments(flags: Parsed): readonly string[] {
  const given = ['home', 'fleet'].flatMap((name) =>
    flags.text(name) === null ? [] : [`--${name}`, flags.text(name)!],
  );
  return (flags.on('local') ? [...given, '--local'] : given).map(shellWord);
}

type Messages = NonNullable<Review['messages']>;

export function messageLines(
  { approvals, unreadable }: Messages,
  flags: Parsed,
  style: Style,
): string[] {
  return [
    approvals.length === 0
      ? 'no message waits for approval'
      : `${plural(approvals.length, 'message')} to review`,
    ...unreadable.map((problem) => style.paint('alarm', clean(problem))),
    ...approvals.flatMap((request) => [
      '',
      ...requestLines(request, flags, style),
      `  ${request.approve}`,
      `  ${request.reject}`,
    ]),
  ];
}

/** What a person needs in order to decide: the message's id, purpose, reason and data. */
export function requestLines(
  request: Messages['approvals'][number],
  flags: Parsed,
  style?: Style,
): string[] {
  const { id, summary, reason, data, requestedAt } = request;
  const call = describeToolCall(request);
  // The further lines of a text are marked, so that they cannot pass for other arguments.
  const fields = call?.fields.map(
    ([name, value]) => `${name}: ${value.replaceAll('\n', '\n  | ')}`,
  );
  const text =
    fields === undefined ? JSON.stringify(data, null, 2) : fields.join('\n') || 'no arguments';
  const isTruncated = flags.words.length === 0 && text.length > PREVIEW_CHARS_MAX;
  const showAll = ['skein review', id, ...locationArguments(flags)].join(' ');
  const history = (request.rejections ?? []).flatMap((rejection) =>
    rejectionLines(rejection, (time) => time).map(spellOut),
  );
  return [
    `${style?.paint('strong', id) ?? id}  ${style?.paint('dim', requestedAt) ?? requestedAt}`,
    `  ${spellOut(call?.title ?? summary)}`,
    `  ${clean(approvalReason(reason))}`,
    ...history.map((line) => `  ${style?.paint('alarm', line) ?? line}`),
    ...(isTruncated ? text.slice(0, PREVIEW_CHARS_MAX) : text)
      .split('\n')
      .map((line) => `    ${spellOut(line)}`),
    ...(isTruncated ? [`  ${text.length - PREVIEW_CHARS_MAX} more characters: ${showAll}`] : []),
  ];
}

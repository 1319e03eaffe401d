/**
 * Keeps what staff write, and their names, from end users and models. The reason that a rejected
 * message fails with never has either, so a handler may pass it on. Only records for staff have
 * them: the dead letter, the ledger and the refusals of a halt.
 */
import { isPlainObject } from '../../../../core/kernel/index.ts';
import { parseJson } from '../../../../core/kernel/parse-json.ts';
import type { ApprovalDecision } from './approval-decision.ts';

/**
 * The start of the name under which an end user decides, with a user token or in a chat. Neither
 * ever satisfies a policy.
 */
export const USER_TOKEN_PERSON = 'user-token:';
export const CHAT_USER_PERSON = 'chat-user:';

const BY_STAFF = 'rejected by a reviewer';
const TOLD_REJECTION = new RegExp(`${BY_STAFF}: ".*"`, 's');

/**
 * The first alternative is from `withRejecter`. The others are the refusals of a halted host, and
 * of a frozen one.
 */
const STAFF_SENTENCE = new RegExp(
  [
    String.raw`rejected by (?<by>(?:(?!rejected by ).){0,255}?) \(operator:local/[\da-f]{8}\)`,
    String.raw`\((?<halt>halt/\d+) by `,
    String.raw`(?<stop>halt/\d+) \([^)]{1,300}\) by `,
    String.raw` is frozen by .{1,1024}?: no new work starts \(`,
  ].join('|'),
  's',
);

export function isEndUser(by: string): boolean {
  return by.startsWith(USER_TOKEN_PERSON) || by.startsWith(CHAT_USER_PERSON);
}

/**
 * The reason that handlers and senders get. It has a comment only if the user wrote it, or is meant
 * to read it.
 */
export function describeRejection({ by, comment, tellUser }: ApprovalDecision): string {
  if (isEndUser(by)) {
    return comment === '' ? 'rejected by the user' : `rejected by the user: ${comment}`;
  }
  return tellUser === true && comment !== '' ? `${BY_STAFF}: "${comment}"` : BY_STAFF;
}

/**
 * For a dead letter: adds who has rejected, and their comment, to a text that has the reason from
 * `describeRejection`.
 */
export function withRejecter(
  text: string,
  { by, comment }: Pick<ApprovalDecision, 'by' | 'comment'>,
): string {
  const sentence = comment === '' ? `rejected by ${by}` : `rejected by ${by}: ${comment}`;
  return text.replace(`${BY_STAFF}: "${comment}"`, BY_STAFF).replace(BY_STAFF, () => sentence);
}

/** The rejection in a text, if staff have chosen to tell the user their comment. */
export function findToldRejection(text: string): string | undefined {
  return TOLD_REJECTION.exec(withoutStaffText(text))?.[0];
}

/**
 * Removes staff's names and comments from every string in a stored record. A comment has no marked
 * end, so its string ends there. A value without any is returned as it is.
 */
export function withoutStaffText<T>(value: T): T {
  if (typeof value === 'string') return filterString(value) as T;
  if (!Array.isArray(value) && !isPlainObject(value)) return value;

  const before: [string, unknown][] = Object.entries(value);
  const after = before.map(([key, child]) => [key, withoutStaffText(child)] as const);
  if (after.every(([, child], i) => Object.is(child, before[i]?.[1]))) return value;
  return (Array.isArray(value) ? after.map(([, child]) => child) : Object.fromEntries(after)) as T;
}

function filterString(text: string): string {
  const match = STAFF_SENTENCE.exec(text);
  if (match === null) return text;
  // Step results, chunks and the outputs of tools may be JSON text, which has to stay valid.
  const parsed = parseJson(text, undefined);
  if (parsed !== undefined) return JSON.stringify(withoutStaffText(parsed));

  const before = text.slice(0, match.index);
  const { by, halt, stop } = match.groups ?? {};
  if (halt !== undefined) return `${before}(${halt})`;
  if (stop !== undefined) return before + stop;
  if (by === undefined) return `${before} is frozen`;
  return before + (isEndUser(by) ? 'rejected by the user' : BY_STAFF);
}

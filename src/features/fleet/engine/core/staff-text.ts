/**
 * Keeps what staff write, and their names, from end users and models. A rejection or a halt reaches a handler as a sentence that
 * Skein has written, and travels on inside other texts: errors of callers, of other partitions and fleets, and whatever a handler
 * makes of it. No field survives all that, so the boundaries to a user recognize the sentence itself.
 */
import { isPlainObject } from '../../../../core/kernel/index.ts';
import { parseJson } from '../../../../core/kernel/parse-json.ts';
import type { ApprovalDecision } from './approval-decision.ts';

/** The start of the name under which an end user decides, with a user token or in a chat. Neither ever satisfies a policy. */
export const USER_TOKEN_PERSON = 'user-token:';
export const CHAT_USER_PERSON = 'chat-user:';

const TOLD = ', who tells the user';
const BY_STAFF = 'rejected by a reviewer';

/** The first alternative is from `describeRejection`. The others are the refusals of a halted host, and of a frozen one. */
const STAFF_SENTENCE = new RegExp(
  [
    String.raw`rejected by (?<by>(?:(?!rejected by ).){0,255}?) \(operator:local/[\da-f]{8}\)(?<told>${TOLD})?(?<rest>.*)`,
    String.raw`\((?<halt>halt/\d+) by `,
    String.raw`(?<stop>halt/\d+) \([^)]{1,300}\) by `,
    String.raw` is frozen by .{1,1024}?: no new work starts \(`,
  ].join('|'),
  's',
);

export function isEndUser(by: string): boolean {
  return by.startsWith(USER_TOKEN_PERSON) || by.startsWith(CHAT_USER_PERSON);
}

/** The reason that the handler and staff get. */
export function describeRejection({ by, comment, tellUser }: ApprovalDecision): string {
  if (comment === '') return `rejected by ${by}`;
  return `rejected by ${by}${tellUser === true ? TOLD : ''}: ${comment}`;
}

/** The rejection in a text, as a user may read it, if staff have chosen to tell the user their comment. */
export function findToldRejection(text: string): string | undefined {
  const shown = withoutStaffText(text);
  const start = shown.indexOf(`${BY_STAFF}: `);
  return start < 0 ? undefined : shown.slice(start);
}

/**
 * Removes staff's names and comments from every string in a value. A comment has no marked end, so its string ends there. A value
 * without any is returned as it is. `onChange` gets each string that was changed.
 */
export function withoutStaffText<T>(value: T, onChange?: (original: string, shown: string) => void): T {
  const visited = new Map<unknown, unknown>();
  const visit = (part: unknown): unknown => {
    if (typeof part === 'string') {
      const shown = filterString(part);
      if (shown !== part) onChange?.(part, shown);
      return shown;
    }
    if (!Array.isArray(part) && !isPlainObject(part)) return part;
    if (visited.has(part)) return visited.get(part);

    visited.set(part, part); // for a cycle
    const before: [string, unknown][] = Object.entries(part);
    const after = before.map(([key, child]) => [key, visit(child)] as const);
    if (after.some(([, child], i) => !Object.is(child, before[i]![1]))) {
      visited.set(part, Array.isArray(part) ? after.map(([, child]) => child) : Object.fromEntries(after));
    }
    return visited.get(part);
  };
  return visit(value) as T;
}

function filterString(text: string): string {
  const match = STAFF_SENTENCE.exec(text);
  if (match === null) return text;
  // Step results, chunks and the outputs of tools may be JSON text, which has to stay valid.
  const parsed = parseJson(text, undefined);
  if (parsed !== undefined) return JSON.stringify(withoutStaffText(parsed));

  const before = text.slice(0, match.index);
  const { by, told, rest = '', halt, stop } = match.groups!;
  if (halt !== undefined) return `${before}(${halt})`;
  if (stop !== undefined) return before + stop;
  if (by === undefined) return `${before} is frozen`;
  if (isEndUser(by)) return `${before}rejected by the user${filterString(rest)}`;
  return before + BY_STAFF + (told === undefined ? '' : filterString(rest));
}

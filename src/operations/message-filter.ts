/**
 * Parses the filter of a message search from the text of command-line flags or query parameters.
 */
import type { MessageFilter } from '../features/fleet/index.ts';
import { ProblemError } from '../platform/problem.ts';
import { parseAge } from './age.ts';

const STATES = [
  'open',
  'queued',
  'running',
  'waiting',
  'approval',
  'completed',
  'failed',
  'cancelled',
] as const;
const ISO_TIME = /^\d{4}-\d\d-\d\d(?:T\d\d:\d\d(?::\d\d(?:\.\d+)?)?(Z|[+-]\d\d:\d\d)?)?$/;

export type FilterText = Readonly<
  Partial<Record<Exclude<keyof MessageFilter, 'attributes'>, string>>
> & {
  /** Each is `name=value`. */
  readonly attribute?: readonly string[];
};

/**
 * Parses `attribute`, `since`, `until` and `state`, and returns the other fields unchanged. An
 * empty string is not ignored but treated as a value to match, so that an unset shell variable
 * never selects every message.
 */
export function parseFilter<T extends FilterText>({
  attribute = [],
  since,
  until,
  state,
  ...rest
}: T): MessageFilter & Omit<T, keyof FilterText> {
  const known = STATES.find((one) => one === state);
  if (state !== known) {
    throw new ProblemError({
      kind: 'usage',
      what: `"${state}" is not a state: use ${STATES.join(', ')}`,
      next: '',
    });
  }
  const parsed: MessageFilter = {
    ...(known !== undefined && { state: known }),
    ...(attribute.length > 0 && { attributes: attribute.map(parseAttribute) }),
    ...(since !== undefined && { since: parseTime('since', since) }),
    ...(until !== undefined && { until: parseTime('until', until) }),
  };
  return { ...(rest as unknown as Omit<T, keyof FilterText>), ...parsed };
}

function parseAttribute(text: string): readonly [name: string, value: string] {
  const at = text.indexOf('=');
  if (at < 1) {
    throw new ProblemError({
      kind: 'usage',
      what: `the attribute "${text}" must have the form name=value`,
      next: '',
    });
  }
  return [text.slice(0, at), text.slice(at + 1)];
}

/**
 * Parses an age, an ISO time or milliseconds since the epoch. A time without a zone is in UTC, like
 * every time that Skein prints.
 */
function parseTime(name: string, text: string): number {
  const age = parseAge(text);
  if (/^(?:0|\d{12,15})$/.test(text)) return Number(text);
  if (age !== null) return Date.now() - age;
  const [iso = '', zone] = ISO_TIME.exec(text) ?? [];
  const time = Date.parse(iso.includes('T') && zone === undefined ? `${iso}Z` : iso);
  // Checked below, because JavaScript accepts 30 February as a day in March.
  const day = iso.slice(0, 10);
  if (!Number.isNaN(time) && new Date(day).toISOString().startsWith(day)) return time;
  const forms =
    'an age such as 2h, a time such as 2026-01-31T09:00Z, or milliseconds since the epoch';
  throw new ProblemError({
    kind: 'usage',
    what: `${name} must be ${forms}, not "${text}"`,
    next: '',
  });
}

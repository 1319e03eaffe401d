/**
 * Classifies the error that ended an agent as a refusal by its model provider (login, quota or rate limit), or as none of these.
 * The input is always an error event of the agent program, never text produced by a tool, the model or the task.
 */
import type { work } from '../../../../core/contracts/index.ts';

/** The fatal error that an agent program reported. */
export interface AgentError {
  readonly message: string;
  /** HTTP status of the provider's response. */
  readonly status?: number | null;
  /** Set if the program classified the error itself. */
  readonly kind?: work.ProviderRefusal['kind'] | null;
  readonly retryAfterMs?: number | null;
  /**
   * True for an error of the program itself, such as a limit on steps. Its text may quote the model, so it is never classified as
   * a refusal.
   */
  readonly isOwn?: boolean;
}

const MESSAGE_MAX = 400;
const SHORT_WAIT_MS_MAX = 15 * 60_000; // a longer wait is treated as an exhausted quota, whatever the provider calls it

/**
 * `BAD_KEY` and `NO_CREDIT` are matched whatever the status, because these errors can arrive with status 400. The other patterns
 * are not applied to a 400 response, because its text may quote the request.
 */
const BAD_KEY = /API key (?:not valid|expired)|API_KEY_INVALID|incorrect API key/i;
const NO_CREDIT =
  /credit balance is too low|credit_balance_exhausted|no credits remaining|reached your specified (?:workspace )?API usage limits/i;

const LOGIN =
  /invalid (?:x-)?api.?key|API key is missing|not logged in|(?:log|sign) ?in again|unauthori[sz]ed|unauthenticated|authentication (?:failed|required|error)|token (?:has |is |was )?(?:expired|invalid|revoked)|invalid_grant|missing environment variable|could not load .{0,30}credentials/i;
const LONG_QUOTA =
  /insufficient[_ ](?:quota|credits?|funds|balance)|(?<!not your )usage[_ ]limit|hit your .{0,30}limit|(?:daily|weekly|monthly) (?:quota|limit)|per.?day|spend(?:ing)? (?:limit|cap)|out of (?:credits|extra usage)/i;
/**
 * Wording for an exhausted quota. Google also uses it for per-minute limits, so it counts as a quota only without a retry delay.
 */
const QUOTA = /exceeded your current quota|quota exceeded|exhausted your (?:capacity|quota)/i;
const RATE_LIMIT = /rate.?limit|too many requests|overloaded|at capacity|high demand|resource.{1,10}exhausted/i;

export function classifyProviderError(error: AgentError): work.ProviderRefusal | null {
  if (error.isOwn === true) return null;
  const retryAfterMs = error.retryAfterMs ?? parseRequestedWaitMs(error.message);
  const kind = refusalKind(error, retryAfterMs);
  if (kind === null) return null;
  return { kind, message: oneLine(error.message), ...(retryAfterMs === null ? {} : { retryAfterMs: Math.ceil(retryAfterMs) }) };
}

export function oneLine(message: string): string {
  const line = message.replaceAll(/\s+/g, ' ').trim();
  // Truncation may split a surrogate pair, which a record cannot store. The UTF-8 round trip replaces the leftover half.
  return Buffer.from(line.length <= MESSAGE_MAX ? line : `${line.slice(0, MESSAGE_MAX - 1)}…`).toString();
}

function refusalKind(
  { message, kind = null, ...error }: AgentError,
  retryAfterMs: number | null,
): work.ProviderRefusal['kind'] | null {
  const status = error.status ?? parseStatus(message);
  if (kind === 'login' || kind === 'quota') return kind;
  if (status === 401 || BAD_KEY.test(message)) return 'login';
  if (status === 402 || NO_CREDIT.test(message)) return 'quota';
  const isLimited = kind === 'rate-limit' || status === 429 || status === 503 || status === 529;
  // The text is examined only after a rate limit, a 403 or an error without a status.
  if (!isLimited && status !== null && status !== 403) return null;
  if (LONG_QUOTA.test(message)) return 'quota';
  if (QUOTA.test(message) && retryAfterMs === null && !/per.?minute/i.test(message)) return 'quota';
  if (isLimited || RATE_LIMIT.test(message) || QUOTA.test(message))
    return (retryAfterMs ?? 0) > SHORT_WAIT_MS_MAX ? 'quota' : 'rate-limit';
  return LOGIN.test(message) ? 'login' : null;
}

/** Extracts an HTTP status from text such as "unexpected status 401", "last status: 429" or the provider's JSON body. */
function parseStatus(message: string): number | null {
  const found = /\b(?:status|code)"?:? ?([45]\d\d)\b/i.exec(message);
  return found !== null ? Number(found[1]) : message.includes('"invalid_request_error"') ? 400 : null;
}

const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000 };

/** Extracts a delay in milliseconds from text such as "try again in 1.5s", "retry in 20 seconds" or "reset after 2h10m". */
function parseRequestedWaitMs(message: string): number | null {
  const delay = /(?:try again in|retry in|retry after|reset after) ((?:\d{1,6}(?:\.\d{1,12})? ?(?:ms|s|m|h)){1,3})/i.exec(
    message,
  )?.[1];
  if (delay === undefined) return null;
  return [...delay.toLowerCase().matchAll(/([\d.]+) ?(ms|s|m|h)/g)].reduce(
    (all, [, n, unit]) => all + Number(n) * UNIT_MS[unit!]!,
    0,
  );
}

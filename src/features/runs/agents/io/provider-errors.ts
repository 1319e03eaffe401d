/**
 * Classifies the error that ended an agent as a refusal by its model provider (login, credit, usage
 * limit or rate limit), or as none of these. The input is always an error event of the agent
 * program, never text produced by a tool, the model or the task.
 */
import type { work } from '../../contracts/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import { parseRequestedWaitMs, parseResetTime } from './reset-times.ts';

/** The fatal error that an agent program reported. */
export interface AgentError {
  readonly message: string;
  /** HTTP status of the provider's response. */
  readonly status?: number | null;
  /** Set if the program classified the error itself. */
  readonly kind?: work.ProviderRefusal['kind'] | null;
  readonly retryAfterMs?: number | null;
  /** When a usage limit resets, if the program reported it as a number. */
  readonly resetsAt?: number | null;
  /**
   * True for an error of the program itself, such as a limit on steps. Its text may quote the
   * model, so it is never classified as a refusal.
   */
  readonly isOwn?: boolean;
  /** Set if the program reported that the provider did not respond. */
  readonly isUnreachable?: true;
  /** Set if the program could not load the credentials of a cloud, such as AWS. */
  readonly isCloudLogin?: true;
}

const MESSAGE_MAX = 400;
// A longer wait is treated as a usage limit, whatever the provider calls it.
const SHORT_WAIT_MS_MAX = 5 * 60_000;
// No limit lasts longer than a month, so a later time is a mistake.
const RESET_MS_MAX = 32 * 86_400_000;

/**
 * `BAD_KEY` and `NO_CREDIT` are matched whatever the status, because these errors can arrive with
 * status 400. The other patterns are not applied to a 400 response, because its text may quote the
 * request.
 */
const BAD_KEY = /API key (?:not valid|expired)|API_KEY_INVALID|incorrect API key/i;
const NO_CREDIT =
  /credit balance is too low|credit_balance_exhausted|no credits remaining|reached your specified (?:workspace )?API usage limits/i;

const LOGIN =
  /invalid (?:x-)?api.?key|API key is missing|not logged in|(?:log|sign) ?in again|unauthori[sz]ed|unauthenticated|authentication (?:failed|required|error)|token (?:has |is |was )?(?:expired|invalid|revoked)|invalid_grant|missing environment variable|could not load .{0,30}credentials/i;
/** Wording for used-up money. Only a reset time in the same message makes it a usage limit. */
const OUT_OF_MONEY =
  /insufficient[_ ](?:quota|credits?|funds|balance)|spend(?:ing)? (?:limit|cap)|out of (?:credits|extra usage)/i;
const USAGE_LIMIT =
  /(?<!not your )usage[_ ]limit|hit your .{0,30}limit|(?:daily|weekly|monthly|session|\d.hour) (?:quota|(?:rate )?limit)|per.?day|limit reached . resets/i;
/**
 * Wording for an exhausted quota. Google also uses it for per-minute limits, so it counts as a
 * quota only without a retry delay.
 */
const QUOTA = /exceeded your current quota|quota exceeded|exhausted your (?:capacity|quota)/i;
const RATE_LIMIT =
  /rate.?limit|too many requests|overloaded|at capacity|high demand|resource.{1,10}exhausted/i;
/** How the programs and their HTTP clients report a request without a response. */
const UNREACHABLE =
  /\b(?:ECONN(?:REFUSED|RESET)|ETIMEDOUT|ENOTFOUND|EAI_AGAIN|E(?:HOST|NET)UNREACH)\b|connection ?(?:error|refused|failed)|(?:unable to|cannot|could not) connect|fetch failed|error sending request|request timed out/i;

export function classifyProviderError(
  error: AgentError,
  now: number = Date.now(),
): work.ProviderRefusal | null {
  if (error.isOwn === true) return null;
  const statedWaitMs = parseRequestedWaitMs(error.message);
  const statedReset = parseResetTime(error.message, now);
  const retryAfterMs = error.retryAfterMs ?? statedWaitMs;
  const kind = refusalKind(
    error,
    retryAfterMs,
    statedReset !== null || (statedWaitMs ?? 0) > SHORT_WAIT_MS_MAX,
  );
  if (kind === null) return null;
  const resetsAt =
    error.resetsAt ?? statedReset ?? (retryAfterMs === null ? Infinity : now + retryAfterMs);
  return {
    kind,
    message: oneLine(error.message),
    ...(retryAfterMs === null || retryAfterMs > RESET_MS_MAX
      ? {}
      : { retryAfterMs: Math.ceil(retryAfterMs) }),
    ...(kind === 'usage-limit' && resetsAt <= now + RESET_MS_MAX
      ? { resetsAt: Math.ceil(resetsAt) }
      : {}),
  };
}

/** Classifies a provider that did not respond as overloaded. Returns null for any other error. */
export function classifyUnreachable({
  message,
  status,
  isOwn,
  isUnreachable,
}: AgentError): work.ProviderRefusal | null {
  const hasNoResponse =
    isOwn !== true && (status ?? parseStatus(message)) === null && UNREACHABLE.test(message);
  return isUnreachable === true || hasNoResponse
    ? { kind: 'rate-limit', message: oneLine(message) }
    : null;
}

export function oneLine(message: string): string {
  const line = message.replaceAll(/\s+/g, ' ').trim();
  // Truncation may split a surrogate pair, which a record cannot store. The UTF-8 round trip
  // replaces the leftover half.
  return Buffer.from(truncate(line, MESSAGE_MAX)).toString();
}

function refusalKind(
  { message, kind = null, ...error }: AgentError,
  retryAfterMs: number | null,
  namesReset: boolean,
): work.ProviderRefusal['kind'] | null {
  const status = error.status ?? parseStatus(message);
  if (kind !== null && kind !== 'rate-limit') return kind;
  if (status === 401 || BAD_KEY.test(message)) return 'login';
  if (status === 402 || NO_CREDIT.test(message)) return 'quota';
  const isLimited = kind === 'rate-limit' || status === 429 || (status ?? 0) >= 500;
  // The text is examined only after a rate limit, a server error, a 403 or an error without a
  // status.
  if (!isLimited && status !== null && status !== 403) return null;
  if (OUT_OF_MONEY.test(message)) return namesReset ? 'usage-limit' : 'quota';
  if (USAGE_LIMIT.test(message)) return 'usage-limit';
  if (
    QUOTA.test(message) &&
    retryAfterMs === null &&
    !namesReset &&
    !/per.?minute/i.test(message)
  ) {
    return 'quota';
  }
  if (isLimited || RATE_LIMIT.test(message) || QUOTA.test(message)) {
    return namesReset || (retryAfterMs ?? 0) > SHORT_WAIT_MS_MAX ? 'usage-limit' : 'rate-limit';
  }
  return LOGIN.test(message) ? 'login' : null;
}

/**
 * Extracts an HTTP status from text such as "unexpected status 401", "last status: 429" or the
 * provider's JSON body.
 */
function parseStatus(message: string): number | null {
  const found = /\b(?:status|code|API Error)"?:? ?([45]\d\d)\b/i.exec(message);
  return found !== null
    ? Number(found[1])
    : message.includes('"invalid_request_error"')
      ? 400
      : null;
}

/**
 * Decides whether the error that ended an agent was a refusal by its model provider. The input is always an error event of the agent's
 * program, never text that a tool, the model or the task produced.
 */
import type { work } from '../../../../core/contracts/index.ts';

/** The error with which an agent's program says it ended. */
export interface AgentError {
  readonly message: string;
  /** HTTP status of the provider's answer. */
  readonly status?: number | null;
  /** Set where the program classifies the error itself. */
  readonly kind?: work.ProviderRefusal['kind'] | null;
  readonly retryAfterMs?: number | null;
  /** True for an error of the program itself, such as a limit on steps, which may quote the model. */
  readonly isOwn?: boolean;
}

const MESSAGE_MAX = 400;
const SHORT_WAIT_MS_MAX = 15 * 60_000; // a longer wait is an exhausted quota, whatever the provider calls it

/** Providers send these with status 400 too. Other 400 answers may quote the request, so their words count for nothing. */
const BAD_KEY = /API key (?:not valid|expired)|API_KEY_INVALID|incorrect API key/i;
const NO_CREDIT =
  /credit balance is too low|credit_balance_exhausted|no credits remaining|reached your specified (?:workspace )?API usage limits/i;

const LOGIN =
  /invalid (?:x-)?api.?key|API key is missing|not logged in|(?:log|sign) ?in again|unauthori[sz]ed|unauthenticated|authentication (?:failed|required|error)|token (?:has |is |was )?(?:expired|invalid|revoked)|invalid_grant|missing environment variable|could not load .{0,30}credentials/i;
const LONG_QUOTA =
  /insufficient[_ ](?:quota|credits?|funds|balance)|(?<!not your )usage[_ ]limit|hit your .{0,30}limit|(?:daily|weekly|monthly) (?:quota|limit)|per.?day|spend(?:ing)? (?:limit|cap)|out of (?:credits|extra usage)/i;
/** Google uses these words for limits per minute too, and then names a delay. */
const QUOTA = /exceeded your current quota|quota exceeded|exhausted your (?:capacity|quota)/i;
const RATE_LIMIT = /rate.?limit|too many requests|overloaded|at capacity|high demand|resource.{1,10}exhausted/i;

export function refusalOf(error: AgentError): work.ProviderRefusal | null {
  if (error.isOwn === true) return null;
  const retryAfterMs = error.retryAfterMs ?? delayIn(error.message);
  const kind = kindOf(error, retryAfterMs);
  if (kind === null) return null;
  return { kind, message: oneLine(error.message), ...(retryAfterMs === null ? {} : { retryAfterMs: Math.ceil(retryAfterMs) }) };
}

export function oneLine(message: string): string {
  const line = message.replaceAll(/\s+/g, ' ').trim();
  // The round trip replaces half a surrogate pair, which a record cannot hold.
  return Buffer.from(line.length <= MESSAGE_MAX ? line : `${line.slice(0, MESSAGE_MAX - 1)}…`).toString();
}

function kindOf(
  { message, kind = null, ...error }: AgentError,
  retryAfterMs: number | null,
): work.ProviderRefusal['kind'] | null {
  const status = error.status ?? statusIn(message);
  if (kind === 'login' || kind === 'quota') return kind;
  if (status === 401 || BAD_KEY.test(message)) return 'login';
  if (status === 402 || NO_CREDIT.test(message)) return 'quota';
  const isLimited = kind === 'rate-limit' || status === 429 || status === 503 || status === 529;
  if (!isLimited && status !== null && status !== 403) return null;
  if (LONG_QUOTA.test(message)) return 'quota';
  if (QUOTA.test(message) && retryAfterMs === null && !/per.?minute/i.test(message)) return 'quota';
  if (isLimited || RATE_LIMIT.test(message) || QUOTA.test(message))
    return (retryAfterMs ?? 0) > SHORT_WAIT_MS_MAX ? 'quota' : 'rate-limit';
  return LOGIN.test(message) ? 'login' : null;
}

/** "unexpected status 401", "last status: 429", or the provider's JSON body. */
function statusIn(message: string): number | null {
  const found = /\b(?:status|code)"?:? ?([45]\d\d)\b/i.exec(message);
  return found !== null ? Number(found[1]) : message.includes('"invalid_request_error"') ? 400 : null;
}

const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000 };

/** "try again in 1.5s", "retry in 20 seconds", "reset after 2h10m". */
function delayIn(message: string): number | null {
  const delay = /(?:try again in|retry in|retry after|reset after) ((?:\d{1,6}(?:\.\d{1,12})? ?(?:ms|s|m|h)){1,3})/i.exec(
    message,
  )?.[1];
  if (delay === undefined) return null;
  return [...delay.toLowerCase().matchAll(/([\d.]+) ?(ms|s|m|h)/g)].reduce(
    (all, [, n, unit]) => all + Number(n) * UNIT_MS[unit!]!,
    0,
  );
}

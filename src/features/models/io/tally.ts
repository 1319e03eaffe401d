/** The counters of one model server, and their metrics. */
import type { inference } from '../contracts/index.ts';
import type { UsageReader } from './usage.ts';

/** The requests of one server by outcome, and the token counts that it reported. */
export interface Tally {
  /** Requests that completed. */
  done: number;
  /** Requests that ended with a server error or a broken response. */
  failed: number;
  /** Requests for which the server was unreachable. */
  gone: number;
  /** Requests that the server rejected as overloaded. */
  busy: number;
  /** Requests that the caller abandoned. */
  left: number;
  /** Prompt tokens that the server reported. */
  promptTokens: number;
  /** How many of those it had cached. */
  cachedTokens: number;
  /** Estimated cached tokens, for responses that do not report them. */
  expectedTokens: number;
  /** Responses without token counts. */
  uncounted: number;
}

export function emptyTally(): Tally {
  return {
    done: 0,
    failed: 0,
    gone: 0,
    busy: 0,
    left: 0,
    promptTokens: 0,
    cachedTokens: 0,
    expectedTokens: 0,
    uncounted: 0,
  };
}

/**
 * Adds a response's token usage to the tally. `expected` is the share of the prompt that the router
 * assumed to be cached.
 */
export function recordUsage(tally: Tally, reader: UsageReader, expected: number): void {
  const usage = reader.usage();
  if (usage === null) {
    tally.uncounted += 1;
    return;
  }
  tally.promptTokens += usage.prompt;
  if (usage.cached === null) tally.expectedTokens += Math.round(usage.prompt * expected);
  else tally.cachedTokens += usage.cached;
}

export function* serverSamples(
  name: string,
  tally: Tally,
  snapshot: inference.ServerSnapshot,
): Iterable<readonly [string, number]> {
  const labels = `server=${JSON.stringify(name)}`;
  yield [`skein_inference_up{${labels}}`, snapshot.state === 'down' ? 0 : 1];
  yield [`skein_inference_running{${labels}}`, snapshot.running];
  for (const outcome of ['done', 'failed', 'gone', 'busy', 'left'] as const) {
    yield [`skein_inference_requests_total{${labels},outcome="${outcome}"}`, tally[outcome]];
  }
  yield [`skein_inference_prompt_tokens_total{${labels}}`, tally.promptTokens];
  yield [`skein_inference_cached_tokens_total{${labels}}`, tally.cachedTokens];
  yield [`skein_inference_expected_cached_tokens_total{${labels}}`, tally.expectedTokens];
  yield [`skein_inference_uncounted_answers_total{${labels}}`, tally.uncounted];
  if (snapshot.kvBudget === undefined) return;
  yield [`skein_inference_kv_budget_tokens{${labels}}`, snapshot.kvBudget];
  yield [`skein_inference_kv_reserved_tokens{${labels}}`, snapshot.kvReserved ?? 0];
}

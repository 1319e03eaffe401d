/**
 * Reranks the best results of a recall with a cross-encoder: a model that scores the query together
 * with each text.
 */
import { errorMessage } from '../../../../core/kernel/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import { RERANK_MS } from '../models/local-models.ts';
import type { Scored } from './explain.ts';
import { fuseReranked } from './fusion.ts';

export const RERANK_COUNT = 30;
const QUERY_CHARS_MAX = 1000;
const TEXT_CHARS_MAX = 2000;
const PREVIOUS_CHARS_MAX = 300;
const WARNING_EVERY_MS = 600_000;

/**
 * Returns one score for each text. The higher it is, the better the text answers the query.
 * `previous` has, for each text, the end of the turn before it in its conversation, or an empty
 * string.
 */
export type Rerank = (
  query: string,
  texts: readonly string[],
  previous: readonly string[],
) => Promise<readonly number[]>;

/**
 * Recall results, best first. `gaps` are notes for the caller on what was not found or did not
 * work.
 */
export interface Ranked {
  readonly results: readonly Scored[];
  readonly gaps: readonly string[];
}

let warnedAt = -Infinity;

/**
 * Reranks the results. Never rejects: on a failure it keeps the order and reports the cause in
 * `gaps`.
 */
export async function rerankResults(
  rerank: Rerank,
  query: string,
  { results, gaps }: Ranked,
  previous: readonly string[],
): Promise<Ranked> {
  const best = results.slice(0, RERANK_COUNT);
  if (best.length < 2) return { results, gaps };
  const timeout = Promise.withResolvers<never>();
  const timer = setTimeout(
    () => timeout.reject(new Error(`no answer within ${RERANK_MS} ms`)),
    RERANK_MS,
  );
  try {
    const texts = best.map(({ engram: record }) => truncate(record.text, TEXT_CHARS_MAX));
    const endings = previous.map((text) => text.slice(-PREVIOUS_CHARS_MAX).toWellFormed());
    const scores = await Promise.race([
      rerank(truncate(query, QUERY_CHARS_MAX), texts, endings),
      timeout.promise,
    ]);
    if (scores?.length !== best.length || !scores.every(Number.isFinite)) {
      throw new Error('it did not return one number for each text');
    }
    const fused = fuseReranked(
      best.map(({ score }) => score),
      scores,
    );
    const ordered = [...best.keys()].toSorted((a, b) => fused[b]! - fused[a]!).map((i) => best[i]!);
    return { results: [...ordered, ...results.slice(RERANK_COUNT)], gaps };
  } catch (error) {
    const gap = `the reranker failed, so the results keep their first order: ${truncate(errorMessage(error), 300)}`;
    // Also emit a process warning, because a handler's `ctx.recall` does not return `gaps`.
    if (performance.now() - warnedAt >= WARNING_EVERY_MS) {
      warnedAt = performance.now();
      process.emitWarning(gap, 'SkeinWarning');
    }
    return { results, gaps: [gap, ...gaps] };
  } finally {
    clearTimeout(timer);
  }
}

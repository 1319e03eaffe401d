/** Reranks the best results of a recall with a cross-encoder: a model that scores the query together with each text. */
import { errorMessage } from '../../../../core/kernel/index.ts';
import { RERANK_MS } from '../models/local-models.ts';
import { truncateText, type Explained } from './explain.ts';

export const RERANK_COUNT = 30;
const QUERY_CHARS_MAX = 1000;
const TEXT_CHARS_MAX = 2000;
/**
 * The model's order is combined with the original order by reciprocal rank fusion. The original order, weighted by
 * `ORIGINAL_ORDER_WEIGHT`, reflects what the model does not see: conversation context, authors and dates.
 */
const [RANK_OFFSET, ORIGINAL_ORDER_WEIGHT] = [5, 1];
const WARNING_EVERY_MS = 600_000;

/** Returns one score for each text. The higher it is, the better the text answers the query. */
export type Rerank = (query: string, texts: readonly string[]) => Promise<readonly number[]>;

/** Recall results, best first. `gaps` are notes for the caller on what was not found or did not work. */
export interface Ranked {
  readonly results: readonly Explained[];
  readonly gaps: readonly string[];
}

let warnedAt = -Infinity;

/** Reranks the results. Never rejects: on a failure it keeps the order and reports the cause in `gaps`. */
export async function rerankResults(rerank: Rerank, query: string, { results, gaps }: Ranked): Promise<Ranked> {
  const best = results.slice(0, RERANK_COUNT);
  if (best.length < 2) return { results, gaps };
  const timeout = Promise.withResolvers<never>();
  const timer = setTimeout(() => timeout.reject(new Error(`no answer within ${RERANK_MS} ms`)), RERANK_MS);
  try {
    const texts = best.map(({ engram: record }) => truncateText(record.text, TEXT_CHARS_MAX));
    const scores = await Promise.race([rerank(truncateText(query, QUERY_CHARS_MAX), texts), timeout.promise]);
    if (scores?.length !== best.length || !scores.every(Number.isFinite))
      throw new Error('it did not return one number for each text');
    const byModel = [...best.keys()].toSorted((a, b) => scores[b]! - scores[a]!);
    const fused = byModel.map((first, rank) => ({
      first,
      score: 1 / (RANK_OFFSET + rank) + ORIGINAL_ORDER_WEIGHT / (RANK_OFFSET + first),
    }));
    const ordered = fused.toSorted((a, b) => b.score - a.score).map(({ first }) => best[first]!);
    return { results: [...ordered, ...results.slice(RERANK_COUNT)], gaps };
  } catch (error) {
    const gap = `the reranker failed, so the results keep their first order: ${truncateText(errorMessage(error), 300)}`;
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

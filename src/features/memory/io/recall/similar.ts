/**
 * The interface through which recall uses a semantic search, and a wrapper that guards against its
 * failures.
 */
import { errorMessage } from '../../../../core/kernel/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';

/** Finds memories by meaning, for example in an index of embeddings. */
export interface Similar {
  /**
   * Returns the ids of memories in these scopes, the most similar first. It may instead return a
   * `SimilarResult`, to say why the ids are incomplete. If the promise rejects, recall uses
   * keywords only and reports the failure. `accepts` tells whether a memory passes the request's
   * filters.
   */
  near(
    text: string,
    scopes: readonly string[],
    limit: number,
    accepts: (id: string) => boolean,
  ): Promise<readonly string[] | SimilarResult>;
}

/** The result of a semantic search that may be incomplete. */
export interface SimilarResult {
  /** Memory ids, the most similar first. */
  readonly ids: readonly string[];
  /**
   * The similarity of each id, in standard deviations above that of unrelated text. With scores,
   * recall weighs the similarity against the keywords, and leaves out ids below 2.5. Without them,
   * it uses only the order.
   */
  readonly scores?: readonly number[];
  /** Why the result may be incomplete. */
  readonly gaps: readonly string[];
}

const IDS_MAX = 1000;

/**
 * Runs a semantic search and validates its result. Never rejects: a failure is reported in `gaps`.
 */
export async function askSimilar(
  similar: Similar,
  text: string,
  scopes: readonly string[],
  limit: number,
  accepts: (id: string) => boolean = () => true,
): Promise<SimilarResult> {
  try {
    const answer: unknown = await similar.near(text, scopes, limit, accepts);
    const {
      ids,
      scores,
      gaps = [],
    } = (Array.isArray(answer) ? { ids: answer } : (answer ?? {})) as Partial<
      Record<string, unknown>
    >;
    if (!Array.isArray(ids) || !Array.isArray(gaps)) {
      throw new TypeError('near() must return a list of ids');
    }
    const kept = [...ids.keys()].filter((i) => typeof ids[i] === 'string').slice(0, IDS_MAX);
    const result = { ids: kept.map((i) => ids[i] as string), gaps: gaps.map(String) };
    if (scores === undefined) return result;
    if (!Array.isArray(scores) || scores.length !== ids.length || !scores.every(Number.isFinite)) {
      throw new TypeError('near() must return one finite score for each id, or no scores');
    }
    return { ...result, scores: kept.map((i) => scores[i] as number) };
  } catch (error) {
    return {
      ids: [],
      gaps: [
        `semantic search failed (${truncate(errorMessage(error), 400)}): the results match by words only`,
      ],
    };
  }
}

/**
 * Remembers whether a repository's checks could judge changes in their latest baseline. If so, a
 * run need not wait for its own baseline before it pays an agent.
 */
import type { work } from '../../contracts/index.ts';
import type { ActivityFunction } from '../../../../runtime/embedded/activity.ts';
import { areChecksIsolated } from './check-lock.ts';
import type { Checks } from './checker.ts';
import { textCache } from './verdict-cache.ts';

type Baseline = ActivityFunction<work.BaselinePayload, work.BaselineResult>;

/**
 * Wraps the baseline activity. If the payload allows it, and the checks are known to work, it
 * returns at once with `isDeferred`.
 */
export function deferringBaseline(
  checksOf: (repository: string) => Checks,
  baseline: Baseline,
): Baseline {
  return async (payload, io) => {
    const checks = checksOf(payload.repository);
    // Agents that shared ports or a database with the baseline could make its tests fail, which
    // would then protect nothing.
    if (!areChecksIsolated(payload.sandbox) || checks.usesServices || payload.checks.length === 0) {
      return baseline(payload, io);
    }

    const working = textCache(checks.options.places.verdicts);
    const key = await checks.keyOnAnyTree(payload, payload.checks, io);
    const command = JSON.stringify(payload.regenerate ?? null);
    if (payload.mayDefer === true && (await working.get(key)) === command) {
      const cached = await checks.cachedVerdicts(
        await checks.keys(payload, payload.checks, io),
        payload.checks,
        io,
      );
      if (cached.some((verdict) => verdict?.status !== 'green')) {
        return {
          isDeferred: true,
          verdicts: [],
          blob: await io.blobs.put('[]'),
          unstable: [],
          serial: false,
          notes: [],
        };
      }
    }

    const result = await baseline(payload, io);
    if (result.unusable?.length) await working.delete(key);
    else if (payload.merge === undefined && !io.signal.aborted) await working.put(key, command);
    return result;
  };
}

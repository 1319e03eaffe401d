/**
 * Chooses which commit of the landing queue to check next. The queue is a chain of commits, so
 * checking one of them covers all before it too. If the check passes, they land together as a
 * batch. If it fails, the first bad change is found by bisection. The batch size depends on how
 * often the agents' changes were rejected in this run. These functions keep no state and return
 * indexes.
 *
 *   a b c d e f    check f: fails     [a b c d e f]   one of them is bad
 *                  check c: passes     a b c land      [d e f]
 *                  check d: fails                      d is rejected with this output; e and f are rebuilt without it
 */
import type { work } from '../../contracts/index.ts';
import { READY } from '../../contracts/stored-names.ts';

/**
 * The minimum probability that a whole batch passes. Below it, finding the bad change costs as many
 * checks as batching saves.
 */
const BATCH_PASS_PROBABILITY_MIN = 0.55;
/**
 * Larger batches gain little even at a 1% failure rate: 0.12 checks per change, against 0.14 at
 * half this size.
 */
const BATCH_MAX = 32;
/**
 * The minimum risk assumed for an agent without history in this run. It is high enough that two
 * such changes never share a batch.
 */
const RISK_UNKNOWN = 1 / 3;
/**
 * An agent's own rejection rate is smoothed with the run's overall rate, which counts as this many
 * additional changes.
 */
const RUN_WEIGHT = 2;

/** Checks that mostly wait use at most a third of a core. */
const WAITING_CHECKS_PER_SLOT = 3;

/** How many changes may be checked at once. */
export function checkSlots(
  { checksMax, checksAdapt }: work.Limits,
  baseline: work.BaselineResult | null,
): number {
  return checksAdapt === true && baseline?.mostlyWaits === true
    ? WAITING_CHECKS_PER_SLOT * checksMax
    : checksMax;
}

/** The facts about one queue entry that batching needs. */
export interface BatchEntry {
  /**
   * A `composed` entry has been applied on top of the one before it, and is ready to be checked.
   */
  readonly stage: work.LandingEntry['stage'];
  /** True if the entry was checked and cannot land. */
  readonly red: boolean;
  /** The probability that the change is rejected, from 0 to 1. */
  readonly risk: number;
  /** True if the change must be checked on its own, outside any batch. */
  readonly alone: boolean;
}

/**
 * Returns a function that estimates the probability that an agent's change is rejected. The
 * estimate is the mean of a Beta posterior over the changes of this run that are ready or were
 * rejected by a check.
 */
export function rejectionRiskEstimator(
  tasks: Iterable<work.TaskRecord>,
): (agent: string) => number {
  const byAgent = new Map<string, { decided: number; refused: number }>();
  const run = { decided: 0, refused: 0 };
  for (const { attempts, landing } of tasks) {
    for (const { agent, fence: attemptNumber, outcome, vet } of attempts) {
      // Count only changes that passed the quick checks (`vet`) and were rejected later. A change
      // that screening or a goal's judge rejected never entered the queue.
      const refused = outcome === 'refused' && vet !== null && vet.violations.length === 0;
      const isReady =
        outcome === READY || (landing?.stage === 'landing' && landing.fence === attemptNumber);
      if (!isReady && !refused) continue;
      const own = byAgent.get(agent) ?? { decided: 0, refused: 0 };
      byAgent.set(agent, own);
      for (const tally of [run, own]) {
        tally.decided += 1;
        tally.refused += refused ? 1 : 0;
      }
    }
  }
  // The prior is one rejection in three changes.
  const runRisk = (1 + run.refused) / (3 + run.decided);
  return (agent) => {
    const own = byAgent.get(agent);
    if (own === undefined) return Math.max(RISK_UNKNOWN, runRisk);
    return (own.refused + RUN_WEIGHT * runRisk) / (own.decided + RUN_WEIGHT);
  };
}

/**
 * Returns the index of the next entry to check, in addition to those already being checked, or null
 * if there is none for now. The chain is split into parts: each `alone` entry is one part, and so
 * is each stretch of entries between them. The parts land in order but can be checked concurrently.
 */
export function nextCheck(chain: readonly BatchEntry[]): number | null {
  for (let start = 0; start < chain.length;) {
    const next = chain.findIndex((entry, i) => i > start && (entry.alone || chain[start]!.alone));
    const end = next < 0 ? chain.length : next;
    const part = chain.slice(start, end);
    const passed = part.findLastIndex((entry) => entry.stage === 'checked' && !entry.red) + 1;
    const undecided = part.slice(passed);
    const at = nextInPart(undecided);
    if (at !== null) return start + passed + at;
    // This part has a change that will leave the queue, so the later parts will be rebuilt and are
    // not worth checking.
    if (undecided.some((entry) => entry.red || entry.stage === 'conflicted')) return null;
    start = end;
  }
  return null;
}

/**
 * Chooses the next entry within one part. After a failed check it bisects the entries before the
 * failure, and otherwise it chooses the end of the next batch.
 */
function nextInPart(chain: readonly BatchEntry[]): number | null {
  const failedAt = chain.findIndex((entry) => entry.red);
  if (failedAt >= 0) return bisect(chain, 0, failedAt);
  let start = 0;
  for (;;) {
    const checking = chain.findIndex((entry, i) => i >= start && entry.stage === 'checking');
    if (checking < 0) {
      const end = batchEnd(chain, start);
      // The batch is whatever is queued now. Wait for its last entry to be composed, but not for
      // more changes to arrive.
      return end !== null && chain[end]!.stage === 'composed' ? end : null;
    }
    // A batch is already being checked. If it is likely to fail, start bisecting it now. Otherwise
    // move on to the next batch.
    const passProbability = chain
      .slice(start, checking + 1)
      .reduce((chance, { risk }) => chance * (1 - risk), 1);
    const half = bisect(chain, start, checking);
    if (half !== null && passProbability < 0.5) return half;
    if (checking + 1 >= chain.length || chain[checking + 1]!.stage === 'conflicted') return half;
    start = checking + 1;
  }
}

/**
 * Returns the next entry to check when bisecting the range from `start` up to but excluding `end`:
 * - the midpoint, if it is ready to be checked;
 * - if it is already being checked, an entry from the later half, or else from the earlier half;
 * - otherwise null.
 */
function bisect(chain: readonly BatchEntry[], start: number, end: number): number | null {
  if (start >= end) return null;
  const middle = start + ((end - start - 1) >> 1);
  const { stage } = chain[middle]!;
  if (stage === 'composed') return middle;
  return stage === 'checking'
    ? (bisect(chain, middle + 1, end) ?? bisect(chain, start, middle))
    : null;
}

/**
 * Returns the index of the last entry of the batch that begins at `start`, or null if the batch
 * would be empty.
 */
function batchEnd(chain: readonly BatchEntry[], start: number): number | null {
  let passProbability = 1;
  let end: number | null = null;
  for (let i = start; i < chain.length && i < start + BATCH_MAX; i++) {
    const { stage, risk } = chain[i]!;
    passProbability *= 1 - risk;
    if (stage === 'conflicted' || (end !== null && passProbability < BATCH_PASS_PROBABILITY_MIN)) {
      break;
    }
    end = i;
  }
  return end;
}

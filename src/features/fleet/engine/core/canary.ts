/**
 * The canary release of one agent: a new version of its handler that runs beside the stable
 * version. This file routes messages between the two, counts their outcomes, and decides when to
 * widen the share, promote or roll back. A message is routed by its ordering key, and a key that
 * has moved to the canary stays there while the share grows. The class only computes the `Release`
 * record, which its caller stores.
 *
 * The statistical test is `judgeCanary`. It returns one of:
 * - `worse`: the canary fails more often than the stable version.
 * - `open`: more data is needed.
 * - `harmless`: the next share would add at most `costMax` failures per million messages.
 */
import type { Millis } from '../../../../core/kernel/index.ts';
import type { TableOf } from '../../../../core/ports/index.ts';
import {
  type CanaryVerdict,
  type CanaryComparison,
  type FailureCount,
  judgeCanary,
  percentileBucket,
} from '../../../../core/structures/canary.ts';
import type { CanaryPlan } from './plan.ts';

export const RELEASE_TABLE: TableOf<'release', Release> = 'release';

const HALF = 50; // percent: the share grows from its initial value to 50, and then to 100
/**
 * Each confidence bound may be wrong with a probability of 1 / `ODDS`. The goal is a wrong verdict
 * in at most 1 of 100 releases. A release uses 12 bounds (2 versions, 3 failure rates and 2
 * shares), so that risk is divided among them.
 */
const ODDS = 100 * (2 * 3 * 2);
// While nothing fails, the counts are judged once per this many first attempts.
const JUDGE_EVERY = 16;
const LATE_ALLOWED = 50_000; // late messages per million, which is what a p95 target allows

/** The outcomes of one version's messages since the share last changed. */
export interface Tally {
  /** The number of first attempts that ended, and how many of them failed. */
  readonly tried: number;
  readonly failed: number;
  /** The number of messages that ended, and how many of them failed permanently. */
  readonly ended: number;
  readonly given_up: number;
  /** The number of successful first attempts that exceeded the latency target. */
  readonly late: number;
}

/**
 * The stored state of a canary. The tally `now` belongs to the stable version, and `next` to the
 * canary.
 */
export interface Release {
  /** The canary's version. */
  readonly edition: string;
  /** `trying` means that the canary runs beside the stable version. */
  readonly state: 'trying' | 'promoted' | 'rolled-back';
  /** The percentage of the messages that the canary receives. */
  readonly share: number;
  /** The initial share that the program configured. If that changes, the trial starts again. */
  readonly asked: number;
  readonly since: Millis;
  readonly now: Tally;
  readonly next: Tally;
  /** The reason for the last change of state or share. */
  readonly why: string;
}

export type ReleaseDecision = 'promoted' | 'rolled-back';

/**
 * The release after a promotion (the canary gets all messages) or a rollback (it gets none).
 * Returns null if it is already in that state.
 */
export function decideRelease(
  release: Release,
  state: ReleaseDecision,
  why: string,
  now: Millis,
): Release | null {
  if (release.state === state) return null;
  const share = state === 'promoted' ? 100 : 0;
  return { ...release, state, share, why, since: now };
}

const EMPTY_TALLY: Tally = { tried: 0, failed: 0, ended: 0, given_up: 0, late: 0 };

/** The outcome of one attempt. `ms` is its duration, or null if it failed. */
export interface AttemptOutcome {
  readonly isFirst: boolean;
  readonly isLast: boolean;
  readonly ms: number | null;
}

export class Canary {
  readonly #plan: CanaryPlan;
  readonly #slo: number | null;
  readonly #isPartial: boolean;
  #release: Release;

  /**
   * `stored` is the stored release, which is continued if it is for this version. With `isPartial`
   * the canary counts only one partition of a cluster, so it never widens its share by itself.
   */
  constructor(
    plan: CanaryPlan,
    slo: number | null,
    stored: Release | null,
    now: Millis,
    isPartial: boolean,
  ) {
    this.#isPartial = isPartial;
    this.#plan = plan;
    this.#slo = slo;

    const { version, share } = plan;
    const isSameRelease =
      stored?.edition === version && (stored.state !== 'trying' || stored.asked === share);
    this.#release = isSameRelease ? stored : newRelease(plan, now);
  }

  get release(): Release {
    return this.#release;
  }

  /** Whether the stable version can still take over a message on which the canary has failed. */
  get isTrial(): boolean {
    return this.#release.state !== 'promoted';
  }

  /**
   * The canary's version id if it receives the messages with this ordering key, or null for the
   * stable version.
   */
  versionForKey(key: string): string | null {
    const { edition: version, share } = this.#release;
    return percentileBucket(`${version} ${key}`) < share ? version : null;
  }

  /**
   * Counts one attempt of the canary, or of the stable version if `version` is null. Returns the
   * changed release if that led to a decision, and otherwise null.
   */
  recordAttempt(
    version: string | null,
    { isFirst, isLast, ms }: AttemptOutcome,
    now: Millis,
  ): Release | null {
    const release = this.#release;
    const isEarlierCanary = version !== null && version !== release.edition;
    if (release.state !== 'trying' || isEarlierCanary) return null;

    const side = version === null ? 'now' : 'next';
    const previous = release[side];
    const failed = Number(ms === null);
    const late = Number(isFirst && ms !== null && this.#slo !== null && ms > this.#slo);
    const tally: Tally = {
      tried: previous.tried + Number(isFirst),
      failed: previous.failed + (isFirst ? failed : 0),
      ended: previous.ended + Number(isLast),
      given_up: previous.given_up + (isLast ? failed : 0),
      late: previous.late + late,
    };
    this.#release = { ...release, [side]: tally };

    const isFault = side === 'next' && failed + late > 0;
    return isFault || tally.tried % JUDGE_EVERY === 0 ? this.#judge(now) : null;
  }

  /**
   * Promotes or rolls back, regardless of the counts. Returns null if the release is already in
   * that state.
   */
  decide(state: ReleaseDecision, why: string, now: Millis): Release | null {
    const decided = decideRelease(this.#release, state, why, now);
    if (decided !== null) this.#release = decided;
    return decided;
  }

  #judge(now: Millis): Release | null {
    const { share } = this.#release;
    const compared = comparisons(this.#release);
    const verdicts = compared.map(([, comparison]) =>
      judgeCanary(comparison, nextShare(share), { odds: ODDS, costMax: this.#plan.costMax }),
    );

    const worse = compared[verdicts.indexOf('worse')];
    if (worse !== undefined) {
      const [what, { now: before, next }] = worse;
      const text = `${what}: ${next.bad} of ${next.of}, against ${before.bad} of ${before.of} for the stable version`;
      return this.decide('rolled-back', text, now);
    }

    if (this.#isPartial || verdicts.includes('open')) return null;
    return this.advance(share, `no worse at ${share} %`, now);
  }

  /**
   * Widens the share from `from` to its next value, or promotes the canary. Returns null if the
   * trial is no longer at that share.
   */
  advance(from: number, why: string, now: Millis): Release | null {
    if (this.#release.state !== 'trying' || this.#release.share !== from) return null;
    if (from >= HALF) return this.decide('promoted', why, now);
    const decided: Release = { ...this.#release, share: HALF, why, since: now };
    // Each share is judged on its own counts. Otherwise a bad hour would count against the version
    // that had more of the traffic then.
    this.#release = { ...decided, now: EMPTY_TALLY, next: EMPTY_TALLY };
    return decided;
  }
}

function newRelease({ version, share }: CanaryPlan, now: Millis): Release {
  return {
    edition: version,
    state: 'trying',
    share,
    asked: share,
    since: now,
    now: EMPTY_TALLY,
    next: EMPTY_TALLY,
    why: 'new',
  };
}

function nextShare(share: number): number {
  return share < HALF ? HALF : 100;
}

const BY_PARTITIONS = 'the other partitions';

/**
 * Decides for a whole cluster whether to promote or roll back, from the release of each partition.
 * Returns null if nothing is decided. The first rule that applies wins:
 * 1. An operator has decided. That decision goes to the first partition, whose `why` then reads
 *    "decided by <name>".
 * 2. Any partition has rolled the canary back: roll back.
 * 3. The summed counts of the partitions at one share show that it is worse: roll back.
 */
export function fleetVerdict(
  { costMax }: CanaryPlan,
  releases: readonly (Release | null)[],
): { to: ReleaseDecision; by: string } | null {
  const first = releases[0];
  const by = /^decided by (.*)$/s.exec(first?.why ?? '')?.[1] ?? BY_PARTITIONS;
  if (first != null && by !== BY_PARTITIONS) return { to: first.state as ReleaseDecision, by };

  const known = releases.filter((release) => release !== null);
  if (known.some(({ state }) => state === 'rolled-back')) return { to: 'rolled-back', by };

  const trying = known.filter(({ state }) => state === 'trying');
  for (const share of new Set(trying.map((release) => release.share))) {
    const atShare = trying.filter((release) => release.share === share);
    if (judgeSum(atShare, share, costMax).includes('worse')) return { to: 'rolled-back', by };
  }
  return null;
}

/**
 * The share that all partitions should move to, or null to stay. Call it when `fleetVerdict` has
 * returned null. Widening the share needs the counts of every partition.
 */
export function fleetStep(
  { costMax }: CanaryPlan,
  releases: readonly (Release | null)[],
): { share: number; why: string } | null {
  const known = releases.filter((release) => release !== null);
  const [furthest] = known.toSorted((a, b) => b.share - a.share);
  if (furthest?.state === 'promoted') return furthest;
  // Wait while the partitions were configured with different initial shares.
  if (furthest === undefined || known.some(({ asked }) => asked !== furthest.asked)) return null;
  // Some partitions have missed the last increase.
  if (known.some(({ share }) => share < furthest.share)) return furthest;

  if (known.length < releases.length) return null;
  const verdicts = judgeSum(known, furthest.share, costMax);
  if (verdicts.some((verdict) => verdict !== 'harmless')) return null;

  const { failed, tried } = sumTallies(known.map(({ next }) => next));
  const why = `no worse at ${furthest.share} % on all partitions: ${failed} of ${tried} first attempts failed`;
  return { share: nextShare(furthest.share), why };
}

/** Judges the summed counts of releases that are all at `share`. */
function judgeSum(parts: readonly Release[], share: number, costMax: number): CanaryVerdict[] {
  const total = {
    now: sumTallies(parts.map(({ now }) => now)),
    next: sumTallies(parts.map(({ next }) => next)),
  };
  return comparisons(total).map(([, comparison]) =>
    judgeCanary(comparison, nextShare(share), { odds: ODDS, costMax }),
  );
}

export function sumTallies(tallies: readonly Tally[]): Tally {
  const sum = (name: keyof Tally): number =>
    tallies.reduce((total, tally) => total + tally[name], 0);
  return {
    tried: sum('tried'),
    failed: sum('failed'),
    ended: sum('ended'),
    given_up: sum('given_up'),
    late: sum('late'),
  };
}

function comparisons({
  now,
  next,
}: Pick<Release, 'now' | 'next'>): readonly (readonly [string, CanaryComparison])[] {
  const compared = (count: (tally: Tally) => FailureCount, allowed = 0): CanaryComparison => ({
    now: count(now),
    next: count(next),
    allowed,
  });
  return [
    ['first attempts failed', compared(({ tried, failed }) => ({ of: tried, bad: failed }))],
    [
      'messages failed permanently',
      compared(({ ended, given_up }) => ({ of: ended, bad: given_up })),
    ],
    [
      'latency target missed',
      compared(({ tried, failed, late }) => ({ of: tried - failed, bad: late }), LATE_ALLOWED),
    ],
  ];
}

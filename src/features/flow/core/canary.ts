/**
 * The next edition of one agent beside the one that works now: who has a message, how both do, and when that is decided. By its ordering
 * key a message belongs to one of them, and a key that went over stays there while the share grows. Owns the record of it; says nothing,
 * keeps no time. The rule is `judgeCanary` (structures); what it is held to here stands below.
 */
import type { Millis } from '../../../core/kernel/index.ts';
import { type CanaryVerdict, type Compared, type Counted, judgeCanary, percentileOf } from '../../../core/structures/canary.ts';
import type { NextEdition } from './plan.ts';

const HALF = 50; // after its first share half of the messages, then all
/** Wrong in one of a hundred releases: two rates of three things each, at two shares, have a part of that each. */
const ODDS = 100 * (2 * 3 * 2);
const LOOK_EVERY = 16; // messages that went well, until somebody looks whether that is enough
const LATE_ALLOWED = 50_000; // of a million: what a p95 says

/** What one edition did since the share last changed, by its messages. */
export interface Tally {
  /** First tries that ended, and those that failed. */
  readonly tried: number;
  readonly failed: number;
  /** Messages that came to an end, and those that it gave up. */
  readonly ended: number;
  readonly given_up: number;
  /** Of the first tries that worked those over the target. */
  readonly late: number;
}

export interface Release {
  readonly edition: string;
  /** trying: beside the other one. */
  readonly state: 'trying' | 'promoted' | 'rolled-back';
  /** Percent of the messages. */
  readonly share: number;
  /** What the program asked for: another wish begins anew. */
  readonly asked: number;
  readonly since: Millis;
  readonly now: Tally;
  readonly next: Tally;
  /** Of the last step: by whom or what. */
  readonly why: string;
}

export type Decided = 'promoted' | 'rolled-back';

/** promoted: it has all messages from here on. rolled-back: none. Null: it is so already. */
export function decideRelease(release: Release, state: Decided, why: string, now: Millis): Release | null {
  return release.state === state ? null : { ...release, state, share: state === 'promoted' ? 100 : 0, why, since: now };
}

const NONE: Tally = { tried: 0, failed: 0, ended: 0, given_up: 0, late: 0 };

/** One end of a try. `ms` is null where it failed. */
export interface Judged {
  readonly isFirst: boolean;
  readonly isLast: boolean;
  readonly ms: number | null;
}

export class Canary {
  readonly #plan: NextEdition;
  readonly #slo: number | null;
  readonly #isPartial: boolean;
  #release: Release;

  /** `kept`: what was decided before, if it was about this edition. `isPartial`: it counts one partition, so it never advances by itself. */
  constructor(plan: NextEdition, slo: number | null, kept: Release | null, now: Millis, isPartial: boolean) {
    this.#isPartial = isPartial;
    this.#plan = plan;
    this.#slo = slo;
    const { edition, share } = plan;
    const isSame = kept?.edition === edition && (kept.state !== 'trying' || kept.asked === share);
    this.#release = isSame
      ? kept
      : { edition, state: 'trying', share, asked: share, since: now, now: NONE, next: NONE, why: 'new' };
  }

  get release(): Release {
    return this.#release;
  }

  /** Whether what this edition gives up can still be done by the other one. */
  get isTrial(): boolean {
    return this.#release.state !== 'promoted';
  }

  /** The edition that has what is ordered by this key; null = the one that works now. */
  editionOf(key: string): string | null {
    const { edition, share } = this.#release;
    return percentileOf(`${edition} ${key}`) < share ? edition : null;
  }

  /** Counts one try. Answers what that decided, with the numbers that did; null = nothing. */
  note(edition: string | null, { isFirst, isLast, ms }: Judged, now: Millis): Release | null {
    const release = this.#release;
    if (release.state !== 'trying' || (edition !== null && edition !== release.edition)) return null;
    const side = edition === null ? 'now' : 'next';
    const one = release[side];
    const [failed, late] = [Number(ms === null), Number(isFirst && ms !== null && this.#slo !== null && ms > this.#slo)];
    const tally: Tally = {
      tried: one.tried + Number(isFirst),
      failed: one.failed + (isFirst ? failed : 0),
      ended: one.ended + Number(isLast),
      given_up: one.given_up + (isLast ? failed : 0),
      late: one.late + late,
    };
    this.#release = { ...release, [side]: tally };
    const isFault = side === 'next' && failed + late > 0;
    return isFault || tally.tried % LOOK_EVERY === 0 ? this.#judge(now) : null;
  }

  /** What a person decides, whatever the numbers say. Null: it is so already. */
  decide(state: Decided, why: string, now: Millis): Release | null {
    const decided = decideRelease(this.#release, state, why, now);
    if (decided !== null) this.#release = decided;
    return decided;
  }

  #judge(now: Millis): Release | null {
    const { share } = this.#release;
    const then = share < HALF ? HALF : 100;
    const things = comparisons(this.#release);
    const verdicts = things.map(([, one]) => judgeCanary(one, then, { odds: ODDS, costMax: this.#plan.costMax }));
    const worse = things[verdicts.indexOf('worse')];
    if (worse !== undefined) {
      const [what, { now: before, next }] = worse;
      const text = `${what}: ${next.bad} of ${next.of}, against ${before.bad} of ${before.of} for the stable version`;
      return this.decide('rolled-back', text, now);
    }
    return this.#isPartial || verdicts.includes('open') ? null : this.advance(share, `no worse at ${share} %`, now);
  }

  /** Takes the step after the share `from`. Null if the trial is no longer at that share. */
  advance(from: number, why: string, now: Millis): Release | null {
    if (this.#release.state !== 'trying' || this.#release.share !== from) return null;
    if (from >= HALF) return this.decide('promoted', why, now);
    const decided: Release = { ...this.#release, share: HALF, why, since: now };
    // Each share is judged by itself: a bad hour would count for whoever had more of it.
    this.#release = { ...decided, now: NONE, next: NONE };
    return decided;
  }
}

const BY_PARTITIONS = 'the other partitions';

/**
 * The verdict for all partitions, from the release of each. An operator's decision, which the first partition receives, comes
 * first. Then comes a rollback, by one partition's counts or by their sum at one share.
 */
export function fleetVerdict(
  { costMax }: NextEdition,
  releases: readonly (Release | null)[],
): { to: Decided; by: string } | null {
  const [first, known] = [releases[0], releases.filter((one) => one !== null)];
  const by = /^decided by (.*)$/s.exec(first?.why ?? '')?.[1] ?? BY_PARTITIONS;
  if (by !== BY_PARTITIONS) return { to: first!.state as Decided, by };
  const trying = known.filter(({ state }) => state === 'trying');
  const isWorse = (share: number): boolean =>
    judgeSum(
      trying.filter((one) => one.share === share),
      costMax,
    ).includes('worse');
  if (known.some(({ state }) => state === 'rolled-back') || [...new Set(trying.map(({ share }) => share))].some(isWorse))
    return { to: 'rolled-back', by };
  return null;
}

/** The share that all partitions should reach, if `fleetVerdict` has no verdict. A new step needs the counts of every partition. */
export function fleetStep(
  { costMax }: NextEdition,
  releases: readonly (Release | null)[],
): { share: number; why: string } | null {
  const known = releases.filter((one) => one !== null);
  const [ahead] = known.toSorted((a, b) => b.share - a.share);
  if (ahead?.state === 'promoted') return ahead;
  if (ahead === undefined || known.some(({ asked }) => asked !== ahead.asked)) return null;
  if (known.some(({ share }) => share < ahead.share)) return ahead; // they have missed the last step
  if (known.length < releases.length || judgeSum(known, costMax).some((verdict) => verdict !== 'harmless')) return null;
  const { failed, tried } = sumTallies(known.map(({ next }) => next));
  const why = `no worse at ${ahead.share} % on all partitions: ${failed} of ${tried} first attempts failed`;
  return { share: ahead.share < HALF ? HALF : 100, why };
}

/** `parts` have the same share. */
function judgeSum(parts: readonly Release[], costMax: number): CanaryVerdict[] {
  const total = { now: sumTallies(parts.map(({ now }) => now)), next: sumTallies(parts.map(({ next }) => next)) };
  return comparisons(total).map(([, one]) => judgeCanary(one, parts[0]!.share < HALF ? HALF : 100, { odds: ODDS, costMax }));
}

export function sumTallies(tallies: readonly Tally[]): Tally {
  const sum = (name: keyof Tally): number => tallies.reduce((total, one) => total + one[name], 0);
  return { tried: sum('tried'), failed: sum('failed'), ended: sum('ended'), given_up: sum('given_up'), late: sum('late') };
}

function comparisons({ now, next }: Pick<Release, 'now' | 'next'>): readonly (readonly [string, Compared])[] {
  const compared = (count: (one: Tally) => Counted, allowed = 0): Compared => ({ now: count(now), next: count(next), allowed });
  return [
    ['first attempts failed', compared(({ tried, failed }) => ({ of: tried, bad: failed }))],
    ['messages failed permanently', compared(({ ended, given_up }) => ({ of: ended, bad: given_up }))],
    ['latency target missed', compared(({ tried, failed, late }) => ({ of: tried - failed, bad: late }), LATE_ALLOWED)],
  ];
}

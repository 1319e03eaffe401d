/**
 * The time axis of a waterfall chart. It is linear, except that long idle periods are shortened,
 * because a sleep of days would make every step invisible.
 */

const GAP_MS_MIN = 2000;
const GAPS_MAX = 20;

type Interval = Readonly<Record<'from' | 'to', number>>;

export interface TimeScale {
  readonly start: number;
  /** The idle periods that are shortened. */
  readonly gaps: readonly Interval[];
  /** The position of a time on the axis, from 0 to 1. */
  readonly shareAt: (time: number) => number;
  readonly timeAt: (share: number) => number;
}

/**
 * Builds the axis for a set of bars. A period is idle if only waiting bars (`isWait`) cover it, or
 * none. It becomes a gap if it is longer than `GAP_MS_MIN` and than twice the total busy time. If
 * there would be more than `GAPS_MAX` gaps, the axis stays linear.
 */
export function timeScale(bars: readonly (Interval & { readonly isWait?: boolean })[]): TimeScale {
  const totalLength = (intervals: readonly Interval[]): number =>
    intervals.reduce((sum, { from, to }) => sum + to - from, 0);
  const end = bars.reduce((most, { to }) => Math.max(most, to), 0);
  const start = bars.reduce((least, { from }) => Math.min(least, from), end);
  const idle: Interval[] = [];
  let busyUntil = start;
  for (const { from, to } of [
    ...bars.filter(({ isWait }) => isWait !== true),
    { from: end, to: end },
  ].toSorted((a, b) => a.from - b.from)) {
    if (from > busyUntil) idle.push({ from: busyUntil, to: from });
    busyUntil = Math.max(busyUntil, to);
  }
  const busyMs = end - start - totalLength(idle);
  const long = idle.filter(
    ({ from, to }) => busyMs > 0 && to - from > Math.max(GAP_MS_MIN, 2 * busyMs),
  );
  const gaps = long.length > GAPS_MAX ? [] : long;
  // Map the boundaries of the periods to positions. Periods alternate between normal ones, which
  // keep their length, and gaps. The gaps together get a third of the length of the rest, which is
  // a quarter of the axis.
  const unshortenedMs = end - start - totalLength(gaps);
  const times = [start, ...gaps.flatMap(({ from, to }) => [from, to]), end];
  const positions = [0];
  for (let i = 1; i < times.length; i++) {
    positions.push(
      positions[i - 1]! +
        (i % 2 === 0 ? unshortenedMs / 3 / gaps.length : times[i]! - times[i - 1]!),
    );
  }
  const shares = positions.map((place) => place / (positions.at(-1) || 1));
  return {
    start,
    gaps,
    shareAt: (time) => interpolate(time, times, shares),
    timeAt: (share) => interpolate(share, shares, times),
  };
}

/**
 * Piecewise linear interpolation over ascending `xs`. Outside their range, it returns the first or
 * the last of `ys`.
 */
function interpolate(x: number, xs: readonly number[], ys: readonly number[]): number {
  const i = xs.findIndex((one) => one >= x);
  return i <= 0
    ? ys.at(i)!
    : ys[i - 1]! + ((ys[i]! - ys[i - 1]!) * (x - xs[i - 1]!)) / (xs[i]! - xs[i - 1]!);
}

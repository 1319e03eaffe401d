/** Line and band charts as inline SVG. */

export interface Chart {
  /** Read out in place of the picture. */
  readonly title: string;
  readonly height: number;
  /** One position for each value, ascending. */
  readonly x: readonly number[];
  readonly xTicks: readonly (readonly [position: number, label: string])[];
  /** `style` is a CSS class. */
  readonly lines: readonly { readonly style: string; readonly values: readonly number[] }[];
  readonly bands?: readonly {
    readonly style: string;
    readonly low: readonly number[];
    readonly high: readonly number[];
  }[];
  readonly format: (value: number) => string;
  readonly logarithmic?: boolean;
}

const WIDTH = 920;
const MARGIN = { left: 64, right: 24, top: 10, bottom: 26 };
const DAY_MS = 86_400_000;

export function renderChart({
  title,
  height,
  x,
  xTicks,
  lines,
  bands = [],
  format,
  logarithmic = false,
}: Chart): string {
  const all = [
    ...lines.flatMap(({ values }) => values),
    ...bands.flatMap(({ low, high }) => [...low, ...high]),
  ];
  const least = all.reduce((a, b) => Math.min(a, b));
  const most = all.reduce((a, b) => Math.max(a, b));
  const ticks = logarithmic ? logarithmicTicks(least, most) : linearTicks(least, most);
  const scale = logarithmic ? Math.log : (value: number): number => value;
  const bottom = scale(ticks[0]!);
  const top = scale(ticks.at(-1)!);
  const left = (position: number): string =>
    (
      MARGIN.left +
      ((position - x[0]!) / (x.at(-1)! - x[0]!)) * (WIDTH - MARGIN.left - MARGIN.right)
    ).toFixed(1);
  const down = (value: number): string =>
    (
      MARGIN.top +
      ((top - scale(value)) / (top - bottom)) * (height - MARGIN.top - MARGIN.bottom)
    ).toFixed(1);
  const points = (values: readonly number[]): string[] =>
    values.map((value, at) => `${left(x[at]!)},${down(value)}`);
  return [
    `<svg viewBox="0 0 ${WIDTH} ${height}" role="img" aria-label="${escapeHtml(title)}">`,
    ...ticks.map(
      (tick) =>
        `<path class="grid" d="M${MARGIN.left},${down(tick)}H${WIDTH - MARGIN.right}"/>` +
        `<text x="${MARGIN.left - 8}" y="${down(tick)}" dy="4" text-anchor="end">${format(tick)}</text>`,
    ),
    ...xTicks.map(
      ([position, label]) =>
        `<text x="${left(position)}" y="${height - 6}" text-anchor="middle">${label}</text>`,
    ),
    ...bands.map(
      ({ style, low, high }) =>
        `<polygon class="${style}" points="${[...points(low), ...points(high).toReversed()].join(' ')}"/>`,
    ),
    ...lines.map(
      ({ style, values }) => `<polyline class="${style}" points="${points(values).join(' ')}"/>`,
    ),
    '</svg>',
  ].join('\n');
}

/** At most ten ticks, each at the first session of a year, a month or a day. */
export function dateTicks(dates: readonly string[]): Chart['xTicks'] {
  const days = (Date.parse(dates.at(-1)!) - Date.parse(dates[0]!)) / DAY_MS;
  const chars = days > 1100 ? 4 : days > 90 ? 7 : 10;
  const starts = dates.filter(
    (date, at) => at > 0 && date.slice(0, chars) !== dates[at - 1]!.slice(0, chars),
  );
  const every = Math.ceil(starts.length / 10);
  return starts
    .filter((_, at) => at % every === 0)
    .map((date) => [Date.parse(date), date.slice(0, chars)]);
}

export function escapeHtml(text: string): string {
  return text.replaceAll(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`);
}

function linearTicks(least: number, most: number): number[] {
  const range = Math.max(most - least, Math.abs(most) / 100, 0.01);
  const unit = 10 ** Math.floor(Math.log10(range / 6));
  const step = unit * ([1, 2, 5].find((factor) => range / (unit * factor) <= 6) ?? 10);
  const last = Math.ceil(most / step);
  const first = Math.min(last - 1, Math.floor(least / step));
  return Array.from({ length: last - first + 1 }, (_, at) => (first + at) * step + 0);
}

function logarithmicTicks(least: number, most: number): number[] {
  const first = Math.floor(Math.log10(least));
  const last = Math.ceil(Math.log10(most));
  return Array.from({ length: last - first + 1 }, (_, at) => 10 ** (first + at));
}

/**
 * A small chart of values in equal intervals. The pointer or the arrow keys choose an interval,
 * whose values replace the totals.
 */
import { useState } from 'preact/hooks';
import type { Tone, View } from '../format.ts';
import './time-chart.css';

export interface TimeChartProps<T> {
  readonly title: string;
  readonly href: string;
  readonly shape: 'bars' | 'lines';
  readonly points: readonly T[];
  readonly total: T;
  /** Later series are drawn in front. A null value leaves a gap. */
  readonly series: readonly {
    readonly name: string;
    readonly tone: Tone;
    readonly value: (point: T) => number | null;
  }[];
  readonly format: (value: number) => string;
  readonly timeOf: (point: T) => string;
  /** Replaces the formatted value of a point or of the total. */
  readonly describe?: (point: T) => string;
  /** The label of the right end. Default: `now`. */
  readonly end?: string;
}

export function TimeChart<T>(props: TimeChartProps<T>): View {
  const {
    title,
    href,
    shape,
    points,
    total,
    series,
    format,
    timeOf: formatTime,
    describe,
    end = 'now',
  } = props;
  const [chosen, setChosen] = useState<number | null>(null);
  const last = points.length - 1;
  const choose = (index: number): void => setChosen(Math.max(0, Math.min(last, index)));
  const point = points[chosen ?? -1];
  const peak = Math.max(0, ...series.flatMap(({ value }) => points.map((one) => value(one) ?? 0)));
  const scaledHeight = (value: number): number => Math.max(2, (100 * value) / (peak || 1));
  // Each interval is 1 unit wide, and the chart is 100 units high. A line starts with a short dash,
  // so that an isolated value is visible.
  const svgPath = (values: readonly (number | null)[]): string =>
    values
      .map((value, i) => {
        if (shape === 'bars') {
          return value ? `M${i + 0.12} 100v${-scaledHeight(value)}h.76V100z` : '';
        }
        if (value === null) return '';
        return values[i - 1] == null
          ? `M${i + 0.2} ${100 - scaledHeight(value)}h.6`
          : `L${i + 0.5} ${100 - scaledHeight(value)}`;
      })
      .join('');
  const formatValue = (value: number | null): string => (value === null ? '–' : format(value));
  const onPointerMove = ({ clientX, currentTarget }: PointerEvent): void => {
    const { left, width } = (currentTarget as Element).getBoundingClientRect();
    choose(Math.floor((points.length * (clientX - left)) / width));
  };
  const onKeyDown = ({ key }: KeyboardEvent): void => {
    if (key === 'ArrowLeft' || key === 'ArrowRight') {
      choose((chosen ?? last) + (key === 'ArrowLeft' ? -1 : 1));
    }
  };
  const announced = point ?? points[last]!;
  return (
    <section class="panel time-chart" aria-label={title}>
      <div class="time-chart-row">
        <h2>
          <a href={href}>{title}</a>
        </h2>
        {point === undefined ? peak > 0 && `peak ${format(peak)}` : formatTime(point)}
      </div>
      <div class="row">
        {series.map(({ name, tone, value }) => (
          <span class={`time-chart-key tone-${tone}`}>
            <b>{describe?.(point ?? total) ?? formatValue(value(point ?? total))}</b> {name}
          </span>
        ))}
      </div>
      <div
        role="slider"
        tabindex={0}
        aria-label={`${title} by interval`}
        aria-valuemin={0}
        aria-valuemax={last}
        aria-valuenow={chosen ?? last}
        aria-valuetext={`${formatTime(announced)}: ${series.map(({ name, value }) => `${describe?.(announced) ?? formatValue(value(announced))} ${name}`).join(', ')}`}
        onPointerMove={onPointerMove}
        onPointerLeave={() => setChosen(null)}
        onKeyDown={onKeyDown}
        onBlur={() => setChosen(null)}
      >
        <svg viewBox={`0 0 ${points.length} 100`} preserveAspectRatio="none" aria-hidden="true">
          <path
            class="time-chart-grid"
            d={[0, 50, 100].map((y) => `M0 ${y}H${points.length}`).join('')}
          />
          {chosen !== null && <rect x={chosen} width="1" height="100" />}
          {series.map(({ tone, value }) => (
            <path class={`time-chart-${shape} tone-${tone}`} d={svgPath(points.map(value))} />
          ))}
        </svg>
      </div>
      <div class="time-chart-row">
        <span>{formatTime(points[0]!)}</span>
        {end}
      </div>
    </section>
  );
}

/**
 * A waterfall chart: nested lanes with bars on a common time axis. Long periods in which everything
 * waits are shortened and shaded.
 */
import { useEffect, useState } from 'preact/hooks';
import { formatDuration } from '../../../../core/kernel/duration.ts';
import { type Tone, type View, formatInteger } from '../format.ts';
import { timeScale } from './time-scale.ts';
import './timeline.css';

/** The number of lanes that are shown at first. "Show more" doubles it. */
const LANES_PER_STEP = 200;
const DEPTH_MAX = 8;

export interface Bar {
  /** Epoch milliseconds. A null end means that it is still going on. */
  readonly from: number;
  readonly to: number | null;
  readonly label?: string;
  readonly tone?: Tone;
  readonly isWait?: boolean;
  /** Drawn as a thin line, and not counted in the lane's duration. */
  readonly isAside?: boolean;
}

export interface Lane {
  readonly label: string;
  /** `kind` is shown before the label, and `note` after it. */
  readonly kind?: string;
  readonly note?: string;
  readonly tone?: Tone;
  readonly href?: string;
  /** The nesting level. The deeper lanes that follow this one are its children. */
  readonly depth?: number;
  readonly current?: boolean;
  readonly bars: readonly Bar[];
}

export function Timeline({
  label,
  lanes,
}: {
  readonly label: string;
  readonly lanes: readonly Lane[];
}): View {
  const [laneLimit, setShown] = useState(LANES_PER_STEP);
  const [folded, setFolded] = useState<readonly string[]>([]);
  const now = Date.now();
  const [, redraw] = useState(0);
  // While a bar has no end, the chart is redrawn every second.
  const hasRunningBar = lanes.some(({ bars }) => bars.some(({ to }) => to === null));
  useEffect(() => {
    const timer = hasRunningBar
      ? setInterval(() => document.hidden || redraw(Date.now()), 1000)
      : undefined;
    return () => clearInterval(timer);
  }, [hasRunningBar]);
  const barEnd = ({ from, to }: Bar): number => Math.max(from, to ?? now);
  const { start, shareAt, timeAt, gaps } = timeScale(
    lanes.flatMap(({ bars }) => bars.map((bar) => ({ ...bar, to: barEnd(bar) }))),
  );
  const positionStyle = (from: number, to: number) => ({
    left: `${100 * shareAt(from)}%`,
    width: `${100 * (shareAt(to) - shareAt(from))}%`,
  });
  const renderBar = (bar: Bar): View => {
    const title = `${bar.label === undefined ? '' : `${bar.label}: `}${formatDuration(barEnd(bar) - bar.from)}, from +${formatDuration(bar.from - start)}`;
    const shape =
      bar.isAside === true
        ? 'aside'
        : bar.isWait !== true
          ? 'work'
          : bar.to === bar.from
            ? 'instant'
            : 'wait';
    return (
      <span
        class={`bar bar-${shape} tone-${bar.tone ?? 'ok'}`}
        title={title}
        style={positionStyle(bar.from, barEnd(bar))}
      />
    );
  };
  const laneKey = (lane: Lane): string => lane.href ?? lane.label;
  const renderLane = ([i, lane]: readonly [number, Lane]): View => {
    const { depth = 0, kind = '', bars } = lane;
    const key = laneKey(lane);
    const name = `${kind} ${lane.label}`.trim();
    const timed = bars.filter(
      ({ isAside, isWait, from, to }) => isAside !== true && !(isWait === true && from === to),
    );
    const toggle = (): void =>
      setFolded(folded.includes(key) ? folded.filter((one) => one !== key) : [...folded, key]);
    return (
      <div
        key={key}
        class={`lane tone-${lane.tone ?? 'idle'}`}
        data-row
        aria-current={lane.current}
      >
        <div class="lane-name" style={{ '--depth': Math.min(DEPTH_MAX, depth) }}>
          {(lanes[i + 1]?.depth ?? 0) > depth && (
            <button
              type="button"
              aria-label={`Parts of ${name}`}
              aria-expanded={!folded.includes(key)}
              onClick={toggle}
            />
          )}
          <a href={lane.href}>
            <span class="dim">{kind}</span> {lane.label} <small class="toned">{lane.note}</small>
          </a>
        </div>
        <div
          class="lane-track"
          onClick={({ currentTarget }) => currentTarget.parentElement!.querySelector('a')!.click()}
        >
          {gaps.map(({ from, to }) => (
            <span class="lane-gap" style={positionStyle(from, to)} />
          ))}
          {bars.map(renderBar)}
        </div>
        <span class="dim">
          {timed.length > 0 && formatDuration(Math.max(...timed.map(barEnd)) - timed[0]!.from)}
        </span>
      </div>
    );
  };
  // Leave out the descendants of folded lanes, which are the deeper lanes that follow them.
  let foldedDepth = Infinity;
  const unfolded = [...lanes.entries()].filter(([, lane]) => {
    if ((lane.depth ?? 0) > foldedDepth) return false;
    foldedDepth = folded.includes(laneKey(lane)) ? (lane.depth ?? 0) : Infinity;
    return true;
  });
  const shown = Math.max(laneLimit, unfolded.findIndex(([, { current }]) => current) + 1);
  return (
    <div class="timeline" role="group" aria-label={label}>
      <div class="lane axis">
        <span>{gaps.length > 0 && 'Shaded waits are not to scale'}</span>
        <div>
          {[0, 0.5, 1].map((part) => (
            <span>{part === 0 ? '0' : formatDuration(timeAt(part) - start)}</span>
          ))}
        </div>
        <span />
      </div>
      {unfolded.slice(0, shown).map(renderLane)}
      {unfolded.length > shown && (
        <button type="button" class="more" onClick={() => setShown(shown * 2)}>
          Show more ({formatInteger(unfolded.length - shown)} left)
        </button>
      )}
    </div>
  );
}

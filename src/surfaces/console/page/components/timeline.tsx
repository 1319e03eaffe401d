/** Bars on a common time axis, one lane for each row. */
import { useState } from 'preact/hooks';
import { formatDuration } from '../../../../core/kernel/duration.ts';
import { type Tone, type View, whole } from '../figures.ts';
import './timeline.css';

const LANES_PER_STEP = 200;

export interface Bar {
  /** Epoch milliseconds. A null end means that it is still going on. */
  readonly from: number;
  readonly to: number | null;
  readonly label?: string;
  readonly tone?: Tone;
  readonly href?: string;
}

export interface Lane {
  readonly label: string;
  readonly href?: string;
  /** Indents the label. */
  readonly depth?: number;
  readonly current?: boolean;
  readonly bars: readonly Bar[];
}

export function Timeline({ label, lanes }: { readonly label: string; readonly lanes: readonly Lane[] }): View {
  const [shown, setShown] = useState(LANES_PER_STEP);
  const now = Date.now();
  const endOf = ({ from, to }: Bar): number => Math.max(from, to ?? now);
  const extentOf = (bars: readonly Bar[]): [start: number, span: number] => {
    const first = bars.reduce((least, { from }) => Math.min(least, from), Infinity);
    return [first, bars.reduce((most, bar) => Math.max(most, endOf(bar) - first), 0)];
  };
  const [start, span] = extentOf(lanes.flatMap((lane) => lane.bars));
  const share = (ms: number): string => `${(100 * ms) / (span || 1)}%`;
  const draw = (bar: Bar): View => {
    const title = `${bar.label === undefined ? '' : `${bar.label}: `}${formatDuration(endOf(bar) - bar.from)}, from +${formatDuration(bar.from - start)}`;
    const style = { left: share(bar.from - start), width: share(endOf(bar) - bar.from) };
    const Tag = bar.href === undefined ? 'span' : 'a';
    return (
      <Tag class={`bar tone-${bar.tone ?? 'ok'}`} href={bar.href} title={title} style={style}>
        {bar.label}
      </Tag>
    );
  };
  return (
    <div class="timeline" role="group" aria-label={label}>
      <div class="lane axis">
        <span />
        <div>
          {[0, 0.5, 1].map((part) => (
            <span>{part === 0 ? '0' : formatDuration(span * part)}</span>
          ))}
        </div>
        <span />
      </div>
      {lanes.slice(0, shown).map((lane) => (
        <div class="lane" data-row aria-current={lane.current}>
          <a href={lane.href} title={lane.label} style={{ paddingLeft: Math.min(8, lane.depth ?? 0) * 12 }}>
            {lane.label}
          </a>
          <div>{lane.bars.map(draw)}</div>
          <span class="dim">{lane.bars.length > 0 && formatDuration(extentOf(lane.bars)[1])}</span>
        </div>
      ))}
      {lanes.length > shown && (
        <button type="button" class="more" onClick={() => setShown(shown * 2)}>
          Show more ({whole(lanes.length - shown)} left)
        </button>
      )}
    </div>
  );
}

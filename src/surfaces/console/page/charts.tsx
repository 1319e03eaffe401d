/**
 * Two SVG charts of a mesh's last operation, in which many agents act at a common target time T.
 *
 * The dispatch chart has one row per class of agents. Its `dots` are a sample of those agents: `toldMs` is how long before T an
 * agent was sent the operation, and `readyMs` how long before T it was ready. The arrival chart is a histogram of the commit
 * times around T, with a logarithmic count axis.
 */
import type { BootData } from './cells.ts';
import type { Operation } from './mesh-types.ts';
import { formatInteger, type View } from './format.ts';
import { formatDuration } from '../../../core/kernel/duration.ts';

const FROM_MS = -10; // the arrival histogram starts 10 ms before T, and has bins of `STEP_MS`
const STEP_MS = 0.5;
const WIDTH = 640;
const HEIGHT = 160;

/**
 * `boot.classes` has the name of each class, and `told` counts its invited agents. `(at * 7) % 9` spreads the dots vertically.
 */
export function DispatchChart({ last, boot }: { readonly last: Operation; readonly boot: BootData }): View {
  const left = 76;
  const right = 612;
  // Class 5 is people, who take no part in timed operations.
  const classes = last.classes.filter(({ agentClass, told }) => agentClass < 5 && told > 0);
  const maxLeadMs = Math.max(50, ...classes.flatMap(({ dots }) => dots.map(({ toldMs }) => toldMs)));
  // Earlier is further left. The scale is logarithmic, so that it shows both milliseconds and seconds.
  const x = (ms: number): number =>
    right - (Math.log10(1 + Math.max(0, ms) / 10) / Math.log10(1 + maxLeadMs / 10)) * (right - left);
  const row = (i: number): number => 16 + (i * (HEIGHT - 50)) / Math.max(1, classes.length - 1);
  const middle = (HEIGHT - 34) / 2;
  const ticks = [10, 100, 1_000, 10_000].filter((ms) => ms < maxLeadMs);
  return (
    <svg viewBox={`0 0 ${WIDTH} ${HEIGHT}`} role="img" aria-label="Send and ready times by class">
      {ticks.map((ms) => (
        <>
          <line class="grid" x1={x(ms)} x2={x(ms)} y1="4" y2={HEIGHT - 20} />
          <text x={x(ms)} y={HEIGHT - 5} text-anchor="middle">{`−${formatDuration(ms)}`}</text>
        </>
      ))}
      {classes.map(({ agentClass, dots, tookMs }, i) => {
        const earliestMs = Math.max(0, ...dots.map(({ toldMs }) => toldMs));
        return (
          <>
            <path class="way" d={`M${x(earliestMs)} ${row(i)}L${right} ${middle}`} />
            {dots.map(({ toldMs }, at) => (
              <circle class="told" cx={x(toldMs)} cy={row(i) + ((at * 7) % 9) - 4} r="1.5" />
            ))}
            {dots.map(
              ({ readyMs }, at) =>
                readyMs !== null && (
                  <circle class={readyMs < 0 ? 'late' : 'there'} cx={x(readyMs)} cy={row(i) + ((at * 7) % 9) - 4} r="1.5" />
                ),
            )}
            <text class="hi" x="0" y={row(i) + 4}>
              {boot.classes[agentClass]}
            </text>
            {tookMs !== null && (
              <title>{`${boot.classes[agentClass]}: ready ${formatDuration(tookMs.p50)} after the send`}</title>
            )}
          </>
        );
      })}
      <line class="t" x1={right} x2={right} y1="4" y2={HEIGHT - 20} />
      <circle class="t" cx={right} cy={middle} r="4" />
      <text class="hi" x={right} y={HEIGHT - 5} text-anchor="middle">
        T
      </text>
    </svg>
  );
}

/** `arrival` has the count of each bin. A commit is on time if it is within `windowMs` of T. */
export function ArrivalChart({ last }: { readonly last: Operation }): View {
  const { arrival, windowMs, inWindow, invited } = last;
  const base = HEIGHT - 20;
  const left = 34;
  const bins = arrival.flatMap((count, i) => (count === 0 ? [] : [{ count, at: FROM_MS + i * STEP_MS }]));
  const from = Math.min(-5, ...bins.map(({ at }) => at));
  const until = Math.max(windowMs + 2, ...bins.map(({ at }) => at + STEP_MS));
  const x = (ms: number): number => left + ((ms - from) / (until - from)) * (WIDTH - left - 8);
  const maxLogCount = Math.log10(Math.max(10, ...arrival)) * 1.08;
  const y = (count: number): number => base - (Math.log10(Math.max(1, count)) / maxLogCount) * (base - 8);
  const gridCounts = [10, 100, 1_000, 10_000].filter((count) => Math.log10(count) < maxLogCount);
  const ticks = Array.from({ length: 13 }, (_, i) => i * (until > 30 ? 10 : 5)).filter((ms) => ms <= until);
  return (
    <svg
      viewBox={`0 0 ${WIDTH} ${HEIGHT}`}
      role="img"
      aria-label={`${formatInteger(inWindow)} of ${formatInteger(invited)} committed within ${windowMs} ms of T`}
    >
      <rect
        class="window"
        x={x(Math.max(from, -windowMs))}
        width={x(windowMs) - x(Math.max(from, -windowMs))}
        y="4"
        height={base - 4}
      />
      {gridCounts.map((count) => (
        <>
          <line class="grid" x1={left} x2={WIDTH - 8} y1={y(count)} y2={y(count)} />
          <text x={left - 5} y={y(count) + 4} text-anchor="end">
            {count >= 1_000 ? `${count / 1_000}k` : count}
          </text>
        </>
      ))}
      {bins.map(({ count, at }) => (
        <rect
          class={at >= windowMs ? 'late' : 'there'}
          x={x(at)}
          width={Math.max(1, x(at + STEP_MS) - x(at) - 0.5)}
          y={y(count)}
          height={Math.max(1.5, base - y(count))}
        />
      ))}
      <line class="t" x1={x(0)} x2={x(0)} y1="4" y2={base} />
      {ticks.map((ms) => (
        <text class={ms === 0 ? 'hi' : ''} x={x(ms)} y={HEIGHT - 5} text-anchor="middle">
          {ms === 0 ? 'T' : `+${ms} ms`}
        </text>
      ))}
    </svg>
  );
}

/**
 * Charts of the throughput, latency, failures and spending of a fleet or one of its agents over
 * time.
 */
import { estimateSuffix } from '../../../../../core/kernel/cost-estimate.ts';
import { TimeChart } from '../../components/time-chart.tsx';
import {
  endpoint,
  formatDollars,
  formatDuration,
  link,
  Load,
  type Schema,
  Select,
  useLive,
  useQuery,
  type View,
  formatInteger,
} from '../../ui.ts';
import { type Fleet, messagesLink, notices } from './fleets-parts.tsx';
import './fleets-charts.css';

const RANGES = [
  ['1h', 'Last hour'],
  ['24h', 'Last 24 hours'],
  ['7d', 'Last 7 days'],
  ['30d', 'Last 30 days'],
] as const;

export function Charts({
  fleet: { name, agents, budget, notes: fleetNotes },
}: {
  readonly fleet: Fleet;
}): View {
  const { range = '1h', agent } = useQuery();
  const series = useLive(endpoint('/fleets/{fleet}/series', { fleet: name, range, agent }));
  const dateFormat = range === '1h' ? {} : ({ month: 'short', day: 'numeric' } as const);
  const formatTime = ({ at }: Schema<'SeriesPoint'>): string =>
    new Date(at).toLocaleString(undefined, { ...dateFormat, hour: 'numeric', minute: '2-digit' });
  const draw = ({ points, total, notes }: Schema<'FleetSeries'>): View => {
    const common = {
      points,
      total,
      timeOf: formatTime,
      shape: 'bars',
      format: formatInteger,
      href: messagesLink(name, { agent, state: 'completed' }),
    } as const;
    const unit = total.usd === 0 && total.tokens > 0 ? 'tokens' : 'usd';
    return (
      <>
        {notices(notes.filter((note) => !fleetNotes.includes(note)))}
        <div class="fleet-charts">
          <TimeChart
            {...common}
            title="Throughput"
            series={[{ name: 'completed', tone: 'ok', value: (one) => one.completed }]}
          />
          <TimeChart
            {...common}
            title="Latency"
            shape="lines"
            format={formatDuration}
            series={[
              { name: 'p50', tone: 'ok', value: (one) => one.p50Ms },
              { name: 'p95', tone: 'busy', value: (one) => one.p95Ms },
            ]}
          />
          <TimeChart
            {...common}
            title="Failures"
            href={messagesLink(name, { agent, state: 'failed' })}
            series={[
              { name: 'attempts', tone: 'busy', value: (one) => one.failedAttempts },
              { name: 'dead letters', tone: 'bad', value: (one) => one.failed },
            ]}
          />
          <TimeChart
            {...common}
            title={`Spend${estimateSuffix(budget ?? {})}`}
            href={link('/spending', { fleet: name, agent })}
            format={unit === 'usd' ? formatDollars : formatInteger}
            series={[
              { name: unit === 'usd' ? 'spent' : unit, tone: 'ok', value: (one) => one[unit] },
            ]}
          />
        </div>
      </>
    );
  };
  return (
    <>
      <div class="row">
        <Select label="Range" param="range" options={RANGES} />
        <Select
          label="Agent"
          param="agent"
          options={[['', 'All'], ...agents.map((one) => one.name)]}
        />
        {series.data && (
          <span class="dim">One bar is {formatDuration(series.data.intervalMs)}</span>
        )}
      </div>
      <Load of={series}>{draw}</Load>
    </>
  );
}

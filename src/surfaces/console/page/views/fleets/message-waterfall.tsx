/**
 * Turns the timeline of a fleet's message (its attempts, steps, waits and calls) into the nested
 * lanes of a waterfall chart. A lane is one row of the chart, and a bar is a period within a lane.
 * Here a *run* is one execution of a handler.
 */
/// <reference lib="es2024.collection" />
import { estimateFlag, estimateSuffix } from '../../../../../core/kernel/cost-estimate.ts';
import { agentName, operationName } from '../../../../../core/structures/plain-names.ts';
import {
  type Bar,
  formatDollars,
  type Lane,
  linkHere,
  plural,
  type Schema,
  Time,
  type View,
  escapeInvisible,
} from '../../ui.ts';
import { shortType, stateTone } from './fleets-parts.tsx';

type Cost = Schema<'TimelineCost'>;
/**
 * An event of the timeline, or a whole attempt that was merged from the events in `runs`. A handler
 * is suspended while it waits, and runs again afterwards, so one attempt can consist of several
 * runs.
 */
export type Span = Schema<'TimelineEvent'> & { readonly runs?: readonly Schema<'TimelineEvent'>[] };

/** The statuses that are too ordinary to be noted beside a lane's label. */
const ORDINARY_STATUSES = ['completed', 'sent', 'received', 'decided'];

/**
 * Merges the runs of each attempt into one span. In a later run, `continues` is the id of the
 * attempt's first run.
 */
export function mergeRuns(events: readonly Span[]): Span[] {
  return Array.from(
    Map.groupBy(events, ({ id, continues }) => continues ?? id),
    ([id, runs]) => {
      const first = runs[0]!;
      const last = runs.at(-1)!;
      if (runs.length === 1) return { ...first, id };
      const sum = (field: 'usd' | 'tokens'): number =>
        runs.reduce((total, { cost }) => total + (cost?.[field] ?? 0), 0);
      const cost = runs.some((run) => run.cost)
        ? { usd: sum('usd'), tokens: sum('tokens'), ...estimateFlag(runs.map((run) => run.cost)) }
        : undefined;
      const durationMs = last.durationMs === null ? null : last.at + last.durationMs - first.at;
      return { ...first, ...last, id, name: first.name, at: first.at, durationMs, cost, runs };
    },
  );
}

/**
 * Builds one lane for each span, with children after their parent. `waits` says what unfinished
 * messages are waiting for, and `current` is the id of the selected span.
 */
export function buildLanes(
  spans: readonly Span[],
  waits: readonly Schema<'TimelineWait'>[],
  current: string | undefined,
): Lane[] {
  const ids = new Set(spans.map(({ id }) => id));
  const children = Map.groupBy(spans, ({ parent }) => (ids.has(parent ?? '') ? parent : null));
  const lanesOfSubtree = (span: Span, depth: number): Lane[] => {
    const { id, kind, status, cost } = span;
    const childSpans = children.get(id) ?? [];
    const notes = [
      !ORDINARY_STATUSES.includes(status) && status.replace('-', ' '),
      (cost?.usd ?? 0) > 0 && formatDollars(cost!.usd) + estimateSuffix(cost!),
    ];
    // A message that still waits for its first attempt gets a bar without an end.
    const isUnstarted =
      kind === 'message' && childSpans.length === 0 && waits.some(({ message }) => message === id);
    const lane: Lane = {
      ...spanLabels(span),
      depth,
      note: notes.filter(Boolean).join(' · '),
      tone: stateTone(status),
      href: linkHere({ event: id }),
      current: id === current,
      bars: isUnstarted
        ? [{ from: span.at, to: null, tone: 'idle', isWait: true }]
        : buildBars(span),
    };
    return [lane, ...childSpans.flatMap((one) => lanesOfSubtree(one, depth + 1))];
  };
  return (children.get(null) ?? []).flatMap((span) => lanesOfSubtree(span, 0));
}

/**
 * The two texts that name a span: its kind, and a label such as the name of the step, agent or
 * model.
 */
export function spanLabels({ kind, name, agent, model }: Span): {
  readonly kind: string;
  readonly label: string;
} {
  if (model !== undefined) return { kind: 'model', label: escapeInvisible(model) };
  if (kind === 'attempt') {
    return {
      kind: 'agent',
      label:
        agentName(agent!) + (name === 'attempt 1' ? '' : `, ${name.replace('attempt 1, ', '')}`),
    };
  }
  return {
    kind: kind.replace('-', ' '),
    label:
      kind === 'approval' || (kind === 'dead-letter' && name.includes('/'))
        ? ''
        : escapeInvisible(kind === 'step' ? name : operationName(shortType(name))),
  };
}

export function formatCost({ usd, tokens, outputTokens, isEstimate }: Cost): string {
  const output = outputTokens === undefined ? '' : ` (${outputTokens.toLocaleString('en')} output)`;
  return [
    usd > 0 && formatDollars(usd) + estimateSuffix({ isEstimate }),
    plural(tokens, 'token') + output,
  ]
    .filter(Boolean)
    .join(' · ');
}

export function deadline(at: number): View {
  return (
    <>
      <b>{new Date(at).toLocaleString(undefined, { dateStyle: 'medium', timeStyle: 'medium' })}</b>{' '}
      (<Time at={at} />)
    </>
  );
}

/**
 * The bars of one lane. An attempt or a step has a bar for each run, and thin bars for its time in
 * the queue, its suspensions, and the backoff before its retry at `until`. Any other event is one
 * bar. A bar with `to: null` has not ended yet.
 */
function buildBars(span: Span): Bar[] {
  const { kind, at, status, queuedMs = 0, until, runs = [span] } = span;
  const spanEnd = (one: Span): number | null =>
    one.durationMs === null && (one.status === 'running' || one.status === 'waiting')
      ? null
      : one.at + (one.durationMs ?? 0);
  const to = spanEnd(span);
  const tone = status === 'suspended' ? 'ok' : stateTone(status);
  if (kind !== 'attempt' && kind !== 'step') {
    return [{ from: at, to, tone: kind === 'approval' ? 'review' : tone, isWait: true }];
  }
  const waitBar = (label: string, from: number, end: number | null): Bar => ({
    label,
    from,
    to: end,
    tone: 'idle',
    isWait: true,
    isAside: true,
  });
  return [
    ...(queuedMs > 0 ? [waitBar('Queued', at - queuedMs, at)] : []),
    ...(runs.length > 1 ? [waitBar('With its waits', at, to)] : []),
    ...(until !== undefined && to !== null
      ? [waitBar('Backoff', to, until > Date.now() ? null : until)]
      : []),
    ...runs.map((run) => ({ from: run.at, to: spanEnd(run), tone })),
  ];
}

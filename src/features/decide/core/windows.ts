/**
 * Rules over sliding windows of events: thresholds on aggregates, and sequences within a time
 * limit.
 */
import {
  checkArgument,
  getField,
  InvalidOptionError,
  is,
  type OptionRule,
} from '../../../core/kernel/index.ts';
import { AGGREGATES } from './aggregates.ts';
import { aFinite, aValue } from './numbers.ts';

const WINDOW_EVENTS_MAX = 100_000;
const RULES_MAX = 1_000;

/**
 * A rule that aggregates the recent events. It needs `withinMs`, `last` or both. Without `above`
 * and `below` it never fires.
 */
export interface AggregateRule<E> {
  /**
   * `stddev` is the sample standard deviation, `change` the last value minus the first, `drawdown`
   * 1 − last / highest.
   */
  readonly aggregate: 'count' | 'sum' | 'mean' | 'min' | 'max' | 'stddev' | 'change' | 'drawdown';
  /** The number to aggregate. Required, except for `count`. */
  readonly value?: (event: E) => number;
  /** Only these events enter the window. Default: all. */
  readonly where?: (event: E) => boolean;
  /**
   * The window holds the events that are less than this many milliseconds older than the newest
   * event.
   */
  readonly withinMs?: number;
  /** The window holds at most this many events, up to 100,000. */
  readonly last?: number;
  /**
   * With fewer events in the window, the value is null and the rule does not fire. Default: as few
   * as the aggregate needs.
   */
  readonly minEvents?: number;
  /** Fires on every event after which the aggregate is greater than this. */
  readonly above?: number;
  /** Fires on every event after which the aggregate is less than this. */
  readonly below?: number;
  /** After firing, the rule is silent for this many milliseconds. Default: 0. */
  readonly cooldownMs?: number;
}

/**
 * A rule that fires when events match its steps in order of arrival. Other events may come between.
 * It then starts over.
 */
export interface SequenceRule<E> {
  /** One test for each step. */
  readonly sequence: readonly ((event: E) => boolean)[];
  /** The last step must come less than this many milliseconds after the first. */
  readonly withinMs: number;
  /** After firing, the rule is silent for this many milliseconds. Default: 0. */
  readonly cooldownMs?: number;
}

/**
 * The JSON state of window rules, keyed by rule name. `events` holds pairs of a time and a value,
 * `now` is the newest time seen, and `firedAt` is when the rule last fired. If a rule changes so
 * that its `kind` differs, its window starts empty.
 */
export type WindowState = Readonly<
  Record<
    string,
    {
      readonly kind: string;
      readonly events: readonly (readonly number[])[];
      readonly now: number;
      readonly firedAt: number | null;
    }
  >
>;

/** The result of `WindowRules.observe`. */
export interface Observed<N extends string = string> {
  /** The state to keep. */
  readonly state: WindowState;
  /** The names of the rules that fired, in the order of their definition. */
  readonly fired: readonly N[];
  /**
   * Each rule's aggregate, or null with too few events. For a sequence, the number of steps matched
   * so far.
   */
  readonly values: Readonly<Record<N, number | null>>;
}

/** The result of `windowRules`. */
export interface WindowRules<E, N extends string = string> {
  /** The state before the first event. */
  readonly initial: WindowState;
  /**
   * Adds an event that happened at `atMs`. A late event takes its place in time, if that is still
   * within the window.
   */
  observe(state: WindowState, event: E, atMs: number): Observed<N>;
}

type Window = WindowState[string];
type Events = Window['events'];
/**
 * A rule's updated events and value. `holds` is true if its condition is met, regardless of the
 * cooldown.
 */
type RuleEvaluation = {
  readonly events: Events;
  readonly value: number | null;
  readonly holds: boolean;
};

/**
 * Defines named rules over a stream of events. The state keeps only times and numbers, not the
 * events.
 *
 * @throws InvalidOptionError if a rule is invalid. So does `observe`, for an invalid number or a
 *   window of over 100,000 events.
 * @example
 * const guard = windowRules({ burst: { aggregate: 'count', where: (call: Call) => call.failed, withinMs: 60_000, above: 5 } });
 * const { state, fired } = guard.observe(ctx.state, call, ctx.now);
 * ctx.setState(state);
 */
export function windowRules<E, N extends string = string>(
  rules: Readonly<Record<N, AggregateRule<E> | SequenceRule<E>>>,
): WindowRules<E, N> {
  checkArgument('windowRules', 'rules', rules, is.recordOf(aRule));
  const named = Object.entries<AggregateRule<E> | SequenceRule<E>>(rules).map(([name, rule]) => ({
    name: name as N,
    rule: isSequence(rule) ? { ...rule, sequence: [...rule.sequence] } : { ...rule },
    kind: isSequence(rule)
      ? `sequence of ${rule.sequence.length}`
      : rule.aggregate === 'count'
        ? 'count'
        : 'values',
  }));
  checkArgument('windowRules', 'rules', named, is.listOf(is.anything, 1, RULES_MAX));
  return Object.freeze<WindowRules<E, N>>({
    initial: Object.freeze({}),
    observe(state, event, atMs) {
      checkArgument('windowRules.observe', 'state', state, aState);
      checkArgument('windowRules.observe', 'atMs', atMs, aValue);
      const results = named.map(({ name, rule, kind }) => {
        const stored = getField(state, name) as Window | undefined;
        const before = stored?.kind === kind ? stored : { events: [], now: atMs, firedAt: null };
        const now = Math.max(before.now, atMs);
        const recent = before.events.filter(([at]) => now - at! < (rule.withinMs ?? Infinity));
        const { events, value, holds } = isSequence(rule)
          ? advanceSequence(rule, recent, event, atMs, now)
          : updateAggregate(name, rule, recent, event, atMs, now);
        const fires =
          holds && (before.firedAt === null || now - before.firedAt >= (rule.cooldownMs ?? 0));
        return {
          name,
          value,
          fires,
          window: { kind, events, now, firedAt: fires ? now : before.firedAt },
        };
      });
      return {
        state: Object.fromEntries(results.map(({ name, window }) => [name, window])),
        fired: results.filter(({ fires }) => fires).map(({ name }) => name),
        values: Object.fromEntries(
          results.map(({ name, value }) => [name, value]),
        ) as Observed<N>['values'],
      };
    },
  });
}

function isSequence<E>(rule: AggregateRule<E> | SequenceRule<E>): rule is SequenceRule<E> {
  return (rule as Partial<SequenceRule<E>> | null)?.sequence !== undefined;
}

/** Adds an event to the window of an aggregate rule, and evaluates the rule. */
function updateAggregate<E>(
  name: string,
  rule: AggregateRule<E>,
  recent: Events,
  event: E,
  atMs: number,
  now: number,
): RuleEvaluation {
  const {
    aggregate,
    withinMs = Infinity,
    last = Infinity,
    minEvents = 0,
    above = Infinity,
    below = -Infinity,
  } = rule;
  let events = recent;
  if (now - atMs < withinMs && (rule.where === undefined || rule.where(event))) {
    const value = aggregate === 'count' ? 1 : rule.value!(event);
    checkArgument(
      'windowRules.observe',
      `${name}.value(event)`,
      value,
      aggregate === 'drawdown' ? aPositiveValue : aValue,
    );
    events = recent.toSpliced(recent.findLastIndex(([at]) => at! <= atMs) + 1, 0, [atMs, value]);
  }
  events = events.slice(-last);
  if (events.length > WINDOW_EVENTS_MAX) {
    throw new InvalidOptionError(
      `windowRules.observe: the window of "${name}" exceeds ${WINDOW_EVENTS_MAX} events; shorten it or set "last"`,
    );
  }
  const { needs, of } = AGGREGATES[aggregate];
  const value =
    events.length < Math.max(needs, minEvents) ? null : of(events.map((pair) => pair[1]!));
  return { events, value, holds: value !== null && (value > above || value < below) };
}

/**
 * Advances a sequence rule by one event. For such a rule, the stored pairs are partial matches: a
 * start time and the number of steps matched. If two matches have equally many steps, only the one
 * that started later is kept, since it expires last.
 */
function advanceSequence<E>(
  rule: SequenceRule<E>,
  partial: Events,
  event: E,
  atMs: number,
  now: number,
): RuleEvaluation {
  const starts = new Map(partial.map(([start, steps]) => [steps!, start!]));
  if (now - atMs < rule.withinMs) {
    for (const [start, steps] of [[atMs, 0], ...partial] as [number, number][]) {
      if (atMs >= start && rule.sequence[steps]?.(event)) {
        starts.set(steps + 1, Math.max(start, starts.get(steps + 1) ?? start));
      }
    }
  }
  const holds = starts.has(rule.sequence.length);
  return {
    events: holds ? [] : [...starts].map(([steps, start]) => [start, steps]),
    value: Math.max(0, ...starts.keys()),
    holds,
  };
}

/**
 * The validation rule for the values of a `drawdown`, which divides by the highest value. The other
 * validation rules follow.
 */
const aPositiveValue = is.number(1e-50, 1e50);
const aDuration = is.rule(
  'a positive number of milliseconds',
  (value) => Number.isFinite(value) && (value as number) > 0,
);
const aSequenceRule = is.shape<SequenceRule<unknown>>({
  sequence: is.listOf(is.function, 1, 1_000),
  withinMs: is.required(aDuration),
  cooldownMs: is.number(0),
});
const anAggregateRule = is.shape<AggregateRule<unknown>>({
  aggregate: is.required(is.oneOf(...Object.keys(AGGREGATES))),
  value: is.function,
  where: is.function,
  withinMs: aDuration,
  last: is.integer(1, WINDOW_EVENTS_MAX),
  minEvents: is.integer(0, WINDOW_EVENTS_MAX),
  above: aFinite,
  below: aFinite,
  cooldownMs: is.number(0),
});

const aRule: OptionRule = (given, name) => {
  const rule = given as AggregateRule<unknown>;
  if (isSequence(rule)) return aSequenceRule(given, name);
  const problem = anAggregateRule(given, name);
  if (problem !== null) return problem;
  if (rule.withinMs === undefined && rule.last === undefined) {
    return `"${name}" needs "withinMs" or "last"`;
  }
  if (rule.aggregate !== 'count' && rule.value === undefined) {
    return `"${name}.value" is required for ${rule.aggregate}`;
  }
  const needed = Math.max(rule.minEvents ?? 0, AGGREGATES[rule.aggregate].needs);
  if (needed > (rule.last ?? Infinity)) {
    return `"${name}" needs ${needed} events, but "last" keeps ${rule.last}`;
  }
  return (rule.above ?? Infinity) < (rule.below ?? -Infinity)
    ? `"${name}" would always fire: "above" is less than "below"`
    : null;
};

const isPair = (pair: unknown): boolean =>
  Array.isArray(pair) && Number.isFinite(pair[0]) && Number.isFinite(pair[1]);
const aState = is.recordOf(
  is.shape<Window>({
    kind: is.required(is.text),
    events: is.required(
      is.rule(
        'a list of times and values',
        (events) => Array.isArray(events) && events.every(isPair),
      ),
    ),
    now: is.required(aFinite),
    firedAt: is.required(is.nullable(aFinite)),
  }),
);

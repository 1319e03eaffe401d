/**
 * Alert rules over the hosts' metrics, and the evaluator that reports when an alert fires and
 * resolves. The same rules can be exported for Prometheus. Each rule has a section in the runbook.
 */
import type { Millis } from '../kernel/index.ts';

/** One value of a metric. `labels` is in Prometheus syntax, such as `{contract="x"}`, or ''. */
export interface Sample {
  readonly metric: string;
  readonly labels: string;
  readonly value: number;
}

export interface AlertRule {
  /** Such as `message-slo-missed`. It is also the heading in the runbook. */
  readonly name: string;
  readonly severity: 'page' | 'ticket';
  readonly metric: string;
  /** Whether to test the metric's `value`, or its `increase` since the previous interval. */
  readonly of: 'value' | 'increase';
  /** The threshold: a number, or the name of another metric with the same labels. */
  readonly above: number | string;
  /** The number of consecutive intervals above the threshold before the alert fires. */
  readonly intervals: number;
  /**
   * The message template. Its placeholders are `{value}` (the measured value), `{above}` (the
   * threshold), `{labels}` (the values of the labels) and `{agent}` (the agent that the label
   * `class` names).
   */
  readonly says: string;
}

/**
 * A flow's metrics name the agent in the label `class`. This value of the label stands for all
 * agents together.
 */
const ALL_AGENTS = 'flow';

export const ALERT_INTERVAL: Millis = 10_000;
export const RUNBOOK = 'docs/reference/monitoring.md';

/**
 * The name of the alert for a failing store. A host raises this alert at once, with the store's
 * error, instead of waiting for the next interval.
 */
export const STORE_FAILING = 'store-failing';

export const ALERT_RULES: readonly AlertRule[] = [
  {
    name: STORE_FAILING,
    severity: 'page',
    metric: 'skein_host_store_failing',
    of: 'value',
    above: 0,
    intervals: 1,
    says: 'the store fails, so work waits',
  },
  {
    name: 'clock-ahead',
    severity: 'ticket',
    metric: 'skein_host_clock_ahead_ms',
    of: 'value',
    above: 60_000,
    intervals: 1,
    says: 'the clock was set back, and stored times are {value} ms ahead of it; dates and schedules follow the clock',
  },
  {
    name: 'message-slo-missed',
    severity: 'ticket',
    metric: 'skein_host_durable_p95_ms',
    of: 'value',
    above: 'skein_host_durable_slo_ms',
    intervals: 3,
    says: 'p95 commit latency of {labels} messages is {value} ms, above the target of {above} ms',
  },
  {
    name: 'flow-slo-missed',
    severity: 'ticket',
    metric: 'skein_flow_p95_ms',
    of: 'value',
    above: 'skein_flow_slo_ms',
    intervals: 3,
    says: 'p95 latency of {agent} is {value} ms, above the target of {above} ms',
  },
  {
    name: 'edition-rolled-back',
    severity: 'ticket',
    metric: 'skein_flow_rolled_back_total',
    of: 'increase',
    above: 0,
    intervals: 1,
    says: 'the canary version of {agent} performed worse than the current version and was rolled back',
  },
  {
    name: 'budget-exhausted',
    severity: 'ticket',
    metric: 'skein_flow_budget_exhausted',
    of: 'value',
    above: 0,
    intervals: 1,
    says: 'the budget of {agent} is exhausted: its messages wait until the window ends or the budget is raised',
  },
  {
    name: 'dead-letters',
    severity: 'ticket',
    metric: 'skein_host_dead_letters_total',
    of: 'increase',
    above: 4,
    intervals: 1,
    says: '{value} messages became dead letters within 10 s',
  },
  {
    name: 'messages-undelivered',
    severity: 'page',
    metric: 'skein_flow_undelivered_seconds',
    of: 'value',
    above: 20,
    intervals: 1,
    says: 'messages have been unable to reach a partition for {value} s: {labels}',
  },
  {
    name: 'backlog-stalled',
    severity: 'page',
    metric: 'skein_backlog_stalled_seconds',
    of: 'value',
    above: 20,
    intervals: 1,
    says: 'the fleet has been unable to take queued messages for {value} s',
  },
  {
    name: 'agent-stalled',
    severity: 'ticket',
    metric: 'skein_flow_stalled_seconds',
    of: 'value',
    above: 60,
    intervals: 1,
    says: 'a message of {agent} has made no progress for {value} s',
  },
  {
    name: 'invalid-records',
    severity: 'ticket',
    metric: 'skein_host_invalid_records_total',
    of: 'increase',
    above: 0,
    intervals: 1,
    says: '{value} invalid records from a source were skipped within 10 s: see skein dlq',
  },
  {
    name: 'connector-failing',
    severity: 'page',
    metric: 'skein_connector_failing',
    of: 'value',
    above: 0,
    intervals: 3,
    says: 'a source or sink keeps failing: {labels}',
  },
  {
    name: 'connector-stalled',
    severity: 'ticket',
    metric: 'skein_connector_stalled_seconds',
    of: 'value',
    above: 300,
    intervals: 1,
    says: 'a source or sink has records waiting, and has moved none for {value} s: {labels}',
  },
  {
    name: 'connector-lagging',
    severity: 'ticket',
    metric: 'skein_connector_lag',
    of: 'value',
    above: 10_000,
    intervals: 30,
    says: 'a source or sink is {value} records behind: {labels}',
  },
  {
    name: 'store-outgrows-disk',
    severity: 'ticket',
    metric: 'skein_store_bytes',
    of: 'value',
    above: 'skein_store_free_bytes',
    intervals: 3,
    says: 'the store has {value} bytes, which is more than its disk has free',
  },
  {
    name: 'halt-not-acknowledged',
    severity: 'page',
    metric: 'skein_halt_silent_hosts',
    of: 'value',
    above: 0,
    intervals: 1,
    says: 'a halt has not been acknowledged after 5 s (silent hosts: {value})',
  },
  {
    name: 'flood',
    severity: 'ticket',
    metric: 'skein_host_shed_messages_total',
    of: 'increase',
    above: 0,
    intervals: 1,
    says: '{value} low-priority messages were shed: the incoming rate is more than ten times the normal rate',
  },
  {
    name: 'agents-ended-by-limits',
    severity: 'ticket',
    metric: 'skein_run_agents_over_limit_total',
    of: 'increase',
    above: 2,
    intervals: 1,
    says: '{value} agents were stopped within 10 s for exceeding a resource limit',
  },
  {
    name: 'hosts-unreachable',
    severity: 'page',
    metric: 'skein_bus_away',
    of: 'value',
    above: 0,
    intervals: 2,
    says: 'the NATS server is unreachable: durable messages are queued until it returns, and leases will expire',
  },
  {
    name: 'hosts-refused',
    severity: 'ticket',
    metric: 'skein_bus_broken_connections_total',
    of: 'increase',
    above: 4, // a key rotation or a host restart normally breaks one or two
    intervals: 1,
    says: '{value} connections between hosts were rejected within 10 s: {labels}',
  },
  {
    name: 'room-failed',
    severity: 'page',
    metric: 'skein_host_room_failures_total',
    of: 'increase',
    above: 0,
    intervals: 1,
    says: 'an actor threw an error and was reloaded from its stored state (failures: {value})',
  },
  {
    name: 'mesh-conflicts',
    severity: 'ticket',
    metric: 'skein_mesh_escalated_conflicts',
    of: 'value',
    above: 0,
    intervals: 1,
    says: 'conflicts of members need a person ({value} open): see skein mesh conflicts --open',
  },
];

export interface Alert {
  readonly rule: string;
  readonly severity: AlertRule['severity'];
  readonly state: 'firing' | 'resolved';
  readonly labels: string;
  readonly detail: string;
  readonly runbook: string;
}

/**
 * Evaluates alert rules by counting the consecutive intervals above the threshold for each rule and
 * label set. The counts are lost on restart.
 */
export class AlertWatch {
  readonly #rules: readonly AlertRule[];
  readonly #streaks = new Map<string, number>();
  #previousValues = new Map<string, number>();
  #previousSamples: readonly Sample[] = [];

  constructor(rules: readonly AlertRule[] = ALERT_RULES) {
    this.#rules = rules;
  }

  /** Sets the baseline, so that counter increases from before the start do not fire alerts. */
  begin(samples: readonly Sample[]): void {
    this.#previousValues = new Map(
      samples.map(({ metric, labels, value }) => [metric + labels, value]),
    );
  }

  /** Call once per interval with all samples. Returns the alerts that fired or resolved. */
  evaluate(samples: readonly Sample[]): readonly Alert[] {
    const now = new Map(samples.map(({ metric, labels, value }) => [metric + labels, value]));
    // A series that has disappeared counts as 0, so that its alert resolves.
    const vanishedSeries = this.#previousSamples
      .filter(({ metric, labels }) => !now.has(metric + labels))
      .map((each) => ({ ...each, value: 0 }));
    this.#previousSamples = samples;
    const changes = this.#rules.flatMap((rule) =>
      [...samples, ...vanishedSeries]
        .filter(({ metric }) => metric === rule.metric)
        .flatMap((sample) => this.#evaluateRule(rule, sample, now)),
    );
    this.#previousValues = now;
    return changes;
  }

  #evaluateRule(
    rule: AlertRule,
    { labels, value }: Sample,
    now: ReadonlyMap<string, number>,
  ): Alert[] {
    const key = `${rule.name}${labels}`;
    const measured =
      rule.of === 'value' ? value : value - (this.#previousValues.get(rule.metric + labels) ?? 0);
    const above =
      typeof rule.above === 'number' ? rule.above : (now.get(rule.above + labels) ?? Infinity);
    const previousStreak = this.#streaks.get(key) ?? 0;
    const streak = measured > above ? previousStreak + 1 : 0;
    this.#streaks.set(key, streak);
    const state =
      streak === rule.intervals
        ? 'firing'
        : streak === 0 && previousStreak >= rule.intervals
          ? 'resolved'
          : null;
    if (state === null) return [];
    const values = [...labels.matchAll(/"([^"]*)"/g)].map(([, text]) => text).join(', ');
    const agent = values === ALL_AGENTS ? 'all agents together' : `the agent ${values}`;
    const placeholders = { value: String(measured), above: String(above), labels: values, agent };
    const detail = rule.says.replaceAll(
      /\{(value|above|labels|agent)\}/g,
      (_, name: keyof typeof placeholders) => placeholders[name],
    );
    const { name, severity } = rule;
    return [{ rule: name, severity, state, labels, detail, runbook: `${RUNBOOK}#${name}` }];
  }
}

/** The same rules for a Prometheus that scrapes `/metrics`, as a YAML file of rules. */
export function prometheusRules(rules: readonly AlertRule[] = ALERT_RULES): string {
  const seconds = ALERT_INTERVAL / 1000;
  const blocks = rules.map(({ name, severity, metric, of, above, intervals, says }) => {
    // The range must span at least two scrapes.
    const measured = of === 'value' ? metric : `increase(${metric}[${2 * seconds}s])`;
    const summary = says
      .replaceAll('{value}', '{{ $value }}')
      .replaceAll('{agent}', 'the agent {{ $labels.class }}')
      .replaceAll('{labels}', '{{ $labels }}')
      .replaceAll(' of {above} ms', '');
    return [
      `      - alert: ${name}`,
      `        expr: ${JSON.stringify(`${measured} > ${above}`)}`,
      `        for: ${(intervals - 1) * seconds}s`,
      `        labels: { severity: ${severity} }`,
      `        annotations: { summary: ${JSON.stringify(summary)}, runbook: ${JSON.stringify(`${RUNBOOK}#${name}`)} }`,
    ].join('\n');
  });
  return `groups:\n  - name: skein\n    interval: ${seconds}s\n    rules:\n${blocks.join('\n')}\n`;
}

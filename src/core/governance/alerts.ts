/**
 * When somebody has to be told: rules as data over what hosts measure, and the watch that says when one begins and ends to hold.
 * Reads numbers, never a clock; the same rules are written as Prometheus rules, so that both say the same. Each names the part of
 * the runbook that helps.
 */
import type { Millis } from '../kernel/index.ts';

/** One number of one metric; labels as Prometheus writes them, `{contract="x"}`, or ''. */
export interface Sample {
  readonly metric: string;
  readonly labels: string;
  readonly value: number;
}

export interface AlertRule {
  /** `message-slo-missed`: also the heading in the runbook. */
  readonly name: string;
  readonly severity: 'page' | 'ticket';
  readonly metric: string;
  /** value: as it is; increase: since the interval before. */
  readonly of: 'value' | 'increase';
  /** It holds above this, or above the value of another metric with the same labels. */
  readonly above: number | string;
  /** In a row. */
  readonly intervals: number;
  /** `{value}`, `{above}`, `{labels}` (their values) and `{agent}` (from the label `class`) are filled in. */
  readonly says: string;
}

/** The `class` label of figures for a whole fleet or flow. */
const ALL_AGENTS = 'flow';

export const ALERT_INTERVAL: Millis = 10_000;
export const RUNBOOK = 'docs/guides/monitoring.md';

/** A host raises it at once, with the store's error, instead of waiting for the next interval. */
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
    above: 4, // a key that rotates or a host that restarts ends one or two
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
    name: 'mesh-lost-agents',
    severity: 'page',
    metric: 'skein_mesh_lost_permille',
    of: 'value',
    above: 400,
    intervals: 2, // a thread that is started anew takes its agents along for seconds
    says: '{value}/1000 of the mesh agents are lost: only critical commands start, and commands to all agents need confirmation',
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

/** Keeps for each rule and label how long it has held. Soft: a restart begins anew. */
export class AlertWatch {
  readonly #rules: readonly AlertRule[];
  readonly #held = new Map<string, number>();
  #before = new Map<string, number>();
  #last: readonly Sample[] = [];

  constructor(rules: readonly AlertRule[] = ALERT_RULES) {
    this.#rules = rules;
  }

  /** What was there when the watch began: it grew before, and is nobody's news. */
  begin(samples: readonly Sample[]): void {
    this.#before = new Map(samples.map(({ metric, labels, value }) => [metric + labels, value]));
  }

  /** Once for each interval, with everything that was measured; answers what began and what ended. */
  look(samples: readonly Sample[]): readonly Alert[] {
    const now = new Map(samples.map(({ metric, labels, value }) => [metric + labels, value]));
    // What is measured no more holds no more.
    const gone = this.#last.filter(({ metric, labels }) => !now.has(metric + labels)).map((each) => ({ ...each, value: 0 }));
    this.#last = samples;
    const changes = this.#rules.flatMap((rule) =>
      [...samples, ...gone].filter(({ metric }) => metric === rule.metric).flatMap((sample) => this.#judge(rule, sample, now)),
    );
    this.#before = now;
    return changes;
  }

  #judge(rule: AlertRule, { labels, value }: Sample, now: ReadonlyMap<string, number>): Alert[] {
    const key = `${rule.name}${labels}`;
    const measured = rule.of === 'value' ? value : value - (this.#before.get(rule.metric + labels) ?? 0);
    const above = typeof rule.above === 'number' ? rule.above : (now.get(rule.above + labels) ?? Infinity);
    const was = this.#held.get(key) ?? 0;
    const held = measured > above ? was + 1 : 0;
    this.#held.set(key, held);
    const state = held === rule.intervals ? 'firing' : held === 0 && was >= rule.intervals ? 'resolved' : null;
    if (state === null) return [];
    const values = [...labels.matchAll(/"([^"]*)"/g)].map(([, text]) => text).join(', ');
    const agent = values === ALL_AGENTS ? 'all agents together' : `the agent ${values}`;
    const words = { value: String(measured), above: String(above), labels: values, agent };
    const detail = rule.says.replaceAll(/\{(value|above|labels|agent)\}/g, (_, name: keyof typeof words) => words[name]);
    const { name, severity } = rule;
    return [{ rule: name, severity, state, labels, detail, runbook: `${RUNBOOK}#${name}` }];
  }
}

/** The same rules for a Prometheus that scrapes `/metrics`, as a YAML file of rules. */
export function prometheusRules(rules: readonly AlertRule[] = ALERT_RULES): string {
  const seconds = ALERT_INTERVAL / 1000;
  const blocks = rules.map(({ name, severity, metric, of, above, intervals, says }) => {
    const measured = of === 'value' ? metric : `increase(${metric}[${2 * seconds}s])`; // two scrapes at least
    const words = says
      .replaceAll('{value}', '{{ $value }}')
      .replaceAll('{agent}', 'the agent {{ $labels.class }}')
      .replaceAll('{labels}', '{{ $labels }}')
      .replaceAll(' of {above} ms', '');
    return [
      `      - alert: ${name}`,
      `        expr: ${JSON.stringify(`${measured} > ${above}`)}`,
      `        for: ${(intervals - 1) * seconds}s`,
      `        labels: { severity: ${severity} }`,
      `        annotations: { summary: ${JSON.stringify(words)}, runbook: ${JSON.stringify(`${RUNBOOK}#${name}`)} }`,
    ].join('\n');
  });
  return `groups:\n  - name: skein\n    interval: ${seconds}s\n    rules:\n${blocks.join('\n')}\n`;
}

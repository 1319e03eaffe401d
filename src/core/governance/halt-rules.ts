/**
 * Decides on automatic halts by applying rules to what hosts observe. A *breach* is a reported
 * safety violation, such as a bad signature. An unambiguous breach halts at once. A breach that
 * could be a false reading needs several reports from different sources. Abnormal use of an
 * operator's credential triggers a freeze. The watchdog keeps only a few minutes of state, and the
 * caller signs, stores and enforces the halts.
 */
import type { Millis } from '../kernel/index.ts';
import type { Observed } from '../ports/index.ts';
import { SlidingCounts } from '../structures/sliding-counts.ts';

export interface BreachRule {
  /**
   * The reports needed within `HaltRules.within`, and the number of different sources among them.
   */
  readonly reports: number;
  readonly sources: number;
}

export interface HaltRules {
  /** By the name of the breach. `other` is the default rule. */
  readonly breaches: Readonly<Record<string, BreachRule>>;
  readonly within: Millis;
  readonly commands: {
    /**
     * An operator's commands trigger a freeze if their number in one minute exceeds both `min` and
     * `times` × the operator's usual rate.
     */
    readonly times: number;
    readonly min: number;
    /**
     * Contract domains (the first part of a contract's name) that only agents use. Such a message
     * under an operator's name suggests a stolen credential.
     */
    readonly agentsOnly: readonly string[];
  };
}

export const HALT_RULES: HaltRules = {
  breaches: {
    'unknown-position': { reports: 1, sources: 1 },
    'bad-signature': { reports: 1, sources: 1 },
    'gate-bypass': { reports: 1, sources: 1 },
    other: { reports: 3, sources: 2 },
  },
  within: 60_000,
  commands: {
    times: 10,
    min: 60, // one a second for a minute, which is faster than a person types
    agentsOnly: ['order', 'portfolio', 'hedger', 'execution'],
  },
};

const MINUTE: Millis = 60_000;
const OPERATORS_MAX = 1024; // the most operators to track; the least recently active one is evicted
const BREACHES_MAX = 1024;

export interface AutomaticHalt {
  readonly level: 'FROZEN' | 'REDUCING' | 'HALTED' | 'KILLED';
  /** The scope to halt, or null for the host that made the observation. */
  readonly scope: string | null;
  readonly rule: string;
  readonly reason: string;
}

interface OperatorActivity {
  readonly minute: SlidingCounts;
  /** A moving average of commands per minute. */
  usual: number;
  since: Millis;
}

interface Report {
  readonly at: Millis;
  readonly source: string;
}

export class HaltWatchdog {
  readonly #rules: HaltRules;
  readonly #operators = new Map<string, OperatorActivity>();
  readonly #reports = new Map<string, Report[]>();

  constructor(rules: HaltRules = HALT_RULES) {
    this.#rules = rules;
  }

  /**
   * Returns the halt that an observation triggers, or null. An observation of the kind `asked` is
   * an explicit request for a halt. `now` must never decrease.
   */
  observe(observation: Observed, now: Millis): AutomaticHalt | null {
    if (observation.kind === 'asked') {
      return { ...observation, rule: 'asked', reason: `${observation.by}: ${observation.reason}` };
    }
    return observation.kind === 'command'
      ? this.#checkCommand(observation, now)
      : this.#checkBreach(observation, now);
  }

  /**
   * Checks one use of the credential of the operator `by`. `from` is the machine on which it was
   * used now, and `home` is the machine on which it was first used.
   */
  #checkCommand(
    { by, name, from, home }: Extract<Observed, { kind: 'command' }>,
    now: Millis,
  ): AutomaticHalt | null {
    const { times, min, agentsOnly } = this.#rules.commands;
    const freeze = (rule: string, reason: string): AutomaticHalt => ({
      level: 'FROZEN',
      scope: null,
      rule,
      reason,
    });
    if (home !== null && from !== home) {
      return freeze(
        'unknown-host',
        `${by} belongs to machine ${home} and was used on ${from ?? 'one that it does not name'}`,
      );
    }
    if (agentsOnly.includes(name.split('.', 1)[0]!)) {
      return freeze('unusual-command', `${by} said ${name}, which only agents say`);
    }
    const activity = this.#operatorActivity(by, now);
    if (now - activity.since >= MINUTE) {
      // Cap each sample at `min`, so that a flood cannot raise the usual rate.
      activity.usual += (Math.min(activity.minute.sum(0, now), min) - activity.usual) / 10;
      activity.since = now;
    }
    activity.minute.add(0, now);
    const count = activity.minute.sum(0, now);
    if (count <= Math.max(min, times * activity.usual)) return null;
    return freeze(
      'command-rate',
      `${count} commands of ${by} within a minute, where ${Math.ceil(activity.usual)} are usual`,
    );
  }

  #checkBreach(
    { breach, scope, source, detail }: Extract<Observed, { kind: 'breach' }>,
    now: Millis,
  ): AutomaticHalt | null {
    const { breaches, within } = this.#rules;
    const rule = (Object.hasOwn(breaches, breach) ? breaches[breach] : breaches['other']) ?? {
      reports: 1,
      sources: 1,
    };
    const key = `${breach} ${scope ?? ''}`;
    // Keep only recent reports, and a bounded number of them.
    const reports = (this.#reports.get(key) ?? [])
      .filter(({ at }) => now - at < within)
      .slice(-rule.reports * 4);
    reports.push({ at: now, source });
    this.#reports.delete(key);
    this.#reports.set(key, reports);
    if (this.#reports.size > BREACHES_MAX) this.#reports.delete(this.#reports.keys().next().value!);
    const sources = new Set(reports.map((report) => report.source)).size;
    if (reports.length < rule.reports || sources < rule.sources) return null;
    this.#reports.delete(key);
    const by = reports.length === 1 ? source : `${reports.length} reports from ${sources} sources`;
    return { level: 'HALTED', scope, rule: breach, reason: `${detail} (${by})` };
  }

  #operatorActivity(by: string, now: Millis): OperatorActivity {
    // One counter, over a sliding minute of 12 buckets.
    const activity = this.#operators.get(by) ?? {
      minute: new SlidingCounts(1, 12, MINUTE / 12),
      usual: 0,
      since: now,
    };
    this.#operators.delete(by);
    this.#operators.set(by, activity);
    if (this.#operators.size > OPERATORS_MAX) {
      this.#operators.delete(this.#operators.keys().next().value!);
    }
    return activity;
  }
}

/**
 * Halts that nobody has to ask for: what hosts saw, held against rules that are data. What can only be wrong halts at once; what
 * may be one bad reading takes several reports from different sources; a person's credential that behaves unlike a person freezes
 * until that person has said so again. Decides and remembers for minutes; others sign, write and enforce.
 */
import type { Millis } from '../kernel/index.ts';
import type { Observed } from '../ports/index.ts';
import { SlidingCounts } from '../structures/index.ts';

export interface BreachRule {
  /** Reports in a row of minutes, and different sources among them. */
  readonly reports: number;
  readonly sources: number;
}

export interface HaltRules {
  /** By the name of the breach; `other` for all that is not named. */
  readonly breaches: Readonly<Record<string, BreachRule>>;
  readonly within: Millis;
  readonly commands: {
    /** Of one person in a minute: more than `times` their usual, and never below `min`. */
    readonly times: number;
    readonly min: number;
    /** Domains in which only agents ask for something; under a person's name it is somebody else. */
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
    min: 60, // one a second, for a minute: nobody types that
    agentsOnly: ['order', 'portfolio', 'hedger', 'execution'],
  },
};

const MINUTE: Millis = 60_000;
const PEOPLE_MAX = 1024; // who speaks with a person's credential; beyond it the longest silent is forgotten
const BREACHES_MAX = 1024;

export interface AutomaticHalt {
  readonly level: 'FROZEN' | 'REDUCING' | 'HALTED' | 'KILLED';
  /** null = whatever the host that saw it does. */
  readonly scope: string | null;
  readonly rule: string;
  readonly reason: string;
}

interface Person {
  readonly minute: SlidingCounts;
  /** Commands a minute, as it was over the last ones. */
  usual: number;
  since: Millis;
}

interface Report {
  readonly at: Millis;
  readonly source: string;
}

export class HaltWatchdog {
  readonly #rules: HaltRules;
  readonly #people = new Map<string, Person>();
  readonly #reports = new Map<string, Report[]>();

  constructor(rules: HaltRules = HALT_RULES) {
    this.#rules = rules;
  }

  /** null = nothing that calls for a halt. `now` never decreases. */
  see(seen: Observed, now: Millis): AutomaticHalt | null {
    if (seen.kind === 'asked') return { ...seen, rule: 'asked', reason: `${seen.by}: ${seen.reason}` };
    return seen.kind === 'command' ? this.#command(seen, now) : this.#breach(seen, now);
  }

  #command({ by, name, from, home }: Extract<Observed, { kind: 'command' }>, now: Millis): AutomaticHalt | null {
    const { times, min, agentsOnly } = this.#rules.commands;
    const freeze = (rule: string, reason: string): AutomaticHalt => ({ level: 'FROZEN', scope: null, rule, reason });
    if (home !== null && from !== home)
      return freeze('unknown-host', `${by} belongs to machine ${home} and was used on ${from ?? 'one that it does not name'}`);
    if (agentsOnly.includes(name.split('.', 1)[0]!))
      return freeze('unusual-command', `${by} said ${name}, which only agents say`);
    const person = this.#person(by, now);
    if (now - person.since >= MINUTE) {
      // A flood teaches no more than what is allowed, so it never becomes usual.
      person.usual += (Math.min(person.minute.sum(0, now), min) - person.usual) / 10;
      person.since = now;
    }
    person.minute.add(0, now);
    const count = person.minute.sum(0, now);
    if (count <= Math.max(min, times * person.usual)) return null;
    return freeze('command-rate', `${count} commands of ${by} within a minute, where ${Math.ceil(person.usual)} are usual`);
  }

  #breach({ breach, scope, source, detail }: Extract<Observed, { kind: 'breach' }>, now: Millis): AutomaticHalt | null {
    const { breaches, within } = this.#rules;
    const rule = (Object.hasOwn(breaches, breach) ? breaches[breach] : breaches['other']) ?? { reports: 1, sources: 1 };
    const key = `${breach} ${scope ?? ''}`;
    const reports = (this.#reports.get(key) ?? []).filter(({ at }) => now - at < within).slice(-rule.reports * 4);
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

  #person(by: string, now: Millis): Person {
    const person = this.#people.get(by) ?? { minute: new SlidingCounts(1, 12, MINUTE / 12), usual: 0, since: now };
    this.#people.delete(by);
    this.#people.set(by, person);
    if (this.#people.size > PEOPLE_MAX) this.#people.delete(this.#people.keys().next().value!);
    return person;
  }
}

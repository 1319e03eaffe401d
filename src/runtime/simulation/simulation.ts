/**
 * One simulated run: virtual time, one stream of randomness per purpose, faults while the storm lasts, and a hash over
 * everything that happened, so that the same seed is the same run. Synchronous from end to end; the world outside is fenced
 * off. It knows no host and no room: a scenario puts them in.
 *
 *   storm (faults as the seed drew them) ──▶ quiet (none: everything pending must come to its end) ──▶ afterglow ──▶ checks
 */
import { type Millis, type Random, seededRandom } from '../../core/kernel/index.ts';
import { withoutAmbient } from './ambient.ts';
import { drawFaults, type Faults, NO_FAULTS } from './faults.ts';
import { Timeline } from './timeline.ts';

export interface SimulationOptions {
  readonly seed: string;
  /** Replaces what the seed would draw. */
  readonly faults?: Partial<Faults>;
  /** Kills the host at exactly this step (from 1) and nowhere else. */
  readonly crashAtStep?: number;
  /** Kills the host at every step for which this says so, and nowhere else. */
  readonly crashWhen?: (step: string) => boolean;
  /** Length of the storm. */
  readonly storm?: Millis;
  /** Time in which everything must settle once the faults are off. */
  readonly quiet?: Millis;
  /** Time after it settled in which late effects may show up. */
  readonly afterglow?: Millis;
  /** Beyond this many events it is a loop; default: 400,000. */
  readonly eventsMax?: number;
  /** Keeps the events as text; costs memory. */
  readonly trace?: boolean;
}

export interface Violation {
  readonly checker: string;
  readonly detail: string;
  readonly at: Millis;
}

export interface SimulationResult {
  readonly seed: string;
  /** Everything the seed decided, for the person who reads a failure. */
  readonly options: { readonly faults: Faults; readonly crashAtStep: number | null; readonly details: readonly string[] };
  /** 16 hexadecimal digits over all events. */
  readonly hash: string;
  readonly events: number;
  /** Steps reached at which a host could have died. */
  readonly steps: number;
  readonly crashes: number;
  readonly endedAt: Millis;
  readonly violations: readonly Violation[];
  readonly trace: readonly string[];
}

/** What a run needs to know of what it runs. */
export interface Scenario {
  /** Brings back what the storm left dead. */
  calm(): void;
  /** Everything has come to its end. */
  settled(): boolean;
  /** The last checks; they report through `simulation.violation`. */
  end(): void;
}

const EVENTS_MAX = 400_000; // a run of the largest scenario takes a tenth of it; beyond this it is a loop
const VIOLATIONS_MAX = 20;
const DIGESTS_MAX = 1000; // texts whose digest is kept: most events repeat one of the first few hundred
const AFTERGLOW: Millis = 120_000; // late effects of what was cancelled or killed show up within this

export class Simulation {
  readonly seed: string;
  readonly timeline: Timeline = new Timeline();
  readonly random: Random;
  readonly details: string[] = [];
  readonly violations: Violation[] = [];
  readonly trace: string[] = [];
  readonly #storm: Faults;
  readonly #crashAtStep: number | null;
  readonly #crashWhen: ((step: string) => boolean) | null;
  readonly #crashes: Random;
  readonly #keepTrace: boolean;
  #calm = false;
  readonly #eventDigests = new Digests();
  readonly #subjectDigests = new Digests();
  #low = 0x811c9dc5;
  #high = 0xcbf29ce4;
  #hosts = 0;
  #events = 0;
  #steps = 0;
  #crashCount = 0;

  constructor(options: SimulationOptions) {
    this.seed = options.seed;
    this.random = seededRandom(options.seed);
    this.#crashAtStep = options.crashAtStep ?? null;
    this.#crashWhen = options.crashWhen ?? null;
    const chosen = this.#crashAtStep !== null || this.#crashWhen !== null;
    const drawn = !chosen ? drawFaults(this.random.stream('faults')) : NO_FAULTS;
    this.#storm = { ...drawn, ...options.faults };
    this.#crashes = this.random.stream('crashes');
    this.#keepTrace = options.trace === true;
  }

  get now(): Millis {
    return this.timeline.now;
  }

  /** What may go wrong at this moment. */
  get faults(): Faults {
    return this.#calm ? NO_FAULTS : this.#storm;
  }

  get stormFaults(): Faults {
    return this.#storm;
  }

  get steps(): number {
    return this.#steps;
  }

  get crashes(): number {
    return this.#crashCount;
  }

  get events(): number {
    return this.#events;
  }

  get hash(): string {
    return hexOf(this.#high) + hexOf(this.#low);
  }

  calm(): void {
    this.#calm = true;
  }

  /** Answers the number under which a new host records what happens to it. */
  join(): number {
    return this.#hosts++;
  }

  /**
   * Writes down that something happened: `event`, to whom, up to two numbers (none below zero), on which host, and a digest of what it
   * wrote or said.
   */
  record(event: string, subject = '', first = -1, second = -1, host = -1, digest = 0): void {
    this.#events += 1;
    const time = this.timeline.now | 0;
    const what = this.#eventDigests.of(event);
    const whom = subject === '' ? 0 : this.#subjectDigests.of(subject);
    const where = (host << 16) ^ second;
    this.#low = low(low(low(low(low(this.#low, time), what), whom), first | 0), where);
    this.#high = high(high(high(high(high(this.#high, time), what), whom), first | 0), where);
    if (digest !== 0) {
      this.#low = low(this.#low, digest);
      this.#high = high(this.#high, digest);
    }
    if (!this.#keepTrace) return;
    // Of a single host everything is, and people read its stories: the digests are for comparing two traces.
    const of = this.#hosts < 2 || host < 0 ? '' : ` on host ${host}${digest === 0 ? '' : ` #${hexOf(digest)}`}`;
    this.trace.push(`${this.timeline.now} ${textOf(event, subject, first, second)}${of}`);
  }

  /** A process reached a step. Answers whether it dies there; a step counts only while a process lives to reach it. */
  dies(step: string, subject = '', first = -1, host = -1, digest = 0): boolean {
    this.#steps += 1;
    this.record(step, subject, first, -1, host, digest);
    if (this.#crashWhen !== null) {
      if (!this.#crashWhen(textOf(step, subject, first, -1))) return false;
    } else if (this.#crashAtStep !== null) {
      if (this.#steps !== this.#crashAtStep) return false;
    } else if (this.#crashCount >= this.faults.crashesMax || !this.#crashes.chance(this.faults.crash)) {
      return false;
    }
    this.#crashCount += 1;
    return true;
  }

  violation(checker: string, detail: string): void {
    this.record(`violation ${checker}: ${detail}`);
    if (this.violations.length < VIOLATIONS_MAX) this.violations.push({ checker, detail, at: this.timeline.now });
  }
}

/** Of the characters, so that it does not depend on which text came first; computed once for each, and the last one comes again. */
class Digests {
  readonly #known = new Map<string, number>();
  #text = '';
  #digest = digestOf('');

  of(text: string): number {
    if (text === this.#text) return this.#digest;
    let digest = this.#known.get(text);
    if (digest === undefined) {
      digest = digestOf(text);
      if (this.#known.size < DIGESTS_MAX) this.#known.set(text, digest);
    }
    this.#text = text;
    return (this.#digest = digest);
  }
}

function hexOf(word: number): string {
  return (word >>> 0).toString(16).padStart(8, '0');
}

/** 32 bits of a text, two characters at a time: all that hosts write goes through it. `before`: of the texts before it. */
export function digestOf(text: string, before = 0x811c9dc5): number {
  const { length } = text;
  let digest = before ^ length;
  for (let i = 0; i < length; i += 2) {
    const second = i + 1 < length ? text.charCodeAt(i + 1) : 0; // asked for what is not there, an engine gives up its fast way
    const mixed = Math.imul(digest ^ text.charCodeAt(i) ^ (second << 16), 0x01000193);
    digest = (mixed << 13) | (mixed >>> 19);
  }
  return digest;
}

/** One of two lanes in the manner of MurmurHash3: enough to tell two runs apart, cheap enough for every event. */
function low(lane: number, word: number): number {
  const mixed = Math.imul(word, 0xcc9e2d51);
  const next = lane ^ Math.imul((mixed << 15) | (mixed >>> 17), 0x1b873593);
  return (Math.imul((next << 13) | (next >>> 19), 5) + 0xe6546b64) | 0;
}

function high(lane: number, word: number): number {
  const mixed = Math.imul(word, 0x85ebca6b);
  const next = lane ^ Math.imul((mixed << 16) | (mixed >>> 16), 0xc2b2ae35);
  return (Math.imul((next << 17) | (next >>> 15), 9) + 0x561ccd1b) | 0;
}

/** Runs a scenario to its end. Throws only for a defect of the scenario itself; what it finds is in `violations`. */
export function simulate(options: SimulationOptions, prepare: (simulation: Simulation) => Scenario): SimulationResult {
  return withoutAmbient(() => {
    const simulation = new Simulation(options);
    const scenario = prepare(simulation);
    const eventsMax = options.eventsMax ?? EVENTS_MAX;
    const stormEnd = options.storm ?? 20 * 60_000;
    const run = (until: Millis, enough: () => boolean): void => {
      while (!enough()) {
        if (simulation.events > eventsMax) {
          simulation.violation('runaway', `the run did not finish within ${eventsMax} events`);
          return;
        }
        if (!simulation.timeline.step(until)) {
          simulation.timeline.idleUntil(until);
          return;
        }
      }
    };
    run(stormEnd, () => scenario.settled());
    simulation.calm();
    scenario.calm();
    const quietEnd = simulation.now + (options.quiet ?? 4 * 60 * 60_000);
    run(quietEnd, () => scenario.settled());
    if (!scenario.settled()) simulation.violation('liveness', `not settled at ${simulation.now} ms, long after the faults ended`);
    run(simulation.now + (options.afterglow ?? AFTERGLOW), () => false);
    scenario.end();
    return {
      seed: options.seed,
      options: {
        faults: simulation.stormFaults,
        crashAtStep: options.crashAtStep ?? null,
        details: simulation.details,
      },
      hash: simulation.hash,
      events: simulation.events,
      steps: simulation.steps,
      crashes: simulation.crashes,
      endedAt: simulation.now,
      violations: simulation.violations,
      trace: simulation.trace,
    };
  });
}

function textOf(event: string, subject: string, first: number, second: number): string {
  let text = event;
  if (subject !== '') text += ` ${subject}`;
  if (first >= 0) text += ` ${first}`;
  return second >= 0 ? `${text} ${second}` : text;
}

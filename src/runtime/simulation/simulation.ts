/**
 * One simulated run. It provides virtual time, a random stream per purpose, fault rates, and a hash
 * of every event, which shows that a seed reproduces the same run. It is entirely synchronous, with
 * real clocks and randomness disabled. A `Scenario` supplies the hosts and actors. A run has these
 * phases:
 *
 *   storm       faults are injected at the rates drawn from the seed
 *   quiet       faults stop, and all pending work must finish
 *   afterglow   time keeps running, to catch late effects
 *   checks      the scenario verifies the end state
 */
import { type Millis, type Random, seededRandom } from '../../core/kernel/index.ts';
import { withoutAmbient } from './ambient.ts';
import { drawFaults, type Faults, NO_FAULTS } from './faults.ts';
import { Timeline } from './timeline.ts';

export interface SimulationOptions {
  readonly seed: string;
  /** Overrides the fault rates drawn from the seed. */
  readonly faults?: Partial<Faults>;
  /**
   * Crashes the host at exactly this step (counted from 1) and nowhere else. A step is a point at
   * which a host can crash.
   */
  readonly crashAtStep?: number;
  /** Crashes the host at every step that this selects, and nowhere else. */
  readonly crashWhen?: (step: string) => boolean;
  /** Length of the fault injection phase. */
  readonly storm?: Millis;
  /** Time within which everything must settle after the faults stop. */
  readonly quiet?: Millis;
  /** Time to keep running after everything has settled, to catch late effects. */
  readonly afterglow?: Millis;
  /** A run with more events is reported as an infinite loop. Default: 400,000. */
  readonly eventsMax?: number;
  /** Keeps the events as text, which costs memory. */
  readonly trace?: boolean;
}

export interface Violation {
  readonly checker: string;
  readonly detail: string;
  readonly at: Millis;
}

export interface SimulationResult {
  readonly seed: string;
  /** Everything drawn from the seed, for diagnosing a failure. */
  readonly options: {
    readonly faults: Faults;
    readonly crashAtStep: number | null;
    readonly details: readonly string[];
  };
  /** A hash of all events, as 16 hexadecimal digits. */
  readonly hash: string;
  readonly events: number;
  /** The number of points at which a host could have crashed. */
  readonly steps: number;
  readonly crashes: number;
  readonly endedAt: Millis;
  readonly violations: readonly Violation[];
  readonly trace: readonly string[];
}

/** The system under test. */
export interface Scenario {
  /** Called when the faults stop, to restart or reconnect whatever they left broken. */
  calm(): void;
  /** Whether all work has finished. */
  settled(): boolean;
  /** Runs the final checks, which report through `simulation.violation`. */
  end(): void;
}

const EVENTS_MAX = 400_000; // ten times what the largest scenario needs
const VIOLATIONS_MAX = 20;
const DIGESTS_MAX = 1000; // cached digests; most events repeat one of the first few hundred texts
// Late effects of cancelled or killed activities appear within this time.
const AFTERGLOW: Millis = 120_000;

export class Simulation {
  readonly seed: string;
  readonly timeline: Timeline = new Timeline();
  readonly random: Random;
  readonly details: string[] = [];
  readonly violations: Violation[] = [];
  readonly trace: string[] = [];
  /** The fault rates during the storm. */
  readonly #storm: Faults;
  readonly #crashAtStep: number | null;
  readonly #crashWhen: ((step: string) => boolean) | null;
  readonly #crashes: Random;
  readonly #keepTrace: boolean;
  #isStormOver = false;
  readonly #eventDigests = new Digests();
  readonly #subjectDigests = new Digests();
  #hashLow = 0x811c9dc5;
  #hashHigh = 0xcbf29ce4;
  #hosts = 0;
  #events = 0;
  #steps = 0;
  #crashCount = 0;

  constructor(options: SimulationOptions) {
    this.seed = options.seed;
    this.random = seededRandom(options.seed);
    this.#crashAtStep = options.crashAtStep ?? null;
    this.#crashWhen = options.crashWhen ?? null;
    const hasChosenCrash = this.#crashAtStep !== null || this.#crashWhen !== null;
    const drawn = !hasChosenCrash ? drawFaults(this.random.stream('faults')) : NO_FAULTS;
    this.#storm = { ...drawn, ...options.faults };
    this.#crashes = this.random.stream('crashes');
    this.#keepTrace = options.trace === true;
  }

  get now(): Millis {
    return this.timeline.now;
  }

  /** The fault rates currently in effect. */
  get faults(): Faults {
    return this.#isStormOver ? NO_FAULTS : this.#storm;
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
    return toHex32(this.#hashHigh) + toHex32(this.#hashLow);
  }

  /** Ends the storm: no more faults are injected. */
  calm(): void {
    this.#isStormOver = true;
  }

  /** Registers a host, and returns the number that identifies it in events. */
  join(): number {
    return this.#hosts++;
  }

  /**
   * Adds an event to the run's hash and trace. `first` and `second` are numbers that describe the
   * event, such as a commit's sequence number, and are negative if absent. `host` is the number
   * from `join`, and `digest` a hash of the data written or sent.
   */
  record(event: string, subject = '', first = -1, second = -1, host = -1, digest = 0): void {
    this.#events += 1;
    const time = this.timeline.now | 0;
    const eventDigest = this.#eventDigests.get(event);
    const subjectDigest = subject === '' ? 0 : this.#subjectDigests.get(subject);
    // Packs two small numbers into one word of the hash.
    const where = (host << 16) ^ second;
    this.#hashLow = mixLow(
      mixLow(mixLow(mixLow(mixLow(this.#hashLow, time), eventDigest), subjectDigest), first | 0),
      where,
    );
    this.#hashHigh = mixHigh(
      mixHigh(
        mixHigh(mixHigh(mixHigh(this.#hashHigh, time), eventDigest), subjectDigest),
        first | 0,
      ),
      where,
    );
    if (digest !== 0) {
      this.#hashLow = mixLow(this.#hashLow, digest);
      this.#hashHigh = mixHigh(this.#hashHigh, digest);
    }
    if (!this.#keepTrace) return;
    // Keep single-host traces readable: the host number and digest are needed only to compare
    // multi-host traces.
    const hostSuffix =
      this.#hosts < 2 || host < 0
        ? ''
        : ` on host ${host}${digest === 0 ? '' : ` #${toHex32(digest)}`}`;
    this.trace.push(
      `${this.timeline.now} ${formatEvent(event, subject, first, second)}${hostSuffix}`,
    );
  }

  /** Records that a live process reached a step, and returns whether it crashes there. */
  dies(step: string, subject = '', first = -1, host = -1, digest = 0): boolean {
    this.#steps += 1;
    this.record(step, subject, first, -1, host, digest);
    if (this.#crashWhen !== null) {
      if (!this.#crashWhen(formatEvent(step, subject, first, -1))) return false;
    } else if (this.#crashAtStep !== null) {
      if (this.#steps !== this.#crashAtStep) return false;
    } else if (
      this.#crashCount >= this.faults.crashesMax ||
      !this.#crashes.chance(this.faults.crash)
    ) {
      return false;
    }
    this.#crashCount += 1;
    return true;
  }

  violation(checker: string, detail: string): void {
    this.record(`violation ${checker}: ${detail}`);
    if (this.violations.length < VIOLATIONS_MAX) {
      this.violations.push({ checker, detail, at: this.timeline.now });
    }
  }
}

/**
 * Caches the digests of event names and subjects. The text used last has a fast path in `#text` and
 * `#digest`.
 */
class Digests {
  readonly #known = new Map<string, number>();
  #text = '';
  #digest = hashText('');

  get(text: string): number {
    if (text === this.#text) return this.#digest;
    let digest = this.#known.get(text);
    if (digest === undefined) {
      digest = hashText(text);
      if (this.#known.size < DIGESTS_MAX) this.#known.set(text, digest);
    }
    this.#text = text;
    return (this.#digest = digest);
  }
}

function toHex32(word: number): string {
  return (word >>> 0).toString(16).padStart(8, '0');
}

/**
 * Returns a 32-bit hash of a text. To hash several texts in a chain, pass the previous result as
 * `before`. It reads two characters per iteration for speed, since all host writes pass through it.
 */
export function hashText(text: string, before = 0x811c9dc5): number {
  const { length } = text;
  let digest = before ^ length;
  for (let i = 0; i < length; i += 2) {
    // Reading past the end would deoptimize the loop.
    const second = i + 1 < length ? text.charCodeAt(i + 1) : 0;
    const mixed = Math.imul(digest ^ text.charCodeAt(i) ^ (second << 16), 0x01000193);
    digest = (mixed << 13) | (mixed >>> 19);
  }
  return digest;
}

/**
 * Mixes a word into `lane`, the low half of the run's 64-bit hash, as `mixHigh` does for the high
 * half. Both follow MurmurHash3, which is strong enough to tell runs apart and cheap enough for
 * every event.
 */
function mixLow(lane: number, word: number): number {
  const mixed = Math.imul(word, 0xcc9e2d51);
  const next = lane ^ Math.imul((mixed << 15) | (mixed >>> 17), 0x1b873593);
  return (Math.imul((next << 13) | (next >>> 19), 5) + 0xe6546b64) | 0;
}

function mixHigh(lane: number, word: number): number {
  const mixed = Math.imul(word, 0x85ebca6b);
  const next = lane ^ Math.imul((mixed << 16) | (mixed >>> 16), 0xc2b2ae35);
  return (Math.imul((next << 17) | (next >>> 15), 9) + 0x561ccd1b) | 0;
}

/**
 * Runs a scenario to its end. Throws only for a bug in the scenario itself. Findings are returned
 * in `violations`.
 */
export function simulate(
  options: SimulationOptions,
  prepare: (simulation: Simulation) => Scenario,
): SimulationResult {
  // `withoutAmbient` makes real clocks and random sources throw while the scenario runs.
  return withoutAmbient(() => {
    const simulation = new Simulation(options);
    const scenario = prepare(simulation);
    const eventsMax = options.eventsMax ?? EVENTS_MAX;
    const stormEnd = options.storm ?? 20 * 60_000;
    const run = (until: Millis, isDone: () => boolean): void => {
      while (!isDone()) {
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
    if (!scenario.settled()) {
      simulation.violation(
        'liveness',
        `not settled at ${simulation.now} ms, long after the faults ended`,
      );
    }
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

function formatEvent(event: string, subject: string, first: number, second: number): string {
  let text = event;
  if (subject !== '') text += ` ${subject}`;
  if (first >= 0) text += ` ${first}`;
  return second >= 0 ? `${text} ${second}` : text;
}

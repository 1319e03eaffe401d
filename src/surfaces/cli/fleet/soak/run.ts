/**
 * Drives a soak test, which is a long load test: sends inputs at a fixed rate, kills and restarts
 * the fleet's process, and takes samples of its memory and queues. An `InputTracker` follows each
 * input to detect losses and duplicates.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Outcome } from '../../../../platform/index.ts';
import { refuse } from '../../../../platform/problem.ts';
import { InputTracker, type InputCounts } from './input-tracker.ts';
import { FleetProcess, ProcessGone } from './fleet-process.ts';
import type { Sample } from './growth.ts';
import type { Reading, SoakTarget } from './messages.ts';

const SAMPLES = { min: 60, max: 2_000, everySeconds: 5 } as const;
const UNACCEPTED_MAX = 10_000;
const SETTLE = { pollMs: 200, idleMs: 5_000, maxMs: 60_000 } as const;
const PAUSE_MS_MAX = 200;

export interface SoakOptions extends SoakTarget {
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
  readonly seconds: number;
  /** Inputs per second. */
  readonly rate: number;
  readonly kills: number;
  /** Ends the test early. */
  readonly signal?: AbortSignal;
  readonly onStart?: (fleet: string) => void;
  readonly onSample?: (sample: Sample) => void;
}

export interface SoakRun {
  readonly fleet: string;
  readonly seconds: number;
  readonly kills: number;
  /** `open` counts the inputs that had not ended when the test stopped. */
  readonly inputs: InputCounts & { readonly open: number };
  /** Completions that the fleet reported as durable, but that are missing from its store. */
  readonly forgottenCompletions: number;
  readonly firstRefusal: string | null;
  /** The last measurements of the fleet's process, or null if it never answered. */
  readonly last: Reading | null;
  readonly samples: readonly Sample[];
  /** Why the test could not continue, or null. */
  readonly stopped: { readonly kind: 'crash' | 'backlog'; readonly detail: string } | null;
}

/**
 * Runs the soak test. The outcome is a failure only if the fleet or its inputs cannot be used.
 * Leaks, losses and later crashes are reported in the `SoakRun`.
 */
export async function runSoak(options: SoakOptions): Promise<Outcome<SoakRun>> {
  const soak = new Soak(options);
  try {
    const opened = await soak.start();
    if (!opened.ok) return opened;
    options.onStart?.(opened.value);
    return { ok: true, value: await soak.run(opened.value) };
  } catch (error) {
    if (!(error instanceof ProcessGone)) throw error;
    return refuse({
      kind: 'refused',
      what: `${error.message} before the fleet was up`,
      next: `skein up ${options.file}`,
    });
  } finally {
    await soak.kill();
  }
}

class Soak {
  readonly #options: SoakOptions;
  readonly #tracker = new InputTracker();
  readonly #samples: Sample[] = [];
  #process!: FleetProcess;
  #lastReading: Reading | null = null;
  #kills = 0;
  #began = 0;

  constructor(options: SoakOptions) {
    this.#options = options;
  }

  start(): Promise<Outcome<string>> {
    const { file, input, home, cwd, env } = this.#options;
    this.#process = new FleetProcess({ file, input, home }, cwd, env, (message) => {
      const reply = this.#tracker.receive(message, performance.now());
      if (reply !== null) this.#process.send(reply);
    });
    return this.#process.opened();
  }

  async kill(): Promise<void> {
    await (this.#process as FleetProcess | undefined)?.kill();
  }

  async run(fleet: string): Promise<SoakRun> {
    const tracker = this.#tracker;
    let stopped: SoakRun['stopped'] = null;
    this.#began = performance.now();
    try {
      stopped = await this.#applyLoad();
      await this.#settle();
    } catch (error) {
      if (!(error instanceof ProcessGone)) throw error;
      stopped = { kind: 'crash', detail: error.message };
    }
    const run = {
      fleet,
      seconds: this.#seconds,
      kills: this.#kills,
      inputs: { ...tracker.counts, open: tracker.open },
      forgottenCompletions: tracker.forgotten,
      firstRefusal: tracker.firstRefusal,
      last: this.#lastReading,
      samples: this.#samples,
      stopped,
    };
    if (stopped?.kind !== 'crash') await this.#process.close();
    return run;
  }

  get #seconds(): number {
    return Math.round(performance.now() - this.#began) / 1000;
  }

  /**
   * Sends inputs, takes samples and kills the process, each at its scheduled time in seconds after
   * `origin`. A restart would hide a leak, so all kills happen in the first third of the test.
   * After a restart, `origin` moves, so that the downtime does not count. Returns why it stopped
   * early, or null.
   */
  async #applyLoad(): Promise<SoakRun['stopped']> {
    const { seconds, rate, kills } = this.#options;
    const tracker = this.#tracker;
    const samples = Math.min(
      SAMPLES.max,
      Math.max(SAMPLES.min, Math.round(seconds / SAMPLES.everySeconds)),
    );
    for (
      let origin = performance.now();
      this.#samples.length < samples && this.#options.signal?.aborted !== true;
    ) {
      if (this.#process.gone !== null) throw this.#process.gone;
      if (tracker.unaccepted >= UNACCEPTED_MAX) {
        return {
          kind: 'backlog',
          detail: `${UNACCEPTED_MAX} inputs were waiting to be accepted: the fleet cannot keep up with ${rate} a second`,
        };
      }
      const inputAt = tracker.counts.sent / rate;
      // A kill directly follows an input. At a low rate it would otherwise find the fleet idle.
      const killAt =
        this.#kills < kills
          ? Math.floor((rate * seconds * (this.#kills + 1)) / (3 * kills)) / rate
          : Infinity;
      const sampleAt = (seconds * (this.#samples.length + 1)) / samples;
      const next = Math.min(inputAt, killAt, sampleAt);
      const waitMs = origin + 1000 * next - performance.now();
      if (waitMs > 0) {
        await sleep(Math.min(waitMs, PAUSE_MS_MAX));
      } else if (next === sampleAt) {
        await this.#sample();
      } else if (next === inputAt) {
        this.#process.send(tracker.next(performance.now()));
      } else {
        await this.#restart();
        origin = performance.now() - 1000 * next;
      }
    }
    return null;
  }

  async #restart(): Promise<void> {
    // Vary the delay by a few milliseconds, so that each kill finds the last input at a different
    // stage.
    await sleep(this.#kills % 8);
    await this.#process.kill();
    this.#kills += 1;
    const opened = await this.start();
    if (!opened.ok) throw new ProcessGone(`after a kill, ${opened.problem.what}`);
    for (const request of this.#tracker.afterRestart(performance.now())) {
      this.#process.send(request);
    }
  }

  async #measure(): Promise<Reading> {
    const reported = new Map(this.#tracker.committed);
    this.#lastReading = await this.#process.measure();
    this.#tracker.reconcile(reported, this.#lastReading);
    return this.#lastReading;
  }

  async #sample(): Promise<void> {
    const { heapBytes, rssBytes, handles, queued, running, suspended, deadLetters } =
      await this.#measure();
    const { latencies, counts, unaccepted } = this.#tracker;
    const sorted = latencies.splice(0).toSorted((a, b) => a - b);
    const latency = (share: number): number | null =>
      sorted.length === 0 ? null : Math.round(sorted[Math.ceil(share * sorted.length) - 1]!);
    const place = { seconds: this.#seconds, restarts: this.#kills, inputs: counts.sent };
    const work = {
      backlog: queued + unaccepted,
      running,
      suspended,
      deadLetters,
      latencyMsP50: latency(0.5),
      latencyMsP95: latency(0.95),
    };
    this.#samples.push({ ...place, heapBytes, rssBytes, handles, ...work });
    this.#options.onSample?.(this.#samples.at(-1)!);
  }

  /**
   * Ends the test. Resends the latest inputs to check that they are deduplicated, then waits for
   * the open messages. Gives up if nothing has progressed for `SETTLE.idleMs`, or at the time
   * limit.
   */
  async #settle(): Promise<void> {
    const tracker = this.#tracker;
    const began = performance.now();
    if (!tracker.isRepeating) for (const request of tracker.repeats()) this.#process.send(request);
    for (let open = tracker.open, lastProgressAt = began; ; await sleep(SETTLE.pollMs)) {
      const { queued, running } = await this.#measure();
      const now = performance.now();
      if (open !== tracker.open || running > 0) {
        open = tracker.open;
        lastProgressAt = now;
      }
      const isDone = open + queued + running === 0 && !tracker.isRepeating;
      const limitMs = this.#options.signal?.aborted === true ? SETTLE.idleMs : SETTLE.maxMs;
      if (isDone || now - lastProgressAt > SETTLE.idleMs || now - began > limitMs) return;
    }
  }
}

/**
 * The host of one run on this machine. It runs the run's actor, `WorkActor`, with real activities.
 * It also keeps a projection, an in-memory copy of the actor's committed records, so that callers
 * see only committed state.
 */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { work } from './contracts/index.ts';
import { NO_TIME_LIMIT_MS } from '../../core/kernel/duration.ts';
import type { Contract } from '../../core/protocol/index.ts';
import type { Telemetry } from '../../core/ports/index.ts';
import {
  type ActivitiesOptions,
  type HaltRegister,
  readStoreStatus,
  type Places,
  reportSleeps,
  repositoryPlaces,
  type SleepReporter,
} from '../../runtime/embedded/index.ts';
import { WorkActor } from './core/work-actor.ts';
import { startHost, type OpenHost } from '../../platform/open-host.ts';
import { RunProjection } from './projection.ts';
import type { RunView } from './types.ts';

const VIEW_MS_MIN = 100; // listeners are notified at most ten times per second
/** Skein sends these by itself, sometimes in bursts. All others are attributed to the operator. */
const AUTOMATIC_MESSAGES: ReadonlySet<string> = new Set(
  [work.HoldIntent, work.WaitIntent, work.UsageIntent, work.SleepIntent].map(({ type }) => type),
);

export interface WorkHostOptions extends ActivitiesOptions {
  readonly places: Places;
  readonly repository: string;
  readonly run: string;
  readonly telemetry: Telemetry;
  /** The repository's halt orders. */
  readonly halts: HaltRegister;
  /** The halt scopes that apply to the whole host, in addition to `global`. */
  readonly scopes: readonly string[];
  /** If true, every input is journaled, regardless of its contract's setting. */
  readonly record?: boolean;
}

/**
 * Returns the realm and id of a run's host. They are derived from the repository's path, unless the
 * run's store already has them. That way they survive moving or restoring the repository.
 */
export function runHostIdentity(
  repository: string,
  run: string,
): { readonly realm: string; readonly host: string } {
  const store = repositoryPlaces(repository).store(run);
  const known = existsSync(store) ? readStoreStatus(store) : null;
  if (known !== null) return known;
  const hash = createHash('sha256').update(`${repository}\n${run}`).digest('hex');
  return { realm: `work-${hash.slice(0, 16)}`, host: hash.slice(16, 28) };
}

export class WorkHost {
  readonly #options: WorkHostOptions;
  readonly #projection = new RunProjection();
  readonly #listeners = new Set<(view: RunView) => void>();
  readonly #settled = Promise.withResolvers<RunView>();
  readonly #identity: ReturnType<typeof runHostIdentity>;
  #host: OpenHost | null = null;
  #sleeps: SleepReporter | null = null;
  #halted: string | null = null;
  #notifyTimer: NodeJS.Timeout | null = null;
  #hasUnreportedChange = false;
  #maySettle = false;
  #closing = false;

  constructor(options: WorkHostOptions) {
    this.#options = options;
    this.#identity = runHostIdentity(options.repository, options.run);
    // Avoids an unhandled rejection if no caller awaits `settled`.
    this.#settled.promise.catch(() => {});
  }

  /**
   * Resolves with the run's last committed state once it has finished or stopped. Rejects if the
   * host fails.
   */
  get settled(): Promise<RunView> {
    return this.#settled.promise;
  }

  async open(): Promise<void> {
    const { places, run, telemetry, halts, scopes, record = false, ...activities } = this.#options;
    const { realm, host } = this.#identity;
    this.#sleeps = reportSleeps((ms) => this.#reportSleep(ms));
    this.#host = await startHost({
      realm,
      name: host,
      actors: [() => new WorkActor()],
      home: places.home,
      directory: places.runDirectory(run),
      label: `run/${run}`,
      peers: 'none',
      activities,
      // Starting the run authorizes the activities of its actor, which is named `RUN_ACTOR`. This
      // is the only rule, so the policy gate denies everything else.
      rules: [
        {
          kind: 'effect',
          name: `${work.RUN_ACTOR}.*`,
          principal: `host:${realm}/${host}/${work.RUN_ACTOR}`,
        },
      ],
      halts,
      scopes,
      // Vetoes every activity once `halt` has been called. Null means no objection.
      permit: () => (this.#halted === null ? null : { reason: 'halted', detail: this.#halted }),
      telemetry,
      record,
      clocks: this.#sleeps,
      onCommitted: (writes, loaded) =>
        this.#onCommitted(() => this.#projection.apply(writes, loaded)),
      onFailed: (error) => this.#settled.reject(error),
    });
  }

  /**
   * Allows `settled` to resolve. Call it after sending the message that starts or resumes the run.
   * Otherwise a stopped run that was just reopened would settle at once.
   */
  awaitSettled(): void {
    this.#maySettle = true;
    this.#checkSettled();
  }

  view(): RunView | null {
    return this.#projection.view();
  }

  onChange(listener: (view: RunView) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * Sends a message to the actor, retrying until it is durably handled. Rejects with the reason if
   * it is refused for good.
   */
  async send<T>(contract: Contract<T>, data: T): Promise<void> {
    const { realm } = this.#identity;
    const sourceField = AUTOMATIC_MESSAGES.has(contract.type)
      ? {}
      : { source: `agent:${realm}/operator` };
    await this.#host!.say(contract, data, { ...sourceField, subject: work.RUN_ACTOR, priority: 0 });
  }

  /** Why the host is halted, or '' if it is not. */
  get halted(): string {
    return this.#halted ?? '';
  }

  /**
   * Denies all further activities in this session. The process supervisor ends those that are
   * running.
   */
  halt(detail: string): void {
    this.#halted ??= detail;
  }

  async close(): Promise<void> {
    this.#closing = true;
    if (this.#notifyTimer !== null) clearTimeout(this.#notifyTimer);
    this.#sleeps?.close();
    await this.#host?.close();
    // As a task of its own, so that a listener that throws cannot interrupt the closing.
    if (this.#hasUnreportedChange) queueMicrotask(() => this.#notify());
  }

  async #reportSleep(ms: number): Promise<void> {
    const run = this.view()?.run;
    const isTimed =
      run !== undefined && run.endedAt === null && run.spec.limits.wallTime !== NO_TIME_LIMIT_MS;
    if (isTimed && this.#maySettle && !this.#closing) {
      await this.send(work.SleepIntent, { run: run.spec.run, ms });
    }
  }

  #onCommitted(apply: () => void): void {
    const before = this.#projection.changes;
    apply();
    if (this.#projection.changes === before) return;
    this.#checkSettled();
    this.#hasUnreportedChange = true;
    if (!this.#closing) this.#notifyTimer ??= setTimeout(() => this.#notify(), VIEW_MS_MIN);
  }

  #notify(): void {
    this.#notifyTimer = null;
    this.#hasUnreportedChange = false;
    const view = this.#projection.view();
    if (view !== null) for (const listener of this.#listeners) listener(view);
  }

  #checkSettled(): void {
    const { phase } = this.#projection;
    if (this.#maySettle && (phase === 'finished' || phase === 'stopped')) {
      this.#settled.resolve(this.#projection.view()!);
    }
  }
}

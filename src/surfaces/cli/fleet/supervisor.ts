/**
 * Manages the life cycle of one fleet under `skein up` or `skein watch`. Start, reload and stop are
 * serialized in a queue. This is unrelated to the process supervisor, which starts a host's
 * programs.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type {
  ClusterOptions,
  FleetDefinition,
  Readiness,
  RunningFleet,
} from '../../../features/fleet/index.ts';
import { errorMessage, getField } from '../../../core/kernel/index.ts';
import type { Outcome, Problem } from '../../../platform/index.ts';
import { refuse } from '../../../platform/problem.ts';
import type { ExitCode } from '../../shared/surface.ts';
import type { EventLog } from './event-log.ts';
import { loadedFiles } from './load.ts';
import { FileWatcher } from './file-watcher.ts';

// A second signal within this time is a duplicate, because npm forwards a Ctrl-C that its child has
// already received.
const SAME_SIGNAL_MS = 50;
const CLOSE_MS = 1_000;
// Opening is retried, because a command such as `skein approve` briefly locks a stopped fleet's
// store.
const OPEN_ATTEMPTS = 5;
const OPEN_RETRY_MS = 200;

interface SupervisorOptions {
  readonly home: string;
  readonly cluster?: ClusterOptions;
  readonly drainMs: number;
  readonly load: () => Promise<Outcome<FleetDefinition>>;
  readonly log: EventLog;
  readonly onStart?: (reload: () => void) => void;
}

export class Supervisor {
  readonly #options: SupervisorOptions;
  readonly #ended = Promise.withResolvers<ExitCode>();
  readonly #watcher = new FileWatcher(() => this.#enqueue(() => this.#reload()));
  #current: { readonly definition: FleetDefinition; readonly fleet: RunningFleet } | null = null;
  #queue: Promise<unknown> = Promise.resolve();
  #stoppingSince: number | null = null;
  #isAborted = false;
  /** Ends a wait for disk space or for erasures. `#waiting` is the reason for that wait. */
  readonly #stopping = new AbortController();
  #waiting: string | null = null;

  constructor(options: SupervisorOptions) {
    this.#options = options;
  }

  get ended(): Promise<ExitCode> {
    return this.#ended.promise.finally(() => this.#watcher.close());
  }

  start(
    definition: FleetDefinition,
    how: { readonly watch: boolean; readonly url: string | null },
  ): Promise<Outcome<null>> {
    if (how.watch) this.#watcher.follow(loadedFiles(), false);
    const starting = this.#open(definition).then((opened) => {
      // A fleet that was stopped while it waited ends like any stopped fleet.
      if (!opened.ok && this.#waiting !== null && this.#stoppingSince !== null) {
        return { ok: true, value: null } as const;
      }
      if (opened.ok) {
        this.#options.log({ kind: 'started', definition, home: this.#options.home, ...how });
      } else {
        this.#watcher.close();
      }
      return opened;
    });
    this.#queue = starting;
    this.#options.onStart?.(() => this.#enqueue(() => this.#reload()));
    return starting;
  }

  /** The first call drains the fleet, and the second stops it immediately. */
  stop(signal: string): void {
    const { log, drainMs } = this.#options;
    if (this.#stoppingSince === null) {
      this.#stoppingSince = performance.now();
      this.#stopping.abort();
      log({ kind: 'draining', signal, timeoutMs: drainMs });
      return this.#enqueue(async () => {
        const { definition } = this.#current ?? {};
        const unfinished = await this.#drain();
        await definition?.closeResources?.();
        if (this.#isAborted) return;
        log({ kind: 'stopped', unfinished });
        this.#ended.resolve(0);
      });
    }
    if (this.#isAborted || performance.now() - this.#stoppingSince < SAME_SIGNAL_MS) return;
    const closing = this.#current?.fleet.close().catch(() => {});
    this.#isAborted = true;
    void Promise.race([closing, sleep(CLOSE_MS)]).then(() => this.#fail({ kind: 'aborted' }));
  }

  async metrics(): Promise<string> {
    return this.#current?.fleet.metrics() ?? '';
  }

  async readiness(): Promise<Readiness> {
    if (this.#stoppingSince !== null) return { status: 'not-ready', reasons: ['draining'] };
    return (
      this.#current?.fleet.readiness() ?? {
        status: 'not-ready',
        reasons: [this.#waiting ?? 'starting'],
      }
    );
  }

  #enqueue(task: () => Promise<void>): void {
    this.#queue = this.#queue
      .then(task)
      .catch((error: unknown) => this.#fail({ kind: 'crashed', detail: errorMessage(error) }));
  }

  #fail(event: Parameters<EventLog>[0]): void {
    this.#options.log(event);
    this.#ended.resolve(1);
  }

  async #open(definition: FleetDefinition, attemptsLeft = OPEN_ATTEMPTS): Promise<Outcome<null>> {
    const { home, cluster, log } = this.#options;
    try {
      const fleet = await definition.open({
        ...cluster,
        home,
        signal: this.#stopping.signal,
        // A definition is opened again if its successor fails to open.
        ...(definition.closeResources !== undefined && { keepsResources: true }),
        onEvent: (event) => {
          if (
            event.kind === 'disk-full' ||
            (event.kind === 'cluster' && event.change === 'waiting')
          ) {
            this.#waiting = event.detail;
          }
          return event.kind === 'crashed' ? this.#fail(event) : log(event);
        },
      });
      this.#waiting = null;
      this.#current = { definition, fleet };
      return { ok: true, value: null };
    } catch (error) {
      if (attemptsLeft === 1 || !isInUse(error)) {
        return { ok: false, problem: startProblem(error, definition.name, home) };
      }
      await sleep(OPEN_RETRY_MS);
      return this.#open(definition, attemptsLeft - 1);
    }
  }

  async #drain(): Promise<number> {
    const drained = await this.#current?.fleet.drain({ timeoutMs: this.#options.drainMs });
    this.#current = null;
    return drained?.unfinished ?? 0;
  }

  /**
   * Loads the fleet file again and replaces the running fleet. If the new version fails to load or
   * to open, the previous one runs on.
   */
  async #reload(): Promise<void> {
    const { load, log } = this.#options;
    const before = this.#current?.definition;
    if (before === undefined || this.#stoppingSince !== null) return;
    const loaded = await load();
    // After a failed load, other source files in the same directories are watched too, because a
    // missing import may be about to be created.
    this.#watcher.follow(loadedFiles(), !loaded.ok);
    if (!loaded.ok) return log({ kind: 'reload-failed', problem: loaded.problem });
    await this.#drain();
    const opened = await this.#open(loaded.value);
    await (opened.ok ? before : loaded.value).closeResources?.();
    if (opened.ok) return log({ kind: 'reloaded', definition: loaded.value });
    if (this.#stopping.signal.aborted) return before.closeResources?.();
    const restored = await this.#open(before);
    log({ kind: 'reload-failed', problem: opened.problem });
    if (!restored.ok) this.#fail({ kind: 'crashed', detail: restored.problem.what });
  }
}

/**
 * Whether another process has locked the store in the state directory. Tests fields instead of the
 * class, because the fleet's file may have loaded another copy of Skein.
 */
function isInUse(error: unknown): boolean {
  return getField(error, 'code') === 'busy' && getField(error, 'isFromServer') !== true;
}

function startProblem(error: unknown, name: string, home: string): Problem {
  const { code, problem } = (error ?? {}) as {
    readonly code?: string;
    readonly problem?: Problem | null;
  };
  if (problem != null) return problem;
  if (isInUse(error)) {
    return refuse({
      kind: 'refused',
      what: `the fleet ${name} is already up in ${home}`,
      details: [errorMessage(error)],
      next: 'stop that process, or pass another --home',
    }).problem;
  }
  const kind = code === 'invalid-option' ? 'usage' : 'refused';
  return refuse({ kind, what: `the fleet ${name} did not start: ${errorMessage(error)}`, next: '' })
    .problem;
}

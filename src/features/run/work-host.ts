/**
 * One run as one host on this machine: the room `work` with real processes, and its projection. Whoever holds it sees committed
 * state only.
 */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { work } from '../../core/contracts/index.ts';
import type { Contract } from '../../core/protocol/index.ts';
import type { Telemetry } from '../../core/ports/index.ts';
import { type ActivitiesOptions, type HaltRegister, lookAtStore, type Places, placesOf } from '../../runtime/embedded/index.ts';
import { WorkRoom } from './core/work-room.ts';
import { openHost, type OpenHost } from '../../platform/open-host.ts';
import { RunProjection } from './projection.ts';
import type { RunView } from './types.ts';

const VIEW_MS_MIN = 100; // surfaces are told at most ten times a second

export interface WorkHostOptions extends ActivitiesOptions {
  readonly places: Places;
  readonly repository: string;
  readonly run: string;
  readonly telemetry: Telemetry;
  /** The halt record of the repository. */
  readonly halts: HaltRegister;
  /** Everything here is in these, besides `global`. */
  readonly scopes: readonly string[];
  /** Journals every input, whatever its contract says. */
  readonly record?: boolean;
}

/** Names the host of a run. It is called what its store says, also after its repository was moved or restored elsewhere. */
export function hostOf(repository: string, run: string): { readonly realm: string; readonly host: string } {
  const store = placesOf(repository).store(run);
  const known = existsSync(store) ? lookAtStore(store) : null;
  if (known !== null) return known;
  const hash = createHash('sha256').update(`${repository}\n${run}`).digest('hex');
  return { realm: `work-${hash.slice(0, 16)}`, host: hash.slice(16, 28) };
}

export class WorkHost {
  readonly #options: WorkHostOptions;
  readonly #projection = new RunProjection();
  readonly #listeners = new Set<(view: RunView) => void>();
  readonly #settled = Promise.withResolvers<RunView>();
  readonly #name: ReturnType<typeof hostOf>;
  #host: OpenHost | null = null;
  #halted: string | null = null;
  #notify: NodeJS.Timeout | null = null;
  #awaiting = false;
  #closing = false;

  constructor(options: WorkHostOptions) {
    this.#options = options;
    this.#name = hostOf(options.repository, options.run);
    this.#settled.promise.catch(() => {}); // whoever awaits `settled` hears of it; nobody having to is no defect
  }

  /** The run's last committed state when it finished or stopped. Rejects when the host failed. */
  get settled(): Promise<RunView> {
    return this.#settled.promise;
  }

  async open(): Promise<void> {
    const { places, run, telemetry, halts, scopes, record = false, ...activities } = this.#options;
    const { realm, host } = this.#name;
    this.#host = await openHost({
      realm,
      name: host,
      rooms: [() => new WorkRoom()],
      home: places.home,
      directory: places.runDirectory(run),
      label: `run/${run}`,
      peers: 'none',
      activities,
      // The person who started the run granted its room what it does; nothing else on this host has a rule.
      rules: [{ kind: 'effect', name: `${work.WORK_ROOM}.*`, principal: `host:${realm}/${host}/${work.WORK_ROOM}` }],
      halts,
      scopes,
      permit: () => (this.#halted === null ? null : { reason: 'halted', detail: this.#halted }),
      telemetry,
      record,
      onCommitted: (writes, loaded) => this.#onCommitted(() => this.#projection.apply(writes, loaded)),
      onFailed: (error) => this.#settled.reject(error),
    });
  }

  /** From now on a run at rest counts as settled; before it, one that was just opened would. */
  awaitSettled(): void {
    this.#awaiting = true;
    this.#checkSettled();
  }

  view(): RunView | null {
    return this.#projection.view();
  }

  onChange(listener: (view: RunView) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Says an intent until it is durably handled. Rejects with the refusal's words when it never will be. */
  async say<T>(contract: Contract<T>, data: T): Promise<void> {
    const { realm } = this.#name;
    // Which halts hold is read from their record, also sixty at once, and agents wait by themselves: no person says that.
    const spoken = [work.HoldIntent.type, work.WaitIntent.type, work.UsageIntent.type].includes(contract.type)
      ? {}
      : { source: `agent:${realm}/operator` };
    await this.#host!.say(contract, data, { ...spoken, subject: work.WORK_ROOM, priority: 0 });
  }

  /** Why nothing starts here any more; '' while it may. */
  get halted(): string {
    return this.#halted ?? '';
  }

  /** Nothing more is started through the one exit in this sitting; what is in flight is the warden's to end. */
  halt(detail: string): void {
    this.#halted ??= detail;
  }

  async close(): Promise<void> {
    this.#closing = true;
    if (this.#notify !== null) clearTimeout(this.#notify);
    await this.#host?.close();
  }

  #onCommitted(apply: () => void): void {
    const before = this.#projection.changes;
    apply();
    if (this.#projection.changes === before) return;
    this.#checkSettled();
    if (this.#notify !== null || this.#closing) return;
    this.#notify = setTimeout(() => {
      this.#notify = null;
      const view = this.#projection.view();
      if (view !== null) for (const listener of this.#listeners) listener(view);
    }, VIEW_MS_MIN);
  }

  #checkSettled(): void {
    const { phase } = this.#projection;
    if (this.#awaiting && (phase === 'finished' || phase === 'stopped')) this.#settled.resolve(this.#projection.view()!);
  }
}

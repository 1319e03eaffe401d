/**
 * Counts, by the hour, what a fleet's mesh has done in the last day. Each node counts the
 * operations that it was asked for, and the root samples the mesh's health. The counts are
 * statistics, not evidence: a crash loses those of the last few seconds.
 */
import type { ActRequest, ActResult, MeshHealth } from './core/index.ts';
import { actionIncidents, arrivalBin, type Incident } from './incidents.ts';

export const SAMPLE_MS = 10_000;
const HOUR_MS = 3_600_000;
const HOURS_KEPT = 24;
const NEAR_MS = 50;
const ACTIVE_SHARE = 0.95;
const CASCADES_KEPT = 1_000;
const INCIDENTS_PER_HOUR = 100;

/**
 * `timed` commits have a known distance from T, and `near` ones were within `NEAR_MS`. `fullMs` is
 * part of the sampled `upMs`.
 */
export type Counter =
  | 'operations'
  | 'reached'
  | 'invited'
  | 'inWindow'
  | 'timed'
  | 'near'
  | 'answers'
  | 'conflicts'
  | 'trips'
  | 'upMs'
  | 'fullMs'
  | 'gained'
  | 'lost'
  | 'omittedIncidents';

export interface Hour {
  /** Its start, in milliseconds since the epoch. */
  readonly at: number;
  readonly counts: Partial<Record<Counter, number>>;
  /** The number of mesh-wide actions and cascades, by their rounded duration in milliseconds. */
  readonly durations: Record<number, number>;
  readonly longestOutageMs: { cluster?: number; sector?: number };
  incidents?: Incident[];
  /** The number of commits, by `arrivalBin`. */
  arrivals?: Record<number, number>;
}

export interface History {
  readonly hours: readonly Hour[];
  /**
   * The latest sample: its time, the connected members, and for how long each cluster and sector
   * had been down.
   */
  readonly sample: {
    readonly at: number;
    readonly members: number;
    readonly downMs: Readonly<Record<string, number>>;
  } | null;
}

export interface HistoryStore {
  load(): Promise<{ readonly own: History | undefined; readonly others: readonly History[] }>;
  save(history: History): Promise<void>;
}

export class MeshHistory {
  readonly #store: HistoryStore;
  /**
   * The recent cascades, by key: when each started, and how to take back the duration of its
   * earlier phases.
   */
  readonly #cascades = new Map<
    string,
    { readonly startedAt: number; readonly uncount: () => void }
  >();
  #hours: Hour[] = [];
  #sample: History['sample'] = null;
  #health: (() => Promise<MeshHealth | null>) | undefined;
  #timer: NodeJS.Timeout | undefined;
  #saving: Promise<void> = Promise.resolve();
  #isLoaded = false;
  #hasChanged = false;
  #isClosed = false;

  constructor(store: HistoryStore) {
    this.#store = store;
  }

  /** Starts sampling. `health` resolves with null while another node does that. */
  watch(health: () => Promise<MeshHealth | null>): void {
    this.#health = health;
    this.#schedule();
  }

  add(amounts: Hour['counts']): void {
    const { counts } = this.#currentHour();
    for (const name of Object.keys(amounts) as Counter[]) {
      counts[name] = (counts[name] ?? 0) + amounts[name]!;
    }
  }

  addAction(
    { request, startedAt }: { request: ActRequest; startedAt: number },
    result: ActResult,
  ): void {
    const { counts, members, windowMs } = result;
    const { invited, committed, inWindow } = counts;
    if (request.isDelivery === true || invited === 0) return;
    const reached = committed / invited >= (request.quorum ?? 1);
    const conflicts = members.filter(({ conflict }) => conflict !== undefined).length;
    const answers =
      counts.prepared +
      members.filter(({ outcome, prepareMs }) => outcome === 'failed' && prepareMs === undefined)
        .length;
    this.add({ operations: 1, reached: Number(reached), invited, inWindow, answers, conflicts });
    this.addIncidents(actionIncidents(request.action, result, reached, Date.now()));
    if (request.outcomes !== 'exceptions') this.#addArrivals(members);

    // A commit that is not listed was inside the window.
    const far = members.filter(
      ({ outcome, lateMs = Infinity }) => outcome === 'committed' && Math.abs(lateMs) > NEAR_MS,
    );
    if (windowMs <= NEAR_MS || request.outcomes !== 'exceptions') {
      this.add({ timed: committed, near: committed - far.length });
    }
    const scope = request.scope ?? request;
    if (committed > 0 && (request.at ?? scope.members ?? scope.labels) === undefined) {
      this.#addDuration(request, startedAt);
    }
  }

  /** The history of all nodes. */
  async read(): Promise<History> {
    const { own, others } = await this.#store.load();
    if (!this.#isLoaded) this.#hours.unshift(...(own?.hours ?? []));
    this.#isLoaded = true;
    this.#sample ??= own?.sample ?? null;
    const all = [{ hours: this.#hours, sample: this.#sample }, ...others];
    const samples = all.flatMap(({ sample }) => sample ?? []).filter(isRecent);
    return {
      hours: all.flatMap(({ hours }) => hours).filter(isRecent),
      sample: samples.toSorted((a, b) => b.at - a.at)[0] ?? null,
    };
  }

  close(): Promise<void> {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    return this.#save();
  }

  addIncidents(incidents: readonly Incident[]): void {
    if (incidents.length === 0) return;
    const kept = (this.#currentHour().incidents ??= []);
    const added = incidents.slice(0, INCIDENTS_PER_HOUR - kept.length);
    kept.push(...added);
    if (added.length < incidents.length) {
      this.add({ omittedIncidents: incidents.length - added.length });
    }
  }

  #addArrivals(members: ActResult['members']): void {
    const arrivals = (this.#currentHour().arrivals ??= {});
    for (const { outcome, lateMs } of members) {
      if (outcome !== 'committed' || lateMs === undefined) continue;
      const bin = arrivalBin(lateMs);
      arrivals[bin] = (arrivals[bin] ?? 0) + 1;
    }
  }

  /** A cascade counts once, from its first phase to its latest. */
  #addDuration({ id, isPhase }: ActRequest, phaseStartedAt: number): void {
    const key = isPhase === true ? id.slice(0, id.lastIndexOf('/')) : '';
    const { startedAt = phaseStartedAt, uncount } = this.#cascades.get(key) ?? {};
    uncount?.();
    const { durations } = this.#currentHour();
    const ms = roundUp(Date.now() - startedAt);
    durations[ms] = (durations[ms] ?? 0) + 1;
    if (isPhase === true) {
      this.#cascades.set(key, { startedAt, uncount: () => void (durations[ms]! -= 1) });
    }
    if (this.#cascades.size > CASCADES_KEPT) {
      this.#cascades.delete(this.#cascades.keys().next().value!);
    }
  }

  async #takeSample(): Promise<void> {
    const health = await this.#health?.();
    if (health == null || (health.members === 0 && this.#sample === null)) return;
    // After a restart or a change of the root, the outages continue from the last stored sample.
    const isContinued = Date.now() - (this.#sample?.at ?? 0) < 2 * SAMPLE_MS;
    const before = isContinued ? this.#sample : (await this.read()).sample;
    const { longestOutageMs } = this.#currentHour();
    const downMs: Record<string, number> = {};
    const noteOutage = (kind: 'cluster' | 'sector', name: string): void => {
      downMs[name] = (before?.downMs[name] ?? 0) + SAMPLE_MS;
      longestOutageMs[kind] = Math.max(longestOutageMs[kind] ?? 0, downMs[name]);
    };
    for (const sector of health.sectors) {
      if (sector.active < ACTIVE_SHARE * sector.members) noteOutage('sector', sector.name);
      for (const name of sector.trippedClusters) noteOutage('cluster', name);
    }
    const changed = (kind: Incident['kind'], names: object, others: object): Incident[] =>
      Object.keys(names).flatMap((name) =>
        name in others ? [] : { at: Date.now(), kind, name, members: 0 },
      );
    const wasDown = before?.downMs ?? {};
    this.addIncidents([
      ...changed('outage', downMs, wasDown),
      ...changed('recovered', wasDown, downMs),
    ]);

    const members = health.sectors.reduce((sum, sector) => sum + sector.members - sector.lost, 0);
    const change = members - (before?.members ?? members);
    this.add({ gained: Math.max(0, change), lost: Math.max(0, -change) });
    if (health.members > 0) {
      this.add({ upMs: SAMPLE_MS, fullMs: health.mode === 'FULL' ? SAMPLE_MS : 0 });
    }
    this.#sample = { at: Date.now(), members, downMs };
  }

  /** Returns the hour to count in, and has it saved soon. */
  #currentHour(): Hour {
    const at = Math.floor(Date.now() / HOUR_MS) * HOUR_MS;
    if (this.#hours.at(-1)?.at !== at) {
      this.#hours.push({ at, counts: {}, durations: {}, longestOutageMs: {} });
    }
    this.#hasChanged = true;
    this.#schedule();
    return this.#hours.at(-1)!;
  }

  #schedule(): void {
    if (!this.#isClosed) this.#timer ??= setTimeout(() => void this.#tick(), SAMPLE_MS).unref();
  }

  async #tick(): Promise<void> {
    await this.#takeSample().catch(() => {}); // this time then counts as not measured
    if (this.#isClosed) return;
    await this.#save();
    this.#timer = undefined;
    this.#schedule();
  }

  /** Writes one at a time. After a failure, the next tick tries again. */
  #save(): Promise<void> {
    const write = async (): Promise<void> => {
      if (!this.#hasChanged) return;
      if (!this.#isLoaded) await this.read();
      this.#hasChanged = false;
      this.#hours = this.#hours.filter(isRecent);
      await this.#store.save({ hours: this.#hours, sample: this.#sample });
    };
    return (this.#saving = this.#saving.then(write).catch(() => void (this.#hasChanged = true)));
  }
}

function isRecent({ at }: { readonly at: number }): boolean {
  return Date.now() - at < HOURS_KEPT * HOUR_MS;
}

/** Rounds up to two significant digits, which bounds the number of different durations. */
function roundUp(ms: number): number {
  const step = 10 ** Math.max(0, String(ms).length - 2);
  return Math.max(0, Math.ceil(ms / step) * step);
}

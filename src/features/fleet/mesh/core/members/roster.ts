/**
 * The members of one node (a "sector") of a fleet's mesh: which are connected, how long each takes
 * to prepare for an operation, and which are quarantined (not invited until they are healed).
 * Members are grouped into `Clusters`. Each cluster and the sector has a circuit breaker, which is
 * "tripped" until its `openUntil` time.
 *
 * In this file, a member's "lead" is its lead time: how far ahead of a deadline it must start
 * preparing. It is the member's usual prepare time, scaled to the payload's weight and multiplied
 * by a learned safety ratio.
 */
import { naturalExp, naturalLog } from '../../../../../core/kernel/math.ts';
import { CLUSTER } from '../breakers.ts';
import { clampLog, quantileStep } from '../quantiles.ts';
import { type Cluster, Clusters } from './clusters.ts';
import { LOST_MS } from './health.ts';
import type { HostResult } from './messages.ts';
import { type Load, NO_FIT, NO_LOAD, refit, scaleFor, type WeightFit } from './payload-weight.ts';
import type {
  MemberConflict,
  MemberSelection,
  MemberSpec,
  Quarantine,
  SectorHealthReport,
  SectorRecord,
} from './types.ts';

const FAULTS_BEFORE_QUARANTINE = 3;
/** The share of members that should be prepared within their lead. */
const TAU = 0.99;
/**
 * Added to both times before their ratio is taken. Otherwise a few milliseconds of scheduling noise
 * on a very short `prepare` would inflate the safety ratio.
 */
const NOISE_MS = 20;
/** The safety ratio before any has been learned. */
const PRIOR_RATIO = 1.3;
/** The weight of a new sample in a member's usual prepare time. */
const LEVEL_GAIN = 0.3;
/**
 * Hosts report the prepare times, so a lead is limited to this multiple of the wait that the node
 * has measured itself.
 */
const WAIT_RATIO_MAX = 2;
const WAIT_DECAY = 0.9;
const NO_LABELS = Object.freeze({});

export interface Member {
  readonly name: string;
  readonly host: string;
  readonly actions: readonly string[];
  readonly labels: Readonly<Record<string, string>>;
  /** For each action, its usual prepare time; NaN until it has been measured. */
  readonly measuredMs: number[];
  /**
   * The recent peak of how long this node has waited for a vote of its host, for each action. Null
   * before its first.
   */
  waitedMs: number[] | null;
  /**
   * For each action, how its times depend on the payload's weight. Null until it has prepared a
   * payload with a weight.
   */
  fits: WeightFit[] | null;
  /** When its probation ends, or 0. */
  readonly probationUntil: number;
  /** The number of faults since its last commit. */
  faults: number;
  readonly cluster: Cluster;
  quarantine: Quarantine | null;
  /**
   * For each action, the latest operation that it may have committed since it joined. Deliveries do
   * not count.
   */
  lastCommits: (Commit | undefined)[] | null;
}

export interface Commit {
  /** The operation's id, or '' if the member's outcome is unknown. */
  readonly id: string;
  /** T, on the root's clock. */
  readonly at: number;
}

export function isQuarantined(member: Member): boolean {
  return member.quarantine !== null;
}

/**
 * Removes the text that the member supplied from a quarantine that is about to be stored. The text
 * may quote an end user's data, and erasure does not search the sector's record.
 */
function withoutMemberText({ reason, conflict }: Quarantine): Quarantine {
  if (conflict === undefined) return { reason };
  if (conflict.heldBy === 'peers') return { reason, conflict };
  const detail = `see the result of the operation ${conflict.operation}`;
  return { reason: `${conflict.type}: ${detail}`, conflict: { ...conflict, detail } };
}

/**
 * Returns the key of a group of members that share a safety ratio: those whose usual times for an
 * action are within a factor of e. Short and long times need separate ratios, because a stall of
 * 100 ms triples a short `prepare` and hardly changes a long one.
 */
function durationGroup(action: string, usualMs: number): string {
  return `${Math.floor(naturalLog(usualMs + NOISE_MS))} ${action}`;
}

/**
 * Learns from a prepare time under another load than the member's last, and converts its times for
 * the action to that load.
 */
function rescale(member: Member, index: number, load: Load, sampleMs: number): void {
  const before = member.fits?.[index] ?? NO_FIT;
  if (load.log === before.log) return;
  const fit = refit(before, load, member.measuredMs[index]!, sampleMs);
  const scale = scaleFor(fit, load);
  member.measuredMs[index]! *= scale;
  if (member.waitedMs !== null) member.waitedMs[index]! *= scale;
  member.fits ??= member.actions.map(() => NO_FIT);
  member.fits[index] = { ...fit, log: load.log };
}

export class Roster {
  readonly clusters: Clusters;
  /** When each member vanished without leaving, oldest first. */
  readonly #lost = new Map<string, number>();
  readonly #members = new Map<string, Member>();
  /** Quarantines by member name, whether or not the member is connected. */
  readonly #quarantines = new Map<string, Quarantine>();
  /** The quarantines that `setSharedQuarantine` has set. */
  readonly #shared = new WeakSet<Quarantine>();
  /**
   * For each member that left its cluster while the breaker was tripped: the breaker's `openUntil`.
   * If the member rejoins, its new cluster's breaker is tripped until then.
   */
  readonly #tripped = new Map<string, number>();
  /**
   * The logarithm of the safety ratio of each `durationGroup`. It tracks the `TAU` quantile of
   * log(measured / usual).
   */
  readonly #safetyRatios = new Map<string, { logRatio: number; samples: number }>();

  #names: ReadonlySet<string> | null = null;

  constructor(node = 'local') {
    this.clusters = new Clusters(node);
  }

  get size(): number {
    return this.#members.size;
  }

  /** The names of the connected members. It returns the same set until one joins or leaves. */
  names(): ReadonlySet<string> {
    return (this.#names ??= new Set(this.#members.keys()));
  }

  isConnected(member: Member): boolean {
    return this.#members.get(member.name) === member;
  }

  snapshot(now: number): SectorRecord {
    this.#expireLost(now);
    const { sector } = this.clusters;
    const breakers = [...this.#tripped];
    if (sector.openUntil !== null) breakers.push([sector.name, sector.openUntil]);
    for (const { members, openUntil } of this.clusters.all()) {
      if (openUntil !== null) for (const { name } of members) breakers.push([name, openUntil]);
    }
    return {
      quarantines: Array.from(this.#quarantines, ([name, one]) => [name, withoutMemberText(one)]),
      breakers,
    };
  }

  /** Restores a stored snapshot. Call it before any member joins. */
  restore({ quarantines, breakers }: SectorRecord, now: number): void {
    const { sector } = this.clusters;
    for (const [name, quarantine] of quarantines) this.#quarantines.set(name, quarantine);
    for (const [name, stored] of breakers) {
      if (now >= stored + LOST_MS) continue;
      // The clock may have been set back.
      const openUntil = Math.min(stored, Math.floor(now) + CLUSTER.openMsMax);
      if (name === sector.name) sector.restore(openUntil);
      else this.#tripped.set(name, openUntil);
    }
  }

  /** Adds a member. Returns false if the name is taken. */
  join(
    host: string,
    { name, actions, labels = NO_LABELS, pool }: MemberSpec,
    probationUntil = 0,
  ): boolean {
    if (this.#members.has(name)) return false;
    const measuredMs = actions.map(() => Number.NaN);
    const quarantine = this.#quarantines.get(name) ?? null;
    const openUntil = this.#tripped.get(name);
    const cluster = this.clusters.clusterForNewMember(host, pool, openUntil ?? null);
    if (this.#tripped.delete(name)) cluster.restore(openUntil!);
    const member = {
      name,
      host,
      actions,
      labels,
      measuredMs,
      waitedMs: null,
      fits: null,
      probationUntil,
      faults: 0,
      cluster,
      quarantine,
      lastCommits: null,
    };
    this.#names = null;
    cluster.members.push(member);
    this.#members.set(name, member);
    this.#lost.delete(name);
    return true;
  }

  /** Removes a member. Returns false if the host has no such member. */
  leave(host: string, name: string): boolean {
    const member = this.#members.get(name);
    if (member?.host !== host) return false;
    if (member.cluster.openUntil !== null) this.#tripped.set(name, member.cluster.openUntil);
    this.clusters.remove(member);
    this.#names = null;
    return this.#members.delete(name);
  }

  removeHost(host: string, now: number): void {
    this.#expireLost(now);
    for (const member of this.#members.values()) {
      if (member.host === host && this.leave(host, member.name)) this.#lost.set(member.name, now);
    }
  }

  /**
   * Closes the breakers of the selected members and ends their quarantines. Returns the members
   * that were quarantined.
   */
  heal(selection: MemberSelection): Member[] {
    const selected = this.select(selection);
    const { sector } = this.clusters;
    const targetsWholeSector = selection.members?.includes(sector.name) ?? true;
    if (targetsWholeSector) this.#lost.clear();
    if (targetsWholeSector || (this.size > 0 && selected.length === this.size)) sector.reset();
    for (const { cluster } of selected) cluster.reset();
    const healed = selected.filter(isQuarantined);
    for (const member of healed) Object.assign(member, { faults: 0, quarantine: null });
    for (const { name } of healed) this.#quarantines.delete(name);
    return healed;
  }

  /** Like `heal` for the members that are not connected, of which only the names are known. */
  healAbsent({ members }: MemberSelection): string[] {
    const named = new Set(members);
    const isSelected = (name: string): boolean =>
      members === undefined || named.has(this.clusters.sector.name) || named.has(name);
    for (const name of this.#tripped.keys()) if (isSelected(name)) this.#tripped.delete(name);
    return this.absent().filter((name) => isSelected(name) && this.#quarantines.delete(name));
  }

  /** The quarantined members that are not connected. */
  absent(): string[] {
    return [...this.#quarantines.keys()].filter((name) => !this.#members.has(name));
  }

  /**
   * Quarantines a member, and stores the quarantine under its name. If the member has left and
   * rejoined since it was invited, `member` is a stale object, so the current one is updated too.
   */
  isolate(member: Member, quarantine: Quarantine): void {
    this.#quarantines.set(member.name, quarantine);
    member.quarantine = (this.#members.get(member.name) ?? member).quarantine = quarantine;
  }

  /** Like `isolate`, for a member that may have left. */
  isolateName(name: string, quarantine: Quarantine): void {
    const member = this.#members.get(name);
    if (member === undefined) this.#quarantines.set(name, quarantine);
    else this.isolate(member, quarantine);
  }

  /**
   * Quarantines a member for a conflict. If it was quarantined during the action, resolving the
   * conflict must not release it.
   */
  reportConflict(member: Member, conflict: MemberConflict): void {
    const earlier = this.#quarantines.get(member.name);
    if (earlier?.conflict?.heldBy !== undefined) return;
    const isHeld = earlier !== undefined && earlier.conflict === undefined;
    const reason = `${conflict.type}: ${conflict.detail}`;
    this.isolate(member, {
      reason,
      conflict: isHeld ? { ...conflict, heldBy: 'operator' } : conflict,
    });
  }

  /** The open conflicts, also of members that are not connected. */
  conflicts(): MemberConflict[] {
    return [...this.#quarantines.values()].flatMap(({ conflict }) => conflict ?? []);
  }

  /** Replaces the member's open conflict from the same operation, or ends it and its quarantine. */
  updateConflict(conflict: MemberConflict, isResolved: boolean): void {
    const { member: name } = conflict;
    const quarantine = this.#quarantines.get(name);
    if (quarantine?.conflict?.operation !== conflict.operation) return;
    if (!isResolved) return this.isolateName(name, { ...quarantine, conflict });
    this.#quarantines.delete(name);
    const member = this.#members.get(name);
    if (member !== undefined) Object.assign(member, { faults: 0, quarantine: null });
  }

  /**
   * Starts or ends a quarantine that is stored elsewhere. Any other quarantine of the member stays.
   */
  setSharedQuarantine(name: string, quarantine: Quarantine | null): void {
    const member = this.#members.get(name);
    if (
      member === undefined ||
      (member.quarantine !== null && !this.#shared.has(member.quarantine))
    ) {
      return;
    }
    if (quarantine !== null) this.#shared.add(quarantine);
    member.quarantine = quarantine;
  }

  /** Quarantines the selected members, and returns those that had no stored quarantine before. */
  quarantine(selection: MemberSelection): Member[] {
    const selected = this.select(selection);
    for (const name of [...selected.map((member) => member.name), ...(selection.members ?? [])]) {
      const conflict = this.#quarantines.get(name)?.conflict;
      if (conflict !== undefined) this.updateConflict({ heldBy: 'operator', ...conflict }, false);
    }
    const members = selected.filter(({ name }) => !this.#quarantines.has(name));
    for (const member of members) this.isolate(member, { reason: 'an operator quarantined it' });
    return members;
  }

  health(now: number): SectorHealthReport {
    this.#expireLost(now);
    const { sector } = this.clusters;
    const clusters = this.clusters.all();
    const lost = this.#lost.size;
    const counts = {
      members: this.size + lost,
      active: 0,
      quarantined: 0,
      lost,
      clusters: clusters.length,
    };
    for (const cluster of clusters) {
      const quarantined = cluster.members.filter(({ quarantine }) => quarantine !== null).length;
      counts.quarantined += quarantined;
      if (this.clusters.breaker(cluster, now) !== 'open') {
        counts.active += cluster.members.length - quarantined;
      }
    }
    const trippedClusters = clusters
      .filter((cluster) => cluster.state(now) !== 'closed')
      .map(({ name }) => name);
    return {
      name: sector.name,
      reachable: true,
      ...counts,
      breaker: sector.state(now),
      trippedClusters,
    };
  }

  select({ action, members, labels = NO_LABELS, except }: MemberSelection): Member[] {
    const excepted = new Set(except);
    if (excepted.has(this.clusters.sector.name)) return [];
    const requiredLabels = Object.entries(labels);
    return this.#resolveTargets(members).filter(
      (member) =>
        !excepted.has(member.name) &&
        (action === undefined || member.actions.includes(action)) &&
        requiredLabels.every(([key, value]) => member.labels[key] === value),
    );
  }

  /**
   * Discards the measurements of these members, or of all. In their next operation, they start to
   * prepare at once.
   */
  calibrate(names: readonly string[] | undefined): void {
    if (names === undefined) this.#safetyRatios.clear();
    for (const member of this.#resolveTargets(names)) {
      member.measuredMs.fill(Number.NaN);
      member.waitedMs = null;
      member.fits = null;
    }
  }

  /** Returns each member's lead in milliseconds, or null for a member without a measurement. */
  leadsMs(members: readonly Member[], action: string, load: Load = NO_LOAD): (number | null)[] {
    return members.map((member) => {
      const index = member.actions.indexOf(action);
      const scale = scaleFor(member.fits?.[index] ?? NO_FIT, load);
      const usualMs = member.measuredMs[index]! * scale;
      if (Number.isNaN(usualMs)) return null;
      const spread = this.#safetyRatios.get(durationGroup(action, usualMs));
      const ratio = spread === undefined ? PRIOR_RATIO : naturalExp(spread.logRatio);
      const limitMs = WAIT_RATIO_MAX * member.waitedMs![index]! * scale + NOISE_MS;
      return Math.ceil(Math.min((usualMs + NOISE_MS) * ratio - NOISE_MS, limitMs));
    });
  }

  /**
   * Updates a member's prepare time and fault count from its result. Returns true if the member is
   * newly quarantined.
   */
  observe(
    member: Member,
    action: string,
    result: HostResult,
    waitedMs: number,
    load: Load = NO_LOAD,
  ): boolean {
    const index = member.actions.indexOf(action);
    if (result.prepareMs !== undefined) {
      rescale(member, index, load, Math.min(result.prepareMs, waitedMs + NOISE_MS));
      member.measuredMs[index] = this.#learn(action, member.measuredMs[index]!, result.prepareMs);
      member.waitedMs ??= member.actions.map(() => 0);
      member.waitedMs[index] = Math.max(waitedMs, WAIT_DECAY * member.waitedMs[index]!);
    } else if (result.fault === 'hung') {
      // The estimate was wrong, so next time the member starts at once.
      member.measuredMs[index] = Number.NaN;
    }
    if (isQuarantined(member)) return false;
    if (result.outcome === 'committed') member.faults = 0;
    else if (result.fault !== undefined) member.faults += 1;
    if (member.faults >= FAULTS_BEFORE_QUARANTINE) {
      const last = result.fault === 'hung' ? 'it did not return in time' : result.reason;
      // This quarantine is not added to `#quarantines`, so it ends when the member leaves. A member
      // that is fixed and restarted is then invited again.
      member.quarantine = {
        reason: `${FAULTS_BEFORE_QUARANTINE} faults in a row, the last: ${last}`,
      };
    }
    return isQuarantined(member);
  }

  #expireLost(now: number): void {
    for (const [name, openUntil] of this.#tripped) {
      if (now >= openUntil + LOST_MS) this.#tripped.delete(name);
    }
    for (const [name, at] of this.#lost) {
      if (now < at + LOST_MS) return;
      this.#lost.delete(name);
    }
  }

  /** Resolves the names of members, clusters and sectors to members. */
  #resolveTargets(targets: readonly string[] | undefined): Member[] {
    const names = new Set(targets);
    if (targets === undefined || names.has(this.clusters.sector.name)) {
      return [...this.#members.values()];
    }
    if (!targets.some((name) => name.startsWith('cluster/'))) {
      return [...names].flatMap((name) => this.#members.get(name) ?? []);
    }
    return [...this.#members.values()].filter(
      ({ name, cluster }) => names.has(name) || names.has(cluster.name),
    );
  }

  /**
   * Updates the group's safety ratio from one measured prepare time, and returns the member's new
   * usual time.
   */
  #learn(action: string, usualMs: number, sampleMs: number): number {
    if (Number.isNaN(usualMs)) return sampleMs;
    const group = durationGroup(action, usualMs);
    const residual = naturalLog((sampleMs + NOISE_MS) / (usualMs + NOISE_MS));
    const spread = this.#safetyRatios.get(group) ?? {
      logRatio: naturalLog(PRIOR_RATIO),
      samples: 0,
    };
    this.#safetyRatios.set(group, spread);
    const step = Math.max(0.02, 1 / (10 + spread.samples++ / 10));
    // Keep the safety ratio between 1 and 8, which is three doublings.
    spread.logRatio = Math.max(
      0,
      clampLog(spread.logRatio + quantileStep(TAU, residual <= spread.logRatio, step), 3),
    );
    // Starting late costs more than starting early, so the estimate adapts faster to a slow sample.
    const gain = residual > spread.logRatio ? 2 * LEVEL_GAIN : LEVEL_GAIN;
    return Math.max(0, (usualMs + NOISE_MS) * naturalExp(gain * clampLog(residual, 4)) - NOISE_MS);
  }
}

/**
 * One two-phase operation in the coordinator of a node (a "sector") of a fleet's mesh. It answers
 * the root's invitation with an `Offer`, which says how many members take part and how long they
 * need. It then forwards the root's plan and decision to the processes that host the members, and
 * aggregates their votes and reports for the root.
 *
 * If the root fails, a later root takes over, but keeps all times on the clock of the first root.
 * The members' results also update the sector's `Roster`: prepare times, circuit breakers and
 * quarantines.
 */
import type { ClockEstimate } from '../clock-bound.ts';
import { conflictPriority } from '../conflicts.ts';
import type { Cluster } from './clusters.ts';
import type { Downlinks, Uplink } from './connections.ts';
import { timeFanOut } from './fan-out.ts';
import { chunks, driftMs } from './link.ts';
import type { CoordinatorEffect, CoordinatorOptions } from './machines.ts';
import {
  type Decide,
  type HostResult,
  type HostToSector,
  type Offer,
  type Plan,
  type Prepare,
  type RemoteDelays,
  type Resumed,
  type RootToSector,
  type SectorToHost,
  type SectorToRoot,
  VOTE_INTERVAL_MS,
} from './messages.ts';
import { type Load, NO_LOAD } from './payload-weight.ts';
import type { Names } from './presence.ts';
import { countOutcomes, isException } from './result.ts';
import { type Commit, isQuarantined, type Member, type Roster } from './roster.ts';
import type { SectorStore } from './sector-store.ts';
import type { MemberResult, RemotePath } from './types.ts';

/** How long a connected host may overrun its own time limits before its report is given up. */
const REPORT_GRACE_MS = 30_000;
/**
 * How long a finished operation is kept if no root releases it. Normally the root releases it after
 * storing the result.
 */
const RETENTION_MS = 600_000;
/**
 * The delays of remote members are rounded up to this, so that a vote does not grow with the number
 * of connections.
 */
const DELAY_GRAIN_MS = 10;
/** A delivery has ample time before an action whose T is further away than this. */
const DISTANT_MS = 300_000;

export type RootLink = Uplink<SectorToRoot, RootToSector>;

export interface Sector {
  readonly node: string;
  readonly roster: Roster;
  /** The hosts whose members are remote. */
  readonly remotePaths: Map<string, RemotePath>;
  readonly options: CoordinatorOptions;
  readonly openFunctions: () => number;
  readonly store: SectorStore;
  readonly hosts: Downlinks<SectorToHost>;
  readonly emit: (effect: CoordinatorEffect) => void;
}

/** The invited members of one host. The group is complete when it has a result for each. */
interface Group {
  readonly members: Member[];
  readonly results: MemberResult[];
  prepared: number;
  declined: number;
  conflicts: number;
  committed: number;
  remote: RemotePath | undefined;
  /** Whether the host was sent a decision to commit. */
  mayCommit: boolean;
  /** When the members that have not voted were to start preparing, latest first. */
  startsAt: number[];
  /**
   * The longest time from a start to a vote, on this node's clock. It limits the effect of the
   * times that the host reports.
   */
  waitedMs: number;
}

export class SectorRun {
  readonly id: string;
  /** The link over which the invitation came. */
  readonly via: RootLink;
  readonly offer: Offer;
  /** The members that were connected at the invitation, if the root asked for them. */
  readonly present: Names | undefined;
  /** When the coordinator drops this operation even without a release. */
  forgetAt: number;
  readonly #sector: Sector;
  readonly #action: string;
  readonly #load: Load;
  readonly #groups = new Map<string, Group>();
  /** The links to roots that wait for the report, each with the decision that it sent. */
  readonly #reportTo = new Map<RootLink, Decide>();
  /** The calls that the breakers have not counted yet. */
  readonly #calls: { readonly cluster: Cluster; readonly isFault: boolean }[] = [];
  /**
   * The offset of the first root's clock, and when it was measured (`at`). A later root also sends
   * its times on that clock.
   */
  #origin: ClockEstimate & { readonly at: number };
  #plan: Pick<Prepare, 'commitTimeoutMs' | 'at'> | undefined;
  /** By host, the `prepare` messages that wait for the delivery of a current value. */
  readonly #held = new Map<string, Prepare>();
  readonly #isDelivery: boolean;
  readonly #isResolution: boolean;
  #commit: Commit | undefined;
  #isDecided = false;
  #giveUpAt = Infinity;
  #hasNewVotes = false;
  #votedAt = -Infinity;
  #decisionLateMs = 0;
  #estimateFanOut: ((now: number) => number) | undefined;
  #fanOutMs = 0;
  /** T on this node's clock, once the decision is to commit. */
  #commitAt = Infinity;

  constructor(
    sector: Sector,
    via: RootLink,
    invite: Extract<RootToSector, { type: 'invite' }>,
    now: number,
  ) {
    const { run, id, selection, obeysBreakers = false, required } = invite;
    this.present = invite.wantsPresence === true ? sector.roster.names() : undefined;
    this.#isDelivery = invite.isDelivery ?? false;
    this.#isResolution = invite.isResolution ?? false;
    this.#origin = { ...via.link.clock(now), at: now };
    this.#sector = sector;
    this.via = via;
    this.id = id;
    this.#action = selection.action;
    this.#load = invite.load ?? NO_LOAD;
    this.forgetAt = now + RETENTION_MS;
    const matching = sector.roster.select(selection);
    const healthy = this.#isResolution
      ? matching
      : matching.filter((member) => !isQuarantined(member));
    const { invited, refusal } = this.#limitFunctions(
      obeysBreakers ? sector.roster.clusters.admit(healthy, now) : healthy,
    );
    for (const member of invited) {
      if (!this.#groups.has(member.host)) {
        this.#groups.set(member.host, {
          members: [],
          results: [],
          prepared: 0,
          declined: 0,
          conflicts: 0,
          committed: 0,
          remote: sector.remotePaths.get(member.host),
          mayCommit: false,
          startsAt: [],
          waitedMs: 0,
        });
      }
      this.#groups.get(member.host)!.members.push(member);
    }
    let isCold = false;
    let leadMs = 0;
    let downMs = 0;
    let remoteMs: number | undefined;
    for (const [host, { members, remote }] of this.#groups) {
      // The plan does not wait for remote members. The ballot does, as far as the quorum needs
      // them.
      if (remote !== undefined) {
        remoteMs = Math.max(remoteMs ?? 0, roundDelay(remote.slowDelayMs));
        continue;
      }
      const { delayMs, slowDelayMs } = sector.hosts.links.get(host)!;
      downMs = Math.max(downMs, slowDelayMs);
      for (const each of sector.roster.leadsMs(members, this.#action, this.#load)) {
        isCold ||= each === null;
        leadMs = Math.max(leadMs, 2 * delayMs + (each ?? 0));
      }
    }
    const { name: sectorName, members, active, breaker } = sector.roster.health(now);
    const requestedNames = new Set(selection.members);
    const present = new Set(invited.length === 0 ? [] : [sectorName]);
    if (requestedNames.size > 0) {
      for (const { name, cluster } of invited) present.add(name).add(cluster.name);
    }
    const found = [...requestedNames].filter((name) => present.has(name));
    // `quarantined` counts the matching members that were not invited because of a quarantine or a
    // breaker. It leaves out members that were requested by name, because the root counts those as
    // invited and missed.
    const countUnnamed = (list: Member[]): number =>
      list.filter(({ name }) => !requestedNames.has(name)).length;
    const quarantined =
      matching.length === invited.length ? 0 : countUnnamed(matching) - countUnnamed(invited);
    const health = { members, active, breaker };
    const admitted = new Set(required && invited);
    const excluded = required && [
      ...sector.roster.select({ ...required, action: this.#action }).filter(isQuarantined),
      ...healthy.filter((member) => !admitted.has(member)),
    ];
    this.offer = {
      type: 'offer',
      run,
      invited: invited.length,
      quarantined,
      found,
      isCold,
      leadMs,
      downMs,
      health,
      ...(excluded && { excluded: excluded.map(({ name }) => name) }),
      ...(remoteMs !== undefined && { remoteMs }),
      ...(refusal !== undefined && { refusal }),
    };
  }

  openFunctions(): number {
    return this.offer.refusal === undefined
      ? this.#incompleteGroups().filter(([, { remote }]) => remote?.isFunction).length
      : 0;
  }

  /**
   * Returns the state that a later root needs to continue the vote, or null if this sector cannot
   * continue.
   */
  resume(from: RootLink, now: number): Resumed['state'] {
    if (from !== this.via || this.#isDecided) return null;
    const shiftMs = this.#origin.offsetMs - from.link.clock(now).offsetMs;
    return { offer: this.offer, hasPlan: this.#plan !== undefined, shiftMs };
  }

  /**
   * Tells the hosts to prepare their members. If the root repeats the plan, only the vote totals
   * are sent again.
   */
  plan(plan: Plan, now: number): void {
    this.#hasNewVotes = true;
    if (this.#plan !== undefined || this.#isDecided) return;
    const { run, payload, commitTimeoutMs } = plan;
    if (plan.isResumed !== true) this.#origin = { ...this.via.link.clock(now), at: now };
    const clock = this.#origin;
    const expiresAt = plan.expiresAt - clock.offsetMs;
    const at = plan.at === null ? null : plan.at - clock.offsetMs;
    this.#plan = { commitTimeoutMs, at };
    this.#timeVote(at === null, now);
    const common = {
      type: 'prepare',
      run,
      id: this.id,
      action: this.#action,
      payload,
      at,
      expiresAt,
      commitTimeoutMs,
    } as const;
    this.forgetAt = expiresAt + RETENTION_MS;
    for (const [host, group] of this.#incompleteGroups()) {
      const link = this.#sector.hosts.links.get(host)!;
      this.#held.set(host, {
        ...common,
        members: group.members.map((member) => member.name),
        leadsMs: this.#sector.roster.leadsMs(group.members, this.#action, this.#load),
        readyBy: plan.votesBy - clock.offsetMs - this.via.link.delayMs - link.delayMs,
        ...(group.remote !== undefined && { remote: group.remote }),
      });
    }
    this.#sendPrepares(now);
  }

  busyMembers(action: string, now: number): Member[] {
    if (
      action !== this.#action ||
      this.#plan === undefined ||
      (this.#plan.at ?? now) > now + DISTANT_MS
    ) {
      return [];
    }
    return this.#incompleteGroups().flatMap(([host, { members }]) =>
      this.#held.has(host) ? [] : members,
    );
  }

  /** Forwards the decision to the hosts, and notes that this root waits for the report. */
  decide(from: RootLink, decision: Decide, now: number): void {
    this.#reportTo.set(from, decision);
    if (this.#isDecided) return;
    this.#isDecided = true;
    const { reason, timedOut } = decision;
    const plan = this.#plan;
    if (plan === undefined) {
      const isAbort = decision.decision === 'abort';
      for (const [, group] of this.#incompleteGroups()) {
        this.#fillMissingResults(
          group,
          isAbort ? 'aborted' : 'missed',
          isAbort ? reason : 'its node did not receive the plan',
        );
      }
      return;
    }
    const clock = this.#decisionClock(from, decision, now);
    const at = decision.at === null ? null : decision.at - clock.offsetMs;
    const boundMs = clock.boundMs + driftMs((at ?? now) - clock.at);
    const mayCommit = decision.decision === 'commit';
    this.#giveUpAt =
      (mayCommit ? Math.max(now, at ?? now) + plan.commitTimeoutMs : now) + REPORT_GRACE_MS;
    this.forgetAt = this.#giveUpAt + RETENTION_MS;
    if (mayCommit) this.#commit = { id: this.id, at: decision.at! };
    if (mayCommit) this.#commitAt = at!;
    for (const host of this.#held.keys()) {
      const why = mayCommit ? 'its process was still getting the current value' : reason;
      this.#fillMissingResults(this.#groups.get(host)!, mayCommit ? 'missed' : 'aborted', why);
    }
    this.#held.clear();
    const message = {
      type: 'decide',
      run: this.offer.run,
      decision: decision.decision,
      at,
      boundMs,
      reason,
      timedOut,
    } as const;
    for (const [host, group] of this.#incompleteGroups()) {
      group.mayCommit = mayCommit;
      this.#sector.hosts.send(host, message);
    }
  }

  /** Called when the quorum has committed. */
  stopWaiting(): void {
    for (const [host, { remote }] of this.#incompleteGroups()) {
      if (remote !== undefined) {
        this.#sector.hosts.send(host, { type: 'conclude', run: this.offer.run });
      }
    }
  }

  /**
   * Handles a host's votes or report. Returns false if the message contradicts what the host was
   * asked to do.
   */
  receive(host: string, message: Extract<HostToSector, { run: string }>, now: number): boolean {
    const group = this.#groups.get(host);
    if (group === undefined || group.results.length === group.members.length) return true;
    this.#hasNewVotes = true;
    if (message.type === 'votes') {
      if (message.prepared + message.declined > group.members.length) return false;
      noteVotes(group, message.prepared + message.declined, now);
      if (message.prepared > group.prepared) {
        this.#fanOutMs = Math.ceil(this.#estimateFanOut?.(now) ?? 0);
      }
      // The request to prepare has just measured the function's path under this action's load.
      if (group.remote?.isFunction === true) group.remote = this.#sector.remotePaths.get(host);
      group.prepared = message.prepared;
      group.declined = message.declined;
      group.conflicts = Math.min(message.conflicts ?? Infinity, message.declined);
      if (group.remote !== undefined) group.committed = message.committed ?? 0;
      return true;
    }
    // A member that prepares after the decision sends no vote.
    noteVotes(group, group.members.length, Math.min(now, this.#commitAt));
    // Later operations allow for a late decision. It must have cost the host its commits, and
    // arrived before this report.
    if (message.members.every(({ outcome }) => outcome !== 'committed')) {
      this.#decisionLateMs = Math.max(
        this.#decisionLateMs,
        Math.min(message.decisionLateMs, now - this.#commitAt),
      );
    }
    for (const result of message.members) {
      // A host reports its members in the order in which they were invited.
      const member = group.members[group.results.length];
      if (member?.name !== result.name || (result.outcome === 'committed' && !group.mayCommit)) {
        return false;
      }
      const { name, fault: _fault, ...rest } = result;
      group.results.push({ name, ...rest, node: this.#sector.node });
      if (!this.#isDelivery) this.#noteCommit(member, result);
      // A bad current value must not get a member quarantined, and so keep the corrected one from
      // it.
      if (!this.#isDelivery || (result.conflict !== undefined && !this.#isResolution)) {
        this.#observe(member, result, now);
      }
    }
    if (group.results.length === group.members.length) {
      group.committed = group.results.filter(({ outcome }) => outcome === 'committed').length;
    }
    return true;
  }

  loseHost(host: string): void {
    const group = this.#groups.get(host);
    if (group === undefined) return;
    this.#held.delete(host);
    if (group.results.length < group.members.length) group.committed = 0;
    if (group.mayCommit) this.#fillMissingResults(group, 'unknown', 'its process did not report');
    else this.#fillMissingResults(group, 'missed', 'its process was disconnected');
    this.#hasNewVotes = true;
  }

  /**
   * Called when a link to a root is lost. A report goes only to a root that asks for it over its
   * current link.
   */
  loseRoot(link: RootLink): void {
    this.#reportTo.delete(link);
  }

  poll(now: number): void {
    const { run, invited, remoteMs } = this.offer;
    this.#sendPrepares(now);
    if (now >= this.#giveUpAt) {
      this.#giveUpAt = Infinity;
      for (const host of this.#groups.keys()) this.loseHost(host);
    }
    if (this.#hasNewVotes && !this.#isDecided) {
      let prepared = 0;
      let declined = 0;
      let conflicts = 0;
      for (const group of this.#groups.values()) {
        // If a host has results before the decision, it has given up, so all its members count as
        // declined.
        prepared += group.results.length > 0 ? 0 : group.prepared;
        declined += group.results.length > 0 ? group.members.length : group.declined;
        conflicts += group.conflicts;
      }
      if (prepared + declined < invited && now < this.#votedAt + VOTE_INTERVAL_MS) return;
      this.via.send({
        type: 'votes',
        run,
        prepared,
        declined,
        conflicts,
        fanOutMs: this.#fanOutMs,
        ...(remoteMs !== undefined && { remote: this.#preparedDelays() }),
      });
      this.#votedAt = now;
    } else if (this.#hasNewVotes && remoteMs !== undefined && this.#incompleteGroups().length > 0) {
      if (now < this.#votedAt + VOTE_INTERVAL_MS) return;
      const committed = [...this.#groups.values()].reduce((sum, group) => sum + group.committed, 0);
      for (const link of this.#reportTo.keys()) {
        link.send({ type: 'votes', run, prepared: 0, declined: 0, committed });
      }
      this.#votedAt = now;
    }
    this.#hasNewVotes = false;
    if (this.#reportTo.size === 0 || this.#incompleteGroups().length > 0) return;
    if (this.#calls.length > 0) this.#sector.store.touch();
    const names = this.#sector.roster.clusters.record(this.#calls.splice(0), now);
    if (names.length > 0) this.#sector.emit({ type: 'tripped', names });
    // Report only after the quarantines are stored, so that a caller with the result can rely on
    // them.
    if (!this.#sector.store.flush(now)) return;
    for (const [link, decision] of this.#reportTo) this.#report(link, decision);
    this.#reportTo.clear();
  }

  /**
   * Called before the operation is dropped. Emits the outcomes of this sector's members, except
   * `missed` and `unknown`.
   */
  conclude(): void {
    if (this.#plan === undefined) return;
    const outcomes = [...this.#groups.values()]
      .flatMap(({ results }) => results)
      .filter(({ outcome }) => outcome !== 'missed' && outcome !== 'unknown')
      .map(({ name, outcome }): [string, string] => [name, outcome]);
    this.#sector.emit({ type: 'concluded', id: this.id, action: this.#action, outcomes });
  }

  wakeAt(): number {
    return Math.min(
      this.forgetAt,
      this.#giveUpAt,
      this.#hasNewVotes ? this.#votedAt + VOTE_INTERVAL_MS : Infinity,
    );
  }

  #limitFunctions(members: Member[]): { readonly invited: Member[]; readonly refusal?: string } {
    const { remotePaths, options, openFunctions } = this.#sector;
    const functions = members.filter(({ host }) => remotePaths.get(host)?.isFunction);
    if (functions.length === 0) return { invited: members };

    const limit = options.functionsMax?.() ?? Infinity;
    const open = openFunctions();
    const excess = new Set(functions.slice(Math.max(0, limit - open)));
    // A delivery is retried for the members that it leaves out.
    if (excess.size === 0 || this.#isDelivery) {
      return { invited: members.filter((member) => !excess.has(member)) };
    }

    const cause = `at most ${limit} functions can commit together, but this action has ${functions.length} and other open actions have ${open}`;
    return {
      invited: members,
      refusal: `${cause}: select fewer, or raise the node's limit on open files (ulimit -n)`,
    };
  }

  /**
   * Only the node's busy time counts, which excludes `prepare`. A client's first action is slow
   * too, so there all time counts.
   */
  #timeVote(isAutomatic: boolean, now: number): void {
    const { busyMs = () => 0 } = this.#sector.options;
    const groups = [...this.#groups.values()];
    const cold = groups.filter(
      ({ remote, members }) =>
        remote !== undefined && members.some(({ waitedMs }) => waitedMs === null),
    );
    const onNode = timeFanOut(groups, busyMs());
    const onClients = timeFanOut(isAutomatic ? cold : [], now);
    this.#estimateFanOut = (votedAt) => Math.max(onNode(busyMs()), onClients(votedAt));
  }

  #sendPrepares(now: number): void {
    const { hosts, roster, options } = this.#sector;
    for (const [host, prepare] of this.#held) {
      const group = this.#groups.get(host)!;
      const { members } = group;
      const isHeld = (some: readonly Member[]): boolean =>
        options.holds?.(this.#action, some) === true;
      // A member that has left gets no delivery. Finding those is the slower check, so it comes
      // last.
      if (
        !this.#isDelivery &&
        isHeld(members) &&
        isHeld(members.filter((member) => roster.isConnected(member)))
      ) {
        continue;
      }
      this.#held.delete(host);
      group.startsAt = prepare.leadsMs
        .map((leadMs) => Math.max(now, prepare.readyBy - (leadMs ?? Infinity)))
        .toSorted((a, b) => b - a);
      hosts.send(host, prepare);
    }
  }

  #noteCommit(member: Member, { outcome }: HostResult): void {
    if (this.#commit === undefined || (outcome !== 'committed' && outcome !== 'unknown')) return;
    const index = member.actions.indexOf(this.#action);
    member.lastCommits ??= member.actions.map(() => undefined);
    member.lastCommits[index] =
      outcome === 'committed' ? this.#commit : { id: '', at: this.#commit.at };
  }

  /**
   * Returns the offset of the first root's clock, on which T is given. There are three cases:
   * - The first root sent the decision (`isOwn`): use the link's current offset.
   * - A later root sent it without `shiftMs`: use the offset that was measured earlier.
   * - A later root sent it with `shiftMs`, the first root's clock minus its own: add that to the
   *   link's current offset.
   */
  #decisionClock(
    from: RootLink,
    { isOwn, shiftMs }: Decide,
    now: number,
  ): ClockEstimate & { readonly at: number } {
    const current = from.link.clock(now);
    const origin = this.#origin;
    if (isOwn) return { ...current, at: now };
    if (shiftMs === undefined) return origin;
    // Derive the offset from the current root's clock. All sectors then agree on T, however far
    // they have drifted since the first root was lost.
    const offsetMs = current.offsetMs + shiftMs;
    return {
      offsetMs,
      boundMs: origin.boundMs + Math.abs(offsetMs - origin.offsetMs),
      at: origin.at,
    };
  }

  /**
   * Applies a member's result to the roster. A member that reports a conflict (the action
   * contradicts its state) is quarantined at once.
   */
  #observe(member: Member, reported: HostResult, now: number): void {
    const { roster, emit, options } = this.#sector;
    const { reason } = reported;
    const result =
      reason === undefined
        ? reported
        : { ...reported, reason: options.redactReason?.(this.id) ?? reason };
    const { name, fault, conflict: type, reason: detail = '' } = result;
    const isNewlyQuarantined = roster.observe(
      member,
      this.#action,
      result,
      this.#groups.get(member.host)!.waitedMs,
      this.#load,
    );
    if (type !== undefined) {
      const sector = roster.clusters.sector.name;
      const origin = { action: this.#action, operation: this.id, at: now };
      roster.reportConflict(member, {
        member: name,
        sector,
        type,
        detail,
        ...origin,
        priority: conflictPriority(type, 1),
      });
    } else if (fault !== undefined || result.prepareMs !== undefined) {
      this.#calls.push({ cluster: member.cluster, isFault: fault !== undefined });
    }
    if (!isNewlyQuarantined && type === undefined) return;
    this.#sector.store.touch();
    emit({ type: 'quarantined', name, ...member.quarantine! });
  }

  #report(link: RootLink, { run, reason, summaryWindowMs: windowMs }: Decide): void {
    const results = [...this.#groups.values()].flatMap((group) => group.results);
    const listed: MemberResult[] = [];
    const summarized: MemberResult[] = [];
    for (const one of results) {
      (windowMs === undefined || isException(one, windowMs, reason) ? listed : summarized).push(
        one,
      );
    }
    for (const members of chunks(listed)) {
      link.send({ type: 'report', run, members, decisionLateMs: this.#decisionLateMs });
    }
    if (summarized.length > 0) {
      link.send({ type: 'summary', run, counts: countOutcomes(summarized, windowMs!) });
    }
  }

  #preparedDelays(): RemoteDelays {
    const counts = new Map<number, number>();
    for (const { remote, prepared, results, waitedMs } of this.#groups.values()) {
      if (remote === undefined || prepared === 0 || results.length > 0) continue;
      // A client reports its own delay, but its vote has just crossed the same path in both
      // directions.
      const delayMs = roundDelay(
        remote.isFunction === true ? remote.slowDelayMs : Math.min(remote.slowDelayMs, waitedMs),
      );
      counts.set(delayMs, (counts.get(delayMs) ?? 0) + prepared);
    }
    return [...counts];
  }

  #incompleteGroups(): [string, Group][] {
    return [...this.#groups].filter(([, group]) => group.results.length < group.members.length);
  }

  /** Gives this outcome to each member of the group that has no result yet. */
  #fillMissingResults(group: Group, outcome: MemberResult['outcome'], reason: string): void {
    for (const { name } of group.members.slice(group.results.length)) {
      group.results.push({ name, node: this.#sector.node, outcome, reason });
    }
  }
}

/** Votes are only totals, so each is matched with the earliest start that has none. */
function noteVotes(group: Group, votes: number, now: number): void {
  const startedAt = group.startsAt.splice(group.members.length - votes).at(-1) ?? now;
  group.waitedMs = Math.max(group.waitedMs, now - startedAt);
}

function roundDelay(delayMs: number): number {
  return Math.ceil(delayMs / DELAY_GRAIN_MS) * DELAY_GRAIN_MS;
}

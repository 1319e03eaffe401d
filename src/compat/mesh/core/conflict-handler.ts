/**
 * The part of a mesh coordinator that handles conflicts. A conflict is a mismatch between what an agent received and what it
 * already knows. Agents report most conflicts. This file also detects agents whose *context* (a hash of the broadcasts that they
 * received) differs from that of their cluster.
 *
 * Depending on its type, a conflict is resolved ("settled") or escalated to the root. A resolution is logged under the name that
 * `STRATEGY` gives for the type. An agent can be quarantined, so that it gets no work. It can also be *reloaded*: restarted with
 * its peers' context, by calling `Restores.request` with `true`. Conflicts are stored in the table `conflict`, and their
 * resolutions in `settled`.
 */
import type { mesh } from '../../../core/contracts/index.ts';
import type { Json } from '../../../core/kernel/index.ts';
import type { Effects } from '../../../core/ports/index.ts';
import { HUMAN } from '../../../features/mesh/core/classes.ts';
import { type ConflictRecord, STRATEGY } from '../../../features/mesh/core/conflicts.ts';
import { OFFLINE } from './registry.ts';
import { mostCommonValue } from './suspicions.ts';
import type { Region } from './region.ts';
import type { Capabilities } from './capabilities.ts';
import type { Restores } from './restores.ts';
import type { HostLiveness } from './host-liveness.ts';

/** How long a reported context is left alone before it is compared, because the agent may still be loading a broadcast. */
const CONTEXT_GRACE_MS = 10_000;

/** The most common context (`value`) among the running members of a cluster: `count` out of `of` members have it. */
interface Majority {
  readonly value: number | null;
  readonly count: number;
  readonly of: number;
}

export class ConflictHandler {
  readonly #region: Region;
  readonly #hosts: HostLiveness;
  readonly #restores: Restores;
  readonly #capabilities: Capabilities;
  /** By agent: when it reported a context that has not been compared with its peers' yet. */
  readonly #contextReportedAt = new Map<number, number>();
  /** Conflicts past their deadline that were already handled. */
  readonly #overdue = new Set<string>();

  constructor(region: Region, hosts: HostLiveness, restores: Restores, capabilities: Capabilities) {
    this.#region = region;
    this.#hosts = hosts;
    this.#restores = restores;
    this.#capabilities = capabilities;
  }

  /** Records the context that an agent reported, to compare it with its peers' after a grace period. 0 means no context. */
  watchContext(agent: number, context: number, now: number): void {
    if (context === 0) return;
    this.#region.registry.context[agent] = context;
    if (this.#region.owns(agent)) this.#contextReportedAt.set(agent, now);
  }

  stopWatching(agent: number): void {
    this.#contextReportedAt.delete(agent);
  }

  /** Resolves the context conflicts of an agent that was reloaded. */
  reloaded(agent: number, context: number, now: number, out: Effects): void {
    const how = context === 0 ? 'restarted; past broadcasts will be replayed' : 'context reloaded from a healthy peer';
    for (const conflict of this.#openContextConflicts(agent)) this.settle(conflict, STRATEGY[conflict.type], how, now, out);
  }

  conflict({ operation, conflicts }: mesh.Conflicts, now: number, out: Effects): void {
    for (const conflict of conflicts) {
      if (conflict.agent < this.#region.registry.size) this.#record(conflict, operation, now, out);
    }
  }

  /** Stores a conflict and takes the first action for its type. A critical conflict (priority 4) is escalated at once. */
  #record(conflict: mesh.Conflict, operation: string, now: number, out: Effects): void {
    const record = this.#region.conflicts.add(conflict, operation, now, this.#region.nextId() % 1_000_000);
    out.put('conflict', record.id, record as unknown as Json);
    if (record.priority >= 4) {
      this.#region.escalate(
        record.id,
        record.type,
        record.priority,
        `agent ${record.agent}: ${record.expected} vs. ${record.received}`,
        record.resolveBy,
        now,
        out,
      );
    }
    switch (record.type) {
      case 'CAPABILITY_MISMATCH': {
        if (record.capability === null) return;
        this.#capabilities.withdraw(record.agent, record.capability, out);
        return this.settle(
          record,
          STRATEGY[record.type],
          `agent ${record.agent} gets no more ${record.capability} work; its standby took over`,
          now,
          out,
        );
      }
      case 'HASH_MISMATCH':
        this.#region.quarantine(record.agent, 'context does not match its hash', now, out);
        return this.#restores.request([record.agent], true, now, out);
      case 'TEMPORAL_PARADOX': {
        // The agent's timestamps are inconsistent, perhaps because the estimate of its host's clock offset is wrong. Discard the
        // estimate, so that the next heartbeat exchange rebuilds it.
        const host = this.#region.places.hostOf(this.#region.places.topology.clusterOf[record.agent]!);
        this.#hosts.resetClock(host);
        return;
      }
      case 'DATA_CONTRADICTION':
      case 'CONTEXT_DIVERGENCE':
        return; // `check` resolves these later, or acts when their deadline passes
    }
  }

  /** Runs periodically. Resolves the open conflicts that can now be resolved, and handles each overdue conflict once. */
  check(now: number, out: Effects): void {
    this.#checkContexts(now, out);
    for (const conflict of this.#region.conflicts.open.values()) {
      const { type, agent, resolveBy, priority } = conflict;
      const cluster = this.#region.places.topology.clusterOf[agent]!;
      if (type === 'TEMPORAL_PARADOX') {
        const host = this.#region.places.hostOf(cluster);
        const clock = this.#hosts.views[host]!.clock.at(now);
        if (clock !== null) {
          this.settleClocks(
            host,
            `its clock is off by ${clock.offsetMs.toFixed(1)} ± ${clock.boundMs.toFixed(1)} ms: timestamps are corrected`,
            now,
            out,
          );
        }
      } else if (type === 'DATA_CONTRADICTION') {
        this.#weighContradiction(conflict, now, out);
      } else if (type === 'CONTEXT_DIVERGENCE' && this.#hasMajorityContext(agent, cluster)) {
        this.settle(conflict, STRATEGY[type], 'its context converged with its peers', now, out);
      }
      if (resolveBy === 0 || resolveBy > now || !this.#region.conflicts.open.has(conflict.id) || this.#overdue.has(conflict.id)) {
        continue;
      }
      this.#overdue.add(conflict.id);
      // The conflict is overdue. A minor divergence is fixed by a reload. Any other conflict is escalated with a higher priority,
      // unless it is critical and so was escalated when it was recorded.
      if (type === 'CONTEXT_DIVERGENCE' && priority < 3) {
        this.#restores.request([agent], true, now, out);
      } else if (priority < 4) {
        this.#region.escalate(conflict.id, type, priority + 1, `not resolved in time: agent ${agent}`, now + 60_000, now, out);
      }
    }
  }

  /**
   * Tries to resolve a contradiction by a weighted vote among the last hour's reports about the same two values. Each report
   * supports the value that its agent `expected`, weighted by the agent's reliability. A value wins if there are at least three
   * reports and it has twice the support of the other value.
   */
  #weighContradiction(conflict: ConflictRecord, now: number, out: Effects): void {
    const weight = new Map<string, number>();
    const { conflicts } = this.#region.conflicts.query({
      type: 'DATA_CONTRADICTION',
      since: conflict.at - 3_600_000,
      limit: 200,
    });
    let reports = 0;
    for (const { agent, expected, received } of conflicts) {
      // Whether this report is about the same two values, in either order.
      const isSame = new Set([expected, received, conflict.expected, conflict.received]).size === 2;
      if (!isSame) continue;
      reports += 1;
      weight.set(expected, (weight.get(expected) ?? 0) + (this.#region.registry.reliability(agent, now) ?? 0.5));
    }
    const [first, second] = [...weight].toSorted((a, b) => b[1] - a[1]);
    if (reports < 3 || first === undefined || first[1] < 2 * (second?.[1] ?? 0)) return; // inconclusive: wait for more reports or an operator
    this.settle(
      conflict,
      STRATEGY.DATA_CONTRADICTION,
      `kept "${first[0]}", which has more reliable support: ${first[1].toFixed(1)} vs. ${(second?.[1] ?? 0).toFixed(1)}`,
      now,
      out,
    );
    // Reload the agent if it holds the losing value.
    if (conflict.expected !== first[0]) this.#restores.request([conflict.agent], true, now, out);
  }

  /** Finds agents whose context keeps differing from that of their cluster. */
  #checkContexts(now: number, out: Effects): void {
    // Cached per cluster, because after a broadcast all its members are checked at once.
    const majorityByCluster = new Map<number, Majority>();
    for (const [agent, since] of this.#contextReportedAt) {
      // An agent with queued work may be about to receive what it missed.
      if (now - since < CONTEXT_GRACE_MS || this.#region.registry.queueDepth[agent]! > 0) continue;
      this.#contextReportedAt.delete(agent);
      const cluster = this.#region.places.topology.clusterOf[agent]!;
      if (this.#region.registry.state[agent]! >= OFFLINE) continue;
      const majority = majorityByCluster.get(cluster) ?? this.#majority(cluster);
      majorityByCluster.set(cluster, majority);
      if (this.#region.registry.context[agent] === majority.value || this.#openContextConflicts(agent).length > 0) continue;
      if (majority.count * 2 <= majority.of) continue; // no majority
      const expected = String(majority.value);
      const received = String(this.#region.registry.context[agent]);
      this.#record(
        { agent, type: 'HASH_MISMATCH', extent: 1, expected, received, context: this.#region.registry.context[agent]! },
        '',
        now,
        out,
      );
      const done = 'quarantined, context reloaded from a peer';
      this.#region.reportIncident({ failure: 'CONTEXT_CORRUPTION', where: `agent/${agent}`, agents: 1, done }, now, out);
    }
  }

  /** Returns the majority context of a cluster. People are excluded, because they receive no broadcasts. */
  #majority(cluster: number): Majority {
    const { topology } = this.#region.places;
    const isPeer = (each: number): boolean => this.#region.registry.state[each]! < OFFLINE && topology.classOf[each] !== HUMAN;
    const peers = topology.members(cluster).filter(isPeer);
    return { ...mostCommonValue(peers.map((each) => this.#region.registry.context[each]!)), of: peers.length };
  }

  #hasMajorityContext(agent: number, cluster: number): boolean {
    return this.#region.registry.context[agent] === this.#majority(cluster).value;
  }

  /** The agent's open conflicts that a matching context resolves. */
  #openContextConflicts(agent: number): readonly ConflictRecord[] {
    const isContext = ({ type }: ConflictRecord): boolean => type === 'HASH_MISMATCH' || type === 'CONTEXT_DIVERGENCE';
    return [...this.#region.conflicts.open.values()].filter((each) => each.agent === agent && isContext(each));
  }

  /** Resolves the open clock conflicts (`TEMPORAL_PARADOX`) of a host's agents. `how` describes the resolution. */
  settleClocks(host: number, how: string, now: number, out: Effects): void {
    for (const conflict of this.#region.conflicts.open.values()) {
      if (
        conflict.type === 'TEMPORAL_PARADOX' &&
        this.#region.places.hostOf(this.#region.places.topology.clusterOf[conflict.agent]!) === host
      ) {
        this.settle(conflict, STRATEGY.TEMPORAL_PARADOX, how, now, out);
      }
    }
  }

  settle({ id }: ConflictRecord, by: string, how: string, now: number, out: Effects): void {
    const settled = this.#region.conflicts.settle(id, by, how, now);
    if (settled !== null) out.put('settled', id, settled as unknown as Json);
    this.#overdue.delete(id);
  }
}

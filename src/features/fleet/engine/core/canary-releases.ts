/**
 * The canary releases of all agents of a flow actor. A `Release` is the stored state of one canary:
 * its share of the messages, its failure counts, and whether it was promoted or rolled back. The
 * class `Canary` makes those decisions. This file chooses the version that handles each item (a
 * message at an agent), and writes the records and ledger entries.
 *
 * An item's record has `returned` once the canary has failed on it permanently and the stable
 * version has taken over.
 */
import type { flow } from '../../../../core/contracts/index.ts';
import type { Json, Millis } from '../../../../core/kernel/index.ts';
import { type Contract, defineContract, Type } from '../../../../core/protocol/index.ts';
import { Canary, type Release, RELEASE_TABLE } from './canary.ts';
import type { Item } from './items.ts';
import type { AgentQueue } from './limits/agent-queue.ts';
import type { Effects } from './tables.ts';

/**
 * Tells a partition to raise a canary's share of the messages from `from` percent to the next
 * level. It is sent when the combined counts of all partitions allow that.
 */
export interface Advance {
  readonly agent: string;
  /** The canary's version. */
  readonly edition: string;
  readonly from: number;
  readonly why: string;
}

export const AdvanceIntent: Contract<Advance> = defineContract(
  'skein.intent.advance-canary.v1',
  Type.Object({
    agent: Type.String(),
    edition: Type.String(),
    from: Type.Integer(),
    why: Type.String(),
  }),
);

export class CanaryReleases {
  readonly #queues: ReadonlyMap<string, AgentQueue>;
  readonly #canaries = new Map<string, Canary>();
  readonly #isPartition: boolean;

  constructor(queues: ReadonlyMap<string, AgentQueue>, isPartition: boolean) {
    this.#isPartition = isPartition;
    this.#queues = queues;
  }

  get releases(): ReadonlyMap<string, Release> {
    return new Map([...this.#canaries].map(([name, { release }]) => [name, release]));
  }

  load(releases: ReadonlyMap<string, Release>, now: Millis, out: Effects): void {
    for (const { agent } of this.#queues.values()) {
      if (agent.canary === undefined) continue;
      const canary = new Canary(
        agent.canary,
        agent.slo ?? null,
        releases.get(agent.name) ?? null,
        now,
        this.#isPartition,
      );
      this.#canaries.set(agent.name, canary);
      out.put(RELEASE_TABLE, agent.name, canary.release);
    }
    // Delete the records of canaries that the program no longer has. A rollback is kept, in case
    // the same canary is added again.
    for (const [name, { state }] of releases) {
      if (state !== 'rolled-back' && !this.#canaries.has(name)) out.put(RELEASE_TABLE, name, null);
    }
  }

  /**
   * The canary version for the item's next run, or undefined for the stable version. A message that
   * already has stored steps (`record.log`) stays with its version, unless that was rolled back.
   */
  choose({ record }: Item, routingKey: string): string | undefined {
    const canary = record.returned === undefined ? this.#canaries.get(record.agent) : undefined;
    if (canary === undefined) return undefined;
    if (record.log === undefined) return canary.versionForKey(routingKey) ?? undefined;
    return record.edition !== undefined && canary.release.state !== 'rolled-back'
      ? canary.release.edition
      : undefined;
  }

  hasCanary(agent: string): boolean {
    return this.#canaries.has(agent);
  }

  /** Whether the item last ran on a canary from which the stable version can still take over. */
  isTrial({ record }: Item): boolean {
    return record.edition !== undefined && this.#canaries.get(record.agent)?.isTrial === true;
  }

  /**
   * Counts an attempt towards the canary's verdict. `ms` is its duration, or null if it failed, and
   * `isLast` means that no retry follows. A message that the canary has already failed on is not
   * counted against the stable version.
   */
  judge(item: Item, ms: number | null, isLast: boolean, now: Millis, out: Effects): void {
    const { agent, edition: version = null, returned } = item.record;
    const canary = this.#canaries.get(agent);
    if (canary === undefined || returned !== undefined) return;
    const before = canary.release;
    const decided = canary.recordAttempt(
      version,
      { isFirst: item.record.tries.length === 0, isLast, ms },
      now,
    );
    if (canary.release !== before) out.put(RELEASE_TABLE, agent, canary.release);
    if (decided !== null) this.#recordDecision(agent, decided, now, out);
  }

  /** Applies an operator's promotion or rollback, and replies to the sender. */
  decide({ agent, edition: version, to, by }: flow.Decide, now: Millis, out: Effects): void {
    const canary = this.#canaries.get(agent);
    if (canary?.release.edition !== version) {
      return out.answer({
        refused: `${agent} has no canary version ${version}: check the current one with skein flow show`,
      });
    }
    const decided = canary.decide(to, `decided by ${by}`, now);
    if (decided !== null) {
      out.put(RELEASE_TABLE, agent, canary.release);
      this.#recordDecision(agent, decided, now, out);
    }
    return out.answer({ share: canary.release.share });
  }

  advance({ agent, edition: version, from, why }: Advance, now: Millis, out: Effects): void {
    const canary = this.#canaries.get(agent);
    const decided = canary?.release.edition === version ? canary.advance(from, why, now) : null;
    if (decided === null) return;
    out.put(RELEASE_TABLE, agent, canary!.release);
    this.#recordDecision(agent, decided, now, out);
  }

  #recordDecision(agent: string, release: Release, now: Millis, out: Effects): void {
    this.#queues.get(agent)!.onVersionChange(now);
    out.audit({ kind: 'decision', body: { agent, release: release as unknown as Json } });
    if (release.state === 'rolled-back') {
      out.measure(`skein_flow_rolled_back_total{class="${agent}"}`, 1);
    }
  }
}

/**
 * Brings the members of one node up to the mesh's current values. A *delivery* is an ordinary
 * action on this node, so clients need not know of it, and halts, policies, budgets and the ledger
 * apply. Its id is new each time: a rebooted member has lost the value, but its commit log would
 * refuse the original id.
 */
import { randomUUID } from 'node:crypto';
import { errorMessage } from '../../../core/kernel/index.ts';
import { backoffMs } from '../../../core/structures/retry.ts';
import type { ActRequest, Coordinator } from './core/index.ts';
import type { Member } from './core/members/roster.ts';
import { operationCaller } from '../names.ts';
import type { MeshAccounts } from './accounts.ts';
import type { CurrentValue, CurrentValues } from './current-values.ts';
import type { MemberGuard } from './guard.ts';
import { AGENT_LABEL } from './members/member-info.ts';
import type { ActResult } from './types.ts';

/** Members that join within this time share a delivery. */
const BATCH_MS = 50;
const POLL_MS = 1_000;
const OVER_BUDGET_MS = 5_000;
const RETRY_MS_MAX = 600_000;
const MARGIN_MS = 250;
const RETRY_MARGIN_MS = 2_000;
/** A quorum of one, because a member that fails must not keep the value from the others. */
const ANY_MEMBER = 1e-9;

interface CatchUpSector {
  readonly values: CurrentValues;
  readonly coordinator: Coordinator;
  readonly guard: MemberGuard;
  readonly accounts: MeshAccounts;
  act(request: ActRequest): Promise<ActResult>;
  /** Called when `holds` may have changed. */
  onProgress(): void;
  now(): number;
  warn(detail: string): void;
}

/**
 * One member's progress towards the value with this key. A member that is `waiting` holds up no
 * action.
 */
interface Progress {
  readonly key: string;
  state: 'due' | 'delivering' | 'waiting' | 'done';
  attempts: number;
  retryAt: number;
}

export class CatchUp {
  readonly #sector: CatchUpSector;
  /** By contract type. A member that joins again is a new object, and so starts afresh. */
  readonly #progress = new Map<string, WeakMap<Member, Progress>>();
  #timer: NodeJS.Timeout | undefined;
  #wakeAt = Infinity;
  #isStopped = false;

  constructor(sector: CatchUpSector) {
    this.#sector = sector;
  }

  /**
   * Whether a newer action must wait, because one of these members is about to get the current
   * value.
   */
  holds(type: string, members: readonly Member[]): boolean {
    if (this.#isStopped || !this.#sector.values.byType.has(type)) return false;
    return members.some((member) => {
      const state = this.#findMissing(type, member)?.progress.state;
      return state === 'due' || state === 'delivering';
    });
  }

  /** Reads the values soon, and delivers them to the members that lack them. */
  wake(delayMs: number = BATCH_MS): void {
    const at = this.#sector.now() + delayMs;
    if (this.#isStopped || at >= this.#wakeAt) return;
    clearTimeout(this.#timer);
    this.#wakeAt = at;
    this.#timer = setTimeout(() => {
      this.#wakeAt = Infinity;
      this.#sector.values.refresh().then(
        () => this.#deliverMissing(),
        () => this.wake(POLL_MS), // the node reports an outage of its store itself
      );
    }, delayMs).unref();
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
    this.#sector.onProgress();
  }

  #findMissing(
    type: string,
    member: Member,
  ): { readonly value: CurrentValue; readonly progress: Progress } | null {
    const value = this.#sector.values.find(type, member);
    if (value === undefined) return null;
    const last = member.lastCommits?.[member.actions.indexOf(type)];
    if (
      last !== undefined &&
      (last.at > value.since || withoutPhase(last.id) === withoutPhase(value.id))
    ) {
      return null;
    }
    const known = this.#progress.get(type) ?? new WeakMap<Member, Progress>();
    this.#progress.set(type, known);
    let progress = known.get(member);
    if (progress === undefined || (progress.key !== value.key && progress.state !== 'delivering')) {
      progress = { key: value.key, state: 'due', attempts: 0, retryAt: 0 };
      known.set(member, progress);
    }
    return progress.state === 'done' ? null : { value, progress };
  }

  #deliverMissing(): void {
    if (this.#isStopped) return;
    const { values, coordinator, guard } = this.#sector;
    const now = this.#sector.now();
    if (values.hasProposals) this.wake(POLL_MS);
    for (const type of values.byType.keys()) {
      if (values.changing.has(type)) continue;
      const missing = coordinator.actingOn(type).flatMap((member) => {
        const found = this.#findMissing(type, member);
        return found === null ? [] : { member, ...found };
      });
      if (missing.length === 0) continue;
      this.wake(POLL_MS);
      const busy = coordinator.busyWith(type, now);
      for (const [value, group] of Map.groupBy(missing, (entry) => entry.value)) {
        const veto = guard.createVeto(value);
        const due = new Map<string, Progress>();
        for (const { member, progress } of group) {
          if (progress.state === 'delivering' || now < progress.retryAt || busy.has(member)) {
            continue;
          }
          const isAllowed =
            member.quarantine === null && veto(member.labels[AGENT_LABEL] ?? member.name) === null;
          progress.state = isAllowed ? 'delivering' : 'waiting';
          if (isAllowed) due.set(member.name, progress);
        }
        for (const [isRetry, batch] of Map.groupBy(due, ([, { attempts }]) => attempts > 0)) {
          void this.#deliver(value, new Map(batch), isRetry);
        }
      }
    }
    this.#sector.onProgress();
  }

  /**
   * The first attempt leaves slow members behind, so that one that hangs delays no other. A retry
   * waits for each.
   */
  async #deliver(
    value: CurrentValue,
    batch: ReadonlyMap<string, Progress>,
    isRetry: boolean,
  ): Promise<void> {
    const { accounts } = this.#sector;
    const { type, payload, timeoutMs } = value;
    // The prefix names the handler that kept the value, if one did, so its halts, policy and budget
    // apply.
    const id = `${value.id}/current/${randomUUID()}`;
    try {
      await accounts.admit(`the action ${type}`);
      const exhausted = operationCaller(id) === null ? null : await accounts.findExhausted(id);
      if (exhausted !== null) throw new Error(exhausted);
      const terms = {
        quorum: ANY_MEMBER,
        marginMs: isRetry ? RETRY_MARGIN_MS : MARGIN_MS,
        waitsForAll: isRetry,
      };
      const request = {
        id,
        action: type,
        payload,
        members: [...batch.keys()],
        isDelivery: true,
        ...terms,
      };
      const acting = this.#sector.act({
        ...request,
        ...(timeoutMs !== undefined && { timeoutMs }),
      });
      this.#record(await accounts.observeAct(id, type, undefined, acting), batch);
    } catch (error) {
      if (!this.#isStopped && [...batch.values()].some(({ retryAt }) => retryAt === 0)) {
        this.#sector.warn(
          `members are waiting for the current value of ${type}: ${errorMessage(error)}`,
        );
      }
    }
    for (const progress of batch.values()) {
      if (progress.state === 'delivering') this.#postpone(progress, OVER_BUDGET_MS);
    }
    this.#sector.onProgress();
    this.wake();
  }

  #record({ type, members }: ActResult, batch: ReadonlyMap<string, Progress>): void {
    for (const { name, outcome } of members) {
      const progress = batch.get(name)!;
      progress.attempts += 1;
      if (outcome === 'committed') {
        progress.state = 'done';
      } else if (outcome === 'missed' && progress.attempts === 1) {
        progress.state = 'due';
      } else {
        this.#postpone(
          progress,
          backoffMs(Math.min(progress.attempts - 1, 20), POLL_MS, RETRY_MS_MAX),
        );
      }
    }
    const [first, ...others] = members.filter(({ name }) => batch.get(name)!.state === 'waiting');
    if (first === undefined || this.#isStopped) return;
    const who = others.length === 0 ? first.name : `${first.name} and ${others.length} more`;
    this.#sector.warn(
      `${who} did not commit the current value of ${type}, which will be retried: ${first.reason}`,
    );
  }

  #postpone(progress: Progress, delayMs: number): void {
    progress.state = 'waiting';
    progress.retryAt = this.#sector.now() + delayMs;
  }
}

/** The phases of a cascade all carry the same value. */
function withoutPhase(id: string): string {
  return id.replace(/\/phase-\d$/, '/phase');
}

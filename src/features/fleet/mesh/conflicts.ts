/**
 * Resolves and escalates the open conflicts of one node's members. A member that acts on `Resolve`
 * gets that action, and is released if it commits. What stays open is escalated, as a durable
 * gather of `Escalation` to the fleet's people. Both are ordinary operations, so halts, policies,
 * budgets and the ledger apply. Neither carries a conflict's `detail`, which may quote a user.
 */
import { randomUUID } from 'node:crypto';
import { CancelledError, errorMessage, sha256Hex } from '../../../core/kernel/index.ts';
import { backoffMs } from '../../../core/structures/retry.ts';
import type { GatherResult } from '../../../platform/gather-types.ts';
import { conflictPriority, RESOLVE_WITHIN_MS, STRATEGY } from './core/conflicts.ts';
import type { Coordinator, MemberConflict, MemberInfo } from './core/index.ts';
import { MESH_AGENT } from '../engine/core/plan.ts';
import { deriveMessageId } from '../engine/client/send-options.ts';
import {
  Escalation,
  type EscalatedConflict,
  type ReportedConflict,
  Resolve,
} from '../engine/definition/conflict-contracts.ts';
import { operationCaller } from '../names.ts';
import type { FleetDefinition } from '../types.ts';
import { type ConflictNode, recordConflicts } from './conflict-records.ts';
import type { HandlerOperation } from './handler-methods.ts';
import { AGENT_LABEL } from './members/member-info.ts';
import { RESOLUTION_PREFIX } from './stored-reasons.ts';

const BATCH_MS = 50;
const POLL_MS = 1_000;
const ATTEMPTS_MAX = 3;
/** The wait after an error of the fleet itself, such as an exhausted budget. */
const ERROR_WAIT_MS = 5_000;
const MARGIN_MS = 1_000;
/**
 * A quorum of one, because a member that fails must not keep the others from resolving their
 * conflicts.
 */
const ANY_MEMBER = 1e-9;
const QUESTION_MS = 7 * 86_400_000;
const NAMES_SHOWN = 20;

export interface ConflictOptions {
  readonly definition: FleetDefinition;
  /** Runs a gather whose questions survive a restart. */
  readonly gatherDurably: (operation: HandlerOperation, signal: AbortSignal) => Promise<unknown>;
}

interface Attempts {
  /**
   * The operation that caused the conflict. All deliveries of one current value count as one, so
   * that they cannot loop.
   */
  readonly cause: string;
  count: number;
  retryAt: number;
}

export class Conflicts {
  readonly #node: ConflictNode;
  readonly #coordinator: Coordinator;
  readonly #options: ConflictOptions;
  /** The people and agents that offer `Escalation`. */
  readonly #deciders: readonly string[];
  readonly #attempts = new Map<string, Attempts>();
  /** The questions that were asked, by `questionId`. */
  readonly #questions = new Map<string, AbortController>();
  #timer: NodeJS.Timeout | undefined;
  #isChecking = false;
  #isStopped = false;

  constructor(node: ConflictNode, coordinator: Coordinator, options: ConflictOptions) {
    this.#node = node;
    this.#coordinator = coordinator;
    this.#options = options;
    const deciders = options.definition.agents.filter(({ offers }) =>
      offers.some(({ type }) => type === Escalation.type),
    );
    this.#deciders = deciders.map(({ plan }) => plan.name);
  }

  /** Looks at the open conflicts soon, and then every second while there are any. */
  wake(delayMs: number = BATCH_MS): void {
    if (this.#isStopped) return;
    this.#timer ??= setTimeout(() => void this.#check(), delayMs).unref();
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  *gauges(): Iterable<readonly [name: string, value: number]> {
    if (this.#isStopped) return;
    yield [
      'skein_mesh_escalated_conflicts',
      this.#unfrozen().filter(({ escalatedAt }) => escalatedAt !== undefined).length,
    ];
  }

  async #check(): Promise<void> {
    this.#timer = undefined;
    if (this.#unfrozen().length + this.#questions.size === 0) return;
    this.wake(POLL_MS);
    this.#escalate();
    this.#askPeople();
    if (this.#isChecking) return;

    this.#isChecking = true;
    await this.#startResolutions().catch(() => {}); // the node reports a lost root itself
    this.#isChecking = false;
  }

  /** The open conflicts, except those of members that an operator has taken charge of. */
  #unfrozen(): MemberConflict[] {
    return this.#coordinator.conflicts().filter(({ heldBy }) => heldBy !== 'operator');
  }

  /**
   * Those members of the conflicts that are connected to this node and act on `Resolve`, by name.
   */
  #findAble(conflicts: readonly MemberConflict[]): Map<string, MemberInfo> {
    const selection = { action: Resolve.type, members: conflicts.map(({ member }) => member) };
    return new Map(
      this.#coordinator
        .members(selection, this.#node.clock())
        .map((member) => [member.name, member]),
    );
  }

  #attemptsAt({ member, operation }: MemberConflict): Attempts {
    const cause = operation.replace(/\/current\/[\w-]+$/, '');
    if (this.#attempts.get(member)?.cause !== cause) {
      this.#attempts.set(member, { cause, count: 0, retryAt: 0 });
    }
    return this.#attempts.get(member)!;
  }

  async #startResolutions(): Promise<void> {
    const { clock, guard, keys } = this.#node;
    const isDue = (conflict: MemberConflict): boolean => {
      const { count, retryAt } = this.#attemptsAt(conflict);
      return conflict.heldBy === undefined && count < ATTEMPTS_MAX && clock() >= retryAt;
    };
    // A member with a key may have moved to another node, which knows of its quarantine but not of
    // its conflict.
    const mayHaveMoved = ({ member }: MemberConflict): boolean =>
      !this.#coordinator.names().has(member) &&
      keys.registry.state.enrolmentOf(member)?.actions.includes(Resolve.type) === true;
    const absent = this.#unfrozen().filter((conflict) => isDue(conflict) && mayHaveMoved(conflict));
    const moved = new Set(
      absent.length === 0 ? [] : await keys.findConnected(absent.map(({ member }) => member)),
    );

    const waiting = this.#unfrozen().filter(isDue);
    const able = this.#findAble(waiting);
    const due = waiting.filter(({ member }) => able.has(member) || moved.has(member));
    for (const group of Map.groupBy(
      due,
      (one) => `${moved.has(one.member)} ${causeKey(one)}`,
    ).values()) {
      const { member: first, type, operation, action = '' } = group[0]!;
      const payload = { type, strategy: STRATEGY[type], action, operation };
      const id = RESOLUTION_PREFIX + randomUUID();
      const veto = guard.createVeto({ id, type: Resolve.type, payload });
      const allowed = group.filter(
        ({ member }) => veto(able.get(member)?.labels[AGENT_LABEL] ?? member) === null,
      );
      if (allowed.length > 0 && !this.#isStopped) {
        void this.#resolve(id, payload, allowed, !moved.has(first));
      }
    }
  }

  async #resolve(
    id: string,
    payload: ReportedConflict,
    conflicts: readonly MemberConflict[],
    isLocal: boolean,
  ): Promise<void> {
    const { spending, clock } = this.#node;
    const byMember = new Map(
      conflicts.map((conflict) => [conflict.member, this.#attemptsAt(conflict)]),
    );
    for (const attempts of byMember.values()) attempts.retryAt = Infinity;
    try {
      await spending.admit(`the action ${Resolve.type}`);
      const terms = {
        quorum: ANY_MEMBER,
        marginMs: MARGIN_MS,
        waitsForAll: true,
        isDelivery: true,
        isResolution: true,
      };
      const request = {
        id,
        action: Resolve.type,
        payload: { ...payload },
        members: [...byMember.keys()],
        ...terms,
      };
      const { members } = await spending.observeAct(
        id,
        Resolve.type,
        undefined,
        this.#node.act(request, isLocal),
      );

      const committed = new Set(
        members.flatMap(({ name, outcome }) => (outcome === 'committed' ? name : [])),
      );
      const isResolved = (one: MemberConflict): boolean =>
        committed.has(one.member) &&
        one.operation === payload.operation &&
        one.heldBy === undefined;
      await this.#release(isResolved, payload.strategy);
      for (const attempts of byMember.values()) {
        attempts.retryAt = clock() + backoffMs(attempts.count++, POLL_MS, ERROR_WAIT_MS);
      }
      const failed = members.find(({ outcome }) => outcome !== 'committed');
      if (failed === undefined) return;
      const reason =
        operationCaller(payload.operation) === null
          ? failed.reason
          : 'the reason may quote a user, and is withheld';
      this.#warn(`${failed.name} did not resolve its conflict (${failed.outcome}): ${reason}`);
    } catch (error) {
      this.#warn(
        `the conflict of ${conflicts[0]!.member} cannot be resolved yet: ${errorMessage(error)}`,
      );
      for (const attempts of byMember.values()) attempts.retryAt = clock() + ERROR_WAIT_MS;
    }
  }

  /**
   * Ends the matching conflicts. An operator may heal or freeze a member at any time, so they are
   * looked up after each wait.
   */
  async #release(matches: (conflict: MemberConflict) => boolean, by: string): Promise<void> {
    const find = (): MemberConflict[] => this.#unfrozen().filter(matches);
    if (find().length === 0) return;
    await recordConflicts(this.#node, 'resolved', find(), by);
    await this.#node.keys.registry.heal(find().map(({ member }) => member));
    this.#node.updateConflicts(find(), true);
  }

  #escalate(): void {
    const now = this.#node.clock();
    const able = this.#findAble(
      this.#unfrozen().filter(({ escalatedAt }) => escalatedAt === undefined),
    );
    const connected = this.#coordinator.names();
    // If the member has no way to resolve the conflict, waiting for the deadline only delays the
    // person who can.
    const needsPerson = (conflict: MemberConflict): boolean => {
      if (this.#attemptsAt(conflict).count >= ATTEMPTS_MAX) return true;
      return (
        this.#deciders.length > 0 && connected.has(conflict.member) && !able.has(conflict.member)
      );
    };
    for (const group of Map.groupBy(this.#unfrozen(), causeKey).values()) {
      const priority = Math.max(group[0]!.priority, conflictPriority(group[0]!.type, group.length));
      const isOverdue = ({ at }: MemberConflict): boolean =>
        now >= at + RESOLVE_WITHIN_MS[priority]!;
      const due = group.filter(
        (one) => one.escalatedAt === undefined && (isOverdue(one) || needsPerson(one)),
      );
      if (due.length === 0) continue;

      const escalated = due.map((conflict) => ({
        ...conflict,
        priority,
        escalatedAt: Math.floor(now),
      }));
      this.#node.updateConflicts(escalated, false);
      this.#warn(
        `the conflict of ${formatNames(due)} (${due[0]!.type}) needs a person: see skein mesh conflicts --open`,
      );
      recordConflicts(this.#node, 'escalated', escalated).catch((error: unknown) =>
        this.#warn(`the escalation is not in the ledger: ${errorMessage(error)}`),
      );
    }
  }

  /**
   * Asks once about the conflicts that were escalated together, and withdraws a question when they
   * have all ended.
   */
  #askPeople(): void {
    if (this.#deciders.length === 0) return;
    const escalated = this.#unfrozen().filter(({ escalatedAt }) => escalatedAt !== undefined);
    const open = Map.groupBy(escalated, questionId);
    for (const [id, question] of this.#questions) {
      if (open.has(id)) continue;
      question.abort(new CancelledError('the conflict has ended'));
      this.#questions.delete(id);
    }
    for (const [id, group] of open) if (!this.#questions.has(id)) void this.#ask(id, group);
  }

  async #ask(id: string, group: readonly MemberConflict[]): Promise<void> {
    const question = new AbortController();
    this.#questions.set(id, question);
    const { type, priority, operation, action = '', heldBy, detail } = group[0]!;
    const reason =
      heldBy === 'peers'
        ? detail
        : 'it reported a conflict, which is not resolved: see skein mesh conflicts --open';
    const data: EscalatedConflict = {
      members: formatNames(group),
      type,
      priority,
      reason,
      action,
      operation,
    };
    const options = { members: this.#deciders, quorum: { count: 1 }, timeoutMs: QUESTION_MS };
    const correlation = deriveMessageId(id);
    const caller = {
      agent: MESH_AGENT,
      message: correlation,
      correlation,
      user: undefined,
      payers: undefined,
    };
    try {
      const request = {
        kind: 'gather',
        id,
        type: Escalation.type,
        data,
        options,
        ...caller,
      } as const;
      const [answer] = (
        (await this.#options.gatherDurably(request, question.signal)) as GatherResult
      ).agreed;
      if (answer?.value === true) {
        await this.#release((conflict) => questionId(conflict) === id, answer.member);
      }
    } catch (error) {
      if (question.signal.aborted) return;
      this.#warn(`the escalation for ${data.members} will be retried: ${errorMessage(error)}`);
      setTimeout(() => (this.#questions.delete(id), this.wake()), ERROR_WAIT_MS).unref();
    }
  }

  #warn(detail: string): void {
    if (!this.#isStopped) this.#node.warn(detail);
  }
}

function causeKey({ type, operation, heldBy }: MemberConflict): string {
  return `${type} ${heldBy ?? ''} ${operation}`;
}

/**
 * It is derived from stored fields, so that a restarted node finds its open question instead of
 * asking again.
 */
function questionId(conflict: MemberConflict): string {
  return `skein-escalation/${sha256Hex(`${conflict.sector} ${conflict.escalatedAt} ${causeKey(conflict)}`).slice(0, 32)}`;
}

function formatNames(conflicts: readonly MemberConflict[]): string {
  const names = conflicts.slice(0, NAMES_SHOWN).map(({ member }) => member);
  return (
    names.join(', ') +
    (conflicts.length > NAMES_SHOWN ? ` and ${conflicts.length - NAMES_SHOWN} more` : '')
  );
}

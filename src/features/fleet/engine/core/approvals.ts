/**
 * The approval requests of a flow actor: one record for each message that a policy holds for
 * approval, kept until every agent has finished with that message. This file does not verify
 * signatures. The host does that before a decision arrives, and the policy gate does it again
 * before a handler starts.
 */
import { canonicalJson, type Json, type Millis, sha256Hex } from '../../../../core/kernel/index.ts';
import type { Refusal } from '../../../../core/protocol/index.ts';
import type { TableOf } from '../../../../core/ports/index.ts';
import type { ApprovalDecision, ApprovalState } from './approval-decision.ts';
import type { FlowMessage } from './handlers/run-payload.ts';
import { addRejections, type HasRejections, type Rejection, toRejection } from './rejections.ts';
import { describeRejection } from './staff-text.ts';
import type { Effects } from './tables.ts';

export type { ApprovalDecision, ApprovalState } from './approval-decision.ts';

export const APPROVAL_TABLE: TableOf<'approval', ApprovalRecord> = 'approval';

/** The system agent that holds an output of the flow while it waits for approval. */
export const OUTPUT_AGENT = 'skein-output';

/**
 * The system agent through which a tool call passes the policy gate: the fleet calls it with a
 * `TOOL_TYPE` message. Its handler does nothing.
 */
export const TOOL_AGENT = 'skein-tool';
export const TOOL_TYPE = 'skein.intent.tool.v1';

/**
 * A message whose contract has the risk `gated` passes the policy gate when it is sent. If it needs
 * approval, the gate lets it in and adds this suffix to its decision's id. The message then waits
 * at each receiver.
 */
export const HELD_SUFFIX = '/held';

const ID_DIGITS = 16;

/** The stored form of a request. Its key is the id of the message. */
export interface ApprovalRecord {
  readonly id: string;
  readonly hash: string;
  readonly message: FlowMessage;
  /** The agents that the policy has held this message for. */
  readonly agents: readonly string[];
  /** The text of the `@approval` annotations. */
  readonly reason: string;
  readonly at: Millis;
  readonly decision: ApprovalDecision | null;
  /** The rejections of messages of this contract that have led up to this request. */
  readonly earlierRejections?: readonly Rejection[];
}

/**
 * What happens to a held message: it keeps waiting, its handler starts, or it becomes a dead letter
 * for this reason.
 */
export type ApprovalOutcome = 'wait' | 'start' | Refusal;

/**
 * The hash that a decision signs. `address` is the flow's host, so that a decision is valid in one
 * flow only.
 */
export function messageHash(
  address: string,
  { id, type, data, source, time }: FlowMessage,
): string {
  return sha256Hex(canonicalJson({ address, id, type, data, source, time }));
}

/**
 * The id of a request: `approval/` and the start of the message's hash, so that the id also pins
 * the content.
 */
export function approvalId(hash: string): string {
  return `approval/${hash.slice(0, ID_DIGITS)}`;
}

/**
 * Whether the gate has marked this message with `HELD_SUFFIX`. A message's `approvals` list the
 * gate's decisions on it.
 */
export function isHeld({ approvals }: FlowMessage): boolean {
  return approvals.some((text) => text.includes(`${HELD_SUFFIX}@`));
}

/** The ledger entry of a decision. `took` is the type of the message. */
export function decisionEntry(
  { id, agents, message }: ApprovalRecord,
  decision: ApprovalDecision,
): Json {
  return { approval_id: id, agents, took: message.type, ...decision };
}

export class Approvals {
  readonly #address: string;
  readonly #records = new Map<string, ApprovalRecord>();

  constructor(address: string) {
    this.#address = address;
  }

  load(messageId: string, value: ApprovalRecord): void {
    this.#records.set(messageId, value);
  }

  /** Whether the message waits for a decision in this agent's queue. */
  isWaiting(agent: string, messageId: string): boolean {
    const record = this.#records.get(messageId);
    return record?.decision === null && record.agents.includes(agent);
  }

  /**
   * The approval state to include in the payload of each attempt, for the policy gate. Once
   * approval was requested, it is required even if the policy has changed since.
   */
  approvalState(messageId: string): { readonly approval?: ApprovalState } {
    const record = this.#records.get(messageId);
    return record === undefined ? {} : { approval: { decision: record.decision } };
  }

  /**
   * Call when the policy gate has decided that this agent needs approval to handle the message.
   * Only the first call for a message creates a request. `item` is the record of the agent's item.
   */
  ask(
    item: { readonly agent: string } & HasRejections,
    message: FlowMessage,
    reason: string,
    now: Millis,
    out: Effects,
  ): ApprovalOutcome {
    const { agent } = item;
    const record = this.#records.get(message.id);
    if (record === undefined) {
      const hash = messageHash(this.#address, message);
      const id = approvalId(hash);
      const earlierRejections = (item.earlierRejections ?? []).filter(
        ({ type }) => type === message.type,
      );
      const history = earlierRejections.length === 0 ? {} : { earlierRejections };
      this.#put(
        { id, hash, message, agents: [agent], reason, at: now, decision: null, ...history },
        out,
      );
      const body = {
        approval_id: id,
        requested: reason,
        agent,
        took: message.type,
        message: message.id,
        hash,
      };
      out.audit({ kind: 'decision', body });
      return 'wait';
    }
    if (record.decision !== null) return decisionOutcome(record.decision);
    if (!record.agents.includes(agent)) {
      this.#put({ ...record, agents: [...record.agents, agent] }, out);
    }
    return 'wait';
  }

  /**
   * Records a verified decision and replies to its sender. Returns the agents that were waiting,
   * and what happens to the message.
   */
  decide(
    decision: ApprovalDecision,
    out: Effects,
  ): { readonly agents: readonly string[]; readonly held: ApprovalOutcome } {
    const record = this.#records.get(decision.message);
    const problem = findUndecidable(record, decision);
    if (record === undefined || problem !== null) {
      out.answer({ refused: problem });
      return { agents: [], held: 'wait' };
    }
    this.#put({ ...record, decision }, out);
    out.audit({ kind: 'decision', body: decisionEntry(record, decision) });
    out.answer({});
    return { agents: record.agents, held: decisionOutcome(decision) };
  }

  /** Notes on an item's record that its message was rejected. */
  noteRejection(messageId: string, item: HasRejections): void {
    const record = this.#records.get(messageId);
    if (record?.decision?.decision === 'reject') {
      addRejections(item, [toRejection(record.message, record.decision)]);
    }
  }

  /**
   * Call when an agent has finished with the message. Deletes its request, unless `isOpen` says
   * that another agent still has it. `isOpen` is a function because most messages have no request.
   */
  release(messageId: string, isOpen: () => boolean, out: Effects): void {
    if (!this.#records.has(messageId) || isOpen()) return;
    this.#records.delete(messageId);
    out.put(APPROVAL_TABLE, messageId, null);
  }

  /** The number of messages that wait for a decision, by agent. */
  waiting(): ReadonlyMap<string, number> {
    return countWaiting(this.#records.values());
  }

  #put(record: ApprovalRecord, out: Effects): void {
    this.#records.set(record.message.id, record);
    out.put(APPROVAL_TABLE, record.message.id, record);
  }
}

/** The number of messages that wait for a decision, by agent. */
export function countWaiting(records: Iterable<ApprovalRecord>): ReadonlyMap<string, number> {
  const counts = new Map<string, number>();
  for (const { agents, decision } of records) {
    if (decision === null) {
      for (const agent of agents) counts.set(agent, (counts.get(agent) ?? 0) + 1);
    }
  }
  return counts;
}

/** Why a decision does not apply to a request, or null if it does. */
export function findUndecidable(
  record: ApprovalRecord | undefined,
  { hash }: Pick<ApprovalDecision, 'hash'>,
): string | null {
  if (record?.hash !== hash) {
    return `${approvalId(hash)} is not waiting: it was already decided, or its message was cancelled`;
  }
  if (record.decision === null) return null;
  const { decision, by } = record.decision;
  return `${record.id} was already ${decision === 'approve' ? 'approved' : 'rejected'} by ${by}`;
}

function decisionOutcome(decision: ApprovalDecision): ApprovalOutcome {
  return decision.decision === 'approve'
    ? 'start'
    : { reason: 'denied', detail: describeRejection(decision) };
}

/**
 * Lists the messages that wait for approval in a state directory, and approves or rejects them,
 * whether their flow is running or not. Expected failures are returned as an `Outcome` instead of
 * thrown. `refuse` builds one from a kind, a message, details and a suggested next step.
 */
import { existsSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { canonicalJson, type Json } from '../../../../core/kernel/index.ts';
import { askHost, changeStored } from '../../../../platform/host-commands.ts';
import { refuse } from '../../../../platform/problem.ts';
import type { Outcome } from '../../../../platform/types.ts';
import { KeysError } from '../../../../core/ports/keys.ts';
import { StoreError } from '../../../../core/ports/store.ts';
import { signerRoles } from '../../../../core/protocol/halts/halt-order.ts';
import { openOperator, type Operator } from '../../../../runtime/embedded/halt/operator.ts';
import { HaltRecordError } from '../../../../runtime/embedded/halt/register.ts';
import { readStoreStatus, readStore } from '../../../../runtime/embedded/store/reading.ts';
import { parseRecordValue } from '../../../../core/ports/tables.ts';
import { type Approvers, readApprovers, signDecision } from './approval-signature.ts';
import {
  APPROVAL_TABLE,
  type ApprovalDecision,
  approvalId,
  type ApprovalRecord,
  decisionEntry,
  findUndecidable,
  messageHash,
  OUTPUT_AGENT,
  TOOL_AGENT,
} from '../core/approvals.ts';
import { FLOW_ACTOR } from '../core/plan.ts';
import { isAbout } from '../core/rejections.ts';
import { FLOW_REALM } from '../inspection/inspect.ts';
import { readPayloadSync } from '../storage/payloads.ts';

export const COMMENT_CHARS_MAX = 2000;
// A flow that is opening or closing has its store locked, but does not answer commands yet.
const BUSY_ATTEMPTS = 20;
const BUSY_MS = 250;
const REVIEW = 'skein review';

/** A message that waits for an operator's decision. */
export interface ApprovalRequest {
  /** What `skein approve` and `skein reject` take, such as `approval/3f9a1c0e5b7d2a46`. */
  readonly id: string;
  /** The name of the fleet or flow. */
  readonly fleet: string;
  /**
   * The agents that will handle the message once it is approved. Empty if the request is for a tool
   * call or for an output of the fleet.
   */
  readonly agents: readonly string[];
  /** The text of the policy's `@approval` annotation. */
  readonly reason: string;
  /** The contract of the message. */
  readonly type: string;
  /** The data of the message. */
  readonly data: Json;
  /** The end user of the message, as in `ctx.message.user`, if it has one. */
  readonly user?: string;
  /** The id of the message. */
  readonly messageId: string;
  /** The id of the input that led to it, for `skein explain`. */
  readonly correlation: string;
  /**
   * For a tool call: the id of the message whose handler has asked, unless that is the input
   * itself.
   */
  readonly askedBy?: string;
  /** The SHA-256 of the message, which a decision signs. */
  readonly hash: string;
  /** When approval was requested, in milliseconds since the epoch. */
  readonly requestedAt: number;
  /**
   * The latest 16 rejections that have led up to this request, oldest first. Absent if there are
   * none.
   */
  readonly rejections?: readonly EarlierRejection[];
}

/**
 * A rejection after which approval is requested again. Its times are in milliseconds since the
 * epoch.
 */
export interface EarlierRejection {
  /** Who rejected. */
  readonly by: string;
  /** Their reason. */
  readonly comment: string;
  /** When they rejected. */
  readonly at: number;
  /**
   * False if it was about other data of the same contract, such as another amount or another tool.
   */
  readonly isSameRequest: boolean;
  /** When its dead letter was retried. Absent if the handler has asked again by itself. */
  readonly retriedAt?: number;
  /** Who retried it. Absent if a program did. */
  readonly retriedBy?: string;
}

/** The approval requests that one flow still stores, decided or not. */
export interface FlowApprovals {
  readonly name: string;
  readonly address: string;
  readonly records: readonly ApprovalRecord[];
  /**
   * Loads a stored payload, including the part that was moved to a blob. Throws `StorageError` if
   * the blob cannot be read.
   */
  load(stored: Json): Json;
  deliver(decision: ApprovalDecision): Promise<Outcome<DeliveredDecision>>;
}

/**
 * A delivered decision. A running flow applies it at once, and a stopped flow when it next opens.
 */
export interface DeliveredDecision {
  readonly by: string;
  readonly applied: 'now' | 'on-next-start';
}

/**
 * Converts a stored record to its public form. `data` is the message's complete data, including any
 * part in a blob.
 */
export function toApprovalRequest(
  name: string,
  { id, hash, message, agents, reason, at, earlierRejections }: ApprovalRecord,
  data: Json,
): ApprovalRequest {
  const askedBy = agents.includes(TOOL_AGENT) ? message.causation : null;
  const rejections = earlierRejections?.map((rejection): EarlierRejection => {
    const { by, comment, retry } = rejection;
    const retried = {
      ...(retry && { retriedAt: retry.at }),
      ...(retry?.by !== undefined && { retriedBy: retry.by }),
    };
    return {
      by,
      comment,
      at: rejection.at,
      isSameRequest: isAbout(rejection, message),
      ...retried,
    };
  });
  return {
    id,
    fleet: name,
    agents: agents.filter((agent) => agent !== OUTPUT_AGENT && agent !== TOOL_AGENT),
    reason,
    type: message.type,
    data,
    ...(message.user !== undefined && { user: message.user }),
    messageId: message.id,
    correlation: message.correlation,
    ...(askedBy !== null && askedBy !== message.correlation && { askedBy }),
    hash,
    requestedAt: at,
    ...(rejections && { rejections }),
  };
}

/** The requests of a flow whose database is the file `store`. */
type StoredApprovals = Pick<FlowApprovals, 'name' | 'address' | 'records'> & {
  readonly store: string;
};

/** The undecided requests, oldest first. */
export function pendingApprovals(
  flows: readonly (FlowApprovals | StoredApprovals)[],
): readonly ApprovalRequest[] {
  return flows
    .flatMap((flow) =>
      flow.records
        .filter(({ decision }) => decision === null)
        .map((one) =>
          toApprovalRequest(
            flow.name,
            one,
            'load' in flow
              ? flow.load(one.message.data)
              : readStoredPayload(flow.store, one.message.data),
          ),
        ),
    )
    .toSorted((a, b) => a.requestedAt - b.requestedAt);
}

/** Reads the approval requests from a flow's database file. Throws `StoreError`. */
export function readFlowApprovals(store: string): FlowApprovals & StoredApprovals {
  const {
    realm,
    host,
    records: all,
  } = readStore(store, [
    [FLOW_ACTOR, 'outline'],
    [FLOW_ACTOR, APPROVAL_TABLE],
  ]);
  const outline = all.find(({ table }) => table === 'outline');
  const name =
    outline === undefined ? host : (JSON.parse(outline.value) as { readonly name: string }).name;
  const records = all
    .filter(({ table }) => table === APPROVAL_TABLE)
    .map(({ value }) => parseRecordValue(APPROVAL_TABLE, value));
  return {
    name,
    address: `host:${realm}/${host}`,
    store,
    records,
    load: (stored) => readStoredPayload(store, stored),
    deliver: (decision) => deliver(store, decision, BUSY_ATTEMPTS),
  };
}

function readStoredPayload(store: string, stored: Json): Json {
  return readPayloadSync(join(dirname(store), 'blobs'), stored);
}

/**
 * Reads the requests of every flow in the state directory. `unreadable` has an error message for
 * each store that cannot be read.
 */
export function readApprovals(home: string): {
  readonly flows: readonly FlowApprovals[];
  readonly unreadable: readonly string[];
} {
  const directory = join(home, 'hosts');
  const flows: FlowApprovals[] = [];
  const unreadable: string[] = [];
  for (const host of existsSync(directory) ? readdirSync(directory) : []) {
    const store = join(directory, host, 'store.db');
    try {
      if (existsSync(store) && readStoreStatus(store)?.realm === FLOW_REALM) {
        flows.push(readFlowApprovals(store));
      }
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      unreadable.push(error.message);
    }
  }
  return { flows, unreadable };
}

export interface DecisionOptions {
  readonly comment?: string;
  /** Whether the end user and the model get the comment of a rejection. */
  readonly tellUser?: boolean;
  /** The file of an operator's key. Default: the key of the state directory. */
  readonly key?: string | null;
  /** The person on whose behalf a server signs. */
  readonly person?: string;
}

export type Decider = (
  flow: FlowApprovals,
  record: ApprovalRecord,
) => Promise<Outcome<DeliveredDecision>>;

/** Signs and delivers one decision. */
export async function decideApproval(
  home: string,
  id: string,
  decision: ApprovalDecision['decision'],
  options: DecisionOptions = {},
): Promise<Outcome<DeliveredDecision>> {
  const { flows, unreadable } = readApprovals(home);
  const found = findApproval(flows, id, unreadable);
  if (!found.ok) return found;
  const decider = openDecider(() => openSigners(home), decision, options);
  return decider.ok ? decider.value(found.value.flow, found.value.record) : decider;
}

/** The request with this id, if it is undecided. */
export function findApproval(
  flows: readonly FlowApprovals[],
  id: string,
  unreadable: readonly string[],
): Outcome<{ readonly flow: FlowApprovals; readonly record: ApprovalRecord }> {
  for (const flow of flows) {
    const record = flow.records.find((one) => one.id === id);
    if (record === undefined) continue;
    // `findUndecidable` compares a decision's hash with the record's. Pass the record as both, to
    // check only that it is undecided.
    const problem = findUndecidable(record, record);
    return problem === null
      ? { ok: true, value: { flow, record } }
      : refuse({ kind: 'refused', what: problem, next: REVIEW });
  }
  return refuse({
    kind: 'refused',
    what: `${id} is not waiting: it was already decided, or there is no such request`,
    details: unreadable,
    next: REVIEW,
  });
}

/** The operators who may decide (`approvers`), and the default signing key (`own`). */
export interface Signers {
  readonly own: Operator;
  readonly approvers: Approvers;
}

/** Opens the signers of a state directory. Throws `KeysError` or `HaltRecordError`. */
export function openSigners(home: string): Signers {
  const own = openOperator(join(home, 'operator.seed'));
  return { own, approvers: readApprovers(home, own) };
}

/**
 * Returns a function that signs and delivers decisions. The key is opened once, so that a
 * passphrase is asked for only once.
 */
export function openDecider(
  signers: () => Signers,
  decision: ApprovalDecision['decision'],
  { comment = '', tellUser = false, key = null, person }: DecisionOptions,
): Outcome<Decider> {
  if (comment.length > COMMENT_CHARS_MAX) {
    return refuse({
      kind: 'usage',
      what: `the comment has ${comment.length} characters; the limit is ${COMMENT_CHARS_MAX}`,
      next: 'shorten it',
    });
  }
  if (key !== null && !existsSync(key)) {
    return refuse({
      kind: 'missing',
      what: `key file ${key} does not exist`,
      next: 'skein operators',
    });
  }
  try {
    const { own, approvers } = signers();
    const operator = key === null ? own : openOperator(key);
    const [role] = signerRoles(approvers, operator.publicKey);
    if (role === undefined) {
      const roles = [...new Set(approvers.map((one) => one.role))].join(', ');
      return refuse({
        kind: 'policy',
        what: `this key cannot ${decision}: it requires the key of one of these roles: ${roles}`,

        next: `skein ${decision} ID --key FILE`,
      });
    }
    const decider: Decider = async (flow, { id, message }) => {
      // Recompute the hash instead of trusting the stored one, so that the signature covers the
      // data that the operator saw.
      const hash = messageHash(flow.address, message);
      if (approvalId(hash) !== id) {
        return refuse({
          kind: 'refused',
          what: `the message of ${id} was changed in the store`,
          next: 'skein verify --all',
        });
      }
      const fields = {
        message: message.id,
        hash,
        decision,
        comment,
        ...(tellUser && { tellUser }),
        at: Date.now(),
      };
      return flow.deliver(signDecision(fields, operator, role, person));
    };
    return { ok: true, value: decider };
  } catch (error) {
    if (!(error instanceof KeysError || error instanceof HaltRecordError)) throw error;
    return refuse({ kind: 'missing', what: error.message, next: 'skein operators' });
  }
}

/** Sends a decision to the running flow, or writes it to the store if the flow is stopped. */
async function deliver(
  store: string,
  decision: ApprovalDecision,
  attemptsLeft: number,
): Promise<Outcome<DeliveredDecision>> {
  const { by } = decision;
  const answer = await askHost(store, { verb: 'approval', decision: { ...decision } });
  // A string means that no running host answered.
  if (typeof answer !== 'string') {
    return answer.ok
      ? { ok: true, value: { by, applied: 'now' } }
      : refuse({ kind: 'refused', what: answer.detail, next: REVIEW });
  }
  let problem: string | null = null;
  try {
    await changeStored(store, (records) => {
      const stored = records.find(
        ({ actor, table, key }) =>
          actor === FLOW_ACTOR && table === APPROVAL_TABLE && key === decision.message,
      );
      const record =
        stored === undefined ? undefined : parseRecordValue(APPROVAL_TABLE, stored.value);
      // The flow may have stored this very decision and exited before it replied.
      if (record?.decision?.signature === decision.signature) return null;
      problem = findUndecidable(record, decision);
      if (stored === undefined || record === undefined || problem !== null) return null;
      const write = { ...stored, value: canonicalJson({ ...record, decision }) };
      return {
        write,
        body: decisionEntry(record, decision),
        causation: record.message.correlation,
      };
    });
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    if (error.code !== 'busy' || attemptsLeft === 1) {
      return refuse({ kind: 'refused', what: error.message, next: REVIEW });
    }
    await sleep(BUSY_MS);
    return deliver(store, decision, attemptsLeft - 1);
  }
  return problem === null
    ? { ok: true, value: { by, applied: 'on-next-start' } }
    : refuse({ kind: 'refused', what: problem, next: REVIEW });
}

/**
 * Checks a message that arrives at the flow actor, and hands it to its agents. It is one of:
 * - An input, from outside the actor. If its own contract is not durable, it is wrapped in a
 *   `TakeIntent` or `TakeAnyIntent`.
 * - A gated message that the actor emitted, and that has passed the policy gate. `subject` names
 *   the emitting agent.
 * - A retried dead letter. `audience` names its agent.
 *
 * The sender of an input gets a receipt, `<message id> <checksum of the data>`, by which it
 * recognises a duplicate with different data. An open message keeps its *input key*,
 * `<digest of the idempotency key> <checksum>`, to give a duplicate the same receipt.
 */
import { flow, host } from '../../../../core/contracts/index.ts';
import { type Id, isId, type Json, sha256Hex } from '../../../../core/kernel/index.ts';
import type { Context } from '../../../../core/ports/index.ts';
import { unpackTrace } from '../../../../core/ports/trace-context.ts';
import {
  type Contract,
  type Envelope,
  messageIdentityKey,
} from '../../../../core/protocol/index.ts';
import type { FlowMessage } from './handlers/run-payload.ts';
import { decodeInputOptions, type InputOptions } from './input-options.ts';
import type { Item } from './items.ts';
import { Origins } from './origins.ts';
import { sendingPerson } from './person.ts';
import { ADDRESSED_PREFIX, findAmbiguity, FLOW_ACTOR } from './plan.ts';
import { makeReceipt } from './receipt.ts';
import { linkToUser, traceCall } from './retention/user-index.ts';
import type { ColdEffects } from './tables.ts';
import {
  namedUser,
  pickUser,
  pickWorkId,
  ttlFromSession,
  userFromSession,
  withUser,
  workIdFromSession,
} from './users.ts';
import type { Workload } from './workload.ts';

/** A message without its wrapper, and what its envelope says about it. */
interface Arrival {
  readonly envelope: Envelope;
  readonly type: string;
  readonly data: Json;
  readonly isWrapped: boolean;
  /** False if this actor has sent it. */
  readonly isInput: boolean;
  /** Undefined unless the flow takes this contract as an input, or an agent offers it. */
  readonly contract: Contract | undefined;
}

/** The answer to a message that is not accepted. */
type Refused = { readonly refused: string; readonly rejection?: 'contract' };

export class Intake {
  /** Which records of outside logs, such as topics, have been accepted. */
  readonly origins: Origins = new Origins();
  readonly #work: Workload;
  readonly #actorAddress: string;

  constructor(work: Workload) {
    this.#work = work;
    this.#actorAddress = `${work.options.address}/${FLOW_ACTOR}`;
  }

  accept(envelope: Envelope, context: Context, out: ColdEffects): void {
    const work = this.#work;
    const { id, correlation, subject } = envelope;
    const arrival = this.#unwrap(envelope);
    const { type, data, contract, isInput } = arrival;

    // Index the message under its user now, because the journal keeps an input even if it is
    // refused below.
    const { user } = withUser({ data, correlation }, contract ?? {});
    if (user !== undefined && isInput) linkToUser(user, 'message', id, out);

    const wrongContract = checkContract(arrival);
    if (wrongContract !== null) return refuse(wrongContract, out);
    const options = this.#readOptions(arrival);
    const only = subject.startsWith(ADDRESSED_PREFIX)
      ? subject.slice(ADDRESSED_PREFIX.length)
      : options?.to;
    const wrongReceiver = this.#checkReceiver(arrival, only);
    if (wrongReceiver !== null) return refuse(wrongReceiver, out);

    const digest = isInput ? idempotencyKeyDigest(contract!, envelope) : null;
    const duplicateReceipt = this.#answerToDuplicate(id, digest, options, out);
    if (duplicateReceipt !== null) return out.answer(duplicateReceipt);

    if (isInput) work.trackInput(correlation, context.now);
    if (options?.user !== undefined) traceCall(envelope, namedUser(contract ?? {}, data), out);
    const person = sendingPerson(envelope, work.options.address);
    if (person !== undefined) {
      out.audit({ kind: 'decision', body: { message: id, sent_by: person } });
    }

    const [, retriedAgent] = envelope.audience.split(`/${FLOW_ACTOR}/`);
    if (retriedAgent !== undefined) {
      const message = this.#toMessage(arrival, options, options?.from, true);
      return this.#retry(retriedAgent, message, envelope, context, out);
    }

    const isEmitted = envelope.source === this.#actorAddress && work.lines.has(subject);
    const from = isEmitted ? subject : undefined;
    const message = this.#toMessage(arrival, options, options?.from ?? from, false);
    const receipt = digest === null ? id : makeReceipt(id, type, data);
    // The host gives a duplicate the same reply, with the id of the first message.
    if (isInput) out.answer(receipt);
    const inputKey = digest === null ? undefined : `${digest} ${checksumIn(receipt)}`;
    const resultId = isInput ? id : undefined;
    const payers = options?.payers;
    work.route(message, { from, only, resultId, inputKey, payers, options }, context, out);
  }

  /** The receipt of the open input with this `messageIdentityKey`, or null if there is none. */
  findReceipt(identityKey: string): string | null {
    const item = this.#work.items.withInputKey(keyDigest(identityKey));
    return item === undefined ? null : openReceipt(item);
  }

  #unwrap(envelope: Envelope): Arrival {
    const { options, offerers, contracts } = this.#work;
    const isWrapped =
      envelope.type === flow.TakeIntent.type || envelope.type === flow.TakeAnyIntent.type;
    const { type, data } = isWrapped ? (envelope.data as flow.Take) : envelope;
    const isTaken = options.inputs.some((input) => input.type === type) || offerers.has(type);
    return {
      envelope,
      type,
      data: data as Json,
      isWrapped,
      isInput: !envelope.source.startsWith(this.#actorAddress),
      contract: isTaken ? contracts.get(type) : undefined,
    };
  }

  /** Only the flow's own process can set the options of an input. It puts them in `subject`. */
  #readOptions({ envelope, isInput }: Arrival): InputOptions | undefined {
    if (envelope.source === this.#work.options.address) return decodeInputOptions(envelope.subject);
    return isInput ? undefined : ttlFromSession(envelope);
  }

  /** `only` is the agent to which the sender has addressed the message, if any. */
  #checkReceiver({ type, isInput }: Arrival, only: string | undefined): Refused | null {
    const offeringAgents = this.#work.offerers.get(type);
    if (only !== undefined) {
      if (offeringAgents?.includes(only) === true) return null;
      return { refused: `no agent ${only} offers ${type}` };
    }
    const ambiguity = isInput ? findAmbiguity(type, offeringAgents) : null;
    return ambiguity === null ? null : { refused: ambiguity, rejection: 'contract' };
  }

  /** Returns null if the message is new. Marks the record that it comes from as accepted. */
  #answerToDuplicate(
    id: Id,
    digest: string | null,
    options: InputOptions | undefined,
    out: ColdEffects,
  ): string | null {
    const { items } = this.#work;
    const isKnownRecord =
      options?.origin !== undefined && !this.origins.accept(options.origin, out);

    // The host has forgotten the idempotency key, but the first message is still open.
    const first = digest === null ? undefined : items.withInputKey(digest);
    if (first !== undefined) return openReceipt(first);
    if (isKnownRecord) return id;
    // The id that the sender chose (`name`) already belongs to a message of another contract. Reply
    // with a checksum that cannot match, so that the sender sees a conflict.
    if (options?.name !== undefined && items.forMessage(id).length > 0) return `${id} -`;
    return null;
  }

  /** `sender` is the agent of this flow that has sent it, if any. */
  #toMessage(
    { envelope, type, data, isInput }: Arrival,
    options: InputOptions | undefined,
    sender: string | undefined,
    isRetry: boolean,
  ): FlowMessage {
    const { id, time, correlation, causation, approvals } = envelope;
    const source =
      sender === undefined ? (options?.caller ?? envelope.source) : this.#work.agentAddress(sender);
    const inherited = {
      ...unpackTrace(envelope.traceparent),
      ...(isInput ? pickUser(options ?? {}) : userFromSession(envelope)),
      ...(isInput && !isRetry ? pickWorkId(options ?? {}) : workIdFromSession(envelope)),
    };
    return { id, type, data, source, time, correlation, causation, approvals, ...inherited };
  }

  #retry(
    agent: string,
    message: FlowMessage,
    envelope: Envelope,
    context: Context,
    out: ColdEffects,
  ): void {
    const { lines, recovery } = this.#work;
    if (!lines.has(agent)) {
      const detail = `this flow no longer has an agent ${agent}`;
      recovery.storeDeadLetter(agent, message, { reason: 'not-found', detail }, null, context, out);
      return;
    }
    const how = { from: host.retriedFrom(envelope), by: host.retriedBy(envelope) };
    recovery.retry(agent, message, retriedResultId(envelope), how, context, out);
  }
}

function checkContract({ type, data, contract, isWrapped, isInput }: Arrival): Refused | null {
  if (contract === undefined) {
    if (!isInput && !isWrapped) return null;
    return { refused: `${type} is not an input of this flow`, rejection: 'contract' };
  }
  // The host has checked a message that arrives under its own contract, and has gated it.
  if (!isWrapped) return null;
  if (contract.risk === 'gated') {
    const refused = `${type} is not an input of this flow unless it passes the policy gate`;
    return { refused, rejection: 'contract' };
  }
  if (contract.check(data)) return null;
  return { refused: `${type} violates its contract: ${contract.explain(data).join('; ')}` };
}

function refuse(answer: Refused, out: ColdEffects): void {
  out.answer(answer);
  out.releaseKey?.();
}

/** A short hash of the input's idempotency key, or null if it has none. */
function idempotencyKeyDigest(contract: Contract, envelope: Envelope): string | null {
  return envelope.idempotencyKey === envelope.id
    ? null
    : keyDigest(messageIdentityKey(contract, envelope));
}

function keyDigest(identityKey: string): string {
  return sha256Hex(identityKey).slice(0, 24);
}

function openReceipt({ id, record }: Item): string {
  return `${id} ${checksumIn(record.inputKey!)}`;
}

function checksumIn(receiptOrInputKey: string): string {
  return receiptOrInputKey.split(' ')[1]!;
}

/**
 * The id under which the result of a retried dead letter is stored. If the dead letter was an
 * input, the retry's idempotency key is `again <dead letter id> <result id>`.
 */
function retriedResultId({ idempotencyKey }: Envelope): Id | undefined {
  const id = idempotencyKey.split(' ')[2];
  return id !== undefined && isId(id) ? id : undefined;
}

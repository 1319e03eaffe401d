/**
 * The built-in contracts for controlling a flow (the message engine of a fleet's agents):
 * submitting, signalling, cancelling and approving messages, and transferring them between
 * partitions. Messages between agents use the application's own contracts.
 */
import type { Static } from 'typebox';
import { type Contract, builtInContract, Type } from '../protocol/index.ts';
import { closed, Document, Sha256, Time, ShortText } from './field-schemas.ts';

const Take = Type.Object({ type: ShortText, data: Document }, closed);
export type Take = Static<typeof Take>;
/**
 * Submits a message whose own contract is not durable. Wrapping it in this contract makes the host
 * store and deduplicate it.
 */
export const TakeIntent: Contract<Take> = builtInContract('flow.intent.take.v1', Take);

const Look = Type.Object({}, closed);
/**
 * Asks which messages are unfinished. Unlike a query, a message waits in the flow's inbox, so the
 * answer includes everything that agents sent before it.
 */
export const LookIntent: Contract<Static<typeof Look>> = builtInContract(
  'flow.intent.look.v1',
  Look,
  {
    durability: 'ephemeral',
    journal: 'none',
    ttlMax: 60_000,
  },
);

const Decide = Type.Object(
  {
    agent: ShortText,
    /** The canary's version that the operator reviewed. */
    edition: ShortText,
    to: Type.Union([Type.Literal('promoted'), Type.Literal('rolled-back')]),
    by: ShortText,
  },
  closed,
);
export type Decide = Static<typeof Decide>;
/**
 * An operator promotes or rolls back an agent's canary, overriding the automatic comparison with
 * the current version.
 */
export const DecideIntent: Contract<Decide> = builtInContract('flow.intent.decide.v1', Decide);

const TakeAny = Type.Object({ type: ShortText, data: Type.Unknown() }, closed);
/** `TakeIntent` for data of any JSON type. */
export const TakeAnyIntent: Contract<Static<typeof TakeAny>> = builtInContract(
  'flow.intent.take.v2',
  TakeAny,
);

const Signal = Type.Object({ id: ShortText, name: ShortText, data: Type.Unknown() }, closed);
export type Signal = Static<typeof Signal>;
/**
 * Sends the signal `name` to a handler that waits for it. The handler is working on the message
 * `id`, or on a message caused by it.
 */
export const SignalIntent: Contract<Signal> = builtInContract('flow.intent.signal.v1', Signal);

const Cancel = Type.Object({ id: ShortText }, closed);
export type Cancel = Static<typeof Cancel>;
/** Cancels the message `id` and the unfinished work that it caused. */
export const CancelIntent: Contract<Cancel> = builtInContract('flow.intent.cancel.v1', Cancel);

/**
 * Announces that the process is closing the flow. No further handler starts, and interrupted
 * handlers are not counted as crashes.
 */
export const StopIntent: Contract<Static<typeof Look>> = builtInContract(
  'flow.intent.stop.v1',
  Look,
  {
    durability: 'ephemeral',
  },
);

const Count = Type.Integer({ minimum: 0 });
const Transfers = Type.Object(
  { from: Count, first: Count, transfers: Type.Array(Document) },
  closed,
);
/**
 * A batch of messages (`transfers`) from the partition `from`, numbered consecutively from `first`.
 * The receiver deduplicates them by these numbers, so no idempotency key is stored.
 */
export const TransferIntent: Contract<Static<typeof Transfers>> = builtInContract(
  'flow.intent.transfer.v1',
  Transfers,
  {
    durability: 'ephemeral',
  },
);

const Transferred = Type.Object(
  { to: Count, upTo: Count, congested: Type.Array(ShortText) },
  closed,
);
export type Transferred = Static<typeof Transferred>;
/**
 * The reply to `TransferIntent`: the partition `to` has committed the transfers up to the number
 * `upTo`. `congested` lists its agents whose queues are full.
 */
export const TransferredIntent: Contract<Transferred> = builtInContract(
  'flow.intent.transferred.v1',
  Transferred,
  {
    durability: 'ephemeral',
  },
);

const Approve = Type.Object(
  {
    message: ShortText,
    hash: Sha256,
    decision: Type.Union([Type.Literal('approve'), Type.Literal('reject')]),
    by: ShortText,
    comment: Type.String({ maxLength: 2000 }),
    tellUser: Type.Optional(Type.Literal(true)),
    at: Time,
    publicKey: Sha256,
    signature: Type.String({ pattern: '^[0-9a-f]{128}$' }),
  },
  closed,
);
/** An operator's signed decision about a message that waits for approval. */
export const ApproveIntent: Contract<Static<typeof Approve>> = builtInContract(
  'flow.intent.approve.v1',
  Approve,
  { minor: 1 },
);

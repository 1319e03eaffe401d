/**
 * The messages between the agents of `skein watch`, the fleet that turns tickets into pull
 * requests. The ticket is the ordering key.
 */
import { type Contract, defineContract, Type } from '../../core/protocol/index.ts';
import type { StepOptions } from '../../features/fleet/engine/index.ts';
import type { CodingRequest, CodingVerdict } from '../coding/contract.ts';
import type { Round, TicketState } from './ticket-state.ts';

/**
 * Retries a step without limit, so that an outage, a rate limit or an expired token only delays a
 * ticket.
 */
export const RETRY_FOREVER: StepOptions = {
  maxAttempts: Infinity,
  backoff: { initialMs: 1000, maxMs: 300_000 },
  timeoutMs: 600_000,
};

const ticket = Type.String({ minLength: 1 });
const BY_TICKET = { orderingKey: 'ticket' } as const;

/** Polls the tracker for changes. The result is the pause until the next poll, in milliseconds. */
export const Poll: Contract<object, number> = defineContract(
  'watch.intent.poll.v1',
  Type.Object({}),
  { result: Type.Number() },
);

/**
 * Signals that the ticket or its pull request may have changed. `isLocal` means that only the
 * ticket's run on this machine has changed.
 */
export const Changed: Contract<{ ticket: string; isLocal?: boolean }> = defineContract(
  'watch.event.changed.v1',
  Type.Object({ ticket, isLocal: Type.Optional(Type.Boolean()) }),
  BY_TICKET,
);

/**
 * Asks for a `Changed` after a pause. With the key of a `round`, it asks for that round's
 * `Progressed` as `queued` instead.
 */
export const Remind: Contract<{ ticket: string; afterMs: number; round?: string }> = defineContract(
  'watch.intent.remind.v1',
  Type.Object({ ticket, afterMs: Type.Number(), round: Type.Optional(Type.String()) }),
);

/** What the `Work` with the key `round` is doing. */
export const Progressed: Contract<{
  ticket: string;
  round: string;
  progress: NonNullable<Round['progress']>;
}> = defineContract(
  'watch.event.progressed.v1',
  Type.Object({
    ticket,
    round: Type.String(),
    progress: Type.Unsafe<NonNullable<Round['progress']>>({ type: 'object' }),
  }),
  BY_TICKET,
);

export interface QueuePlace {
  /** The first ticket of the merge queue, or null if it is this one. */
  readonly ahead: string | null;
  /** When the turn of the first ticket ends. */
  readonly until: number;
}

/** Joins or leaves the merge queue. */
export const Queue: Contract<{ ticket: string; isJoining: boolean }, QueuePlace> = defineContract(
  'watch.intent.queue.v1',
  Type.Object({ ticket, isJoining: Type.Boolean() }),
  { result: Type.Unsafe<QueuePlace>({ type: 'object' }) },
);

/**
 * `enqueued` means that the forge's own merge queue has it, and `changed` that a merge is no longer
 * the next action.
 */
export type MergeOutcome =
  | { readonly is: 'merged' | 'enqueued' | 'changed' }
  | { readonly is: 'refused'; readonly reason: string };

/** Merges the commit `head` of a ticket whose state is `stored`. */
export const Merge: Contract<{ ticket: string; stored: TicketState; head: string }, MergeOutcome> =
  defineContract(
    'watch.intent.merge.v1',
    Type.Object({
      ticket,
      stored: Type.Unsafe<TicketState>({ type: 'object' }),
      head: Type.String(),
    }),
    { result: Type.Unsafe<MergeOutcome>({ type: 'object' }) },
  );

/**
 * Requests one call of the coding agent. It is sent to the fleet as a new input, so that it can be
 * cancelled and explained separately from the message that caused it. `key` matches it with its
 * `Worked` result.
 */
export const Work: Contract<{ ticket: string; key: string; request: CodingRequest }> =
  defineContract(
    'watch.intent.work.v1',
    Type.Object({
      ticket,
      key: Type.String(),
      request: Type.Unsafe<CodingRequest>({ type: 'object' }),
    }),
    BY_TICKET,
  );

/** The `key` of a `Work` that a person has sent from the console. */
export const FROM_PERSON = 'person';

/**
 * The result of the `Work` with the same `key`: the coding agent's report (`verdict`), an error, or
 * neither if it was withdrawn.
 */
export const Worked: Contract<{
  ticket: string;
  key: string;
  verdict?: CodingVerdict;
  error?: string;
}> = defineContract(
  'watch.event.worked.v1',
  Type.Object({
    ticket,
    key: Type.String(),
    verdict: Type.Optional(Type.Unsafe<CodingVerdict>({ type: 'object' })),
    error: Type.Optional(Type.String()),
  }),
  BY_TICKET,
);

/** A ticket's new status, as `watchFleet` publishes it. */
export interface TicketStatus {
  /** The ticket's id. */
  ticket: string;
  /** Such as `working`, `needs-input`, `held`, `in-review` or `merged`. */
  state: string;
  /** One line for people. */
  summary: string;
  /**
   * The cause of a round, the agent's question, the reasons for a hold, or an error. May be empty.
   */
  detail: string;
  /** The number of the ticket's run, once the coding agent has reported a result. */
  run: string | null;
  /** The message id of the ticket's latest `Work`, for `skein explain`. */
  work: string | null;
  /** The URL of its pull request. */
  pullRequest: string | null;
}

const nullableString = Type.Union([Type.String(), Type.Null()]);

export const StatusChanged: Contract<TicketStatus> = defineContract(
  'watch.event.status.v1',
  Type.Object({
    ticket,
    state: Type.String(),
    summary: Type.String(),
    detail: Type.String(),
    run: nullableString,
    work: nullableString,
    pullRequest: nullableString,
  }),
  BY_TICKET,
);

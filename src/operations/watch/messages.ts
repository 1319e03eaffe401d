/**
 * The messages between the agents of `skein watch`, the fleet that turns tickets into pull requests. The ticket is the ordering
 * key.
 */
import { type Contract, defineContract, Type } from '../../core/protocol/index.ts';
import type { StepOptions } from '../../features/flow/index.ts';
import type { CodingRequest, CodingVerdict } from '../coding/contract.ts';

/** Retries a step without limit, so that an outage, a rate limit or an expired token only delays a ticket. */
export const RETRY_FOREVER: StepOptions = {
  maxAttempts: Infinity,
  backoff: { initialMs: 1000, maxMs: 300_000 },
  timeoutMs: 600_000,
};

const ticket = Type.String({ minLength: 1 });
const BY_TICKET = { orderingKey: 'ticket' } as const;

/** Polls the tracker for changes. The result is the pause until the next poll, in milliseconds. */
export const Poll: Contract<object, number> = defineContract('watch.intent.poll.v1', Type.Object({}), { result: Type.Number() });

/** The ticket or its pull request may have changed. With `isLocal`, only its run has. */
export const Changed: Contract<{ ticket: string; isLocal?: boolean }> = defineContract(
  'watch.event.changed.v1',
  Type.Object({ ticket, isLocal: Type.Optional(Type.Boolean()) }),
  BY_TICKET,
);

/** Asks for a `Changed` after a pause. */
export const Remind: Contract<{ ticket: string; afterMs: number }> = defineContract(
  'watch.intent.remind.v1',
  Type.Object({ ticket, afterMs: Type.Number() }),
);

/** One call of the coding agent. It is an input of the fleet, so it can be cancelled and explained by itself. */
export const Work: Contract<{ ticket: string; key: string; request: CodingRequest }> = defineContract(
  'watch.intent.work.v1',
  Type.Object({ ticket, key: Type.String(), request: Type.Unsafe<CodingRequest>({ type: 'object' }) }),
  BY_TICKET,
);

/** The `key` of a `Work` that a person has sent from the console. */
export const FROM_PERSON = 'person';

/** The result of the `Work` with this key. */
export const Worked: Contract<{ ticket: string; key: string; verdict?: CodingVerdict; error?: string }> = defineContract(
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
  /** The agent's question, the reasons for a hold, or an error. May be empty. */
  detail: string;
  /** The ticket's run, once there is a verdict. */
  run: string | null;
  /** The id of its latest call of the coding agent, for `skein explain`. */
  work: string | null;
  /** The URL of its pull request. */
  pullRequest: string | null;
}

const maybe = Type.Union([Type.String(), Type.Null()]);

export const StatusChanged: Contract<TicketStatus> = defineContract(
  'watch.event.status.v1',
  Type.Object({
    ticket,
    state: Type.String(),
    summary: Type.String(),
    detail: Type.String(),
    run: maybe,
    work: maybe,
    pullRequest: maybe,
  }),
  BY_TICKET,
);

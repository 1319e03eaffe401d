/**
 * A person as a member of a fleet. It is an agent whose handler waits durably for an answer, so a
 * question is an open message like any other. `person-answers.ts` delivers the answer, and
 * `../../inspect/questions.ts` lists the open questions.
 */
import {
  checkArgument,
  checkOptions,
  InvalidOptionError,
  is,
} from '../../../../core/kernel/index.ts';
import { aContract, type Contract } from '../../../../core/protocol/index.ts';
import { type AgentPayload, ANSWER_PREFIX } from '../../engine/core/index.ts';
import type { Agent, AgentContext } from '../../engine/index.ts';
import { Ask, Broadcast, Delegate } from '../../engine/definition/member-rules.ts';
import { Escalation } from '../../engine/definition/conflict-contracts.ts';
import { agent, NonRetryableError } from '../../engine/definition/agent.ts';
import type { FlowServices, RunIo } from '../../engine/execution/run-services.ts';
import { checkOnCall, type OnCall } from '../routing/on-call-hours.ts';

/**
 * The attribute of a question that says when nobody needs its answer any more, in milliseconds
 * since the epoch.
 */
export const DEADLINE_ATTRIBUTE = 'skein.deadline';

const WAITING_MAX = 10_000;
/** The forms of all contracts are stored in one record. */
const FORM_CHARS_MAX = 16_000;

/** The options of `person`. */
export interface PersonOptions<F extends readonly Contract[] = readonly Contract[]> {
  /**
   * The contracts that the person answers. The inbox builds a form from each `result`. Default:
   * `Ask`, `Delegate`, `Broadcast` and `Escalation`.
   */
  readonly offers?: F;
  /** The role that is needed to answer. Default: `operator`. */
  readonly role?: 'operator' | 'approver';
  /**
   * Only these holders of the role may answer, named as `GET /api/v1/me` names them. Default: all
   * of them.
   */
  readonly people?: readonly string[];
  /**
   * When the person is on call, such as
   * `{ hours: 'mon-fri 9:00-17:00', timeZone: 'Europe/Berlin' }`. At other times they get a task or
   * question only if nobody else can take it, and its default time limit starts with their next
   * shift. Default: always.
   */
  readonly onCall?: OnCall;
}

/** The data of the signal that ends a question. `by` is the authenticated name of its sender. */
export type PersonReply = { readonly by: string } & (
  | { readonly value: unknown }
  | { readonly declined: string }
);

/**
 * Defines a member of `fleet` whose requests appear in the console's inbox, where a person answers
 * or declines them. If the person declines, the request fails with the reason `declined`, and
 * leaves no dead letter.
 *
 * @throws InvalidOptionError if an option is unknown or invalid.
 * @example
 * const reviewer = person('reviewer', { offers: [Vote], people: ['ada@example.com'] });
 */
export function person<
  const F extends readonly Contract[] = readonly [
    typeof Ask,
    typeof Delegate,
    typeof Broadcast,
    typeof Escalation,
  ],
>(name: string, options: PersonOptions<F> = {}): Agent<readonly [], readonly [], F> {
  checkArgument('person', 'name', name, is.text);
  checkOptions<PersonOptions>(`person ${name}`, options, {
    offers: is.listOf(aContract, 1),
    onCall: is.object,
    role: is.oneOf('operator', 'approver'),
    people: is.listOf(
      is.matching(/^[!-~]{1,100}$/, 'a name as GET /api/v1/me returns it, such as ada@example.com'),
      1,
      100,
    ),
  });
  const { role = 'operator', people } = options;
  const onCall = options.onCall && checkOnCall(`person ${name}`, options.onCall);
  const offers: readonly Contract[] = [
    ...(options.offers ?? [Ask, Delegate, Broadcast, Escalation]),
  ];
  const forms = Object.fromEntries(
    offers.map((contract) => [contract.type, describeForm(name, contract)]),
  );
  const create = (deadline?: unknown): Agent =>
    agent(
      name,
      { offers, waitingMax: WAITING_MAX },
      async (_, ctx) => (await awaitAnswer(ctx, name, deadline)) as never,
    );
  const base = create();
  // A handler cannot read its message's attributes, so each run gets a handler that knows the
  // deadline.
  const run = (payload: AgentPayload, io: RunIo, flow: FlowServices): unknown =>
    create(payload.attributes?.[DEADLINE_ATTRIBUTE]).run(payload, io, flow);
  const plan = {
    ...base.plan,
    person: { role, ...(people && { people: [...people] }), ...(onCall && { onCall }), forms },
  };
  return { ...base, plan, run } as unknown as Agent<readonly [], readonly [], F>;
}

function describeForm(name: string, { type, schema, result }: Contract): string {
  const { title, description } = schema as {
    readonly title?: unknown;
    readonly description?: unknown;
  };
  const form = JSON.stringify({
    title: [title, description].find((one) => typeof one === 'string'),
    schema: result?.schema,
  });
  if (form.length <= FORM_CHARS_MAX) return form;
  throw new InvalidOptionError(
    `person ${name}: the result schema of ${type} exceeds ${FORM_CHARS_MAX} characters of JSON`,
  );
}

async function awaitAnswer(
  ctx: Pick<AgentContext, 'currentTime' | 'waitForSignal' | 'message'>,
  name: string,
  deadline: unknown,
): Promise<unknown> {
  // Read the time even without a deadline, so that a replay makes the same operations without the
  // attribute.
  const now = await ctx.currentTime();
  const limit = typeof deadline === 'number' ? { timeoutMs: Math.max(1, deadline - now) } : {};
  const reply = (await ctx.waitForSignal(
    `${ANSWER_PREFIX}${name}.${ctx.message.id}`,
    limit,
  )) as PersonReply | null;
  if (reply === null) throw unanswered('ExpiredError', `${name} did not answer in time`);
  if ('value' in reply) return reply.value;
  throw unanswered(
    'DeclinedError',
    `${reply.by} declined${reply.declined === '' ? '' : `: ${reply.declined}`}`,
  );
}

/** The flow recognizes these names, and ends the message without a dead letter. */
function unanswered(name: 'DeclinedError' | 'ExpiredError', message: string): Error {
  return Object.assign(new NonRetryableError(message), { name });
}

/**
 * Connects a running fleet to its backlog, the durable queue for messages that clients sent while
 * the fleet was down.
 */
import { WaitingSends } from '../engine/client/admission.ts';
import type { Input } from '../engine/client/input.ts';
import type { Receipt } from '../engine/index.ts';
import type { MessageAccess } from '../engine/client/message-access.ts';
import { userOfInput } from '../engine/client/user-addresses.ts';
import type { FleetDefinition, SendWithChosenId } from '../types.ts';
import { createDeadLetterer } from './dead-letter.ts';
import { Intake, type IntakeOptions } from './intake.ts';
import { type MessageLookupMethods, includingBacklog, type BacklogAwareMethods } from './lookup.ts';
import { createChosenIdSender } from './send.ts';

interface ServeOptions extends Omit<IntakeOptions, 'send' | 'deadLetter'> {
  readonly flow: MessageLookupMethods;
  readonly access: MessageAccess;
  readonly submit: (input: Input) => Promise<Receipt>;
  /** Rejects while some node could not handle a `RefusedMessage`. */
  readonly checkNodes?: () => Promise<void>;
}

export interface ServedBacklog {
  /** Replacements for the flow's methods that also find messages in the backlog. */
  readonly methods: BacklogAwareMethods;
  /**
   * The methods that are offered to clients in other processes over the command socket. `access`
   * reads a message's status and stream. `sendAfterBacklog` submits all queued messages before the
   * new one, which preserves their order.
   */
  readonly served: BacklogAwareMethods & {
    readonly access: MessageAccess;
    readonly sendAfterBacklog: SendWithChosenId;
  };
  /** Starts moving queued messages into the fleet. Call it once the fleet accepts messages. */
  start(): Promise<void>;
  /** For how long queued messages could not be taken, if they cannot. */
  gauges(): Iterable<readonly [name: string, value: number]>;
  /** Withdraws the sends of the user with this hash that wait behind the backlog. */
  withdraw(user: string): Promise<void>;
}

export function serveBacklog(
  definition: FleetDefinition,
  { flow, access: acceptedAccess, submit, checkNodes, ...options }: ServeOptions,
): ServedBacklog {
  const send = createChosenIdSender(definition, (input) => submit(input));
  const deadLetter = createDeadLetterer(definition, async (input) => {
    await checkNodes?.();
    return submit(input);
  });
  const intake = new Intake({ ...options, send, deadLetter });
  const { methods, access } = includingBacklog(flow, acceptedAccess, intake, definition);
  const waiting = new WaitingSends();
  const sendAfterBacklog = createChosenIdSender(definition, (input, contract) =>
    waiting.track(userOfInput(contract, input), async (one) => {
      await intake.takeAll();
      if (one.withdrawal !== null) throw one.withdrawal;
      return submit(input);
    }),
  );
  return {
    methods,
    served: { ...methods, access, sendAfterBacklog },
    start: () => intake.start(),
    *gauges() {
      const seconds = Math.floor(intake.stalledMs / 1000);
      if (seconds > 0) yield ['skein_backlog_stalled_seconds', seconds];
    },
    withdraw: (user) => waiting.withdraw(user),
  };
}

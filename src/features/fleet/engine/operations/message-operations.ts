/**
 * Implements `ctx.sendSignal`, `ctx.result` and `ctx.cancel`, with which a handler addresses
 * another message. Each is stored like a call, and the flow actor carries it out
 * (`core/handlers/message-requests.ts`).
 */
import {
  checkArgument,
  type Id,
  InvalidOptionError,
  isId,
  type Json,
  SkeinError,
} from '../../../../core/kernel/index.ts';
import { type Contract, isContract, referencedBlob } from '../../../../core/protocol/index.ts';
import { signalSender } from '../client/chosen-ids.ts';
import { CALLBACK_PREFIX, type Ending, type MessageRequest, namedUser } from '../core/index.ts';
import type { BeginOperation } from '../execution/execution-types.ts';
import type { Execution } from '../execution/execution.ts';
import { callFailure } from '../execution/replay-check.ts';
import { parseGivenData } from '../storage/data-hash.ts';
import { asFinal } from '../failures.ts';
import { aName, type Operations } from './operations.ts';
import {
  acceptPayload,
  loadPayload,
  parseStoredResult,
  staysInline,
  storePayload,
} from '../storage/payloads.ts';
import type { RunEnvironment } from '../execution/run-environment.ts';
import { aMessageId, deriveMessageId } from '../client/send-options.ts';
import { encodeValue, readableValue } from '../storage/values.ts';

export class MessageOperations {
  readonly #execution: Execution;
  readonly #operations: Operations;
  readonly #environment: () => RunEnvironment;
  /** The end user of the handler's message. */
  readonly #user: string | undefined;

  constructor(
    execution: Execution,
    operations: Operations,
    environment: () => RunEnvironment,
    user: string | undefined,
  ) {
    this.#user = user;
    this.#execution = execution;
    this.#operations = operations;
    this.#environment = environment;
  }

  sendSignal(to: string, signal: Contract | string, data: unknown = true): Promise<unknown> {
    this.#operations.steps.checkCaller('sendSignal');
    checkArgument('sendSignal', 'id', to, aMessageId);
    const contract = isContract(signal) ? signal : null;
    const name = contract?.type ?? (signal as string);
    checkArgument('sendSignal', 'signal', name, aName);
    if (name.startsWith(CALLBACK_PREFIX)) {
      refuse(`sendSignal: names that start with ${CALLBACK_PREFIX} are reserved for callbacks`);
    }
    if (contract?.risk === 'gated') {
      refuse(`sendSignal: ${name} is gated, and a signal does not pass the gate: emit it instead`);
    }
    if (contract?.encrypted !== undefined) this.#environment().flow?.onSignalContract(contract);

    const description = `the signal ${name}`;
    const accept = (): unknown =>
      contract === null ? data : acceptPayload(data, description, contract);
    const parse = (): { to: string; value: Json } => ({
      to,
      value: encodeValue(accept(), description),
    });
    const subject = contract === null ? parse() : parseGivenData({ to, value: data }, parse);
    const { value } = subject;

    const user = this.#user;
    const sender = (): string | undefined =>
      contract === null ? signalSender(name, data) : namedUser(contract, readableValue(value));
    const stem = (scope?: string): string => deriveMessageId(to, 0, scope).slice(0, -2);
    const target = {
      ...(isId(to) && { id: to }),
      stem: stem(),
      ...(user !== undefined && { userStem: stem(user) }),
    };

    return this.#start(`signal ${name}`, subject, () => {
      const { flow, blobs } = this.#environment();
      const barred = flow?.findBarred(name, value) ?? [];
      const request = (stored: Json, id?: string | null): MessageRequest => ({
        is: 'signal',
        target: id == null ? target : { id: id as Id },
        name,
        data: stored,
        barred,
        ...(contract?.user !== undefined && { userField: contract.user }),
      });

      // Without a user of its own, the handler may mean the message of any user. The actor cannot
      // derive that id.
      const find = user === undefined ? flow?.findRecipient : undefined;
      const recipient = find && (async () => find(to, sender()))();
      if (staysInline(value) && recipient === undefined) return request(value);

      return Promise.all([storePayload(blobs, value, description), recipient]).then(
        ([stored, id]) => request(stored, id),
        (error: unknown) => {
          if (!(error instanceof SkeinError && error.code === 'ambiguous')) throw error;
          const message = `messages of several users have the id ${JSON.stringify(to)}: name the user in the contract of the signal`;
          return { error: { kind: 'failed', reason: 'ambiguous', message } } as const;
        },
      );
    });
  }

  result(id: Id): Promise<unknown> {
    const contract = this.#childContract('result', id);
    return this.#start(
      `result ${contract.type}`,
      id,
      () => ({ is: 'result', id }),
      (value) => parseStoredResult(contract, value),
    );
  }

  cancel(id: Id): Promise<unknown> {
    const name = `cancel ${this.#childContract('cancel', id).type}`;
    return this.#start(name, id, () => ({ is: 'cancel', target: { id } }));
  }

  /** The contract of a message that the handler has started. Throws for any other id. */
  #childContract(owner: string, id: Id): Contract {
    this.#operations.steps.checkCaller(owner);
    checkArgument(owner, 'id', id, aMessageId);
    return (
      this.#operations.children.get(id) ??
      refuse(`${owner}: ${id} is not an id that ctx.start returned to this message`)
    );
  }

  #start(
    name: string,
    subject: unknown,
    build: () => MessageRequest | Promise<MessageRequest | Required<Pick<Ending, 'error'>>>,
    parse: (value: Json) => unknown = (value) => value,
  ): Promise<unknown> {
    const execution = this.#execution;
    const begin: BeginOperation = async (operation) => {
      const hasBudget = this.#environment().flow?.hasBudget === true;
      if (hasBudget && !(await this.#operations.steps.admit(operation))) return;

      const built = build();
      const request = built instanceof Promise ? await built : built;
      if ('error' in request) return void execution.send({ do: 'store', ...operation, ...request });

      const received =
        request.is === 'result' ? execution.log.childResults.get(request.id) : undefined;
      if (received !== undefined) {
        const { value, error } = received;
        const ending = error === undefined ? { value: value ?? null } : { error };
        const chars = JSON.stringify(ending).length;
        return void execution.send({ do: 'store', ...operation, ...ending }, chars);
      }
      void execution.send({ do: 'address', ...operation, request }, JSON.stringify(request).length);
    };

    const decode = (ending: Ending): unknown => {
      const { value = null, error } = ending;
      if (error !== undefined) throw callFailure(execution, ending);
      if (referencedBlob(value) === null) return parse(value);
      return loadPayload(this.#environment().blobs, value, `the ${name}`).then(parse);
    };

    return execution.start('call', name, begin, decode, { subject });
  }
}

function refuse(message: string): never {
  throw asFinal(new InvalidOptionError(message));
}

/**
 * Hands a client's validated inputs and signals to the flow actor, in the order in which they were
 * sent, even if one must first store a blob or wait for queue capacity.
 *
 * The actor answers a message or signal with a *receipt*: its answer (`receiptAnswer`) plus a
 * checksum of the data. A duplicate gets the first receipt, so `isReceiptForOther` detects an
 * idempotency key that was reused with different data.
 */
import { flow as contracts } from '../../../../core/contracts/index.ts';
import {
  boundedKey,
  ClosedError,
  type Id,
  InvalidDataError,
  InvalidOptionError,
  type Json,
  OverloadedError,
  SkeinError,
} from '../../../../core/kernel/index.ts';
import { packTrace } from '../../../../core/ports/trace-context.ts';
import { referencedBlob, type Contract, scopeKey } from '../../../../core/protocol/index.ts';
import { type Admission, type WaitingSend, WaitingSends } from './admission.ts';
import type { IdLookup } from './chosen-ids.ts';
import { type FlowPlan, personSession, encodeInputOptions } from '../core/index.ts';
import { ADDRESSED_PREFIX, namesUsers } from '../core/plan.ts';
import { receiptAnswer, isReceiptForOther } from '../core/receipt.ts';
import type { Receipt } from '../flow.ts';
import type { Input } from './input.ts';
import type { MessageAccess, MessagePart } from './message-access.ts';
import { readParts } from './message-parts.ts';
import { staysInline, storePayload } from '../storage/payloads.ts';
import type { FlowPort } from '../port.ts';
import { type OnBehalf, checkOptionsSize } from './send-options.ts';
import { traceSend } from '../inspection/tracing.ts';
import { type ChooseAddress, UserAddresses, userOfInput } from './user-addresses.ts';
import { UserBlobs } from '../storage/user-blobs.ts';
import { hasThreads } from '../core/threads.ts';
import { inputWorkId } from '../execution/work-ids.ts';
import { withRejection } from './input-rejection.ts';

export const CONTROL = { priority: 0 } as const;

/** Where a client's flow runs. */
export interface ClientPlace {
  /** The name of the fleet, or of a flow without one. */
  readonly name: string;
  /** The address of the flow's host. */
  readonly address: string;
  /** Present if the flow is a partition of a cluster. */
  readonly cluster?: ClusterServices | undefined;
}

export type ClusterServices = Pick<MessageAccess, 'parts' | 'threads'> & Pick<IdLookup, 'byName'>;

export class ClientSender {
  readonly waitingSends: WaitingSends = new WaitingSends();
  readonly userBlobs: UserBlobs;
  readonly #port: FlowPort;
  readonly #admission: Admission;
  readonly #addresses: UserAddresses;
  readonly #hasUsers: boolean;
  /**
   * By chosen id: the last send or lookup in progress. A lookup waits for it, so that signals
   * follow their message, in order.
   */
  readonly #lastUse = new Map<string, Promise<unknown>>();
  /** These queues keep sends in order while an earlier one is still writing a blob. */
  readonly #sends = new SerialQueue();
  readonly #admitted = new SerialQueue();
  #isStopping = false;
  readonly #place: ClientPlace;

  constructor(port: FlowPort, plan: FlowPlan, place: ClientPlace, admission: Admission) {
    const { address, cluster } = place;
    this.#port = port;
    this.#place = place;
    this.#admission = admission;
    this.userBlobs = new UserBlobs(port);
    const findParts: MessageAccess['parts'] = (id, user) =>
      cluster?.parts(id, user) ?? readParts(port, id, user);
    this.#addresses = new UserAddresses(
      port,
      address,
      plan.agents.some(hasThreads) ? findParts : null,
    );
    this.#hasUsers = namesUsers(plan);
  }

  /** Rejects further inputs, and those that wait for capacity. */
  stop(): void {
    this.#isStopping = true;
    this.#admission.reject(closingError());
  }

  throwIfStopping(): void {
    if (this.#isStopping) throw closingError();
  }

  /**
   * Resolves with whether the message `id` has taken the signal. `sender` returns the end user who
   * sends it.
   */
  async signal(
    id: string,
    name: string,
    value: Json,
    key: string | undefined,
    sender: () => string | undefined,
    { person }: OnBehalf,
  ): Promise<boolean> {
    const description = `the signal ${name}`;
    const commonKey = key === undefined ? undefined : boundedKey(`${id}/${key}`);
    const user = key === undefined ? undefined : sender();
    const prepare = async (): Promise<[Json, string | undefined]> => {
      let payload = value;
      if (!staysInline(value)) {
        payload = await storePayload(this.userBlobs.storeFor(sender()), value, description);
      }
      if (commonKey === undefined || user === undefined) return [payload, commonKey];
      return [payload, await this.#addresses.signalKey(id, commonKey, user, name, payload)];
    };

    const canSendAtOnce = staysInline(value) && this.#sends.isIdle && user === undefined;
    let stored = value;
    let idempotencyKey = commonKey;
    if (!canSendAtOnce) [stored, idempotencyKey] = await this.#sends.add(prepare);

    const sendOptions = { ...controlOptions(idempotencyKey), session: personSession(person) };
    const receipt = (await this.#port.say(
      contracts.SignalIntent,
      { id, name, data: stored },
      sendOptions,
    )) as string;

    if (isReceiptForOther(receipt, name, stored)) {
      throw new SkeinError(
        'idempotency-conflict',
        `${description} for ${id} was not sent: a different signal has its idempotency key`,
      );
    }
    const outcome = receiptAnswer(receipt);
    if (outcome === 'full') {
      throw new OverloadedError(`message ${id} has too many signals that no handler has taken yet`);
    }
    return outcome === 'taken';
  }

  /** Looks up a chosen id after the sends and lookups that were started before. */
  async findInOrder(name: string, find: () => Promise<string | null>): Promise<string | null> {
    if (!this.#sends.isIdle) await this.#sends.add(noop);
    return this.#noteUse(name, this.#lastUse.get(name)?.then(find) ?? find());
  }

  submit(contract: Contract, input: Input, causation: Id | null): Promise<Receipt> {
    return traceSend(this.#port.traceSource, input, async (trace) => {
      const { id, idempotencyKey, options } = input;
      const commit = (choice: ChooseAddress | Promise<ChooseAddress>): Promise<Receipt> => {
        // A sink keeps its copies of outputs out of an erasure by itself, and they never wait.
        const owner = contract.wrapsOutput === true ? undefined : userOfInput(contract, input);
        return this.waitingSends.track(owner, (send) =>
          this.#commit(contract, input, choice, causation, packTrace(trace), send),
        );
      };

      // An input without a key needs no namespace, and neither does a request of a gather, whose id
      // Skein has chosen.
      const needsNamespace = idempotencyKey !== id && (input.to ?? options?.to) === undefined;
      const user = needsNamespace ? userOfInput(contract, input) : undefined;
      const hasChosenId = options?.name !== undefined;
      const isUsersOwnId = user !== undefined && hasChosenId && input.isIdCommon !== true;
      if (isUsersOwnId && !this.#hasUsers) {
        throw new InvalidOptionError(
          `send: a user can choose ids only if a contract names a user: give ${input.type} the option "user"`,
        );
      }
      if (user !== undefined) return commit(this.#addresses.lookUp(contract, input, user));

      const common = { id, idempotencyKey: scopeKey(idempotencyKey, undefined) };
      if (!hasChosenId) return commit(() => ({ ...common, parts: null }));
      // The host forgets an idempotency key after a day, but a chosen id stays taken for as long as
      // its message is stored. So look for an existing message with that id.
      return commit(readParts(this.#port, id).then((parts) => () => ({ ...common, parts })));
    });
  }

  /**
   * Stores a large payload as a blob, waits for queue capacity, and sends the input to the actor.
   * For a duplicate, the receipt has the id of the first message, with `conflict` set if the data
   * differs.
   */
  async #commit(
    contract: Contract,
    input: Input,
    choice: ChooseAddress | Promise<ChooseAddress>,
    causation: Id | null,
    traceparent: string,
    send: WaitingSend,
  ): Promise<Receipt> {
    if (choice instanceof Promise) choice.catch(noop);

    const { type, value, to } = input;
    const options = this.#optionsWithWorkId(contract, input);
    const subject = envelopeSubject(options, to);

    const canSendAtOnce =
      staysInline(value, contract) && this.#sends.isIdle && !(choice instanceof Promise);
    const store = (): Promise<Json> => {
      if (send.withdrawal !== null) return Promise.reject(send.withdrawal);
      const blobs = this.userBlobs.storeFor(userOfInput(contract, input));
      return storePayload(blobs, value, type, contract);
    };
    const prepare = (): Promise<[Json, ChooseAddress]> => Promise.all([store(), choice]);
    const [stored, choose] = canSendAtOnce ? [value, choice] : await this.#sends.add(prepare);

    const { id, idempotencyKey, parts } = choose(stored);
    const sendOptions = {
      id,
      idempotencyKey,
      causation,
      traceparent,
      subject,
      session: personSession(input.person),
    };
    const checksum = parts?.find((part) => part.checksum !== undefined)?.checksum;
    if (checksum !== undefined) {
      return this.#repeatReceipt(id, isReceiptForOther(`${id} ${checksum}`, type, stored));
    }
    if (this.#isStopping) throw closingError();

    const say = (): Promise<unknown> => {
      if (send.withdrawal !== null) return Promise.reject(send.withdrawal);
      send.hasEntered = true;
      if (contract.durability === 'durable') {
        return this.#noteUse(options?.name, this.#port.say(contract, stored, sendOptions));
      }
      // A message whose own contract is not durable is wrapped in `TakeAnyIntent`, which is.
      const wrapped = { type, data: stored };
      return this.#noteUse(
        options?.name,
        this.#port.say(contracts.TakeAnyIntent, wrapped, sendOptions),
      );
    };

    // Nothing refers to the blob of a waiting send, so an erasure or a pruning may have removed it.
    // Store it again.
    const enter = (hasWaited: boolean): Promise<unknown> => {
      const mayLackBlob = hasWaited && referencedBlob(stored) !== null;
      if (!mayLackBlob && this.#admitted.isIdle) return say();
      return this.#admitted.add<unknown>(mayLackBlob ? store : noop).then(say);
    };

    const answer = await (contract.wrapsOutput === true ? say() : this.#admission.admit(enter));
    const refusal = answer as { readonly refused?: string; readonly rejection?: 'contract' } | null;
    if (refusal?.refused !== undefined) {
      throw withRejection(new InvalidDataError(refusal.refused), refusal.rejection);
    }
    if (typeof answer !== 'string') return { id };

    const firstId = receiptAnswer(answer) as Id;
    // A new message cannot conflict. With a chosen id, a duplicate has the same id as the first
    // message, so the checksum decides.
    if (firstId === id && parts === null) return { id };
    const isConflict = isReceiptForOther(answer, type, stored);
    const isNew = firstId === id && !isConflict && parts?.length === 0;
    return isNew ? { id } : this.#repeatReceipt(firstId, isConflict);
  }

  /** The receipt for a message that repeats the id or key of the message `id`. */
  async #repeatReceipt(id: Id, isConflict: boolean): Promise<Receipt> {
    // A part in another partition needs that partition only if it has failed, and may have been
    // retried there.
    const hasFailed = (parts: readonly MessagePart[]): boolean =>
      parts.some(({ state }) => state === 'failed');
    const { cluster } = this.#place;
    const isFailed =
      hasFailed(await readParts(this.#port, id)) &&
      (cluster === undefined || hasFailed(await cluster.parts(id)));

    const receipt: Receipt = isConflict ? { id, conflict: true } : { id };
    return isFailed ? { ...receipt, state: 'failed' } : receipt;
  }

  #optionsWithWorkId(contract: Contract, input: Input): Input['options'] {
    const { name } = this.#place;
    const { to, options } = input;
    const workId = inputWorkId(name, contract, input, userOfInput(contract, input));
    if (workId === undefined) return options;
    const addressed = to === undefined ? options : { to, ...options };
    return checkOptionsSize('send', { ...addressed, workId });
  }

  #noteUse<T>(name: string | undefined, use: Promise<T>): Promise<T> {
    if (name === undefined || !this.#hasUsers || this.#place.cluster !== undefined) return use;
    const ended: Promise<void> = Promise.allSettled([this.#lastUse.get(name), use]).then(() => {
      if (this.#lastUse.get(name) === ended) this.#lastUse.delete(name);
    });
    this.#lastUse.set(name, ended);
    return use;
  }
}

/** Runs tasks one after the other. */
export class SerialQueue {
  #last: Promise<unknown> = Promise.resolve();
  #open = 0;

  get isIdle(): boolean {
    return this.#open === 0;
  }

  add<T>(task: () => T | Promise<T>): Promise<T> {
    const done = this.#last.then(task);
    this.#open += 1;
    // Count the task as open for two more microtasks, so that its caller continues before a later
    // caller can overtake it.
    this.#last = done.then(noop, noop).then(() => (this.#open -= 1));
    return done;
  }
}

/** The send options for a control message, which is deduplicated if it has an idempotency key. */
export function controlOptions(
  key: string | undefined,
): typeof CONTROL & { readonly idempotencyKey?: string } {
  return key === undefined ? CONTROL : { ...CONTROL, idempotencyKey: key };
}

/** The envelope's `subject` carries the send options or, without options, the addressed agent. */
function envelopeSubject(options: Input['options'], to: string | undefined): string {
  if (options !== undefined) return encodeInputOptions(options);
  return to === undefined ? '' : ADDRESSED_PREFIX + to;
}

function noop(): void {}

function closingError(): Error {
  return withRejection(
    new ClosedError('the flow is closing and accepts no more inputs'),
    'closing',
  );
}

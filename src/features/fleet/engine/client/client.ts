/**
 * The caller's side of a flow: `send`, `result`, `signal`, `cancel` and the queries. The client
 * validates arguments and reaches the flow actor through a `FlowPort`, whose `say` sends a message
 * and whose `ask` runs a query. It waits for commits and never for a timer, so it also works in
 * virtual time. `client-sender.ts` sends in order, and `client-results.ts` awaits results.
 *
 * - A caller can address a message by its internal id, or by a *chosen id* (`name`) that the sender
 *   gave it. The internal id is derived from the chosen one. `user-addresses.ts` makes chosen ids
 *   and idempotency keys per user.
 * - A message has one *part* (`MessagePart`) for each agent that receives it.
 * - A *gated* contract is one whose messages must pass the policy gate.
 */
import { flow as contracts, host as own } from '../../../../core/contracts/index.ts';
import {
  boundedKey,
  checkArgument,
  checkOptions,
  type Id,
  InvalidDataError,
  is,
  isId,
  type Json,
} from '../../../../core/kernel/index.ts';
import {
  InvalidOptionError,
  errorMessage,
  type OptionRule,
  HighChurnMap,
  SkeinError,
} from '../../../../core/kernel/index.ts';
import type { RecordWrite } from '../../../../core/ports/index.ts';
import { recordValue, parseRecordValue } from '../../../../core/ports/tables.ts';
import {
  aContract,
  referencedBlob,
  type Contract,
  isContract,
} from '../../../../core/protocol/index.ts';
import { askHostActor } from '../../../../platform/ask.ts';
import { convertsOutputs } from '../../../../migrations/features/fleet/engine/core/record-version-1.ts';
import { Admission, type WaitingSends } from './admission.ts';
import {
  contractsNamed,
  findByChosenId,
  findRecipient,
  type IdLookup,
  signalSender,
} from './chosen-ids.ts';
import { ClientResults } from './client-results.ts';
import {
  type ClientPlace,
  ClientSender,
  CONTROL,
  controlOptions,
  SerialQueue,
} from './client-sender.ts';
import {
  FLOW_ACTOR,
  type ApprovalDecision,
  type FlowPlan,
  type FlowStatus,
  OUTPUT_TABLE,
  outputKey,
  RESULT_TABLE,
  type NumberedOutput,
  personSession,
  type StreamTotals,
  STATE_TABLE,
  statePrefix,
} from '../core/index.ts';
import { namesUsers } from '../core/plan.ts';
import { matchesSignal } from '../core/handlers/waits.ts';
import type { Receipt, RetryOptions } from '../flow.ts';
import type { Input } from './input.ts';
import type { MessageAccess } from './message-access.ts';
import { withMessageId } from './message-methods.ts';
import type { HolderState } from '../core/leases.ts';
import { readParts, searchAttribute } from './message-parts.ts';
import { aName } from '../operations/operations.ts';
import { acceptPayload, loadPayload } from '../storage/payloads.ts';
import { readState } from '../storage/state-text.ts';
import type { StateAccess } from '../storage/state-update.ts';
import { type FlowPort, readAll } from '../port.ts';
import {
  acceptSendOptions,
  aMessageId,
  deriveMessageId,
  type OnBehalf,
  type SendOptions,
  refuseConflict,
} from './send-options.ts';
import { StreamTails } from '../streams/stream-tails.ts';
import { requireUser } from './user-addresses.ts';
import type { UserBlobs } from '../storage/user-blobs.ts';
import { decodeValue, encodeValue } from '../storage/values.ts';
import { type Charge, ChargeIntent } from '../core/limits/budgets.ts';
import { hasThreads } from '../core/threads.ts';
import { latestId } from './reused-ids.ts';
import { sliceAnswer } from '../storage/thread-queries.ts';
import { ThreadReader } from '../storage/thread-reader.ts';
import { askFlow } from '../ask.ts';
import type { FindUnprotected } from '../definition/unprotected-fields.ts';
import { withRejection } from './input-rejection.ts';

export type { ClusterServices } from './client-sender.ts';

const OUTPUTS_LIMIT = 100;
const OUTPUT_NUMBER_MAX = 999_999_999_999;

export const anId: OptionRule = is.rule(
  'the id of a message, as send() returns it',
  (value) => typeof value === 'string' && isId(value),
);

/** The contracts that may be sent to a flow, by type. */
export function inputContracts({ inputs, agents }: FlowPlan): ReadonlyMap<string, Contract> {
  return new Map(
    [...inputs, ...agents.flatMap(({ offers = [] }) => offers)].map((one) => [one.type, one]),
  );
}

/** Validates the arguments of `send`. */
export function acceptInput(
  inputs: ReadonlyMap<string, Contract>,
  given: Contract,
  data: unknown,
  keyOrOptions: string | SendOptions | undefined,
  id: Id,
  isTraced = true,
): [Contract, Input] {
  checkArgument('send', 'contract', given, aContract);
  const { key, trace, options, isUserFixed } = acceptSendOptions(keyOrOptions, isTraced);
  const { type } = given;
  // A gated contract is passed through, so that the host can reject it with the reason that its
  // policy gate gives.
  const contract = given.risk === 'gated' ? given : requireInputContract(inputs, type);
  const value = acceptPayload(data, type, contract);
  if (isUserFixed === true) requireUser(contract, value, options?.user);
  // The idempotency key is the first that exists of: the `key` option, the contract's idempotency
  // field, the chosen id, and the message's own id.
  const field =
    contract.idempotencyField === null
      ? undefined
      : (value as Readonly<Record<string, Json>>)[contract.idempotencyField];
  const name = options?.name;
  const idempotencyKey = boundedKey(
    key ??
      (field === undefined
        ? (idempotencyKeyForName(name) ?? id)
        : `${type}/${JSON.stringify(field)}`),
  );
  const { workId, cause }: SendOptions = typeof keyOrOptions === 'object' ? keyOrOptions : {};
  const plain = {
    type,
    value,
    id,
    idempotencyKey,
    ...trace,
    ...(workId !== undefined && { workId }),
    ...(cause !== undefined && { causation: cause as Id }),
  };
  const input =
    options === undefined
      ? plain
      : { ...plain, options, id: name === undefined ? id : deriveMessageId(name) };
  return [
    contract,
    typeof keyOrOptions === 'object' && keyOrOptions.person !== undefined
      ? { ...input, person: keyOrOptions.person }
      : input,
  ];
}

/**
 * The idempotency key of a message with a chosen id, unless its contract names a field for that.
 */
export function idempotencyKeyForName(name: string | undefined): string | undefined {
  return name === undefined ? undefined : `id/${name}`;
}

/**
 * Validates the options of `retry`. Returns the step to start from, an empty string to restart from
 * the top, or undefined to continue. A number in place of the options is ignored, because
 * `keys.map(flow.retry)` passes the array index.
 */
export function acceptRetryOptions(options: RetryOptions | undefined): string | undefined {
  if (options === undefined || typeof options === 'number') return undefined;
  checkOptions<RetryOptions>('retry', options, { restart: is.boolean, from: aName });
  if (options.restart === true && options.from !== undefined) {
    throw new InvalidOptionError('retry: pass either "restart" or "from"');
  }
  return options.restart === true ? '' : options.from;
}

export class FlowClient {
  /**
   * Looks up messages, reads their streams, and delivers signals and approval decisions. It cannot
   * list `approvals`, because only the host knows which requests are waiting.
   */
  readonly access: Omit<MessageAccess, 'approvals'> = {
    parts: (id, user, isLatest) =>
      this.guard(async () => {
        if (isLatest === true) return this.#latestParts(id, user, user);
        const parts = isId(id) ? await readParts(this.#port, id, user) : [];
        return parts.length > 0 ? parts : findByChosenId(this.ids, id, user);
      }),
    byName: (name, scope, owner) => this.guard(() => this.ids.byName(name, scope, owner)),
    threads: (query, from) =>
      this.guard(async () =>
        sliceAnswer(await (this.#threads ??= new ThreadReader(this.#port)).answer(query), from),
      ),
    search: (query) => this.guard(() => searchAttribute(this.#port, query)),
    read: (cursor, stop) => this.guard(() => this.#tails.read(cursor, stop)),
    deliver: ({ id }, name, data, key, person) =>
      this.signal(id, name, decodeValue(data), key, person === undefined ? {} : { person }),
    decide: (decision, correlation) => this.guard(() => this.#decide(decision, correlation as Id)),
  };
  readonly waitingSends: WaitingSends;
  readonly userBlobs: UserBlobs;
  readonly #sender: ClientSender;
  readonly #results: ClientResults;
  readonly #tails: StreamTails;
  #threads: ThreadReader | undefined;
  readonly #port: FlowPort;
  /** The contracts that may be sent, by type. */
  readonly #inputs: ReadonlyMap<string, Contract>;
  readonly #signalContracts: ReadonlyMap<string, Contract>;
  readonly #findUnprotected: FindUnprotected;
  readonly #onOutput: ((output: NumberedOutput) => void) | undefined;
  readonly ids: IdLookup;
  readonly #hasChats: boolean;
  /** The `reject` function of each pending call. */
  readonly #pending = new HighChurnMap<(error: Error) => void, true>();
  #nextCommit: PromiseWithResolvers<void> | null = null;
  /** Keeps outputs in order while an earlier one is still reading a blob. */
  readonly #outputs = new SerialQueue();
  #end: Error | null = null;

  constructor(
    port: FlowPort,
    plan: FlowPlan,
    signalContracts: ReadonlyMap<string, Contract>,
    onOutput: ((output: NumberedOutput) => void) | undefined,
    place: ClientPlace,
    findUnprotected: FindUnprotected,
  ) {
    const { cluster } = place;
    this.#hasChats = plan.agents.some(hasThreads);
    this.ids = {
      byId: (id) => readParts(port, id),
      // A partition knows only its own messages, so a cluster's router resolves the ids of users.
      byName: async (name, scope, owner) =>
        cluster !== undefined && scope !== undefined
          ? []
          : this.#latestParts(deriveMessageId(name, 0, scope), scope, owner),
      search: (query) => searchAttribute(port, query),
      hasUsers: namesUsers(plan) && cluster === undefined,
    };
    this.#port = port;
    this.#results = new ClientResults(port);
    this.#tails = new StreamTails(port);
    this.#inputs = inputContracts(plan);
    this.#signalContracts = signalContracts;
    this.#findUnprotected = findUnprotected;
    this.#onOutput = onOutput;
    const admission = new Admission(
      () => askFlow(this.#port, { ask: 'capacity' }),
      () => this.#committed(),
    );
    this.#sender = new ClientSender(port, plan, place, admission);
    this.waitingSends = this.#sender.waitingSends;
    this.userBlobs = this.#sender.userBlobs;
  }

  send(contract: Contract, data: unknown, keyOrOptions?: string | SendOptions): Promise<Receipt> {
    return this.guard(() => this.#send(contract, data, keyOrOptions, this.#port.newId()));
  }

  call(contract: Contract, data: unknown, keyOrOptions?: string | SendOptions): Promise<unknown> {
    return this.guard(async () => {
      const id = this.#port.newId();
      const { last, stop } = this.#results.watch(id);
      try {
        const { id: firstId } = await this.#send(contract, data, keyOrOptions, id);
        const record = firstId === id ? await last : null;
        return await (record === null ? this.result(firstId) : this.#results.load(id, record));
      } finally {
        stop();
      }
    });
  }

  /** Sends an input that `acceptInput` has validated in another process. */
  submit(input: Input): Promise<Receipt> {
    return this.guard(async () =>
      this.#sender.submit(
        requireInputContract(this.#inputs, input.type),
        input,
        input.causation ?? null,
      ),
    );
  }

  /**
   * Waits for the result of an input. If the input is still being sent, pass that promise as
   * `sent`. The commits are then watched from the start, which saves reading the result from the
   * store.
   */
  result(given: string, signal?: AbortSignal, sent?: Promise<unknown>): Promise<unknown> {
    return this.#withResolvedId('result', given, async (id) => {
      const { last, stop } = this.#results.watch(id);
      signal?.addEventListener('abort', stop);
      try {
        if (sent !== undefined) await sent;
        if (signal?.aborted === true || !(await this.#isPending(id))) stop();
        const record = await last;
        signal?.throwIfAborted();
        // A reload may have ended the watch before the input was stored.
        return await (record === null && sent !== undefined
          ? this.result(id, signal)
          : this.#results.load(id, record));
      } finally {
        signal?.removeEventListener('abort', stop);
        stop();
      }
    });
  }

  isPending(given: string): Promise<boolean> {
    return this.#withResolvedId('isPending', given, (id) => this.#isPending(id));
  }

  /** Like `isPending`, but does not resolve a chosen id. */
  #isPending(id: string): Promise<boolean> {
    return this.guard(() => askFlow(this.#port, { ask: 'pending', id }));
  }

  signal(
    given: string,
    signal: Contract | string,
    data: unknown = true,
    key?: string,
    by: OnBehalf = {},
  ): Promise<boolean> {
    const known = (): Contract[] => [...this.#signalContracts.values(), ...this.#inputs.values()];
    const sender = (): string | undefined => by.user ?? signalSender(signal, data, known());
    const send = (id: string): Promise<boolean> => {
      const name = isContract(signal) ? signal.type : signal;
      checkArgument('signal', 'signal', name, aName);
      checkArgument('signal', 'key', key, is.optional(is.string));
      const what = `the signal ${name}`;
      const named = isContract(signal)
        ? [signal]
        : [...this.#signalContracts.values()].filter(({ type }) => matchesSignal(name, type));
      for (const contract of [{ type: name, encrypted: by.encrypted }, ...named]) {
        const problem = this.#findUnprotected(contract);
        if (problem !== null) throw new InvalidOptionError(problem);
      }
      if (by.isUserFixed === true) {
        for (const contract of named.length > 0 ? named : contractsNamed(name, known())) {
          requireUser(contract, data, by.user);
        }
      }
      const value = encodeValue(
        named.length === 1 ? acceptPayload(data, what, named[0]) : data,
        what,
      );
      return this.#sender.signal(id, name, value, key, sender, by);
    };
    return this.#withResolvedId('signal', given, send, sender);
  }

  /** Cancels a message. A repeated idempotency `key` gets the reply of the first request. */
  cancel(given: string, key?: string, person?: string): Promise<boolean> {
    return this.#withResolvedId('cancel', given, async (id) => {
      const sendOptions = {
        ...controlOptions(key === undefined ? key : `${id}/${key}`),
        session: personSession(person),
      };
      return (await this.#port.say(contracts.CancelIntent, { id }, sendOptions)) !== 0;
    });
  }

  /**
   * Counts work that was done outside a handler against the budgets. A repeated idempotency `key`
   * is not charged again.
   */
  charge(charge: Charge, key: string): Promise<unknown> {
    return this.guard(() => this.#port.say(ChargeIntent, charge, controlOptions(key)));
  }

  settled(): Promise<void> {
    return this.guard(async () => {
      // Ask with a message (`LookIntent`) instead of a query, so that the request is handled after
      // any gated messages that are still passing the policy gate. `gated` counts the gated
      // messages emitted so far. If it has changed, more may be on their way, so ask again.
      const isSettled = async (gatedBefore: number): Promise<boolean> => {
        const { open, gated } = (await this.#port.say(contracts.LookIntent, {})) as {
          open: number;
          gated: number;
        };
        return open === 0 && (gated === gatedBefore || isSettled(gated));
      };
      await this.#until(() => isSettled(0));
      await this.#outputs.add(() => {});
    });
  }

  /** The committed states whose keys start with `prefix`, by owner. */
  readStates(prefix: string): Promise<Map<string, Json>> {
    return this.guard(async () => {
      const records = await readAll(this.#port, STATE_TABLE, prefix);
      const states = new Map<string, Json>();
      for (const [owner, group] of Map.groupBy(records, ({ key }) =>
        key.slice(0, key.indexOf('\n')),
      )) {
        const parts = group.map(({ value }) => value);
        const { text } = await readState(this.#port.blobs, parts, `the state of ${owner}`);
        states.set(owner, JSON.parse(text!) as Json);
      }
      return states;
    });
  }

  /** For `updateState`. */
  get states(): StateAccess {
    const port = this.#port;
    return {
      blobs: port.blobs,
      read: (owner) =>
        this.guard(async () =>
          (await readAll(port, STATE_TABLE, statePrefix(owner))).map(({ value }) => value),
        ),
      // The request comes from no handler's run, so `key` and `run` are placeholders.
      replace: (request) => this.guard(() => port.report([{ ...request, key: '', run: 0 }])),
    };
  }

  readHolder(key: string, token: string): Promise<HolderState> {
    return this.guard(() => askFlow(this.#port, { ask: 'lease-holder', key, token }));
  }

  status(): Promise<FlowStatus> {
    return this.guard(async () => structuredClone(await askFlow(this.#port, { ask: 'status' })));
  }

  outputs(after = 0, limit: number = OUTPUTS_LIMIT): Promise<readonly NumberedOutput[]> {
    return this.guard(async () => {
      checkArgument('outputs', 'after', after, is.number(-Infinity));
      checkArgument('outputs', 'limit', limit, is.integer(1, 1_000));
      const key = outputKey(Math.min(OUTPUT_NUMBER_MAX, Math.max(0, Math.floor(after))));
      const records = await this.#port.read(FLOW_ACTOR, {
        table: OUTPUT_TABLE,
        prefix: '',
        after: key,
        limit,
      });
      const outputs: NumberedOutput[] = [];
      for (const { value } of records) {
        outputs.push(await this.#loadOutput(recordValue(OUTPUT_TABLE, value)));
      }
      return outputs;
    });
  }

  deadLetters(after?: string): Promise<readonly own.DeadLetter[]> {
    return this.guard(async () => {
      checkArgument('deadLetters', 'after', after, is.optional(is.text));
      const page = {
        table: own.DEAD_TABLE,
        prefix: '',
        limit: own.LETTERS_PAGE,
        ...(after === undefined ? {} : { after }),
      };
      return (await this.#port.read(own.HOST_ACTOR, page)).map(({ value }) =>
        recordValue(own.DEAD_TABLE, value),
      );
    });
  }

  retry(letter: string, options?: RetryOptions, key?: string): Promise<void> {
    return this.guard(async () => {
      checkArgument('retry', 'letter', letter, is.text);
      const from = acceptRetryOptions(options);
      if (from === undefined) {
        await this.#port.say(own.RetryDead, { key: letter }, controlOptions(key));
      } else {
        await this.#port.say(own.RestartDead, { key: letter, from }, controlOptions(key));
      }
      // The message may reach the actor in a later commit than the command. Until then, it still
      // reads as failed.
      await this.#until(async () => {
        const answer = await askHostActor(this.#port, { kind: 'retrying', key: letter });
        return !answer.isRetrying;
      });
    });
  }

  /**
   * In a cluster: resolves when the `destinations` have committed everything that this partition
   * has sent them so far.
   */
  transferred(destinations: readonly number[]): Promise<void> {
    return this.guard(async () => {
      const totals = (): Promise<StreamTotals> => askFlow(this.#port, { ask: 'streams' });
      const { sent } = await totals();
      await this.#until(async () => {
        const { acknowledged } = await totals();
        return destinations.every((to) => (acknowledged[to] ?? 0) >= (sent[to] ?? 0));
      });
    });
  }

  /** Rejects further inputs and starts no more handlers. */
  stop(): Promise<void> {
    this.#sender.stop();
    return this.guard(async () => void (await this.#port.say(contracts.StopIntent, {}, CONTROL)));
  }

  running(): Promise<number> {
    return this.guard(() => askFlow(this.#port, { ask: 'running' }));
  }

  /** Resolves when no handler is running. */
  idle(): Promise<void> {
    return this.guard(async () => {
      await this.#until(async () => (await this.running()) === 0);
      await this.#outputs.add(() => {});
    });
  }

  end(error: Error): void {
    this.#end ??= error;
    this.userBlobs.end(this.#end);
    for (const reject of this.#pending.keys()) reject(this.#end);
    this.#pending.clear();
  }

  /** Runs a call, and rejects it as soon as the flow has ended. */
  guard<T>(call: () => Promise<T>): Promise<T> {
    if (this.#end !== null) return Promise.reject(this.#end);
    return new Promise((resolve, reject) => {
      const called = call();
      this.#pending.set(reject, true);
      called.then(
        (value) => this.#pending.delete(reject) && resolve(value),
        (error: Error) => this.#pending.delete(reject) && reject(error),
      );
    });
  }

  onCommitted(writes: readonly RecordWrite[], loaded: boolean): void {
    this.#nextCommit?.resolve();
    this.#nextCommit = null;
    this.#tails.onCommitted(writes, loaded);
    // After a reload, check each awaited input again: a commit that was reported as failed may be
    // durable after all.
    if (loaded) {
      for (const id of this.#results.awaitedIds()) {
        this.#isPending(id).then(
          (isPending) => isPending || this.#results.notify(id, null),
          () => {},
        );
      }
    }
    if (convertsOutputs(writes)) return;
    for (const { actor, table, key, value } of writes) {
      if (actor !== FLOW_ACTOR || value === null) continue;
      if (table === OUTPUT_TABLE) this.#deliver(value);
      else if (table === RESULT_TABLE) this.#results.onWritten(key, value);
    }
  }

  /**
   * Resolves `given`, which may be a chosen id, and calls `use` with the message's internal id.
   * `owner` names the method in errors, and `sender` returns the user who sends a signal.
   */
  #withResolvedId<T>(
    owner: string,
    given: string,
    use: (id: string) => Promise<T>,
    sender?: () => string | undefined,
  ): Promise<T> {
    return this.guard(async () => {
      checkArgument(owner, 'id', given, aMessageId);
      if (this.ids.hasUsers) {
        const find = (): Promise<string | null> => {
          const user = sender?.();
          return this.#sender.findInOrder(given, () =>
            findRecipient(this.access, this.ids, given, user),
          );
        };
        if (!isId(given)) return use((await find()) ?? deriveMessageId(given));
        return withMessageId(given, () => find().then((id) => (id === given ? null : id)), use);
      }
      if (!isId(given)) return use(deriveMessageId(given));
      const resolve = async (name: string): Promise<string | null> =>
        (await readParts(this.#port, deriveMessageId(name)))[0]?.id ?? null;
      return withMessageId(given, resolve, use);
    });
  }

  async #latestParts(
    derived: string,
    scope: string | undefined,
    owner: string | undefined,
  ): ReturnType<typeof readParts> {
    const latest =
      this.#hasChats && scope !== undefined
        ? await latestId(this.#port, derived, scope)
        : undefined;
    return readParts(this.#port, latest ?? derived, owner);
  }

  async #decide(decision: ApprovalDecision, correlation: Id): Promise<void> {
    const sendOptions = {
      ...controlOptions(decision.signature),
      correlation,
      causation: correlation,
    };
    const answer = await this.#port
      .say(contracts.ApproveIntent, decision, sendOptions)
      .catch((error: unknown) => {
        const { reason, code } = error as { readonly reason?: string; readonly code?: string };
        throw (reason ?? code) === 'bad-signature'
          ? new SkeinError('denied', errorMessage(error), { cause: error })
          : error;
      });
    const { refused } = answer as { readonly refused?: string };
    if (refused !== undefined) throw new SkeinError('not-found', refused);
  }

  async #send(
    given: Contract,
    data: unknown,
    keyOrOptions: string | SendOptions | undefined,
    id: Id,
  ): Promise<Receipt> {
    this.#sender.throwIfStopping();
    const [contract, input] = acceptInput(
      this.#inputs,
      given,
      data,
      keyOrOptions,
      id,
      this.#port.traceSource !== undefined,
    );
    const receipt = await this.#sender.submit(contract, input, input.causation ?? null);
    return refuseConflict(contract.type, receipt, keyOrOptions);
  }

  #deliver(text: string): void {
    const onOutput = this.#onOutput;
    if (onOutput === undefined) return;
    const output = parseRecordValue(OUTPUT_TABLE, text);
    if (this.#outputs.isIdle && referencedBlob(output.message.data) === null) {
      return onOutput(output);
    }
    this.#outputs
      .add(async () => onOutput(await this.#loadOutput(output)))
      .catch((error: unknown) =>
        process.emitWarning(`onOutput was not called: ${errorMessage(error)}`, 'SkeinWarning'),
      );
  }

  async #loadOutput(output: NumberedOutput): Promise<NumberedOutput> {
    const { number, message } = output;
    if (referencedBlob(message.data) === null) return output;
    return {
      number,
      message: {
        ...message,
        data: await loadPayload(this.#port.blobs, message.data, `output ${number}`),
      },
    };
  }

  /** Waits until `isReached` returns true, checking again after each commit. */
  async #until(isReached: () => Promise<boolean>): Promise<void> {
    for (;;) {
      const committed = this.#committed();
      if (await isReached()) return;
      await committed;
    }
  }

  #committed(): Promise<void> {
    return (this.#nextCommit ??= Promise.withResolvers()).promise;
  }
}

export function requireInputContract(
  inputs: ReadonlyMap<string, Contract>,
  type: string,
): Contract {
  const contract = inputs.get(type);
  if (contract !== undefined) return contract;
  const known = [...inputs.keys()].filter((one) => !one.startsWith('skein.'));
  const error = new InvalidDataError(
    `${type} is not an input of this flow, which accepts ${known.join(', ')}`,
  );
  throw withRejection(error, 'contract');
}

/**
 * The caller's side of a flow: `send`, `result`, `signal`, `cancel` and the queries. The client validates arguments and reaches
 * the flow actor through a `FlowPort`, whose `say` sends a message and whose `ask` runs a query. It waits for commits and never
 * for a timer, so it also works in virtual time.
 *
 * - A caller can address a message by its internal id, or by a *chosen id* (`name`) that the sender gave it. The internal id is
 * derived from the chosen one. `user-addresses.ts` makes chosen ids and idempotency keys per user.
 * - A message has one *part* (`MessagePart`) for each agent that receives it.
 * - A *gated* contract is one whose messages must pass the policy gate.
 * - The actor answers a message or signal with a *receipt*: its answer (`receiptAnswer`) plus a checksum of the data. A duplicate
 * gets the first receipt, so `isReceiptForOther` detects an idempotency key that was reused with different data.
 */
import { flow as contracts, host as own } from '../../core/contracts/index.ts';
import {
  boundedKey,
  checkArgument,
  checkOptions,
  ClosedError,
  type Id,
  InvalidDataError,
  is,
  isId,
  type Json,
} from '../../core/kernel/index.ts';
import {
  InvalidOptionError,
  errorMessage,
  type OptionRule,
  OverloadedError,
  HighChurnMap,
  SkeinError,
} from '../../core/kernel/index.ts';
import { packTrace, type RecordWrite } from '../../core/ports/index.ts';
import { aContract, referencedBlob, type Contract, isContract, scopeKey } from '../../core/protocol/index.ts';
import { Admission, type WaitingSend, WaitingSends } from './admission.ts';
import { contractsNamed, findByChosenId, findRecipient, type IdLookup, signalSender } from './chosen-ids.ts';
import {
  FLOW_ACTOR,
  type ApprovalDecision,
  type FlowPlan,
  type FlowQuestion,
  type FlowStatus,
  OUTPUT_TABLE,
  outputKey,
  RESULT_TABLE,
  type ResultRecord,
  type NumberedOutput,
  personSession,
  type StreamTotals,
  encodeInputOptions,
} from './core/index.ts';
import { ADDRESSED_PREFIX, namesUsers } from './core/plan.ts';
import { receiptAnswer, isReceiptForOther } from './core/receipt.ts';
import { matchesSignal } from './core/waits.ts';
import { errorFrom } from './failures.ts';
import type { Receipt, RetryOptions } from './flow.ts';
import type { Input } from './input.ts';
import type { MessageAccess } from './message-access.ts';
import { withMessageId } from './message-methods.ts';
import { readParts, searchAttribute } from './message-parts.ts';
import { aName } from './operations.ts';
import { acceptPayload, loadPayload, staysInline, storePayload } from './payloads.ts';
import { type FlowPort, readAll } from './port.ts';
import {
  acceptSendOptions,
  aMessageId,
  deriveMessageId,
  type OnBehalf,
  type SendOptions,
  calledId,
  checkOptionsSize,
  warnOfConflict,
} from './send-options.ts';
import { StreamTails } from './stream-tails.ts';
import { traceSend } from './tracing.ts';
import { type ChooseAddress, requireUser, UserAddresses, userOfInput } from './user-addresses.ts';
import { UserBlobs } from './user-blobs.ts';
import { decodeValue, encodeValue } from './values.ts';
import { type Charge, ChargeIntent } from './core/budgets.ts';
import { hasThreads } from './core/threads.ts';
import { latestId } from './reused-ids.ts';
import { sliceAnswer } from './thread-queries.ts';
import { ThreadReader } from './thread-reader.ts';
import { inputWorkId } from './work-ids.ts';

const OUTPUTS_LIMIT = 100;
const OUTPUT_NUMBER_MAX = 999_999_999_999;
const CONTROL = { priority: 0 } as const;

export const anId: OptionRule = is.rule(
  'the id of a message, as send() returns it',
  (value) => typeof value === 'string' && isId(value),
);

type Waiter = (last: ResultRecord | null) => void;

/** The contracts that may be sent to a flow, by type. */
export function inputContracts({ takes, agents }: FlowPlan): ReadonlyMap<string, Contract> {
  return new Map([...takes, ...agents.flatMap(({ offers = [] }) => offers)].map((one) => [one.type, one]));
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
  // A gated contract is passed through, so that the host can reject it with the reason that its policy gate gives.
  const contract = given.risk === 'gated' ? given : requireInputContract(inputs, type);
  const value = acceptPayload(data, type, contract);
  if (isUserFixed === true) requireUser(contract, value, options?.user);
  // The idempotency key is the first that exists of: the `key` option, the contract's idempotency field, the chosen id, and the
  // message's own id.
  const field = contract.idempotency === 'id' ? undefined : (value as Readonly<Record<string, Json>>)[contract.idempotency];
  const name = options?.name;
  const idempotencyKey = boundedKey(
    key ?? (field === undefined ? (idempotencyKeyForName(name) ?? id) : `${type}/${JSON.stringify(field)}`),
  );
  const workId = typeof keyOrOptions === 'object' ? keyOrOptions.workId : undefined;
  const plain = { type, value, id, idempotencyKey, ...trace, ...(workId !== undefined && { workId }) };
  const input = options === undefined ? plain : { ...plain, options, id: name === undefined ? id : deriveMessageId(name) };
  return [
    contract,
    typeof keyOrOptions === 'object' && keyOrOptions.person !== undefined ? { ...input, person: keyOrOptions.person } : input,
  ];
}

/** The idempotency key of a message with a chosen id, unless its contract names a field for that. */
export function idempotencyKeyForName(name: string | undefined): string | undefined {
  return name === undefined ? undefined : `id/${name}`;
}

/**
 * Validates the options of `retry`. Returns the step to start from, an empty string to restart from the top, or undefined to
 * continue. A number in place of the options is ignored, because `keys.map(flow.retry)` passes the array index.
 */
export function acceptRetryOptions(options: RetryOptions | undefined): string | undefined {
  if (options === undefined || typeof options === 'number') return undefined;
  checkOptions<RetryOptions>('retry', options, { restart: is.boolean, from: aName });
  if (options.restart === true && options.from !== undefined)
    throw new InvalidOptionError('retry: pass either "restart" or "from"');
  return options.restart === true ? '' : options.from;
}

/** Where a client's flow runs. */
export interface ClientPlace {
  /** The name of the fleet, or of a flow without one. */
  readonly name: string;
  /** The address of the flow's host. */
  readonly address: string;
  /** Present if the flow is a partition of a cluster. */
  readonly cluster?: ClusterServices | undefined;
}

export interface ClusterServices extends Pick<MessageAccess, 'parts' | 'threads'>, Pick<IdLookup, 'byName'> {
  /** Whether every node supports keys and ids per user. */
  hasUserAddresses(): boolean;
  /** Whether every node derives idempotency keys from work ids. Until then no message gets one, since its partition may move. */
  hasWorkIds(): boolean;
}

export class FlowClient {
  /**
   * Looks up messages, reads their streams, and delivers signals and approval decisions. It cannot list `approvals`, because only
   * the host knows which requests are waiting.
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
      this.guard(async () => sliceAnswer(await (this.#threads ??= new ThreadReader(this.#port)).answer(query), from)),
    search: (query) => this.guard(() => searchAttribute(this.#port, query)),
    read: (cursor, stop) => this.guard(() => this.#tails.read(cursor, stop)),
    deliver: ({ id }, name, data, key, person) =>
      this.signal(id, name, decodeValue(data), key, person === undefined ? {} : { person }),
    decide: (decision, correlation) => this.guard(() => this.#decide(decision, correlation as Id)),
  };
  readonly waitingSends: WaitingSends = new WaitingSends();
  readonly userBlobs: UserBlobs;
  readonly #tails: StreamTails;
  #threads: ThreadReader | undefined;
  readonly #port: FlowPort;
  readonly #place: ClientPlace;
  /** The contracts that may be sent, by type. */
  readonly #inputs: ReadonlyMap<string, Contract>;
  readonly #signalContracts: ReadonlyMap<string, Contract>;
  readonly #onOutput: ((output: NumberedOutput) => void) | undefined;
  readonly #admission: Admission;
  readonly #addresses: UserAddresses;
  readonly ids: IdLookup;
  readonly #hasUsers: boolean;
  readonly #hasChats: boolean;
  /** By chosen id: the last send or lookup in progress. A lookup waits for it, so that signals follow their message, in order. */
  readonly #lastUse = new Map<string, Promise<unknown>>();
  /** The `reject` function of each pending call. */
  readonly #pending = new HighChurnMap<(error: Error) => void, true>();
  /** The callers that wait for a result, by the id of the input. */
  readonly #waiters = new HighChurnMap<string, Set<Waiter>>();
  #nextCommit: PromiseWithResolvers<void> | null = null;
  /** These queues keep sends and outputs in order while an earlier one is still writing or reading a blob. */
  readonly #sends = new SerialQueue();
  readonly #admitted = new SerialQueue();
  readonly #outputs = new SerialQueue();
  #isStopping = false;
  #end: Error | null = null;

  constructor(
    port: FlowPort,
    plan: FlowPlan,
    signalContracts: ReadonlyMap<string, Contract>,
    onOutput: ((output: NumberedOutput) => void) | undefined,
    place: ClientPlace,
  ) {
    const { address, cluster } = place;
    this.#place = place;
    this.#hasChats = plan.agents.some(hasThreads);
    const findParts: MessageAccess['parts'] = (id, user) => cluster?.parts(id, user) ?? readParts(port, id, user);
    this.#addresses = new UserAddresses(
      port,
      address,
      () => cluster?.hasUserAddresses() ?? true,
      this.#hasChats ? findParts : null,
    );
    this.#hasUsers = namesUsers(plan);
    this.ids = {
      byId: (id) => readParts(port, id),
      // A partition knows only its own messages, so a cluster's router resolves the ids of users.
      byName: async (name, scope, owner) =>
        cluster !== undefined && scope !== undefined ? [] : this.#latestParts(deriveMessageId(name, 0, scope), scope, owner),
      search: (query) => searchAttribute(port, query),
      hasUsers: this.#hasUsers && cluster === undefined,
    };
    this.#port = port;
    this.userBlobs = new UserBlobs(port);
    this.#tails = new StreamTails(port);
    this.#inputs = inputContracts(plan);
    this.#signalContracts = signalContracts;
    this.#onOutput = onOutput;
    this.#admission = new Admission(
      () => this.#ask({ ask: 'capacity' }) as Promise<number>,
      () => this.#committed(),
    );
  }

  /** Sends an input. `causation` is the id of the message in another host that requested it. */
  send(contract: Contract, data: unknown, keyOrOptions?: string | SendOptions, causation: Id | null = null): Promise<Receipt> {
    return this.guard(() => this.#send(contract, data, keyOrOptions, this.#port.newId(), causation));
  }

  call(contract: Contract, data: unknown, keyOrOptions?: string | SendOptions): Promise<unknown> {
    return this.guard(async () => {
      const id = this.#port.newId();
      const { last, stop } = this.#watch(id);
      try {
        const receipt = await this.#send(contract, data, keyOrOptions, id, null);
        const firstId = calledId(contract.type, receipt, keyOrOptions);
        const record = firstId === id ? await last : null;
        return await (record === null ? this.result(firstId) : this.#loadResult(id, record));
      } finally {
        stop();
      }
    });
  }

  /** Sends an input that `acceptInput` has validated in another process. */
  submit(input: Input): Promise<Receipt> {
    return this.guard(async () => this.#submit(requireInputContract(this.#inputs, input.type), input, input.causation ?? null));
  }

  /**
   * Waits for the result of an input. If the input is still being sent, pass that promise as `sent`. The commits are then watched
   * from the start, which saves reading the result from the store.
   */
  result(given: string, signal?: AbortSignal, sent?: Promise<unknown>): Promise<unknown> {
    return this.#withResolvedId('result', given, async (id) => {
      const { last, stop } = this.#watch(id);
      signal?.addEventListener('abort', stop);
      try {
        if (sent !== undefined) await sent;
        if (signal?.aborted === true || !(await this.#isPending(id))) stop();
        const record = await last;
        signal?.throwIfAborted();
        // A reload may have ended the watch before the input was stored.
        return await (record === null && sent !== undefined ? this.result(id, signal) : this.#loadResult(id, record));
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
    return this.guard(() => this.#ask({ ask: 'pending', id }) as Promise<boolean>);
  }

  signal(given: string, signal: Contract | string, data: unknown = true, key?: string, by: OnBehalf = {}): Promise<boolean> {
    const known = (): Contract[] => [...this.#signalContracts.values(), ...this.#inputs.values()];
    const sender = (): string | undefined => by.user ?? signalSender(signal, data, known());
    const send = async (id: string): Promise<boolean> => {
      const name = isContract(signal) ? signal.type : signal;
      checkArgument('signal', 'signal', name, aName);
      checkArgument('signal', 'key', key, is.optional(is.string));
      const what = `the signal ${name}`;
      const named = isContract(signal)
        ? [signal]
        : [...this.#signalContracts.values()].filter(({ type }) => matchesSignal(name, type));
      if (by.isUserFixed === true)
        for (const contract of named.length > 0 ? named : contractsNamed(name, known())) requireUser(contract, data, by.user);
      const value = encodeValue(named.length === 1 ? acceptPayload(data, what, named[0]) : data, what);
      const commonKey = key === undefined ? key : boundedKey(`${id}/${key}`);
      const user = key === undefined ? undefined : sender();
      const prepare = async (): Promise<[Json, string | undefined]> => {
        const payload = staysInline(value) ? value : await storePayload(this.userBlobs.storeFor(sender()), value, what);
        return [payload, user === undefined ? commonKey : await this.#addresses.signalKey(id, commonKey!, user, name, payload)];
      };
      const canSendAtOnce = staysInline(value) && this.#sends.isIdle && user === undefined;
      const [stored, idempotencyKey] = canSendAtOnce ? [value, commonKey] : await this.#sends.add(prepare);
      const sendOptions = { ...controlOptions(idempotencyKey), session: personSession(by.person) };
      const receipt = (await this.#port.say(contracts.SignalIntent, { id, name, data: stored }, sendOptions)) as string;
      if (isReceiptForOther(receipt, name, stored))
        process.emitWarning(`${what} for ${id} was ignored: a different signal has its idempotency key`, 'SkeinWarning');
      const outcome = receiptAnswer(receipt);
      if (outcome === 'full') throw new OverloadedError(`message ${id} has too many signals that no handler has taken yet`);
      return outcome === 'taken';
    };
    return this.#withResolvedId('signal', given, send, sender);
  }

  /** Cancels a message. A repeated idempotency `key` gets the reply of the first request. */
  cancel(given: string, key?: string, person?: string): Promise<boolean> {
    return this.#withResolvedId('cancel', given, async (id) => {
      const sendOptions = { ...controlOptions(key === undefined ? key : `${id}/${key}`), session: personSession(person) };
      return (await this.#port.say(contracts.CancelIntent, { id }, sendOptions)) !== 0;
    });
  }

  /** Counts work that was done outside a handler against the budgets. A repeated idempotency `key` is not charged again. */
  charge(charge: Charge, key: string): Promise<unknown> {
    return this.guard(() => this.#port.say(ChargeIntent, charge, controlOptions(key)));
  }

  settled(): Promise<void> {
    return this.guard(async () => {
      // Ask with a message (`LookIntent`) instead of a query, so that the request is handled after any gated messages that are
      // still passing the policy gate. `gated` counts the gated messages emitted so far. If it has changed, more may be on their
      // way, so ask again.
      const isSettled = async (gatedBefore: number): Promise<boolean> => {
        const { open, gated } = (await this.#port.say(contracts.LookIntent, {})) as { open: number; gated: number };
        return open === 0 && (gated === gatedBefore || isSettled(gated));
      };
      await this.#until(() => isSettled(0));
      await this.#outputs.add(() => {});
    });
  }

  status(): Promise<FlowStatus> {
    return this.guard(async () => structuredClone((await this.#ask({ ask: 'status' })) as FlowStatus));
  }

  outputs(after = 0, limit: number = OUTPUTS_LIMIT): Promise<readonly NumberedOutput[]> {
    return this.guard(async () => {
      checkArgument('outputs', 'after', after, is.number(-Infinity));
      checkArgument('outputs', 'limit', limit, is.integer(1, 1_000));
      const key = outputKey(Math.min(OUTPUT_NUMBER_MAX, Math.max(0, Math.floor(after))));
      const records = await this.#port.read(FLOW_ACTOR, { table: OUTPUT_TABLE, prefix: '', after: key, limit });
      const outputs: NumberedOutput[] = [];
      // oxlint-disable-next-line no-await-in-loop -- one large buffer at a time
      for (const { value } of records) outputs.push(await this.#loadOutput(value as unknown as NumberedOutput));
      return outputs;
    });
  }

  deadLetters(after?: string): Promise<readonly own.DeadLetter[]> {
    return this.guard(async () => {
      checkArgument('deadLetters', 'after', after, is.optional(is.text));
      const page = { table: own.DEAD_TABLE, prefix: '', limit: own.LETTERS_PAGE, ...(after === undefined ? {} : { after }) };
      return (await this.#port.read(own.HOST_ACTOR, page)).map(({ value }) => value as unknown as own.DeadLetter);
    });
  }

  retry(letter: string, options?: RetryOptions, key?: string): Promise<void> {
    return this.guard(async () => {
      checkArgument('retry', 'letter', letter, is.text);
      const from = acceptRetryOptions(options);
      if (from === undefined) await this.#port.say(own.RetryDead, { key: letter }, controlOptions(key));
      else await this.#port.say(own.RestartDead, { key: letter, from }, controlOptions(key));
      // The message may reach the actor in a later commit than the command. Until then, it still reads as failed.
      await this.#until(async () => {
        const answer = await this.#port.ask(own.HOST_ACTOR, { kind: 'retrying', key: letter });
        return !(answer as { readonly isRetrying: boolean }).isRetrying;
      });
    });
  }

  /** In a cluster: resolves when the `destinations` have committed everything that this partition has sent them so far. */
  transferred(destinations: readonly number[]): Promise<void> {
    return this.guard(async () => {
      const totals = (): Promise<StreamTotals> => this.#ask({ ask: 'streams' }) as Promise<StreamTotals>;
      const { sent } = await totals();
      await this.#until(async () => {
        const { acknowledged } = await totals();
        return destinations.every((to) => (acknowledged[to] ?? 0) >= (sent[to] ?? 0));
      });
    });
  }

  /** Rejects further inputs and starts no more handlers. */
  stop(): Promise<void> {
    this.#isStopping = true;
    this.#admission.reject(closingError());
    return this.guard(async () => void (await this.#port.say(contracts.StopIntent, {}, CONTROL)));
  }

  running(): Promise<number> {
    return this.guard(() => this.#ask({ ask: 'running' }) as Promise<number>);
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
    // After a reload, check each awaited input again: a commit that was reported as failed may be durable after all.
    if (loaded)
      for (const id of this.#waiters.keys()) this.#isPending(id).then((isPending) => isPending || this.#notify(id, null), noop);
    // An earlier storage format kept outputs in the table `said`. The first commit moves them to `OUTPUT_TABLE`, and they must
    // not be delivered again.
    let moved: Set<string> | null = null;
    for (const { room, table, key, value } of writes) {
      if (room !== FLOW_ACTOR) continue;
      if (table === 'said') (moved ??= new Set()).add(key);
      if (value === null) continue;
      if (table === OUTPUT_TABLE && moved?.has(key) !== true) this.#deliver(value);
      else if (table === RESULT_TABLE && this.#waiters.size > 0) {
        const id = key.slice(0, key.indexOf('/'));
        const record = this.#waiters.has(id) ? (JSON.parse(value) as ResultRecord) : null;
        if (record?.isLast === true) this.#notify(id, record);
      }
    }
  }

  /**
   * Resolves `given`, which may be a chosen id, and calls `use` with the message's internal id. `owner` names the method in
   * errors, and `sender` returns the user who sends a signal.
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
        const find = (): Promise<string | null> => this.#findInOrder(given, sender?.());
        if (!isId(given)) return use((await find()) ?? deriveMessageId(given));
        return withMessageId(given, () => find().then((id) => (id === given ? null : id)), use);
      }
      if (!isId(given)) return use(deriveMessageId(given));
      const resolve = async (name: string): Promise<string | null> =>
        (await readParts(this.#port, deriveMessageId(name)))[0]?.id ?? null;
      return withMessageId(given, resolve, use);
    });
  }

  async #latestParts(derived: string, scope: string | undefined, owner: string | undefined): ReturnType<typeof readParts> {
    const latest = this.#hasChats && scope !== undefined ? await latestId(this.#port, derived, scope) : undefined;
    return readParts(this.#port, latest ?? derived, owner);
  }

  /** Looks up a chosen id after the sends and lookups that were started before. */
  async #findInOrder(name: string, sender: string | undefined): Promise<string | null> {
    if (!this.#sends.isIdle) await this.#sends.add(noop);
    const find = (): Promise<string | null> => findRecipient(this.access, this.ids, name, sender);
    return this.#noteUse(name, this.#lastUse.get(name)?.then(find) ?? find());
  }

  #noteUse<T>(name: string | undefined, use: Promise<T>): Promise<T> {
    if (name === undefined || !this.ids.hasUsers) return use;
    const ended: Promise<unknown> = Promise.allSettled([this.#lastUse.get(name), use]).then(
      () => this.#lastUse.get(name) === ended && this.#lastUse.delete(name),
    );
    this.#lastUse.set(name, ended);
    return use;
  }

  async #decide(decision: ApprovalDecision, correlation: Id): Promise<void> {
    const sendOptions = { ...controlOptions(decision.signature), correlation, causation: correlation };
    const answer = await this.#port.say(contracts.ApproveIntent, decision, sendOptions).catch((error: unknown) => {
      const { reason, code } = error as { readonly reason?: string; readonly code?: string };
      throw (reason ?? code) === 'bad-signature' ? new SkeinError('denied', errorMessage(error), { cause: error }) : error;
    });
    const { refused } = answer as { readonly refused?: string };
    if (refused !== undefined) throw new SkeinError('not-found', refused);
  }

  async #send(
    given: Contract,
    data: unknown,
    keyOrOptions: string | SendOptions | undefined,
    id: Id,
    causation: Id | null,
  ): Promise<Receipt> {
    if (this.#isStopping) throw closingError();
    const [contract, input] = acceptInput(this.#inputs, given, data, keyOrOptions, id, this.#port.traceSource !== undefined);
    const receipt = await this.#submit(contract, input, causation);
    if (receipt.conflict === true) warnOfConflict(contract.type, receipt.id);
    return receipt;
  }

  #submit(contract: Contract, input: Input, causation: Id | null): Promise<Receipt> {
    return traceSend(this.#port.traceSource, input, async (trace) => {
      const { id, idempotencyKey, options } = input;
      const commit = (choice: ChooseAddress | Promise<ChooseAddress>): Promise<Receipt> =>
        // A sink keeps its copies of outputs out of an erasure by itself, and they never wait.
        this.waitingSends.track(contract.wrapsOutput === true ? undefined : userOfInput(contract, input), (send) =>
          this.#commit(contract, input, choice, causation, packTrace(trace), send),
        );
      // An input without a key needs no namespace, and neither does a request of a gather, whose id Skein has chosen.
      const user = idempotencyKey === id || (input.to ?? options?.to) !== undefined ? undefined : userOfInput(contract, input);
      if (user !== undefined && options?.name !== undefined && !this.#hasUsers && input.isIdCommon !== true)
        throw new InvalidOptionError(
          `send: a user can choose ids only if a contract names a user: give ${input.type} the option "user"`,
        );
      if (user !== undefined) return this.#addresses.withAddress(contract, input, user, commit);
      const common = { id, idempotencyKey: scopeKey(idempotencyKey, undefined) };
      // The host forgets an idempotency key after a day, but a chosen id stays taken for as long as its message is stored. So look
      // for an existing message with that id.
      return commit(
        options?.name === undefined
          ? () => ({ ...common, parts: null })
          : readParts(this.#port, id).then((parts) => () => ({ ...common, parts })),
      );
    });
  }

  /**
   * Stores a large payload as a blob, waits for queue capacity, and sends the input to the actor. For a duplicate, the receipt
   * has the id of the first message, with `conflict` set if the data differs.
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
    // The envelope's `subject` carries the send options or, without options, the addressed agent.
    const subject = options === undefined ? (to === undefined ? '' : ADDRESSED_PREFIX + to) : encodeInputOptions(options);
    const canSendAtOnce = staysInline(value, contract) && this.#sends.isIdle && !(choice instanceof Promise);
    const store = (): Promise<Json> =>
      send.withdrawal === null
        ? storePayload(this.userBlobs.storeFor(userOfInput(contract, input)), value, type, contract)
        : Promise.reject(send.withdrawal);
    const prepare = (): Promise<[Json, ChooseAddress]> => Promise.all([store(), choice]);
    const [stored, choose] = canSendAtOnce ? [value, choice] : await this.#sends.add(prepare);
    const { id, idempotencyKey, parts } = choose(stored);
    const sendOptions = { id, idempotencyKey, causation, traceparent, subject, session: personSession(input.person) };
    const checksum = parts?.find((part) => part.checksum !== undefined)?.checksum;
    if (checksum !== undefined) return isReceiptForOther(`${id} ${checksum}`, type, stored) ? { id, conflict: true } : { id };
    if (this.#isStopping) throw closingError();
    const say = (): Promise<unknown> => {
      if (send.withdrawal !== null) return Promise.reject(send.withdrawal);
      send.hasEntered = true;
      // A message whose own contract is not durable is wrapped in `TakeAnyIntent`, which is.
      return this.#noteUse(
        options?.name,
        contract.durability === 'durable'
          ? this.#port.say(contract, stored, sendOptions)
          : this.#port.say(contracts.TakeAnyIntent, { type, data: stored }, sendOptions),
      );
    };
    // Nothing refers to the blob of a waiting send, so an erasure or a pruning may have removed it. Store it again.
    const enter = (hasWaited: boolean): Promise<unknown> => {
      const mayLackBlob = hasWaited && referencedBlob(stored) !== null;
      return mayLackBlob || !this.#admitted.isIdle ? this.#admitted.add<unknown>(mayLackBlob ? store : noop).then(say) : say();
    };
    const answer = await (contract.wrapsOutput === true ? say() : this.#admission.admit(enter));
    const refused = (answer as { readonly refused?: string } | null)?.refused;
    if (refused !== undefined) throw new InvalidDataError(refused);
    if (typeof answer !== 'string') return { id };
    const firstId = receiptAnswer(answer) as Id;
    // A new message cannot conflict. With a chosen id, a duplicate has the same id as the first message, so the checksum decides.
    if ((firstId === id && parts === null) || !isReceiptForOther(answer, type, stored)) return { id: firstId };
    return { id: firstId, conflict: true };
  }

  #optionsWithWorkId(contract: Contract, input: Input): Input['options'] {
    const { name, cluster } = this.#place;
    const { to, options } = input;
    const workId = inputWorkId(name, contract, input, userOfInput(contract, input));
    if (workId === undefined || cluster?.hasWorkIds() === false) return options;
    return checkOptionsSize('send', { ...(to !== undefined && { to }), ...options, workId });
  }

  /**
   * Watches the commits for an input's result. `last` resolves with its last result record, or with null if the records have to
   * be read from the store.
   */
  #watch(id: string): { readonly last: Promise<ResultRecord | null>; readonly stop: () => void } {
    const { promise, resolve } = Promise.withResolvers<ResultRecord | null>();
    const waiters = this.#waiters.get(id) ?? new Set();
    this.#waiters.set(id, waiters.add(resolve));
    const stop = (): void => {
      resolve(null);
      if (waiters.delete(resolve) && waiters.size === 0) this.#waiters.delete(id);
    };
    return { last: promise, stop };
  }

  #notify(id: string, record: ResultRecord | null): void {
    for (const waiter of this.#waiters.get(id) ?? []) waiter(record);
  }

  /**
   * Loads the result of an input, which has one record for each agent that handled it. In order of preference, it uses:
   * 1. the record of the agent that offers the contract
   * 2. a failure
   * 3. the first value that is not null
   */
  async #loadResult(id: string, last: ResultRecord | null): Promise<Json> {
    const records =
      last?.isOnly === true
        ? [last]
        : (await readAll(this.#port, RESULT_TABLE, `${id}/`)).map(({ value }) => value as unknown as ResultRecord);
    const record =
      records.find(({ isOffered }) => isOffered) ??
      records.find(({ error }) => error !== undefined) ??
      records.find(({ value }) => value !== null) ??
      records[0];
    if (record === undefined)
      throw new SkeinError(
        'not-found',
        `there is no result for ${id}: it is not an input of this flow, or its result has expired (keepResultsMs) or been erased`,
      );
    if (record.error !== undefined) throw errorFrom(record.error);
    return loadPayload(this.#port.blobs, record.value ?? null, `the result of ${id}`);
  }

  #deliver(text: string): void {
    const onOutput = this.#onOutput;
    if (onOutput === undefined) return;
    const output = JSON.parse(text) as NumberedOutput;
    if (this.#outputs.isIdle && referencedBlob(output.message.data) === null) return onOutput(output);
    this.#outputs
      .add(async () => onOutput(await this.#loadOutput(output)))
      .catch((error: unknown) => process.emitWarning(`onOutput was not called: ${errorMessage(error)}`, 'SkeinWarning'));
  }

  async #loadOutput(output: NumberedOutput): Promise<NumberedOutput> {
    const { number, message } = output;
    if (referencedBlob(message.data) === null) return output;
    return { number, message: { ...message, data: await loadPayload(this.#port.blobs, message.data, `output ${number}`) } };
  }

  /** Waits until `isReached` returns true, checking again after each commit. */
  async #until(isReached: () => Promise<boolean>): Promise<void> {
    for (;;) {
      const committed = this.#committed();
      // oxlint-disable-next-line no-await-in-loop -- until it is reached
      if (await isReached()) return;
      // oxlint-disable-next-line no-await-in-loop -- until it is reached
      await committed;
    }
  }

  #committed(): Promise<void> {
    return (this.#nextCommit ??= Promise.withResolvers()).promise;
  }

  #ask(question: FlowQuestion): Promise<unknown> {
    return this.#port.ask(FLOW_ACTOR, question);
  }
}

/** Runs tasks one after the other. */
class SerialQueue {
  #last: Promise<unknown> = Promise.resolve();
  #open = 0;

  get isIdle(): boolean {
    return this.#open === 0;
  }

  add<T>(task: () => T | Promise<T>): Promise<T> {
    const done = this.#last.then(task);
    this.#open += 1;
    // Count the task as open for two more microtasks, so that its caller continues before a later caller can overtake it.
    this.#last = done.then(noop, noop).then(() => (this.#open -= 1));
    return done;
  }
}

export function requireInputContract(inputs: ReadonlyMap<string, Contract>, type: string): Contract {
  const contract = inputs.get(type);
  if (contract !== undefined) return contract;
  const known = [...inputs.keys()].filter((one) => !one.startsWith('skein.'));
  throw new InvalidDataError(`${type} is not an input of this flow, which accepts ${known.join(', ')}`);
}

/** The send options for a control message, which is deduplicated if it has an idempotency key. */
function controlOptions(key: string | undefined): typeof CONTROL & { readonly idempotencyKey?: string } {
  return key === undefined ? CONTROL : { ...CONTROL, idempotencyKey: key };
}

function noop(): void {}

function closingError(): ClosedError {
  return new ClosedError('the flow is closing and accepts no more inputs');
}

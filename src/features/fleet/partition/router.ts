/**
 * Presents the partitions of a clustered fleet as one flow, by routing each call to the node that
 * owns the partition.
 *
 * A message's *home partition* is the one at which it entered the fleet, and is encoded in the
 * message's id. A *transfer* is a message, signal or result that one partition forwards to another.
 * The fleet's outputs are all stored in `OUTPUT_PARTITION`.
 */
import { LETTERS_PAGE } from '../../../core/contracts/host.ts';
import { compareKeys } from '../../../core/ports/cold-records.ts';
import { randomUUID } from 'node:crypto';
import type { host } from '../../../core/contracts/index.ts';
import {
  canonicalJson,
  checkArgument,
  ClosedError,
  is,
  isId,
  type Json,
  MessageFailedError,
} from '../../../core/kernel/index.ts';
import type { AnswerTo } from '../../../core/kernel/queries.ts';
import { type Contract, isContract } from '../../../core/protocol/index.ts';
import { findRecipient, signalSender } from '../engine/client/chosen-ids.ts';
import {
  acceptInput,
  acceptRetryOptions,
  anId,
  requireInputContract,
  inputContracts,
} from '../engine/client/client.ts';
import {
  type FlowAgent,
  type FlowPlan,
  type Layout,
  namesUsers,
  OUTPUT_PARTITION,
  owningPartition,
  stateOwner,
} from '../engine/core/index.ts';
import type {
  Flow,
  FlowOutput,
  OnBehalf,
  Receipt,
  ResultOptions,
  RetryOptions,
  SendOptions,
} from '../engine/index.ts';
import { messageMethods, withMessageId } from '../engine/client/message-methods.ts';
import { aName } from '../engine/operations/operations.ts';
import { acceptPayload } from '../engine/storage/payloads.ts';
import { newId, resultWithin } from '../engine/client/real-time.ts';
import { aMessageId, deriveMessageId, refuseConflict } from '../engine/client/send-options.ts';
import { openSigner } from '../engine/approvals/signer.ts';
import { encodeValue } from '../engine/storage/values.ts';
import { askFlow } from '../engine/ask.ts';
import { unlessAborted } from '../client/abort.ts';
import type { OutputLog } from '../subscriptions.ts';
import { type ClusterAccess, clusterAccess } from './access.ts';
import type { PartitionLink } from './link.ts';
import { type PartitionRequest, partitionActors, type PartitionRequests } from './requests.ts';
import { ResultPoller } from './result-poller.ts';
import { type ClaimKeys, partitionOfInput, Sender } from './sender.ts';
import { mergeStatus } from './status.ts';
import type { AgentCalls } from '../mesh/gather/gather-agents.ts';
import { withRejection } from '../engine/client/input-rejection.ts';

const OUTPUTS_LIMIT = 100;

export type RoutedMethods = Omit<Flow, 'host' | 'tell' | 'said' | 'drain' | 'close' | 'forUser'>;

export interface RouterOptions {
  readonly link: PartitionLink;
  readonly layout: Layout;
  readonly plan: FlowPlan;
  /**
   * Records which partition each idempotency key was first sent to, so that duplicates go to the
   * same partition.
   */
  readonly claim: ClaimKeys;
  /** The state directory whose key signs approvals. */
  readonly home?: string;
  /** Once it is aborted, no more inputs are accepted. */
  readonly stopping: AbortSignal;
  /** Whether every node supports keys and ids per user. */
}

export class FleetRouter {
  readonly methods: RoutedMethods;
  readonly log: OutputLog;
  readonly access: ClusterAccess;
  /**
   * The calls that the fleet's own components use. Unlike `methods`, they do not validate inputs.
   */
  readonly calls: AgentCalls = {
    submit: (input) =>
      this.#sender.send(requireInputContract(this.#inputContracts, input.type), {
        ...input,
        isCall: true,
      }),
    result: (id, signal) => this.#result(id, signal),
    cancel: (id) => (isId(id) ? this.#cancel(id) : this.methods.cancel(id)),
    status: () => this.methods.status(),
    charge: (charge, key, partition = 0) =>
      this.#link.requestUntilAnswered(this.#link.all.includes(partition) ? partition : 0, {
        op: 'charge',
        charge,
        key,
      }),
  };
  readonly #link: PartitionLink;
  readonly #stopping: AbortSignal;
  readonly #inputContracts: ReadonlyMap<string, Contract>;
  readonly #sender: Sender;
  /** For the messages that must not wait behind inputs at a full queue. */
  readonly #prioritySender: Sender;
  readonly #layout: Layout;
  readonly #pollers: ResultPoller[] = [];
  /** By message id, so that the next signal does not overtake it. */
  readonly #lastSignalInFlight = new Map<string, Promise<boolean>>();

  constructor({ link, layout, plan, claim, stopping, home }: RouterOptions) {
    this.access = clusterAccess(link, layout, namesUsers(plan));
    this.#link = link;
    this.#stopping = stopping;
    this.#inputContracts = inputContracts(plan);
    this.#sender = new Sender(link, layout, plan.agents, claim);
    this.#prioritySender = new Sender(link, layout, plan.agents, claim);
    this.#layout = layout;
    this.log = this.#outputLog(plan.outputs.map(({ type }) => type));
    const methods: Record<keyof RoutedMethods, unknown> = {
      ...messageMethods(this.access, (file) => openSigner(file, home ?? null)),
      send: (contract: Contract, data: unknown, options?: string | SendOptions) =>
        this.#send(contract, data, options, false),
      call: async (contract: Contract, data: unknown, options?: string | SendOptions) => {
        const receipt = await this.#send(contract, data, options, true);
        return this.#result(receipt.id);
      },
      result: (id: string, options?: ResultOptions) =>
        resultWithin(
          {
            result: (given, signal) =>
              this.#withResolvedId('result', given, (resolvedId) =>
                this.#result(resolvedId, signal),
              ),
          },
          id,
          options,
        ),
      signal: (
        id: string,
        signal: Contract | string,
        data?: unknown,
        key?: string,
        by?: OnBehalf,
      ) => this.#signal(id, signal, data, key, by),
      cancel: (id: string, by?: OnBehalf) =>
        this.#withResolvedId('cancel', id, (resolvedId) => this.#cancel(resolvedId, by?.person)),
      settled: () => this.#settled(),
      status: async () => mergeStatus(await this.#askAllPartitions({ op: 'status' })),
      outputs: (after?: number, limit?: number) => this.#outputs(after, limit),
      approvals: async () => (await this.#askAllPartitions({ op: 'approvals' })).flat(),
      deadLetters: (after?: string) => this.#deadLetters(after),
      retry: (letter: string, options?: RetryOptions, key?: unknown) =>
        this.#retry(letter, options, typeof key === 'string' ? key : randomUUID()),
    };
    this.methods = methods as RoutedMethods;
  }

  /**
   * Queries an actor. If the question has a message `id`, it goes to that message's home partition,
   * and otherwise to the first partition.
   */
  async ask(actor: string, question: unknown): Promise<unknown> {
    const { id } = Object(question) as { readonly id?: unknown };
    const hasMessageId = anId(id, 'id') === null;
    return this.#link.request(hasMessageId ? await this.#homePartition(id as string) : 0, {
      op: 'ask',
      room: actor,
      question,
    });
  }

  /** Withdraws the inputs of a user that this node has yet to deliver. */
  withdraw(userHash: string): Promise<void> {
    return this.#sender.withdraw(userHash);
  }

  /** The committed state of an agent for an ordering key, or null if it has none. */
  readState(agent: Pick<FlowAgent, 'name' | 'order'>, key: string): Promise<Json> {
    const encodedKey = canonicalJson(key);
    return this.#link.request(owningPartition(this.#layout, agent, encodedKey)!, {
      op: 'state',
      owner: stateOwner(agent.name, encodedKey).owner,
    });
  }

  async #send(
    given: Contract,
    data: unknown,
    options: string | SendOptions | undefined,
    isCall: boolean,
  ): Promise<Receipt> {
    this.#link.closed.throwIfAborted();
    if (this.#stopping.aborted) {
      const error = new ClosedError('the node is stopping and accepts no more inputs');
      throw withRejection(error, 'closing');
    }
    const [, input] = acceptInput(this.#inputContracts, given, data, options, newId());
    const contract = requireInputContract(this.#inputContracts, input.type);
    const sender = contract.wrapsOutput === true ? this.#prioritySender : this.#sender;
    const receipt = await sender.send(contract, isCall ? { ...input, isCall } : input);
    return refuseConflict(input.type, receipt, options);
  }

  /**
   * Resolves `given`, which may be a sender-chosen id, to the message's internal id, and calls
   * `use` with that.
   */
  async #withResolvedId<T>(
    method: string,
    given: string,
    use: (id: string) => Promise<T>,
    signallingUser?: string,
  ): Promise<T> {
    checkArgument(method, 'id', given, aMessageId);
    const resolve = async (name: string): Promise<string | null> => {
      const id = await findRecipient(this.access, this.access, name, signallingUser);
      return id === name ? null : id;
    };
    return isId(given)
      ? withMessageId(given, resolve, use)
      : use((await resolve(given)) ?? deriveMessageId(given));
  }

  async #result(id: string, signal?: AbortSignal): Promise<unknown> {
    const poll = (partition: number): Promise<unknown> =>
      (this.#pollers[partition] ??= new ResultPoller(this.#link, partition)).result(id, signal);
    const home = await this.#homePartition(id);
    // A fleet that was migrated from SQLite has inputs in its first partition whose ids do not
    // encode a partition.
    const mayBeImported = home !== 0 && this.#layout.common.length === 1;
    return poll(home).catch(async (error: unknown) => {
      if (mayBeImported && isNotFound(error)) return poll(0);
      // If the message failed, its dead letter may since have been retried. The result is then in
      // the partition that handles the message. To find that partition, read the message's state at
      // each receiving agent (`parts`), and take the agent that returns the result (`isOffered`),
      // or the only one.
      const parts = error instanceof MessageFailedError ? await this.access.parts(id) : [];
      const part = parts.find(({ isOffered }) => isOffered || parts.length === 1);
      if (part === undefined || part.partition === home) throw error;
      return poll(part.partition!);
    });
  }

  async #signal(
    id: string,
    signal: Contract | string,
    data: unknown = true,
    key: string = randomUUID(),
    { person, user: givenUser, isUserFixed, encrypted }: OnBehalf = {},
  ): Promise<boolean> {
    const name = isContract(signal) ? signal.type : signal;
    checkArgument('signal', 'id', id, aMessageId);
    checkArgument('signal', 'signal', name, aName);
    checkArgument('signal', 'key', key, is.string);
    const what = `the signal ${name}`;
    const value = encodeValue(isContract(signal) ? acceptPayload(data, what, signal) : data, what);
    const user = givenUser ?? signalSender(signal, data, this.#inputContracts.values());
    const send = (): Promise<boolean> =>
      this.#withResolvedId(
        'signal',
        id,
        (resolvedId) =>
          this.#sendWhereUnfinished(resolvedId, {
            op: 'signal',
            id: resolvedId,
            name,
            data: value,
            key,
            person,
            user,
            isUserFixed,
            encrypted: isContract(signal) ? signal.encrypted : encrypted,
          }),
        user,
      );
    const sent = this.#lastSignalInFlight.get(id)?.then(send, send) ?? send();
    this.#lastSignalInFlight.set(id, sent);
    try {
      return await sent;
    } finally {
      if (this.#lastSignalInFlight.get(id) === sent) this.#lastSignalInFlight.delete(id);
    }
  }

  async #cancel(id: string, person?: string): Promise<boolean> {
    return this.#sendWhereUnfinished(id, { op: 'cancel', id, key: randomUUID(), person });
  }

  /**
   * Sends a signal or a cancellation to one partition after another, until it finds one where the
   * message is unfinished. The home partition is tried first, since it forwards the request to
   * wherever an input is handled. The others are tried because a retried dead letter, or a message
   * that a handler emitted, can be in any partition.
   */
  async #sendWhereUnfinished(
    id: string,
    request: PartitionRequest<'signal' | 'cancel'>,
  ): Promise<boolean> {
    const home = await this.#homePartition(id);
    // A partition writes a signal to its journal even if it rejects it. If the fleet spans regions,
    // first ask whether the partition would accept the signal, so that its data stays out of other
    // regions.
    const isCrossRegionSignal =
      request.op === 'signal' &&
      this.#link.all.some((partition) => this.#link.crossesRegions(0, partition));
    for (const partition of [home, ...this.#link.all.filter((other) => other !== home)]) {
      const ask = <Op extends keyof PartitionRequests>(asked: PartitionRequest<Op>) =>
        partition === home
          ? this.#link.requestUntilAnswered(partition, asked)
          : this.#link.request(partition, asked);
      if (
        isCrossRegionSignal &&
        !(await askFlow(partitionActors(ask), { ask: 'takes-signal', id }))
      ) {
        continue;
      }
      if (await ask(request)) return true;
    }
    return false;
  }

  /**
   * Waits until the fleet is idle. Each partition answers when it is idle, with the number of
   * transfers that it has received. If those numbers are equal in two rounds, there was a moment at
   * which no partition had work.
   */
  async #settled(): Promise<void> {
    for (let before = ''; ;) {
      const received = (
        await Promise.all(
          this.#link.all.map((partition) =>
            this.#link.requestUntilAnswered(partition, { op: 'settled' }),
          ),
        )
      ).join();
      if (received === before) return;
      before = received;
    }
  }

  async #deadLetters(after: string | undefined): Promise<host.DeadLetter[]> {
    checkArgument('deadLetters', 'after', after, is.optional(is.text));
    const letters = (await this.#askAllPartitions({ op: 'dead-letters', after })).flat();
    return letters.toSorted((a, b) => compareKeys(a.key, b.key)).slice(0, LETTERS_PAGE);
  }

  async #retry(letter: string, options: RetryOptions | undefined, key: string): Promise<void> {
    checkArgument('retry', 'letter', letter, is.text);
    const from = acceptRetryOptions(options);
    const request = {
      op: 'retry',
      letter,
      key,
      options: from === undefined ? undefined : options,
    } as const;
    // Ask every partition, since any of them may have the dead letter. One success is enough.
    const answers = await Promise.allSettled(
      this.#link.all.map((partition) => this.#link.request(partition, request)),
    );
    const errors = answers.flatMap((answer) =>
      answer.status === 'rejected' ? [answer.reason as unknown] : [],
    );
    if (errors.length < answers.length) return;
    throw errors.find((error) => !isNotFound(error)) ?? errors[0];
  }

  async #outputs(after = 0, limit: number = OUTPUTS_LIMIT): Promise<FlowOutput[]> {
    checkArgument('outputs', 'after', after, is.number(-Infinity));
    checkArgument('outputs', 'limit', limit, is.integer(1, 1_000));
    await this.#flushOutputs();
    const outputs: FlowOutput[] = [];
    while (outputs.length < limit) {
      const from = outputs.at(-1)?.number ?? Math.min(Math.max(0, after), Number.MAX_SAFE_INTEGER);
      const page = await this.#link.request(OUTPUT_PARTITION, {
        op: 'outputs',
        after: from,
        limit: limit - outputs.length,
      });
      if (page.length === 0) break;
      outputs.push(...page);
    }
    return outputs;
  }

  #outputLog(types: readonly string[]): OutputLog {
    const link = this.#link;
    return {
      types,
      start: async (name, from) => {
        if (from === 'latest') await this.#flushOutputs();
        return link.requestUntilAnswered(OUTPUT_PARTITION, {
          op: 'start',
          name,
          ...(from === undefined ? {} : { from }),
        });
      },
      read: async (after, wait, signal) => {
        if (!wait) await this.#flushOutputs();
        const page = link.requestUntilAnswered(OUTPUT_PARTITION, { op: 'read', after, wait });
        return unlessAborted(page, signal).catch((error: unknown) =>
          signal?.aborted === true ? [] : Promise.reject(error),
        );
      },
      acknowledge: (name, number) =>
        link.requestUntilAnswered(OUTPUT_PARTITION, { op: 'acknowledge', name, number }),
      unsubscribe: (name) =>
        link.requestUntilAnswered(OUTPUT_PARTITION, { op: 'unsubscribe', name }),
    };
  }

  /** Waits until the output log has the outputs of every handler that completed before the call. */
  async #flushOutputs(): Promise<void> {
    await this.#askAllPartitions({ op: 'flush-outputs' });
  }

  #askAllPartitions<Op extends keyof PartitionRequests>(
    request: PartitionRequest<Op>,
  ): Promise<AnswerTo<PartitionRequests, Op>[]> {
    return Promise.all(this.#link.all.map((partition) => this.#link.request(partition, request)));
  }

  async #homePartition(id: string): Promise<number> {
    const partition = partitionOfInput(id);
    return (await this.#link.has(partition)) ? partition : 0;
  }
}

function isNotFound(error: unknown): boolean {
  return error instanceof MessageFailedError && error.reason === 'not-found';
}

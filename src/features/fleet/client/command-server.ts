/**
 * Answers the requests of `connectFleet` and the CLI on a fleet's command socket. A client repeats
 * a request until it gets a final answer, and the request's `token` identifies the repeats, so that
 * they take effect only once.
 */
import {
  CancelledError,
  InvalidOptionError,
  type Json,
  SkeinError,
} from '../../../core/kernel/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import type { ControlAnswer, ControlRequest } from '../../../runtime/embedded/index.ts';
import type { Memory } from '../../memory/index.ts';
import { findRecipient, signalSender } from '../engine/client/chosen-ids.ts';
import { ANSWER_PREFIX } from '../engine/core/index.ts';
import type { Flow, OnBehalf, Receipt, RetryOptions, SendOptions } from '../engine/index.ts';
import type { MessageAccess } from '../engine/client/message-access.ts';
import { pickDeliveryOptions } from '../engine/client/send-options.ts';
import { decodeValue } from '../engine/storage/values.ts';
import { askFlow } from '../engine/ask.ts';
import { bidForCall, type Callee, refuseCall } from '../calls/serve-calls.ts';
import { listContracts } from '../catalog/contract-list.ts';
import { REQUEST_ENDED, unlessAborted } from './abort.ts';
import { flagHandlers } from '../flags/control.ts';
import { findShardSupport } from '../compose.ts';
import type { FlagStore } from '../flags/store.ts';
import type { MeshService } from '../mesh/service.ts';
import { scheduleHandlers, type ScheduleStore } from '../schedules/requests.ts';
import { AccessServer } from './remote-access.ts';
import { endedResults, resolveMessageId } from './results.ts';
import { socketRequest } from './socket-request.ts';
import type { LoggedOutput, OutputLog } from '../subscriptions.ts';
import type { FleetDefinition, SendWithChosenId } from '../types.ts';
import { Jobs } from '../users/jobs.ts';
import { type ServedTokens, type UserService, withSignalContract } from '../users/methods.ts';
import {
  encodeError,
  type FleetAnswer,
  type FleetRequest,
  type FleetRequests,
  type FleetSummary,
  type SendRequest,
} from './wire.ts';
import { type AsyncHandlers, dispatchRequest } from '../../../platform/ask.ts';
import { withRejection } from '../engine/client/input-rejection.ts';

// A request that takes longer than this is answered with `pending`, well before the client times
// out, and the client repeats it.
const ANSWER_MS = 2_000;
const WITHDRAWN_KEPT_MS = 600_000;
const ANSWER_KEPT_MS = 10_000;
const PAGE_CHARS = 1_000_000; // the size limit of a page of outputs; a page always has at least one

/**
 * The fleet's methods that clients can call.
 * - `access` reads the status and streams of messages.
 * - `sendAfterBacklog` sends a message after those that were queued while the fleet was down.
 * - `by` names the person on whose behalf a request is made.
 */
interface ServedFlow
  extends
    Pick<Flow, 'host' | 'status' | 'approvals' | 'send' | 'result' | 'deadLetters'>,
    UserService {
  signal(id: string, name: string, data: unknown, key: string, by: OnBehalf): Promise<boolean>;
  cancel(id: string, by: OnBehalf): Promise<boolean>;
  retry(letter: string, options: RetryOptions, key: string): Promise<void>;
  memory(): Promise<Memory>;
  readonly access: MessageAccess;
  readonly sendAfterBacklog: SendWithChosenId;
  readonly answerToken: ServedTokens;
  readonly schedules: ScheduleStore;
}

type OtherRequests = Omit<FleetRequests, 'send' | 'result'>;
type OtherRequest = FleetRequest & { readonly op: keyof OtherRequests };

export class CommandServer {
  readonly #definition: FleetDefinition;
  readonly #callee: Callee;
  readonly #directory: string;
  readonly #flow: Promise<ServedFlow>;
  readonly #messages: Promise<AccessServer>;
  readonly #outputLog: OutputLog;
  readonly #mesh: MeshService;
  readonly #flags: FlagStore;
  /**
   * Long operations, such as erasing a user, which continue between the repeats of their request.
   */
  readonly #jobs = new Jobs();
  /** Requests that are too frequent for their answers to be kept as long. */
  readonly #briefJobs = new Jobs(ANSWER_KEPT_MS);
  readonly #node: Pick<FleetSummary, 'node'>;
  /**
   * Sends that are waiting for room in a queue, by token. A repeated request joins the first
   * instead of queueing behind it.
   */
  readonly #sending = new Map<string, Promise<Receipt>>();

  constructor(
    callee: Callee,
    directory: string,
    flow: Promise<ServedFlow>,
    log: OutputLog,
    mesh: MeshService,
    flags: FlagStore,
    node?: string,
  ) {
    this.#flags = flags;
    this.#mesh = mesh;
    this.#node = node === undefined ? {} : { node };
    this.#callee = callee;
    this.#definition = callee.definition;
    this.#directory = directory;
    this.#flow = flow;
    this.#messages = flow.then(({ access }) => new AccessServer(access));
    this.#outputLog = log;
  }

  answer(request: ControlRequest): Promise<ControlAnswer> {
    return new Promise((resolve) => {
      // Created on demand, because few requests need it and it is costly.
      let waiting: AbortController | undefined;
      let hasTimedOut = false;
      const untilTimeout = (): AbortSignal =>
        hasTimedOut ? AbortSignal.abort(REQUEST_ENDED) : (waiting ??= new AbortController()).signal;
      const timer = setTimeout(() => {
        hasTimedOut = true;
        reply({ pending: true });
        waiting?.abort(REQUEST_ENDED);
      }, ANSWER_MS);
      const reply = (answer: FleetAnswer): void => {
        clearTimeout(timer);
        resolve({ ok: true, ...answer });
      };

      this.#perform(request, untilTimeout).then(
        (value) => reply({ value: value ?? null }),
        (error: unknown) => reply({ error: encodeError(error) }),
      );
    });
  }

  async #perform(received: ControlRequest, untilTimeout: () => AbortSignal): Promise<unknown> {
    const request = (await socketRequest(this.#directory, received)) as FleetRequest;
    const flow = await this.#flow;
    // Every message over HTTP makes these two requests, so they do not pay for building the table
    // of all others.
    if (request.op === 'send') return await this.#send(flow, request);
    if (request.op === 'result') return await flow.result(request.id, { signal: untilTimeout() });
    return await this.#performOther(flow, request, untilTimeout);
  }

  #performOther(
    flow: ServedFlow,
    request: OtherRequest,
    untilTimeout: () => AbortSignal,
  ): Promise<unknown> {
    const log = this.#outputLog;
    const handlers: AsyncHandlers<OtherRequests> = {
      describe: () => this.#summary(),
      message: async (asked) => (await this.#messages).answer(asked),
      contracts: () => listContracts(this.#definition),
      results: ({ ids, wait }) => endedResults(flow, ids, wait),
      status: () => flow.status(),
      approvals: async () =>
        (await flow.approvals()).map(({ id, reason, correlation }) => ({
          id,
          reason,
          correlation,
        })),
      bid: (asked) => bidForCall(this.#callee, asked),
      answer: async (asked) =>
        (await import('../mesh/gather/person-answers.ts')).deliverAnswer(
          this.#definition.agents,
          flow.access,
          asked,
        ),
      signal: (asked) => {
        if (asked.name.startsWith(ANSWER_PREFIX)) {
          throw new SkeinError(
            'denied',
            "a person's answer cannot be sent as a signal: answer in the console's inbox",
          );
        }
        const data = asked.isEncoded === true ? decodeValue(asked.data as Json) : asked.data;
        return withSignalContract(
          flow,
          asked.name,
          asked.userField,
          flow.signal(asked.id, asked.name, data, asked.token, asked),
        );
      },
      signals: async (asked) =>
        askFlow(flow.host, { ask: 'signals', id: await this.#recipient(flow, asked) }),
      cancel: (asked) => flow.cancel(asked.id, asked),
      'forget-user': ({ task, user, person, common, ...job }) =>
        this.#jobs.answer(job, () =>
          task === undefined
            ? flow.forgetUser(user, { person, common: common === true })
            : flow.performUserTask(task),
        ),
      'export-user': (asked) => this.#jobs.answer(asked, () => flow.exportUser(asked.user)),
      'dead-letters': (asked) => this.#briefJobs.answer(asked, () => flow.deadLetters(asked.after)),
      retry: ({ letter, options, token }) => flow.retry(letter, options, token),
      memory: (asked) =>
        this.#briefJobs.answer(asked, async () =>
          (await import('./remote-memory.ts')).answerMemoryCall(
            await flow.memory(),
            asked.method,
            asked.args,
          ),
        ),
      'create-token': ({ options }) => flow.answerToken({ op: 'create-token', options }),
      'create-member-token': ({ options }) =>
        flow.answerToken({ op: 'create-member-token', options }),
      'check-token': ({ token }) => flow.answerToken({ op: 'check-token', token }),
      'user-memories': (asked) => flow.answerToken({ ...asked, op: 'user-memories' }),
      start: ({ name, from }) => log.start(name, from),
      read: async ({ after, wait }) => limitPageSize(await log.read(after, wait)),
      acknowledge: ({ name, number }) => log.acknowledge(name, number),
      unsubscribe: ({ name }) => log.unsubscribe(name),
      mesh: (asked) => this.#mesh.answer(asked),
      'mesh-2': (asked) => this.#mesh.answer(asked),
      gather: (asked) => this.#mesh.answer(asked),
      assignment: ({ key }) => this.#mesh.assignment(key),
      translation: (asked) => this.#mesh.translation(asked),
      delegate: (asked) => unlessAborted(this.#mesh.answer(asked), untilTimeout()),
      'mesh-routing': (asked) => this.#mesh.answer(asked),
      'stage-delegate': (asked) => unlessAborted(this.#mesh.answer(asked), untilTimeout()),
      'user-delegate': (asked) => unlessAborted(this.#mesh.answer(asked), untilTimeout()),
      ...flagHandlers(this.#definition.flags, this.#flags),
      ...scheduleHandlers(this.#definition, flow.schedules, untilTimeout),
    };
    return dispatchRequest<OtherRequests, keyof OtherRequests>(
      request.op,
      request,
      handlers,
      () => {
        throw new SkeinError(
          'unsupported',
          'the fleet runs a version of Skein that does not support this request',
        );
      },
    );
  }

  #summary(): FleetSummary {
    const { name, agents, inputs, offers, outputs } = this.#definition;
    const accepts = [...new Set([...inputs, ...offers].map(({ type }) => type))];
    const actions = [
      ...new Set(agents.flatMap(({ plan }) => plan.actions ?? []).map(({ type }) => type)),
    ];
    return {
      name,
      pid: process.pid,
      ...this.#node,
      accepts,
      actions,
      outputs: outputs.map(({ type }) => type),
    };
  }

  async #recipient(
    { access }: ServedFlow,
    { id, sent }: Parameters<FleetRequests['signals']>[0],
  ): Promise<string> {
    const sender =
      sent &&
      signalSender(sent.name, sent.data, [...this.#definition.inputs, ...this.#definition.offers]);
    const byName = access.byName?.bind(access);
    if (sender === undefined || byName === undefined) return resolveMessageId(access, id);
    return (await findRecipient(access, { byName }, id, sender)) ?? resolveMessageId(access, id);
  }

  #send(
    flow: ServedFlow,
    { op: _op, token, afterBacklog, ...message }: SendRequest,
  ): Promise<Receipt> {
    const send = (): Promise<Receipt> =>
      afterBacklog === true ? flow.sendAfterBacklog(message) : this.#sendNow(flow, message, token);
    const known = this.#sending.get(token);
    if (known !== undefined) return known;
    if (message.caller !== undefined) refuseCall(this.#callee, message.type, message.data);
    const sending = send();
    const forget = (): void => void this.#sending.delete(token);
    // An erasure may withdraw the send between two repeats of the request. The next repeat must not
    // send it anew.
    void sending.then(forget, (error: unknown) =>
      error instanceof CancelledError
        ? void setTimeout(forget, WITHDRAWN_KEPT_MS).unref()
        : forget(),
    );
    this.#sending.set(token, sending);
    return sending;
  }

  #sendNow(
    flow: ServedFlow,
    request: Omit<SendRequest, 'op' | 'token'>,
    token: string,
  ): Promise<Receipt> {
    // The default `traceparent` is empty, so that the message does not join this process's active
    // trace, which is not the client's.
    const {
      type,
      data,
      key,
      id,
      person,
      user,
      isUserFixed,
      caller,
      cause,
      traceparent = '',
      tracestate,
    } = request;
    const { name, inputs, offers, agents } = this.#definition;
    const hasType = (contract: Contract): boolean => contract.type === type;
    const findCommand = (): Contract | undefined =>
      isUserFixed === true
        ? undefined
        : findShardSupport(agents)
            .flatMap((shard) => shard.commands)
            .find(hasType);
    const contract = inputs.find(hasType) ?? offers.find(hasType) ?? findCommand();
    if (contract === undefined) {
      const error = new InvalidOptionError(
        `${type} is not an input of the fleet ${name}, which accepts ${this.#summary().accepts.join(', ')}`,
      );
      throw withRejection(error, 'contract');
    }
    // Choose the idempotency key, so that a repeated request does not send the message twice:
    // - An explicit `key` is used as it is.
    // - A message with an `id`, or with a value in its contract's idempotency field, is
    //   deduplicated by that and gets no key.
    // - Any other message gets the client's `defaultKey`, or else the request's token.
    const hasOwnKey =
      contract.idempotencyField !== null &&
      Object.hasOwn(Object(data) as object, contract.idempotencyField);
    const options: SendOptions = {
      id,
      key: key ?? (hasOwnKey || id !== undefined ? undefined : (request.defaultKey ?? token)),
      traceparent,
      tracestate,
      person,
      caller,
      cause,
      isUserFixed,
      // The receipt reports a conflict, and the client decides whether that is an error.
      onConflict: 'first',
      ...pickDeliveryOptions(request),
      ...(user !== undefined && { user }),
    };
    return flow.send(contract, data, options);
  }
}

function limitPageSize(page: readonly LoggedOutput[]): readonly LoggedOutput[] {
  let chars = 0;
  const overflowIndex = page.findIndex(
    (output) => (chars += JSON.stringify(output).length) > PAGE_CHARS,
  );
  return overflowIndex === -1 ? page : page.slice(0, Math.max(1, overflowIndex));
}

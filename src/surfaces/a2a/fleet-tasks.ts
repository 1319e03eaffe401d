/**
 * Serves a fleet over the Agent2Agent (A2A) protocol: each A2A task is one message of the fleet.
 * The fleet stores the messages, so any server for that fleet knows every task.
 */
import type { IncomingHttpHeaders } from 'node:http';
import type {
  AgentCard,
  AgentSkill,
  Message,
  SendMessageRequest,
  StreamResponse,
  Task,
} from '@a2a-js/sdk';
import type { A2ARequestHandler, ServerCallContext, User } from '@a2a-js/sdk/server';
import type { MessageClient, MessageState } from '../../features/fleet/index.ts';
import { sha256Hex, SkeinError } from '../../core/kernel/index.ts';

type Sdk = typeof import('@a2a-js/sdk') & typeof import('@a2a-js/sdk/errors');

/**
 * The request's headers and abort signal. They are attached to the A2A SDK's `User` object, because
 * that is the only part of a request that the SDK passes to its handler.
 */
export interface Caller extends User {
  readonly headers: IncomingHttpHeaders;
  /** Aborted when the client disconnects. */
  readonly signal: AbortSignal;
}

const STATES: Readonly<Record<MessageState['state'], string>> = {
  pending: 'TASK_STATE_WORKING',
  held: 'TASK_STATE_AUTH_REQUIRED',
  completed: 'TASK_STATE_COMPLETED',
  denied: 'TASK_STATE_REJECTED',
  failed: 'TASK_STATE_FAILED',
  cancelled: 'TASK_STATE_CANCELED',
};
const JSON_TYPE = 'application/json';

/**
 * Describes each contract of the fleet as a skill for the agent card, the document in which an A2A
 * server advertises itself.
 */
export function fleetSkills({ contracts }: MessageClient): AgentSkill[] {
  return Array.from(contracts, ([id, { type, schema, resultSchema }]) => ({
    id,
    name: type,
    description:
      `Set metadata.skill to "${id}" and send one data part with this JSON Schema: ${JSON.stringify(schema)}` +
      (resultSchema === null
        ? ''
        : `\nThe result has this JSON Schema: ${JSON.stringify(resultSchema)}`),
    tags: [id],
    examples: [],
    inputModes: [JSON_TYPE],
    outputModes: [JSON_TYPE],
    securityRequirements: [],
  }));
}

export function fleetHandler(sdk: Sdk, client: MessageClient, card: AgentCard): A2ARequestHandler {
  const requestSignal = ({ user }: ServerCallContext): AbortSignal => (user as Caller).signal;
  const isOpen = ({ state }: MessageState): boolean => state === 'pending' || state === 'held';
  const throwAsA2aError = (error: unknown): never => {
    if (!(error instanceof SkeinError)) throw new sdk.A2AError('internal error');
    if (error.code === 'not-found') throw new sdk.TaskNotFoundError(error.message);
    throw new (
      /^(?:invalid-|payload-too-large)/.test(error.code) ? sdk.RequestMalformedError : sdk.A2AError
    )(error.message);
  };
  // Extracts the fleet's message id from a task id. A task id is the message id (32 hexadecimal
  // digits), optionally followed by a dot and the A2A context id in base64url. The context id thus
  // needs no storage.
  const messageIdFromTask = (task: string): string => {
    if (/^[0-9a-f]{32}(?:\.[\w-]+)?$/.test(task)) return task.slice(0, 32);
    throw new sdk.TaskNotFoundError('the fleet has no task with this id');
  };

  /**
   * Sends the message to the fleet. Returns the task id: the message's id, followed by the client's
   * context id if there is one.
   */
  async function send(
    { message, metadata }: SendMessageRequest,
    { user }: ServerCallContext,
  ): Promise<string> {
    if (!message?.messageId) throw new sdk.RequestMalformedError('message.messageId is required');
    if (message.taskId) {
      throw new sdk.UnsupportedOperationError(
        'a client cannot change or approve a task: cancel it, or send a new one',
      );
    }
    const [type, data] = parseContent(message, message.metadata?.['skill'] ?? metadata?.['skill']);
    // `token` is the idempotency key, so a client that repeats its `messageId` gets the same task.
    // `trace` passes on the client's tracing headers.
    const options = {
      token: sha256Hex(`a2a ${JSON.stringify(message.messageId)}`),
      trace: (user as Caller).headers,
    };
    const id = await client.send(type, data, options).catch(throwAsA2aError);
    return message.contextId ? `${id}.${Buffer.from(message.contextId).toString('base64url')}` : id;
  }

  // Returns the contract type that `skill` names, and the message's data. `skill` may be omitted if
  // there is only one contract.
  function parseContent(
    { parts }: Message,
    skill: unknown,
  ): readonly [type: string, data: unknown] {
    const all = [...client.contracts];
    const matchingContracts =
      skill === undefined ? all : all.filter(([id, { type }]) => skill === id || skill === type);
    if (matchingContracts.length !== 1) {
      throw new sdk.RequestMalformedError(
        `set metadata.skill to one of: ${all.map(([id]) => id).join(', ')}`,
      );
    }
    const { type, schema } = matchingContracts[0]![1];
    const content = parts.length === 1 ? parts[0]!.content : undefined;
    const isText =
      content?.$case === 'text' && (schema as { readonly type?: unknown }).type === 'string';
    if (content?.$case === 'data' || isText) return [type, content.value];
    throw new sdk.ContentTypeNotSupportedError(
      `${type} takes exactly one part, which must be a data part`,
    );
  }

  function toTask(id: string, current: MessageState): Task {
    const contextId = id.length > 32 ? Buffer.from(id.slice(33), 'base64url').toString() : id;
    const waits =
      current.state === 'held'
        ? current.approvals.map((one) => `waiting for a person to decide ${one.id}: ${one.reason}`)
        : [];
    const text = 'error' in current ? current.error : waits.join('\n');
    const message = {
      messageId: sha256Hex(JSON.stringify([id, text])),
      role: 'ROLE_AGENT',
      taskId: id,
      contextId,
      parts: [{ text }],
    };
    const hasResult = current.state === 'completed' && current.result !== null;
    return sdk.Task.fromJSON({
      id,
      contextId,
      status: { state: STATES[current.state], ...(text === '' ? {} : { message }) },
      artifacts: hasResult
        ? [
            {
              artifactId: 'result',
              name: 'result',
              parts: [{ data: current.result, mediaType: JSON_TYPE }],
            },
          ]
        : [],
      metadata: current.state === 'held' ? { approvals: current.approvals } : undefined,
    });
  }

  /** Streams the task and then its changes. `shown` is the state that is sent first. */
  async function* stream(
    id: string,
    shown: MessageState,
    signal: AbortSignal,
  ): AsyncGenerator<StreamResponse, void> {
    yield { payload: { $case: 'task', value: toTask(id, shown) } };
    let last = JSON.stringify(shown);
    try {
      for await (const current of client.watch(shown.id, signal)) {
        if (JSON.stringify(current) === last) continue;
        last = JSON.stringify(current);
        const { contextId, status, artifacts, metadata } = toTask(id, current);
        const about = { taskId: id, contextId, metadata };
        for (const artifact of artifacts) {
          yield {
            payload: {
              $case: 'artifactUpdate',
              value: { ...about, artifact, append: false, lastChunk: true },
            },
          };
        }
        yield { payload: { $case: 'statusUpdate', value: { ...about, status } } };
      }
    } catch (error) {
      if (!signal.aborted) throwAsA2aError(error);
    }
  }

  const noPush = (): Promise<never> => Promise.reject(new sdk.PushNotificationNotSupportedError());
  return {
    getAgentCard: async () => card,
    async sendMessage(request, context) {
      const id = await send(request, context);
      let last: MessageState = { id: messageIdFromTask(id), state: 'pending' };
      const waitMs = request.configuration?.returnImmediately === true ? 0 : Infinity;
      try {
        // Waits until the message has ended or is held for approval.
        for await (last of client.watch(last.id, requestSignal(context), waitMs)) {
          if (last.state === 'held') break;
        }
      } catch (error) {
        // Only `not-found` is reported. After any other error the message is still stored, so the
        // task is returned, because the client needs its id.
        if (error instanceof SkeinError && error.code === 'not-found') throwAsA2aError(error);
      }
      return toTask(id, last);
    },
    async *sendMessageStream(request, context) {
      const id = await send(request, context);
      yield* stream(id, { id: messageIdFromTask(id), state: 'pending' }, requestSignal(context));
    },
    async *resubscribe({ id }, context) {
      const current = await client
        .state(messageIdFromTask(id), requestSignal(context))
        .catch(throwAsA2aError);
      if (!isOpen(current)) {
        throw new sdk.UnsupportedOperationError('the task has ended: get it instead');
      }
      yield* stream(id, current, requestSignal(context));
    },
    getTask: async ({ id }, context) =>
      toTask(
        id,
        await client.state(messageIdFromTask(id), requestSignal(context)).catch(throwAsA2aError),
      ),
    async cancelTask({ id }, context) {
      const before = await client
        .state(messageIdFromTask(id), requestSignal(context))
        .catch(throwAsA2aError);
      const after = isOpen(before)
        ? await client.cancel(before.id, requestSignal(context)).catch(throwAsA2aError)
        : before;
      if (isOpen(after) || after.state === 'cancelled') return toTask(id, after);
      throw new sdk.TaskNotCancelableError('the task has ended');
    },
    listTasks: () =>
      Promise.reject(
        new sdk.UnsupportedOperationError(
          "the tasks of a fleet are not listed: keep each task's id",
        ),
      ),
    getAuthenticatedExtendedAgentCard: () =>
      Promise.reject(new sdk.UnsupportedOperationError('there is no extended card')),
    createTaskPushNotificationConfig: noPush,
    getTaskPushNotificationConfig: noPush,
    listTaskPushNotificationConfigs: noPush,
    deleteTaskPushNotificationConfig: noPush,
  };
}

/**
 * The MCP tools for a running fleet: a `send_NAME` tool for each contract that the fleet accepts,
 * and the tools `get_result` and `cancel_message` for a message that was sent earlier.
 */
import type { CallToolResult, McpServer, ServerContext } from '@modelcontextprotocol/server';
import type { MessageClient, MessageState } from '../../features/fleet/index.ts';
import { errorMessage, sha256Hex, SkeinError } from '../../core/kernel/index.ts';

type Sdk = typeof import('@modelcontextprotocol/server');

const WAIT_S = 50; // many clients time out after a minute
const NAME_CHARS_MAX = 64;
const ID = {
  type: 'string',
  pattern: '^[0-9a-f]{32}$',
  description: 'The id that a send tool returned',
};
const WAIT = {
  type: 'number',
  minimum: 0,
  maximum: 3600,
  description: `Seconds to wait for the result (default: ${WAIT_S})`,
};
const KEY = {
  type: 'string',
  minLength: 1,
  description: 'A repeat with the same key returns the first message, and sends nothing',
};
/** The advice that a result gives to the calling model while its message is unfinished. */
const NEXT_STEP_ADVICE: Partial<Record<MessageState['state'], string>> = {
  pending:
    'It is queued, running, or paused by a halt or a budget. Do not send it again: call get_result.',
  held: 'A person must approve it. Tell the user, and do not approve it yourself or send it again. Call get_result later.',
};

interface Input {
  readonly id: string;
  readonly data: unknown;
  readonly idempotency_key?: string;
  readonly wait_s?: number;
}

export function registerFleetTools(mcp: McpServer, sdk: Sdk, client: MessageClient): void {
  /**
   * Builds a tool schema that shows clients the contract's schema but does not enforce it, because
   * the fleet validates the data itself.
   *
   * `make(inner)` returns the tool's whole schema, with `inner` in the place of the contract's
   * data. Clients are shown `make(contract)`. The SDK validates against `make({})`, which accepts
   * any data. `~standard` is the Standard Schema interface that the SDK expects.
   */
  const toolSchema = (make: (inner: unknown) => object, contract: unknown = {}) => {
    const shown = (): Record<string, unknown> => ({ ...make(contract) });
    return {
      '~standard': {
        ...sdk.fromJsonSchema(make({}))['~standard'],
        jsonSchema: { input: shown, output: shown },
      },
    };
  };
  // Waits up to `seconds` for a message to end, and returns its latest state. With `endsAtHold`, it
  // also returns as soon as the message is held for approval.
  const awaitState = async (
    id: string,
    seconds: number,
    signal: AbortSignal,
    endsAtHold: boolean,
  ): Promise<MessageState> => {
    let last: MessageState = { id, state: 'pending' };
    for await (last of client.watch(id, signal, seconds * 1000)) {
      if (endsAtHold && last.state === 'held') break;
    }
    return last;
  };
  const send = async (
    type: string,
    input: Input,
    { mcpReq: { signal, _meta: trace } }: ServerContext,
  ): Promise<MessageState> => {
    const { data, idempotency_key: key, wait_s: seconds = WAIT_S } = input;
    const id = await client.send(type, data, { key, trace });
    return awaitState(id, seconds, signal, true).catch(async (error: unknown) => {
      if (error instanceof SkeinError && error.code === 'not-found') throw error;
      // If the client cancels its call, it never learns the message's id. Without an idempotency
      // key it could not find the message again, so cancel the message too. An abort whose reason
      // is an `SdkError` does not count as a cancellation.
      const isCancelled = signal.aborted && !(signal.reason instanceof sdk.SdkError);
      if (isCancelled && key === undefined) {
        return client.cancel(id, AbortSignal.timeout(WAIT_S * 1000));
      }
      // The message is stored, so an error must not make the client send it again.
      return { id, state: 'pending' };
    });
  };
  for (const [name, { type, schema, resultSchema, roles }] of client.contracts) {
    const contractDescription = (schema as { readonly description?: string }).description ?? '';
    // The schema of the result. A contract with the role `offer` is one that an agent answers, so
    // it always has a result. For any other contract, the result may be null.
    const result =
      resultSchema === null
        ? {}
        : roles.includes('offer')
          ? resultSchema
          : { anyOf: [rebaseSchema(resultSchema, '/anyOf/0'), { type: 'null' }] };
    const inputSchemaFor = (data: unknown): object =>
      closedObject(
        { data: rebaseSchema(data, '/properties/data'), idempotency_key: KEY, wait_s: WAIT },
        'data',
      );
    mcp.registerTool(
      toolName(`send_${name}`),
      {
        description:
          `Sends ${type} to the agents of the fleet ${client.fleet}, and returns its result or state. ${contractDescription}`.trim(),
        inputSchema: toolSchema(inputSchemaFor, schema),
        outputSchema: toolSchema(stateSchema, result),
      },
      (input, context) => toToolResult(send(type, input as Input, context)),
    );
  }
  mcp.registerTool(
    'get_result',
    {
      description: 'Returns the result or state of a message that was sent to the fleet earlier.',
      inputSchema: toolSchema(() => closedObject({ id: ID, wait_s: WAIT }, 'id')),
      outputSchema: toolSchema(stateSchema),
      annotations: { readOnlyHint: true },
    },
    (input, { mcpReq }) =>
      toToolResult(
        awaitState((input as Input).id, (input as Input).wait_s ?? WAIT_S, mcpReq.signal, false),
      ),
  );
  mcp.registerTool(
    'cancel_message',
    {
      description:
        'Cancels a message and the work that it has caused, and returns its state. What was done already stays done.',
      inputSchema: toolSchema(() => closedObject({ id: ID }, 'id')),
      outputSchema: toolSchema(stateSchema),
      annotations: { idempotentHint: true },
    },
    (input, { mcpReq }) => toToolResult(client.cancel((input as Input).id, mcpReq.signal)),
  );
}

/** Converts a message's state, or the error in getting it, to a tool result. */
async function toToolResult(pending: Promise<MessageState>): Promise<CallToolResult> {
  try {
    const state = await pending;
    const structuredContent = {
      ...state,
      ...(state.state in NEXT_STEP_ADVICE ? { next: NEXT_STEP_ADVICE[state.state] } : {}),
    };
    return {
      content: [{ type: 'text', text: JSON.stringify(structuredContent) }],
      structuredContent,
      isError: 'error' in state,
    };
  } catch (error) {
    return { content: [{ type: 'text', text: errorMessage(error) }], isError: true };
  }
}

function closedObject(properties: object, required: string): object {
  return { type: 'object', properties, required: [required], additionalProperties: false };
}

function stateSchema(result: unknown): object {
  const text = { type: 'string' };
  const state = {
    ...text,
    enum: ['pending', 'held', 'completed', 'denied', 'failed', 'cancelled'],
  };
  const approvals = {
    type: 'array',
    items: { type: 'object', properties: { id: text, reason: text } },
  };
  const properties = {
    id: text,
    state,
    result: rebaseSchema(result, '/properties/result'),
    error: text,
    approvals,
    next: text,
  };
  return { type: 'object', properties, required: ['id', 'state'] };
}

/** Rewrites the `$ref`s of a schema for embedding at `pointer` inside another schema. */
function rebaseSchema(schema: unknown, pointer: string): unknown {
  return JSON.parse(JSON.stringify(schema), (key, value: unknown) => {
    if (typeof value !== 'string') return value;
    if (key === '$schema') return undefined;
    return key === '$ref' && /^#(?:\/|$)/.test(value) ? `#${pointer}${value.slice(1)}` : value;
  });
}

/** Shortens a long name with a hash, because model APIs reject tool names of over 64 characters. */
function toolName(name: string): string {
  return name.length <= NAME_CHARS_MAX
    ? name
    : `${name.slice(0, NAME_CHARS_MAX - 9)}_${sha256Hex(name).slice(0, 8)}`;
}

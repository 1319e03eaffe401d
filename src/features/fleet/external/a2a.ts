/**
 * A handler that delegates messages to a remote agent over the Agent2Agent (A2A) protocol, with the
 * client of the official SDK.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Message, Part, Task } from '@a2a-js/sdk';
import type { Client } from '@a2a-js/sdk/client';
import { findInexactNumber, parseExactJson } from '../../../core/kernel/exact-json.ts';
import {
  checkOptions,
  getField,
  is,
  isPlainObject,
  errorMessage,
  sha256Hex,
} from '../../../core/kernel/index.ts';
import { NonRetryableError } from '../engine/definition/agent.ts';
import type { AgentContext } from '../engine/index.ts';
import {
  applyAnswer,
  excerpt,
  external,
  type ExternalHandler,
  attemptMetadata,
  declaredOutputs,
  expectedResultSchema,
  expectsAnswer,
} from './answer.ts';
import {
  ENDPOINT_RULES,
  type EndpointOptions,
  responseError,
  buildRequestHeaders,
  describeUrl,
  request,
  parseEndpointUrl,
} from './endpoint.ts';
import { agentServices } from '../engine/execution/context-services.ts';

const POLL_MS = { first: 50, max: 2000 } as const;
const CANCEL_MS = 2000;
/** Matches the names of the SDK's errors that a retry cannot fix. */
const FINAL_ERRORS =
  /^(RequestMalformed|ContentTypeNotSupported|UnsupportedOperation|VersionNotSupported|ExtensionSupportRequired)/;

/** The options of `a2a`. */
export interface A2aOptions<T = unknown> extends EndpointOptions {
  /**
   * Turns the data into a prompt, for an agent that reads text. Default: the data is sent as a data
   * part.
   */
  readonly text?: (data: T) => string;
}

type Sdk = typeof import('@a2a-js/sdk') & typeof import('@a2a-js/sdk/client');

/** What an agent answered: its last data part, its text and its files. */
interface Content {
  readonly data?: unknown;
  readonly text: string;
  /** Each has `filename`, `mediaType`, and one of `url`, `raw` (base64) and `text`. */
  readonly files?: readonly Readonly<Record<string, string>>[];
}

/** The stored result of sending: a direct answer, or the task to follow. */
type Sent = Content | { readonly taskId: string };

/**
 * A handler that sends each message to an A2A agent and waits for its task. The task's id is
 * stored, so that a restart follows the same task, and the task is cancelled when the attempt is
 * aborted. Needs the package `@a2a-js/sdk`.
 *
 * @param url - The agent's base URL, or the URL of its agent card if that ends in `.json`. With
 *   `headers`, a message becomes a dead letter if the card names an endpoint on another origin.
 * @throws InvalidOptionError if the URL or an option is invalid.
 * @example
 * const research = agent('research', { offers: [Question], timeoutMs: 600_000 }, a2a('http://localhost:4000'));
 */
export function a2a<T = unknown>(url: string | URL, options: A2aOptions<T> = {}): ExternalHandler {
  checkOptions<A2aOptions<T>>('a2a', options, { ...ENDPOINT_RULES, text: is.function });
  const base = parseEndpointUrl('a2a', url);
  const label = `the A2A agent at ${describeUrl(base)}`;
  const hasHeaders =
    typeof options.headers === 'function' || Object.keys(options.headers ?? {}).length > 0;
  const checkOrigin = ({ origin }: URL): void => {
    if (!hasHeaders || origin === base.origin) return;
    throw new NonRetryableError(
      `the card of ${label} names another origin, ${origin}, and "headers" go only to ${base.origin}: if you trust that origin, pass the URL of a card there to a2a()`,
    );
  };
  return external(async (data, ctx) => {
    const sdk = await loadSdk();
    const client = await connect(
      sdk,
      base,
      await buildRequestHeaders(ctx, options),
      ctx.signal,
      checkOrigin,
    );
    const prompt = options.text === undefined ? data : options.text(data as T);
    const remote = new RemoteAgent(sdk, client, label, ctx);
    let content: Content | null = null;
    // Each round sends the prompt as a new task. A further round is needed only if an earlier
    // attempt cancelled the stored task, or the server has forgotten it.
    for (let round = 0; content === null; round++) content = await remote.ask(prompt, round);
    return applyAnswer(label, interpretAnswer(label, content, ctx), ctx);
  });
}

class RemoteAgent {
  readonly #sdk: Sdk;
  readonly #client: Client;
  readonly #label: string;
  readonly #ctx: AgentContext;

  constructor(sdk: Sdk, client: Client, label: string, ctx: AgentContext) {
    this.#sdk = sdk;
    this.#client = client;
    this.#label = label;
    this.#ctx = ctx;
  }

  /**
   * Sends the prompt as a durable step and waits for the answer. If the step is replayed, it
   * follows the task that an earlier attempt started. Returns null if that task was cancelled or no
   * longer exists.
   */
  async ask(prompt: unknown, round: number): Promise<Content | null> {
    const { signal } = this.#ctx;
    let newTask: Task | null = null;
    const sent = await this.#ctx.step('a2a', async (): Promise<Sent> => {
      const reply = await this.#send(prompt, round);
      if ('messageId' in reply) return extractContent(reply.parts);
      newTask = reply;
      return { taskId: reply.id };
    });
    if (!('taskId' in sent)) return sent;
    const cancel = (): void => {
      // If the cancellation fails, the next attempt follows the task that is still running.
      const options = { signal: AbortSignal.timeout(CANCEL_MS) };
      agentServices(this.#ctx).closers.waitFor(
        this.#client.cancelTask({ id: sent.taskId, tenant: '', metadata: {} }, options),
      );
    };
    if (signal.aborted) cancel();
    else signal.addEventListener('abort', cancel, { once: true });
    try {
      return await this.#follow(sent.taskId, newTask);
    } finally {
      signal.removeEventListener('abort', cancel);
    }
  }

  async #send(prompt: unknown, round: number): Promise<Message | Task> {
    const metadata = attemptMetadata(this.#ctx);
    const message = {
      messageId: sha256Hex(`${metadata.idempotencyKey}/${round}`).slice(0, 32),
      role: 'ROLE_USER',
      parts: [
        typeof prompt === 'string'
          ? { text: prompt }
          : { data: prompt, mediaType: 'application/json' },
      ],
      metadata: { skein: metadata },
    };
    const params = this.#sdk.SendMessageRequest.fromJSON({
      message,
      configuration: { returnImmediately: true },
    });
    try {
      return await this.#client.sendMessage(params, { signal: this.#ctx.signal });
    } catch (error) {
      if (error instanceof NonRetryableError) throw error;
      const isFinal = error instanceof Error && FINAL_ERRORS.test(error.name);
      throw new (isFinal ? NonRetryableError : Error)(
        `${this.#label} did not accept the message: ${excerpt(errorMessage(error))}`,
      );
    }
  }

  /**
   * Polls a task until it ends. `newTask` is the task if this attempt has just created it, and null
   * if it is from an earlier attempt.
   */
  async #follow(id: string, newTask: Task | null): Promise<Content | null> {
    const { TaskState, taskStateToJSON } = this.#sdk;
    const { signal } = this.#ctx;
    const isRunning = (task: Task | null): boolean =>
      task?.status?.state === TaskState.TASK_STATE_SUBMITTED ||
      task?.status?.state === TaskState.TASK_STATE_WORKING ||
      // If the remote agent is a Skein fleet (`skein a2a`), this state means that an approval is
      // pending. The task continues by itself once a person has decided.
      (task?.status?.state === TaskState.TASK_STATE_AUTH_REQUIRED &&
        Array.isArray(task.metadata?.['approvals']));
    let task = newTask ?? (await this.#read(id));
    if (
      newTask === null &&
      (task === null || task.status?.state === TaskState.TASK_STATE_CANCELED)
    ) {
      return null;
    }
    for (let ms: number = POLL_MS.first; isRunning(task); ms = Math.min(POLL_MS.max, ms * 1.5)) {
      task = await sleep(ms, undefined, { signal }).then(() => this.#read(id));
    }
    if (task === null) throw new Error(`${this.#label} no longer knows its task ${id}`);
    const statusParts = task.status?.message?.parts ?? [];
    if (task.status?.state === TaskState.TASK_STATE_COMPLETED) {
      const parts = task.artifacts.flatMap((artifact) => artifact.parts);
      return extractContent(parts.length > 0 ? parts : statusParts);
    }
    const state = taskStateToJSON(task.status?.state ?? TaskState.TASK_STATE_UNSPECIFIED);
    const { text } = extractContent(statusParts);
    throw new NonRetryableError(
      `task ${id} of ${this.#label} ended as ${state}${text === '' ? '' : `: ${excerpt(text)}`}`,
    );
  }

  async #read(id: string): Promise<Task | null> {
    try {
      return await this.#client.getTask(
        { id, tenant: '', historyLength: 0 },
        { signal: this.#ctx.signal },
      );
    } catch (error) {
      if (error instanceof Error && error.name === 'TaskNotFoundError') return null;
      throw error;
    }
  }
}

async function loadSdk(): Promise<Sdk> {
  try {
    const [core, client] = await Promise.all([import('@a2a-js/sdk'), import('@a2a-js/sdk/client')]);
    return { ...core, ...client };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_MODULE_NOT_FOUND') throw error;
    throw new NonRetryableError(
      'a2a() needs the package @a2a-js/sdk: run npm install @a2a-js/sdk@1',
    );
  }
}

/**
 * Reads the agent card and creates a client, which sends `extraHeaders` with every request. Version
 * 0.3 of the protocol is understood too.
 */
function connect(
  sdk: Sdk,
  base: URL,
  extraHeaders: Headers,
  attemptSignal: AbortSignal,
  onRequest: (url: URL) => void,
): Promise<Client> {
  const fetchImpl: typeof fetch = async (input, init = {}) => {
    const url = new URL(input instanceof Request ? input.url : input);
    onRequest(url);
    const headers = new Headers(init.headers);
    for (const [name, value] of extraHeaders) headers.set(name, value);
    const signal = init.signal ?? attemptSignal;
    const answered = await request(url, { ...init, headers, signal });
    const { response, body } = answered;
    // Return protocol errors to the SDK instead of throwing, because it parses them from the body.
    // For example, the REST transport answers 404 for an unknown task.
    const isProtocolError =
      init.method !== undefined && [400, 404].includes(response.status) && body.includes('"error"');
    if (!response.ok && !isProtocolError) throw await responseError(url, answered, signal);
    if (response.ok && init.method !== undefined) refuseInexactData(body.toString());
    return new Response(body.length === 0 ? null : new Uint8Array(body), {
      status: response.status,
      headers: response.headers,
    });
  };
  const options = { fetchImpl, legacyCompat: { enabled: true } };
  const transports = [
    new sdk.JsonRpcTransportFactory(options),
    new sdk.RestTransportFactory(options),
  ];
  const factory = new sdk.ClientFactory({
    transports,
    cardResolver: new sdk.DefaultAgentCardResolver(options),
  });
  const card = base.pathname.endsWith('.json')
    ? ''
    : `${base.pathname.replace(/\/?$/, '/')}.well-known/agent-card.json${base.search}`;
  return factory.createFromUrl(base.href, card);
}

function extractContent(parts: readonly Part[]): Content {
  const text = parts
    .flatMap(({ content }) => (content?.$case === 'text' ? [content.value] : []))
    .join('');
  const data = parts
    .flatMap(({ content }): unknown[] => (content?.$case === 'data' ? [content.value] : []))
    .at(-1);
  const files = parts.flatMap(({ content, filename, mediaType }) => {
    if (content?.$case === 'raw') {
      return { filename, mediaType, raw: Buffer.from(content.value).toString('base64') };
    }
    const isFile = content?.$case === 'url' || (content?.$case === 'text' && filename !== '');
    return isFile ? { filename, mediaType, [content.$case]: content.value } : [];
  });
  return data === undefined ? { text, files } : { data, text, files };
}

/**
 * Picks the first form of the reply that the contract accepts. The files go into its field `files`,
 * if it declares one.
 */
function interpretAnswer(
  label: string,
  { data, text, files = [] }: Content,
  ctx: AgentContext,
): unknown {
  const outputs = declaredOutputs(ctx);
  const expected = expectedResultSchema(ctx) ?? (outputs.length === 1 ? outputs[0]! : null);
  const candidates = data !== undefined || text === '' ? [data] : textForms(text);
  const accepted = candidates.find(
    (candidate) => candidate !== undefined && expected?.check(candidate),
  );
  const isEmpty = data === undefined && text === '';

  const needsFiles = files.length > 0 || (accepted === undefined && !isEmpty);
  if (needsFiles && getField(getField(expected?.schema, 'properties'), 'files') !== undefined) {
    const objects = (isEmpty ? [{}, { text }] : candidates).filter(isPlainObject);
    const complete = objects
      .map((object) => ({ files, ...object }))
      .find((object) => expected?.check(object));
    if (complete?.files === files) return complete;
  }

  const losesFiles = files.some((file) => data !== undefined || !('text' in file));
  if (losesFiles && expectsAnswer(ctx)) {
    throw new NonRetryableError(
      `${label} sent files that the contract of its answer does not take: declare "files", a list of { filename, mediaType, url?, raw?, text? }`,
    );
  }
  if (data === undefined && accepted === undefined && expected !== null) refuseInexact(text);
  return accepted ?? candidates[0];
}

function textForms(text: string): unknown[] {
  try {
    return [parseExactJson(text), text, { text }];
  } catch {
    return [text, { text }]; // it is plain text, or has a number that only text keeps exact
  }
}

function refuseInexact(json: string): void {
  const problem = findInexactNumber(json);
  if (problem !== null) {
    throw new NonRetryableError(`the answer of an A2A agent is invalid: ${problem}`);
  }
}

/**
 * Checks the data parts of a response before the SDK rounds them. Numbers elsewhere, as in
 * metadata, are not used.
 */
function refuseInexactData(body: string): void {
  if (findInexactNumber(body) === null) return;
  const { rawJSON } = JSON as unknown as { readonly rawJSON: (text: string) => unknown };
  JSON.parse(body, (key, value: unknown, { source = '' }: { readonly source?: string } = {}) => {
    const exact = typeof value === 'number' ? rawJSON(source) : value;
    if (key === 'data') refuseInexact(JSON.stringify(exact));
    return exact;
  });
}

/**
 * A scripted model for real agent programs. It speaks the Anthropic Messages, both OpenAI and the
 * Gemini APIs, turns a script's steps into calls of whichever tools the program offers, and keeps
 * every request so that tests can assert on the tool results.
 */
/* oxlint-disable typescript/no-explicit-any -- request bodies of three APIs, read loosely */
import { readFileSync } from 'node:fs';
import { createServer, type Server, type ServerResponse } from 'node:http';
import { isAbsolute, join, resolve } from 'node:path';
import { json as readJson } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';
import { TokenEndpoint } from './token-endpoint.ts';

export type Step =
  | { readonly read: string }
  | { readonly write: string; readonly content: string }
  | { readonly run: string }
  /** A call of one of Skein's memory tools. */
  | { readonly memory: 'recall' | 'propose'; readonly input: object }
  | { readonly say: string }
  | { readonly refuse: 'login' | 'rate-limit' | 'overloaded' | 'outage' | 'quota' }
  /** A subscription's usage limit, which resets at this Unix time in seconds. */
  | { readonly limitedUntil: number }
  /** The request is never answered. */
  | { readonly hang: true };

export interface ModelRequest {
  readonly api: 'anthropic' | 'openai' | 'gemini';
  readonly model: string;
  /**
   * Every message with a Skein prompt in it, as JSON text, oldest first. More than one means that
   * the session was resumed.
   */
  readonly prompts: readonly string[];
  /** The newest of them. */
  readonly prompt: string;
  /** Results of the tool calls since the newest prompt, each as JSON text. */
  readonly results: readonly string[];
  readonly tools: readonly string[];
  readonly body: any;
}

export type Script = (request: ModelRequest) => Step;

/** Plays the steps in order, one for each tool result, and then says "Finished.". */
export function inOrder(...steps: readonly Step[]): Script {
  return ({ results }) => steps[results.length] ?? { say: 'Finished.' };
}

/** What an answer reports as used by default. `cached` is a part of `input`. */
export const TOKENS = { input: 1000, cached: 0, output: 100 };
type Tokens = typeof TOKENS;
const PROMPT_MARK = /Work in the current directory|reproduction of the task below/;
/** Valid as a title, and as the decision of Gemini's model router. */
const SIDE_ANSWER =
  '{"complexity_reasoning":"simple","complexity_score":1,"reasoning":"simple","model_choice":"flash"}';

export class ScriptedModel {
  script: Script = inOrder();
  /**
   * Requests of the main conversation. Side requests (titles, routing), which offer no tools, are
   * only counted.
   */
  readonly requests: ModelRequest[] = [];
  /** Tokens of all answers, side requests included. */
  tokensServed = 0;
  tokens: Tokens = TOKENS;
  /** The time that an answer takes. A request that is abandoned meanwhile is not served. */
  latencyMs = 0;
  /** The model of each answer that was served, side requests included. */
  readonly served: string[] = [];
  readonly server: Server;
  readonly logins: TokenEndpoint = new TokenEndpoint();

  constructor() {
    this.server = createServer((request, response) => {
      const url = request.url ?? '';
      const api = apiOf(url);
      if (this.logins.handle(request, response)) return;
      if (/count_?tokens/i.test(url)) {
        return sendJson(response, 200, { input_tokens: TOKENS.input, totalTokens: TOKENS.input });
      }
      if (api === null || request.method !== 'POST') return sendJson(response, 404, {});
      readJson(request)
        .then(async (body) => {
          if (this.latencyMs > 0) await setTimeout(this.latencyMs);
          if (!response.destroyed) this.#answer(parseRequest(api, url, body), url, response);
        })
        .catch((error: unknown) =>
          sendJson(response, 400, { error: { message: `scripted model: ${String(error)}` } }),
        );
    });
  }

  #answer(request: ModelRequest, url: string, response: ServerResponse): void {
    const isAider = /expert (?:software developer|code analyst)/.test(
      JSON.stringify(request.body.system ?? ''),
    );
    const isSide = request.tools.length === 0 && request.api !== 'openai' && !isAider;
    if (!isSide) this.requests.push(request);
    const step = isSide ? { say: SIDE_ANSWER } : this.script(request);
    if ('hang' in step) return;
    if ('limitedUntil' in step) {
      return refuseForUsageLimit(request.api, step.limitedUntil, response);
    }
    if ('refuse' in step) return refuse(request.api, step.refuse, response);
    const { tokens } = this;
    this.tokensServed += tokens.input + tokens.output;
    this.served.push(request.model);
    const id = `scripted${crypto.randomUUID().slice(-12)}`;
    // aider has no tools: it takes files from the answer.
    const listing =
      isAider && 'write' in step ? { say: `${step.write}\n\`\`\`\n${step.content}\`\`\`\n` } : null;
    const reply =
      'say' in step
        ? step
        : (listing ?? ('memory' in step ? memoryCall(step, request) : toolCall(step, request)));
    if (request.api === 'anthropic') answerAnthropic(request, reply, id, tokens, response);
    else if (url.includes('/chat/')) answerChat(reply, id, tokens, response);
    else if (request.api === 'openai') answerOpenAi(reply, id, tokens, response);
    else answerGemini(reply, url.includes('stream'), tokens, response);
  }
}

type Reply =
  | { readonly say: string }
  | { readonly tool: string; readonly input: object; readonly namespace?: string };

function apiOf(url: string): ModelRequest['api'] | null {
  if (url.includes('/messages')) return 'anthropic';
  if (/\/(?:responses|chat\/completions)/.test(url)) return 'openai';
  return /generateContent/i.test(url) ? 'gemini' : null;
}

function parseRequest(api: ModelRequest['api'], url: string, body: any): ModelRequest {
  const messages: any[] = body.messages ?? body.input ?? body.contents;
  const parts = messages.flatMap((message) => [message.content ?? message.parts ?? message].flat());
  const isResult = (part: any): boolean =>
    /^tool_result$|_output$/.test(part.type ?? '') || part.functionResponse !== undefined;
  const isPrompt = (part: any): boolean =>
    !isResult(part) && PROMPT_MARK.test(JSON.stringify(part));
  const prompts = parts.filter(isPrompt).map((part) => JSON.stringify(part));
  return {
    api,
    model: body.model ?? /models\/([^:]+)/.exec(url)?.[1] ?? '',
    prompts,
    prompt: prompts.at(-1) ?? '',
    results: parts
      .slice(parts.findLastIndex(isPrompt) + 1)
      .filter(isResult)
      .map((part) => JSON.stringify(part)),
    tools: (body.tools ?? [])
      .flatMap((tool: any) => tool.functionDeclarations ?? tool.function ?? tool)
      .map((tool: any) => tool.name ?? tool.type),
    body,
  };
}

/**
 * The program is recognised by its tools. A call is made even when the tool is not on offer, as a
 * model might.
 */
function toolCall(
  step: Extract<Step, { read: string } | { write: string } | { run: string }>,
  { tools, body }: ModelRequest,
): Reply {
  if (tools.includes('exec_command')) {
    const cmd =
      'run' in step
        ? step.run
        : 'read' in step
          ? `cat ${step.read}`
          : patchCommand(step.write, step.content);
    return { tool: 'exec_command', input: { cmd, login: false, yield_time_ms: 30_000 } };
  }
  if (tools.includes('check') && 'write' in step) {
    return { tool: 'write', input: { path: step.write, text: step.content } };
  }
  if (tools.includes('view') && !('run' in step)) {
    const path = resolve(
      /working directory: ([^\s\\"]+)/i.exec(JSON.stringify(body))![1]!,
      'read' in step ? step.read : step.write,
    );
    if ('read' in step) return { tool: 'view', input: { path } };
    // Copilot CLI creates only new files, and its edits name the old text.
    return {
      tool: 'edit',
      input: { path, old_str: readFileSync(path, 'utf8'), new_str: step.content },
    };
  }
  const names = tools.includes('read_file')
    ? { read: 'read_file', write: 'write_file', run: 'run_shell_command' }
    : tools.includes('read') || tools.includes('view')
      ? { read: 'read', write: 'write', run: 'bash' }
      : { read: 'Read', write: 'Write', run: 'Bash' };
  const { properties = {} } =
    body.tools?.find(({ name }: any) => name === names.read)?.input_schema ?? {};
  const path = ['file_path', 'filePath', 'path'].find((name) => name in properties) ?? 'file_path';
  if ('run' in step) {
    return { tool: names.run, input: { command: step.run, description: 'Run a command' } };
  }
  // Qwen Code takes only absolute paths.
  const directory =
    /currently working in the directory: ([^\s\\"]+)/.exec(JSON.stringify(body))?.[1] ?? '';
  if ('read' in step) {
    return {
      tool: names.read,
      input: { [path]: isAbsolute(step.read) ? step.read : join(directory, step.read) },
    };
  }
  return {
    tool: names.write,
    input: { [path]: join(directory, step.write), content: step.content },
  };
}

/**
 * Codex offers the tools of an MCP server in a namespace, and the others with the server's name in
 * theirs.
 */
function memoryCall(
  { memory, input }: Extract<Step, { memory: string }>,
  { tools }: ModelRequest,
): Reply {
  const tool = tools.find((name) => /skein.memory/.test(name) && name.endsWith(memory));
  return tool === undefined
    ? { tool: memory, input, namespace: tools.find((name) => /skein.memory/.test(name)) }
    : { tool, input };
}

function patchCommand(path: string, content: string): string {
  const lines = content.replace(/\n$/, '').replaceAll(/^/gm, '+');
  return `apply_patch <<'PATCH'\n*** Begin Patch\n*** Add File: ${path}\n${lines}\n*** End Patch\nPATCH`;
}

function sendJson(
  response: ServerResponse,
  status: number,
  body: object,
  headers: object = {},
): void {
  response
    .writeHead(status, { 'content-type': 'application/json', ...headers })
    .end(JSON.stringify(body));
}

function sendEvents(
  response: ServerResponse,
  events: readonly { readonly type: string; [field: string]: unknown }[],
): void {
  response.writeHead(200, { 'content-type': 'text/event-stream' });
  response.end(
    events.map((event) => `event: ${event.type}\ndata: ${JSON.stringify(event)}\n\n`).join(''),
  );
}

function answerAnthropic(
  request: ModelRequest,
  reply: Reply,
  id: string,
  tokens: Tokens,
  response: ServerResponse,
): void {
  const usage = {
    input_tokens: tokens.input - tokens.cached,
    cache_read_input_tokens: tokens.cached,
    output_tokens: tokens.output,
  };
  const message = { id: `msg_${id}`, type: 'message', role: 'assistant', model: request.model };
  const stop_reason = 'say' in reply ? 'end_turn' : 'tool_use';
  const block =
    'say' in reply
      ? { type: 'text', text: reply.say }
      : { type: 'tool_use', id: `toolu_${id}`, name: reply.tool, input: reply.input };
  if (request.body.stream !== true) {
    return sendJson(response, 200, { ...message, content: [block], stop_reason, usage });
  }
  const [empty, delta] =
    'say' in reply
      ? [{ text: '' }, { type: 'text_delta', text: reply.say }]
      : [{ input: {} }, { type: 'input_json_delta', partial_json: JSON.stringify(reply.input) }];
  sendEvents(response, [
    {
      type: 'message_start',
      message: { ...message, content: [], usage: { ...usage, output_tokens: 1 } },
    },
    { type: 'content_block_start', index: 0, content_block: { ...block, ...empty } },
    { type: 'content_block_delta', index: 0, delta },
    { type: 'content_block_stop', index: 0 },
    { type: 'message_delta', delta: { stop_reason }, usage: { output_tokens: tokens.output } },
    { type: 'message_stop' },
  ]);
}

function answerOpenAi(reply: Reply, id: string, tokens: Tokens, response: ServerResponse): void {
  const item =
    'say' in reply
      ? {
          type: 'message',
          id: `msg_${id}`,
          role: 'assistant',
          content: [{ type: 'output_text', text: reply.say }],
        }
      : {
          type: 'function_call',
          call_id: `call_${id}`,
          name: reply.tool,
          namespace: reply.namespace,
          arguments: JSON.stringify(reply.input),
        };
  const usage = {
    input_tokens: tokens.input,
    input_tokens_details: { cached_tokens: tokens.cached },
    output_tokens: tokens.output,
    total_tokens: tokens.input + tokens.output,
  };
  sendEvents(response, [
    { type: 'response.created', response: { id } },
    { type: 'response.output_item.done', item },
    { type: 'response.completed', response: { id, usage } },
  ]);
}

function answerChat(reply: Reply, id: string, tokens: Tokens, response: ServerResponse): void {
  const delta =
    'say' in reply
      ? { content: reply.say }
      : {
          tool_calls: [
            {
              index: 0,
              id,
              function: { name: reply.tool, arguments: JSON.stringify(reply.input) },
            },
          ],
        };
  const usage = {
    prompt_tokens: tokens.input,
    prompt_tokens_details: { cached_tokens: tokens.cached },
    completion_tokens: tokens.output,
  };
  const chunk = {
    id,
    choices: [{ delta, finish_reason: 'say' in reply ? 'stop' : 'tool_calls' }],
    usage,
  };
  response
    .writeHead(200, { 'content-type': 'text/event-stream' })
    .end(`data: ${JSON.stringify(chunk)}\n\ndata: [DONE]\n\n`);
}

function answerGemini(
  reply: Reply,
  isStream: boolean,
  tokens: Tokens,
  response: ServerResponse,
): void {
  const part =
    'say' in reply
      ? { text: reply.say }
      : { functionCall: { name: reply.tool, args: reply.input } };
  const answer = {
    candidates: [{ content: { role: 'model', parts: [part] }, finishReason: 'STOP' }],
    usageMetadata: {
      promptTokenCount: tokens.input,
      cachedContentTokenCount: tokens.cached,
      candidatesTokenCount: tokens.output,
      totalTokenCount: tokens.input + tokens.output,
    },
  };
  if (!isStream) return sendJson(response, 200, answer);
  response
    .writeHead(200, { 'content-type': 'text/event-stream' })
    .end(`data: ${JSON.stringify(answer)}\n\n`);
}

type Refusal = Extract<Step, { refuse: string }>['refuse'];

/** Status and error body in the form that each provider documents. */
const REFUSALS: Record<ModelRequest['api'], Record<Refusal, readonly [number, object]>> = {
  anthropic: {
    login: [401, { type: 'authentication_error', message: 'invalid x-api-key' }],
    'rate-limit': [429, { type: 'rate_limit_error', message: 'Too many requests this minute' }],
    outage: [500, { type: 'api_error', message: 'Internal server error' }],
    overloaded: [529, { type: 'overloaded_error', message: 'Overloaded' }],
    quota: [
      400,
      {
        type: 'invalid_request_error',
        message: 'Your credit balance is too low to access the Anthropic API.',
      },
    ],
  },
  openai: {
    login: [
      401,
      {
        type: 'invalid_request_error',
        code: 'invalid_api_key',
        message: 'Incorrect API key provided',
      },
    ],
    'rate-limit': [
      429,
      { type: 'requests', code: 'rate_limit_exceeded', message: 'Too many requests this minute' },
    ],
    outage: [500, { type: 'server_error', message: 'Internal server error' }],
    overloaded: [
      503,
      { type: 'server_error', code: 'server_is_overloaded', message: 'Overloaded' },
    ],
    quota: [429, { type: 'usage_limit_reached', message: 'The usage limit has been reached' }],
  },
  gemini: {
    login: [
      400,
      {
        code: 400,
        status: 'INVALID_ARGUMENT',
        message: 'API key not valid. Please pass a valid API key.',
      },
    ],
    'rate-limit': [
      429,
      { code: 429, status: 'RESOURCE_EXHAUSTED', message: 'Too many requests this minute' },
    ],
    outage: [500, { code: 500, status: 'INTERNAL', message: 'Internal server error' }],
    overloaded: [503, { code: 503, status: 'UNAVAILABLE', message: 'Overloaded' }],
    quota: [
      429,
      {
        code: 429,
        status: 'RESOURCE_EXHAUSTED',
        message: 'You exceeded your current quota',
        details: [
          {
            '@type': 'type.googleapis.com/google.rpc.QuotaFailure',
            violations: [{ quotaId: 'RequestsPerDay' }],
          },
        ],
      },
    ],
  },
};

function refuse(api: ModelRequest['api'], why: Refusal, response: ServerResponse): void {
  const [status, error] = REFUSALS[api][why];
  // The programs retry for minutes unless they are told not to.
  const headers = {
    'x-should-retry': 'false',
    ...(why === 'rate-limit' ? { 'retry-after': '1' } : {}),
  };
  sendJson(response, status, { type: 'error', error }, headers);
}

function refuseForUsageLimit(
  api: ModelRequest['api'],
  resetsAt: number,
  response: ServerResponse,
): void {
  if (api === 'openai') {
    return sendJson(response, 429, {
      error: { type: 'usage_limit_reached', plan_type: 'plus', resets_at: resetsAt },
    });
  }
  const headers = {
    'x-should-retry': 'false',
    'anthropic-ratelimit-unified-status': 'rejected',
    'anthropic-ratelimit-unified-representative-claim': 'five_hour',
    'anthropic-ratelimit-unified-reset': String(resetsAt),
  };
  sendJson(
    response,
    429,
    { type: 'error', error: { type: 'rate_limit_error', message: 'Rate limited' } },
    headers,
  );
}

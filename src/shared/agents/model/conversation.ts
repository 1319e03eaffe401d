/**
 * The tool-calling loop of Skein's built-in model agent. It sends a request, runs the tool calls in the response, and repeats
 * until the model calls no tool or a limit is reached. It owns the limits and retries. The model, clock and output are injected.
 * A successful result means only that the model stopped; the checks decide whether the task is done.
 *
 *   request ──▶ response with calls ──▶ run them ──▶ request …        no calls ──▶ ended
 *    └─ 429, 5xx, idle timeout, broken stream: wait (Retry-After, else jitter) and retry a bounded number of times
 */
import { fullJitter } from '../../../core/structures/index.ts';
import { type AgentError, classifyProviderError } from '../provider-errors.ts';
import type { TokenPrice } from './model-config.ts';
import type { ModelResponse, AskModel, ModelToolCall, ModelMessage, ModelRequest } from './provider.ts';
import { type ToolExchange, fitHistory, historyChars, prune } from './pruning.ts';
import { Spending, type UsageTotals } from './spending.ts';
import type { Tool } from './tools.ts';
import type { Pricing, ReportedCall } from '../cost/call-tally.ts';

export interface ConversationLimits {
  readonly stepsMax: number;
  readonly tokensMax: number;
  /** The attempt's cost limit in micro-USD, or null for no limit. */
  readonly budget: number | null;
  readonly price: TokenPrice | null;
  /** How tokens count toward `budget` if there is no `price`. */
  readonly pricing?: Pricing | undefined;
  /** A stream that sends nothing for this long has timed out. */
  readonly idleMs: number;
  /** When the attempt must end, on the clock of the injected `now`. */
  readonly deadline: number;
  /** Whether to drop tool results that have become obsolete from the conversation; see pruning.ts. */
  readonly prunes?: boolean;
  /** The model's context window in tokens. */
  readonly window?: number;
}

/** One line of the agent's output, as parsed by `../usage.ts`. */
export type ModelAgentEvent =
  | { readonly type: 'text'; readonly text: string }
  | { readonly type: 'tool'; readonly tool: string; readonly input: string; readonly ok: boolean }
  | { readonly type: 'retry'; readonly why: string; readonly waitMs: number }
  | { readonly type: 'note'; readonly text: string }
  | ({ readonly type: 'usage'; readonly call: ReportedCall | null } & UsageTotals)
  | ({ readonly type: 'end' } & ConversationOutcome & EndDetails);

/**
 * Details of a failure. If the endpoint rejected the request, `status` is the HTTP status. Otherwise `isOwn` is set: this program
 * wrote the message. Such a message may quote the model, so it must not be classified as a provider's error.
 */
type EndDetails = Pick<AgentError, 'status' | 'retryAfterMs' | 'isOwn' | 'isUnreachable'>;

export interface ConversationIo {
  /** Sends one request to the model. */
  readonly ask: AskModel;
  readonly tools: Readonly<Record<string, Tool>>;
  /** Prints an event. */
  readonly say: (event: ModelAgentEvent) => void;
  readonly now: () => number;
  readonly wait: (ms: number) => Promise<void>;
  readonly random: () => number;
}

export interface ConversationOutcome {
  readonly ok: boolean;
  readonly why: string;
}

const TRIES_MAX = 5; // per request; an endpoint that fails five times in a row is considered down
const WAIT_BASE_MS = 1_000;
const WAIT_CAP_MS = 30_000;
const INVALID_STEPS_MAX = 5; // consecutive steps that contain only invalid tool calls
const REPEATED_STEPS_MAX = 4; // consecutive steps with identical calls, which would only return the same results
const INPUT_SHOWN_MAX = 2_000;
const CHARS_PER_TOKEN = 4;
/**
 * Matches the "request too large" errors of OpenAI, vLLM, Anthropic, Google, llama.cpp and gateways. OpenAI may use status 429.
 */
const TOO_LONG =
  /context[_ ](?:length|window|size)|prompt is too long|input is too long|maximum number of tokens|maximum model length|request too large/i;

const INSTRUCTIONS =
  'You are a software engineer working alone in one repository. Read the code first, make the smallest change ' +
  'that does the task, and change files only with the tools. When the change is in the files, say in one or two sentences what it is, and call no tool.';

/**
 * Runs the loop for one attempt. `prefix` is repository context, such as a map of its files. It follows the instructions and is
 * the same for all tasks of a run, so the server can cache it. A "step" is one response of the model with its tool calls.
 */
export async function runConversation(
  prompt: string,
  limits: ConversationLimits,
  io: ConversationIo,
  prefix = '',
): Promise<ConversationOutcome> {
  let instructions = prefix === '' ? INSTRUCTIONS : `${INSTRUCTIONS}\n\n${prefix}`;
  const exchanges: ToolExchange[] = [];
  const messages: ModelMessage[] = [{ role: 'user', content: prompt }];
  const signal = AbortSignal.timeout(Math.max(1, Math.min(Math.ceil(limits.deadline - io.now()), 2 ** 31 - 1)));
  const spending = new Spending(limits.price, limits.pricing);
  const finishWith = (ok: boolean, why: string, details: EndDetails = { isOwn: true }): ConversationOutcome => {
    io.say({ type: 'end', ok, why, ...(ok ? {} : details) });
    return { ok, why };
  };
  // The size limit for `messages` in characters: the context window, less the instructions. It is never less than a quarter of
  // the window (one character per token).
  let charsMax =
    limits.window === undefined ? undefined : Math.max(limits.window, limits.window * CHARS_PER_TOKEN - instructions.length);
  /**
   * Shortens a request that the endpoint rejected as too long. Each call drops the first of these that is left: old tool results,
   * `prefix`, or the latest tool results. Returns false if nothing is left to drop.
   */
  const shorten = (): boolean => {
    const rejectedChars = historyChars(messages);
    // Set aside the latest results, which the model has not seen yet, so that they are dropped last.
    const latest = messages.splice(
      Math.max(
        1,
        messages.findLastIndex(({ role }) => role === 'assistant'),
      ),
    );
    let dropped = fitHistory(messages, historyChars(messages) - 1)?.chars ?? 0;
    messages.push(...latest);
    // If no old result was left, drop `prefix` from the instructions. Otherwise keep later requests below the rejected size.
    if (dropped === 0) {
      dropped = instructions.length - INSTRUCTIONS.length;
      instructions = INSTRUCTIONS;
    } else charsMax = rejectedChars - 1;
    dropped ||= fitHistory(messages, rejectedChars - 1)?.chars ?? 0;
    if (dropped > 0) io.say({ type: 'note', text: `the request was too long for the model; dropped ${dropped} characters` });
    return dropped > 0;
  };
  let invalidSteps = 0;
  let repeats = 0;
  let previousCalls = '';
  for (let step = 0; step < limits.stepsMax; step++) {
    for (const pruned of [limits.prunes === true ? prune(messages, exchanges, step) : null, fitHistory(messages, charsMax)])
      if (pruned !== null)
        io.say({ type: 'note', text: `dropped ${pruned.chars} characters from ${pruned.messages} earlier messages` });
    // oxlint-disable-next-line no-await-in-loop -- a conversation
    let answer = await askWithRetries({ instructions, messages, signal }, limits, io, spending);
    // oxlint-disable-next-line no-await-in-loop -- each try is shorter than the one before
    while (isTooLong(answer) && shorten())
      answer = await askWithRetries({ instructions, messages, signal }, limits, io, spending);
    io.say({ type: 'usage', ...spending.totals(), call: answer.ok ? answer.tokens : null });
    if (!answer.ok && isTooLong(answer))
      return finishWith(false, `the task does not fit the model's context window: ${answer.what}`);
    if (!answer.ok && answer.status !== undefined)
      return finishWith(false, answer.what, { status: answer.status, retryAfterMs: answer.retryAfterMs });
    if (!answer.ok) return finishWith(false, answer.what, { isOwn: true, ...(!answer.begun && { isUnreachable: true }) });
    messages.push(...answer.messages);
    if (answer.text.trim() !== '') io.say({ type: 'text', text: answer.text });
    if (answer.finish === 'length') return finishWith(false, "the model's answer was cut off at its output limit");
    if (answer.finish === 'content-filter') return finishWith(false, 'the endpoint withheld the answer (content filter)');
    if (answer.calls.length === 0) return finishWith(true, 'the model finished without another tool call');
    const currentCalls = JSON.stringify(answer.calls.map(({ tool, input }) => [tool, input]));
    repeats = currentCalls === previousCalls ? repeats + 1 : 1;
    previousCalls = currentCalls;
    if (repeats >= REPEATED_STEPS_MAX)
      return finishWith(
        false,
        `the model made the same calls ${REPEATED_STEPS_MAX} times in a row: ${currentCalls.slice(0, 200)}`,
      );
    // oxlint-disable-next-line no-await-in-loop -- as above
    const problems = await runToolCalls(answer.calls, messages, io, (exchange) => exchanges.push({ ...exchange, step }));
    invalidSteps = problems.length === answer.calls.length ? invalidSteps + 1 : 0;
    if (invalidSteps >= INVALID_STEPS_MAX)
      return finishWith(
        false,
        `the model made calls that cannot be run ${INVALID_STEPS_MAX} times in a row; the last: ${problems.at(-1)}`,
      );
    const { knownCost: known, tokens } = spending;
    if (limits.budget !== null && known >= limits.budget)
      return finishWith(false, `its budget is spent: $${known / 1e6} of $${limits.budget / 1e6}`);
    if (tokens >= limits.tokensMax) return finishWith(false, `its token limit is reached: ${tokens} of ${limits.tokensMax}`);
  }
  return finishWith(false, `it did not finish within ${limits.stepsMax} steps`);
}

function isTooLong(answer: ModelResponse): boolean {
  return !answer.ok && (answer.status === 413 || ([400, 422, 429].includes(answer.status ?? 0) && TOO_LONG.test(answer.what)));
}

/**
 * Sends a request and retries transient failures, up to `TRIES_MAX` tries or the deadline. A request that is too long or exceeds
 * the provider's quota or usage limit is not retried.
 */
async function askWithRetries(
  request: Pick<ModelRequest, 'instructions' | 'messages' | 'signal'>,
  limits: ConversationLimits,
  io: ConversationIo,
  spending: Spending,
): Promise<ModelResponse> {
  for (let tries = 1; ; tries++) {
    // oxlint-disable-next-line no-await-in-loop -- one try after another
    const answer = await io.ask({ ...request, tools: io.tools, idleMs: limits.idleMs });
    spending.add(answer);
    if (answer.ok || !answer.retryable || isTooLong(answer)) return answer;
    const { what: message, status = null, retryAfterMs } = answer;
    const refusal = status === null ? null : classifyProviderError({ message, status, retryAfterMs })?.kind;
    if (refusal === 'quota' || refusal === 'usage-limit') return answer;
    if (tries === TRIES_MAX) return { ...answer, what: `${answer.what} (${TRIES_MAX} tries)` };
    const waitMs = answer.retryAfterMs ?? fullJitter(tries - 1, WAIT_BASE_MS, WAIT_CAP_MS, io.random());
    if (io.now() + waitMs >= limits.deadline)
      return {
        ...answer,
        what: `${answer.what}; the next try would be in ${Math.ceil(waitMs / 1000)} s, after the attempt's time limit`,
      };
    io.say({ type: 'retry', why: answer.what, waitMs });
    // oxlint-disable-next-line no-await-in-loop -- as above
    await io.wait(waitMs);
  }
}

/** Runs the tool calls in order and appends their results to `messages`. Returns the errors of the calls that were invalid. */
async function runToolCalls(
  calls: readonly ModelToolCall[],
  messages: ModelMessage[],
  io: ConversationIo,
  record: (exchange: Omit<ToolExchange, 'step'>) => void,
): Promise<string[]> {
  const problems: string[] = [];
  // The SDK has already added an error result for each call that it could not parse.
  const answeredCallIds = new Set(
    messages
      .slice(messages.findLastIndex(({ role }) => role === 'assistant'))
      .flatMap(({ role, content }) =>
        role === 'tool' ? content.flatMap((part) => (part.type === 'tool-result' ? [part.toolCallId] : [])) : [],
      ),
  );
  for (const { id, tool, input, wrong } of calls) {
    const toolDefinition = Object.hasOwn(io.tools, tool) ? io.tools[tool] : undefined;
    const inputForLog = (JSON.stringify(input) ?? '').slice(0, INPUT_SHOWN_MAX);
    const callError =
      toolDefinition === undefined ? `there is no tool ${tool}; there are ${Object.keys(io.tools).join(', ')}` : wrong;
    // oxlint-disable-next-line no-await-in-loop -- a later call may build on an earlier one
    const result = callError === null ? await toolDefinition!.run(input) : { ok: false, text: callError };
    // A call is invalid if it names an unknown tool, if the tool rejects its arguments, or if the SDK could not parse it (`wrong` is then the error).
    if (callError !== null || (!result.ok && result.text.startsWith('invalid arguments:')))
      problems.push(`${tool}: ${result.text}`.slice(0, 500));
    io.say({ type: 'tool', tool, input: inputForLog, ok: result.ok });
    if (answeredCallIds.has(id)) continue;
    const output = { type: result.ok ? ('text' as const) : ('error-text' as const), value: result.text };
    record({ at: messages.length, tool, input, ok: result.ok });
    messages.push({ role: 'tool', content: [{ type: 'tool-result', toolCallId: id, toolName: tool, output }] });
  }
  return problems;
}

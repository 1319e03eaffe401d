/**
 * The tool-calling loop of Skein's built-in model agent. It sends a request, runs the tool calls in
 * the response, and repeats until the model gives its final answer or a limit is reached. It owns
 * the limits and retries. The model, clock and output are injected. A successful result means only
 * that the model stopped; the checks decide whether the task is done.
 *
 *   request ──▶ response with calls ──▶ run them ──▶ request …        final answer ──▶ ended
 *    ├─ an empty or cut-off reply, or a call as text: say so, and ask again
 *    └─ 429, 5xx, idle timeout, broken stream: wait (Retry-After, else jitter) and retry a bounded number of times
 */
import { fullJitter } from '../../../../../core/structures/index.ts';
import { type AgentError, classifyProviderError } from '../provider-errors.ts';
import type { TokenPrice } from './model-config.ts';
import type { ModelResponse, AskModel, ModelToolCall, ModelMessage } from './messages.ts';
import { isPartialView } from './file-views.ts';
import { History } from './history.ts';
import type { ToolExchange } from './pruning.ts';
import { findReplyProblem, isOverflow, isUnparsableCall } from './reply-problems.ts';
import { windowRemedy } from './server-report.ts';
import type { ServerFacts } from '../../../../../platform/llm/server-probe.ts';
import type { Session } from './session.ts';
import { Spending, type UsageTotals } from './spending.ts';
import type { Tool, ToolOutput } from './tools.ts';
import type { Pricing, ReportedCall } from '../cost/call-tally.ts';
import { awakeTimeout } from '../../../../../runtime/embedded/awake-clock.ts';

export interface ConversationLimits {
  readonly stepsMax: number;
  readonly tokensMax: number;
  /** The attempt's cost limit in micro-USD, or null for no limit. */
  readonly budget: number | null;
  readonly price: TokenPrice | null;
  /** How tokens count toward `budget` if there is no `price`. */
  readonly pricing?: Pricing | undefined;
  /** A reply that has begun and then pauses for this long has timed out. */
  readonly idleMs: number;
  /** When the attempt must end, on the clock of the injected `now`. */
  readonly deadline: number;
  /**
   * Whether to drop tool results that have become obsolete from the conversation; see pruning.ts.
   */
  readonly prunes?: boolean;
  /** The model's context window in tokens, if it is known. */
  readonly window?: number | undefined;
  readonly server?: ServerFacts | undefined;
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
 * Details of a failure. If the endpoint rejected the request, `status` is the HTTP status.
 * Otherwise `isOwn` is set: this program wrote the message. Such a message may quote the model, so
 * it must not be classified as a provider's error.
 */
type EndDetails = Pick<AgentError, 'status' | 'retryAfterMs' | 'isOwn' | 'isUnreachable'>;

export interface ConversationIo {
  /** Sends one request to the model. */
  readonly ask: AskModel;
  readonly tools: Readonly<Record<string, Tool>>;
  readonly session?: Pick<Session, 'resumed' | 'save'> | undefined;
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
const INVALID_STEPS_MAX = 5; // consecutive steps with an unusable reply or only invalid tool calls
// Consecutive steps with identical calls, which would only return the same results.
const REPEATED_STEPS_MAX = 4;
const INPUT_SHOWN_MAX = 2_000;
const BAD_REPLY_CHARS_KEPT = 500;

const INSTRUCTIONS =
  'You are a software engineer working alone in one repository. Read the code first, make the smallest change ' +
  'that does the task, and change files only with the tools. When the change is in the files, say in one or two sentences what it is, and call no tool.';

/**
 * Runs the loop for one attempt. `prefix` is repository context, such as a map of its files. It
 * follows the instructions and is the same for all tasks of a run, so the server can cache it. A
 * "step" is one response of the model with its tool calls.
 */
export async function runConversation(
  prompt: string,
  limits: ConversationLimits,
  io: ConversationIo,
  prefix = '',
): Promise<ConversationOutcome> {
  const tools = Object.keys(io.tools);
  const note = (text: string): void => io.say({ type: 'note', text });
  const history = new History({
    instructions: INSTRUCTIONS,
    prefix,
    task: prompt,
    resumed: io.session?.resumed,
    toolCount: tools.length,
    window: limits.window,
    note,
  });
  const signal = awakeTimeout(limits.deadline - io.now());
  const spending = new Spending(limits.price, limits.pricing);
  const fail = (why: string, details: EndDetails = { isOwn: true }): ConversationOutcome => {
    io.say({ type: 'end', ok: false, why, ...details });
    return { ok: false, why };
  };

  const firstStep = io.session?.resumed?.steps ?? 0;
  const save = (step: number): void =>
    io.session?.save({ messages: history.messages, exchanges: history.exchanges, steps: step + 1 });

  let invalidSteps = 0;
  let repeats = 0;
  let previousCalls = '';
  for (let step = firstStep; step < firstStep + limits.stepsMax; step++) {
    history.fit(limits.prunes === true ? step : null);
    const answer = await askWithRetries(history, signal, limits, io, spending);
    io.say({ type: 'usage', ...spending.totals(), call: answer.ok ? answer.tokens : null });
    if (answer.ok && answer.finish === 'content-filter') {
      return fail('the endpoint withheld the answer (content filter)');
    }

    const problem = findReplyProblem(answer, tools);
    if (problem !== null) {
      invalidSteps += 1;
      if (invalidSteps >= INVALID_STEPS_MAX) {
        return fail(
          `the model gave no usable reply ${INVALID_STEPS_MAX} times in a row; the last: ${problem}`,
        );
      }
      note(`asking again, because ${problem}`);
      correct(history, answer, problem);
    } else if (answer.ok) {
      history.messages.push(...answer.messages);
      if (answer.text.trim() !== '') io.say({ type: 'text', text: answer.text });
      if (answer.calls.length === 0) {
        save(step);
        const outcome = { ok: true, why: 'the model finished without another tool call' };
        io.say({ type: 'end', ...outcome });
        return outcome;
      }

      const calls = JSON.stringify(answer.calls.map(({ tool, input }) => [tool, input]));
      repeats = calls === previousCalls ? repeats + 1 : 1;
      previousCalls = calls;
      if (repeats >= REPEATED_STEPS_MAX) {
        return fail(
          `the model made the same calls ${REPEATED_STEPS_MAX} times in a row: ${calls.slice(0, 200)}`,
        );
      }

      const errors = await runToolCalls(answer.calls, history.messages, io, (call) =>
        history.exchanges.push({ ...call, step }),
      );
      save(step);
      invalidSteps = errors.length === answer.calls.length ? invalidSteps + 1 : 0;
      if (invalidSteps >= INVALID_STEPS_MAX) {
        return fail(
          `the model made calls that cannot be run ${INVALID_STEPS_MAX} times in a row; the last: ${errors.at(-1)}`,
        );
      }
    } else {
      return fail(...describeFailure(answer, limits.server));
    }

    const { knownCost: known, tokens } = spending;
    if (limits.budget !== null && known >= limits.budget) {
      return fail(`its budget is spent: $${known / 1e6} of $${limits.budget / 1e6}`);
    }
    if (tokens >= limits.tokensMax) {
      return fail(`its token limit is reached: ${tokens} of ${limits.tokensMax}`);
    }
  }
  return fail(`it did not finish within ${limits.stepsMax} steps`);
}

/**
 * Keeps only the start of the reply's text, because providers reject empty messages and calls
 * without a result.
 */
function correct(history: History, answer: ModelResponse, problem: string): void {
  if (answer.ok && answer.finish === 'window') history.shorten();
  const start = answer.ok ? answer.text.trim().slice(0, BAD_REPLY_CHARS_KEPT) : '';
  history.messages.push(
    { role: 'assistant', content: Buffer.from(start).toString() || '...' },
    {
      role: 'user',
      content: `Nothing was run: ${problem}. Call a tool. If the task is done, say so without any code.`,
    },
  );
}

function describeFailure(
  answer: ModelResponse & { ok: false },
  server: ServerFacts | undefined,
): [why: string, EndDetails] {
  const { what, status, retryAfterMs, begun } = answer;
  if (isOverflow(answer)) {
    const remedy = server ? `; ${windowRemedy(server)}` : '';
    return [`the task does not fit the model's context window: ${what}${remedy}`, { isOwn: true }];
  }
  if (status !== undefined) return [what, { status, retryAfterMs }];
  return [what, begun ? { isOwn: true } : { isOwn: true, isUnreachable: true }];
}

/**
 * Ollama reports no overflow, but drops the oldest message, which is the task. So its requests and
 * replies must fit beforehand.
 */
async function askOnce(
  history: History,
  signal: AbortSignal,
  limits: ConversationLimits,
  io: ConversationIo,
): Promise<ModelResponse> {
  const { window = Infinity, server, idleMs } = limits;
  const { instructions, messages, tokens } = history;
  const outputTokensMax =
    server?.kind === 'Ollama' && window < Infinity ? window - tokens : undefined;
  if (outputTokensMax !== undefined && outputTokensMax < window / 8) {
    const what = `the request has about ${tokens} tokens, and the context size is ${window}`;
    return { ok: false, what, retryable: false, retryAfterMs: null, begun: false };
  }

  const answer = await io.ask({
    instructions,
    messages,
    signal,
    tools: io.tools,
    idleMs,
    outputTokensMax,
  });
  if (!answer.ok || answer.tokens === null) return answer;
  const { input, output } = answer.tokens;
  history.calibrate(input);
  const hasFilledWindow =
    answer.finish === 'length' && output >= (outputTokensMax ?? window - input - 1);
  return hasFilledWindow ? { ...answer, finish: 'window' } : answer;
}

/**
 * Sends a request, shortens it for as long as it is too long, and retries transient failures up to
 * `TRIES_MAX` tries or the deadline. A request that exceeds the provider's quota or usage limit is
 * not retried.
 */
async function askWithRetries(
  history: History,
  signal: AbortSignal,
  limits: ConversationLimits,
  io: ConversationIo,
  spending: Spending,
): Promise<ModelResponse> {
  for (let tries = 1; ; tries++) {
    let answer: ModelResponse;
    do {
      answer = await askOnce(history, signal, limits, io);
      spending.add(answer);
    } while (isOverflow(answer) && history.shorten());
    if (answer.ok || !answer.retryable || isUnparsableCall(answer)) return answer;
    // The slots of llama.cpp share its cache, so the request may fit later.
    if (isOverflow(answer) && limits.server?.kind !== 'llama.cpp') return answer;

    const { what: message, status = null, retryAfterMs } = answer;
    const refusal =
      status === null ? null : classifyProviderError({ message, status, retryAfterMs })?.kind;
    if (refusal === 'quota' || refusal === 'usage-limit') return answer;
    if (tries === TRIES_MAX) return { ...answer, what: `${answer.what} (${TRIES_MAX} tries)` };

    const waitMs =
      answer.retryAfterMs ?? fullJitter(tries - 1, WAIT_BASE_MS, WAIT_CAP_MS, io.random());
    if (io.now() + waitMs >= limits.deadline) {
      return {
        ...answer,
        what: `${answer.what}; the next try would be in ${Math.ceil(waitMs / 1000)} s, after the attempt's time limit`,
      };
    }
    io.say({ type: 'retry', why: answer.what, waitMs });
    await io.wait(waitMs);
  }
}

/**
 * Runs the tool calls in order and appends their results to `messages`. Returns the errors of the
 * calls that were invalid.
 */
async function runToolCalls(
  calls: readonly ModelToolCall[],
  messages: ModelMessage[],
  io: ConversationIo,
  record: (exchange: Omit<ToolExchange, 'step'>) => void,
): Promise<string[]> {
  const problems: string[] = [];
  const answeredCallIds = findAnsweredCalls(messages);
  for (const { id, tool, input, wrong } of calls) {
    const definition = Object.hasOwn(io.tools, tool) ? io.tools[tool] : undefined;
    const inputForLog = (JSON.stringify(input) ?? '').slice(0, INPUT_SHOWN_MAX);
    let result: ToolOutput;
    if (definition === undefined) {
      const known = Object.keys(io.tools).join(', ');
      result = { ok: false, text: `there is no tool ${tool}; there are ${known}` };
    } else if (wrong !== null) {
      result = { ok: false, text: wrong };
    } else {
      result = await definition.run(input);
    }

    // A call is invalid if it names an unknown tool, if the tool rejects its arguments, or if the
    // SDK could not parse it (`wrong` is then the error).
    const hasBadArguments = !result.ok && result.text.startsWith('invalid arguments:');
    if (definition === undefined || wrong !== null || hasBadArguments) {
      problems.push(`${tool}: ${result.text}`.slice(0, 500));
    }
    io.say({ type: 'tool', tool, input: inputForLog, ok: result.ok });
    if (answeredCallIds.has(id)) continue;

    // A cut may have split a surrogate pair.
    const value = Buffer.from(result.text).toString();
    const output = { type: result.ok ? 'text' : 'error-text', value } as const;
    record({
      at: messages.length,
      tool,
      input,
      ok: result.ok,
      isPartial: isPartialView(result.text),
    });
    messages.push({
      role: 'tool',
      content: [{ type: 'tool-result', toolCallId: id, toolName: tool, output }],
    });
  }
  return problems;
}

/**
 * Returns the ids of the latest step's calls that have a result. The SDK adds an error result for
 * each call that it cannot parse.
 */
function findAnsweredCalls(messages: readonly ModelMessage[]): Set<string> {
  const ids = new Set<string>();
  const latest = messages.findLastIndex(({ role }) => role === 'assistant');
  for (const { role, content } of messages.slice(latest)) {
    if (role !== 'tool') continue;
    for (const part of content) if (part.type === 'tool-result') ids.add(part.toolCallId);
  }
  return ids;
}

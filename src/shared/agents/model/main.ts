/**
 * Entry point of Skein's built-in model agent. The runtime starts it in the attempt's clone like any other agent, so the sandbox,
 * limits and ledger apply. The model configuration is in the arguments. The prompt, API key and limits arrive on stdin, because
 * child processes and process listings can expose the environment. It prints NDJSON with the key redacted. It exits with 0 if the
 * model finished on its own, and otherwise with 1 and a message on stderr.
 */
import { text } from 'node:stream/consumers';
import { setTimeout as wait } from 'node:timers/promises';
import { followProxyVariables } from '../../../runtime/embedded/proxy/clients.ts';
import { resolveContextSettings, parseModelArgv } from './model-config.ts';
import { runConversation, type ModelAgentEvent } from './conversation.ts';
import { connectModel, formatModelError } from './provider.ts';
import { createModelTools } from './tools.ts';
import type { Pricing } from '../cost/call-tally.ts';

/** The job that the program reads from stdin, as JSON. */
export interface ModelJob {
  readonly prompt: string;
  /** Text shared by all tasks of the run, placed before the prompt. */
  readonly prefix: string;
  /** The API key, or '' if there is none. */
  readonly key: string;
  /** Cost limit in micro-USD, or null for no limit. */
  readonly budget: number | null;
  /** Absent if the agent has a flat price. */
  readonly pricing?: Pricing;
  /** Time limit for the whole attempt. */
  readonly timeoutMs: number;
  /**
   * The task's own check commands, which the model can run with the `check` tool. They execute code that the model wrote, so the
   * list is empty unless the agent runs in the full sandbox.
   */
  readonly checks: readonly string[];
  /** Whether the model gets the `check` tool even if `checks` is empty. */
  readonly offersCheck: boolean;
  /** Sent with every request to an `openai-compatible` endpoint. */
  readonly headers?: Readonly<Record<string, string>>;
  /** The user's repository, where the AI SDK is resolved if it is not installed beside Skein. */
  readonly project: string;
}

const IDLE_MS = 120_000; // reasoning models can take a minute to send their first token
const GRACE_MS = 2_000; // time to report the timeout before the runtime kills the process
const KEY_LENGTH_MIN = 8; // a shorter key is not redacted, because it could match ordinary text

const job = JSON.parse(await text(process.stdin)) as ModelJob;
const redactKey = (line: string): string =>
  job.key.length < KEY_LENGTH_MIN
    ? line
    : line.replaceAll(job.key, '[key]').replaceAll(JSON.stringify(job.key).slice(1, -1), '[key]');
const printEvent = (event: ModelAgentEvent): void => void process.stdout.write(`${redactKey(JSON.stringify(event))}\n`);

// Disables the SDK's warnings, which are meant for developers and would pollute the output.
Object.assign(globalThis, { AI_SDK_LOG_WARNINGS: false });

followProxyVariables();

/** Runs the attempt. Returns an error message, or '' on success. */
async function runAttempt(): Promise<string> {
  const model = parseModelArgv(['model', ...process.argv.slice(2)]);
  if (model === null) return `these arguments name no model: ${process.argv.slice(2).join(' ')}`;
  const { stepsMax, tokensMax, price } = model;
  const { prune, window } = resolveContextSettings(model);
  const deadline = performance.now() + Math.max(job.timeoutMs - GRACE_MS, job.timeoutMs / 2);
  const askModel = await connectModel(model, job.key, job.project, {
    headers: job.headers ?? {},
    onRejected: (why) => printEvent({ type: 'note', text: why }),
  });
  const env = Object.fromEntries(Object.entries(process.env).filter((pair): pair is [string, string] => pair[1] !== undefined));
  const tools = createModelTools({
    root: process.cwd(),
    checks: job.checks,
    offersCheck: job.offersCheck,
    env,
    signal: AbortSignal.timeout(job.timeoutMs),
  });
  const outcome = await runConversation(
    job.prompt,
    { stepsMax, tokensMax, price, pricing: job.pricing, budget: job.budget, idleMs: IDLE_MS, deadline, prunes: prune, window },
    { ask: askModel, tools, say: printEvent, now: () => performance.now(), wait: (ms) => wait(ms), random: () => Math.random() },
    job.prefix,
  );
  return outcome.ok ? '' : outcome.why;
}

const problem = await runAttempt().catch((error: unknown) => formatModelError(error));
if (problem !== '') process.stderr.write(`${redactKey(problem)}\n`);
// Flush stdout and exit explicitly, so that an open stream or a running check cannot keep the process alive.
process.stdout.write('', () => process.exit(problem === '' ? 0 : 1));

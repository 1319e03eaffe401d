/**
 * Entry point of Skein's built-in model agent. The runtime starts it like any other agent, so the
 * sandbox, limits and ledger apply. The model configuration is in the arguments. The prompt, API
 * key and limits arrive on stdin, because child processes and process listings can expose the
 * environment. It prints NDJSON with the key redacted. It exits with 0 if the model finished on its
 * own, and otherwise with 1 and a message on stderr.
 */
import { realpathSync } from 'node:fs';
import { text } from 'node:stream/consumers';
import { setTimeout as wait } from 'node:timers/promises';
import { awakeNow } from '../../../../../runtime/embedded/awake-clock.ts';
import { followProxyVariables } from '../../../../../runtime/embedded/proxy/clients.ts';
import { type Model, resolveContextSettings, parseModelArgv } from './model-config.ts';
import { runConversation, type ModelAgentEvent } from './conversation.ts';
import { connectModel, formatModelError } from './provider.ts';
import { withServerFacts } from './server-report.ts';
import { Session, type SessionJob } from './session.ts';
import { type Seat, SlotCache } from './slot-cache.ts';
import { type Command, createModelTools, type ToolOutput } from './tools.ts';
import { callControl } from '../../../../../runtime/embedded/control/host-file.ts';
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
  /** The checks that the prompt lists. */
  readonly checks: readonly Command[];
  readonly checksOmitted?: number | undefined;
  /**
   * Where the run accepts commands. They execute code that the model wrote, so it exists only in
   * the full sandbox.
   */
  readonly commandSocket?: string | undefined;
  readonly seat?: Seat;
  /** Absent if the conversation is not stored. */
  readonly session?: SessionJob;
  /** Sent with every request to an `openai-compatible` endpoint. */
  readonly headers?: Readonly<Record<string, string>>;
  /** The user's repository, where the AI SDK is resolved if it is not installed beside Skein. */
  readonly project: string;
}

const IDLE_MS = 120_000;
const TIMER_MS_MAX = 2 ** 31 - 1; // for waits that only the attempt's time limit ends
const GRACE_MS = 2_000; // time to report the timeout before the runtime kills the process
const KEY_LENGTH_MIN = 8; // a shorter key is not redacted, because it could match ordinary text

const job = JSON.parse(await text(process.stdin)) as ModelJob;
const redactKey = (line: string): string =>
  job.key.length < KEY_LENGTH_MIN
    ? line
    : line.replaceAll(job.key, '[key]').replaceAll(JSON.stringify(job.key).slice(1, -1), '[key]');
const printEvent = (event: ModelAgentEvent): void =>
  void process.stdout.write(`${redactKey(JSON.stringify(event))}\n`);

// Disables the SDK's warnings, which are meant for developers and would pollute the output.
Object.assign(globalThis, { AI_SDK_LOG_WARNINGS: false });

followProxyVariables();

/** Runs the attempt. Returns an error message, or '' on success. */
async function runAttempt(): Promise<string> {
  const planned = parseModelArgv(['model', ...process.argv.slice(2)]);
  if (planned === null) return `these arguments name no model: ${process.argv.slice(2).join(' ')}`;
  const deadline = awakeNow() + Math.max(job.timeoutMs - GRACE_MS, job.timeoutMs / 2);

  // The server may have been restarted with other settings since the run was planned.
  const model = await withServerFacts(planned, job.key);
  const { stepsMax, tokensMax, price, server } = model;
  const { prune: prunes, window } = resolveContextSettings(model);
  const askModel = await connectModel(model, job.key, job.project, {
    headers: job.headers ?? {},
    slots: slotCache(model),
    onRejected: (why) => printEvent({ type: 'note', text: why }),
  });

  const { checks, checksOmitted, commandSocket, pricing, budget } = job;
  const root = realpathSync(process.env['SKEIN_WORKSPACE'] ?? process.cwd());
  const session =
    job.session && new Session(job.session, job.prompt, `${model.provider}/${model.name}`, root);
  const tools = createModelTools({
    root,
    checks,
    checksOmitted,
    runCommand:
      commandSocket === undefined ? undefined : (command) => sendCommand(commandSocket, command),
    hasShell: model.shell,
    window,
    env: process.env,
  });

  // A local server also pauses within a reply: for the prefill of another request, or until a tool
  // call is complete.
  const idleMs = server === undefined ? IDLE_MS : TIMER_MS_MAX;
  const outcome = await runConversation(
    job.prompt,
    { stepsMax, tokensMax, price, pricing, budget, idleMs, deadline, prunes, window, server },
    {
      ask: askModel,
      tools,
      session,
      say: printEvent,
      now: awakeNow,
      wait: (ms) => wait(ms),
      random: () => Math.random(),
    },
    job.prefix,
  );
  return outcome.ok ? '' : outcome.why;
}

function slotCache({ server, context }: Model): SlotCache | undefined {
  const { seat, prefix } = job;
  const sharesPrefix = prefix !== '' && context?.cache !== 'none';
  if (!sharesPrefix || server?.slots === undefined || seat === undefined) return undefined;
  return new SlotCache(server.slots, seat, prefix);
}

async function sendCommand(socket: string, command: Command): Promise<ToolOutput> {
  const answer = await callControl(socket, { verb: 'run', command }, TIMER_MS_MAX);
  if (typeof answer === 'string') return { ok: false, text: `the run ${answer}` };
  return answer.ok ? (answer['output'] as ToolOutput) : { ok: false, text: answer.detail };
}

const problem = await runAttempt().catch((error: unknown) => formatModelError(error));
if (problem !== '') process.stderr.write(`${redactKey(problem)}\n`);
// Flush stdout and exit explicitly, so that an open stream or a running check cannot keep the
// process alive.
process.stdout.write('', () => process.exit(problem === '' ? 0 : 1));

/**
 * The MCP server behind `skein mcp`, on standard input and output. A tool call either calls a
 * function of `operations/`, sends a message to a fleet, or starts a run in a child process. A
 * tool's `does` is its description, `takes` its input schema, and `reads` says whether it is
 * read-only.
 */
import type { CallToolResult, ServerContext } from '@modelcontextprotocol/server';
import { parseJson } from '../../core/kernel/parse-json.ts';
import type { MessageClient } from '../../features/fleet/index.ts';
import { serveMemoryTools } from '../../features/runs/agents/context/attempt-memory.ts';
import type { Outcome } from '../../platform/index.ts';
import { ProblemError } from '../../platform/problem.ts';
import { Calls, encodeTasks } from '../shared/calls.ts';
import { CHECK_SETTINGS } from '../shared/flags.ts';
import { problemDocument } from '../shared/surface.ts';
import { exactToolCalls } from './exact-input.ts';
import { registerFleetTools } from './fleet-tools.ts';
import { RUN_TOOL, type Tool, TOOLS, type ToolContext } from './tools.ts';

const WAIT_S = 50; // many clients time out after a minute
/** The most characters of a tool result. A longer result is cut, with a note. */
const TEXT_MAX = 200_000;

const INSTRUCTIONS =
  'Skein runs agents on this repository and records what happened. Call recall before you start work here, and learn to store what the next agent should know. A task in the state landed passed the checks of this repository and is ready on the branch of its run: tell the user, who brings it to their own branch with skein land. The inbox field of status and review lists all tasks that need the user, and explain shows why one failed. A task in the state held needs review: tell the user, who decides with skein approve or skein reject. A task in the state needs-input has a question: tell the user, who answers with skein reply. Do not run these commands yourself.';

export interface McpOptions extends ToolContext {
  /**
   * The command-line flags for every run that the client starts. Null if the client may not start
   * runs.
   */
  readonly runFlags: readonly string[] | null;
  /** The fleet whose contracts become tools. */
  readonly fleet?: MessageClient | undefined;
  /**
   * Set if a coding agent started this server during an attempt at a task. It is the path of the
   * socket through which that attempt reaches the run's memory. The client then gets only the
   * memory tools.
   */
  readonly attempt?: string | null;
  /** The environment of the child processes. */
  readonly env?: NodeJS.ProcessEnv;
}

/** Starts serving. `close` also stops the commands that are still running. */
export async function serveMcp(options: McpOptions): Promise<Outcome<{ close(): Promise<void> }>> {
  const { surface, runFlags, fleet, env, attempt = null } = options;
  const sdk = await loadSdk();
  if (sdk === null) {
    const what = 'skein mcp needs the package @modelcontextprotocol/server, which is not installed';
    return {
      ok: false,
      problem: {
        kind: 'missing',
        what,
        details: [],
        next: 'npm install @modelcontextprotocol/server@2',
      },
    };
  }
  if (attempt !== null) return { ok: true, value: await serveMemoryTools(attempt) };
  const { McpServer, fromJsonSchema, serveStdio, StdioServerTransport } = sdk;
  const calls = new Calls(surface.cwd, { isForClient: runFlags !== null });
  // `recall` and `learn` run one at a time, because both may open the same memory.
  let last: Promise<unknown> = Promise.resolve();
  const serialized = (call: () => Promise<unknown>): Promise<unknown> =>
    (last = last.catch(() => {}).then(call));
  const requests = process.stdin.pipe(exactToolCalls((line) => process.stdout.write(line)));
  process.stdin.once('error', (error) => requests.destroy(error));
  const createServer = (): InstanceType<typeof McpServer> => {
    const mcp = new McpServer(
      { name: 'skein', version: surface.versions.skein },
      { instructions: INSTRUCTIONS },
    );
    for (const tool of runFlags === null ? TOOLS : [...TOOLS, RUN_TOOL]) {
      mcp.registerTool(
        tool.name,
        {
          description: tool.does,
          inputSchema: fromJsonSchema(
            tool.takes as unknown as Parameters<typeof fromJsonSchema>[0],
          ),
          annotations: {
            readOnlyHint: tool.reads,
            destructiveHint: tool.name === 'halt',
            openWorldHint: tool === RUN_TOOL,
          },
        },
        (input, context) => {
          // A tool's `answer` computes its result in this process. Those without one start a child
          // process instead.
          const { name, answer: call } = tool;
          if (name === 'check') return startCheck(input, runFlags ?? [], context, calls, env);
          if (call === null) return startRun(tool, input, runFlags ?? [], context, calls, env);
          return documentToToolResult(
            name === 'recall' || name === 'learn'
              ? serialized(() => call(input, options))
              : call(input, options),
          );
        },
      );
    }
    if (fleet !== undefined) registerFleetTools(mcp, sdk, fleet);
    return mcp;
  };
  const server = serveStdio(createServer, { transport: new StdioServerTransport(requests) });
  const close = async (): Promise<void> => {
    await Promise.allSettled([calls.end(), last]);
    await server.close();
    process.stdin.unpipe(requests);
  };
  return { ok: true, value: { close } };
}

/** Loads the MCP SDK, which is an optional dependency. Returns null if it is not installed. */
async function loadSdk(): Promise<
  | (typeof import('@modelcontextprotocol/server') &
      typeof import('@modelcontextprotocol/server/stdio'))
  | null
> {
  try {
    const [server, stdio] = await Promise.all([
      import('@modelcontextprotocol/server'),
      import('@modelcontextprotocol/server/stdio'),
    ]);
    return { ...server, ...stdio };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_MODULE_NOT_FOUND') throw error;
    return null;
  }
}

/** Converts the JSON document of an operation, or its `ProblemError`, to a tool result. */
async function documentToToolResult(pending: Promise<unknown>): Promise<CallToolResult> {
  const document = await pending.catch((error: unknown) => {
    if (!(error instanceof ProblemError)) throw error;
    return problemDocument(error.problem);
  });
  return toToolResult(document, '');
}

/**
 * Runs `skein run` or `skein plan` in a child process with the flags `extraFlags`, and forwards its
 * progress lines to the client. Resolves when the command exits. If a run takes longer than
 * `wait_s`, this resolves early with the run's number, and the run continues.
 */
async function startRun(
  tool: Tool,
  input: unknown,
  extraFlags: readonly string[],
  { mcpReq: { signal, notify, _meta } }: ServerContext,
  calls: Calls,
  env: NodeJS.ProcessEnv | undefined,
): Promise<CallToolResult> {
  const { tasks = [] } = input as { readonly tasks?: readonly string[] };
  const { progressToken } = _meta ?? {};
  let progress = 0;
  let isAnswered = false;
  const onLine = (message: string): void => {
    // MCP allows progress only while a request is open, and a run can outlive its request.
    if (progressToken === undefined || isAnswered || signal.aborted) return;
    void notify({
      method: 'notifications/progress',
      params: { progressToken, progress: (progress += 1), message },
    }).catch(() => {});
  };
  const call = calls.start(
    [tool.name, ...extraFlags, ...(tasks.length > 0 ? ['-'] : [])],
    onLine,
    encodeTasks(tasks),
    env,
  );
  signal.addEventListener('abort', call.stop, { once: true });
  if (tool !== RUN_TOOL) return textToToolResult(await call.document);
  const wait = (input as { readonly wait_s?: number }).wait_s ?? WAIT_S;
  const timeout = new Promise<null>((resolve) => setTimeout(resolve, wait * 1000, null).unref());
  const document = await Promise.race([call.document, timeout]);
  if (document !== null) return textToToolResult(document);
  // The run outlives this tool call, so the call's cancellation must no longer stop it.
  signal.removeEventListener('abort', call.stop);
  isAnswered = true;
  const run = call.run.then((number) =>
    JSON.stringify({ run: number, state: 'running', next: 'call the status tool for this run' }),
  );
  // A run that fails to start never gets a number.
  return textToToolResult(await Promise.race([run, call.document]));
}

/**
 * Runs `skein check` in a child process, with those of the server's `runFlags` that apply to it.
 */
async function startCheck(
  input: unknown,
  runFlags: readonly string[],
  { mcpReq: { signal } }: ServerContext,
  calls: Calls,
  env: NodeJS.ProcessEnv | undefined,
): Promise<CallToolResult> {
  const { change, ...named } = input as {
    readonly change?: string;
    readonly base?: string;
    readonly message?: string;
  };
  const settings = runFlags.filter((flag) =>
    Object.hasOwn(CHECK_SETTINGS, flag.slice(2).split('=')[0]!),
  );
  const own = Object.entries(named).map(([name, value]) => `--${name}=${value}`);
  const call = calls.start(
    ['check', ...settings, ...own, ...(change === undefined ? [] : ['--', change])],
    undefined,
    '',
    env,
  );
  signal.addEventListener('abort', call.stop, { once: true });
  return textToToolResult(await call.document);
}

function textToToolResult(text: string): CallToolResult {
  return toToolResult(parseJson(text, null), text);
}

/**
 * Formats a document as a tool result, without indentation, because the client pays for every
 * token. `text` is used if the document is null.
 */
function toToolResult(found: unknown, text: string): CallToolResult {
  const document = found as { readonly schema?: string } | null;
  const compact = document === null ? text : JSON.stringify(document);
  const clipped =
    compact.length > TEXT_MAX
      ? `${compact.slice(0, TEXT_MAX)}\n(${compact.length - TEXT_MAX} more characters)`
      : compact;
  return {
    content: [{ type: 'text', text: clipped }],
    isError: document === null || document.schema === 'skein.problem.v1',
  };
}

/**
 * `skein mcp`: an agent uses Skein from its own program, over stdin and stdout (Model Context Protocol). Each call is a process of its
 * own, as on a terminal. It can read, remember and halt; to start runs takes --run, with the agents and limits that stand beside it.
 */
import type { CallToolResult, ServerContext } from '@modelcontextprotocol/server';
import { Calls, flagsOfRun, parsed, tasksOf } from '../../shared/calls.ts';
import type { Parsed } from '../../shared/flags.ts';
import { RUN_TOOL, type Tool, TOOLS } from '../../mcp/tools.ts';
import { type ExitCode, fail, type Surface } from '../../shared/surface.ts';

const WAIT_S = 50; // many callers give up after a minute
const TEXT_MAX = 200_000;

const ABOUT =
  'Skein runs fleets of agents on this repository and proves what happened. recall before you begin something here, and learn what the next one should know. A task that landed passed the checks of this repository; explain says why one did not. A task in the state held needs review: tell the user, who decides with skein approve or skein reject. Do not run these commands yourself.';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const sdk = await load();
  if (sdk === null) {
    const install = 'npm install @modelcontextprotocol/server@2';
    const what = 'the package that speaks MCP is not installed';
    return fail(surface, false, { kind: 'missing', what, details: [], next: install });
  }
  const { McpServer, fromJsonSchema, serveStdio } = sdk;
  const own = flags.on('run') ? flagsOfRun(flags) : [];
  const tools = flags.on('run') ? [...TOOLS, RUN_TOOL] : TOOLS;
  const calls = new Calls(surface.cwd);
  const ended = new Promise<void>((resolve) => {
    process.stdin.once('end', resolve).once('close', resolve);
    surface.onSignal(() => resolve());
  });
  const server = serveStdio(() => {
    const mcp = new McpServer({ name: 'skein', version: surface.versions.skein }, { instructions: ABOUT });
    for (const tool of tools)
      mcp.registerTool(
        tool.name,
        {
          description: tool.does,
          inputSchema: fromJsonSchema(tool.takes as unknown as Parameters<typeof fromJsonSchema>[0]),
          annotations: { readOnlyHint: tool.reads, destructiveHint: tool.name === 'halt', openWorldHint: tool === RUN_TOOL },
        },
        (input, context) => called(tool, input, tool === RUN_TOOL || tool.name === 'plan' ? own : [], context, calls),
      );
    return mcp;
  });
  await ended;
  await calls.end();
  await server.close();
  return 0;
}

async function load(): Promise<
  (typeof import('@modelcontextprotocol/server') & typeof import('@modelcontextprotocol/server/stdio')) | null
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

/** Answers when the call ended; a run that takes longer than its caller waits goes on. */
async function called(
  tool: Tool,
  input: unknown,
  more: readonly string[],
  { mcpReq: { signal, notify, _meta } }: ServerContext,
  calls: Calls,
): Promise<CallToolResult> {
  const [name, ...words] = tool.args(input);
  const { tasks = [] } = input as { readonly tasks?: readonly string[] };
  const { progressToken } = _meta ?? {};
  let progress = 0;
  const heard = (message: string): void => {
    if (progressToken === undefined) return;
    void notify({ method: 'notifications/progress', params: { progressToken, progress: (progress += 1), message } }).catch(
      () => {},
    );
  };
  const call = calls.start([name!, ...more, ...words, ...(tasks.length > 0 ? ['-'] : [])], heard, tasksOf(tasks));
  signal.addEventListener('abort', call.stop, { once: true });
  if (tool !== RUN_TOOL) return answer(await call.document);
  const wait = (input as { readonly wait_s?: number }).wait_s ?? WAIT_S;
  const over = new Promise<null>((resolve) => setTimeout(resolve, wait * 1000, null).unref());
  const document = await Promise.race([call.document, over]);
  if (document !== null) return answer(document);
  signal.removeEventListener('abort', call.stop);
  const run = call.run.then((its) => JSON.stringify({ run: its, state: 'running', next: 'ask for its status' }));
  return answer(await Promise.race([run, call.document])); // one that is refused never has a number
}

/** A document without the blanks that people like: callers pay for each. */
function answer(text: string): CallToolResult {
  const document = parsed(text) as { readonly schema?: string } | null;
  const said = document === null ? text : JSON.stringify(document);
  const cut = said.length > TEXT_MAX ? `${said.slice(0, TEXT_MAX)}\n(${said.length - TEXT_MAX} more characters)` : said;
  return { content: [{ type: 'text', text: cut }], isError: document === null || document.schema === 'skein.problem.v1' };
}

/** Refuses a name in `toolSteps` that no tool has, because its options would silently not apply. */
import type { RunContext } from '@openai/agents';
import { InvalidOptionError } from '../../../../core/kernel/index.ts';
import { asFinal } from '../../engine/failures.ts';
import { warnOnce } from '../durable-calls.ts';
import { retryOutage } from '../run-setup.ts';
import { reachableAgents } from './agents.ts';
import type { AnyAgent, RunScope } from './scope.ts';
import { isAgentTool } from './tools.ts';
import { contextState } from '../run-state.ts';

/**
 * The SDK does not reveal the agent behind `asTool`, so a name is refused only once all such agents
 * have started.
 */
export class ToolNameCheck {
  readonly #agents = new Set<AnyAgent>();
  /** For each tool from `asTool`, by its name: whether its agent is known. */
  readonly #agentTools = new Map<string, boolean>();

  /**
   * Call with the first agent of the run, and of each sub-agent's run. `toolName` is the tool that
   * has started the latter.
   */
  async add(
    { ctx, options }: RunScope,
    first: AnyAgent,
    runContext: RunContext,
    toolName?: string,
  ): Promise<void> {
    const state = contextState(ctx);
    const { toolNames: names } = state;
    if (toolName !== undefined) this.#agentTools.set(toolName, true);
    for (const agent of reachableAgents(first)) {
      this.#agents.add(agent);
      for (const tool of agent.tools) {
        names.add(tool.name);
        if (isAgentTool(tool) && !this.#agentTools.has(tool.name)) {
          this.#agentTools.set(tool.name, false);
        }
      }
    }
    const findUnknown = (): string | undefined =>
      Object.keys(options.toolSteps ?? {}).find((name) => !names.has(name));
    if (findUnknown() === undefined || [...this.#agentTools.values()].includes(false)) return;
    // A server's whole list counts, because a filter may offer a tool only later in the run.
    const lists = [...this.#agents].flatMap((agent) => [
      ...agent.mcpServers.map((server) => server.listTools()),
      agent.getMcpTools(runContext),
    ]);
    const listed = await Promise.all(lists).catch((error: unknown) =>
      retryOutage(ctx, options.modelStep, error),
    );
    for (const { name } of listed.flat()) {
      names.add(name).add(name.replaceAll(/[^a-zA-Z0-9]/g, '_'));
    }
    const unknown = findUnknown();
    if (unknown === undefined) return;
    const known = [...names].join(', ') || 'none';
    const problem = `durableRun: "toolSteps" names the unknown tool ${unknown}; the tools are: ${known}`;
    if (state.hasVaryingTools !== true) throw asFinal(new InvalidOptionError(problem));
    warnOnce(problem);
  }
}

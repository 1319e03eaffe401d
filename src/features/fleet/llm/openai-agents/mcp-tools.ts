/**
 * Lists an agent's tools so that an outage of one of its MCP servers is retried, both now and when
 * a tool is called.
 */
import type { Tool } from '@openai/agents';
import { isToolRetryable } from '../retries.ts';
import { retryOutage } from '../run-setup.ts';
import { TOOL_FAILED } from './changed-tools.ts';
import type { AnyAgent, RunScope } from './scope.ts';

export async function listTools(
  scope: RunScope,
  agent: AnyAgent,
  ...args: Parameters<AnyAgent['getAllTools']>
): Promise<Tool[]> {
  if (agent.mcpServers.length === 0) return await agent.getAllTools(...args);
  const mcpConfig = { errorFunction: throwOutage, ...agent.mcpConfig };
  try {
    return await Object.assign(Object.create(agent) as AnyAgent, { mcpConfig }).getAllTools(
      ...args,
    );
  } catch (error) {
    return await retryOutage(scope.ctx, scope.options.modelStep, error);
  }
}

/** The SDK would turn an outage into text for the model, before the tool's step could retry it. */
function throwOutage({ error }: { readonly error: unknown }): string {
  if (isToolRetryable(error)) throw error;
  return TOOL_FAILED;
}

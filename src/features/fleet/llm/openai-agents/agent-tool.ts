/** A tool of the OpenAI Agents SDK that calls another agent of the fleet. */
import type { FunctionTool, ToolInputParameters } from '@openai/agents';
import { checkArgument, errorMessage, is } from '../../../../core/kernel/index.ts';
import type { Contract } from '../../../../core/protocol/index.ts';
import type { Agent } from '../../engine/definition/agent.ts';
import { type AgentToolOptions, CALLS_AGENT, toSubAgent } from '../sub-agents.ts';
import { sdk } from './sdk.ts';

/**
 * Makes a tool that calls another agent of the fleet, for the caller's user and from the caller's
 * budget. That agent's text and approval requests reach the caller's chat, and the model gets its
 * result. `agent` is a chat agent, an agent that offers one contract, or such a contract. The
 * tool's `name` defaults to that of the chat agent or the contract.
 *
 * @throws InvalidOptionError if the agent does not offer exactly one contract, or an option is
 *   invalid.
 * @example
 * const tools = [agentTool(billing, { description: 'Answers questions about invoices, and refunds orders' })];
 */
export function agentTool(
  agent: Agent | Contract,
  options: AgentToolOptions & { readonly name?: string },
): FunctionTool<unknown, ToolInputParameters> {
  checkArgument('agentTool', 'options', options, is.object);
  const { name: givenName, ...own } = options;
  checkArgument('agentTool', 'name', givenName, is.optional(is.text));
  const { name, schema, call } = toSubAgent(agent, own);
  const tool = sdk().tool({
    ...own,
    name: givenName ?? name,
    parameters: schema as {
      type: 'object';
      properties: {};
      required: [];
      additionalProperties: true;
    },
    strict: false,
    execute: call,
    // The SDK's default hides the cause, and tells the model to try again.
    errorFunction: (_, error) => `An error occurred while running the tool: ${errorMessage(error)}`,
  });
  return Object.assign(tool as FunctionTool<unknown, ToolInputParameters>, { [CALLS_AGENT]: true });
}

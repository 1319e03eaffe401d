/** A tool of the AI SDK that calls another agent of the fleet. */
import type { JSONSchema7, Tool } from 'ai';
import type { Contract } from '../../../../core/protocol/index.ts';
import { sdk } from '../../../../platform/llm/ai-sdk.ts';
import type { Agent } from '../../engine/definition/agent.ts';
import { type AgentToolOptions, CALLS_AGENT, toSubAgent } from '../sub-agents.ts';

/**
 * Makes a tool that calls another agent of the fleet, for the caller's user and from the caller's
 * budget. That agent's text and approval requests reach the caller's chat, and the model gets its
 * result. `agent` is a chat agent, an agent that offers one contract, or such a contract.
 *
 * @throws InvalidOptionError if the agent does not offer exactly one contract, or an option is
 *   invalid.
 * @example
 * const tools = { billing: agentTool(billing, { description: 'Answers questions about invoices, and refunds orders' }) };
 */
export function agentTool(
  agent: Agent | Contract,
  options: AgentToolOptions,
): Tool<Record<string, unknown>, unknown> {
  const { schema, call } = toSubAgent(agent, options);
  const inputSchema = sdk().jsonSchema<Record<string, unknown>>(schema as JSONSchema7);
  return Object.assign({ ...options, inputSchema, execute: call }, { [CALLS_AGENT]: true });
}

/**
 * The system agent behind `ctx.authorize`, which asks whether a tool call may proceed. Its handler
 * does nothing: the policy gate decides, by allowing or denying the message to this agent, or
 * holding it for approval.
 */
import { type Contract, defineContract, Type } from '../../../core/protocol/index.ts';
import { TOOL_AGENT, TOOL_TYPE } from '../engine/core/index.ts';
import { agent } from '../engine/definition/agent.ts';
import type { Agent } from '../engine/index.ts';

const ToolCall: Contract<{ tool: string; input: unknown; approval?: string }> = defineContract(
  TOOL_TYPE,
  Type.Object({
    tool: Type.String(),
    input: Type.Unknown(),
    approval: Type.Optional(Type.String()),
  }),
);

/** It returns the input, so that the caller's step log has what was approved. */
export function toolAgent(): Agent {
  return agent(TOOL_AGENT, { offers: [ToolCall], concurrency: 64 }, ({ input }) => ({ input }));
}

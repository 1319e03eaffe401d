/** The system agent behind `ctx.authorize`. The policy gate does the work, by holding or denying the message that would start it. */
import { type Contract, defineContract, Type } from '../../core/protocol/index.ts';
import { TOOL_AGENT, TOOL_TYPE } from '../flow/core/index.ts';
import { agent } from '../flow/open.ts';
import type { Agent } from '../flow/index.ts';

const ToolCall: Contract<{ tool: string; input: unknown; approval?: string }> = defineContract(
  TOOL_TYPE,
  Type.Object({ tool: Type.String(), input: Type.Unknown(), approval: Type.Optional(Type.String()) }),
);

export function toolAgent(): Agent {
  return agent(TOOL_AGENT, { offers: [ToolCall], concurrency: 64 }, () => null);
}

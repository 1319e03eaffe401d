/**
 * The commands that an operator can give a mesh in natural language, in the form of tool calls. Either the built-in grammar or a
 * language model translates a sentence into these calls, and this file validates them.
 */
import type { TObject, TProperties } from 'typebox';
import { Type } from '../../../core/protocol/schemas/schema.ts';
import { schemaLibrary } from '../../../runtime/embedded/schema-library.ts';

interface ToolCall<Tool, Input = object> {
  readonly tool: Tool;
  readonly input: Input;
}

/** The agents that a call applies to: those in `targets`, without those in `except`. Both hold names such as `sector/7`. */
export interface Scope {
  readonly targets: readonly string[];
  readonly except?: readonly string[];
}

export type ReadCall =
  | ToolCall<'status' | 'stuck' | 'conflicts', Partial<Scope>>
  | ToolCall<'recent', { readonly minutes: number }>
  | ToolCall<'slowest' | 'incidents' | 'jobs' | 'on_call' | 'last_broadcast' | 'kpis' | 'daily', { readonly targets?: never }>;
export type ChangeCall =
  | ToolCall<'heal' | 'freeze' | 'thaw' | 'route_around', Scope>
  | ToolCall<'broadcast', { readonly target: string; readonly text: string }>
  | ToolCall<'add', { readonly count: number; readonly class?: string }>
  | ToolCall<'exclude' | 'include', { readonly class: string; readonly capability: string }>
  | ToolCall<'cancel_job', { readonly job: number }>
  | ToolCall<'calibrate'>;
export type Call = ReadCall | ChangeCall;

/** The most targets in one call. It is bounded because the change to each target is prepared separately. */
export const TARGETS_MAX = 128;
const CALLS_MAX = 8;

const Target = Type.String({
  pattern: '^(mesh|it|them|(sector|cluster|agent)/(0|[1-9][0-9]{0,6})|class/[A-F])$',
  description: 'mesh, sector/N, cluster/N, agent/N or class/A to class/F. "it" and "them" refer to the previous answer.',
});
const targets = Type.Array(Target, { minItems: 1, maxItems: TARGETS_MAX });
const scope = { targets, except: Type.Optional(targets) };
const minutes = Type.Integer({ minimum: 1, maximum: 10_080, description: 'How far to look back' });
const agentClass = Type.String({ pattern: '^[A-F]$' });
const routing = { class: agentClass, capability: Type.String({ minLength: 1, maxLength: 64 }) };

const tool = (description: string, properties: TProperties): TObject =>
  Type.Object(properties, { additionalProperties: false, description });

const READS: Readonly<Record<ReadCall['tool'], TObject>> = {
  status: tool('Show the health of the mesh, or of sectors, clusters or agents.', { targets }),
  stuck: tool('Show what busy agents are waiting for.', { targets: Type.Optional(targets) }),
  slowest: tool('List the slowest agents of the mesh.', {}),
  conflicts: tool('List open conflicts, of the mesh or of single agents.', { targets }),
  incidents: tool('List the latest failures.', {}),
  recent: tool('Summarize recent operations, incidents and conflicts.', { minutes }),
  jobs: tool('List running and recently finished jobs.', {}),
  on_call: tool('List the people who are on call.', {}),
  last_broadcast: tool('Show who received the last broadcast, and who did not.', {}),
  kpis: tool('Show key figures beside their targets.', {}),
  daily: tool('Run the daily health check.', {}),
};

const CHANGES: Readonly<Record<ChangeCall['tool'], TObject>> = {
  heal: tool('Restart offline agents, reload quarantined ones and close circuit breakers.', scope),
  freeze: tool('Give agents no new work. Only whole sectors can be excepted.', scope),
  thaw: tool('End a freeze.', { targets }),
  route_around: tool('Give agents no work until they are healed.', { targets }),
  broadcast: tool('Send a message to agents now.', { target: Target, text: Type.String({ minLength: 1 }) }),
  add: tool('Add agents.', { count: Type.Integer({ minimum: 1, maximum: 1_000_000 }), class: Type.Optional(agentClass) }),
  exclude: tool('Stop routing a capability to a class of agents.', routing),
  include: tool('Route an excluded capability to a class again.', routing),
  cancel_job: tool('Cancel a job.', { job: Type.Integer({ minimum: 1, maximum: Number.MAX_SAFE_INTEGER }) }),
  calibrate: tool('Measure the latency of all agents again.', {}),
};

/**
 * The input schema of every tool, by name. A change first becomes a plan that the operator must confirm with "yes". There is
 * deliberately no tool for confirming, so that a model cannot do it.
 */
export const TOOLS: Readonly<Record<string, TObject>> = { ...READS, ...CHANGES };

export function isChange(call: Call): call is ChangeCall {
  return Object.hasOwn(CHANGES, call.tool);
}

/** Returns the calls, or what is wrong with the first invalid one. */
export function checkCalls(calls: readonly unknown[]): readonly Call[] | string {
  if (calls.length > CALLS_MAX) return `a sentence can hold at most ${CALLS_MAX} commands, not ${calls.length}`;
  for (const call of calls) {
    const { tool: name, input } = Object(call) as { readonly tool?: unknown; readonly input?: unknown };
    if (typeof name !== 'string' || !Object.hasOwn(TOOLS, name)) return `there is no command ${JSON.stringify(name)}`;
    const [isValid, [error]] = schemaLibrary().Errors(TOOLS[name]!, input);
    if (isValid) continue;
    return `invalid arguments for ${name}: ${`${error?.instancePath.slice(1)} ${error?.message}`.trim()}`;
  }
  return calls as readonly Call[];
}

/**
 * The commands that an operator can give a mesh in natural language, in the form of tool calls.
 * Either the built-in grammar or a language model translates a sentence into these calls, and this
 * file validates them.
 */
import type { TObject, TProperties, TString } from 'typebox';
import { Type } from '../../../../core/protocol/schemas/schema.ts';
import { schemaLibrary } from '../../../../runtime/embedded/schema-library.ts';

interface ToolCall<Tool, Input = object> {
  readonly tool: Tool;
  readonly input: Input;
}

/**
 * The agents that a call applies to: those in `targets`, without those in `except`. Both hold names
 * such as `sector/7`.
 */
export interface Scope {
  readonly targets: readonly string[];
  readonly except?: readonly string[];
}

type ReadCall =
  | ToolCall<'status' | 'conflicts', Partial<Scope>>
  | ToolCall<'slowest' | 'incidents' | 'on_call', { readonly targets?: never }>;
type ChangeCall =
  | ToolCall<'heal' | 'freeze' | 'thaw' | 'route_around', Scope>
  | ToolCall<'broadcast' | 'ask' | 'delegate', { readonly target: string; readonly text: string }>
  | ToolCall<'exclude' | 'include', { readonly class: string; readonly capability: string }>
  | ToolCall<'calibrate', { readonly targets?: never }>;
export type Call = ReadCall | ChangeCall;
type Tools = Readonly<Record<Call['tool'], TObject>>;

/**
 * The most targets in one call. It is bounded because the change to each target is prepared
 * separately.
 */
export const TARGETS_MAX = 128;
const CALLS_MAX = 8;

const READS: readonly Call['tool'][] = ['status', 'conflicts', 'slowest', 'incidents', 'on_call'];

/** The tools of the grammar, to which each name has been given as a number. */
export const GRAMMAR_TOOLS: Tools = defineTools(
  Type.String({
    pattern: '^(mesh|it|them|(sector|cluster|agent)/(0|[1-9][0-9]{0,6})|class/[A-F])$',
  }),
);

/**
 * The tools of a model. There is deliberately none for confirming a plan, so that a model cannot do
 * it.
 */
export const MODEL_TOOLS: Tools = defineTools(
  Type.String({
    minLength: 1,
    maxLength: 200,
    description:
      'mesh for all members, the name of a member or agent as the operator wrote it, sector/NAME, cluster/NAME, or class/A to class/F. "it" and "them" refer to the previous answer.',
  }),
);

export function isChange(call: Call): call is ChangeCall {
  return !READS.includes(call.tool);
}

/** Returns the calls, or what is wrong with the first invalid one. */
export function checkCalls(calls: readonly unknown[], tools: Tools): readonly Call[] | string {
  if (calls.length > CALLS_MAX) {
    return `a sentence can hold at most ${CALLS_MAX} commands, not ${calls.length}`;
  }
  for (const call of calls) {
    const { tool: name, input } = Object(call) as {
      readonly tool?: unknown;
      readonly input?: unknown;
    };
    if (typeof name !== 'string' || !Object.hasOwn(tools, name)) {
      return `there is no command ${JSON.stringify(name)}`;
    }
    const [isValid, [error]] = schemaLibrary().Errors(tools[name as Call['tool']], input);
    if (isValid) continue;
    return `invalid arguments for ${name}: ${`${error?.instancePath.slice(1)} ${error?.message}`.trim()}`;
  }
  return calls as readonly Call[];
}

function defineTools(target: TString): Tools {
  const targets = Type.Array(target, { minItems: 1, maxItems: TARGETS_MAX });
  const scope = { targets, except: Type.Optional(targets) };
  const message = { target, text: Type.String({ minLength: 1 }) };
  const routing = {
    class: Type.String({ pattern: '^[A-F]$' }),
    capability: Type.String({ minLength: 1, maxLength: 128 }),
  };
  const tool = (description: string, properties: TProperties): TObject =>
    Type.Object(properties, { additionalProperties: false, description });

  return {
    status: tool('Show the health of members.', { targets }),
    slowest: tool('List the slowest members of the mesh.', {}),
    conflicts: tool('List the open conflicts of members.', { targets }),
    incidents: tool('List what is wrong in the mesh.', {}),
    on_call: tool('List the people, and whether they are on call.', {}),
    exclude: tool('Stop routing a capability to a class of members.', routing),
    include: tool('Route an excluded capability to a class again.', routing),
    calibrate: tool(
      'Discard the measured times of all members, so that they are measured again.',
      {},
    ),
    heal: tool('End the quarantine of members and close their circuit breakers.', scope),
    freeze: tool('Quarantine members, so that they get no new work until they are healed.', scope),
    thaw: tool('End a freeze.', { targets }),
    route_around: tool('Give members no work until they are healed.', { targets }),
    broadcast: tool('Send a message to members now.', message),
    ask: tool('Ask members a question.', message),
    delegate: tool('Give a task to the best-suited member of the target.', message),
  };
}

/**
 * Lets a replay pass the stored calls of tools that have changed or are gone. The SDK would end the
 * run at an unknown tool.
 */
import type { FunctionTool, ModelRequest, Tool, ToolGuardrailFunctionOutput } from '@openai/agents';
import { isPlainObject } from '../../../../core/kernel/index.ts';
import { operationsAhead } from '../../engine/execution/run-log.ts';
import { notRun } from '../stored-decisions.ts';
import type { RunScope } from './scope.ts';
import { sdk } from './sdk.ts';

/** What the SDK tells the model about any error of a tool that has no `errorFunction`. */
export const TOOL_FAILED = 'An error occurred while running the tool. Please try again.';
/** The description by which a stand-in is recognized in a request. */
const STAND_IN = 'skein: a removed tool';

/** A stand-in for each tool that has stored calls and is not among `names`. */
export function standInsFor(scope: RunScope, names: readonly string[]): Tool[] {
  const { tool, toolNamespace } = sdk();
  const removed = [...scope.calls.decisions.tools].filter((name) => !names.includes(name));
  return removed.flatMap((qualified) => {
    const dot = qualified.lastIndexOf('.');
    const standIn = tool({
      name: qualified.slice(dot + 1),
      description: STAND_IN,
      parameters: { type: 'object', properties: {}, required: [], additionalProperties: true },
      strict: false,
      execute: () => notRun(qualified, 'gone'),
      inputGuardrails: storedGuardrails(scope, 'tool-input'),
      outputGuardrails: storedGuardrails(scope, 'tool-output'),
    });
    return dot < 0
      ? [standIn]
      : toolNamespace({ name: qualified.slice(0, dot), description: STAND_IN, tools: [standIn] });
  });
}

/** The guardrails that have stored verdicts, which the removed tool may have had. */
function storedGuardrails(
  scope: RunScope,
  stage: string,
): { name: string; run: () => Promise<ToolGuardrailFunctionOutput> }[] {
  const pattern = new RegExp(`^${stage} guardrail (.+) \\S+$`, 's');
  const names = new Set(
    operationsAhead(scope.ctx).flatMap(({ name }) => pattern.exec(name)?.[1] ?? []),
  );
  return [...names].map((name) => ({
    name,
    run: () => Promise.resolve({ behavior: { type: 'allow' } }),
  }));
}

export function isStandIn(tool: object): boolean {
  return 'description' in tool && tool.description === STAND_IN;
}

export function withoutStandIns(request: ModelRequest): ModelRequest {
  return request.tools.some(isStandIn)
    ? { ...request, tools: request.tools.filter((tool) => !isStandIn(tool)) }
    : request;
}

/**
 * Whether the input has a value for which the JSON schema has no field, and which the tool would
 * therefore not get.
 */
export function hasUnknownField(input: unknown, schema: unknown): boolean {
  if (!isPlainObject(schema)) return false;
  const { properties, items, additionalProperties } = schema;
  if (Array.isArray(input)) return input.some((item) => hasUnknownField(item, items));
  if (!isPlainObject(input) || !isPlainObject(properties)) return false;
  return Object.entries(input).some(([key, value]) =>
    Object.hasOwn(properties, key)
      ? hasUnknownField(value, properties[key])
      : value !== null && additionalProperties === false,
  );
}

/** The marker of a call that had an unknown field from the start, and not only since a deploy. */
export function unknownFieldMarker(id: string): string {
  return `skein: unknown field in ${id.slice(-100)}`;
}

/**
 * Runs a stored call. If the tool's schema now refuses it, the model is told so instead of getting
 * the SDK's general error.
 */
export async function invokeStored(
  tool: FunctionTool,
  details: object,
  invoke: () => Promise<unknown>,
): Promise<unknown> {
  // The SDK reports that it has parsed the input only through this callback.
  const key = Object.getOwnPropertySymbols(details).find(({ description }) =>
    description?.endsWith('ParsedInputCallback'),
  );
  if (key === undefined) return await invoke();
  const report = Reflect.get(details, key) as (input: unknown) => void;
  let isParsed = false;
  Reflect.set(details, key, (input: unknown) => {
    isParsed = true;
    report(input);
  });
  try {
    const output = await invoke();
    if (isParsed || output !== TOOL_FAILED) return output;
  } catch (error) {
    if (isParsed || !(error instanceof Error) || error.name !== 'InvalidToolInputError') {
      throw error;
    }
  }
  return notRun(tool.name, 'changed');
}

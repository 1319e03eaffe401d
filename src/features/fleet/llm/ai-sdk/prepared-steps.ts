/**
 * Detects a replay in which `prepareStep` has lost a change that a tool made to a variable outside
 * the run's context. A replay does not run the tool, so the model would silently get the
 * instructions or tools from before it.
 */
import { sha256Hex } from '../../../../core/kernel/index.ts';
import type { AgentContext } from '../../engine/definition/context.ts';
import { hasMarker } from '../../engine/execution/run-log.ts';
import type { DurableContext } from '../durable-calls.ts';

export interface StepQuery {
  /** The same array throughout one run of the SDK. */
  readonly steps: readonly {
    readonly toolCalls: readonly { toolCallId: string; toolName: string }[];
  }[];
  readonly initialMessages: readonly { readonly content: unknown }[];
}

/** By run of the SDK: what `prepareStep` last returned. */
const lastChoices = new WeakMap<object, string>();

/**
 * Stores a marker when the result of `prepareStep` changes after a tool call. Returns the problem
 * if an earlier run stored that marker, and the result has now stayed the same.
 */
export function findLostChange(
  ctx: DurableContext & Partial<Pick<AgentContext, 'patched'>>,
  { steps, initialMessages }: StepQuery,
  prepared: object | undefined,
): string | null {
  const { model, instructions, system, activeTools, toolChoice } = (prepared ?? {}) as Record<
    string,
    unknown
  >;
  const choice = JSON.stringify([
    (model as { modelId?: string })?.modelId ?? model,
    instructions ?? system,
    activeTools,
    toolChoice,
  ]);
  const previous = lastChoices.get(steps);
  lastChoices.set(steps, choice);
  const toolCalls = steps.at(-1)?.toolCalls ?? [];
  if (previous === undefined || toolCalls.length === 0) return null;
  const question = initialMessages.at(-1)?.content;
  const place = [
    steps.length,
    toolCalls.map(({ toolCallId }) => toolCallId),
    typeof question === 'string' ? question : null,
  ];
  const marker = `skein: prepareStep changed ${sha256Hex(JSON.stringify([previous, place])).slice(0, 16)}`;
  if (choice !== previous) ctx.patched?.(marker);
  if (choice !== previous || !hasMarker(ctx, marker)) return null;
  const tools = toolCalls.map(({ toolName }) => toolName).join(', ');
  return `prepareStep changed the model, instructions or tools after the tool ${tools}, but does not on this replay, where the tool does not run; keep what a tool changes in runtimeContext or toolsContext instead of a variable, or derive it from "steps"`;
}

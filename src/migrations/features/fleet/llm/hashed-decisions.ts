/**
 * Reads the decisions about tool calls that releases up to 0.4.0 stored. Their name is
 * `authorize TOOL HASH`, after the parsed input and the reason for the approval, both of which a
 * deploy can change.
 */
import type { LoggedOperation } from '../../../../features/fleet/engine/core/index.ts';
import {
  authorizationName,
  type Decision,
} from '../../../../features/fleet/engine/execution/run-log.ts';
import { toJson, type ToolCall } from '../../../../features/fleet/llm/tool-step.ts';

const NAME = /^authorize (.+) [\da-f]{8}$/s;

export interface HashedDecision {
  readonly name: string;
  readonly wasAsked: boolean;
  readonly isPreceded: false;
}

/** A tag under which the call may have asked for approval, and the reason of that request. */
type Request = readonly [tag: string, reason: string];

/**
 * The names that the decision about this call can have, each with its tag. It is empty if no stored
 * decision is hashed.
 */
export function hashedDecisionNames(
  stored: readonly LoggedOperation[],
  { name: tool, input }: ToolCall,
  listRequests: () => readonly Request[],
): Map<string, string | undefined> {
  const names = new Map<string, string | undefined>();
  if (!stored.some((logged) => isHashed(logged, tool))) return names;

  const data = { tool, input: toJson(input) };
  names.set(authorizationName(tool, data), undefined);
  for (const [tag, approval] of listRequests()) {
    names.set(authorizationName(tool, { ...data, approval }), tag);
  }
  return names;
}

/**
 * The next stored call, if it is a hashed decision about this tool. Only for an SDK that decides
 * one call after the other.
 */
export function asHashedDecision(
  next: LoggedOperation | undefined,
  tool: string,
): HashedDecision | undefined {
  if (next === undefined || !isHashed(next, tool)) return undefined;
  return { name: next.name, wasAsked: next.endedWith !== 'nothing', isPreceded: false };
}

/**
 * Whether a decision of `asHashedDecision` is an approval of which only the hash is known, so that
 * its input may have differed.
 */
export function isUnverifiedApproval(
  hashed: HashedDecision | undefined,
  verdict: Decision,
): boolean {
  return hashed?.wasAsked === true && verdict.approved === undefined;
}

/** Whether a hashed decision about this tool comes before the next model call. */
export function hasHashedDecision(ahead: readonly LoggedOperation[], tool: string): boolean {
  return ahead.find((logged) => logged.name === 'model' || isHashed(logged, tool))?.kind === 'call';
}

function isHashed({ kind, name }: LoggedOperation, tool: string): boolean {
  return kind === 'call' && NAME.exec(name)?.[1] === tool;
}

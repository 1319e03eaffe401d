/**
 * Finds what an earlier run of the handler has decided about a tool call, so that newer code does
 * not decide it again.
 *
 * A decision is the operation `authorize TOOL #KEY`, followed by `[call N]` if the tool has asked
 * for approval. A handler's own `ctx.authorize` is `authorize TOOL HASH`.
 */
import { sha256Hex } from '../../../core/kernel/index.ts';
import { truncateAfter } from '../../../core/kernel/truncate.ts';
import { currentBranch } from '../engine/execution/call-sites.ts';
import type { AgentContext } from '../engine/definition/context.ts';
import { isNumbered, type LoggedOperation } from '../engine/core/index.ts';
import { operationsAhead } from '../engine/execution/run-log.ts';
import { readParsedInput, toJson, type ToolCall, toolStepName } from './tool-step.ts';
import { contextItem } from '../engine/execution/context-services.ts';
import { contextState } from './run-state.ts';
import { hashedDecisionNames } from '../../../migrations/features/fleet/llm/hashed-decisions.ts';

const NAME =
  /^authorize (?<tool>.+) (?:#(?<key>[\da-f]{16})(?: \[call (?<tag>[\w-]+)\])?|[\da-f]{8})$/s;
const REASON_CHARS_MAX = 400;

export interface StoredDecision {
  /** The name of the operation. */
  readonly name: string;
  /** Whether the tool has asked for approval, and under which number. */
  readonly wasAsked: boolean;
  readonly tag?: string | undefined;
  /**
   * Whether other operations come first. They may be steps of `needsApproval`, which a replay has
   * to start again.
   */
  readonly isPreceded: boolean;
}

type Context = Pick<AgentContext, 'message'> & Partial<Pick<AgentContext, 'idempotencyKey'>>;

export class StoredDecisions {
  readonly #ctx: Context;

  constructor(ctx: Context) {
    this.#ctx = ctx;
  }

  /** The tools of the decisions that this run has yet to replay. */
  get tools(): Set<string> {
    return new Set(this.ahead.flatMap((logged) => parseName(logged)?.tool ?? []));
  }

  /** The stored operations that this run has yet to replay. */
  get ahead(): LoggedOperation[] {
    return operationsAhead(this.#ctx);
  }

  /** The next model call or decision that an earlier run has stored in this branch. */
  get nextCall(): LoggedOperation | undefined {
    return this.#inBranch(this.ahead).find(
      (logged) => logged.name === 'model' || parseName(logged),
    );
  }

  /** Counts an authorization, and returns what tells it from the others of the message. */
  nextTag(): string {
    return this.#tag((contextState(this.#ctx).authorizations += 1));
  }

  /**
   * The decision about exactly this call. `approval` is the reason for which it would ask a person.
   */
  find(call: ToolCall, approval: string = defaultReason(call.name)): StoredDecision | undefined {
    const { ahead } = this;
    const decisions = ahead.filter((logged) => parseName(logged) !== undefined);
    const own = decisions.filter((logged) => parseName(logged)!.tool === call.name);
    if (own.length === 0) return undefined;
    const key = callKey(call);
    const hashed = hashedDecisionNames(own, call, () =>
      this.#tagsUpTo(decisions.length).map((tag) => [tag, taggedReason(approval, tag)]),
    );
    const matches = own.filter(
      (logged) => parseName(logged)!.key === key || hashed.has(logged.name),
    );
    const found = this.#inBranch(matches)[0] ?? matches[0];
    if (found === undefined) return undefined;
    const tag = parseName(found)!.tag ?? hashed.get(found.name);
    const isPreceded = ahead.some(
      (logged) => logged.at < found.at && parseName(logged) === undefined,
    );
    return { name: found.name, wasAsked: tag !== undefined, tag, isPreceded };
  }

  /**
   * The input with which a finished call has run. Undefined if it has to be parsed again, as when
   * the parser has run steps.
   */
  parsedInput(call: ToolCall): unknown {
    const decision = this.find(call);
    if (decision?.isPreceded !== false || !decision.name.includes(callKey(call))) return undefined;
    const step = this.ahead.find(({ name }) => name === 'model' || name === toolStepName(call));
    return step?.name === 'model' ? undefined : readParsedInput(step?.ending?.value, call.input);
  }

  /** The tags of the authorizations so far, and of `count` more. */
  #tagsUpTo(count: number): string[] {
    return Array.from({ length: contextState(this.#ctx).authorizations + count }, (_, index) =>
      this.#tag(index + 1),
    );
  }

  #inBranch(operations: LoggedOperation[]): LoggedOperation[] {
    if (operations.length === 0 || contextItem(this.#ctx) !== undefined) return operations;
    const branch = currentBranch() ?? '';
    return operations.filter((logged) => (isNumbered(logged) ? '' : logged.branch) === branch);
  }

  /**
   * The items of `ctx.map` count separately, and their idempotency keys end with what tells them
   * apart.
   */
  #tag(number: number): string {
    return `${number}${/\/k([^/]+)$/.exec(this.#ctx.idempotencyKey ?? '')?.[1]?.replace(/^/, '-') ?? ''}`;
  }
}

/** The name for a new decision. `tag` is given if the tool asks for approval. */
export function decisionName(call: ToolCall, tag: string | undefined): string {
  return `authorize ${call.name} #${callKey(call)}${tag === undefined ? '' : ` [call ${tag}]`}`;
}

/** The marker of a call that the application has approved without asking a person. */
export function approvalMarker(call: ToolCall): string {
  return `skein: approved ${call.name.slice(0, 100)} #${callKey(call)}`;
}

export function defaultReason(tool: string): string {
  return `The tool ${tool} needs approval`;
}

/** The reason of an approval request. */
export function taggedReason(reason: string, tag: string): string {
  const shortened = truncateAfter(reason, REASON_CHARS_MAX);
  return `${shortened.toWellFormed()} [call ${tag}]`;
}

/** What the model is told about a stored call that the current code cannot run. */
export function notRun(tool: string, cause: 'gone' | 'changed'): string {
  const reason =
    cause === 'gone'
      ? 'it is no longer available'
      : 'it has changed and no longer accepts this input';
  return `The tool ${tool} did not run, because ${reason}.`;
}

/** Whether a tool's output is from `notRun`, where its name may follow that of a namespace. */
export function isNotRun(output: unknown, tool: string): boolean {
  const text =
    typeof output === 'string' ? output.replace(/^The tool \S+\./, 'The tool ') : undefined;
  return [notRun(tool, 'gone'), notRun(tool, 'changed')].some(
    (notice) => notice === output || notice === text,
  );
}

export function isDecision(logged: LoggedOperation): boolean {
  return parseName(logged) !== undefined;
}

/**
 * Providers repeat ids, so the key covers the model's arguments too. Equal calls take their
 * decisions in order.
 */
function callKey({ id, input, modelInput }: ToolCall): string {
  return sha256Hex(JSON.stringify([id, modelInput ?? toJson(input)])).slice(0, 16);
}

function parseName({
  kind,
  name,
}: LoggedOperation): Partial<Record<'tool' | 'key' | 'tag', string>> | undefined {
  return kind === 'call' ? NAME.exec(name)?.groups : undefined;
}

/**
 * Identifies a tool call by what it is, because a model that is asked again after a restore gives
 * it another call id. Outside services store the idempotency keys that derive from this id, so its
 * derivation must never change.
 */
import { canonicalJson, type Json } from '../../../core/kernel/index.ts';
import type { Execution } from '../engine/execution/execution.ts';
import { deriveWorkId } from '../engine/execution/work-ids.ts';
import { currentBranch } from '../engine/execution/call-sites.ts';
import { type MapItem, TOOL_KEYS, type ToolScope } from '../engine/operations/map-items.ts';
import { toJson, type ToolCall, toolStepName } from './tool-step.ts';
import { runServices } from '../engine/execution/context-services.ts';
import type { AgentContext } from '../engine/definition/context.ts';
import { type RunState, runState } from './run-state.ts';
import { hasKeysByCallId } from '../../../migrations/features/fleet/llm/keys-by-call-id.ts';

const ID_MARKER = /^skein: call (\w+) is (\w+)$/;

interface State extends RunState {
  toolKeys?: ToolKeys | null;
}

/**
 * Call it before a tool call is authorized. Returns null if the keys derive from the ids of the
 * calls instead.
 */
export function toolKeys(ctx: Pick<AgentContext, 'message'>): ToolKeys | null {
  const execution = runServices(ctx)?.execution;
  if (execution === undefined) return null;

  const state: State = runState(ctx);
  if (state.toolKeys !== undefined) return state.toolKeys;
  if (hasKeysByCallId(execution)) return (state.toolKeys = null);
  void mark(execution, TOOL_KEYS);
  return (state.toolKeys = new ToolKeys(execution));
}

export class ToolKeys {
  readonly #execution: Execution;
  /**
   * The ids that earlier runs have given, by occurrence. They are stored because a replay may reach
   * equal calls in another order.
   */
  readonly #storedIds = new Map<string, string>();
  readonly #ids: Set<string>;
  readonly #occurrences = new Set<string>();

  constructor(execution: Execution) {
    this.#execution = execution;
    for (const marker of execution.log.patches) {
      const [, occurrence, id] = ID_MARKER.exec(marker) ?? [];
      if (occurrence !== undefined && id !== undefined) this.#storedIds.set(occurrence, id);
    }
    this.#ids = new Set(this.#storedIds.values());
  }

  /**
   * The id leaves out an enclosing tool call, because the model may phrase its request to a
   * sub-agent differently.
   */
  identify(call: ToolCall, contextItem: MapItem | undefined): ToolScope {
    const { name, qualifiedName = name, writtenInput } = call;
    const { items, scope = '' } = this.#execution;
    const item = contextItem ?? items.running;
    const branch = item === undefined ? (currentBranch() ?? '') : '';
    const tool = [item?.id ?? '', qualifiedName];

    const occurrence = takeNext(this.#occurrences, [
      ...tool,
      scope,
      branch,
      call.id,
      writtenInput ?? null,
    ]);
    const id =
      this.#storedIds.get(occurrence) ?? takeNext(this.#ids, [...tool, normalizeInput(call)]);
    const stored = mark(this.#execution, `skein: call ${occurrence} is ${id}`);
    return { items, item, id, branch, name, stepName: toolStepName(call), stored, draws: 0 };
  }
}

function normalizeInput({ input, writtenInput = JSON.stringify(toJson(input)) }: ToolCall): string {
  try {
    return canonicalJson(JSON.parse(writtenInput.trim() || '{}'));
  } catch {
    // The application has repaired it, or its schema removes what has no canonical form.
    return writtenInput;
  }
}

/** Hashes `parts` with the lowest count that is not taken yet. */
function takeNext(taken: Set<string>, parts: Json[]): string {
  const digest = deriveWorkId(...parts);
  for (let count = 0; ; count++) {
    const id = `${digest.slice(0, 20)}_${count}`;
    if (taken.has(id)) continue;
    taken.add(id);
    return id;
  }
}

async function mark(execution: Execution, name: string): Promise<void> {
  if (execution.isOver) execution.isSpoiled = true;
  else if (!execution.log.patches.has(name)) await execution.send({ do: 'patch', name });
}

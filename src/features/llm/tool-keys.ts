/**
 * Identifies a tool call by what it is, because a model that is asked again after a restore gives it another call id. Outside
 * services store the idempotency keys that derive from this id, so its derivation must never change.
 */
import { canonicalJson, type Json } from '../../core/kernel/index.ts';
import type { Execution } from '../fleet/engine/execution/execution.ts';
import { deriveWorkId } from '../fleet/engine/execution/work-ids.ts';
import { currentBranch } from '../fleet/engine/inference.ts';
import { type MapItem, TOOL_KEYS, type ToolScope } from '../fleet/engine/operations/map-items.ts';
import { isDecision } from './stored-decisions.ts';
import { toJson, type ToolCall, toolStepName } from './tool-step.ts';

const ID_MARKER = /^skein: call (\w+) is (\w+)$/;

const runs = new WeakMap<Execution, ToolKeys | null>();

/**
 * Call it before a tool call is authorized. Returns null for a message that has authorized one without the marker, as release 0.5.0
 * does. Such a tool may have sent its key without storing anything, so the message keeps its keys by call id.
 */
export function toolKeys(execution: Execution | undefined): ToolKeys | null {
  if (execution === undefined) return null;
  if (!runs.has(execution)) {
    const { log, started } = execution;
    const hasCalled = [...log.operations.values()].some((logged) => isDecision(logged) && !started.has(logged.at));
    const isEnabled = log.patches.has(TOOL_KEYS) || !hasCalled;
    if (isEnabled) void mark(execution, TOOL_KEYS);
    runs.set(execution, isEnabled ? new ToolKeys(execution) : null);
  }
  return runs.get(execution) ?? null;
}

class ToolKeys {
  readonly #execution: Execution;
  /** The ids that earlier runs have given, by occurrence. They are stored because a replay may reach equal calls in another order. */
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

  /** The id leaves out an enclosing tool call, because the model may phrase its request to a sub-agent differently. */
  identify(call: ToolCall, item: MapItem | undefined): ToolScope {
    const { name, qualifiedName = name, writtenInput } = call;
    const { items, scope = '' } = this.#execution;
    const branch = item === undefined ? (currentBranch() ?? '') : '';
    const tool = [item?.id ?? '', qualifiedName];

    const occurrence = takeNext(this.#occurrences, [...tool, scope, branch, call.id, writtenInput ?? null]);
    const id = this.#storedIds.get(occurrence) ?? takeNext(this.#ids, [...tool, normalizeInput(call)]);
    const stored = mark(this.#execution, `skein: call ${occurrence} is ${id}`);
    return { items, item, id, branch, name, stepName: toolStepName(call), stored, draws: 0 };
  }
}

function normalizeInput({ input, writtenInput = JSON.stringify(toJson(input)) }: ToolCall): string {
  try {
    return canonicalJson(JSON.parse(writtenInput.trim() || '{}'));
  } catch {
    return writtenInput; // the application has repaired it, or its schema removes what has no canonical form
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

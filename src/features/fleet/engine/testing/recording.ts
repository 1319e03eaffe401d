/**
 * Rebuilds the inputs of past runs from a flow's journal, so that their handlers can run again
 * without a host.
 */
import type { Json } from '../../../../core/kernel/index.ts';
import { isUnnumberedRun } from '../../../../migrations/features/fleet/engine/unnumbered-runs.ts';
import type { RecordWrite } from '../../../../core/ports/index.ts';
import type { Blobs } from '../../../../runtime/embedded/index.ts';
import {
  type AgentPayload,
  FLOW_ACTOR,
  parseStepKey,
  type Completed,
  STATE_TABLE,
  type StatePart,
  STEP_TABLE,
  type StepEntry,
} from '../core/index.ts';
import { readState } from '../storage/state-text.ts';

/**
 * Follows the journal's writes, to know the step log of each open message and the current state of
 * each ordering key.
 */
export class Recording {
  readonly #logs = new Map<string, string[]>();
  readonly #states = new Map<string, string[]>();

  /** Call for each journaled commit, in order, after looking at its inputs. */
  feed(writes: readonly RecordWrite[]): void {
    for (const { actor, table, key, value } of writes) {
      if (actor !== FLOW_ACTOR) continue;
      if (table === STEP_TABLE) {
        applyWrite(this.#logs, ...parseStepKey(key), value);
      } else if (table === STATE_TABLE) {
        applyWrite(this.#states, key.slice(0, -4), Number(key.slice(-3)), value);
      }
    }
  }

  /**
   * The input of a past run of a handler, completed with the state and the step log that the run
   * saw. Returns null if some of those records were written before the start of the journal.
   */
  rebuildInput(agent: string, payload: AgentPayload, outcome: Completed): AgentPayload | null {
    if (isUnnumberedRun(payload)) return payload;
    const state = [
      ...(this.#states.get(
        (outcome.isFormerState === true ? payload.formerStateOf : payload.stateOf) ?? '',
      ) ?? []),
    ];
    const log = [...(this.#logs.get(`${agent}/${payload.message.id}`) ?? [])];
    if (
      state.length !== (outcome.stateParts ?? 0) ||
      (payload.hasSteps === true && log.length === 0)
    ) {
      return null;
    }
    if ([...state, ...log].includes(undefined as never)) return null;
    const stateParts = state.map((text) => JSON.parse(text) as StatePart);
    return { ...payload, stateParts, steps: log.map((text) => JSON.parse(text) as StepEntry) };
  }
}

/** Whether the value of a `done` outcome is that of a handler which returned. */
export function isCompletion(value: unknown): value is Completed {
  return typeof value === 'object' && value !== null && 'said' in value;
}

/**
 * The part of an outcome that a replay must reproduce: the emitted messages (`said`), the state and
 * the result. The state is rebuilt from its stored parts and compared as a value, because its
 * stored text also depends on the order of keys.
 */
export async function comparableOutcome(
  outcome: Completed,
  { stateParts = [] }: AgentPayload,
  blobs: Blobs,
): Promise<Json> {
  const { said, staged, state, memory, result } = outcome;
  const emitted = said.map(({ type, data }) => ({ type, data }));
  const parts = state?.part === undefined ? [] : [...stateParts.slice(0, state.index), state.part];
  const { text } = await readState(blobs, parts, 'the state');

  const comparable: Record<string, Json> = { said: emitted };
  if (staged !== undefined) comparable['staged'] = staged;
  if (state !== undefined) comparable['state'] = JSON.parse(text ?? 'null') as Json;
  else if (memory !== undefined) comparable['memory'] = memory;
  if (result !== undefined) comparable['result'] = result;
  return comparable;
}

function applyWrite(
  lists: Map<string, string[]>,
  owner: string,
  index: number,
  value: string | null,
): void {
  const list = lists.get(owner) ?? [];
  if (value !== null) list[index] = value;
  else list.length = Math.min(list.length, index);
  if (list.length === 0) lists.delete(owner);
  else lists.set(owner, list);
}

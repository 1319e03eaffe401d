/**
 * Reads every stored state of a fleet as new code would, to find those that its schema rejects or
 * that lack a field.
 */
import { errorMessage, type Json } from '../../../core/kernel/index.ts';
import { isSystemAgent } from '../engine/core/index.ts';
import type { Agent } from '../engine/index.ts';
import { missingFields } from '../engine/storage/handler-state.ts';
import type { FleetSource } from './source.ts';
import { listStates } from './states.ts';

export interface StatesChecked {
  /** The number of states that were read. */
  readonly stored: number;
  /** The states whose next message would fail. `key` is the ordering key. */
  readonly failing: readonly {
    readonly agent: string;
    readonly key: Json;
    readonly error: string;
  }[];
  /**
   * The fields of an initial state that stored states lack, and do not get. `field` is a JSON
   * Pointer.
   */
  readonly lacking: readonly {
    readonly agent: string;
    readonly field: string;
    readonly states: number;
  }[];
}

export async function checkStates(
  source: FleetSource,
  agents: readonly Agent[],
): Promise<StatesChecked> {
  let stored = 0;
  const failing: StatesChecked['failing'][number][] = [];
  const lacking: StatesChecked['lacking'][number][] = [];
  for (const { plan, state: definition } of agents) {
    const agent = plan.name;
    if (definition === undefined || isSystemAgent(agent)) continue;
    // Without a schema or initial fields, new code reads a state as the old code did.
    const { initial, validator } = definition;
    if (
      validator === null &&
      (typeof initial !== 'object' || initial === null || Array.isArray(initial))
    ) {
      continue;
    }

    const counts = new Map<string, number>();
    for (const state of await listStates(source, agent)) {
      stored += 1;
      try {
        for (const field of missingFields(definition, await state.loadFor(definition))) {
          counts.set(field, (counts.get(field) ?? 0) + 1);
        }
      } catch (error) {
        failing.push({ agent, key: state.key, error: errorMessage(error) });
      }
    }
    for (const [field, states] of counts) lacking.push({ agent, field, states });
  }
  return { stored, failing, lacking };
}

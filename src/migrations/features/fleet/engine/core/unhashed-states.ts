/**
 * Skein 0.1.0 and 0.2.0 stored the state of a long ordering key under the key itself, and not under
 * its hash. Such a state is read where it is, and moves in the commit that next changes it. A
 * migration at open would have to read every state through the actor, which would copy them into
 * the journal, beyond the reach of an erasure.
 */
import {
  STATE_TABLE,
  stateKey,
  stateOwner,
} from '../../../../../features/fleet/engine/core/state.ts';
import type { Effects } from '../../../../../features/fleet/engine/core/tables.ts';

/** The fields of a run's payload. Journals and stored activities have them too. */
export interface UnhashedPayload {
  /** The unhashed owner, which is read if `stateOf` has no state. */
  formerStateOf?: string;
}

export interface UnhashedOutcome {
  /** Set if the state was read from the unhashed owner. Its change is then a snapshot. */
  readonly isFormerState?: true;
}

export function unhashedPayload(agent: string, lane: string): UnhashedPayload {
  const unhashed = `${agent}/${lane}`;
  return stateOwner(agent, lane).owner === unhashed ? {} : { formerStateOf: unhashed };
}

/**
 * The owners under which the state of a lane may be stored, in the order in which they are read.
 */
export function possibleOwners(agent: string, lane: string): string[] {
  return [...new Set([stateOwner(agent, lane).owner, `${agent}/${lane}`])];
}

/** Today's owner of a stored state. */
export function hashedOwner(stored: string): string {
  const at = stored.indexOf('/');
  return stateOwner(stored.slice(0, at), stored.slice(at + 1)).owner;
}

/**
 * Call it before a run's change of state is applied. Returns the number of parts under the hashed
 * owner.
 */
export function deleteUnhashedState(
  agent: string,
  lane: string,
  done: UnhashedOutcome & { readonly stateParts?: number },
  out: Effects,
): number {
  const { stateParts = 0, isFormerState } = done;
  if (isFormerState !== true) return stateParts;
  for (let index = 0; index < stateParts; index++) {
    out.put(STATE_TABLE, stateKey(`${agent}/${lane}`, index), null);
  }
  return 0;
}

/**
 * Stores the state of each agent and ordering key in the flow actor. A state is a list of parts on
 * disk: a snapshot followed by patches, so that a growing state is not rewritten with every
 * message. The handler's side (`state-text.ts`) reads and computes the parts, and the actor only
 * stores them.
 *
 * The owner of a state is `<agent>/<lane>`, where the lane is the ordering key as canonical JSON.
 */
import { canonicalJson, type Json, sha256Hex } from '../../../../core/kernel/index.ts';
import type { AuditEntry, TableOf } from '../../../../core/ports/index.ts';
import type { Effects } from './tables.ts';

export const STATE_TABLE: TableOf<'state', StatePart> = 'state';
/**
 * The table of the agents that have ever stored state. Other agents skip the read for each message.
 */
export const STATEFUL_TABLE = 'stateful';
/** With `idleStateMs`: by a hash of a state's owner, the time at which its last message ended. */
export const STATE_USE_TABLE: TableOf<'state-use', number> = 'state-use';

/** The maximum number of parts of one state. All of them are read for each message. */
export const PARTS_MAX = 64;

export interface StatePart {
  /** The JSON text of a snapshot, or the text that a patch inserts, as a stored payload. */
  readonly text: Json;
  /** A patch keeps this many characters from the start and from the end of the text before it. */
  readonly head?: number;
  readonly tail?: number;
  /**
   * A patch may also keep the range from `from` up to `to` of the previous text. That range is
   * inserted into `text` at the offset `at`.
   */
  readonly middle?: { readonly from: number; readonly to: number; readonly at: number };
  /**
   * The fields of the initial state that the state lacked when this part was written: a list of
   * JSON Pointers, as a stored payload. Only that of the last part counts.
   */
  readonly lacks?: Json;
}

/** Writes `part` at `index` and deletes the parts after it. Without a part it deletes all. */
export interface StateChange {
  readonly index: number;
  readonly part?: StatePart;
}

/** A request to change a state from outside its handler. See `state-replacement.ts`. */
export interface StateReplacement {
  readonly do: 'replace-state';
  readonly agent: string;
  /** The ordering key, as canonical JSON. */
  readonly lane: string;
  /**
   * The hash of the user whose state it is, by which an erasure finds this request in the journal.
   */
  readonly user?: string;
  /** The `stateVersion` of what it replaces. */
  readonly version: string;
  readonly change: StateChange;
  /** It is committed together with the change. */
  readonly entry: AuditEntry;
}

export function stateVersion(parts: readonly (StatePart | Json)[]): string {
  return sha256Hex(canonicalJson(parts));
}

const LANE_CHARS_MAX = 512; // PostgreSQL indexes keys of at most 2,704 bytes

/** The `owner` under which the state of an agent and a lane is stored. A long lane is hashed. */
export function stateOwner(agent: string, lane: string): { readonly owner: string } {
  return {
    owner: lane.length <= LANE_CHARS_MAX ? `${agent}/${lane}` : `${agent}/#${sha256Hex(lane)}`,
  };
}

/**
 * The common prefix of the keys of a state's parts. A line break ends the owner unambiguously,
 * because canonical JSON contains none.
 */
export function statePrefix(owner: string): string {
  return `${owner}\n`;
}

export function stateKey(owner: string, index: number): string {
  return statePrefix(owner) + String(index).padStart(3, '0');
}

export class States {
  readonly #stateful = new Set<string>();

  load(agent: string): void {
    this.#stateful.add(agent);
  }

  isUsedBy(agent: string): boolean {
    return this.#stateful.has(agent);
  }

  /** Applies a change to a state that currently has `count` parts. */
  change(
    owner: string,
    { index, part }: StateChange,
    count: number,
    out: Pick<Effects, 'put'>,
  ): void {
    out.put(STATE_TABLE, stateKey(owner, index), part ?? null);
    for (let stale = index + 1; stale < count; stale++) {
      out.put(STATE_TABLE, stateKey(owner, stale), null);
    }
    const agent = owner.slice(0, owner.indexOf('/'));
    if (this.#stateful.has(agent)) return;
    this.#stateful.add(agent);
    out.put(STATEFUL_TABLE, agent, true);
  }
}

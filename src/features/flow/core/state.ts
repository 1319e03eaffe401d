/**
 * The state of each agent and ordering key, as cold records: a snapshot followed by patches, so that a state that grows is not
 * written again with every message. The handler's side reads and computes them; the actor only stores them.
 */
import { type Json, sha256Hex } from '../../../core/kernel/index.ts';
import type { Effects } from '../../../core/ports/index.ts';

export const STATE_TABLE = 'state';
/** The agents that have ever stored state. The others save a read for each message. */
export const STATEFUL_TABLE = 'stateful';

/** The most parts of one state. All are read for each message. */
export const PARTS_MAX = 64;

export type StatePart =
  /** A snapshot that was migrated from record version 1. */
  | { readonly value: Json }
  | {
      /** JSON text, or what a patch adds to it, as a stored payload. */
      readonly text: Json;
      /** A patch keeps this many characters from the start and from the end of the text before it. */
      readonly head?: number;
      readonly tail?: number;
      /** It also keeps the characters from `from` up to `to`, and inserts them into `text` at `at`. */
      readonly middle?: { readonly from: number; readonly to: number; readonly at: number };
    };

/** Writes `part` at `index` and deletes the parts after it. Without a part it deletes all. */
export interface StateChange {
  readonly index: number;
  readonly part?: StatePart;
}

const LANE_CHARS_MAX = 512; // PostgreSQL indexes keys of at most 2,704 bytes

/** The owner of the state of an agent and a lane. Record version 2 stored that of a long lane under `former`. */
export function stateOwner(agent: string, lane: string): { readonly owner: string; readonly former?: string } {
  const plain = `${agent}/${lane}`;
  return lane.length <= LANE_CHARS_MAX ? { owner: plain } : { owner: `${agent}/#${sha256Hex(lane)}`, former: plain };
}

/** `owner` is `<agent>/<lane>`. A lane is canonical JSON, so it has no line break. */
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

  /** Moves a record of the table `memory`, which record version 1 kept in memory. */
  migrate(owner: string, value: Json, out: Effects): void {
    out.put('memory', owner, null);
    this.change(owner, { index: 0, part: { value } }, 0, out);
  }

  isUsedBy(agent: string): boolean {
    return this.#stateful.has(agent);
  }

  /** Deletes the parts of a state that has moved. */
  delete(owner: string, count: number, out: Effects): void {
    for (let index = 0; index < count; index++) out.put(STATE_TABLE, stateKey(owner, index), null);
  }

  /** `count`: the number of parts that are stored now. */
  change(owner: string, { index, part }: StateChange, count: number, out: Effects): void {
    out.put(STATE_TABLE, stateKey(owner, index), part ?? null);
    for (let stale = index + 1; stale < count; stale++) out.put(STATE_TABLE, stateKey(owner, stale), null);
    const agent = owner.slice(0, owner.indexOf('/'));
    if (this.#stateful.has(agent)) return;
    this.#stateful.add(agent);
    out.put(STATEFUL_TABLE, agent, true);
  }
}

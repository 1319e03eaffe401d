/**
 * Admits new members gradually. For five minutes, a member that joins an established mesh is on
 * *probation*: it gets a growing share of the tasks and samples that other members could also take.
 * Whatever addresses it, or all members, reaches it at once.
 */
import { sha256Hex } from '../../../../core/kernel/index.ts';
import type { KeyState } from '../../keys/key-state.ts';
import type { MeshMember } from '../types.ts';

const PROBATION_MS = 300_000;
const FIRST_SHARE = 0.1;
const NAMES_MAX = 250_000;

/** Decides which of the members that join a node are new. */
export class Newcomers {
  readonly #keys: KeyState;
  readonly #startedAt = Date.now();
  /**
   * For members without a key, whose names are not stored. The one that joined least recently comes
   * first.
   */
  readonly #firstJoinedAt = new Map<string, number>();

  constructor(keys: KeyState) {
    this.#keys = keys;
  }

  /** When the probation of a member that joins now ends, or 0 if it has none. */
  probationUntil(name: string): number {
    const now = Date.now();
    const row = this.#keys.names.get(name);
    const newAt = row === undefined ? this.#noteJoin(name, now) : (row.addedAt ?? 0);
    // Those that join while the mesh starts are not new. After a restart, only a stored name tells
    // who is.
    const startedAt =
      row === undefined ? this.#startedAt : Math.min(this.#startedAt, this.#keys.firstAddedAt);
    const until = newAt + PROBATION_MS;
    // Whole seconds let members that join together be listed as one group.
    return newAt > startedAt + PROBATION_MS && until > now ? Math.ceil(until / 1_000) * 1_000 : 0;
  }

  #noteJoin(name: string, now: number): number {
    const at = this.#firstJoinedAt.get(name) ?? now;
    this.#firstJoinedAt.delete(name);
    this.#firstJoinedAt.set(name, at);
    if (this.#firstJoinedAt.size > NAMES_MAX) {
      this.#firstJoinedAt.delete(this.#firstJoinedAt.keys().next().value!);
    }
    return at;
  }
}

/**
 * The part of its normal share of work that a member gets now. It rises evenly from a tenth to 1.
 */
export function admittedShare({ probationUntil }: Pick<MeshMember, 'probationUntil'>): number {
  if (probationUntil === undefined) return 1;
  const left = Math.min(1, Math.max(0, (probationUntil - Date.now()) / PROBATION_MS));
  return 1 - (1 - FIRST_SHARE) * left;
}

/**
 * The factor on a member's expected time for the task with this id. Outside its share of the tasks,
 * a new member is chosen only if the others are ten times as busy. Every node decides alike, from
 * the id.
 */
export function probationHandicap(member: Pick<MeshMember, 'probationUntil'>, id: string): number {
  if (member.probationUntil === undefined) return 1;
  const draw = Number.parseInt(sha256Hex(id).slice(0, 4), 16) / 0x1_0000;
  return draw < admittedShare(member) ? 1 : 1 / FIRST_SHARE;
}

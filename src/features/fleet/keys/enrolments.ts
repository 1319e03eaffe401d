/**
 * The grants that tokens have given to keys, indexed in memory. Members that joined with the same
 * token and declaration share one enrolment, so that a large mesh has few. Does no I/O.
 */
import { hash } from 'node:crypto';
import { canonicalJson } from '../../../core/kernel/index.ts';
import type { MemberGrant } from '../users/token-types.ts';
import type { Enrolment, NameRow } from './key-rows.ts';

/**
 * Enrolled members that the same actions address. `names` is the registry's own set, which changes
 * with it.
 */
export interface EnrolledGroup extends Pick<Enrolment, 'actions' | 'offers' | 'labels'> {
  readonly names: ReadonlySet<string>;
}

export class Enrolments {
  /** By `enrolmentId`. */
  readonly rows: Map<string, Enrolment> = new Map();
  readonly #idsByToken = new Map<string, Set<string>>();
  /** The names that have a stored, unrevoked key. */
  readonly #namesById = new Map<string, Set<string>>();

  /** Sets or deletes a row, and returns the one before. */
  apply(id: string, enrolment: Enrolment | null): Enrolment | null {
    const before = this.rows.get(id) ?? null;
    if (before !== null) removeFrom(this.#idsByToken, before.tokenHash, id);
    if (enrolment === null) {
      this.rows.delete(id);
    } else {
      this.rows.set(id, enrolment);
      addTo(this.#idsByToken, enrolment.tokenHash, id);
    }
    return before;
  }

  /**
   * Adds a name to its group, or removes it. A temporary key ends with its process, so nobody
   * should wait for its return.
   */
  index(name: string, { enrolment, isTemporary }: NameRow, isMember: boolean): void {
    if (enrolment !== undefined && isTemporary !== true) {
      (isMember ? addTo : removeFrom)(this.#namesById, enrolment, name);
    }
  }

  ofToken(token: string): Enrolment | undefined {
    const [id = ''] = this.#idsByToken.get(hashToken(token)) ?? [];
    return this.rows.get(id);
  }

  groups(isInForce: (grant: MemberGrant) => boolean): EnrolledGroup[] {
    const groups: EnrolledGroup[] = [];
    for (const [id, names] of this.#namesById) {
      const row = this.rows.get(id);
      if (row !== undefined && isInForce(row.grant)) {
        groups.push({ actions: row.actions, offers: row.offers, labels: row.labels, names });
      }
    }
    return groups;
  }
}

export function enrolmentId(enrolment: Enrolment): string {
  return hash('sha256', canonicalJson(enrolment), 'base64url').slice(0, 22);
}

export function hashToken(token: string): string {
  return hash('sha256', token, 'base64url');
}

export function grantEnd({ grantExpiresAt, expiresAt }: MemberGrant): number {
  return grantExpiresAt ?? expiresAt;
}

function addTo(sets: Map<string, Set<string>>, key: string, value: string): void {
  sets.set(key, (sets.get(key) ?? new Set<string>()).add(value));
}

function removeFrom(sets: Map<string, Set<string>>, key: string, value: string): void {
  const set = sets.get(key);
  if (set?.delete(value) === true && set.size === 0) sets.delete(key);
}

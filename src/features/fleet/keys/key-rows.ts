/** The stored rows of the key registry, and the interface of their store. */
import type { Json } from '../../../core/kernel/index.ts';
import type { Calibration, RoutingRules } from '../mesh/routing/routing-types.ts';
import type { MemberGrant } from '../users/token-types.ts';

/** The row `name/<name>`. */
export interface NameRow {
  readonly key: string;
  /** When the key was registered or rotated. */
  readonly since: number;
  /** When the name first got a key. Without it, the member does not count as new. */
  readonly addedAt?: number;
  readonly isTemporary?: true;
  /**
   * When an earlier key of the name was last revoked. A token from before then admits no new key.
   */
  readonly notBefore?: number;
  /**
   * When the token that first registered the name was created. The name counts towards that token's
   * limit.
   */
  readonly issuedAt?: number;
  /** Why the member is quarantined on every node. */
  readonly quarantine?: string;
  /** The id of the key's `Enrolment`. Only a remote member has one. */
  readonly enrolment?: string;
  /** When `enrolment` was last set. */
  readonly enrolledAt?: number;
  /** The node of a cluster that first enrolled the key. */
  readonly enrolledBy?: string;
}

/**
 * The row `enrolment/<id>`: the grant of a token, and what members declared when they last joined
 * under it.
 */
export interface Enrolment {
  readonly grant: MemberGrant;
  /** Finds the grant when the token can no longer be decrypted. */
  readonly tokenHash: string;
  readonly actions: readonly string[];
  readonly offers: readonly string[];
  readonly labels: Readonly<Record<string, string>>;
  /**
   * Only for a function member. It has no token or key, so the id of its registration stands for
   * both.
   */
  readonly endpoint?: FunctionEndpoint;
}

export interface FunctionEndpoint {
  readonly url: string;
  /** As in a `join` line. */
  readonly results: readonly string[];
  readonly idempotent: boolean;
  /** Measured at the registration. */
  readonly roundTripMs: number;
}

/**
 * The row `key/<public key>`, which exists once the key may no longer be used. A revoked token has
 * one under its id.
 */
export interface EndedKey {
  readonly ended: 'rotated' | 'revoked';
  readonly at: number;
  /** The key that it was rotated to. */
  readonly next?: string;
}

/** The value of each kind of row. A row's id is `<kind>/<subject>`. */
interface KeyRows {
  name: NameRow;
  key: EndedKey;
  enrolment: Enrolment;
  routing: RoutingRules;
  calibration: Calibration;
  /** A ledger entry that has not been written yet. */
  entry: Json;
}

/** A row by its id; null deletes it. */
export type KeyRow = readonly [id: string, value: KeyRows[keyof KeyRows] | null];

export interface KeyRowStore {
  /**
   * Returns the rows that were written since the last call of either method; at first, all of them.
   */
  read(): Promise<readonly KeyRow[]>;
  /**
   * Reads like `read`, and durably writes the rows that `decide` returns. Nobody else writes in
   * between.
   */
  write(decide: (unread: readonly KeyRow[]) => readonly KeyRow[]): Promise<void>;
}

export function isRowOf<Kind extends keyof KeyRows>(
  kind: Kind,
  row: KeyRow,
): row is readonly [`${Kind}/${string}`, KeyRows[Kind] | null] {
  return row[0].startsWith(`${kind}/`);
}

/** The rows of one kind by their subjects, without deletions. */
export function rowsOf<Kind extends keyof KeyRows>(
  kind: Kind,
  rows: readonly KeyRow[],
): Map<string, KeyRows[Kind]> {
  const found = new Map<string, KeyRows[Kind]>();
  for (const row of rows) {
    if (isRowOf(kind, row) && row[1] !== null) found.set(row[0].slice(kind.length + 1), row[1]);
  }
  return found;
}

export function isRevocation(row: KeyRow): boolean {
  return isRowOf('key', row) && row[1]?.ended === 'revoked';
}

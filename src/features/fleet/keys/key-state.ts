/**
 * The contents of the key registry, and its rules: which key may use which name, and what
 * registering, rotating and revoking change. docs/reference/mesh.md#keys states them. Does no
 * I/O.
 */
import { type Json, SkeinError } from '../../../core/kernel/index.ts';
import type { RoutingRules } from '../mesh/routing/routing-types.ts';
import { reportKey } from '../mesh/sector-report.ts';
import type { RevokedKey } from '../mesh/types.ts';
import type { MemberGrant } from '../users/token-types.ts';
import { type EnrolledGroup, enrolmentId, Enrolments, grantEnd, hashToken } from './enrolments.ts';
import { type EndedKey, type Enrolment, type KeyRow, type NameRow, isRowOf } from './key-rows.ts';
import { isFunctionId, isToken, isTokenId } from './token-ids.ts';
import type { VerifiedKey } from './verify.ts';

const NAMES_PER_ENTRY = 100;
/** The most names that one token may register, and the most rotated keys that are remembered. */
const ROWS_MAX = 250_000;

export type KeyRefusal = 'key-mismatch' | 'key-revoked';

export class KeyState {
  readonly names: Map<string, NameRow> = new Map();
  readonly ended: Map<string, EndedKey> = new Map();
  /** The rotated keys among `ended`, in the order in which they were applied. */
  readonly rotated: Set<string> = new Set();
  readonly enrolments: Enrolments = new Enrolments();
  readonly rowsMax: number;
  routing: RoutingRules = { exclusions: [], onCall: [] };
  /** When the first name got a key. */
  firstAddedAt: number = Infinity;
  readonly #namesByKey = new Map<string, Set<string>>();
  /** By `NameRow.issuedAt`. */
  readonly #nameCounts = new Map<number, number>();

  constructor(rowsMax: number = ROWS_MAX) {
    this.rowsMax = rowsMax;
  }

  /** Applies a row, and returns the row that undoes it. */
  apply(applied: KeyRow): KeyRow {
    const [id] = applied;
    const subject = id.slice(id.indexOf('/') + 1);
    if (isRowOf('key', applied)) {
      const [, value] = applied;
      const before = this.ended.get(subject) ?? null;
      if (value === null) this.ended.delete(subject);
      else this.ended.set(subject, value);
      if (this.ended.get(subject)?.ended === 'rotated') this.rotated.add(subject);
      else this.rotated.delete(subject);
      for (const name of this.namesOf(subject)) {
        this.enrolments.index(name, this.names.get(name)!, value === null);
      }
      return [id, before];
    }
    if (isRowOf('enrolment', applied)) return [id, this.enrolments.apply(subject, applied[1])];
    if (isRowOf('routing', applied)) {
      const before = this.routing;
      this.routing = applied[1] ?? before;
      return [id, before];
    }
    if (!isRowOf('name', applied)) return [id, null];
    const before = this.names.get(subject);
    const [, row] = applied;
    const former = before && this.#namesByKey.get(before.key);
    if (former?.delete(subject) === true && former.size === 0) this.#namesByKey.delete(before!.key);
    this.#countName(before?.issuedAt, -1);
    this.#countName(row?.issuedAt, 1);
    if (before !== undefined) this.enrolments.index(subject, before, false);
    if (row === null) {
      this.names.delete(subject);
    } else {
      this.names.set(subject, row);
      this.firstAddedAt = Math.min(this.firstAddedAt, row.addedAt ?? row.since);
      this.enrolments.index(subject, row, !this.ended.has(row.key));
      this.#namesByKey.set(
        row.key,
        (this.#namesByKey.get(row.key) ?? new Set<string>()).add(subject),
      );
    }
    return [id, before ?? null];
  }

  namesOf(key: string): string[] {
    return [...(this.#namesByKey.get(key) ?? [])];
  }

  /**
   * The members that have a stored, unrevoked key and a grant in force, connected or not. Takes
   * time per group, not per name.
   */
  enrolled(now: number): EnrolledGroup[] {
    return this.enrolments.groups((grant) => this.isInForce(grant, now));
  }

  /** The name's enrolment, even if its key or its grant has ended. */
  enrolmentOf(name: string): Enrolment | undefined {
    return this.enrolments.rows.get(this.names.get(name)?.enrolment ?? '');
  }

  isInForce(grant: MemberGrant, now: number): boolean {
    return now < grantEnd(grant) && this.revokedAt(grant.id) === null;
  }

  /**
   * The enrolment to which a client with this token and these public keys lays claim. It has yet to
   * prove that it has the key.
   */
  findEnrolment(token: string, keys: readonly string[]): Enrolment | undefined {
    const tokenHash = hashToken(token);
    const own = [...new Set(keys)]
      .filter((key) => !isFunctionId(key))
      .flatMap((key) => this.namesOf(key))
      .flatMap((name) => this.enrolmentOf(name) ?? []);
    return (
      own.find((enrolment) => enrolment.tokenHash === tokenHash) ??
      own.at(-1) ??
      this.enrolments.ofToken(token)
    );
  }

  /** When the key was revoked, or null. */
  revokedAt(key: string): number | null {
    const ended = this.ended.get(key);
    return ended?.ended === 'revoked' ? ended.at : null;
  }

  /**
   * Why a key may not be used at all, or null. A key that a revoked key was rotated to inherits
   * none of its names.
   */
  refuseKey({ key, earlier }: VerifiedKey): KeyRefusal | null {
    if (this.ended.has(key)) return this.revokedAt(key) === null ? 'key-mismatch' : 'key-revoked';
    return !this.#namesByKey.has(key) && earlier.some((one) => this.revokedAt(one) !== null)
      ? 'key-revoked'
      : null;
  }

  /**
   * Why `key` may not use a name, or null if it may. `key` is null for a signer without one.
   * `issuedAt` is when its token was created, or `Infinity` if it needs none. `replaceable` is a
   * temporary key that may be replaced.
   */
  refuseName(
    name: string,
    key: string | null,
    issuedAt: number,
    replaceable?: string,
  ): KeyRefusal | null {
    const row = this.names.get(name);
    if (row === undefined) return null;
    const revokedAt = this.revokedAt(row.key);
    if (row.key === key) return revokedAt === null ? null : 'key-revoked';
    if (
      revokedAt === null &&
      (key === null || row.isTemporary !== true || row.key !== replaceable)
    ) {
      return 'key-mismatch';
    }
    return issuedAt > (revokedAt ?? row.notBefore ?? -Infinity) ? null : 'key-revoked';
  }

  /** The earlier keys whose names have not moved to this key yet. */
  unrotated({ earlier }: VerifiedKey): string[] {
    return earlier.filter((one) => this.#namesByKey.has(one) && !this.ended.has(one));
  }

  /**
   * @throws SkeinError with the code `overloaded` if the token that was created at `issuedAt` may
   *   not add these names.
   */
  requireRoom(names: readonly string[], issuedAt: number): void {
    const count = this.#nameCounts.get(issuedAt) ?? 0;
    const added = names.filter((name) => !this.names.has(name)).length;
    if (issuedAt === Infinity || count + added <= this.rowsMax) return;
    throw new SkeinError(
      'overloaded',
      `a token may register keys for ${this.rowsMax} names, and this one has registered ${count}: reuse those names, or create another token`,
    );
  }

  #countName(issuedAt: number | undefined, change: number): void {
    if (issuedAt === undefined) return;
    const count = (this.#nameCounts.get(issuedAt) ?? 0) + change;
    if (count === 0) this.#nameCounts.delete(issuedAt);
    else this.#nameCounts.set(issuedAt, count);
  }
}

/** One transaction on a `KeyState`. Its changes are visible there until `undo`. */
export class KeyChange {
  readonly state: KeyState;
  readonly rows: Map<string, KeyRow[1]> = new Map();
  readonly entries: Json[] = [];
  readonly #now: number;
  readonly #node: string | undefined;
  readonly #undo: KeyRow[] = [];

  constructor(state: KeyState, now: number, node?: string) {
    this.state = state;
    this.#now = now;
    this.#node = node;
  }

  undo(): void {
    for (const row of this.#undo.toReversed()) this.state.apply(row);
  }

  /** Moves the names of the earlier keys to this key, unless it is refused. */
  rotate(verified: VerifiedKey): KeyRefusal | null {
    const { key } = verified;
    const refusal = this.state.refuseKey(verified);
    for (const previous of refusal === null ? this.state.unrotated(verified) : []) {
      const names = this.state.namesOf(previous);
      for (const name of names) {
        this.put(`name/${name}`, { ...this.state.names.get(name)!, key, since: this.#now });
      }
      this.put(`key/${previous}`, { ended: 'rotated', at: this.#now, next: key });
      this.#log('rotated', key, names, { previous });
    }
    // Refusing a rotation would lock out a member that has already stored its new key. A rotated
    // key has no names to protect.
    for (const oldest of this.state.rotated) {
      if (this.state.rotated.size <= this.state.rowsMax) break;
      this.put(`key/${oldest}`, null);
    }
    return refusal;
  }

  /**
   * Registers the key for the names that admit it. Returns the others. `replaceable` maps names to
   * their temporary keys.
   *
   * @throws SkeinError with the code `overloaded`, before anything is changed.
   */
  register(
    verified: VerifiedKey,
    names: readonly string[],
    issuedAt: number,
    replaceable: ReadonlyMap<string, string>,
    enrolment?: Enrolment,
  ): Map<string, KeyRefusal> {
    const { key, isTemporary } = verified;
    this.state.requireRoom(names, issuedAt);
    const refused = new Map<string, KeyRefusal>();
    const added: string[] = [];
    const keyRefusal = this.rotate(verified);
    for (const name of names) {
      const refusal =
        keyRefusal ?? this.state.refuseName(name, key, issuedAt, replaceable.get(name));
      const before = this.state.names.get(name);
      if (refusal !== null) {
        refused.set(name, refusal);
      } else if (before?.key !== key) {
        const notBefore = before && (this.state.revokedAt(before.key) ?? before.notBefore);
        const firstIssuedAt = before === undefined ? issuedAt : (before.issuedAt ?? Infinity);
        this.put(`name/${name}`, {
          key,
          since: this.#now,
          addedAt: before === undefined ? this.#now : (before.addedAt ?? before.since),
          ...(firstIssuedAt !== Infinity && { issuedAt: firstIssuedAt }),
          ...(isTemporary && { isTemporary }),
          ...(notBefore !== undefined && { notBefore }),
          ...(before?.quarantine !== undefined && { quarantine: before.quarantine }),
        });
        added.push(name);
      }
    }
    const token = enrolment && { token: enrolment.grant.id };
    if (added.length > 0) this.#log('registered', key, added, { temporary: isTemporary, ...token });
    if (enrolment !== undefined) {
      this.#enrol(
        key,
        names.filter((name) => !refused.has(name)),
        new Set(added),
        enrolment,
      );
    }
    return refused;
  }

  /**
   * Registers a function member under a new `id`, or updates its registration.
   *
   * @throws SkeinError with the code `conflict` if the name has a key.
   */
  registerFunction(
    name: string,
    id: string,
    declared: Required<Omit<Enrolment, 'grant' | 'tokenHash'>>,
  ): void {
    const { key: before = '' } = this.state.names.get(name) ?? {};
    const key = isFunctionId(before) && !this.state.ended.has(before) ? before : id;
    const grant = {
      id: key,
      members: [name],
      leaseMs: 0,
      issuedAt: this.#now,
      expiresAt: Number.MAX_SAFE_INTEGER,
    };
    const enrolment = { ...declared, grant, tokenHash: key };
    if (
      this.register(
        { key, earlier: [], isTemporary: false },
        [name],
        Infinity,
        new Map(),
        enrolment,
      ).size > 0
    ) {
      throw new SkeinError(
        'conflict',
        `${name} was not registered, because it has a key: first run skein mesh revoke ${name}`,
      );
    }
    this.#log('url-registered', key, [name], { url: declared.endpoint.url });
  }

  /**
   * Revokes public keys, the keys of names, and tokens. An agent's name also stands for its workers
   * on each node.
   *
   * @throws SkeinError with the code `not-found`, before anything is changed.
   */
  revoke(targets: readonly string[]): RevokedKey[] {
    const { state } = this;
    const keys = targets.flatMap((target) => {
      if (isToken(target)) {
        const id = state.enrolments.ofToken(target)?.grant.id;
        if (id !== undefined) return [id];
        throw new SkeinError(
          'not-found',
          'nothing was revoked: a given token is invalid or expired, and has enrolled no key',
        );
      }
      if (isTokenId(target) || state.ended.has(target) || state.namesOf(target).length > 0) {
        return [target];
      }
      const found = [...state.names].filter(
        ([name]) => name === target || name.startsWith(`${target}@`),
      );
      if (found.length > 0) return found.map(([, { key }]) => key);
      throw new SkeinError(
        'not-found',
        `nothing was revoked: "${target}" is neither a name with a key nor a registered key`,
      );
    });
    return [...new Set(keys)].map((key) => {
      const members = state.namesOf(key).toSorted();
      if (state.revokedAt(key) === null) {
        this.put(`key/${key}`, { ended: 'revoked', at: this.#now });
        if (isTokenId(key)) {
          this.entries.push({ member_token: key, event: 'token-revoked', at: this.#now });
        } else {
          this.#log('revoked', key, members);
        }
      }
      return { key, members, revokedAt: state.revokedAt(key)! };
    });
  }

  /**
   * Starts or, with a null `reason`, ends the quarantine of names that have a key. Returns those
   * that have changed.
   */
  quarantine(names: readonly string[], reason: string | null): string[] {
    const changed = [...new Set(names)].filter((name) => {
      const row = this.state.names.get(name);
      return row !== undefined && (row.quarantine === undefined) !== (reason === null);
    });
    for (const name of changed) {
      const { quarantine: _, ...row } = this.state.names.get(name)!;
      this.put(`name/${name}`, reason === null ? row : { ...row, quarantine: reason });
    }
    for (const [key, members] of Map.groupBy(changed, (name) => this.state.names.get(name)!.key)) {
      this.#log(reason === null ? 'healed' : 'quarantined', key, members);
    }
    return changed;
  }

  /** Forgets the temporary and rotated keys that are older than `maxAgeMs`. */
  prune(maxAgeMs: number): void {
    const { state } = this;
    for (const [key, { ended, at }] of state.ended) {
      if (ended === 'rotated' && at < this.#now - maxAgeMs) this.put(`key/${key}`, null);
    }
    for (const [name, { key, since, isTemporary, quarantine, notBefore }] of state.names) {
      const isRestricted = (quarantine ?? notBefore ?? state.revokedAt(key)) !== null;
      if (isTemporary === true && !isRestricted && since < this.#now - maxAgeMs) {
        this.put(`name/${name}`, null);
      }
    }
  }

  /**
   * Forgets the enrolments that no name has any more, as when members get a new token for each
   * connection.
   */
  pruneEnrolments(): void {
    const unused = new Set(this.state.enrolments.rows.keys());
    for (const { enrolment = '' } of this.state.names.values()) unused.delete(enrolment);
    for (const id of unused) this.put(`enrolment/${id}`, null);
  }

  put(id: string, value: KeyRow[1]): void {
    this.rows.set(id, value);
    this.#undo.push(this.state.apply([id, value]));
  }

  /** `added` are the names whose ledger entry already has the token. */
  #enrol(
    key: string,
    names: readonly string[],
    added: ReadonlySet<string>,
    enrolment: Enrolment,
  ): void {
    if (names.length === 0) return;
    const id = enrolmentId(enrolment);
    const token = enrolment.grant.id;
    const renewed = names.filter(
      (name) => !added.has(name) && this.state.enrolmentOf(name)?.grant.id !== token,
    );
    if (renewed.length > 0) this.#log('enrolled', key, renewed, { token });
    // Written even if it is known, because a node does not learn what another has pruned.
    this.put(`enrolment/${id}`, enrolment);
    const node = this.#node !== undefined && { enrolledBy: this.#node };
    for (const name of names) {
      this.put(`name/${name}`, {
        ...node,
        ...this.state.names.get(name)!,
        enrolment: id,
        enrolledAt: this.#now,
      });
    }
  }

  #log(
    event: string,
    key: string,
    names: readonly string[],
    details: Readonly<Record<string, Json>> = {},
  ): void {
    for (let first = 0; first === 0 || first < names.length; first += NAMES_PER_ENTRY) {
      const members = names.slice(first, first + NAMES_PER_ENTRY);
      this.entries.push({
        member_key: reportKey(key),
        event,
        public_key: key,
        members,
        at: this.#now,
        ...details,
      });
    }
  }
}

/**
 * Decides what a remote client may do, and until when. A valid token enrols the client's key. Once
 * the token has expired or the fleet's secret was replaced, the client may join only as the names
 * for which its key is enrolled.
 */
import { getField } from '../../../../core/kernel/index.ts';
import { grantEnd, hashToken } from '../../keys/enrolments.ts';
import type { Enrolment } from '../../keys/key-rows.ts';
import type { KeyState } from '../../keys/key-state.ts';
import type { KeyRegistry } from '../../keys/registry.ts';
import type { MemberGrant, MemberTokenCheck } from '../../users/token-types.ts';
import type { JoinLine } from './member-lines.ts';

/** How long a new connection may be without both a valid token and an enrolled key. */
const PROOF_MS = 10_000;

export interface JoinRefusal {
  readonly code: string;
  readonly message: string;
}

/**
 * `token` is `none` if there is none. `keys` are the public keys that the client claims: its own,
 * and those that were rotated to it.
 */
export interface Credentials {
  readonly token: string;
  readonly keys?: readonly string[];
}

const REFUSALS = {
  missing: { code: 'unauthenticated', message: 'no token was given' },
  invalid: { code: 'unauthenticated', message: 'the token is invalid' },
  expired: { code: 'token-expired', message: 'the token has expired' },
} as const;

export class Admission {
  readonly grant: MemberGrant;
  readonly #tokenHash: string;
  readonly #state: KeyState;
  readonly #proveBy = Date.now() + PROOF_MS;
  #tokenRefusal: JoinRefusal | null = null;
  /** Null before the first join. */
  #hasJoinedWithKey: boolean | null = null;

  private constructor(state: KeyState, grant: MemberGrant, tokenHash: string) {
    this.#state = state;
    this.grant = grant;
    this.#tokenHash = tokenHash;
  }

  static async open(
    registry: KeyRegistry,
    { token, keys = [] }: Credentials,
    { grant }: MemberTokenCheck,
  ): Promise<Admission | JoinRefusal> {
    if (typeof grant !== 'string') return new Admission(registry.state, grant, hashToken(token));
    await registry.refresh(); // another node may just have enrolled the key
    const enrolment = registry.state.findEnrolment(token, keys);
    const refusal = REFUSALS[token === 'none' ? 'missing' : grant];
    if (enrolment === undefined) {
      return { ...refusal, message: `${refusal.message}, and the key is not enrolled` };
    }
    const admission = new Admission(registry.state, enrolment.grant, enrolment.tokenHash);
    admission.#tokenRefusal = refusal;
    return admission;
  }

  /** Takes note of a later check of the token. */
  update({ grant }: MemberTokenCheck): void {
    if (typeof grant === 'string') this.#tokenRefusal ??= REFUSALS[grant];
  }

  /** Why the connection has to end now, or null. */
  refusal(): JoinRefusal | null {
    const { id, grantExpiresAt = Infinity } = this.grant;
    if (this.#state.revokedAt(id) !== null) {
      return { code: 'unauthenticated', message: `the token is revoked: its id is ${id}` };
    }
    if (Date.now() >= grantExpiresAt) {
      return { code: 'token-expired', message: 'the token and its grant have expired' };
    }
    if (Date.now() >= grantEnd(this.grant)) return REFUSALS.expired;
    if (this.#hasJoinedWithKey === true) return null;
    const refusal = this.#refuseToken();
    if (refusal === null || this.#hasJoinedWithKey === false) return refusal;
    // Clients retry after this code, as an enrolled one that was merely slow should.
    return Date.now() < this.#proveBy
      ? null
      : { code: 'lease-ended', message: `no enrolled key has joined within ${PROOF_MS} ms` };
  }

  /**
   * Returns what to store with the key, or why the members may not join. `key` is null if the
   * client has presented none.
   */
  join(line: JoinLine, key: string | null): Enrolment | JoinRefusal {
    const { grant } = this;
    const refusal = this.#refuseToken();
    if (refusal !== null) {
      const state = this.#state;
      const stranger = line.members.find(
        (name) =>
          state.names.get(name)?.key !== key || state.enrolmentOf(name)?.grant.id !== grant.id,
      );
      if (stranger !== undefined) {
        return {
          ...refusal,
          message: `${refusal.message}, and this key is not enrolled as ${stranger}`,
        };
      }
    }
    const excess = findExcess(line, grant);
    if (excess !== null) {
      return { code: 'forbidden', message: `the token does not allow ${excess}` };
    }
    this.#hasJoinedWithKey = key !== null;
    const { actions = [], offers = [], labels = {} } = line;
    return { grant, tokenHash: this.#tokenHash, actions, offers, labels: grant.labels ?? labels };
  }

  /** Why the token enrols no more keys, or null. */
  #refuseToken(): JoinRefusal | null {
    return this.#tokenRefusal ?? (Date.now() >= this.grant.expiresAt ? REFUSALS.expired : null);
  }
}

/** Describes the first thing in the line that the token does not cover, or returns null. */
function findExcess(
  { members, actions = [], offers = [], labels = {} }: JoinLine,
  grant: MemberGrant,
): string | null {
  const names = new Set(grant.members);
  const prefixes = grant.members
    .filter((entry) => entry.endsWith('*'))
    .map((entry) => entry.slice(0, -1));
  const name = members.find(
    (entry) => !names.has(entry) && !prefixes.some((prefix) => entry.startsWith(prefix)),
  );
  if (name !== undefined) return `the name ${name}`;
  const contract = [...actions, ...offers].find(
    (type) =>
      grant.contracts?.some((entry) => entry === type || entry === type.split('.')[2]) === false,
  );
  if (contract !== undefined) return `the contract ${contract}`;
  const label = Object.entries(labels).find(
    ([key, value]) => grant.labels !== undefined && getField(grant.labels, key) !== value,
  );
  return label === undefined ? null : `the label ${label.join('=')}`;
}

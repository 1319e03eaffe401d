/**
 * The format and signatures of halt orders. An order halts a scope, resumes it, advances a staged
 * resume, or changes the authorized operators. Each operator signs with a key in a *role*, and a
 * resume needs confirmations from a configured number of different roles.
 *
 * The signature covers the order's *epoch* (its position in the log), so an old order cannot be
 * replayed. `halt-log.ts` derives the current state from the orders.
 */
import { HALT_MODES, type HaltLevel } from './halt-levels.ts';
import { canonicalJson, hex, type Millis, utf8 } from '../../kernel/index.ts';
import type { Signer } from '../identity/keys.ts';
import { isFormerScope } from '../../../migrations/core/protocol/halts/halt-scopes.ts';

export type { HaltLevel };

/** The stages of a resume, as percentages of the halted work that may run. */
export const RESUME_STAGES: readonly number[] = [10, 50, 100];
/**
 * How long a signed resume stays valid. It must be appended to the log, and the other confirmations
 * must arrive, within this time. It expires because the signer's decision was based on the state at
 * the time of signing.
 */
export const RESUME_LIFE: Millis = 15 * 60_000;
/**
 * The kinds of scope that a halt can name, as in `run/12`, `agent/a17` or `venue/x`. The scope
 * `global` covers everything that shares the log.
 */
export const HALT_SCOPES: readonly string[] =
  'run sector cluster host agent strategy venue symbol client room mesh'.split(' ');
/**
 * A role that may halt and advance stages but does not count towards a resume. Hosts sign in this
 * role when an alert rule triggers a halt.
 */
export const HALTS_ONLY = 'halt';
/**
 * A wildcard public key that lets any key sign in a role. Only a cluster's log uses it, because
 * there the database controls write access.
 */
export const ANY_KEY: string = '0'.repeat(64);
const TEXT_MAX = 1024;
const SIGNERS_MAX = 64;

export type HaltOrder = {
  readonly epoch: number;
  /** `global`, `run/12`, `agent/a17`, `venue/x`. */
  readonly scope: string;
  /**
   * Besides halts, resumes and stages:
   * - `operators` replaces the authorized signers. It needs as many confirmations as a resume.
   * - `follow` makes the halts of another log apply here too. Without `authority` it ends that,
   *   which needs confirmations as well.
   * - `relay` carries the next order of the followed log.
   */
  readonly kind: 'halt' | 'resume' | 'stage' | 'operators' | 'follow' | 'relay';
  /** The level of a halt, or null for other kinds. */
  readonly level: HaltLevel | null;
  /** For a resume or a stage, the epoch of the halt that it refers to. Otherwise null. */
  readonly names: number | null;
  /** The percentage of work that may run after a resume or a stage. Otherwise 0. */
  readonly share: number;
  /** Who gave the order. */
  readonly by: string;
  readonly reason: string;
  readonly at: Millis;
  /** The machine on which it was signed, if known. */
  readonly from?: string;
  /**
   * For a halt that covers all working trees of a repository: an id that its order has in the
   * record of each.
   */
  readonly repositoryHalt?: string;
  /** For `operators`, the new signers. For `follow`, the initial signers of the followed log. */
  readonly authority?: HaltAuthority;
  /** For `relay`, the other log's order with its original signatures. */
  readonly relayed?: SignedHaltOrder;
};

export interface HaltSignature {
  readonly role: string;
  /** Hexadecimal. */
  readonly publicKey: string;
  readonly signature: string;
}

export interface SignedHaltOrder {
  readonly order: HaltOrder;
  readonly signatures: readonly HaltSignature[];
}

/** The operators who may sign orders, each with a role and a public key. */
export type HaltAuthority = {
  readonly signers: readonly { readonly role: string; readonly publicKey: string }[];
  /** How many operators with different roles must confirm a resume. */
  readonly resumeNeeds: number;
};

export function signHaltOrder(order: HaltOrder, role: string, key: Signer): HaltSignature {
  return {
    role,
    publicKey: hex(key.publicKey),
    signature: hex(key.sign('halt-order', orderBytes(order))),
  };
}

/** The roles in which a key may sign. */
export function signerRoles(signers: HaltAuthority['signers'], key: string): string[] {
  return signers
    .filter(({ publicKey }) => publicKey === key || publicKey === ANY_KEY)
    .map(({ role }) => role);
}

export function haltId(epoch: number): string {
  return `halt/${epoch}`;
}

/** Parses the epoch from a halt id such as `halt/7`. Returns null if the text is not a halt id. */
export function haltEpoch(text: string): number | null {
  const digits = /^halt\/([1-9]\d{0,14})$/.exec(text)?.[1];
  return digits === undefined ? null : Number(digits);
}

/** Validates an order's fields. Returns the problem, or null if it is well-formed. */
export function orderProblem({
  epoch,
  scope,
  kind,
  level,
  names,
  share,
  by,
  reason,
  at,
  from = '',
  authority,
  relayed,
}: HaltOrder): string | null {
  const areTextsValid = [by, reason, from].every(
    (text) => typeof text === 'string' && text.length <= TEXT_MAX,
  );
  if (!areTextsValid || typeof scope !== 'string' || !isStoredHaltScope(scope)) {
    return 'a halt order needs an author, a reason and a scope such as global or run/12';
  }
  if (!Number.isSafeInteger(epoch) || !Number.isSafeInteger(at) || !Number.isInteger(share)) {
    return 'its epoch, time and share must be integers';
  }
  // Without this check, a resume could carry a `relayed` field, pose as a relayed order and skip
  // its confirmations.
  if (relayed !== undefined && kind !== 'relay') {
    return 'only a relay order may contain another order';
  }
  if (kind === 'operators' || kind === 'follow' || kind === 'relay') {
    const hasNoHaltFields = scope === 'global' && level === null && names === null && share === 0;
    if (!hasNoHaltFields || (kind === 'operators' && authority === undefined)) {
      return 'an order that changes operators or relays another order must have the global scope and no halt fields';
    }
    if (kind === 'relay') {
      return typeof relayed?.order === 'object' ? null : 'the relay order contains no order';
    }
    return authority === undefined ? null : authorityProblem(authority);
  }
  const isValid =
    kind === 'halt'
      ? level !== null && Object.hasOwn(HALT_MODES, level) && names === null && share === 0
      : (kind === 'resume' || kind === 'stage') &&
        level === null &&
        Number.isSafeInteger(names) &&
        RESUME_STAGES.includes(share);
  return isValid ? null : 'it is not a valid halt, resume or resume stage';
}

/**
 * Validates a set of operators, including that they can reach `resumeNeeds`. Returns the problem,
 * or null.
 */
export function authorityProblem({ signers, resumeNeeds }: HaltAuthority): string | null {
  const isWellFormed = signers.every(
    ({ role, publicKey }) =>
      /^[a-z][a-z0-9-]{0,31}$/.test(role) && /^[0-9a-f]{64}$/.test(publicKey),
  );
  if (!isWellFormed || signers.length > SIGNERS_MAX) {
    return `each operator needs a lower-case role and a public key of 64 hexadecimal digits; the limit is ${SIGNERS_MAX} operators`;
  }
  const maxSigners = maxDistinctRoles(signers.filter(({ role }) => role !== HALTS_ONLY));
  if (Number.isSafeInteger(resumeNeeds) && resumeNeeds >= 1 && resumeNeeds <= maxSigners) {
    return null;
  }
  return `a resume would need ${resumeNeeds} operators with different roles, but these operators can provide at most ${maxSigners}`;
}

/**
 * The most operators who can sign together in distinct roles. One key may have several roles, so
 * this is a maximum bipartite matching of keys to roles.
 */
function maxDistinctRoles(signers: HaltAuthority['signers']): number {
  const keyByRole = new Map<string, string>();
  const assignRole = (operatorKey: string, tried: Set<string>): boolean =>
    signers.some(({ role, publicKey }) => {
      if (publicKey !== operatorKey || tried.has(role)) return false;
      tried.add(role);
      const other = keyByRole.get(role);
      if (other !== undefined && !assignRole(other, tried)) return false;
      keyByRole.set(role, operatorKey);
      return true;
    });
  return [...new Set(signers.map(({ publicKey }) => publicKey))].filter((operatorKey) =>
    assignRole(operatorKey, new Set()),
  ).length;
}

/**
 * Adds the ancestors of each scope. For example, `agent/a/b` is a sub-agent of `agent/a`, so a halt
 * of `agent/a` covers it.
 */
export function withAncestors(scopes: readonly string[]): readonly string[] {
  if (!scopes.some((scope) => scope.indexOf('/') !== scope.lastIndexOf('/'))) return scopes;
  const all = new Set(scopes);
  for (const scope of scopes) {
    for (
      let at = scope.lastIndexOf('/');
      at > scope.indexOf('/');
      at = scope.lastIndexOf('/', at - 1)
    ) {
      all.add(scope.slice(0, at));
    }
  }
  return [...all];
}

export function isHaltScope(scope: string): boolean {
  const [, kind = ''] = /^([^/]+)\/[\x21-\x7e]{1,200}$/.exec(scope) ?? [];
  return scope === 'global' || HALT_SCOPES.includes(kind);
}

/** Whether a signed order may have this scope, and so whether it can be lifted. */
export function isStoredHaltScope(scope: string): boolean {
  return isHaltScope(scope) || isFormerScope(scope, HALT_SCOPES);
}

export function orderBytes(order: HaltOrder): Uint8Array {
  return utf8(canonicalJson(order));
}

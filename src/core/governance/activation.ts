/**
 * The signed records by which a policy set is activated or rolled back. A policy set bundles Cedar
 * policies with a list of reviewers, and is identified by its hash. This module does no I/O.
 *
 * Before activation, a set is validated, its decisions are compared with those of the official
 * Cedar engine, and recorded requests are decided again under it. The results are its `Evidence`.
 *
 * An activation needs the signatures of two reviewers, and a rollback needs one. They must be
 * reviewers of the set that is active at the time. The very first set is signed by its own
 * reviewers.
 */
import { canonicalJson, fromHex, type Millis, utf8 } from '../kernel/index.ts';
import type { Crypto } from '../protocol/index.ts';

export const SIGNATURES_MIN = 2; // two-person rule
const REVIEWERS_MAX = 100;

export interface Reviewer {
  readonly name: string;
  /** Ed25519 public key, hex. */
  readonly key: string;
}

/** The results of the activation checks, which reviewers sign together with the set's hash. */
export interface Evidence {
  readonly policies: number;
  readonly requestsCompared: number;
  readonly cases: number;
  /** The test coverage of the policies, in whole percent. */
  readonly coverage: number;
  readonly decisionsReplayed: number;
  readonly decisionsChanged: number;
  /** How many of the contracts that the set names are new or differ from the active set's. */
  readonly contractsChanged: number;
  /**
   * How many generated messages were passed between the old and new versions of those contracts, to
   * test their compatibility.
   */
  readonly messagesExchanged: number;
}

export interface ReviewSignature {
  readonly key: string;
  readonly signature: string;
}

export interface ActivationRecord {
  readonly kind: 'activate' | 'rollback';
  readonly policy: string;
  /** The hash of the previously active set, or null if there was none. */
  readonly previous: string | null;
  readonly evidence: Evidence | null;
  readonly signatures: readonly ReviewSignature[];
  readonly at: Millis;
}

type Change = Pick<ActivationRecord, 'kind' | 'policy' | 'previous' | 'evidence'>;

/** The bytes that a reviewer signs. */
export function reviewStatement({ kind, policy, previous, evidence }: Change): Uint8Array {
  return utf8(canonicalJson({ purpose: 'skein.policy.v1', kind, policy, previous, evidence }));
}

/** The names of the reviewers with a valid signature, each listed once. */
export function validReviews(
  change: Change,
  signatures: readonly ReviewSignature[],
  reviewers: readonly Reviewer[],
  primitives: Pick<Crypto, 'verify'>,
): readonly string[] {
  const bytes = reviewStatement(change);
  const names = signatures.flatMap(({ key, signature }) => {
    const reviewer = reviewers.find((each) => each.key === key);
    const publicKey = fromHex(key);
    const signed = fromHex(signature);
    if (reviewer === undefined || publicKey === null || signed === null) return [];
    return primitives.verify(publicKey, bytes, signed) ? [reviewer.name] : [];
  });
  return [...new Set(names)];
}

/**
 * The result of `replayActivations`. `active` is the hash of the active set, and `previous` is the
 * hash of the set that a rollback would restore.
 */
export type History =
  | {
      readonly ok: true;
      readonly active: string | null;
      readonly previous: string | null;
      /** The names of each record's signers. */
      readonly signed: readonly (readonly string[])[];
    }
  | { readonly ok: false; readonly problem: string };

/**
 * Derives the active set from the activation records of a verified ledger. Each record must follow
 * from the previous one and have enough signatures from the reviewers at that time. `findReviewers`
 * returns a set's reviewers by its hash.
 */
export function replayActivations(
  records: readonly ActivationRecord[],
  findReviewers: (policy: string) => readonly Reviewer[] | null,
  primitives: Pick<Crypto, 'verify'>,
): History {
  let active: string | null = null;
  const rollbackStack: string[] = [];
  const signers: (readonly string[])[] = [];
  for (const [i, record] of records.entries()) {
    const invalid = (problem: string): History => ({
      ok: false,
      problem: `activation ${i}: ${problem}`,
    });
    if (record.previous !== active) return invalid('it does not follow the previously active set');
    const reviewers = findReviewers(active ?? record.policy);
    if (reviewers === null) {
      return invalid(`the set ${(active ?? record.policy).slice(0, 12)} is missing`);
    }
    const needed = record.kind === 'rollback' ? 1 : SIGNATURES_MIN;
    const signed = validReviews(record, record.signatures, reviewers, primitives);
    if (signed.length < needed) return invalid(`${signed.length} of ${needed} reviewer signatures`);
    if (record.kind === 'rollback') {
      if (rollbackStack.pop() !== record.policy) {
        return invalid('it rolls back to a set that was not the previous one');
      }
    } else if (active !== null) {
      rollbackStack.push(active);
    }
    active = record.policy;
    signers.push(signed);
  }
  return { ok: true, active, previous: rollbackStack.at(-1) ?? null, signed: signers };
}

export type ReadReviewers =
  | { readonly ok: true; readonly reviewers: readonly Reviewer[] }
  | { readonly ok: false; readonly problem: string };

export function readReviewers(json: unknown): ReadReviewers {
  const invalid = (problem: string): ReadReviewers => ({ ok: false, problem });
  if (!Array.isArray(json) || json.length > REVIEWERS_MAX) {
    return invalid(`expected a list of up to ${REVIEWERS_MAX} reviewers`);
  }
  const reviewers: Reviewer[] = [];
  for (const each of json as unknown[]) {
    const { name, key } = (each ?? {}) as Readonly<Record<string, unknown>>;
    if (typeof name !== 'string' || name === '') return invalid('each reviewer needs a name');
    if (typeof key !== 'string' || !/^[0-9a-f]{64}$/.test(key)) {
      return invalid(`the key of ${name} must be 32 bytes in hex`);
    }
    if (reviewers.some((known) => known.name === name || known.key === key)) {
      return invalid(`${name} has the same name or key as another reviewer`);
    }
    reviewers.push({ name, key });
  }
  if (reviewers.length < SIGNATURES_MIN) {
    return invalid(`${SIGNATURES_MIN} reviewers are required, found ${reviewers.length}`);
  }
  return { ok: true, reviewers };
}

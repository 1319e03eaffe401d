/**
 * Determines the active policy set. Each set is stored under its hash (`PolicyFiles`), and the
 * policy ledger has a signed record of every activation and rollback.
 */
import { join } from 'node:path';
import {
  type ContractDocument,
  type History,
  makePolicySet,
  type PolicySet,
  policySetHash,
  type PolicySetInput,
  readContract,
  readPack,
  replayActivations,
  type Reviewer,
} from '../../core/governance/index.ts';
import { checkArgument, is, type OptionRule } from '../../core/kernel/index.ts';
// oxlint-disable-next-line import/no-unassigned-import -- registers the loader of the validator
import '../../runtime/embedded/schema-library.ts';
import { PolicyFiles, verifyReview } from '../../runtime/embedded/policy/files.ts';
import { NewerPolicyFormatError } from '../../runtime/embedded/policy/files.ts';
import { type PolicyEntry, readPolicyLedger } from './ledger.ts';
import { refuse } from '../problem.ts';
import type { Outcome } from '../types.ts';

export { NewerPolicyFormatError, PolicyFiles };

export interface PolicyState {
  /** The hash of the active set, or null if none was ever activated. */
  readonly active: string | null;
  /** The hash of the set that a rollback would restore. */
  readonly previous: string | null;
  /** Every activation and rollback, oldest first, with its ledger index. */
  readonly changes: readonly (PolicyEntry & {
    /** Names of the reviewers who signed it. */ readonly by: readonly string[];
  })[];
}

export const PRIMITIVES: { readonly verify: typeof verifyReview } = { verify: verifyReview };

export const somePolicyFiles: OptionRule = is.rule(
  'the result of policyFiles()',
  (value) => value instanceof PolicyFiles,
);

/** The stored policy state of a repository, in its `.skein` directory. */
export function policyFiles(repository: string): PolicyFiles {
  checkArgument('policyFiles', 'repository', repository, is.path);
  return new PolicyFiles(join(repository, '.skein'));
}

/** The active set and its history, derived only from the signed records in the policy ledger. */
export function policyState(files: PolicyFiles): Outcome<PolicyState> {
  try {
    const changes = readPolicyLedger(files.home);
    const records = changes.map(({ record }) => record);
    const history: History = replayActivations(
      records,
      (hash) => storedReviewers(files, hash),
      PRIMITIVES,
    );
    if (!history.ok) return untrusted(history.problem);
    if (history.active !== null && storedSet(files, history.active) === null) {
      return untrusted(`${SET_LOST} ${history.active.slice(0, 12)}`);
    }
    const { active, previous, signed } = history;
    return {
      ok: true,
      value: { active, previous, changes: changes.map((each, i) => ({ ...each, by: signed[i]! })) },
    };
  } catch (error) {
    if (error instanceof NewerPolicyFormatError) {
      return refuse({ kind: 'policy', what: error.message, next: 'upgrade Skein' });
    }
    return untrusted((error as Error).message); // a tampered ledger or a malformed set
  }
}

const SET_LOST = 'missing or changed since it was signed: policy set';

function untrusted(problem: string): Outcome<never> {
  const next = 'restore .skein from a backup; until then nothing can start';
  return refuse({
    kind: 'policy',
    what: 'the policy ledger cannot be trusted',
    details: [problem],
    next,
  });
}

/**
 * Identifies the active set by its hash, and its activation by the hash of that entry in the policy
 * ledger. A run records both in its own ledger. Returns null if no set is active or the policy
 * ledger cannot be trusted.
 */
export function activePolicyReference(
  repository: string,
): { readonly set: string; readonly activation: string } | null {
  const state = policyState(policyFiles(repository));
  const last = state.ok ? state.value.changes.at(-1) : undefined;
  return last === undefined ? null : { set: last.record.policy, activation: last.leaf };
}

/** The reviewers of the active set. */
export function activeReviewers(files: PolicyFiles): Outcome<readonly Reviewer[]> {
  const state = policyState(files);
  if (!state.ok) return state;
  const reviewers = state.value.active === null ? null : storedReviewers(files, state.value.active);
  if (reviewers !== null) return { ok: true, value: reviewers };
  return refuse({
    kind: 'policy',
    what: 'no policy is active, so there are no reviewers who can grant a capability',

    next: 'skein policy activate --key FILE',
  });
}

export function storedReviewers(files: PolicyFiles, hash: string): readonly Reviewer[] | null {
  return storedSet(files, hash)?.reviewers ?? null;
}

type StoredSet = Omit<PolicySetInput, 'packs' | 'contracts'> & {
  readonly packs: readonly unknown[];
  readonly contracts: readonly ContractDocument[];
};

/** A stored set, or null if it is missing or does not match its hash. */
export function storedSet(files: PolicyFiles, hash: string): PolicySetInput | null {
  const stored = files.set(hash) as StoredSet | null;
  if (stored === null) return null;
  const packs = stored.packs.map(readPack).flatMap((each) => (each.ok ? [each.pack] : []));
  const contracts = stored.contracts
    .map(readContract)
    .flatMap((each) => (each.ok ? [each.contract] : []));
  const { policies, schema, entities, reviewers } = stored;
  const input = { policies, schema, packs, entities, reviewers, contracts };
  return policySetHash(input) === hash ? input : null;
}

/**
 * Recompiles a stored set, without the Cedar engine. Returns null if the set is missing or invalid.
 */
export function openStored(files: PolicyFiles, hash: string): PolicySet | null {
  const stored = storedSet(files, hash);
  const made = stored === null ? null : makePolicySet(stored);
  return made?.ok === true ? made.set : null;
}

/** Compiles the active set. The value is null if no set is active. */
export function openSet(files: PolicyFiles): Outcome<PolicySet | null> {
  const state = policyState(files);
  if (!state.ok) return state;
  const { active } = state.value;
  const set = active === null ? null : openStored(files, active);
  return active !== null && set === null
    ? untrusted(`${SET_LOST} ${active.slice(0, 12)}`)
    : { ok: true, value: set };
}

/**
 * A policy set pins the versions of contracts that hosts may use, and two reviewers must sign each
 * set. One person therefore cannot change a contract in code, or remove its need for approval by
 * the policy gate (`risk: 'gated'`). This module checks that changes to contracts are compatible.
 * It also finds the unreviewed contracts of a host, which keep that host from starting.
 */
import { InvalidOptionError } from '../kernel/index.ts';
import {
  type Bump,
  compareVersions,
  type Contract,
  type ContractTerms,
  restoreContract,
} from '../protocol/index.ts';

/** A contract as plain data, as `skein contracts show` writes it. */
export interface ContractDocument extends ContractTerms {
  readonly schema: 'skein.contract.v1';
  readonly type: string;
  readonly jsonSchema: unknown;
}

export function contractDocument(contract: Contract): ContractDocument {
  const {
    type,
    minor,
    durability,
    journal,
    signing,
    risk,
    orderingKey,
    idempotency,
    ttlMin,
    ttlMax,
    p50,
    p95,
  } = contract;
  const terms = {
    minor,
    durability,
    journal,
    signing,
    risk,
    orderingKey,
    idempotency,
    ttlMin,
    ttlMax,
    p50,
    p95,
  };
  return {
    schema: 'skein.contract.v1',
    type,
    ...terms,
    jsonSchema: JSON.parse(JSON.stringify(contract.schema)) as unknown,
  };
}

export type ReadContract =
  | { readonly ok: true; readonly contract: Contract }
  | { readonly ok: false; readonly problem: string };

export function readContract(json: unknown): ReadContract {
  const { schema, type, jsonSchema, ...terms } = (json ?? {}) as Partial<ContractDocument>;
  if (
    schema !== 'skein.contract.v1' ||
    typeof type !== 'string' ||
    typeof jsonSchema !== 'object' ||
    jsonSchema === null
  ) {
    return {
      ok: false,
      problem: 'not a contract document: skein contracts show <name> --json writes one',
    };
  }
  try {
    const {
      minor,
      durability,
      journal,
      signing,
      risk,
      orderingKey,
      idempotency,
      ttlMin,
      ttlMax,
      p50,
      p95,
    } = terms;
    const statedTerms = {
      minor,
      durability,
      journal,
      signing,
      risk,
      orderingKey,
      idempotency,
      ttlMin,
      ttlMax,
      p50,
      p95,
    };
    const known = Object.fromEntries(
      Object.entries(statedTerms).filter(([, value]) => value !== undefined),
    );
    const contract = restoreContract(type, jsonSchema, known);
    contract.check(null); // forces compilation, which may throw
    return { ok: true, contract };
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    return {
      ok: false,
      problem: error instanceof InvalidOptionError ? error.message : `${type}: ${error.message}`,
    };
  }
}

export interface ContractChange {
  readonly before: Contract | null;
  readonly after: Contract;
  /** The kind of version increase that the change requires. */
  readonly bump: Bump;
  /** Why it may not replace the active version, or null if it may. */
  readonly problem: string | null;
}

/**
 * Lists the new and changed contracts. A breaking change needs a new major version, and any other
 * change a higher `minor`.
 */
export function contractChanges(
  before: readonly Contract[],
  after: readonly Contract[],
): readonly ContractChange[] {
  return after.flatMap((contract): ContractChange[] => {
    const old = before.find(({ type }) => type === contract.type);
    if (old === undefined) return [{ before: null, after: contract, bump: 'none', problem: null }];
    if (old.hash === contract.hash) return [];
    const { live, bump } = compareVersions(
      { schema: old.schema, terms: old },
      { schema: contract.schema, terms: contract },
    );
    const { type, minor } = contract;
    // `live` says whether the two versions accept each other's messages, in each direction.
    const failed = [live.backward, live.forward].find(({ answer }) => answer !== 'yes');
    const why =
      failed === undefined || failed.answer === 'yes' ? '' : ` (${failed.path} ${failed.rule})`;
    const problem =
      bump === 'major'
        ? `${type} is not compatible with the active version${why}: give it a new version`
        : minor > old.minor
          ? null
          : `${type} was changed and is still minor ${minor}: raise minor to ${old.minor + 1}`;
    return [{ before: old, after: contract, bump, problem }];
  });
}

/**
 * Selects the contracts in `used` that lack a review. `inForce` has the reviewed versions. A
 * contract is selected in two cases:
 * - It has no reviewed version, and is not built in.
 * - It differs from its reviewed version, and `isCompatibleSuccessor` does not exempt it as a
 *   compatible update of a built-in contract.
 */
export function unreviewedContracts(
  inForce: readonly Contract[],
  used: readonly Contract[],
  isBuiltIn: (contract: Contract) => boolean,
  isCompatibleSuccessor: (contract: Contract, reviewed: Contract) => boolean = () => false,
): readonly Contract[] {
  return used.filter((contract) => {
    const reviewed = inForce.find(({ type }) => type === contract.type);
    return reviewed === undefined
      ? !isBuiltIn(contract)
      : reviewed.hash !== contract.hash && !isCompatibleSuccessor(contract, reviewed);
  });
}

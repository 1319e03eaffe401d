/**
 * A policy set: compiled Cedar policies with their schema, guardrail packs (files of trading risk
 * limits), contracts, reviewers, and the Cedar entities that assign roles. One hash identifies the
 * set. Formatting, comments and the order of policies do not affect the hash, but any other change
 * does.
 */
import { assert, canonicalJson, sha256Hex } from '../kernel/index.ts';
import type { Contract } from '../protocol/index.ts';
import type { Reviewer } from './activation.ts';
import {
  compilePolicies,
  type CompileProblem,
  type PolicyIndex,
  type PolicySource,
} from './compile.ts';
import { EntityStore, readEntities } from './entities.ts';
import { canonicalPack, type GuardrailPack, packPolicies, type PackLimit } from './guardrails.ts';
import { actionEntities, decimalInputs } from './schema.ts';
import { type SchemaTypes, schemaTypes } from './schema-types.ts';
import { typedEntity, typeErrors } from './typed-values.ts';
import { EvaluationError, showValue } from './values.ts';

const PACKS_MAX = 100;

export interface PolicySetInput {
  /**
   * All policies as parsed by Cedar, including those that `guardrailPolicies` generated from the
   * packs.
   */
  readonly policies: readonly PolicySource[];
  /** The schema, in Cedar's JSON form. */
  readonly schema: unknown;
  readonly packs: readonly GuardrailPack[];
  /** Cedar's JSON form of the entities that every request sees. */
  readonly entities: unknown;
  /** The reviewers who may sign the activation of the set that replaces this one. */
  readonly reviewers: readonly Reviewer[];
  /** The contracts that hosts may use under this set. If it is empty, any contract is allowed. */
  readonly contracts: readonly Contract[];
}

export interface PolicySet {
  /** SHA-256 of the canonical form, hex. */
  readonly hash: string;
  readonly index: PolicyIndex;
  readonly packs: readonly GuardrailPack[];
  readonly reviewers: readonly Reviewer[];
  readonly contracts: readonly Contract[];
  readonly limits: readonly PackLimit[];
  readonly entities: EntityStore;
  readonly types: SchemaTypes;
  /** The decimal fields of each action's input, by the action's key. */
  readonly decimals: ReadonlyMap<string, ReadonlySet<string>>;
}

export type PolicySetResult =
  | { readonly ok: true; readonly set: PolicySet }
  | { readonly ok: false; readonly problems: readonly CompileProblem[] };

/** Cedar text of the forbids of all packs. */
export function guardrailPolicies(packs: readonly GuardrailPack[]): string {
  return packs.map(packPolicies).join('\n');
}

/** Compiles a policy set. Returns the problems if a policy or an entity is invalid. */
export function makePolicySet(input: PolicySetInput): PolicySetResult {
  const { policies, schema, packs, entities, reviewers, contracts } = input;
  assert(packs.length <= PACKS_MAX, `a policy set has at most ${PACKS_MAX} packs`);
  const compiled = compilePolicies(policies, actionEntities(schema));
  if (!compiled.ok) return compiled;
  const read = readEntities(entities);
  if (!read.ok) return { ok: false, problems: [{ policy: 'entities', problem: read.problem }] };
  const types = schemaTypes(schema);
  let store: EntityStore;
  try {
    store = new EntityStore(read.value, compiled.index.actions, (each) => typedEntity(each, types));
  } catch (error) {
    if (!(error instanceof EvaluationError)) throw error;
    return { ok: false, problems: [{ policy: 'entities', problem: error.message }] };
  }
  const hash = policySetHash(input);
  const limits = packs.flatMap((each) => each.limits);
  const decimals = decimalInputs(types);
  return {
    ok: true,
    set: {
      hash,
      index: compiled.index,
      packs,
      reviewers,
      contracts,
      limits,
      entities: store,
      types,
      decimals,
    },
  };
}

/**
 * Lists the attributes and tags of the set's entities that contradict the schema. They do not make
 * `makePolicySet` fail, because a stored set must still open. A policy that reads such a value
 * denies the request.
 */
export function entityTypeErrors({ entities }: PolicySet): string[] {
  return entities.list().flatMap(({ ref }) => {
    const { attributes, tags } = entities.get(ref.key)!;
    const errors = [...typeErrors(attributes), ...typeErrors(tags).map((error) => `tag ${error}`)];
    return errors.map((error) => `${showValue(ref)}: ${error}`);
  });
}

/** Computes the hash that identifies a set, without compiling it. */
export function policySetHash({
  policies,
  schema,
  packs,
  entities,
  reviewers,
  contracts,
}: PolicySetInput): string {
  const sorted = policies
    .map(({ id, json }) => ({ id, json }))
    .toSorted((a, b) => (a.id < b.id ? -1 : 1));
  const contractHashes = Object.fromEntries(contracts.map(({ type, hash }) => [type, hash]));
  const all = {
    policies: sorted,
    schema,
    packs: packs.map(canonicalPack),
    entities,
    reviewers,
    contracts: contractHashes,
  };
  return sha256Hex(canonicalJson(encodeBigints(all)));
}

/**
 * Replaces each bigint (a long beyond 2^53) with `{ Long: "..." }`, so that canonical JSON can
 * represent it.
 */
function encodeBigints(value: unknown): unknown {
  if (typeof value === 'bigint') return { Long: String(value) };
  if (Array.isArray(value)) return value.map(encodeBigints);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([name, each]) => [name, encodeBigints(each)]),
  );
}

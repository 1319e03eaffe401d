/**
 * Evaluates one request against compiled Cedar policies. The default is to deny, and a `forbid`
 * overrides a `permit`. Unlike in Cedar, an error in any policy also denies, because skipping a
 * failed `forbid` would allow what it should block. Cedar's own answer is returned too, so that the
 * two can be compared.
 */
import type { CompiledPolicy, PolicyIndex } from './compile.ts';
import { EntityStore } from './entities.ts';
import type { EvaluationRequest } from './operators.ts';
import { type EntityRef, EvaluationError, type RecordValue } from './values.ts';

export interface PolicyRequest {
  readonly principal: EntityRef;
  readonly action: EntityRef;
  readonly resource: EntityRef;
  readonly context: RecordValue;
  readonly entities: EntityStore;
}

export interface PolicyFailure {
  readonly policy: string;
  readonly message: string;
}

export interface PolicyEvaluation {
  readonly decision: 'allow' | 'deny';
  /** The decision of Cedar's evaluator, which skips policies that fail. */
  readonly cedar: 'allow' | 'deny';
  /** Ids of the determining policies: the matching forbids, or else the matching permits. */
  readonly reasons: readonly string[];
  readonly errors: readonly PolicyFailure[];
  /** Ids of all matching policies, including permits that a forbid overrides. */
  readonly held: readonly string[];
}

const NO_FAILURES: readonly PolicyFailure[] = [];

/** The policies whose scope includes the action. */
export function policiesFor(index: PolicyIndex, action: EntityRef): readonly CompiledPolicy[] {
  return index.byAction.get(action.key) ?? index.otherwise;
}

export function decide(
  index: PolicyIndex,
  request: PolicyRequest,
  policies: readonly CompiledPolicy[] = policiesFor(index, request.action),
): PolicyEvaluation {
  const { principal, action, resource, context, entities } = request;
  const question: EvaluationRequest = {
    principal,
    action,
    resource,
    context,
    entities,
    principalData: entities.get(principal.key),
  };
  const permits: string[] = [];
  let forbids: string[] | null = null;
  let errors: PolicyFailure[] | null = null;
  for (const { id, effect, holds } of policies) {
    try {
      if (!holds(question)) continue;
      if (effect === 'permit') permits.push(id);
      else (forbids ??= []).push(id);
    } catch (error) {
      if (!(error instanceof EvaluationError)) throw error;
      (errors ??= []).push({ policy: id, message: error.message });
    }
  }
  const cedar = forbids === null && permits.length > 0 ? 'allow' : 'deny';
  return {
    decision: errors === null ? cedar : 'deny',
    cedar,
    reasons: forbids ?? permits,
    errors: errors ?? NO_FAILURES,
    held: forbids === null ? permits : [...permits, ...forbids],
  };
}

/** A store with a request's entities layered over the schema's actions. */
export function withActions(
  index: PolicyIndex,
  entities: ConstructorParameters<typeof EntityStore>[0],
): EntityStore {
  return new EntityStore(entities, index.actions);
}

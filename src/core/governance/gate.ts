/**
 * Implements the `Gate` port with a compiled policy set. It translates an *action*, which is a
 * message or an activity, into a Cedar request. The Cedar action is `Action::"<contract type>"` for
 * a message and `Action::"do <activity>"` for an activity. The payload becomes `context.input`,
 * with the types that the schema declares.
 *
 * Besides `allow` and `deny`, there are two verdicts:
 * - `ask` holds the action for a person's approval. It applies if the only obstacle is a `forbid`
 *   annotated with `@approval`.
 * - `trim` allows the action with its amounts lowered. It applies if the only obstacles are limits
 *   of *guardrail packs*. A pack is a file of trading risk limits, each of which becomes a
 *   `forbid`. Packs must be reviewed periodically.
 */
import type { Action, Decision, Gate } from '../ports/index.ts';
import { type Capability, covers } from './capability.ts';
import type { CompiledPolicy } from './compile.ts';
import { type PolicyEvaluation, decide, policiesFor, type PolicyFailure } from './decide.ts';
import { EntityStore, readPayload } from './entities.ts';
import { guardedGroups, type PackLimit, reviewDue } from './guardrails.ts';
import type { PolicySet } from './policy-set.ts';
import { inputType } from './schema-types.ts';
import { toDecimal, typedEntity, typedRecord } from './typed-values.ts';
import {
  Datetime,
  Decimal,
  decimalText,
  EntityRef,
  type RecordValue,
  type Value,
} from './values.ts';

/**
 * One input field that was lowered. `before` is the requested value, `after` is the allowed value,
 * and `limit` is the strictest limit.
 */
export interface Trim {
  /** The action's id. */
  readonly intent: string;
  readonly field: string;
  /** Decimal text. */
  readonly before: string;
  readonly after: string;
  /** Id of the limit. */
  readonly limit: string;
}

/** A decision together with the reasons for it. */
export interface PolicyDecision {
  /** The verdict, its reason code and the hash of the policy set. */
  readonly decision: Decision;
  /** Ids of the policies that determined the verdict. */
  readonly policies: readonly string[];
  /** Ids of all policies that matched, including permits that a forbid overrides. */
  readonly held: readonly string[];
  /** Policies that failed to evaluate. Any failure denies the request. */
  readonly errors: readonly PolicyFailure[];
  /** Input fields that were reduced to a limit. */
  readonly trims: readonly Trim[];
  /**
   * True if the action should trigger a halt: it exceeded a limit that trimming cannot meet, and
   * that limit's pack sets `halt_on_breach`.
   */
  readonly halt: boolean;
}

/** An action with the additional fields that a flow, the engine of a fleet's agents, can set. */
export interface PolicyAction extends Action {
  /**
   * The names that Cedar policies see in place of `principal` and `resource`. A host's built-in
   * rules still see the original values.
   */
  readonly names?: Pick<Action, 'principal' | 'resource'>;
  /** Allows the action even if no `permit` matches. A `forbid` still denies it. */
  readonly granted?: true;
}

/**
 * A gate that can tell whether any policy applies to an action, before the full request is built.
 */
export interface SelectiveGate extends Gate {
  decide(action: PolicyAction): Decision;
  /** Whether the scope of any policy includes this action. */
  appliesTo(action: Pick<PolicyAction, 'kind' | 'name'>): boolean;
}

export interface PolicyGateOptions {
  readonly set: PolicySet;
  /**
   * Returns the verified capabilities (signed delegations of permissions) that a principal holds.
   */
  readonly capabilities?: (principal: string) => readonly Capability[];
  /**
   * What happens once a guardrail pack's review is overdue. `deny` (the default) denies the actions
   * that the pack guards. `say` decides as usual, and leaves it to the caller to report the overdue
   * review.
   */
  readonly overdue?: 'deny' | 'say';
  /**
   * Selects the actions that the host's owner allows without a `permit`. A `forbid` or an error
   * still denies them.
   */
  readonly granted?: (action: Action) => boolean;
  readonly onDecision?: (action: Action, decision: PolicyDecision) => void;
}

/** A gate that evaluates a compiled policy set. */
export interface PolicyGate extends SelectiveGate {
  /** Evaluates a request like `decide`, with the details and without recording it. */
  explain(action: Action): PolicyDecision;
}

type Input = Readonly<Record<string, unknown>>;

export function createGate(options: PolicyGateOptions): PolicyGate {
  const { set, onDecision } = options;
  const explain = (action: Action): PolicyDecision => decideAction(options, action);
  return {
    policy: set.hash,
    explain,
    appliesTo: (action) => applicablePolicies(set, action).length > 0,
    decide: (action) => {
      const full = explain(action);
      onDecision?.(action, full);
      return full.decision;
    },
  };
}

export function cedarAction({ kind, name }: Pick<Action, 'kind' | 'name'>): EntityRef {
  return new EntityRef('Action', kind === 'message' ? name : `do ${name}`);
}

function applicablePolicies(
  set: PolicySet,
  action: Pick<PolicyAction, 'kind' | 'name'>,
): readonly CompiledPolicy[] {
  return policiesFor(set.index, cedarAction(action));
}

/**
 * Decides on an action. The first matching case applies:
 * 1. The input is invalid: deny.
 * 2. A pack that guards the action is overdue for review: deny.
 * 3. Cedar allows the action: allow.
 * 4. A policy failed to evaluate: deny.
 * 5. No `forbid` matched, except those with `@approval`: allow or ask if the action is permitted or
 *    granted, else deny.
 * 6. A `forbid` other than a pack's limit matched: deny.
 * 7. Only limits matched: trim if possible, else deny.
 */
function decideAction(options: PolicyGateOptions, action: PolicyAction): PolicyDecision {
  const { set } = options;
  const decisionBase = { id: `${action.kind}/${action.id}`, policy: set.hash };
  const input = toInputRecord(action.input);
  const toPolicyDecision = (
    decision: Decision,
    evaluation: PolicyEvaluation,
    trims: readonly Trim[] = [],
  ): PolicyDecision => {
    const halt = set.packs.some(
      (pack) =>
        pack.haltOnBreach &&
        evaluation.reasons.some((each) => isBreach(each, pack.name, set.limits)),
    );
    const policies = evaluation.reasons;
    const withPolicyIds =
      (decision.verdict === 'deny' || decision.verdict === 'ask') && policies.length > 0
        ? { ...decision, policies }
        : decision;
    return {
      decision: withPolicyIds,
      policies,
      held: evaluation.held,
      errors: evaluation.errors,
      trims,
      halt,
    };
  };
  const answer = evaluate(options, action, input);
  if (answer === null) {
    const decision: Decision = { verdict: 'deny', ...decisionBase, reason: 'bad-input' };
    return { decision, policies: [], held: [], errors: [], trims: [], halt: false };
  }
  const overdue = set.packs.filter((pack) => action.at >= reviewDue(pack));
  const isGuarded = overdue.some((pack) =>
    [...guardedGroups(pack)].some((group) => isInGroup(set, group, cedarAction(action))),
  );
  if (isGuarded && (options.overdue ?? 'deny') === 'deny') {
    return toPolicyDecision({ verdict: 'deny', ...decisionBase, reason: 'review-overdue' }, answer);
  }
  if (answer.decision === 'allow') {
    return toPolicyDecision({ verdict: 'allow', ...decisionBase, reason: 'permitted' }, answer);
  }
  if (answer.errors.length > 0) {
    return toPolicyDecision({ verdict: 'deny', ...decisionBase, reason: 'policy-error' }, answer);
  }
  const approvalPolicies = applicablePolicies(set, action).filter(
    ({ id, approval }) => approval !== null && answer.reasons.includes(id),
  );
  // Case 5. `reasons` has the matching forbids, and `held` has all matching policies. Any entry of
  // `held` beyond those forbids is therefore a `permit`.
  if (answer.reasons.length === approvalPolicies.length) {
    const isPermitted =
      answer.held.length > approvalPolicies.length ||
      action.granted === true ||
      options.granted?.(action) === true;
    if (!isPermitted) {
      return toPolicyDecision(
        { verdict: 'deny', ...decisionBase, reason: 'no-permit' },
        { ...answer, reasons: [] },
      );
    }
    // No `permit` matched, but the action is granted.
    if (approvalPolicies.length === 0) {
      return toPolicyDecision({ verdict: 'allow', ...decisionBase, reason: 'own-work' }, answer);
    }
    const why = [...new Set(approvalPolicies.map(({ approval }) => approval))].join('; ');
    return toPolicyDecision(
      { verdict: 'ask', ...decisionBase, reason: 'needs-approval', why },
      answer,
    );
  }
  const violatedLimits = set.limits.filter((each) => answer.reasons.includes(each.id));
  if (violatedLimits.length < answer.reasons.length) {
    return toPolicyDecision({ verdict: 'deny', ...decisionBase, reason: 'forbidden' }, answer);
  }
  const trimmed = violatedLimits.every((each) => each.trims !== 'nothing')
    ? trim(set, action, input)
    : null;
  const after = trimmed === null ? null : evaluate(options, action, trimmed.input);
  if (trimmed === null || after?.decision !== 'allow') {
    return toPolicyDecision({ verdict: 'deny', ...decisionBase, reason: 'over-limit' }, answer);
  }
  return {
    ...toPolicyDecision(
      {
        verdict: 'trim',
        ...decisionBase,
        reason: 'over-limit',
        input: trimmed.input,
        trims: trimmed.trims,
      },
      answer,
      trimmed.trims,
    ),
    halt: false,
  };
}

/**
 * Whether the policy is one of this pack's limits that trimming cannot meet. Such a limit, like the
 * daily loss, concerns the whole trading portfolio instead of one order.
 */
function isBreach(policy: string, pack: string, limits: readonly PackLimit[]): boolean {
  return limits.some(
    (each) => each.id === policy && each.trims === 'nothing' && policy.startsWith(`${pack}/`),
  );
}

/** A payload that is not an object becomes `context.input.value`. */
function toInputRecord(input: unknown): Input {
  if (input === undefined || input === null) return {};
  return typeof input === 'object' && !Array.isArray(input) ? (input as Input) : { value: input };
}

/**
 * Builds the Cedar request and evaluates it. Returns null if the input cannot be represented as
 * Cedar values.
 */
function evaluate(
  { set, capabilities }: PolicyGateOptions,
  action: PolicyAction,
  input: Input,
): PolicyEvaluation | null {
  const { principal, resource } = action.names ?? action;
  const read = readPayload(input); // null fields are treated as absent
  if (!read.ok) return null;
  const record = typedRecord(read.value, inputType(set.types, cedarAction(action).key));
  const decimals = set.decimals.get(cedarAction(action).key);
  // Collects the decimal fields in ten-thousandths, so that `covers` can compare them with a
  // capability's limits. A value with more than four decimal places (`precise`) is rounded up.
  const fields = new Map<string, bigint>();
  for (const [name, value] of record.entries()) {
    if (value instanceof Decimal && decimals?.has(name) === true) {
      fields.set(name, value.value + (value.precise === null ? 0n : 1n));
    }
  }
  const capabilityRequest = { action: cedarAction(action).id, resource, at: action.at, fields };
  const context: RecordValue = new Map<string, Value>([
    ['input', record],
    ['retried', action.retried],
    ['at', new Datetime(BigInt(action.at))],
    ['capable', (capabilities?.(principal) ?? []).some((each) => covers(each, capabilityRequest))],
  ]);
  const request = {
    principal: new EntityRef('Agent', principal),
    action: cedarAction(action),
    resource: new EntityRef('Resource', resource),
    context,
    entities: set.entities,
  };
  return decide(set.index, request, applicablePolicies(set, action));
}

function isInGroup(set: PolicySet, group: PackLimit['group'], action: EntityRef): boolean {
  return (
    set.index.actions.get(action.key)?.ancestors.has(new EntityRef('Action', group).key) ?? false
  );
}

/**
 * Lowers the input's amounts until all limits are met. Each limit's `trims` says how:
 * - `field`: the limited field is lowered to the limit.
 * - `size`: the limited field, such as `notional`, grows with the order's `size`. The size is
 *   lowered, and all such fields shrink in proportion.
 *
 * Where several limits apply, the strictest wins. Returns null if a field would not stay positive.
 */
function trim(
  set: PolicySet,
  action: Action,
  input: Input,
): { input: Input; trims: readonly Trim[] } | null {
  const ref = cedarAction(action);
  const limits = set.limits.filter(
    (each) =>
      isInGroup(set, each.group, ref) && (each.symbol === null || each.symbol === input['symbol']),
  );
  const decimalField = (field: string): bigint | null =>
    toDecimal(input[field] as Value)?.value ?? null;
  const reductions = new Map<string, { before: bigint; after: bigint; limit: string }>();
  const lower = (field: string, before: bigint, after: bigint, limit: string): void => {
    const known = reductions.get(field);
    if (after < before && (known === undefined || after < known.after)) {
      reductions.set(field, { before, after, limit });
    }
  };
  const size = decimalField('size');
  for (const { id, field, max, trims } of limits) {
    const value = decimalField(field);
    if (value === null) continue;
    if (trims === 'field') lower(field, value, max, id);
    // Scale the size by the same ratio as the limited field, rounding down.
    if (trims === 'size' && size !== null && value > max) {
      lower('size', size, (size * max) / value, id);
    }
  }
  const sizeReduction = reductions.get('size');
  if (sizeReduction !== undefined) {
    if (sizeReduction.after <= 0n) return null;
    for (const field of new Set(
      limits.filter((each) => each.trims === 'size').map((each) => each.field),
    )) {
      const value = decimalField(field);
      if (value !== null) {
        reductions.set(field, {
          before: value,
          after: (value * sizeReduction.after) / sizeReduction.before,
          limit: sizeReduction.limit,
        });
      }
    }
  }
  if ([...reductions.values()].some(({ after }) => after <= 0n)) return null;
  const trims = [...reductions].map(([field, { before, after, limit }]) => ({
    intent: action.id,
    field,
    before: decimalText(before),
    after: decimalText(after),
    limit,
  }));
  const lowered = trims.map(
    ({ field, after }) => [field, isFraction(input[field]) ? Number(after) : after] as const,
  );
  return { input: { ...input, ...Object.fromEntries(lowered) }, trims };
}

const isFraction = (value: unknown): boolean =>
  typeof value === 'number' && !Number.isInteger(value);

/** Layers a caller's own entities over those of a policy set. */
export function requestEntities(
  set: PolicySet,
  entities: ConstructorParameters<typeof EntityStore>[0],
): EntityStore {
  return new EntityStore(entities, set.entities, (each) => typedEntity(each, set.types));
}

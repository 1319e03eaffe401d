/**
 * Governance: compiled Cedar policies and the gate that applies them, guardrail packs, capabilities, policy activation, and the
 * rules for alerts and automatic halts.
 */
export {
  type Alert,
  ALERT_INTERVAL,
  ALERT_RULES,
  type AlertRule,
  AlertWatch,
  STORE_FAILING,
  prometheusRules,
  RUNBOOK,
  type Sample,
} from './alerts.ts';
export {
  Datetime,
  Decimal,
  Duration,
  EntityRef,
  EvaluationError,
  IpAddress,
  type RecordValue,
  SetValue,
  showValue,
  type Value,
} from './values.ts';
export { type EntityInput, EntityStore, type Read, readEntities, readEntityRef, readRecord, readValue } from './entities.ts';
export {
  type Compiled,
  type CompiledPolicy,
  compilePolicies,
  type CompileProblem,
  type PolicyIndex,
  type PolicySource,
} from './compile.ts';
export { type PolicyEvaluation, decide, type PolicyFailure, type PolicyRequest, withActions } from './decide.ts';
export { actionEntities } from './schema.ts';
export { type GuardrailPack, type PackLimit, packPolicies, type PackResult, readPack, reviewDue } from './guardrails.ts';
export { typedRecord } from './typed-values.ts';
export {
  entityTypeErrors,
  guardrailPolicies,
  makePolicySet,
  type PolicySet,
  policySetHash,
  type PolicySetInput,
  type PolicySetResult,
} from './policy-set.ts';
export {
  type ContractChange,
  contractChanges,
  type ContractDocument,
  contractDocument,
  readContract,
  unreviewedContracts,
} from './reviewed-contracts.ts';
export {
  type Capability,
  type CapabilityLink,
  type CapabilityResult,
  type CapabilityTerms,
  covers,
  delegate,
  verifyCapability,
} from './capability.ts';
export {
  cedarAction,
  createGate,
  type PolicyAction,
  type PolicyDecision,
  type PolicyGate,
  type PolicyGateOptions,
  requestEntities,
  type SelectiveGate,
  type Trim,
} from './gate.ts';
export {
  type ActivationRecord,
  type Evidence,
  type History,
  readReviewers,
  replayActivations,
  type Reviewer,
  type ReviewSignature,
  reviewStatement,
  SIGNATURES_MIN,
  validReviews,
} from './activation.ts';
export { type AutomaticHalt, type BreachRule, HALT_RULES, type HaltRules, HaltWatchdog } from './halt-rules.ts';
export { type RandomRequest, randomRequests } from './random-requests.ts';

/**
 * Governance: compiled Cedar policies and the gate that applies them, guardrail packs,
 * capabilities, policy activation, and the rules for alerts and automatic halts.
 */
export {
  type Alert,
  ALERT_INTERVAL,
  ALERT_RULES,
  AlertWatch,
  STORE_FAILING,
  prometheusRules,
  RUNBOOK,
} from './alerts.ts';
export { EntityRef } from './values.ts';
export { EntityStore, readEntities, readEntityRef, readRecord } from './entities.ts';
export { compilePolicies } from './compile.ts';
export { type PolicyEvaluation, decide, type PolicyRequest, withActions } from './decide.ts';
export { type GuardrailPack, readPack, reviewDue, unenforcedKeys } from './guardrails.ts';
export { typedRecord } from './typed-values.ts';
export {
  entityTypeErrors,
  guardrailPolicies,
  makePolicySet,
  type PolicySet,
  policySetHash,
  type PolicySetInput,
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
  type CapabilityTerms,
  covers,
  delegate,
  verifyCapability,
} from './capability.ts';
export {
  createGate,
  type PolicyAction,
  type PolicyDecision,
  type PolicyGate,
  requestEntities,
  type SelectiveGate,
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
export { HaltWatchdog } from './halt-rules.ts';
export { randomRequests } from './random-requests.ts';

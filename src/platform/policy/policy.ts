/**
 * The policy operations in one place, from loading a policy directory to the gate of a running
 * host.
 */
export { activatePolicy, type ActivationReport, rollbackPolicy } from './activate.ts';
export { compareWithEngine } from './comparison.ts';
export {
  COVERAGE_MIN,
  shadowPolicy,
  type ShadowReport,
  testPolicy,
  type TestReport,
} from './evaluate.ts';
export { findDecidedCase, explainCases, type PolicyExplanation } from './explain.ts';
export { openActiveGate, openGate } from './gate.ts';
export { type LoadedPolicy, loadPolicy } from './load.ts';
export {
  policyFiles,
  activePolicyReference,
  policyState,
  type PolicyState,
  activeReviewers,
} from './state.ts';

/** What every feature builds on: opening a host, membership, dead letters, halts and policy. */
export { operatorKey, Halts, haltsIn, openHome, isHomeBusy } from './halt/halts.ts';
export { type SurfaceRecords, openSurfaceRecords } from './surface-records.ts';
export {
  CannotStart,
  type HostConfig,
  type HostOptions,
  type HostRule,
  startHost,
  type OpenHost,
} from './open-host.ts';
export { displayName, hostAddress, hostId, storedName } from './host-address.ts';
export {
  endFollowing,
  followHalts,
  isFollowing,
  serveLeases,
  haltAnswers,
  openHalts,
  openNatsLeases,
} from './halt/leases.ts';
export type { NatsLeases } from './halt/nats-leases.ts';
export {
  activatePolicy,
  type ActivationReport,
  COVERAGE_MIN,
  findDecidedCase,
  explainCases,
  type PolicyExplanation,
  loadPolicy,
  policyFiles,
  policyState,
  activeReviewers,
  rollbackPolicy,
  shadowPolicy,
  testPolicy,
  openActiveGate,
  activePolicyReference,
} from './policy/policy.ts';
export { acceptCapability, type CapabilityFile, grantCapability } from './policy/capabilities.ts';
export { type PolicyCase, readCases } from './policy/cases.ts';
export { locateHome, findProjectRoot } from './home-location.ts';
export type {
  HaltRow,
  DrillReport,
  HaltReport,
  HaltRequest,
  OperatorsReport,
  ResumeReport,
  HaltAnswer,
} from './halt/types.ts';
export { NEXT_ACTIONS, type NextStep, nextStep } from './next-step.ts';
export type {
  Outcome,
  Problem,
  DeadLetterDone,
  DeadLetterOutcome,
  SubjectTrace,
  ExplanationLine,
} from './types.ts';
export {
  commandLetters,
  countByAudience,
  queryHostRecords,
  readDeadLetterRecords,
  retryOrDropLetter,
  retryOrDropLetters,
} from './dead-letters.ts';
export { isDiskFull, untilSpace } from './disk-space.ts';
export { POLICY_LEDGER, policyStore, appendPolicy, policyVersion } from './policy/ledger.ts';
export { ProblemError, refuse, unwrap } from './problem.ts';
export { forgetLedger } from './witness.ts';
export { commitOnce } from './commit-once.ts';
export { StagedAgents, watchRun } from './halt/halt-watch.ts';
export { fetchHostHealth, type HostHealth, listHosts, type StoredHost } from './stored-hosts.ts';
export type { HostBackend } from './host-backend.ts';
export { callHostsDirectly, findDirectCall } from './direct-commands.ts';
export { askHost, changeStored, type HostCommands, serveCommands } from './host-commands.ts';
export { schemaLibrary } from '../runtime/embedded/schema-library.ts';
export { listen } from '../runtime/embedded/health-server.ts';
export {
  createGuardedServer,
  type GuardOptions,
  isLoopback,
  refuseUpgrade,
} from '../runtime/embedded/http-guard.ts';
export { readStore } from '../runtime/embedded/store/reading.ts';
export { createStateDirectory } from '../runtime/embedded/state-directory.ts';
export {
  isAlive,
  type ProcessIdentity,
  readProcessIdentity,
} from '../runtime/embedded/process-identity.ts';
export { ALERT_RULES, prometheusRules, RUNBOOK } from '../core/governance/alerts.ts';
export { drill } from './halt/drill.ts';
export { loadRestriction, type Vocabulary } from './policy/restriction.ts';
export { guarded, warn } from './callbacks.ts';
export { withoutNulls } from './host-options.ts';
export { refuseRemovedOptions, removedOptionProblem } from './removed-options.ts';
export { NewerPolicyFormatError, PolicyFiles } from './policy/state.ts';
export { type RecordedDecision, readDecisions, decisionsAmong } from './host-decisions.ts';
export {
  type OrderRecord,
  changeOperators,
  onBehalfOf,
  resumeHalt,
  toHaltRow,
  findFreezes,
  buildOperatorsReport,
} from './halt/orders.ts';
export { CLUSTER_NODE } from './halt/automatic-halts.ts';
export {
  activeRepositoryHalts,
  escapesHalt,
  haltsOfOtherTrees,
  isClusterNode,
  otherHomes,
  readHaltRecord,
} from './halt/working-trees.ts';
export {
  activeTrace,
  type Attributes,
  failWith,
  isTracing,
  type Span,
  startSpan,
} from './tracing/spans.ts';
export { startTraceExport } from './tracing/export.ts';
export type {
  Gather,
  GatherAmount,
  GatherAnswer,
  GatherChoice,
  GatherFailure,
  GatherOptions,
  GatherOutcome,
  GatherRequest,
  GatherResult,
  GatherSource,
  GatherTarget,
  HedgeOptions,
  GatherTargets,
} from './gather-types.ts';
export { compareRelease } from './release.ts';
// Import the code from its file, so that a start without a proxy does not load it.
export type { followProxyVariables } from './proxy.ts';
export type { limitOldGeneration, limitYoungGeneration } from './heap-growth.ts';
export type {
  ActorAsker,
  actorAsker,
  Askable,
  Asker,
  askHostActor,
  AsyncHandlers,
  dispatchRequest,
} from './ask.ts';
export { inEmptyContext } from './empty-context.ts';
export type { awaitCheck, findRunningChecks, registerCheck } from './halt/running-checks.ts';
export type { supervisedWork, supervisorName } from './halt/supervisor-name.ts';

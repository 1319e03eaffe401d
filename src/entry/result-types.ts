/**
 * Types of the nested results and rarely used options of the public API. The API reference does not
 * describe them one by one.
 */
export type { Release } from '../features/fleet/engine/core/index.ts';
export type { MemoryIdentity } from '../features/memory/open.ts';
export type {
  SwarmView,
  LiveProcess,
  RunNews,
  RunReading,
  RunCost,
  RunRow,
  PlannedTask,
  PlanView,
  PlannedCommand,
  LedgerRow,
  RunEvidence,
  PullRequest,
  ResumeOptions,
  StartOptions,
  ResumeLimits,
  ReplayReport,
} from '../features/runs/types.ts';
export type { ExplanationLine, DeadLetterDone } from '../platform/types.ts';
export type { Explanation as RunExplanation } from '../operations/ledger/types.ts';
export type { RaisedLimit } from '../features/runs/plan/default-limits.ts';
export type {
  DrillReport,
  HaltRow,
  HaltAnswer,
  ResumeReport,
  OperatorsReport,
} from '../platform/halt/types.ts';
export type { FleetLedgers, ForkReport, EntryProofReport } from '../operations/ledger/types.ts';

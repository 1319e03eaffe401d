/** The activities that the `work` actor, which drives a run, requests from the runtime. */
import type {
  AgentPayload,
  AgentResult,
  DiscardPayload,
  TakePayload,
  TakeResult,
  VetPayload,
  VetResult,
  WorkspacePayload,
  WorkspaceResult,
} from './attempt-activities.ts';
import type { ProbePayload, ProbeResult } from './goal-protocol.ts';
import type {
  AssessPayload,
  AssessResult,
  BaselinePayload,
  BaselineResult,
  CheckPayload,
  CheckResult,
  ComposePayload,
  ComposeResult,
  LandPayload,
  LandResult,
} from './landing-activities.ts';

/** Maps each activity's name to its payload and result types. */
export interface WorkActivities {
  'work.baseline': [BaselinePayload, BaselineResult];
  'work.workspace': [WorkspacePayload, WorkspaceResult];
  'work.agent': [AgentPayload, AgentResult];
  'work.take': [TakePayload, TakeResult | null];
  'work.vet': [VetPayload, VetResult];
  'work.assess': [AssessPayload, AssessResult];
  'work.probe': [ProbePayload, ProbeResult];
  'work.compose': [ComposePayload, ComposeResult];
  'work.check': [CheckPayload, CheckResult];
  'work.land': [LandPayload, LandResult];
  'work.discard': [DiscardPayload, null];
}

/**
 * The catalogue of Skein's built-in contracts (message types) and the numbers that identify them on
 * the wire. A number is never reassigned, even after its contract is removed. The gaps leave space
 * for each domain. User-defined contracts are numbered by their registry from 4,096.
 */
import { type Contract, ContractRegistry } from '../protocol/index.ts';
import * as flow from './flow.ts';
import * as host from './host.ts';
import * as memory from './memory.ts';
import * as consensus from './memory-consensus.ts';
import * as sync from './memory-sync.ts';
import * as system from './system.ts';

export type Catalogue = readonly (readonly [number: number, contract: Contract])[];

/** The contracts that every host announces. */
export const CATALOGUE: Catalogue = [
  [1, system.HaltIntent],
  [2, system.ResumeIntent],
  [3, system.AuditEntry],
  [4, system.DeadLetterNotice],

  [10, host.Ack],
  [11, host.RetryDead],
  [12, host.DropDead],
  [13, host.RestartDead],

  // 20 is reserved for the socket link in runtime/embedded/socket-trust.ts.
  // 21 belongs to runs.
  [22, host.Breach],

  [40, system.AlertEvent],
  // 60 to 62 are reserved.
  [63, host.AdoptAgent],
  [64, host.ReleaseAgent],

  // 100 to 199 belong to runs.

  // 200 to 213 are reserved.

  // 300 to 343 are reserved.

  [390, flow.TakeIntent],
  [391, flow.LookIntent],
  [392, flow.DecideIntent],
  [393, flow.TakeAnyIntent],
  // 394 is reserved.
  [395, flow.SignalIntent],
  [396, flow.CancelIntent],
  [397, flow.StopIntent],
  [398, flow.ApproveIntent],

  // 400 to 449 belong to the trading contracts.

  // 450 to 456 are reserved.

  [500, memory.LearnIntent],
  [501, memory.ExperienceIntent],
  [502, memory.AttendIntent],
  [503, memory.ReviseIntent],
  [504, memory.RetractIntent],
  [505, memory.ArchiveIntent],
  [506, memory.EraseIntent],
  [507, memory.PromoteIntent],
  [508, memory.RefineIntent],
  [509, memory.TriedIntent],
  [510, memory.RecallIntent],
  [511, memory.RecalledEvent],
  [512, memory.ContextIntent],
  [513, memory.ContextEvent],
  [514, memory.ConsolidateIntent],
  [515, memory.VerifyIntent],
  [516, memory.ImportIntent],
  [520, memory.ConflictEvent],
  [521, memory.ResolveIntent],
  [522, memory.ResolvedEvent],
  [525, memory.ShareIntent],
  [526, memory.SharedEvent],
  [527, memory.AcceptShareIntent],
  [528, memory.TellIntent],
  [529, memory.AskIntent],
  [530, memory.BroadcastIntent],
  [531, memory.ToldEvent],
  [532, memory.ApplyIntent],
  [535, memory.FederateIntent],
  [536, memory.JoinIntent],
  [537, memory.JoinedEvent],
  [538, memory.LeaveIntent],
  [539, memory.GovernIntent],
  [540, memory.ReplicateIntent],
  [541, memory.HeadsState],
  [542, memory.SnapshotIntent],
  [543, memory.SnapshotEvent],
  [544, memory.AwaitIntent],
  [545, memory.ReachedEvent],

  [546, memory.MeetIntent],
  [550, sync.SessionEvent],
  [551, sync.SyncIntent],
  [552, sync.SyncedEvent],
  [560, consensus.ConsensusEvent],

  [570, memory.HeardEvent],
  [571, memory.AdmittedEvent],
];

/** Creates a registry with the contracts of every host, and those of these features. */
export function catalogue(...features: readonly Catalogue[]): ContractRegistry {
  const registry = new ContractRegistry();
  for (const [number, contract] of [CATALOGUE, ...features].flat()) registry.add(contract, number);
  return registry;
}

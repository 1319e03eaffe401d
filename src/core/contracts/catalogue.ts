/**
 * The catalogue of Skein's built-in contracts (message types) and the numbers that identify them on the wire. A number is never
 * reassigned, even after its contract is removed. The gaps leave space for each domain. User-defined contracts are numbered by
 * their registry from 4,096.
 */
import { type Contract, ContractRegistry } from '../protocol/index.ts';
import * as fleet from './fleet.ts';
import * as flow from './flow.ts';
import * as host from './host.ts';
import * as ledger from './ledger.ts';
import * as marketdata from './marketdata.ts';
import * as memory from './memory.ts';
import * as consensus from './memory-consensus.ts';
import * as sync from './memory-sync.ts';
import * as mesh from './mesh.ts';
import * as system from './system.ts';
import * as legacy from './trading-legacy.ts';
import * as trading from './trading.ts';
import * as work from './work.ts';

export const CATALOGUE: readonly (readonly [number: number, contract: Contract])[] = [
  [1, system.HaltIntent],
  [2, system.ResumeIntent],
  [3, system.AuditEntry],
  [4, system.DeadLetterNotice],

  [10, host.Ack],
  [11, host.RetryDead],
  [12, host.DropDead],
  [13, host.RestartDead],

  // 20 is reserved for the socket link in runtime/embedded/socket-trust.ts.
  [21, work.HoldIntent],
  [22, host.Breach],

  [40, system.AlertEvent],
  [60, ledger.Checkpoint],
  [61, ledger.CountersignedEvent],
  [62, ledger.SplitViewEvent],
  [63, host.AdoptAgent],
  [64, host.ReleaseAgent],

  [100, work.RunIntent],
  [101, work.DrainIntent],
  [102, work.KillIntent],
  [103, work.ResumeIntent],
  [104, work.TaskFound],
  [105, work.WaitIntent],
  [106, work.UsageIntent],
  [107, work.ReviewIntent],
  [108, work.AddTaskIntent],
  [109, work.CancelTaskIntent],
  [110, work.DeliveryIntent],
  [111, work.ReplyIntent],
  [112, work.OutwardIntent],
  [113, work.DismissalIntent],
  [114, work.SleepIntent],

  [200, fleet.OfferEvent],
  [201, fleet.NeedIntent],
  [202, fleet.RequestIntent],
  [203, fleet.StateDelta],
  [204, fleet.HandoffIntent],
  [205, fleet.ShardState],
  [206, fleet.OutcomeEvent],
  [207, fleet.AskIntent],
  [208, fleet.RetireIntent],
  [209, fleet.ShareIntent],
  [210, fleet.SteerIntent],
  [211, fleet.LeadIntent],
  [212, fleet.ModeIntent],
  [213, fleet.CancelIntent],

  [300, mesh.HeartbeatState],
  [301, mesh.CoordinateIntent],
  [302, mesh.AcknowledgeEvent],
  [303, mesh.CircuitEvent],
  [304, mesh.FreezeIntent],
  [305, mesh.BeginIntent],
  [306, mesh.InstructIntent],
  [307, mesh.PrepareIntent],
  [308, mesh.PreparedEvent],
  [309, mesh.CommittedEvent],
  [310, mesh.TurnIntent],
  [311, mesh.TallyEvent],
  [312, mesh.ResultEvent],
  [313, mesh.RetimeIntent],
  [314, mesh.RecountIntent],
  [320, mesh.PulseState],
  [321, mesh.HostStateReport],
  [322, mesh.RegionStateReport],
  [323, mesh.ConflictEvent],
  [324, mesh.EscalatedEvent],
  [325, mesh.RestoreIntent],
  [326, mesh.RestoredEvent],
  [327, mesh.OperateIntent],
  [328, mesh.BeatState],
  [329, mesh.GrowIntent],
  [330, mesh.AdoptIntent],
  [331, mesh.MovedEvent],
  [332, mesh.HostEndedEvent],
  [333, mesh.BackedUpEvent],
  [340, mesh.OnCallIntent],
  [341, mesh.AssignIntent],
  [342, mesh.AnswerIntent],
  [343, mesh.CancelIntent],

  [390, flow.TakeIntent],
  [391, flow.LookIntent],
  [392, flow.DecideIntent],
  [393, flow.TakeAnyIntent],
  [394, flow.ReportIntent],
  [395, flow.SignalIntent],
  [396, flow.CancelIntent],
  [397, flow.StopIntent],
  [398, flow.ApproveIntent],

  [400, marketdata.TickEvent],
  [401, marketdata.BarEvent],
  [410, trading.OpportunityEvent],
  [411, trading.AllocateIntent],
  [412, trading.RiskContextState],
  [413, trading.RouteIntent],
  [414, trading.FillEvent],
  [415, trading.AlertEvent],
  [416, trading.SnapshotEvent],

  [450, legacy.OpportunityV1],
  [451, legacy.AllocateV1],
  [452, legacy.RiskContextV1],
  [453, legacy.RouteV1],
  [454, legacy.FillV1],
  [455, legacy.AlertV1],
  [456, legacy.SnapshotV1],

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

/**
 * The hashes of earlier released versions of built-in contracts. A stored policy set may still name such a version. That remains
 * valid, because an upgrade of Skein needs no new review.
 */
export const RELEASED_VERSIONS: ReadonlySet<string> = new Set([
  'ba81fb82fb442c42f5e9d776982afc9ac310d0a459ae578ec9414bd8cf7dca95', // fleet.intent.request.v1, minor 0
  'f3dae6f31d00487e7302f5fc4120e446ca14a19b4b4391237c458dfc3bc0891b', // fleet.state.shard.v1, minor 0
  'df599aa450c62414459544f3fa3dbd7952ba625c6e7cd3e4f44eca6e9757f866', // fleet.event.outcome.v1, minor 0
  'be05b279af43a794a49f6bce0699b4d5b2b231f3a3616d0ec42aa27ebe094b98', // fleet.intent.ask.v1, minor 0
  'c0373f51685af08204f64d1809d0e3b5bc3d66095159b388b31a63bae9ec5610', // work.intent.run.v1, minor 0
  '509d2e06843f048464dd465a476e57313a7ca945f852428124b39b9371336c09', // work.intent.resume.v1, minor 0
  '041eb3de93b4447f63a7f12987d43cc4b5362eb3c3bc2128c7e664add1d4da6e', // work.event.task-found.v1, minor 0
  '0fdc47fcf81f226d1f6f3a242bc5b304ecea1faf74a97ff9fbe85543db85b7a0', // memory.intent.learn.v1, minor 0
  '021c31eda32027f428fe848c73d44a08cb4e40d40cb2e32eb3ed377a88c2fea0', // memory.intent.import.v1, minor 0
  'c3153770be6b9bbe6e7885e89070b9df413cdb6ea81ced60c57342348bb41a24', // memory.intent.erase.v1, minor 0
  '72dd2116718ed6500b6c0eda7b1e08c35b70ed58770b048460607f163f31c01b', // memory.intent.promote.v1, minor 0
  'da06425116b170ed64e8605416de626aac50c5bb3db032b60ffa08a07ceb0902', // memory.intent.recall.v1, minor 0
  'dc89836a2e31f7551436dfd1b534fed8b67d77de9dd9f3dc4ee9f30058dfc58c', // memory.intent.context.v1, minor 0
  '9112ba647e1d965dca4e324173cafc7e8a9f9f4a9b661dfc4bc71714b25192dc', // memory.event.context.v1, minor 0
  '54b8f45636ce6bb29c7fe5a9e42f2215b603badbe9ae6d430a877b362574288f', // memory.intent.revise.v1, minor 0
  'b210130ffce0f71d7a8adc5ea02312d6f3c8aef265be15846c561723171455f1', // memory.intent.recall.v1, minor 1
  'c6f28f288e192de2a524eb94f647167e4dc4252b057c8650c437cdef93fb93a0', // mesh.intent.begin.v1, minor 0, of 0.1.0
  'da42c97f67215e1a0b6b7f47a9315cae3b56d80396870dbcf36f4a7dd910354a', // mesh.intent.instruct.v1, minor 0, of 0.1.0
  'c0dea05df8dc84ed474d8e5a0cccdf5c7b88da55b3e29020ab3afcda150feb98', // mesh.intent.prepare.v1, minor 0, of 0.1.0
  '0a7183c5220a71f5e908ae0e46e9294cfd3db12e9ac3272c4a21d78a2fb7c332', // mesh.event.committed.v1, minor 0, of 0.1.0
  'fbdde289b4c392a4cdc469d7704b3445fb69f0d64c90b6963d1ce93c53c85f67', // mesh.intent.turn.v1, minor 0, of 0.1.0
  'a751f46d80f3b6402cdc911b8b740680da2b91b6520ae74b2f1a81988e6dfed0', // mesh.event.tally.v1, minor 0, of 0.1.0
  'aa7ed67e9c15ea5691ecb7560069f7412868d15d32de226aac3101d3e61ac1d3', // mesh.event.result.v1, minor 0, of 0.1.0
  'ca22219aa1a570e4353329696942e63569cfecf81537f89e74f9c05c21e52fd0', // mesh.intent.retime.v1, minor 0, of 0.1.0
  '955d6f3acca1bdcaf8e038396d1d42da7580ddfacc0b23f6b3cc7262b7e8c9b1', // memory.event.recalled.v1, minor 0, of 0.1.0
  '4cc8de2a19b82f97ceac128f34856d4e5b00886f995b3a48ed877d69c553ec25', // memory.intent.sync.v1, minor 0, of 0.1.0
  'cc49d26c3847e14aeba6bd4a1d77839c997423a430b454ab70a3e16a09fbf87c', // work.intent.run.v1, minor 1, of 0.2.0
  '39c662d36b8036f2c9ee6586656fc0500f697c85c1f7e6a205841cf90b59fc0a', // work.intent.resume.v1, minor 1, of 0.2.0
  'ada14b44202da8e1c3fe6d7f5e1baedea62f54cc0131504a88aae21af177fc75', // work.event.task-found.v1, minor 1, of 0.2.0
  'c5c2d750778f51b7fe4f5af5f2cc341a4f230e9b776550a46c63ec707ebca0bd', // work.intent.usage.v1, minor 0, of 0.2.0
  '5915b84c6d46afd38d77861fec691459dbb5a4275237de4b7e355090f3f6f616', // work.intent.run.v1, minor 1, of 0.3.0
  'b41eefa20c1747503496dce354fe485f2063e9c8105a17a7b676a6381df403be', // work.intent.resume.v1, minor 1, of 0.3.0
  'b6133ee59effdd8295f19808210adaf313e5da32e776c9076f627344b381cf79', // work.event.task-found.v1, minor 1, of 0.3.0
  '87ed4704f76dbde0f984b3c5c444b78255478ee56f36829bd40007cdd9337602', // work.intent.usage.v1, minor 0, of 0.3.0
  '21fbe209f924a30995165d4a8defa2101fdc7744821668f83a64c4da2520df00', // work.intent.reply.v1, minor 1, of 0.6.0
  '535a41d00832a1b1ad90fe3e2e66f28309c9a14994372e8af924616859d9aa03', // work.intent.resume.v1, minor 3, of 0.6.0
  'c158105caf527cab51c9f625c6891d6971de0c4d0a250dabba25082be62147a4', // work.intent.reply.v1, minor 0, of 0.5.0
  'f8c110434e84fa9da259f45e920036423efb37211cb0097d19cc8874fa718bc6', // work.intent.review.v1, minor 0, of 0.5.0
  '82b763166bd9a7f6040c2b4dfe4ae7966e98c21203e44a7fafe761b16016f1eb', // work.intent.resume.v1, minor 2, of 0.5.0
  'd21bcbde61c84f103827ba04eeb15309702745b74b1a0ef7b9f78383eaacd140', // work.intent.run.v1, minor 3, of 0.5.0
  '3f231b52e64308f8161b157e76e50fd5de24037017ad487a2533c817cbff1c88', // work.event.task-found.v1, minor 2, of 0.5.0
  '9421e66db7d17cb8468a5bc43277a4c4ea4733c35e1bd1102aef586ff1adb836', // work.intent.run.v1, minor 4, of 0.6.0
  '5f436326f37378b3e5781ae430c985725fa84c5917a70afaf4e1fedf2fd8dc81', // work.intent.outward.v1, minor 0, of 0.6.0
]);

/** Creates a registry with all built-in contracts, to which a fleet adds its own. */
export function catalogue(): ContractRegistry {
  const registry = new ContractRegistry();
  for (const [number, contract] of CATALOGUE) registry.add(contract, number);
  return registry;
}

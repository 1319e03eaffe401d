/**
 * The API of the mesh feature: thousands of numbered agents that act at a common target time, the commands that operate them, and
 * scatter-gather.
 */
export { STRATEGIES, STRATEGIES as MESH_STRATEGIES } from './strategies.ts';
export { callMesh, meshIsLive, serveMesh } from './control.ts';
export { Desk, type MeshCommandReply, type MeshCommandRequest, type MeshLive, type MeshTop } from './commands.ts';
export { escalatedText, type Line, panel, SYNTHETIC as MESH_SYNTHETIC } from './format.ts';
export { programsFor, type Programs } from './programs.ts';
export {
  type AgentAnswer,
  type AskOptions,
  type Begun,
  type Cascade,
  LiveMesh,
  type MeshFigures,
  type MeshOptions,
  type Told,
  type Where,
  type WorkOptions,
} from './live-mesh.ts';
export { openMesh } from './open.ts';
export type { Kpi, Kpis } from './kpis.ts';
export { ARRIVAL, AGENT_STATES, type ClassPicture, type OperationPicture, ARRIVAL as MESH_ARRIVAL } from './monitor.ts';
export type { MeshReport, Moment, Said } from './report.ts';
export { restoreBackup } from './backup.ts';
export type { Calibration } from './core/mesh-actor.ts';
export { type SentenceModel, translateSentence } from './natural-language/model.ts';
export { type SimulatedOperation, simulateMesh } from './simulate.ts';
export { startGather } from './gather/engine.ts';
export type {
  Gather,
  GatherOptions,
  GatherRequest,
  GatherSource,
  GatherTarget,
  GatherOutcome,
  GatherResult,
} from '../../platform/gather-types.ts';
export { amountToCount } from './gather/tally.ts';
export { GATHER_RULES, invite } from './gather/options.ts';
export { parseSentence, type Reading } from './natural-language/grammar.ts';
export type { Call, Scope } from './natural-language/calls.ts';

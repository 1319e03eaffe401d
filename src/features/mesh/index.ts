/**
 * The API of the mesh feature: thousands of numbered agents that act at a common target time, the commands that operate them, and
 * scatter-gather.
 */
export { STRATEGIES as MESH_STRATEGIES } from './strategies.ts';
export { callMesh, meshIsLive, serveMesh } from './control.ts';
export type { MeshCommandReply, MeshCommandRequest, MeshTop } from './commands.ts';
export { escalatedText, SYNTHETIC as MESH_SYNTHETIC } from './format.ts';
export { programsFor } from './programs.ts';
export { openMesh } from './open.ts';
export { AGENT_STATES, type OperationPicture, ARRIVAL as MESH_ARRIVAL } from './monitor.ts';
export type { MeshReport, Moment } from './report.ts';
export { restoreBackup } from './backup.ts';
export type { Calibration } from './core/mesh-actor.ts';
export { type SentenceModel, translateSentence } from './natural-language/model.ts';
export { type SimulatedOperation, simulateMesh } from './simulate.ts';
export { type GatherPlan, startGather } from './gather/engine.ts';
export { amountToCount } from './gather/tally.ts';
export { GATHER_RULES, invite } from './gather/options.ts';
export { parseSentence, type Reading } from './natural-language/grammar.ts';
export type { Call, Scope } from './natural-language/calls.ts';

/** The standalone mesh: thousands of agents that act at a common target time, and the commands that operate them. */
export { STRATEGIES as MESH_STRATEGIES } from './strategies.ts';
export { callMesh, meshIsLive, serveMesh } from './control.ts';
export type { MeshCommandReply, MeshCommandRequest, MeshTop } from './commands.ts';
export { escalatedText, SYNTHETIC as MESH_SYNTHETIC } from './format.ts';
export { programPriceNotes, programsFor } from './programs.ts';
export { openMesh } from './open.ts';
export { AGENT_STATES, type OperationPicture, ARRIVAL as MESH_ARRIVAL } from './monitor.ts';
export type { MeshReport, Moment } from './report.ts';
export { restoreBackup } from './backup.ts';
export type { Calibration } from './core/mesh-actor.ts';
export { type SentenceModel, translateSentence } from './natural-language/model.ts';
export { type SimulatedOperation, simulateMesh } from './simulate.ts';

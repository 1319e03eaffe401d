/** Deprecated functions whose modules load on first use. Together they are a third of what the package root would otherwise load. */
import { requiredOnUse } from '../../platform/required-on-use.ts';
import type * as Backup from '../../operations/backup/backup.ts';
import type * as Restore from '../../operations/backup/restore.ts';
import type * as Doctor from '../../operations/repo/doctor.ts';
import type * as RemoteWorker from '../../features/run/agents/remote/worker.ts';
import type * as FlowInspection from '../../features/fleet/engine/inspection/inspect.ts';
import type * as Rehearse from '../../features/run/plan/rehearse.ts';
import type * as Swarm from '../../features/run/plan/swarm.ts';
import type * as Seeds from '../../features/simulate/seeds.ts';
import type * as MeshControl from '../mesh/control.ts';
import type * as MeshCommands from '../mesh/commands.ts';
import type * as MeshPrograms from '../mesh/programs.ts';
import type * as MeshBackup from '../mesh/backup.ts';
import type * as RunMemory from '../../features/run/history/run-memory.ts';

export const backUp: typeof Backup.backUp = async (...args) =>
  (await import('../../operations/backup/backup.ts')).backUp(...args);
export const restore: typeof Restore.restore = async (...args) =>
  (await import('../../operations/backup/restore.ts')).restore(...args);
export const examineHome: typeof Doctor.examineHome = async (...args) =>
  (await import('../../operations/repo/doctor.ts')).examineHome(...args);
export const examineMachine: typeof Doctor.examineMachine = async (...args) =>
  (await import('../../operations/repo/doctor.ts')).examineMachine(...args);
export const examinePlan: typeof Doctor.examinePlan = requiredOnUse(
  import.meta.url,
  '../../operations/repo/doctor',
  'examinePlan',
);
export const missing: typeof Doctor.missing = requiredOnUse(import.meta.url, '../../operations/repo/doctor', 'missing');
export const workFor: typeof RemoteWorker.workFor = async (...args) =>
  (await import('../../features/run/agents/remote/worker.ts')).workFor(...args);
export const decideVersion: typeof FlowInspection.decideEdition = async (...args) =>
  (await import('../../features/fleet/engine/inspection/inspect.ts')).decideEdition(...args);
export const readFlows: typeof FlowInspection.readFlows = requiredOnUse(
  import.meta.url,
  '../../features/fleet/engine/inspection/inspect',
  'readFlows',
);
export const rehearse: typeof Rehearse.rehearse = requiredOnUse(import.meta.url, '../../features/run/plan/rehearse', 'rehearse');
export const estimateParallelism: typeof Swarm.estimateParallelism = requiredOnUse(
  import.meta.url,
  '../../features/run/plan/swarm',
  'estimateParallelism',
);
export const shrinkSeed: typeof Seeds.shrinkSeed = requiredOnUse(import.meta.url, '../../features/simulate/seeds', 'shrinkSeed');
export const simulatedCode: () => string = requiredOnUse(import.meta.url, '../../features/simulate/code-hash', 'simulatedCode');
export const simulateSeed: typeof Seeds.simulateSeed = requiredOnUse(
  import.meta.url,
  '../../features/simulate/seeds',
  'simulateSeed',
);
export const simulationCrypto: typeof Seeds.simulationCrypto = async (...args) =>
  (await import('../../features/simulate/seeds.ts')).simulationCrypto(...args);
export const callMesh: typeof MeshControl.callMesh = async (...args) => (await import('../mesh/control.ts')).callMesh(...args);
export const meshIsLive: typeof MeshControl.meshIsLive = requiredOnUse(import.meta.url, '../mesh/control', 'meshIsLive');
export const serveMesh: typeof MeshControl.serveMesh = async (...args) => (await import('../mesh/control.ts')).serveMesh(...args);
export const Desk: typeof MeshCommands.Desk = requiredOnUse(import.meta.url, '../mesh/commands', 'Desk');
export type Desk = MeshCommands.Desk;
export const programsFor: typeof MeshPrograms.programsFor = requiredOnUse(import.meta.url, '../mesh/programs', 'programsFor');
export const restoreBackup: typeof MeshBackup.restoreBackup = async (...args) =>
  (await import('../mesh/backup.ts')).restoreBackup(...args);
export const forgetRuns: typeof RunMemory.forgetRuns = async (...args) =>
  (await import('../../features/run/history/run-memory.ts')).forgetRuns(...args);
export const rememberRuns: typeof RunMemory.rememberRuns = async (...args) =>
  (await import('../../features/run/history/run-memory.ts')).rememberRuns(...args);

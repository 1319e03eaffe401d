/** One repository as a whole: `openRuns` and the checks behind `skein doctor`. */
export { actingFor, listTasks, openRuns, previewTask, siteOf, usingMemory } from './open.ts';
export type { TaskPreview } from './preview.ts';
export { runRequest } from './arguments.ts';
export { examineHome, examineMachine, examinePlan, type Finding, missing } from './doctor.ts';
export { RunReader, type RunSnapshot } from './run-reader.ts';
export type { OpenRuns, Runs } from './types.ts';
export type { TaskKind, TaskOutline } from './run-outline.ts';
export type { TaskList, WaitingTask } from './task-list.ts';
export type { releaseRun } from './retention.ts';
export type { examineModels } from './doctor-models.ts';
export type { planRepair, repairJob, TriedJobs, tryRequestedJobs } from './init-jobs.ts';
export type { openSession, sessionProgram, startRunForSession } from './session.ts';

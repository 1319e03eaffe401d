/** One repository as a whole: `openFleet` and the checks behind `skein doctor`. */
export { openFleet } from './open.ts';
export { examineHome, examineMachine, examinePlan, EXTRAS, type Finding, missing } from './doctor.ts';
export { RunReader, type RunSnapshot } from './run-reader.ts';
export type { Fleet, OpenFleet } from './types.ts';

/** Runs the programs of goals: probes, judges and long-lived services. */
export { probeActivity, type ProbeDependencies, sharedDirectory, vetActivity } from './activities.ts';
export { readJudgeAnswer, type ParsedProbeLine, readProbeLine } from './probe-output.ts';
export { type Services, createServices, type ServicesOptions } from './services.ts';

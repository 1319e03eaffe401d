/** Entry point for running the programs that goals provide: probes, judges and long-running services. */
export { probeActivity, type ProbeDependencies, sharedDirectory, vetActivity } from './activities.ts';
export { readJudgeAnswer, type ParsedProbeLine, readProbeLine } from './line.ts';
export { createServices, type Services, type ServicesOptions } from './services.ts';

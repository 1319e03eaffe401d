/**
 * Configuration of runs: the schema of `skein.yaml`, and how the file, the environment and flags
 * are combined into a run's request.
 */
export { checkLimitTargets, parseAmount } from './limits.ts';
export type { Overrides } from './overrides.ts';
export { parseSkeinText, skeinFile } from './read.ts';
export {
  dailyBudgetOptions,
  definedAgents,
  parseReadingOptions,
  buildRunRequest,
  type Settings,
  resolveSettings,
  configuredChecks,
} from './request.ts';
export { AGENTS, parseSkeinFile, SkeinFile } from './skein-file.ts';
export { configuredJobs, configuredService } from './services.ts';
export { type JobEntry, type Jobs, JOBS_MAX } from './jobs.ts';
export { readRepair, type Repair, REPAIR_FILE, repairFiles, repairText } from './job-repair.ts';
export { jobEntry, jobFile, jobYaml, prefixLines, withJobEntry } from './write-jobs.ts';
export { isSwitchedOff, namesAgent } from './evidence.ts';
export { readReproduceAnswer, saveReproduceAnswer } from './reproduce-answer.ts';

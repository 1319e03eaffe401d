/**
 * Configuration of runs: the schema of `skein.yaml`, and how the file, the environment and flags are combined into a run's
 * request.
 */
export { resolveAllowances, checkLimitTargets } from './limits.ts';
export type { Overrides } from './overrides.ts';
export { skeinFile } from './read.ts';
export { definedAgents, parseReadAs, buildRunRequest, type Settings, resolveSettings } from './request.ts';
export { type AgentEntry, AGENTS, parseSkeinFile, SkeinFile } from './skein-file.ts';

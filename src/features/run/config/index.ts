/**
 * Configuration of runs: the schema of `skein.yaml`, and how the file, the environment and flags are combined into a run's
 * request.
 */
export { allowancesOf, limitsOfNobody } from './limits.ts';
export type { Overrides } from './overrides.ts';
export { skeinFile } from './read.ts';
export { definedAgents, readingsOf, requestOf, type Settings, settingsOf } from './request.ts';
export { type AgentEntry, AGENTS, parseSkeinFile, SkeinFile } from './skein-file.ts';

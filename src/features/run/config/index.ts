/** `skein.yaml`: its schema, and how it, the environment and flags become the request of a run. */
export { allowancesOf, limitsOfNobody } from './limits.ts';
export type { Overrides } from './overrides.ts';
export { skeinFile } from './read.ts';
export { definedAgents, readingsOf, requestOf, type Settings, settingsOf } from './request.ts';
export { type AgentEntry, AGENTS, parseSkeinFile, SkeinFile } from './skein-file.ts';

/** Starts coding agents and reads their output. */
export type { Briefing, AskMemory } from './activity-dependencies.ts';
export { ATTACHMENT_LIMITS, ATTACHMENT_NOTES, hasAttachments, safeStem } from './attachments.ts';
export {
  hasImageName,
  IMAGE_BYTES_MAX,
  IMAGE_TOO_LARGE,
  imageFormat,
  NOT_AN_IMAGE,
} from './images.ts';
export { type AgentActivityDependencies, agentActivity } from './activity.ts';
export { settingNames, selectedCloud } from './agent-variables.ts';
export { taskText, checksText } from './command.ts';
export { ConcurrentRuns } from './concurrent-runs.ts';
export { isUnpriced } from './cost/agent-pricing.ts';
export { modelFlag } from './cost/model-flag.ts';
export { priceNotes, priceRemedy } from './cost/price-notes.ts';
export { lineSplitter } from './lines.ts';
export { MachineConnection } from './machine-connection.ts';
export { mcpNotes, memoriesText, type MemoryNote } from './memory/access.ts';
export { serveMemoryTools } from './memory/mcp-server.ts';
export { callMemoryTool, PROPOSAL_CHARS_MAX, QUESTION_CHARS_MAX } from './memory/tools.ts';
export { Meter } from './meter.ts';
export {
  installedVersion,
  isInstalled,
  modelInstallCommand,
  modelNote,
  modelToArgv,
  OPENAI_COMPATIBLE,
  chooseModel,
  DEFAULT_MODEL_OPTIONS,
  resolveContextSettings,
  parseModelArgv,
} from './model/model-config.ts';
export type { ModelJob } from './model/main.ts';
export { reportServer, withServerFacts } from './model/server-report.ts';
export { Seats } from './model/slot-cache.ts';
export type { Command, ToolOutput } from './model/tools.ts';
export { askModelOnce } from './model/single-turn.ts';
export { plannedAgentCommand, plannedPresetCommand } from './presets/planned-command.ts';
export { presetForAgent, PRESETS, type Preset } from './presets/preset-table.ts';
export {
  agentsOnPath,
  findOnPath,
  detectLogin,
  resolveAgent,
  unusableProgramNotes,
} from './presets/resolve-agent.ts';
export { changeLines, decisionLines, quotedPath, resultLines } from './results-text.ts';
export { placeholderNotes } from './shell-line.ts';
export {
  parseTranscriptName,
  transcriptDirectory,
  type TranscriptEvent,
  type TranscriptKey,
  transcriptPath,
} from './transcript/events.ts';
export { recentReader, TranscriptReader } from './transcript/reader.ts';
export { rebuildTranscript } from './transcript/rebuild.ts';
export { withTranscript } from './transcript/recorder.ts';
export { REPRODUCTION_MANIFEST } from './reproduction-prompt.ts';
export {
  FIRST_PAUSE_MS,
  PAUSE_MINUTES_MAX,
  type ProviderPause,
  ProviderPauses,
} from './provider-pauses.ts';
export { splitAtOperators, splitChain, splitWords } from './split-words.ts';
export { resolveStatePath } from './state-folders.ts';
export { type CostPool } from './cost-pool.ts';
export { presetNotes } from './presets/plan-notes.ts';
export type { withRunnableChecks } from './runnable-checks.ts';
export type { Launch } from './prepared-launch.ts';
export type { declaredRates, storedPrices } from './cost/call-tally.ts';
export type { Model } from './model/model-config.ts';
export type { SingleAnswer } from './model/single-turn.ts';

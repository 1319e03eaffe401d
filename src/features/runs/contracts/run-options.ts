/**
 * The values of a run's options: presets with their output formats, routing strategies and review
 * kinds. Every start of the CLI lists them, so they share one file that imports nothing.
 */

/** What cost limits need to know about the programs that print an output format. */
interface CostTraits {
  /**
   * - `never`: a run with a cost limit is refused, unless the agent or its model has a price.
   * - `expected`: an interrupted attempt that reported tokens but no cost is charged its whole
   *   budget.
   * - `varies`: it depends on the model or program behind Skein's own client, so neither rule
   *   applies.
   */
  readonly costReport: 'never' | 'expected' | 'varies';
  /**
   * The smallest budget that the program accepts and stops at. Null if it cannot limit its own
   * spending.
   */
  readonly budgetMicrosMin: number | null;
}

// The order is part of the schema of `AgentSpec`, so append new formats.
const FORMATS = {
  none: { costReport: 'never', budgetMicrosMin: null },
  // Its budget flag takes whole cents.
  'claude-stream-json': { costReport: 'expected', budgetMicrosMin: 10_000 },
  'codex-jsonl': { costReport: 'never', budgetMicrosMin: null },
  'gemini-json': { costReport: 'never', budgetMicrosMin: null },
  'aider-text': { costReport: 'expected', budgetMicrosMin: null },
  'skein-jsonl': { costReport: 'varies', budgetMicrosMin: 1 },
  'opencode-jsonl': { costReport: 'expected', budgetMicrosMin: null },
  'acp-jsonl': { costReport: 'varies', budgetMicrosMin: null },
  'copilot-jsonl': { costReport: 'never', budgetMicrosMin: null },
  'qwen-stream-json': { costReport: 'never', budgetMicrosMin: null },
  'pi-jsonl': { costReport: 'expected', budgetMicrosMin: null },
} as const;
export type AgentFormat = keyof typeof FORMATS;
export const AGENT_FORMATS: Readonly<Record<AgentFormat, CostTraits>> = FORMATS;

/** Each preset has an output format of its own. Installed programs are suggested in this order. */
export const PRESET_FORMATS = {
  claude: 'claude-stream-json',
  codex: 'codex-jsonl',
  gemini: 'gemini-json',
  opencode: 'opencode-jsonl',
  aider: 'aider-text',
  copilot: 'copilot-jsonl',
  qwen: 'qwen-stream-json',
  pi: 'pi-jsonl',
} as const;
export type PresetName = keyof typeof PRESET_FORMATS;
export const PRESET_NAMES = Object.keys(PRESET_FORMATS) as readonly PresetName[];

export const ROUTING_STRATEGIES = ['adaptive', 'cheapest', 'round-robin', 'reputation'] as const;

export type RoutingStrategy = (typeof ROUTING_STRATEGIES)[number];

/**
 * The reasons for which a change whose checks pass still needs a person's decision. The `allow:`
 * setting approves a kind in advance.
 */
export const REVIEW_KINDS = [
  'lock-file',
  'dependency',
  'ci',
  'check-config',
  'repository-config',
  'suppression',
  'skipped-test',
  'removed-test',
  'edited-test',
  'flaky-test',
  'unreadable',
  'unusable-check',
  'reviewer',
  'quarantine',
  'new-dependency',
  'network-call',
  'regeneration',
  'test-specific',
  'loosened-test',
  'stub',
  'stray-file',
  'special-case',
  'incomplete',
  'reproduction',
  'weak-evidence',
  'outside-claim',
  'edited-migration',
] as const;
export type ReviewKind = (typeof REVIEW_KINDS)[number];

/**
 * The kinds that by default are only reported and do not hold a change for review. The `hold:`
 * setting makes them hold it.
 */
export const FLAG_KINDS = ['new-dependency', 'network-call', 'special-case'] as const;
export type FlagKind = (typeof FLAG_KINDS)[number];

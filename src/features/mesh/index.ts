/** Scatter-gather, and the grammar of sentences that operate a mesh. */
export { type GatherPlan, startGather } from './gather/engine.ts';
export { amountToCount } from './gather/tally.ts';
export { GATHER_RULES, invite } from './gather/options.ts';
export { parseSentence, type Reading } from './natural-language/grammar.ts';
export type { Call, Scope } from './natural-language/calls.ts';
export type { MODEL_TOOLS, checkCalls } from './natural-language/calls.ts';
export type { LENGTH_MAX, nearestCommands } from './natural-language/grammar.ts';
export type { atMost, availabilityKpi, checklistLine, Kpi, kpiLines, outageKpi, percentKpi } from './kpis.ts';
export type { Suspicions } from './gather/dissent.ts';

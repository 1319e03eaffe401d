/** Usage limits and loop detection for agents. Deterministic. */
export { LoopDetector } from './loop.ts';
export {
  reachedCostLimits,
  suggestedUsd,
  formatExceededLimit,
  formatProgramLimit,
} from './limit-text.ts';
export {
  allot,
  requiredBudget,
  type TaskUsage,
  type Spender,
  findExhaustedLimit,
  agentNamed,
  type Allotment,
  sum,
  findExhaustedTime,
  type Purpose,
} from './allowance.ts';
export {
  runningDraws,
  spendingCap,
  drawId,
  type CostBalance,
  costBalances,
  type Draw,
} from './draws.ts';
export { runCostLimit, shownCostLimit, costLimit, isCostLimitExplicit } from './cost-limit.ts';

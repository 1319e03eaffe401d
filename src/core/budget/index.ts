/** Usage limits and loop detection for agents. Deterministic. */
export { LoopDetector } from './loop.ts';
export { formatExceededLimit, formatProgramLimit } from './limit-text.ts';
export {
  allot,
  type TaskUsage,
  type Spender,
  findExhaustedLimit,
  agentNamed,
  type Allotment,
  sum,
  findExhaustedTime, type Purpose} from './allowance.ts';
export { runningDraws, spendingCap, drawId, type CostBalance, costBalances, type Draw} from './draws.ts';
export { costLimit, isCostLimitExplicit } from './cost-limit.ts';

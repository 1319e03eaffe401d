/** Usage limits and loop detection for agents. Deterministic. */
export { LoopDetector } from './loop.ts';
export {
  allot,
  type TaskUsage,
  type Spender,
  findExhaustedLimit,
  formatExceededLimit,
  agentNamed,
  type Allotment,
  sum,
  findExhaustedTime,
} from './allowance.ts';

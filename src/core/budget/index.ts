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
  findExhaustedTime,
} from './allowance.ts';

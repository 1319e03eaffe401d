/** Usage limits and loop detection for agents. Deterministic. */
export { LoopDetector } from './loop.ts';
export {
  allot,
  type TaskUsage,
  type Spender,
  findExhaustedLimit,
  formatExceededLimit,
  formatProgramLimit,
  agentNamed,
  type Allotment,
  sum,
  findExhaustedTime,
} from './allowance.ts';

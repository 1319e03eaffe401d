/** Usage limits and loop detection for agents. Deterministic. */
export { LoopDetector } from './loop.ts';
export {
  allot,
  type Attempted,
  type Spender,
  usedUp,
  wordsOfOver,
  agentNamed,
  type Allotment,
  sum,
  timeUsedUp,
} from './allowance.ts';

/** The cost limits of a run, for the operations and surfaces that show them. */
export { costLimit, runCostLimit, shownCostLimit } from '../budget/cost-limit.ts';
export { reachedCostLimits } from '../budget/limit-text.ts';

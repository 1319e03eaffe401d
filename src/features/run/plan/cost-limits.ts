/** The cost limits of a run, for the operations and surfaces that show them. */
export { costLimit, runCostLimit, shownCostLimit } from '../../../core/budget/cost-limit.ts';
export { reachedCostLimits } from '../../../core/budget/limit-text.ts';

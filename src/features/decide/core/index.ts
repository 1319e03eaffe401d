/**
 * `skein/decide`: decision blocks for handlers. They are pure functions over JSON state, with no
 * clock or randomness of their own.
 */

// # Decision blocks
export {
  type AggregateRule,
  type Observed,
  type SequenceRule,
  windowRules,
  type WindowRules,
  type WindowState,
} from './windows.ts';
export { plan, type PlanAction, type PlanProblem } from './plan.ts';
export { aStar, type Move, type PlanResult, type SearchProblem } from './a-star.ts';
export { linUcb, type LinUcb, type LinUcbOptions, type LinUcbState } from './lin-ucb.ts';
export { thompson, type Thompson, type ThompsonOptions, type ThompsonState } from './thompson.ts';
export { type Choice } from './arms.ts';
export {
  kellySizer,
  type Sized,
  type SizeLimits,
  type Sizer,
  type SizerOptions,
  type SizerState,
} from './sizing.ts';
export { type Offer, rankOffers, utility, type UtilityWeights } from './utility.ts';

/** Infers a handler's parallel branches and lost races by observing V8. It is kept for compatibility, and gets no new rules. */
export type { BranchInputs, Swap } from './branch-inputs.ts';
export type { afterMicrotasks, currentBranch, skeinHandlerRoot } from './call-sites.ts';
export type { capturedValues, functionPosition, isInspectorAvailable, post } from './captured-values.ts';
export type { keepAwaited, markPassive, unrecorded } from './promise-graph.ts';
export type { SignalWaits } from './signal-waits.ts';

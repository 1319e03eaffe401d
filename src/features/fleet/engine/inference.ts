/**
 * The only file that imports the inference from V8, which handlers need if they use `Promise.all` and `Promise.race` instead of
 * `ctx.map` and `ctx.race`. It is imported statically, so that it is active however a flow is opened, and without wrappers,
 * because it reads the stack.
 */
export { BranchInputs, type Swap } from '../../../compat/inference/branch-inputs.ts';
export { afterMicrotasks, currentBranch, skeinHandlerRoot } from '../../../compat/inference/call-sites.ts';
export { capturedValues, functionPosition, isInspectorAvailable, post } from '../../../compat/inference/captured-values.ts';
export { keepAwaited, markPassive, unrecorded } from '../../../compat/inference/promise-graph.ts';
export { SignalWaits } from '../../../compat/inference/signal-waits.ts';

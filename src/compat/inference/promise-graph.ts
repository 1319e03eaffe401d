/**
 * Works out where the value of a handler's `waitForSignal` would go, because a wait that has lost a race must not consume the
 * next signal. For example, after `await Promise.race([ctx.waitForSignal('a'), ctx.sleep(1000)])` has timed out, the wait only
 * leads to a settled promise.
 *
 * JavaScript does not expose a promise's subscribers, so V8's promise hooks (`onInit`, `onBefore`, `onSettled`) record them in a
 * graph while a handler runs. The hooks only observe: a run takes the same path with and without them. Design decision 230 has
 * the reasons.
 *
 * - A node's `followers` are the promises that receive its value.
 * - A manual promise is one whose resolve function is held by user code (`new Promise`, `Promise.withResolvers`). The hooks
 * cannot see which callback will resolve it, so the graph guesses from the manual promises that were created shortly before
 * (`nearby`).
 * - A job is one microtask, or one stretch of synchronous code.
 * - A promise is dangling if nothing uses its value.
 */
import { promiseHooks } from 'node:v8';
import { functionLocation, isBuiltIn, syncStack } from './call-sites.ts';

/**
 * How much the value of a wait is wanted.
 *
 * - `awaited`: the handler waits for it.
 * - `heard`: it ends in a callback or an async function that nothing awaits.
 * - `forwarded`: as `heard`, but that callback seems to resolve a promise that has settled or lost a race.
 * - `lost`: every use of it leads to a promise that has settled.
 * - `unknown`: it goes to code that was not recorded.
 */
export type Demand = (typeof DEMANDS)[number];
const DEMANDS = ['lost', 'forwarded', 'heard', 'unknown', 'awaited'] as const;

/**
 * Recording is slow, so it stops for good once a handler has created this many promises, over all its runs, without waiting for a
 * signal. `probation` holds what is left of this allowance.
 */
const PROBATION_PROMISES = 2_000;
const NEARBY_MAX = 8;
const COMBINATORS: ReadonlySet<unknown> = new Set(['race', 'any', 'all', 'allSettled']);

class PromiseNode {
  readonly graph: PromiseGraph;
  /**
   * - `root`: its value is always wanted.
   * - `unknown`: it stands for code that was not recorded.
   * - `manual`: user code holds its resolve function.
   * - `passive`: it comes from a `catch` or `finally`, which does not see the value.
   */
  role: 'plain' | 'root' | 'unknown' | 'manual' | 'passive' = 'plain';
  readonly followers: PromiseNode[] = [];
  /** Resolved is not yet settled: a promise that is resolved with another promise settles later. */
  isResolved = false;
  isSettled = false;
  /** Whether it was resolved as soon as it was created, so that it cannot be a race. */
  isImmediate = false;
  /**
   * Whether this promise's next job runs a `then` callback or continues after an `await`. Otherwise the job subscribes this
   * promise to the thenable that it was resolved with.
   */
  isReaction = false;
  /** The number of results that the handler had received when this promise was created. */
  readonly madeAt: number;
  /**
   * The enclosing promise. Either its executor created this promise, or this promise was created while it subscribed to a
   * thenable.
   */
  inside: PromiseNode | undefined;
  group: Group | undefined;
  nearby: Nearby | undefined;
  /** For the promise of an `await`: the call of the async function that continues when this promise's job runs. */
  owner: Activation | undefined;
  watchers: Set<() => void> | undefined;

  constructor(graph: PromiseGraph) {
    this.graph = graph;
    this.madeAt = graph.results;
  }
}

/**
 * The promises that one job has created, which may be the contestants of a hand-written race. `isDecided` is set once a callback
 * of one of them has resolved a manual promise, which would end that race.
 */
interface Group {
  isDecided: boolean;
}

/**
 * A linked list of the manual promises that a callback may resolve, the latest first. `isLikely` marks a strong candidate: it
 * came from `Promise.withResolvers`, or the callback was registered inside its executor.
 */
interface Nearby {
  readonly node: PromiseNode;
  readonly isLikely: boolean;
  readonly earlier: Nearby | undefined;
}

/**
 * A call of an async function, of an async generator's `next`, or of a promise executor. `node` is the promise that it returns,
 * `code` is the function's source location, and `entry` is the source position at which the promise was created.
 */
interface Activation {
  readonly node: PromiseNode;
  code?: string;
  readonly entry?: number;
}

/**
 * A microtask, or other synchronous code, of a recorded handler.
 * - `running`: the promise whose job it is.
 * - `adopter`: set if the job subscribes `running` to a thenable. It stands for the promise's resolve function.
 * - `combined`: the promises that `Promise.race`, `any`, `all` and `allSettled` have created in this job.
 */
interface Job {
  readonly graph: PromiseGraph;
  readonly running?: PromiseNode;
  readonly adopter?: PromiseNode | undefined;
  readonly group: Group;
  nearby?: Nearby | undefined;
  /** The active calls, by stack depth. Absent while the job has only subscribed to promises outside the graph. */
  calls?: Map<number, Activation>;
  combined?: PromiseNode[];
}

// oxlint-disable-next-line typescript/no-extraneous-class -- it lets a subclass add a private field to any object
class Identity {
  constructor(target: object) {
    return target;
  }
}

/**
 * Attaches a node to a promise as a private field. The constructor of `Identity` returns the promise, so the field is installed
 * on it. A private field, unlike a symbol, is invisible to user code. Unlike a WeakMap entry, it does not make the node survive
 * minor garbage collections.
 */
class PromiseTag extends Identity {
  #node: PromiseNode | undefined;

  static add(promise: object, graph: PromiseGraph): PromiseNode {
    return ((#node in promise ? promise : new PromiseTag(promise)).#node = new PromiseNode(graph));
  }

  static of(promise: object | undefined): PromiseNode | undefined {
    return promise !== undefined && #node in promise && promise.#node!.graph.isOn ? promise.#node : undefined;
  }
}

/** `waits` counts the handler's signal waits, without those that `ctx.race` has taken over. */
interface Probation {
  promises: number;
  waits: number;
}

const probations = new WeakMap<object, Probation>();
/** The job that is running, or null while no recorded code runs. */
let job: Job | null = null;
const graphsOn = new Set<PromiseGraph>();
let stopHooks: Function | undefined;

export class PromiseGraph {
  isOn = false;
  /** Whether the graph has recorded everything since the start of the handler. */
  isComplete = false;
  /** The number of results that the handler has received. */
  results = 0;
  /** Called when user code resolves a manual promise, with where that promise's value goes. */
  onResolved: ((reach: Reach) => void) | null = null;
  readonly probation: Probation;
  readonly #handler: object;

  constructor(handler: object) {
    this.#handler = handler;
    this.probation = probations.get(handler) ?? { promises: PROBATION_PROMISES, waits: 0 };
    if (this.probation.promises === PROBATION_PROMISES) probations.set(handler, this.probation);
  }

  /**
   * Calls the root function of a handler, and records its promises unless the handler has shown that it does not wait for
   * signals.
   */
  run(root: () => Promise<void>, hasWaited: boolean): void {
    if (hasWaited) this.probation.promises = Infinity;
    if (this.probation.promises <= 0 && this.probation.waits === 0) return void root();
    this.isComplete = true;
    this.setRecording(true);
    const outer = job;
    job = { graph: this, group: { isDecided: false } };
    const promise = root();
    job = outer;
    void keepAwaited(promise);
  }

  /** Starts or stops recording. The hooks are installed while any graph records. */
  setRecording(isOn: boolean): void {
    if (isOn === this.isOn) return;
    this.isOn = isOn;
    graphsOn[isOn ? 'add' : 'delete'](this);
    if (graphsOn.size === 0) stopHooks!();
    else if (graphsOn.size === 1 && isOn) stopHooks = promiseHooks.createHook(HOOKS);
    if (graphsOn.size === 0 || job?.graph === this) job = null;
  }

  abandon(): void {
    this.isComplete = false;
    this.setRecording(false);
  }

  /** Adds a wait that the running code has started. Returns the graph that records from now on. */
  addWait(promise: Promise<unknown>): PromiseGraph {
    this.probation.waits += 1;
    const graph = this.isOn ? this : new PromiseGraph(this.#handler);
    graph.setRecording(true);
    PromiseTag.add(promise, graph);
    if (job?.graph !== graph) job = { graph, group: { isDecided: false } };
    return graph;
  }

  /** Takes back `addWait`, for a wait whose fate `ctx.race` decides. */
  removeWait(): void {
    this.probation.waits -= 1;
    if (this.probation.promises <= 0 && this.probation.waits === 0) this.abandon();
  }
}

/** Where a promise's value goes: how much it is wanted, and a way to learn when that may change. */
export interface Reach {
  readonly demand: Demand;
  /** Calls back when a promise that the value would reach gets another subscriber. */
  watch(onSubscribed: () => void): void;
}

/** Where the value of a wait would go. */
export function findReach(wait: Promise<unknown>): Reach {
  const node = PromiseTag.of(wait);
  if (node !== undefined && node.followers.length > 0) return reachFrom(node);
  // A wait without subscribers was started early, to be awaited later.
  return { demand: node === undefined ? 'unknown' : 'awaited', watch: () => {} };
}

/** Declares that the promise's value is wanted regardless of its subscribers, for example by a worker in another process. */
export function keepAwaited<T extends Promise<unknown>>(promise: T): T {
  const node = PromiseTag.of(promise);
  if (node !== undefined) node.role = 'root';
  return promise;
}

/** Declares that the promise comes from a `then` that has no callback for the value. */
export function markPassive(promise: Promise<unknown>): void {
  const node = PromiseTag.of(promise);
  if (node !== undefined) node.role = 'passive';
}

/** Calls a function without recording. Keeps Skein's own promises, and those of steps, out of the graph. */
export function unrecorded<T>(call: () => T): T {
  const outer = job;
  job = null;
  try {
    return call();
  } finally {
    job = outer;
  }
}

/** Follows a value to the ends of the graph, and takes the highest demand among them. */
function reachFrom(start: PromiseNode): Reach {
  const reached = new Set<PromiseNode>();
  let rank = 0;
  for (const end of findEnds(start, reached)) rank = Math.max(rank, DEMANDS.indexOf(demandAt(end, reached)));
  const watch = (onSubscribed: () => void): void => {
    for (const node of reached) (node.watchers ??= new Set()).add(onSubscribed);
  };
  return { demand: DEMANDS[rank]!, watch };
}

/** The pending promises that get their value from `start` and pass it on to no other. Adds every visited node to `reached`. */
function findEnds(start: PromiseNode, reached: Set<PromiseNode>): PromiseNode[] {
  const ends: PromiseNode[] = [];
  const seen = new Set([start]);
  for (const node of seen) {
    reached.add(node);
    if (node.isSettled) continue;
    const uses = node.role === 'root' ? [] : node.followers.filter(isUse);
    const { inside } = node;
    if (uses.length > 0) for (const use of uses) seen.add(use);
    else if (inside === undefined || inside.isImmediate) ends.push(node);
    else if (!inside.isResolved) seen.add(inside);
  }
  return ends;
}

function isUse(node: PromiseNode): boolean {
  return node.role !== 'passive' || node.followers.some(isUse);
}

/**
 * The demand at one end of the graph. If the end is a callback that nothing awaits, this guesses whether it is a real listener
 * (`heard`), or only resolves a nearby manual promise that is no longer wanted (`forwarded`).
 */
function demandAt({ role, graph, group, nearby }: PromiseNode, reached: Set<PromiseNode>): Demand {
  if (role === 'root') return 'awaited';
  if (role === 'unknown' || !graph.isComplete) return 'unknown';
  for (let each = nearby, count = 0; each !== undefined && count < NEARBY_MAX; each = each.earlier, count++) {
    // A wrapper such as `p-limit` has resolved the manual promise with the wait itself. The callback then only does bookkeeping.
    if (each.node.isResolved && reached.has(each.node)) return 'forwarded';
    // The callback counts as a listener if the latest manual promise is still wanted, and as a forwarder if a candidate is not.
    const isWanted = !each.node.isResolved && findEnds(each.node, reached).length > 0;
    if (isWanted && count === 0) return 'heard';
    if (!isWanted && !each.node.isImmediate && (each.isLikely || !each.node.isResolved)) return 'forwarded';
  }
  return group?.isDecided === true ? 'forwarded' : 'heard';
}

function link(source: PromiseNode | undefined, follower: PromiseNode): void {
  if (source === undefined) return;
  source.followers.push(follower);
  for (const watcher of source.watchers ?? []) unrecorded(watcher);
}

function isDangling(node: PromiseNode): boolean {
  return node.role !== 'root' && node.role !== 'unknown' && !node.followers.some(isUse);
}

function unknownNode(graph: PromiseGraph): PromiseNode {
  return Object.assign(new PromiseNode(graph), { role: 'unknown' } as const);
}

/**
 * The hook for a new promise. `parent` is the promise whose `then` or `await` created it. Adds a node, and uses the stack to find
 * out which call made it and whose value it receives.
 */
function onInit(promise: object, parent: object | undefined): void {
  const source = PromiseTag.of(parent);
  if (job === null) return source && link(source, unknownNode(source.graph));
  const { graph, running } = job;
  if (graph.probation.waits === 0 && (graph.probation.promises -= 1) < 0) {
    // Also stop recording the handler's other runs. One that is in a step would otherwise keep the hooks installed until the step
    // ends.
    for (const other of graphsOn) if (other.probation === graph.probation) other.abandon();
    return graph.abandon();
  }
  const node = PromiseTag.add(promise, graph);
  node.inside = job.adopter;
  node.group = job.group;
  node.nearby = job.nearby;
  node.isReaction = parent !== undefined;
  // Reading the stack is slow, and a function that only awaits its next step does not need it.
  if (parent !== undefined && source === undefined && job.calls === undefined) return void (node.owner = running?.owner);
  const calls = (job.calls ??= new Map<number, Activation>());
  const stack = syncStack(onInit);
  const top = stack[0];
  const depth = stack.length;
  if (top === undefined) return link(source, unknownNode(graph));
  // A `Promise` constructor further down the stack means that this promise is created inside an executor.
  const executor = stack.findIndex((site, index) => index > 0 && isConstructor(site));
  if (executor > 0) node.inside = calls.get(depth - executor)?.node ?? node.inside;
  if (isBuiltIn(top)) return parent === undefined ? onBuiltInPromise(job, node, stack) : onThen(job, source, node, stack);
  const code = functionLocation(top);
  // Find the recorded call that the top stack frame belongs to. It has either started in this job, or been resumed by it.
  const currentCall = [calls.get(depth), running?.owner].find(
    (call) => call !== undefined && (call.code ?? (parent === undefined || call.node.role === 'manual' ? '' : code)) === code,
  );
  if (parent === undefined) {
    // Record a call only at the entry of a function. A promise created anywhere else comes from `import()` or native code.
    if (currentCall === undefined || currentCall.entry === top.getPosition()) {
      calls.set(depth, { node, code, entry: top.getPosition() });
    }
  } else if (source !== undefined && source === currentCall?.node) {
    node.isReaction = false; // `await` is wrapping a value that is not a plain promise
  } else {
    // An `await`: the value goes to the promise that the async function returns.
    node.owner = currentCall === undefined || currentCall.node.isResolved ? { node: unknownNode(graph) } : currentCall;
    node.owner.code = code;
    link(source, node.owner.node);
  }
}

/** Records a promise without a parent that a built-in function has created. */
function onBuiltInPromise(current: Job, node: PromiseNode, stack: readonly NodeJS.CallSite[]): void {
  const name = stack[0]!.getFunctionName();
  if (COMBINATORS.has(name)) {
    (current.combined ??= []).push(node);
  } else if (name === 'next') {
    current.calls!.set(stack.length + 1, { node });
  } else if (name === 'withResolvers' || isConstructor(stack[0]!)) {
    current.calls!.set(stack.length, { node });
    node.role = 'manual';
    if (stack[1]?.getFileName()?.startsWith('node:') !== true) {
      current.nearby = { node, isLikely: name === 'withResolvers', earlier: current.nearby };
    }
  }
}

/**
 * Records a promise that `then` has created. If a combinator such as `Promise.race` called `then`, the value goes to the
 * combinator's promise.
 */
function onThen({ combined }: Job, source: PromiseNode | undefined, node: PromiseNode, stack: readonly NodeJS.CallSite[]): void {
  const caller = stack.find((site) => site.getFunctionName() !== 'then');
  const name = caller !== undefined && isBuiltIn(caller) ? caller.getFunctionName() : null;
  if (name === 'catch' || name === 'finally') node.role = 'passive';
  if (!COMBINATORS.has(name)) return link(source, node);
  if (combined?.at(-1) === source) combined?.pop(); // the last promise only wraps an element of the combinator's list
  link(source, combined?.at(-1) ?? unknownNode(node.graph));
}

function isConstructor(site: NodeJS.CallSite): boolean {
  return site.isConstructor() && site.getFunctionName() === 'Promise' && isBuiltIn(site);
}

/** The hook before a promise's microtask runs. Sets the current `job`. */
function onBefore(promise: object): void {
  const running = PromiseTag.of(promise);
  if (running === undefined) return void (job = null);
  const { graph, isReaction, owner } = running;
  const adopter = isReaction ? undefined : new PromiseNode(graph);
  adopter?.followers.push(running);
  running.isReaction = false;
  if (!isReaction) onResolved(running, running.madeAt === graph.results);
  // Promises that a dangling callback creates inherit its group and its nearby manual promises.
  const subject = owner?.node ?? running;
  const { inside, nearby, group } = isDangling(subject) ? subject : ({} as Partial<PromiseNode>);
  job = {
    graph,
    running,
    adopter,
    group: group ?? { isDecided: false },
    nearby: inside?.role === 'manual' ? { node: inside, isLikely: true, earlier: nearby } : nearby,
  };
}

function onSettled(promise: object): void {
  const node = PromiseTag.of(promise);
  if (node === undefined) return;
  if (node.role === 'manual' && !node.isResolved && job?.running !== undefined) noteDecision(job.running, node);
  onResolved(node, node.role === 'manual' && [...(job?.calls?.values() ?? [])].some((call) => call.node === node));
  node.isSettled = true;
}

function onResolved(node: PromiseNode, isImmediate: boolean): void {
  if (node.role === 'manual' && !node.isResolved) {
    node.graph.onResolved?.(reachFrom(node));
    node.isImmediate = isImmediate;
  }
  node.isResolved = true;
}

/**
 * Marks a group as decided when one of its dangling callbacks resolves a manual promise, as the winner of a hand-written race
 * does.
 */
function noteDecision(running: PromiseNode, resolved: PromiseNode): void {
  const { owner } = running;
  const isResumed = owner !== undefined && syncStack(onSettled).some((site) => functionLocation(site) === owner.code);
  const subject = isResumed ? owner.node : running;
  if (subject.group !== undefined && subject.inside !== resolved && isDangling(subject)) subject.group.isDecided = true;
}

const HOOKS = { init: onInit, before: onBefore, after: (): void => void (job = null), settled: onSettled };

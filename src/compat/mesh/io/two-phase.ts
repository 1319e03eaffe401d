/**
 * Runs broadcasts and tasks for the agents of one mesh host, if the user's module exports `prepare`, `commit` and `abort`. An
 * agent commits at the target time T only if it is prepared and the coordinator's decision has arrived by then. Every `prepare`
 * that returns is followed by either `commit` or `abort`, once.
 *
 *   preparing ─▶ prepared ─▶ ending (in commit or abort) ─▶ committed | failed | aborted | missed
 *       └─▶ refused (prepare threw) | missed
 *
 * The coordinator's instruction (`order`) has a `timing`, which says when to commit:
 *   `decided`       `target` is T.
 *   `decided-open`  `target` is only a deadline, until the decision names T.
 *   `at-once`       There is no T and no decision. Each agent commits as soon as it is prepared.
 *
 * An agent's "context" is a hash of the broadcasts that it has received. A broadcast that does not follow on from that context is
 * reported to the coordinator as a "conflict", and so is an error in the module.
 *
 * `columns` has each agent's state in shared memory: its `context`, its queue `depth`, its number of commits (`done`), and
 * whether it is `alive` or halted (`held`).
 */
import { mesh } from '../../../core/contracts/index.ts';
import { errorMessage } from '../../../core/kernel/index.ts';
import type { AgentColumns } from './agent-columns.ts';
import { type AnswerBatch, encodeAnswer, type AgentRefusal, errorToConflict } from './answers.ts';
import { buildsOn, divergenceConflict, payloadFields, type DecodedBroadcast, decodeBroadcast, payloadText } from './context.ts';
import { type CallRequest, Cancelled, type ModuleCalls } from './module-calls.ts';
import { decodeRuns, chunks, conflictReports, REPORTED_AT_ONCE, type HostReport, TICK_MS } from './reports.ts';
import type { AgentActions, AgentCall } from './work.ts';

/** The time limit of `commit` and `abort`. It is extended to the end of the operation's commit window, if that is later. */
export const ENDING_MS_MAX = 10_000;
/** How long a cancelled `prepare` is awaited, so that `abort` can release its result. */
const PREPARE_GRACE_MS = 60_000;
/** How long the outcomes of a finished operation are kept, so that they can be resent. */
const KEPT_MS = 10_000;
/** The event loop gets a turn after this long. */
const SLICE_MS = 1;

export interface TwoPhaseOptions {
  readonly actions: AgentActions;
  readonly calls: ModuleCalls;
  readonly columns: AgentColumns;
  readonly now: () => number;
  readonly soon: (turn: () => void) => void;
  readonly later: (turn: () => void, ms: number) => void;
  /** Sends a report to the coordinator. */
  readonly say: (said: HostReport) => void;
  readonly onAnswers: (batch: AnswerBatch) => void;
}

type PartOutcome = 'committed' | 'failed' | 'aborted' | 'missed' | 'refused';

/** One agent's part in an operation. */
interface Part extends CallRequest {
  readonly action: HostOperation;
  /** When the instruction arrived. `forwardUs` is how long it took to arrive, in microseconds. */
  readonly heardAt: number;
  readonly forwardUs: number;
  state: 'preparing' | 'prepared' | 'ending' | PartOutcome;
  /** What the module's `prepare` returned, which is passed to `commit` or `abort`. */
  prepared: unknown;
  /** When `commit` was called, in microseconds after T. */
  offUs: number;
}

/**
 * One operation on this host; variables call it `action`. `to` is the coordinator's address. `told` is the decoded payload of a
 * mesh-wide broadcast, and null for other operations.
 */
interface HostOperation {
  readonly order: mesh.Prepare;
  readonly to: string;
  readonly told: DecodedBroadcast | null;
  readonly parts: Map<number, Part>;
  target: number;
  /** Whether `target` is T. It is not with `at-once`, where it is the start, or with `decided-open` before the decision. */
  hasT: boolean;
  /** `closed`: T has passed or the operation was aborted. */
  stage: 'undecided' | 'decided' | 'closed';
  /** The number of parts without an outcome. */
  open: number;
  /** Prepared parts, ended parts and conflicts that have not been reported yet. */
  ready: { readonly part: Part; readonly waitUs: number; readonly serviceUs: number }[];
  ended: { readonly part: Part; readonly answer: string }[];
  conflicts: mesh.Conflict[];
}

export class TwoPhase {
  readonly #options: TwoPhaseOptions;
  readonly #actions = new Map<string, HostOperation>();
  readonly #unreported = new Set<HostOperation>();
  /** Module calls that are due. Commits run before the other calls; within each list, the order does not matter. */
  readonly #commits: (() => void)[] = [];
  readonly #otherCalls: (() => void)[] = [];
  #isSliceScheduled = false;

  constructor(options: TwoPhaseOptions) {
    this.#options = options;
  }

  /**
   * Whether this class handles the operation. Questions (`observe`) and replayed broadcasts go to the module's default export
   * instead.
   */
  static takes({ verb, payload }: mesh.Prepare): boolean {
    return verb !== 'observe' && !(verb === 'sync' && decodeBroadcast(payload)?.isAgain === true);
  }

  has(operation: string): boolean {
    return this.#actions.has(operation);
  }

  prepare(order: mesh.Prepare, to: string, heardAt: number): void {
    const action = this.#actions.get(order.operation) ?? this.#open(order, to);
    const shared = { action, operation: order.operation, text: payloadText(order.payload), heardAt, deadline: () => Infinity };
    const forwardUs = Math.round((heardAt - order.sent) * 1_000);
    for (const agent of decodeRuns(order.runs)) {
      if (action.parts.has(agent)) continue;
      const controller = new AbortController();
      const part: Part = { ...shared, agent, forwardUs, controller, state: 'preparing', prepared: undefined, offUs: 0 };
      action.parts.set(agent, part);
      action.open += 1;
      this.#options.columns.depth[agent]! += 1;
      this.#enqueue(this.#otherCalls, () => this.#prepare(part));
    }
  }

  /** Applies the coordinator's decision to commit or abort. A commit also sets T. */
  retime({ operation, action: decision, target }: mesh.Retime): void {
    const action = this.#actions.get(operation);
    if (action === undefined || action.stage === 'closed') return;
    if (decision === 'ABORT') return this.#close(action, 'aborted', 'the operation was aborted');
    if (decision !== 'COMMIT' || action.stage === 'decided') return;
    action.target = target;
    action.hasT = true;
    if (this.#options.now() > target) return this.#close(action, 'missed', 'the decision arrived after the target time');
    action.stage = 'decided';
    this.#arm(action);
  }

  /**
   * Resends the known outcomes of the agents in `owners`. The report's field `nothing` lists those for which this host never
   * received the operation.
   */
  recount({ operation, owners }: mesh.Recount): void {
    const action = this.#actions.get(operation)!;
    this.#report(action);
    const parts = owners.flatMap((agent) => action.parts.get(agent) ?? []);
    this.#reportOutcomes(action, parts, { nothing: owners.filter((agent) => !action.parts.has(agent)) });
  }

  /** Withdraws the matching agents from all operations in progress. */
  drop(matches: (agent: number) => boolean, why: string): void {
    const reason = new Cancelled(why);
    for (const { parts } of this.#actions.values()) {
      for (const part of parts.values()) if (matches(part.agent)) this.#withdraw(part, 'missed', reason);
    }
  }

  #open(order: mesh.Prepare, to: string): HostOperation {
    const action: HostOperation = {
      order,
      to,
      told: order.verb === 'sync' ? decodeBroadcast(order.payload) : null,
      parts: new Map(),
      target: order.target,
      hasT: order.timing !== 'at-once' && order.timing !== 'decided-open',
      stage: order.timing === 'at-once' ? 'decided' : 'undecided',
      open: 0,
      ready: [],
      ended: [],
      conflicts: [],
    };
    this.#actions.set(order.operation, action);
    this.#arm(action);
    return action;
  }

  /** When the agents must be prepared: at `target`, or with `at-once` at the end of the time limit. */
  #closesAt({ order, target }: HostOperation): number {
    return order.timing === 'at-once' ? target + order.window_ms : target;
  }

  #arm(action: HostOperation): void {
    const { later, now } = this.#options;
    const { operation } = action.order; // capture only the id, so that a distant timer does not keep the parts in memory
    later(() => this.#onDeadline(operation), Math.max(0, Math.ceil(this.#closesAt(action) - now())));
  }

  #onDeadline(operation: string): void {
    const action = this.#actions.get(operation);
    if (action === undefined || action.stage === 'closed') return;
    if (this.#options.now() < this.#closesAt(action)) return this.#arm(action); // timers may fire early
    if (action.stage === 'undecided') return this.#close(action, 'missed', 'no decision had arrived at the target time');
    action.stage = 'closed';
    const parts = [...action.parts.values()];
    for (const part of parts) if (part.state === 'prepared') this.#enqueue(this.#commits, () => this.#commit(part));
    const reason = new Cancelled('the agent was not prepared in time');
    for (const part of parts) if (part.state === 'preparing') this.#withdraw(part, 'missed', reason);
    this.#reportSoon(action);
  }

  #close(action: HostOperation, outcome: 'aborted' | 'missed', why: string): void {
    action.stage = 'closed';
    const reason = new Cancelled(why);
    for (const part of action.parts.values()) this.#withdraw(part, outcome, reason);
    this.#reportSoon(action);
  }

  /** Calls the module's `prepare`. If the agent was withdrawn while it ran, its result goes straight to `abort`. */
  #prepare(part: Part): void {
    const { actions, calls, columns, now } = this.#options;
    const { action, agent } = part;
    if (part.state !== 'preparing') return;
    if (action.stage === 'closed' || now() >= this.#closesAt(action) || this.#isStopped(agent)) return this.#end(part, 'missed');
    const since = now();
    const reportPrepared = (refusal: AgentRefusal | null): void => {
      const waitUs = Math.max(0, Math.round((since - part.heardAt) * 1_000));
      action.ready.push({ part, waitUs, serviceUs: Math.round((now() - since) * 1_000) });
      this.#reportSoon(action);
      if (refusal === null) return;
      this.#addConflict(part, refusal);
      this.#end(part, 'refused');
    };
    const context = columns.context[agent]!;
    if (action.told !== null && !buildsOn(action.told, context)) return reportPrepared(divergenceConflict(action.told, context));
    const request = { ...part, deadline: () => this.#closesAt(action), graceMs: PREPARE_GRACE_MS };
    calls
      .run(
        request,
        (waitingOn) => actions.prepare?.(this.#callArgument(part, waitingOn)),
        (value) => ({ value }),
      )
      .then(
        ({ value }) => {
          part.prepared = value;
          if (part.state !== 'preparing') return void this.#abort(part);
          part.state = 'prepared';
          if (now() >= this.#closesAt(action)) {
            return this.#withdraw(part, 'missed', new Cancelled('the agent was not prepared in time'));
          }
          reportPrepared(null);
          if (action.order.timing === 'at-once') this.#enqueue(this.#commits, () => this.#commit(part));
        },
        (error: unknown) => {
          if (part.state !== 'preparing') return;
          if (error instanceof Cancelled || this.#isStopped(agent) || now() >= this.#closesAt(action)) this.#end(part, 'missed');
          else reportPrepared(errorToConflict(error, part.text));
        },
      );
  }

  #commit(part: Part): void {
    const { actions, calls, columns, now } = this.#options;
    const { action, agent } = part;
    if (part.state !== 'prepared') return;
    const skip = (): void => {
      part.state = 'prepared';
      this.#withdraw(part, 'missed', new Cancelled(`agent/${agent} was stopped`));
    };
    if (this.#isStopped(agent)) return skip();
    part.state = 'ending';
    let isCalled = false;
    const commit = (waitingOn: AgentCall['waitingOn']): unknown => {
      const call = this.#callArgument(part, waitingOn);
      isCalled = true;
      part.offUs = Math.round((now() - action.target) * 1_000);
      return actions.commit(call, part.prepared);
    };
    calls.run(this.#finalCallRequest(part), commit, encodeAnswer).then(
      (answer) => {
        columns.done[agent]! += 1;
        if (action.told !== null && buildsOn(action.told, columns.context[agent]!)) columns.context[agent] = action.told.after;
        this.#end(part, 'committed', answer);
      },
      (error: unknown) => {
        if (!isCalled) return skip(); // halted at the last moment
        this.#addConflict(part, errorToConflict(`commit failed: ${errorMessage(error)}`, part.text));
        this.#end(part, 'failed');
      },
    );
  }

  /**
   * Takes an agent out of the operation, unless its `commit` or `abort` has begun. A prepared agent's `abort` is called, and it
   * ends with `outcome`. An agent that is still preparing ends as `missed`.
   */
  #withdraw(part: Part, outcome: 'aborted' | 'missed', reason: Cancelled): void {
    if (part.state !== 'preparing' && part.state !== 'prepared') return;
    const isPrepared = part.state === 'prepared';
    if (isPrepared) part.state = 'ending';
    else this.#end(part, 'missed');
    this.#enqueue(this.#otherCalls, () => {
      this.#options.calls.abort(part, reason);
      if (isPrepared) void this.#abort(part).then(() => this.#end(part, outcome));
    });
  }

  async #abort(part: Part): Promise<void> {
    const { actions, calls } = this.#options;
    const abort = (waitingOn: AgentCall['waitingOn']): unknown =>
      actions.abort?.(this.#callArgument(part, waitingOn), part.prepared);
    try {
      await calls.run({ ...this.#finalCallRequest(part), isCleanup: true }, abort, () => null);
    } catch (error) {
      this.#addConflict(part, errorToConflict(`abort failed: ${errorMessage(error)}`, part.text));
    }
  }

  /** Returns the request for a call of `commit` or `abort`, with its deadline. */
  #finalCallRequest(part: Part): CallRequest {
    const { target, order } = part.action;
    const deadline = Math.max(this.#options.now() + ENDING_MS_MAX, part.controller.signal.aborted ? 0 : target + order.window_ms);
    return { ...part, deadline: () => deadline };
  }

  #callArgument({ action, agent, controller }: Part, waitingOn: AgentCall['waitingOn']): AgentCall {
    const { operation, verb, payload } = action.order;
    return {
      agent,
      verb,
      ...payloadFields(payload),
      ...(action.hasT ? { at: action.target } : {}),
      idempotencyKey: operation,
      context: this.#options.columns.context[agent]!,
      leftOut: 0,
      replay: false,
      waitingOn,
      signal: controller.signal,
    };
  }

  #isStopped(agent: number): boolean {
    const { alive, held } = this.#options.columns;
    return alive[agent] === 0 || held[agent] !== 0;
  }

  #addConflict({ action, agent }: Part, refusal: AgentRefusal): void {
    action.conflicts.push({ agent, context: this.#options.columns.context[agent]!, ...refusal });
    this.#reportSoon(action);
  }

  #end(part: Part, outcome: PartOutcome, answer = ''): void {
    const { action, agent } = part;
    const { depth } = this.#options.columns;
    part.state = outcome;
    part.prepared = undefined;
    depth[agent] = Math.max(0, depth[agent]! - 1);
    action.open -= 1;
    action.ended.push({ part, answer });
    this.#reportSoon(action);
  }

  #enqueue(queue: (() => void)[], call: () => void): void {
    queue.push(call);
    if (!this.#isSliceScheduled) this.#scheduleSlice();
  }

  #scheduleSlice(): void {
    const { soon, now } = this.#options;
    this.#isSliceScheduled = true;
    soon(() => {
      for (const until = now() + SLICE_MS; now() < until;) {
        const call = this.#commits.pop() ?? this.#otherCalls.pop();
        if (call === undefined) return void (this.#isSliceScheduled = false);
        call();
      }
      this.#scheduleSlice();
    });
  }

  #reportSoon(action: HostOperation): void {
    const { later } = this.#options;
    if (this.#unreported.has(action)) return;
    this.#unreported.add(action);
    later(() => {
      this.#unreported.delete(action);
      this.#report(action);
      // Once the operation is over, forget it after `KEPT_MS`.
      if (action.open > 0 || (action.stage !== 'closed' && action.order.timing !== 'at-once')) return;
      later(() => void (action.open === 0 && this.#actions.delete(action.order.operation)), KEPT_MS);
    }, TICK_MS);
  }

  #report(action: HostOperation): void {
    const { say, onAnswers } = this.#options;
    const { order, to } = action;
    const { operation, epoch } = order;
    for (const rows of chunks(action.ready.splice(0), REPORTED_AT_ONCE)) {
      const conflicts = rows.flatMap(({ part }, i) => (part.state === 'refused' ? [i] : []));
      const data: mesh.Prepared = {
        operation,
        epoch,
        agents: rows.map(({ part }) => part.agent),
        forward_us: rows.map(({ part }) => part.forwardUs),
        bound_us: 0,
        wait_us: rows.map(({ waitUs }) => waitUs),
        service_us: rows.map(({ serviceUs }) => serviceUs),
        ...(conflicts.length === 0 ? {} : { conflicts }),
      };
      say({ contract: mesh.PreparedEvent, to, data });
    }
    conflictReports(operation, to, action.conflicts.splice(0)).forEach(say);
    for (const rows of chunks(action.ended.splice(0), REPORTED_AT_ONCE)) {
      const answered = rows.filter(({ answer }) => answer !== '');
      if (answered.length > 0) {
        onAnswers({ operation, agents: answered.map(({ part }) => part.agent), answers: answered.map(({ answer }) => answer) });
      }
      this.#reportOutcomes(
        action,
        rows.map(({ part }) => part),
      );
    }
  }

  #reportOutcomes(
    { order: { operation, epoch }, to }: HostOperation,
    parts: readonly Part[],
    more: Partial<mesh.Committed> = {},
  ): void {
    const agentsWith = (outcome: PartOutcome): number[] =>
      parts.flatMap(({ state, agent }) => (state === outcome ? [agent] : []));
    const data: mesh.Committed = {
      operation,
      epoch,
      agents: agentsWith('committed'),
      off_us: parts.flatMap(({ state, offUs }) => (state === 'committed' ? [offUs] : [])),
      failed: agentsWith('failed'),
      aborted: agentsWith('aborted'),
      missed: agentsWith('missed'),
      ...more,
    };
    this.#options.say({ contract: mesh.CommittedEvent, to, data });
  }
}

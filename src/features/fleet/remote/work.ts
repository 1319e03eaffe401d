/**
 * Runs a remote member's functions for the actions and gathers of one connection, as long as that
 * connection's lease allows.
 */
import type { Json } from '../../../core/kernel/index.ts';
import { copyJson, PAYLOAD_BYTES_MAX } from '../../../core/kernel/copy.ts';
import { CancelledError, errorMessage, PayloadTooLargeError } from '../../../core/kernel/errors.ts';
import type { ActionContext } from '../engine/definition/actions.ts';
import type { MemberKey } from '../keys/member-key.ts';
import type { AnswerContext } from '../mesh/members/join-types.ts';
import type {
  AskLine,
  ClientLine,
  JoinLine,
  NodeLine,
  ReportLine,
} from '../mesh/members/member-lines.ts';
import { type CommitLog, type Execution, repeatMessage } from './commit-log.ts';
import {
  ActContext,
  type ActOperation,
  describeFailure,
  MemberContext,
  type Operation,
} from './context.ts';
import type { LeaseClock } from './lease.ts';
import type { PendingSpend } from './pending-spend.ts';
import type { ConnectMemberOptions, MemberContract } from './types.ts';

/**
 * The reports of a large batch wait this long, so that they take no CPU from other connections that
 * are still committing.
 */
const LARGE_BATCH_MIN = 100;
const QUIET_MS = 100;

/**
 * How many members the latest action has in this process. Many small connections together are a
 * large batch too.
 */
let latest = { id: '', members: 0 };

/** What the connections of one `connectMember` call share. */
export interface MemberState {
  readonly options: ConnectMemberOptions;
  readonly spending: PendingSpend;
  readonly key: MemberKey;
  readonly commits: CommitLog;
  /** Tells the user of an error. It does not throw. */
  readonly report: (error: Error) => void;
}

/** One execution of an action on one connection. `at` is the target time on the node's clock. */
interface ActionProgress extends Execution {
  readonly parts: Map<string, Part>;
  readonly timers: Set<ReturnType<typeof setTimeout>>;
  at: number | null;
}

/** One member's part in a run. It is `armed` once it has the decision to commit. */
interface Part {
  state: 'preparing' | 'prepared' | 'armed' | 'committing' | 'ended';
  payload: unknown;
  prepared: unknown;
  readonly ctx: ActionContext;
  readonly controller: AbortController;
}

type Failure = { readonly error: unknown } | null;

/** A call of `commit` that was made at `at`. Its `failure` never rejects. */
interface CommitCall {
  readonly part: Part;
  readonly at: number;
  readonly failure: Failure | Promise<Failure>;
}

export class Work {
  readonly #state: MemberState;
  readonly #lease: LeaseClock;
  readonly #send: (line: ClientLine) => void;
  readonly #runs = new Map<string, ActionProgress>();
  readonly #calls = new Map<number, AbortController>();
  /** The calls of `commit` and `abort` that have not returned. */
  readonly #running = new Set<Promise<unknown>>();
  #isStopped = false;

  constructor(state: MemberState, lease: LeaseClock, send: (line: ClientLine) => void) {
    this.#state = state;
    this.#lease = lease;
    this.#send = send;
  }

  receive(line: NodeLine): void {
    if (this.#isStopped) return;
    if (line.type === 'prepare') return this.#prepare(line);
    if (line.type === 'ask') return this.#ask(line);
    if (line.type === 'cancel') return this.#cancel(line.call, 'the answer is no longer needed');
    if (line.type !== 'commit' && line.type !== 'abort') return;
    const run = this.#runs.get(line.run);
    if (run === undefined) return;
    const parts = line.members.flatMap((name) => run.parts.get(name) ?? []);
    if (line.type === 'commit') this.#arm(run, parts, line.at);
    else for (const part of parts) this.#abort(run, part, 'aborted', line.reason);
  }

  /** Aborts all work except the commits that are decided. Returns whether there are any. */
  keepDecided(reason: string): boolean {
    for (const call of this.#calls.keys()) this.#cancel(call, reason);
    for (const run of this.#runs.values()) {
      for (const part of run.parts.values()) {
        if (part.state !== 'armed') this.#abort(run, part, 'aborted', reason);
      }
    }
    return !this.#isStopped && this.#runs.size > 0;
  }

  /**
   * Aborts all work, and starts no more. Resolves when the running calls of `commit` and `abort`
   * have returned.
   */
  stop(reason: string): Promise<unknown> {
    this.#isStopped = true;
    for (const call of this.#calls.keys()) this.#cancel(call, reason);
    for (const run of this.#runs.values()) {
      for (const part of run.parts.values()) {
        part.controller.abort(new CancelledError(reason));
        this.#abort(run, part, 'aborted', reason);
      }
    }
    return Promise.all(this.#running);
  }

  #prepare(line: Extract<NodeLine, { type: 'prepare' }>): void {
    const { id, contract: type, ticket = '', fleet = '' } = line;
    const { options, spending, commits } = this.#state;
    const run: ActionProgress = this.#runs.get(line.run) ?? {
      fleet,
      run: line.run,
      id,
      parts: new Map(),
      timers: new Set(),
      at: line.at,
    };
    if (commits.isRepeat(run)) {
      for (const member of line.members) {
        this.#send({ type: 'failed', run: run.run, member, error: repeatMessage(id) });
      }
      return;
    }
    this.#runs.set(run.run, run);
    latest = { id, members: line.members.length + (latest.id === id ? latest.members : 0) };
    const payload = lazyPayload(options.actions, type, line.payload);
    const shared: ActOperation = {
      type,
      id,
      spend: (report) => spending.add(id, ticket, report),
      localTime: () => (run.at === null ? null : run.at - this.#lease.nodeTime() + Date.now()),
    };
    for (const member of line.members) {
      const controller = new AbortController();
      const ctx = new ActContext(member, shared, controller);
      const part: Part = {
        state: 'preparing',
        payload: undefined,
        prepared: undefined,
        ctx,
        controller,
      };
      run.parts.set(member, part);
      this.#lease.run(
        () => part.state === 'preparing' && void this.#callPrepare(run, part, payload),
      );
    }
  }

  async #callPrepare(run: ActionProgress, part: Part, payload: () => unknown): Promise<void> {
    const about = { run: run.run, member: part.ctx.member };
    try {
      part.payload = payload();
      part.prepared = await this.#state.options.prepare?.(part.payload, part.ctx);
    } catch (error) {
      if (part.state === 'preparing') {
        this.#finish(run, part, { type: 'failed', ...about, ...describeFailure(error) });
      }
      return;
    }
    if (part.state !== 'preparing') return this.#callAbort(part);
    part.state = 'prepared';
    this.#report(run, { type: 'prepared', ...about });
  }

  #arm(run: ActionProgress, parts: readonly Part[], at: number): void {
    run.at = at;
    const armed = parts.filter(({ state }) => state === 'prepared');
    if (this.#lease.nodeTime() > at) {
      for (const part of armed) {
        this.#abort(run, part, 'missed', 'the decision arrived after the target time');
      }
      return;
    }
    if (armed.length === 0) return;
    const { commits } = this.#state;
    const fail = (reason: string): void => {
      for (const part of armed) this.#abort(run, part, 'failed', reason);
    };
    // An earlier connection may have got the decision since this one prepared.
    if (commits.isRepeat(run)) return fail(repeatMessage(run.id));
    for (const part of armed) part.state = 'armed';
    const wait = (): void => {
      if (!armed.some(({ state }) => state === 'armed')) return;
      const remainingMs = at - this.#lease.nodeTime();
      if (remainingMs > 0) {
        // A timer may fire early, so the time is checked again.
        const timer = setTimeout(() => run.timers.delete(timer) && wait(), remainingMs);
        return void run.timers.add(timer);
      }
      this.#commitAll(run, armed);
    };
    // The id is stored now, so that the write is over by the target time.
    const written = commits.add(run);
    if (written === null) wait();
    else written.then(wait, (error: unknown) => fail(errorMessage(error)));
  }

  /** The loop does as little as it can, because each step delays the members after it. */
  #commitAll(run: ActionProgress, parts: readonly Part[]): void {
    const { options } = this.#state;
    const offsetMs = this.#lease.nodeTime() - performance.now();
    const calls: CommitCall[] = [];
    for (const part of parts) {
      if (part.state !== 'armed') continue;
      const now = performance.now();
      if (!this.#lease.isValid(now)) {
        this.#lease.run(() => this.#commitAll(run, parts)); // only the rest is still armed
        break;
      }
      part.state = 'committing';
      const at = now + offsetMs;
      try {
        const result: unknown = options.commit!(part.payload, part.prepared, part.ctx);
        calls.push({
          part,
          at,
          failure: typeof result === 'object' && result !== null ? settle(result) : null,
        });
      } catch (error) {
        calls.push({ part, at, failure: { error } });
      }
    }
    if (calls.length === 0) return;
    const isLarge =
      Math.max(calls.length, latest.id === run.id ? latest.members : 0) >= LARGE_BATCH_MIN;
    const quiet = isLarge
      ? new Promise((resolve) => setTimeout(resolve, QUIET_MS))
      : Promise.resolve(null);
    this.#track(quiet.then(() => Promise.all(calls.map((call) => this.#reportCommit(run, call)))));
  }

  async #reportCommit(
    run: ActionProgress,
    { part, at, failure: outcome }: CommitCall,
  ): Promise<void> {
    const failure = await outcome;
    const about = { run: run.run, member: part.ctx.member, at };
    if (failure === null) this.#finish(run, part, { type: 'committed', ...about });
    else this.#finish(run, part, { type: 'failed', ...about, ...describeFailure(failure.error) });
  }

  /** Does nothing if the member has begun to commit. */
  #abort(
    run: ActionProgress,
    part: Part,
    type: 'aborted' | 'missed' | 'failed',
    reason: string,
  ): void {
    const { state } = part;
    if (state === 'committing' || state === 'ended') return;
    const about = { run: run.run, member: part.ctx.member };
    this.#finish(
      run,
      part,
      type === 'failed' ? { type, ...about, error: reason } : { type, ...about },
    );
    part.controller.abort(new CancelledError(reason));
    // If `prepare` is still running, `abort` is called when it returns.
    if (state !== 'preparing') this.#callAbort(part);
  }

  #callAbort({ payload, prepared, ctx }: Part): void {
    const { options, report } = this.#state;
    const call = async (): Promise<unknown> => options.abort?.(payload, prepared, ctx);
    this.#track(
      call().catch((cause: unknown) =>
        report(
          new Error(`the abort of ${ctx.type} failed for ${ctx.member}: ${errorMessage(cause)}`, {
            cause,
          }),
        ),
      ),
    );
  }

  #track(call: Promise<unknown>): void {
    this.#running.add(call);
    void call.then(() => this.#running.delete(call));
  }

  #finish(run: ActionProgress, part: Part, line: ReportLine): void {
    part.state = 'ended';
    run.parts.delete(line.member);
    this.#report(run, line);
    if (run.parts.size > 0) return;
    for (const timer of run.timers) clearTimeout(timer);
    this.#runs.delete(run.run);
  }

  /**
   * A vote or an outcome follows the confirmation of its cost, so that an exceeded budget aborts
   * the action.
   */
  #report({ id }: ActionProgress, line: ReportLine): void {
    const pending = this.#state.spending.pending(id);
    if (pending === null) this.#send(line);
    else this.#track(pending.then(() => this.#send(line)));
  }

  #ask({ id, contract: type, payload: data, calls, ticket = '' }: AskLine): void {
    const { options, spending } = this.#state;
    const payload = lazyPayload(options.offers, type, data);
    const shared: Operation = { type, id, spend: (report) => spending.add(id, ticket, report) };
    for (const { call, member } of calls) {
      const controller = new AbortController();
      this.#calls.set(call, controller);
      const ctx = new MemberContext(member, shared, controller);
      this.#lease.run(() => this.#calls.has(call) && void this.#callAnswer(call, payload, ctx));
    }
  }

  async #callAnswer(call: number, payload: () => unknown, ctx: AnswerContext): Promise<void> {
    let line: ClientLine;
    try {
      const answer = await this.#state.options.answer!(payload(), ctx);
      line = {
        type: 'answer',
        call,
        value: acceptAnswer(answer ?? null, `the answer of ${ctx.member}`),
      };
    } catch (error) {
      line = { type: 'answer', call, error: errorMessage(error) };
    }
    // The node counts an answer once the spending that it has received before is durable.
    this.#state.spending.flush();
    this.#lease.run(() => this.#calls.delete(call) && this.#send(line));
  }

  #cancel(call: number, reason: string): void {
    const controller = this.#calls.get(call);
    this.#calls.delete(call);
    controller?.abort(new CancelledError(reason));
  }
}

function settle(result: unknown): Promise<Failure> {
  return Promise.resolve(result).then(
    () => null,
    (error: unknown) => ({ error }),
  );
}

export function contractType(contract: MemberContract): string {
  return typeof contract === 'string' ? contract : contract.type;
}

/** What a `join` line says about its members. */
export function declaration(
  options: Omit<ConnectMemberOptions, 'url' | 'members'>,
): Omit<JoinLine, 'type' | 'members'> {
  const { actions = [], offers = [], labels = {}, idempotent = false } = options;
  const results = offers.flatMap(
    (offer) => (offer as { readonly resultHash?: string }).resultHash ?? [],
  );
  return {
    actions: actions.map(contractType),
    offers: offers.map(contractType),
    results,
    labels,
    idempotent,
  };
}

/** Validates the payload on first use. It is frozen, because the members share it. */
export function lazyPayload(
  contracts: readonly MemberContract[] | undefined,
  type: string,
  data: unknown,
): () => unknown {
  const contract = contracts?.find((one) => contractType(one) === type);
  let payload: unknown;
  return () =>
    (payload ??= deepFreeze(
      typeof contract !== 'object' || contract.check(data) ? data : contract.parse(data, type),
    ));
}

/**
 * Measures the exact size, because a message that is too large would close the connection of all
 * members.
 */
export function acceptAnswer(answer: unknown, what: string): Json {
  const value = copyJson(answer, what);
  const text = JSON.stringify(value);
  if (
    3 * text.length > PAYLOAD_BYTES_MAX &&
    new TextEncoder().encode(text).length > PAYLOAD_BYTES_MAX
  ) {
    throw new PayloadTooLargeError(what, PAYLOAD_BYTES_MAX);
  }
  return value;
}

function deepFreeze(value: unknown): unknown {
  if (typeof value === 'object' && value !== null) {
    for (const part of Object.values(Object.freeze(value))) deepFreeze(part);
  }
  return value;
}

/**
 * One call to a coding agent: its request, the task's stored state, and the task's runs on this
 * machine.
 *
 * - The state's `conversation` is the task's unique id, and a run's "caller" file links the run to
 *   the task.
 * - To "count" a cost is to charge it to the fleet's budget. `Meter.checkpoint` commits the state,
 *   the charge and ledger notes together. Costs are in millionths of a USD, except in fields named
 *   `usd` or `costUsd`.
 */
import { userHash } from '../../core/protocol/user-key.ts';
import { InvalidOptionError, type Json } from '../../core/kernel/index.ts';
import { fleetServices } from '../../features/fleet/calls/handler-services.ts';
import {
  type AgentContext,
  type Meter,
  NonRetryableError,
} from '../../features/fleet/engine/index.ts';
import { readCaller, updateCaller } from '../../features/runs/caller.ts';
import { learnPending } from '../../features/runs/agents/context/learn-pending.ts';
import type { RunView } from '../../features/runs/index.ts';
import type { Outcome } from '../../platform/index.ts';
import { type Runs, usingMemory } from '../repo/index.ts';
import type { CodingRequest } from './contract.ts';
import { collectDecided } from './decisions.ts';
import { fleetMemory } from './memory.ts';
import type { ProgressReporter } from './progress.ts';
import type { Tip } from './remote.ts';
import {
  costSoFar,
  detailsBetween,
  newState,
  collectRemarks,
  spendBetween,
  type TaskState,
  withCost,
} from './task-state.ts';
import { attemptNotes } from './verdict.ts';
import { orFail, orRetry, type Workplace } from './workplace.ts';
import { runServices } from '../../features/fleet/engine/execution/context-services.ts';

/**
 * The task's run on this machine: its number, its records, and a `version` that changes whenever
 * the run does.
 */
export interface CurrentRun {
  readonly run: string;
  readonly view: RunView;
  readonly version: string;
}

export type Note = Readonly<Record<string, Json>>;

export class TaskCall {
  readonly #openWorkplace: () => Promise<Workplace>;
  readonly request: CodingRequest;
  readonly ctx: AgentContext<null, never>;
  readonly meter: Meter;
  readonly progress: ProgressReporter;
  /** What a run's caller file says in a cluster. */
  readonly cluster: { readonly cluster: string; readonly user?: string } | null;
  /** What the fleet stores for the task. Change it with `save`. */
  state: TaskState;
  #saving = Promise.resolve();
  // `step` sets these three fields at the start of each step.
  workplace!: Workplace;
  runs!: Runs;
  signal!: AbortSignal;

  constructor(
    open: () => Promise<Workplace>,
    request: CodingRequest,
    ctx: AgentContext<null, never>,
    progress: ProgressReporter,
  ) {
    this.meter = runServices(ctx)!.meter!;
    this.#openWorkplace = open;
    this.request = request;
    this.ctx = ctx;
    this.progress = progress;
    this.state = (ctx.state as TaskState | null) ?? newState(ctx.message.id);
    const cluster = fleetServices(ctx)?.cluster;
    const { user } = ctx.message;
    this.cluster =
      cluster === undefined
        ? null
        : { cluster, ...(typeof user === 'string' && { user: userHash(user) }) };
  }

  /** Runs the body of a step, after any earlier step of the same task has ended. */
  async step<T>(body: () => Promise<T>): Promise<T> {
    const { signal, runtime } = this.ctx;
    if (!this.meter.isReal) {
      throw new NonRetryableError(
        'a coding agent spends real money, so it does not run in a simulation or a fuzz test',
      );
    }

    const workplace = await this.#openWorkplace();
    return workplace.runExclusive(this.request.task, runtime, (closed) => {
      this.signal = AbortSignal.any([signal, closed]);
      this.workplace = workplace;
      this.signal.throwIfAborted();
      const memory = fleetMemory(this.ctx, this.signal);
      this.runs = memory === null ? workplace.runs : usingMemory(workplace.runs, memory);

      return body().catch((error: unknown) => {
        // These errors come from an invalid `request` option, so a retry would not help.
        const isFinal =
          error instanceof InvalidOptionError ||
          (error instanceof TypeError && error.cause === undefined);
        throw isFinal ? new NonRetryableError(error.message, { cause: error }) : error;
      });
    });
  }

  /**
   * Returns the task's current run, or null if it is not on this machine. Also drops the task's
   * runs here that a later run has replaced or that never started.
   */
  async findCurrentRun(): Promise<CurrentRun | null> {
    let currentRun: CurrentRun | null = null;
    for (const { run, id } of this.workplace.runsForConversation(this.state.conversation)) {
      const version = this.workplace.runVersion(run);
      const view = id === this.state.runId ? await this.readAndCount(run, id) : null;
      if (view === null) await this.drop(run, id);
      else currentRun = { run, view, version };
    }
    return currentRun;
  }

  /**
   * Reads the run with the number `run` and the unique id `id`, and counts its cost. Returns null
   * if the run never got to store its records.
   */
  async readAndCount(run: string, id: string): Promise<RunView | null> {
    const read = await this.runs.read(run);
    // The run never started: it has no records (`refused`), or a crash left its store without
    // tables. In the second case its caller file lists no `calls`.
    if (
      !read.ok &&
      (read.problem.kind === 'refused' ||
        readCaller(this.workplace.places, run)?.calls === undefined)
    ) {
      return null;
    }
    const { view, state } = orFail(read);
    if (state === 'live') throw new Error(`run ${run} is running in another process`);

    if (id === this.state.runId) await this.recordProgress(view, costSoFar(view));
    else await this.save(withCost(this.state, id, costSoFar(view), view));

    // Store the memories that a crash, `skein approve` or `skein reject` left pending. Any that
    // fail stay pending for the next call.
    const memory = fleetMemory(this.ctx, this.signal);
    if (memory !== null) await learnPending(this.workplace.places, run, memory).catch(() => {});
    return view;
  }

  async drop(run: string, id: string): Promise<void> {
    await this.readAndCount(run, id).catch((error: unknown) => {
      // A run that cannot be read can still be removed.
      if (!(error instanceof NonRetryableError)) throw error;
    });
    await this.workplace.drop(run, this.runs);
  }

  /** The newest commit of the call's branch on the remote, or null. */
  async remoteTip(): Promise<string | null> {
    const { branch } = this.request;
    return branch === undefined ? null : this.workplace.remote.pushed(branch, this.signal);
  }

  /** Fetches the base of this task. */
  base(): Promise<Tip> {
    return this.workplace.remote.base(
      this.signal,
      this.request.base ?? this.state.call?.terms.base,
    );
  }

  runRequest(): ReturnType<Workplace['request']> {
    return this.workplace.request(this.request.maxCostUsd ?? this.state.call?.terms.maxCostUsd);
  }

  /**
   * The request fields (`terms`) and the end user of this call. They are stored so that a person's
   * later reply can be sent with the same values.
   */
  callRecord(): NonNullable<TaskState['call']> {
    const { task, title, text, attributes, needs, branch, base, maxCostUsd } = {
      ...this.state.call?.terms,
      ...this.request,
    };
    const { correlation, user = this.state.call?.user } = this.ctx.message;
    const terms = {
      task,
      ...(title && { title }),
      ...(text && { text }),
      ...(attributes && { attributes }),
      ...(needs && { needs }),
      ...(branch && { branch }),
      ...(base && { base }),
      ...(maxCostUsd === undefined ? {} : { maxCostUsd }),
    };
    return { terms, ...(user && { user }), correlation, at: Date.now() };
  }

  /**
   * Unwraps the outcome of a request to a run. The problem kinds `policy` and `missing` have
   * temporary causes (a halt, a daily budget, a full disk or another process), so they are retried.
   * Any other refusal is final, and is thrown after the run's cost is counted.
   */
  async unwrapOrRetry<T>(run: string, outcome: Outcome<T>): Promise<T> {
    if (outcome.ok || outcome.problem.kind === 'policy' || outcome.problem.kind === 'missing') {
      return orRetry(outcome);
    }
    await this.readAndCount(run, this.state.runId!);
    return orFail(outcome);
  }

  /**
   * Stores the current run's cost and conversation, and writes a ledger note for each attempt that
   * has none yet.
   */
  async recordProgress(view: RunView, cost: number): Promise<void> {
    const { runId, noted } = this.state;
    const fresh = [...attemptNotes(view)].filter(([key]) => !noted.includes(key));
    const state = {
      ...withCost(this.state, runId!, cost, view),
      running: costSoFar(view),
      recent: collectRemarks(view),
      recentDecided: collectDecided(view),
      noted: [...noted, ...fresh.map(([key]) => key)],
    };

    await this.save(
      state,
      fresh.map(([, note]) => ({ note })),
    );

    const counted = Math.max(state.running, state.counted[runId!]?.cost ?? 0);
    if (this.cluster !== null) {
      updateCaller(this.workplace.places, view.run.spec.run, { ...this.cluster, counted });
    }
  }

  async save(state: TaskState, notes: readonly Note[] = []): Promise<void> {
    if (notes.length === 0 && JSON.stringify(state) === JSON.stringify(this.state)) return;
    // A checkpoint that failed may still have been stored, so a further one could count the same
    // cost twice. They are therefore chained, and none runs after a failure.
    await (this.#saving = this.#saving.then(() =>
      this.meter.checkpoint(
        state,
        spendBetween(this.state, state),
        notes,
        detailsBetween(this.state, state),
      ),
    ));
    this.state = state;
  }

  /** Waits for `working`, and calls `stop` if the step is aborted meanwhile. */
  async stopOnAbort<T>(stop: () => unknown, working: Promise<T>): Promise<T> {
    const signal = this.signal;
    if (signal.aborted) stop();
    signal.addEventListener('abort', stop);
    return working.finally(() => signal.removeEventListener('abort', stop));
  }
}

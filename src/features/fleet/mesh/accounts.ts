/**
 * Accounts for the operations of a fleet's mesh, that is, coordinated actions and gathers
 * (scatter-gather requests) across its members. It charges the members' spending to the fleet's
 * budgets, writes ledger entries and signed reports, and emits trace spans.
 */
import { randomUUID } from 'node:crypto';
import { canonicalJson, type Json, sha256Hex, SkeinError } from '../../../core/kernel/index.ts';
import type { TraceContext } from '../../../core/ports/index.ts';
import type { GatherRequest, GatherTarget } from '../../../platform/gather-types.ts';
import { failWith, type Span, startSpan } from '../../../platform/tracing/spans.ts';
import type { Charge } from '../engine/core/index.ts';
import { MESH_AGENT } from '../engine/core/plan.ts';
import { operationCaller } from '../names.ts';
import type { FleetDefinition } from '../types.ts';
import type { AgentCalls } from './gather/gather-agents.ts';
import { Cleanups } from './cleanups.ts';
import { MeshHistory } from './history.ts';
import { historyStore } from './history-store.ts';
import { type MemberReplies, type ReportPlace, storeReport } from './sector-report.ts';
import { KeptWrites } from './kept-writes.ts';
import { type SpendBatch, SpendReports } from './members/spend-reports.ts';
import type { ActResult } from './types.ts';

export class MeshAccounts {
  readonly reports: SpendReports = new SpendReports((batch) => this.charge(batch));
  readonly history: MeshHistory;
  /**
   * Called to stop an operation whose budget is exhausted, or whose spending could not be recorded.
   */
  onOverspent: (id: string, reason: string) => void = () => {};
  readonly #fleet: FleetDefinition;
  readonly #flow: Promise<AgentCalls>;
  readonly #kept: KeptWrites;
  readonly #place: ReportPlace;
  readonly #writes = new Cleanups();
  /**
   * For each open gather, by id: the reason why it may make no more calls, or null while it may.
   */
  readonly #refusals = new Map<string, string | null>();
  /**
   * The actions that have an open span. A waiting client repeats its request, which must not start
   * a second span.
   */
  readonly #traced = new Set<string>();

  constructor(
    fleet: FleetDefinition,
    flow: Promise<AgentCalls>,
    warn: (detail: string) => void,
    place: ReportPlace,
  ) {
    this.#place = place;
    this.#fleet = fleet;
    this.#flow = flow;
    this.#kept = new KeptWrites(warn);
    this.history = new MeshHistory(historyStore(fleet.name, place));
  }

  /**
   * Checks that the fleet's budget allows a new operation.
   *
   * @throws SkeinError with the code `over-budget`.
   */
  async admit(what: string): Promise<void> {
    if (!this.#fleet.hasBudget) return;
    await this.written();
    const { budget } = await (await this.#flow).status();
    if (budget?.exhausted !== true) return;
    const next =
      budget.resumesAt === null
        ? 'raise it'
        : `it renews at ${new Date(budget.resumesAt).toISOString()}`;
    throw new SkeinError(
      'over-budget',
      `${what} was not started, because the budget of the fleet ${this.#fleet.name} is exhausted: ${next}`,
    );
  }

  /**
   * Describes an exhausted budget of the handler that started the operation `id`, or returns null.
   * It sends an empty charge to find out.
   */
  async findExhausted(id: string): Promise<string | null> {
    return this.#sendCharge(id, {});
  }

  /**
   * Charges a batch of spending, and resolves with whether it is durable. The operation is stopped
   * if a budget is exhausted or an attempt to record the charge fails.
   */
  async charge({ id, key, ...spend }: SpendBatch): Promise<boolean> {
    if (spend.tokens + spend.usd === 0) return true;
    const stop = (reason: string): void => {
      if (this.#refusals.has(id)) this.#refusals.set(id, reason);
      this.onOverspent(id, reason);
    };
    const charge = { entry: { members_of: id, usage: spend }, spend, details: {} };
    return this.#kept.write(id, `the spending ${JSON.stringify(spend)}`, async () => {
      try {
        const exhaustedBudget = await this.#sendCharge(id, charge, sha256Hex(`${key} ${id}`));
        if (exhaustedBudget !== null) stop(exhaustedBudget);
      } catch (error) {
        stop('what its members have spent could not be recorded');
        throw error;
      }
    });
  }

  /**
   * Tracks a gather until `ended` is aborted. The returned function gives the reason why it may
   * make no more calls, or null.
   */
  watch(id: string, ended: AbortSignal): () => string | null {
    this.#refusals.set(id, null);
    ended.addEventListener('abort', () => this.#refusals.delete(id));
    return () => this.#refusals.get(id) ?? null;
  }

  /** Resolves when what was reported so far is durable, or after a few seconds. */
  written(): Promise<void> {
    this.#writes.add(this.reports.idle());
    return this.#writes.idle();
  }

  /**
   * Like `written`, for the end of the operation `id`.
   *
   * @throws StorageError if some of its spending or ledger entries could not be written.
   */
  async confirm(id: string): Promise<void> {
    await this.written();
    this.#kept.throwIfFailed(id);
  }

  async close(): Promise<void> {
    this.#writes.add(this.history.close());
    await this.written();
    this.#kept.close();
  }

  /**
   * Traces an action while `acting` is pending, and waits for its spending to be recorded before it
   * returns the result.
   */
  async observeAct(
    id: string,
    type: string,
    parent: TraceContext | undefined,
    acting: Promise<ActResult>,
  ): Promise<ActResult> {
    const span = this.#traced.has(id) ? null : this.#span('act', id, type, parent);
    if (span !== null) this.#traced.add(id);
    try {
      const result = await acting;
      const { decision, counts } = result;
      span?.set({
        'skein.mesh.decision': decision,
        'skein.mesh.invited': counts.invited,
        'skein.mesh.committed': counts.committed,
      });
      await this.confirm(id);
      return result;
    } catch (error) {
      if (span !== null) failWith(span, error);
      throw error;
    } finally {
      span?.end();
      if (span !== null) this.#traced.delete(id);
    }
  }

  /**
   * Wraps a gather's targets (the members that it may call) so that their calls are recorded in the
   * ledger and traced. Ledger entries cannot be erased, so they get no data from the request or the
   * answers.
   */
  observeGather(
    { id, type, trace, admission, from }: GatherRequest,
    targets: readonly GatherTarget[],
    ended: AbortSignal,
  ): GatherTarget[] {
    const outcomes = new Map<GatherTarget, 'answered' | 'failed' | 'unanswered'>();
    let span: Span | null = null;
    let beginRecorded: Promise<unknown>;
    const end = (): void => {
      const counts = { invited: outcomes.size, answered: 0, failed: 0, unanswered: 0 };
      for (const outcome of outcomes.values()) counts[outcome] += 1;
      const members = [...outcomes].map(([{ name, node = null }, outcome]) => [
        name,
        node,
        outcome,
      ]);
      const entry = {
        gather: id,
        part: 'result',
        type,
        counts,
        membersSha256: sha256Hex(canonicalJson(members)),
      };
      const key = randomUUID();
      this.#writes.add(
        this.#kept.write(id, 'the ledger entry', () => this.#sendCharge(id, { entry }, key)),
      );
      span?.set({ 'skein.mesh.invited': counts.invited, 'skein.mesh.answered': counts.answered });
      span?.end();
    };
    const call = (target: GatherTarget, signal: AbortSignal): Promise<unknown> => {
      // The first call begins the gather.
      if (outcomes.size === 0) {
        span = this.#span('gather', id, type, trace);
        const { approvedBy } = admission ?? {};
        beginRecorded = this.#sendCharge(id, {
          entry: {
            gather: id,
            part: 'begin',
            type,
            ...(from && { from }),
            ...(approvedBy && { approvedBy }),
          },
        });
        ended.addEventListener('abort', end);
      }
      outcomes.set(target, outcomes.get(target) ?? 'unanswered');
      // No member is called until the ledger has the gather's `begin` entry.
      const answer = beginRecorded.then(() => {
        signal.throwIfAborted();
        return span === null ? target.call(signal) : span.activate(() => target.call(signal));
      });
      answer.then(
        () => outcomes.set(target, 'answered'),
        () => outcomes.get(target) === 'answered' || outcomes.set(target, 'failed'),
      );
      return answer;
    };
    return targets.map((target) => ({ ...target, call: (signal) => call(target, signal) }));
  }

  /**
   * Signs and stores a report of what this node's members replied in an operation that has ended.
   * `skein proof` exports such reports.
   */
  attest(replied: MemberReplies): void {
    if (replied.replies.length === 0 && replied.contradicted === undefined) return;
    const key = randomUUID();
    this.#writes.add(
      this.#kept.write(replied.id, "the report of the members' replies", () =>
        this.store(replied, key),
      ),
    );
  }

  /** Like `attest`, but resolves once the report is durable, and rejects if it cannot be stored. */
  async store(replied: MemberReplies, idempotencyKey?: string): Promise<void> {
    await this.#sendCharge(
      replied.id,
      await storeReport(this.#fleet.name, this.#place, replied),
      idempotencyKey,
    );
  }

  /** Writes a ledger entry that belongs to no operation, and rejects if that fails. */
  async record(entry: Json, idempotencyKey: string): Promise<void> {
    const writing = this.#sendCharge('', { entry }, idempotencyKey);
    this.#writes.add(writing);
    await writing;
  }

  /**
   * Sends a charge for an operator's own model call. Returns the description of a budget that
   * cannot cover it, or null.
   */
  chargeOperator(charge: Omit<Charge, 'key'>, idempotencyKey: string): Promise<string | null> {
    return this.#sendCharge('', charge, idempotencyKey);
  }

  /**
   * Records that halts or policies kept a gather from every member, if that is what `error` says,
   * and throws the error.
   */
  async recordRefusal({ id, type, from = '' }: GatherRequest, error: unknown): Promise<never> {
    if (error instanceof SkeinError && error.code === 'denied') {
      await this.#sendCharge(id, { entry: { gather: id, part: 'denied', type, from } });
    }
    throw error;
  }

  /** Makes `written` wait for other work too. */
  track(work: Promise<unknown>): void {
    this.#writes.add(work);
  }

  #span(kind: string, id: string, type: string, parent: TraceContext = {}): Span | null {
    const span = startSpan(`${kind} ${type}`, 'internal', parent);
    span?.set({ 'skein.fleet': this.#fleet.name, 'skein.mesh.operation': id });
    return span;
  }

  /**
   * Sends a charge (spending, a ledger entry or both) to the flow. If a handler started the
   * operation, `id` encodes that handler, and the charge is attributed to it. Otherwise it is
   * attributed to the mesh's system agent. Returns the description of a budget that is now
   * exhausted, or null.
   */
  async #sendCharge(
    id: string,
    charge: Omit<Charge, 'key'>,
    idempotencyKey: string = randomUUID(),
  ): Promise<string | null> {
    const caller = operationCaller(id);
    const key = this.#fleet.agents.some(({ plan }) => plan.name === caller?.agent)
      ? `${caller!.agent}/${caller!.message}`
      : `${MESH_AGENT}/`;
    const exhaustedBudget = await (
      await this.#flow
    ).charge({ key, ...charge }, idempotencyKey, caller?.partition);
    return typeof exhaustedBudget === 'string' ? exhaustedBudget : null;
  }
}

/**
 * Brings one ticket of `skein watch` up to date: reads it, and carries out what `nextAction` decides. Each effect is a durable
 * step that is safe to repeat.
 *
 * A turn is one such update. A round is one call of the coding agent, whose report is the `verdict`. The `tracker` is the service
 * that has the tickets, and the `forge` is the one that has the pull requests.
 */
import { errorMessage, sha256Hex } from '../../core/kernel/index.ts';
import type { RunningFleet } from '../../features/fleet/index.ts';
import { type AgentContext, NonRetryableError, type Step } from '../../features/flow/index.ts';
import { ForgeError } from '../../features/forges/index.ts';
import type { CodingRequest } from '../coding/contract.ts';
import { RETRY_FOREVER, Remind, StatusChanged, Work } from './messages.ts';
import { type Action, nextAction, type RoundAction, type Rules } from './next-action.ts';
import { ticketBranch, type Observation, observe, type Sources, taskKey } from './observation.ts';
import { NEW_TICKET, type TicketState, withHandled } from './ticket-state.ts';
import * as text from './ticket-text.ts';

export interface Service extends Sources, Rules {
  /** The branch that pull requests are merged into. */
  readonly base: string;
  readonly fleet: () => Promise<Pick<RunningFleet, 'send' | 'cancel'>>;
}

/** How long a stopped ticket's work is kept. If the ticket is reopened within this time, the agent continues where it stopped. */
const KEEP_STOPPED_MS = 86_400_000;
/** A tracker may show a ticket as open for a moment after it was closed. */
const SETTLE_MS = 60_000;
/** The pauses before each new try of a merge that did not succeed. */
const MERGE_PAUSES_MS = [2_000, 8_000, 30_000, 120_000, 480_000];

export class TicketTurn {
  readonly #service: Service;
  readonly #ctx: AgentContext<TicketState>;
  readonly #id: string;
  #state: TicketState;
  #titleAndUrl = { title: '', url: '' };

  constructor(service: Service, ctx: AgentContext<TicketState>, id: string) {
    [this.#service, this.#ctx, this.#id, this.#state] = [service, ctx, id, ctx.state];
  }

  /** Returns the state to store, or null if the ticket can be forgotten. */
  async run(): Promise<TicketState | null> {
    let observation = await this.#observe();
    this.#titleAndUrl = { title: observation.description?.title ?? this.#state.task?.title ?? '', url: observation.url ?? '' };
    // The ticket's pull request was merged earlier. If the ticket is still active after `SETTLE_MS`, it was reopened, and starts
    // again as a new ticket. The exception is a ticket that Skein failed to close (`failure`), which needs `/skein retry` first.
    if (this.#state.mergedAt !== null) {
      if (!observation.isActive) return null;
      if (this.#ctx.now - this.#state.mergedAt < SETTLE_MS) return this.#state;
      if (this.#state.failure !== null && !observation.remarks.some((one) => this.#isNewRetry(one))) return this.#state;
      [this.#state, observation] = [NEW_TICKET, { ...observation, pull: null }];
    }
    if (observation.pull?.state === 'merged') return this.#finish();
    if (!observation.isActive) return this.#stop(observation);
    this.#update({ stoppedAt: null });
    // The conflict is gone. Forget it, so that a later conflict of the same commit is reported to the agent.
    if (observation.pull?.hasConflict === false) this.#state = withHandled(this.#state, { conflictHead: null });
    for (let current: Observation | null = observation; current !== null;)
      current = await this.#perform(nextAction(this.#state, current, this.#service), current);
    return this.#state;
  }

  /** Performs an action. Returns the observation for the next decision, or null to end the turn. */
  async #perform(action: Action, observation: Observation): Promise<Observation | null> {
    const { tracker, forge, base } = this.#service;
    if (action.is !== 'round' && 'handles' in action) this.#state = withHandled(this.#state, action.handles);
    switch (action.is) {
      case 'wait':
        this.#update({ isRetried: false });
        await this.#publishStatus(action.status);
        return null;
      case 'round':
        await this.#startRound(action, observation);
        return observation;
      case 'retry':
        this.#update({ failure: null, feedbackRounds: 0, mergeRefusals: 0, isRetried: true });
        return observation;
      case 'refuse': {
        const comment = text.refusalComment(action.by, action.chars);
        await this.#callService('comment', () => tracker.comment(this.#id, `long-${shortHash(action.handles)}`, comment));
        return observation;
      }
      case 'report': {
        const comment = text.withheldComment(action.withheld);
        await this.#callService('comment', () => tracker.comment(this.#id, `withheld-${shortHash(action.handles)}`, comment));
        return observation;
      }
      case 'publish': {
        const { task, verdict, handled } = this.#state;
        const title = handled.description?.title ?? task!.title;
        const body = `${observation.reference}\n\n${verdict!.description}`.trim();
        const draft = { branch: ticketBranch(this.#id), base, title, body, head: verdict!.commit! };
        const existingPull = this.#state.pull;
        const pull = await this.#callService('publish', async () =>
          existingPull !== null && (await forge!.read(existingPull.number)).state !== 'open' ? null : forge!.publish(draft),
        );
        if (pull === null) return null; // the pull request is no longer open, which the next poll will see
        if (pull instanceof Error) this.#update({ failure: pull.message });
        else this.#update({ pull: { number: pull.number, url: pull.url }, published: action.content });
        return pull instanceof Error ? observation : this.#observe();
      }
      case 'merge':
        await this.#merge(action.head);
        return null;
    }
  }

  async #startRound(
    { task, handles, failed, reply, approve, update, isFeedback }: RoundAction,
    observation: Observation,
  ): Promise<void> {
    const { forge } = this.#service;
    this.#update({ task: task ?? this.#state.task, isRetried: false });
    // The first round's inputs are part of the stored task, so they count as handled however the round ends.
    if (task !== undefined) this.#state = withHandled(this.#state, handles);
    const logs: (string | null)[] = [];
    for (const { name } of failed?.slice(0, text.CHECKS_REPORTED_MAX) ?? []) {
      const log = await this.#callService('read log', () => forge!.log(observation.pull!.head, name));
      logs.push(log instanceof Error ? null : log);
    }
    const message = failed === undefined ? reply : { text: text.failureText(failed, logs), by: 'CI' };
    const round = await this.#send({
      ...(observation.attributes === undefined ? {} : { attributes: observation.attributes }),
      ...(message === undefined ? {} : { reply: message }),
      ...(approve === undefined ? {} : { approve }),
      ...(update === undefined ? {} : { update }),
    });
    this.#update({
      round: { ...round, handles },
      work: round.message,
      feedbackRounds: this.#state.feedbackRounds + (isFeedback === true ? 1 : 0),
    });
  }

  /**
   * Tries to merge the pull request, and schedules another try if that fails. `outcome` is one of:
   * - null: the pull request is merged.
   * - '': a merge is no longer the next action.
   * - anything else: the forge's reason for refusing.
   */
  async #merge(head: string): Promise<void> {
    const { pull, mergeRefusals } = this.#state;
    const outcome = await this.#callService('merge', async () => {
      // Decide again, because a halt or an outage may have delayed this step for a long time.
      const current = await observe(this.#service, this.#id, pull!.number);
      if (current.pull!.state === 'merged') return null;
      const action = current.isActive ? nextAction(this.#state, current, this.#service) : null;
      return action?.is === 'merge' ? this.#service.forge!.merge(pull!.number, head) : '';
    });
    if (outcome === null) return void (await this.#finish());
    const pause = MERGE_PAUSES_MS[mergeRefusals];
    if (pause !== undefined) this.#scheduleTurn(pause);
    this.#update({ mergeRefusals: mergeRefusals + 1 });
    if (outcome !== '') await this.#publishStatus({ state: 'in-review', obstacle: '', refusal: errorMessage(outcome) });
  }

  /** Ends a merged ticket: closes it, and has the coding agent remove its task and branch. */
  async #finish(): Promise<TicketState> {
    await this.#cancelRound();
    await this.#publishStatus({ state: 'merged' });
    const closed = await this.#callService('close ticket', () => this.#service.tracker.complete(this.#id));
    await this.#send({ forget: true, deleteBranch: true });
    // If closing failed, the ticket stays open. Record that, so that it is not taken for a new ticket.
    const failure = closed instanceof Error ? `it is merged, but the ticket could not be closed: ${closed.message}` : null;
    if (failure !== null) await this.#publishStatus({ state: 'failed', error: failure });
    this.#state = { ...NEW_TICKET, handled: { remarks: this.#state.handled.remarks ?? [] }, mergedAt: this.#ctx.now, failure };
    return this.#scheduleTurn(SETTLE_MS);
  }

  /**
   * Handles a ticket that is not active. Its round is cancelled at once, and its work is removed after `KEEP_STOPPED_MS`.
   * `stranger` is set if the ticket was labelled by an account that may not start work.
   */
  async #stop({ stranger }: Observation): Promise<TicketState | null> {
    const { task, stoppedAt, shown } = this.#state;
    if (task === null) {
      if (stranger !== null) await this.#publishStatus({ state: 'ignored', account: stranger });
      else if (shown !== '' && !shown.startsWith('ignored')) await this.#publishStatus({ state: 'stopped' });
      return stranger === null ? null : this.#state;
    }
    if (stoppedAt === null) {
      await this.#cancelRound();
      await this.#publishStatus({ state: 'stopped' });
      this.#update({ stoppedAt: this.#ctx.now });
      return this.#scheduleTurn(KEEP_STOPPED_MS);
    }
    if (this.#ctx.now - stoppedAt < KEEP_STOPPED_MS) return this.#state;
    await this.#send({ forget: true });
    return null;
  }

  async #cancelRound(): Promise<void> {
    const { round } = this.#state;
    if (round !== null)
      await this.#ctx.step('stop work', async () => (await this.#service.fleet()).cancel(round.message), RETRY_FOREVER);
    this.#update({ round: null, isInterrupted: round !== null || this.#state.isInterrupted });
  }

  /**
   * Sends a request for this ticket's task to the coding agent. Returns the message's id, and the key that its result will have.
   */
  #send(request: Partial<CodingRequest>): Promise<{ readonly message: string; readonly key: string }> {
    const fullRequest = { task: taskKey(this.#id), ...this.#state.task!, branch: ticketBranch(this.#id), ...request };
    const send = async ({ idempotencyKey: key }: Step): Promise<{ message: string; key: string }> => {
      const { id } = await (await this.#service.fleet()).send(Work, { ticket: this.#id, key, request: fullRequest }, key);
      return { message: id, key };
    };
    return this.#ctx.step(request.forget === true ? 'clean up' : 'start work', send, RETRY_FOREVER);
  }

  /** Writes the status to the ticket and emits `StatusChanged`, unless the same status is already shown. */
  async #publishStatus(status: text.Status): Promise<void> {
    const [id, state, { tracker }] = [this.#id, this.#state, this.#service];
    const statusParts = text.statusText(status, state, ticketBranch(id));
    const comment = text.statusComment(statusParts, state);
    // The key includes the number of handled comments, so that a question that is repeated after a reply is posted again.
    const key = `${status.state}-${shortHash([comment, statusParts.detail, statusParts.next === '' ? 0 : state.handled.remarks?.length])}`;
    if (key === state.shown) return;
    this.#update({
      shown: key,
      card: { ...this.#titleAndUrl, state: status.state, summary: statusParts.summary, at: this.#ctx.now },
    });
    // The status comment has a fixed key, so it is edited in place. If a person has to act (`next`), a separate comment asks for
    // that.
    const writes = status.state === 'ignored' ? [] : [{ key: 'status', markdown: comment }];
    if (statusParts.next !== '') writes.push({ key, markdown: text.requestComment(statusParts) });
    let { detail } = statusParts;
    for (const one of writes) {
      const written = await this.#callService('comment', () => tracker.comment(id, one.key, one.markdown));
      if (written instanceof Error) detail = `${statusParts.detail}\nThe ticket could not be updated: ${written.message}`.trim();
    }
    const [run, pullRequest] = [state.verdict?.run ?? null, state.pull?.url ?? null];
    this.#ctx.emit(StatusChanged, {
      ticket: id,
      state: status.state,
      summary: statusParts.summary,
      detail,
      run,
      work: state.work,
      pullRequest,
    });
  }

  #observe(): Promise<Observation> {
    const read = (): Promise<Observation> =>
      observe(this.#service, this.#id, this.#state.pull?.number ?? null).catch((error: unknown) => {
        throw isRefusal(error) ? new NonRetryableError(error.message) : error;
      });
    return this.#ctx.step('read', read, RETRY_FOREVER);
  }

  /**
   * Runs a call of the forge or the tracker as a step. If the service refuses, the error is returned instead of thrown, so that
   * it does not undo the rest of the turn.
   */
  #callService<T>(name: string, write: () => Promise<T>): Promise<T | Error> {
    const refusal = (error: unknown): Error => {
      if (isRefusal(error)) return new Error(error.message);
      throw error;
    };
    return this.#ctx.step(name, () => write().catch(refusal), RETRY_FOREVER);
  }

  #isNewRetry({ id, command }: Observation['remarks'][number]): boolean {
    return command === 'retry' && this.#state.handled.remarks?.includes(id) !== true;
  }

  /** Schedules another turn for this ticket, and returns the current state. */
  #scheduleTurn(afterMs: number): TicketState {
    this.#ctx.emit(Remind, { ticket: this.#id, afterMs });
    return this.#state;
  }

  #update(changes: Partial<TicketState>): void {
    this.#state = { ...this.#state, ...changes };
  }
}

function isRefusal(error: unknown): error is ForgeError {
  return error instanceof ForgeError && error.code === 'refused';
}

function shortHash(value: unknown): string {
  return sha256Hex(JSON.stringify(value)).slice(0, 12);
}

/**
 * Brings one ticket of `skein watch` up to date: reads it, and carries out what `nextAction`
 * decides. Each effect is a durable step that is safe to repeat.
 *
 * A turn is one such update. A round is one call of the coding agent, whose report is the
 * `verdict`. The `tracker` is the service that has the tickets, and the `forge` is the one that has
 * the pull requests.
 */
import { errorMessage } from '../../core/kernel/index.ts';
import { fleetServices } from '../../features/fleet/calls/handler-services.ts';
import {
  type AgentContext,
  NonRetryableError,
  type Step,
} from '../../features/fleet/engine/index.ts';
import type { CodingRequest } from '../coding/contract.ts';
import { endEarlierTurn, isEarlierTurn } from '../../migrations/operations/watch/earlier-turn.ts';
import { Merge, Queue, RETRY_FOREVER, Remind, Work } from './messages.ts';
import { nextAction } from './next-action.ts';
import { ticketBranch, type Observation, observe, type Place, taskKey } from './observation.ts';
import { remember } from './remember.ts';
import { reportFailures, withNewImages } from './round-request.ts';
import type { Action, RoundAction, WaitAction } from './rules.ts';
import { inspectBranch, isRefusal, type Service, serviceStep } from './service.ts';
import {
  isHandled,
  NEW_TICKET,
  type Round,
  type TicketState,
  withHandled,
  withoutTask,
} from './ticket-state.ts';
import { parseRoundsWithoutCommit, RETRY, type Status } from './ticket-text.ts';
import { TicketWriter } from './ticket-writer.ts';

/**
 * How long a stopped ticket's work is kept. If the ticket is reopened within this time, the agent
 * continues where it stopped.
 */
const KEEP_STOPPED_MS = 86_400_000;
/** A tracker may show a ticket as open for a moment after it was closed. */
const SETTLE_MS = 60_000;
/**
 * The pauses before each new try of a refused merge. The last repeats, because a forge does not
 * show every cause's end.
 */
const MERGE_PAUSES_MS = [2_000, 8_000, 30_000, 120_000, 480_000];
/**
 * A forge refuses a merge for a moment after a push. From this refusal on, it counts as lasting.
 */
const LASTING_REFUSALS = 3;
/** A round whose agent has not reported within this time is shown as waiting for a free agent. */
const QUEUED_AFTER_MS = 3000;

export class TicketTurn {
  readonly #service: Service;
  readonly #ctx: AgentContext<TicketState>;
  readonly #id: string;
  readonly #writer: TicketWriter;
  #state: TicketState;
  #heading: { title: string; url: string };

  constructor(service: Service, ctx: AgentContext<TicketState>, id: string) {
    this.#service = service;
    this.#ctx = ctx;
    this.#id = id;
    this.#state = ctx.state;
    this.#writer = new TicketWriter(service, ctx, id);
    this.#heading = { title: ctx.state.card?.title ?? '', url: ctx.state.card?.url ?? '' };
  }

  /** Returns the state to store, or null if the ticket can be forgotten. */
  async run(): Promise<TicketState | null> {
    if (isEarlierTurn(this.#ctx)) {
      return endEarlierTurn(
        this.#ctx,
        this.#id,
        (state, { reply }) => ((this.#state = state), this.#send(reply ? { reply } : {})),
      );
    }
    let observation: Observation | null = await this.#observe();
    this.#heading = {
      title: observation.description?.title ?? this.#state.task?.title ?? '',
      url: observation.url ?? '',
    };
    // The ticket's pull request was merged earlier. If the ticket is still active after
    // `SETTLE_MS`, it was reopened, and starts again as a new ticket. The exception is a ticket
    // that Skein failed to close (`failure`), which needs `/skein retry` first.
    if (this.#state.mergedAt !== null) {
      if (!observation.isActive) return withoutTask(this.#state, observation);
      const isRetried = observation.remarks.some(
        ({ id, command }) => command?.name === 'retry' && !isHandled(this.#state, id),
      );
      if (
        this.#ctx.now - this.#state.mergedAt < SETTLE_MS ||
        (this.#state.failure !== null && !isRetried)
      ) {
        return this.#state;
      }
      const { remarks = [], noted = [] } = this.#state.handled;
      this.#state = withHandled(NEW_TICKET, {
        noted: [...remarks.filter((id) => id.endsWith('/command')), ...noted],
      });
    }
    if (observation.isActive) this.#update({ stoppedAt: null });
    // The conflict is gone. Forget it, so that a later conflict of the same commit is reported to
    // the agent.
    if (observation.pull?.hasConflict === false) {
      this.#state = withHandled(this.#state, { conflictHead: null });
    }
    while (observation !== null) {
      const action = nextAction(this.#state, observation, this.#service, this.#ctx.now);
      if (action.is === 'stop') return this.#stop(observation);
      observation = await this.#perform(action, observation);
    }
    return this.#state;
  }

  /** Shows what the round in progress is doing, and returns the state to store. */
  async showProgress(progress: NonNullable<Round['progress']>): Promise<TicketState> {
    this.#update({ round: { ...this.#state.round!, progress } });
    await this.#show({ state: 'working' });
    return this.#state;
  }

  /** Performs an action. Returns the observation for the next decision, or null to end the turn. */
  async #perform(action: Action, observation: Observation): Promise<Observation | null> {
    const { pull } = this.#state;
    switch (action.is) {
      case 'wait':
        return this.#wait(action).then(() => null);
      case 'round':
        await this.#startRound(action, observation);
        return observation;
      case 'cancel-round':
        await this.#cancelRound();
        return observation;
      case 'post':
        this.#state = { ...withHandled(this.#state, action.handles), ...action.changes };
        for (const post of action.posts) await this.#writer.post(this.#state, post);
        return observation;
      case 'publish':
        return this.#publish(action.content, observation);
      case 'inspect': {
        const inspect = ({ signal }: Step): ReturnType<typeof inspectBranch> =>
          inspectBranch(this.#service, this.#id, this.#state, signal);
        return { ...observation, branch: await this.#ctx.step('inspect', inspect, RETRY_FOREVER) };
      }
      case 'queue': {
        const { ahead, until } = await this.#ctx.call(Queue, { ticket: this.#id, isJoining: true });
        if (ahead !== null && until !== this.#state.queuedUntil) {
          this.#scheduleTurn(until - this.#ctx.now);
        }
        this.#update({ queuedUntil: until });
        return { ...observation, ahead };
      }
      case 'merge':
        return this.#merge(action.head).then(() => null);
      case 'dequeue':
        await serviceStep(this.#ctx, 'dequeue', async () =>
          this.#service.forge!.dequeue?.(pull!.number),
        );
        this.#update({ enqueuedHead: null });
        return { ...observation, pull: { ...observation.pull!, mergeQueue: 'required' } };
      default:
        return this.#finish().then(() => null);
    }
  }

  async #wait({ status, handles = {}, keepsPlace, until }: WaitAction): Promise<void> {
    this.#state = {
      ...withHandled(this.#state, handles),
      isRetried: this.#keepsRetry(this.#state.round),
    };
    if (keepsPlace !== true) await this.#leaveQueue();
    const { shown } = this.#state;
    await this.#show(status);
    if (
      until !== undefined &&
      (this.#state.shown !== shown || this.#state.seen?.since === this.#ctx.now)
    ) {
      this.#scheduleTurn(until - this.#ctx.now);
    }
  }

  /** A round that only takes in people's pushes does not use up the retry of unfinished work. */
  #keepsRetry(round: Pick<Round, 'isSync'> | null): boolean {
    return (
      this.#state.isRetried && round?.isSync === true && this.#state.verdict?.state === 'not-done'
    );
  }

  async #publish(content: string, observation: Observation): Promise<Observation | null> {
    const { forge, coder, base } = this.#service;
    const { task, verdict, handled, pull: existing } = this.#state;
    const title = handled.description?.title ?? task!.title;
    const body = `${observation.reference}\n\n${verdict!.description}`.trim();
    const draft = {
      branch: ticketBranch(this.#id),
      base,
      keepsBase: true,
      title,
      body,
      head: verdict!.commit!,
    };
    const pull = await serviceStep(this.#ctx, 'publish', async (signal) => {
      if (existing === null) {
        const template = await coder.pullRequestTemplate(signal);
        return forge!.publish({ ...draft, ...(template === null ? {} : { template }) });
      }
      const current = await forge!.read(existing.number);
      return current.state === 'open'
        ? forge!.publish({ ...draft, base: current.base ?? base })
        : null;
    });
    // The pull request is no longer open, which the next poll will see.
    if (pull === null) return null;
    if (pull instanceof Error) this.#update({ failure: pull.message });
    else this.#update({ pull: { number: pull.number, url: pull.url }, published: content });
    return pull instanceof Error ? observation : this.#observe();
  }

  async #startRound(action: RoundAction, observation: Observation): Promise<void> {
    const {
      task,
      handles,
      failed,
      remarks = [],
      listeners = [],
      cause,
      approve,
      discard,
      update,
      post,
    } = action;
    const isUpdate = update === true && handles.update !== undefined;
    if (!isUpdate) await this.#leaveQueue();
    const isRetried = this.#keepsRetry(action);
    this.#update({
      task: task ?? this.#state.task,
      isRetried,
      images: withNewImages(this.#id, this.#state, action),
    });
    // The first round's inputs are part of the stored task, so they count as handled however the
    // round ends. So does a command, which is answered now, and must not apply to a later change.
    if (task !== undefined || post !== undefined) this.#state = withHandled(this.#state, handles);
    if (post !== undefined) await this.#writer.post(this.#state, post);
    const { reply, files } =
      failed === undefined
        ? { reply: action.reply, files: [] }
        : await reportFailures(this.#service, this.#ctx, observation, failed);
    const { seen, budgetUsd, images = [], feedbackRounds, pull, startsOver } = this.#state;
    const plan =
      observation.plan === undefined ? [] : [{ name: 'whole-plan', text: observation.plan }];
    const sent = await this.#send({
      ...(observation.attributes && { attributes: observation.attributes }),
      ...(observation.needs && { needs: observation.needs }),
      // The round fills this in.
      ...(observation.needs &&
        fleetServices(this.#ctx)?.cluster !== undefined && { neededDecisions: [] }),
      ...(reply && { reply }),
      ...(approve && { approve }),
      ...(discard && { discard }),
      ...(update && { update }),
      ...(observation.pull?.mergesByRebase === true && { rebase: true }),
      ...(seen && { base: seen.base }),
      ...(budgetUsd === undefined ? {} : { maxCostUsd: budgetUsd }),
      ...(pull && { pullRequest: pull.number }),
      ...(startsOver && { startsOver }),
      isSupervised: true,
      attachments: [...files, ...plan, ...images],
    });
    const kind = {
      isUpdate: update === true,
      isSync: action.isSync === true,
      ...(seen && { base: seen.base }),
    };
    const askedAt = reply === undefined ? {} : { askedAt: remarks.at(-1)?.at ?? this.#ctx.now };
    // A round that gives the agent nothing new may end with the same request, which must not be
    // posted in a second place.
    const asker =
      listeners.at(-1) ?? (reply === undefined && update !== true ? this.#state.place : null);
    const { place = pull === null ? 'ticket' : 'pull', thread }: Partial<Place> = asker ?? {};
    this.#update({
      round: { ...sent, ...askedAt, handles, cause, listeners, ...kind, startedAt: this.#ctx.now },
      work: sent.message,
      ...(discard && { listeners: [] }),
      place: { place, ...(thread === undefined ? {} : { thread }) },
      feedbackRounds: feedbackRounds + (action.isFeedback === true ? 1 : 0),
    });
    this.#ctx.emit(Remind, { ticket: this.#id, afterMs: QUEUED_AFTER_MS, round: sent.key });
  }

  /** Has the merge queue merge the pull request, and schedules another try if the forge refuses. */
  async #merge(head: string): Promise<void> {
    const outcome = await this.#ctx.call(Merge, { ticket: this.#id, stored: this.#state, head });
    if (outcome.is === 'merged') return this.#finish();
    if (outcome.is !== 'refused') {
      if (outcome.is === 'enqueued') this.#update({ enqueuedHead: head });
      return this.#scheduleTurn(MERGE_PAUSES_MS[0]!);
    }
    const { mergeRefusals, mergeRetryAt = 0 } = this.#state;
    const pause = MERGE_PAUSES_MS[mergeRefusals] ?? MERGE_PAUSES_MS.at(-1)!;
    // Keep a single timer, however many turns try to merge.
    const isTimed = mergeRetryAt > this.#ctx.now && mergeRetryAt <= this.#ctx.now + pause;
    if (!isTimed) this.#scheduleTurn(pause);
    this.#update({
      mergeRefusals: mergeRefusals + 1,
      mergeRetryAt: isTimed ? mergeRetryAt : this.#ctx.now + pause,
    });
    const isLasting = this.#state.mergeRefusals >= LASTING_REFUSALS;
    if (isLasting) await this.#leaveQueue();
    const remedy = isLasting
      ? { remedy: `Skein tries again every few minutes. To try now, ${RETRY}.` }
      : {};
    await this.#show({ state: 'in-review', obstacle: '', refusal: outcome.reason, ...remedy });
  }

  async #leaveQueue(): Promise<void> {
    if (this.#state.queuedUntil == null) return;
    await this.#ctx.call(Queue, { ticket: this.#id, isJoining: false });
    this.#update({ queuedUntil: null });
  }

  /** Ends a merged ticket: closes it, and has the coding agent remove its task and branch. */
  async #finish(): Promise<void> {
    await this.#cancelRound();
    await this.#leaveQueue();
    this.#update({ roundsWithoutCommit: 0 }); // a reopened ticket starts anew
    await this.#show({ state: 'merged' });
    const closed = await serviceStep(this.#ctx, 'close ticket', () =>
      this.#service.tracker.complete(this.#id),
    );
    await this.#send({ forget: true, deleteBranch: true });
    // If closing failed, the ticket stays open. Record that, so that it is not taken for a new
    // ticket.
    const failure =
      closed instanceof Error
        ? `it is merged, but the ticket could not be closed: ${errorMessage(closed)}`
        : null;
    this.#update({ place: null });
    if (failure !== null) await this.#show({ state: 'failed', error: failure });
    const { remarks = [], noted = [] } = this.#state.handled;
    this.#state = { ...NEW_TICKET, handled: { remarks, noted }, mergedAt: this.#ctx.now, failure };
    this.#scheduleTurn(SETTLE_MS);
  }

  /**
   * Handles a ticket that is not active. Its round is cancelled at once, and its work is removed
   * after `KEEP_STOPPED_MS`.
   */
  async #stop(observation: Observation): Promise<TicketState | null> {
    const { activation } = observation;
    const { task, stoppedAt, shown } = this.#state;
    const status: Status =
      activation === null ? { state: 'stopped' } : { state: 'ignored', ...activation };
    if (task === null) {
      if (activation !== null || (shown !== '' && !shown.startsWith('ignored'))) {
        await this.#show(status);
      }
      return activation === null ? withoutTask(this.#state, observation) : this.#state;
    }
    if (stoppedAt !== null && this.#ctx.now - stoppedAt >= KEEP_STOPPED_MS) {
      return this.#send({ forget: true }).then(() => withoutTask(this.#state, observation));
    }
    await this.#cancelRound();
    await this.#leaveQueue();
    await this.#show(status);
    if (stoppedAt === null) this.#scheduleTurn(KEEP_STOPPED_MS);
    return { ...this.#state, stoppedAt: stoppedAt ?? this.#ctx.now };
  }

  async #cancelRound(): Promise<void> {
    const { round } = this.#state;
    if (round !== null) {
      await this.#ctx.step(
        'stop work',
        async () => (await this.#service.fleet()).cancel(round.message),
        RETRY_FOREVER,
      );
    }
    this.#update({ round: null, isInterrupted: round !== null || this.#state.isInterrupted });
  }

  /**
   * Sends a request for this ticket's task to the coding agent. Returns the message's id, and the
   * key that its result will have.
   */
  #send(
    request: Partial<CodingRequest>,
  ): Promise<{ readonly message: string; readonly key: string }> {
    const ticket = this.#id;
    const terms = {
      task: taskKey(ticket),
      ...this.#state.task!,
      branch: ticketBranch(ticket),
      ...request,
    };
    const send = async ({
      idempotencyKey: key,
    }: Step): Promise<{ message: string; key: string }> => {
      const { id } = await (
        await this.#service.fleet()
      ).send(Work, { ticket, key, request: terms }, { key, onConflict: 'first' });
      return { message: id, key };
    };
    return this.#ctx.step(request.forget === true ? 'clean up' : 'start work', send, RETRY_FOREVER);
  }

  async #show(status: Status): Promise<void> {
    this.#state = await this.#writer.showStatus(this.#state, status, this.#heading);
  }

  /** Reads the ticket and its pull request, and records what cannot be read later. */
  async #observe(): Promise<Observation> {
    const { pull, task, stoppedAt } = this.#state;
    const withStatus = async (found: Observation): Promise<Observation> => {
      const status = found.isActive
        ? await this.#service.tracker.readComment?.(this.#id, 'status')
        : null;
      return status == null
        ? found
        : { ...found, roundsWithoutCommit: parseRoundsWithoutCommit(status) };
    };
    const read = (): Promise<Observation> =>
      observe(this.#service, this.#id, pull?.number ?? null, task !== null && stoppedAt === null)
        .then(withStatus)
        .catch((error: unknown) => {
          throw isRefusal(error) ? new NonRetryableError(error.message) : error;
        });
    const observation = await this.#ctx.step('read', read, RETRY_FOREVER);
    this.#state = remember(this.#state, observation, this.#service, this.#ctx.now);
    return observation;
  }

  /** Schedules another turn for this ticket. */
  #scheduleTurn(afterMs: number): void {
    this.#ctx.emit(Remind, { ticket: this.#id, afterMs: Math.max(0, afterMs) });
  }

  #update(changes: Partial<TicketState>): void {
    this.#state = { ...this.#state, ...changes };
  }
}

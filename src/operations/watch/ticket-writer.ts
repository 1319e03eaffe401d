/** Writes a ticket's status and Skein's other comments, each as a durable step. */
import { sha256Hex } from '../../core/kernel/index.ts';
import type { AgentContext } from '../../features/fleet/engine/index.ts';
import { StatusChanged } from './messages.ts';
import { type Place, ticketBranch } from './observation.ts';
import type { Post } from './rules.ts';
import { type Service, serviceStep } from './service.ts';
import type { TicketState } from './ticket-state.ts';
import { requestComment, type Status, statusComment, statusText } from './ticket-text.ts';

const ON_TICKET: Place = { place: 'ticket' };

export class TicketWriter {
  readonly #service: Service;
  readonly #ctx: AgentContext<TicketState>;
  readonly #id: string;

  constructor(service: Service, ctx: AgentContext<TicketState>, id: string) {
    this.#service = service;
    this.#ctx = ctx;
    this.#id = id;
  }

  /**
   * Writes the status to the ticket and emits `StatusChanged`, unless the same status is already
   * shown. Returns the new state. `heading` is for the console's task board.
   */
  async showStatus(
    state: TicketState,
    status: Status,
    heading: { title: string; url: string },
  ): Promise<TicketState> {
    const text = statusText(status, state, ticketBranch(this.#id));
    // A stopped ticket's state may be removed, and the count would then look like that of a lost
    // state.
    const isStopped = status.state === 'stopped' || status.state === 'ignored';
    const comment = statusComment(text, isStopped ? { ...state, roundsWithoutCommit: 0 } : state);
    // Each round is reported. A request is posted again if it is repeated after a reply, or for
    // another held change.
    const occasion =
      status.state === 'working'
        ? state.work
        : text.next === ''
          ? 0
          : state.handled.remarks?.length;
    const change = status.state === 'held' ? [state.verdict!.heldChange] : [];
    // A wait in review may turn into a request without a change of the status comment.
    const remedy = status.state === 'in-review' && text.next !== '' ? [text.next] : [];
    const key = `${status.state}-${sha256Hex(JSON.stringify([comment, text.detail, occasion, ...change, ...remedy])).slice(0, 12)}`;
    if (key === state.shown) return state;
    // The status comment has a fixed key, so it is edited in place. If a person has to act, a
    // separate comment asks for that. A stranger's label gets no comment at all.
    const isUntouched = status.state === 'ignored' && state.task === null && status.by !== '';
    const posts: Post[] = isUntouched ? [] : [{ ...ON_TICKET, key: 'status', markdown: comment }];
    if (text.next !== '') {
      posts.push({ ...requestPlace(state, status), key, markdown: requestComment(text) });
    }
    // A provider's failure is logged with its remedy once, and not for each ticket.
    let detail =
      status.state === 'working' && state.round?.progress?.is === 'provider' ? '' : text.detail;
    for (const post of posts) {
      const error = await this.post(state, post);
      if (error !== null) {
        detail = `${text.detail}\nThe ticket could not be updated: ${error.message}`.trim();
      }
    }
    const { summary } = text;
    const run = state.verdict?.run || null;
    const pullRequest = state.pull?.url ?? null;
    this.#ctx.emit(StatusChanged, {
      ticket: this.#id,
      state: status.state,
      summary,
      detail,
      run,
      work: state.work,
      pullRequest,
    });
    const isStillAsking =
      status.state === 'working' && state.round?.askedAt === undefined && state.isAsking === true;
    return {
      ...state,
      isAsking: status.state === 'needs-input' || isStillAsking,
      shown: key,
      card: { ...heading, state: status.state, summary, at: this.#ctx.now },
    };
  }

  /**
   * Posts a comment. One for the pull request goes to the ticket if the forge does not take it.
   * Returns the refusal, if any.
   */
  async post({ pull }: TicketState, { place, thread, key, markdown }: Post): Promise<Error | null> {
    const { tracker, forge } = this.#service;
    if (place === 'pull' && pull !== null && forge?.comment !== undefined) {
      const posted = await serviceStep(this.#ctx, 'comment', () =>
        forge.comment!(pull.number, key, markdown, thread),
      );
      if (!(posted instanceof Error)) return null;
    }
    const posted = await serviceStep(this.#ctx, 'comment', () =>
      tracker.comment(this.#id, key, markdown),
    );
    return posted instanceof Error ? posted : null;
  }
}

/**
 * A question is asked where the agent was last addressed. Other requests go to the pull request,
 * unless that was the ticket.
 */
function requestPlace({ place }: TicketState, { state }: Status): Place {
  if (state === 'in-review') return { place: 'pull' };
  if (place == null || state === 'declined' || state === 'unusable') return ON_TICKET;
  return state === 'needs-input' ? place : { place: place.place };
}

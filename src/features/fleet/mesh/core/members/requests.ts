/**
 * The pending requests from one node's callers to the root of a fleet's mesh: operations (`act`)
 * and member queries (`survey`). Operations are resent whenever a root connects, and time out if
 * none does.
 */
import type { CoordinatorEffect } from './machines.ts';
import { type RootToSector, type SectorToRoot, TIMEOUT_MS } from './messages.ts';
import type { RootLink } from './sector-run.ts';
import type { ActRequest, MemberInfo, MemberResult } from './types.ts';

type Survey = Extract<SectorToRoot, { type: 'survey' }>;

interface PendingAct {
  readonly request: ActRequest;
  members: MemberResult[];
  isCancelled: boolean;
  wasSent: boolean;
  /** When the request times out. It is Infinity while a root is connected. */
  giveUpAt: number;
}

export class Requests {
  readonly #uplink: RootLink;
  readonly #emit: (effect: CoordinatorEffect) => void;
  readonly #acts = new Map<string, PendingAct>();
  readonly #surveys = new Map<
    number,
    { readonly survey: Survey; readonly members: MemberInfo[] }
  >();

  constructor(uplink: RootLink, emit: (effect: CoordinatorEffect) => void) {
    this.#uplink = uplink;
    this.#emit = emit;
  }

  act(request: ActRequest, now: number): void {
    if (this.#acts.has(request.id)) return;
    const act = {
      request,
      members: [],
      isCancelled: false,
      wasSent: false,
      giveUpAt: now + (request.timeoutMs ?? TIMEOUT_MS),
    };
    this.#acts.set(request.id, act);
    if (this.#uplink.link.isReady) this.#send(act);
  }

  cancel(id: string): void {
    const act = this.#acts.get(id);
    if (act === undefined) return;
    act.isCancelled = true;
    this.#uplink.send({ type: 'cancel', id });
  }

  survey(survey: Survey): void {
    this.#surveys.set(survey.query, { survey, members: [] });
    this.#uplink.send(survey);
  }

  resend(): void {
    for (const act of this.#acts.values()) this.#send(act);
  }

  /**
   * Called when the link to the root is lost. Starts the operations' timeouts, and returns the
   * surveys that will get no answer.
   */
  disconnect(now: number): Survey[] {
    for (const act of this.#acts.values()) {
      act.members = [];
      act.giveUpAt = now + (act.request.timeoutMs ?? TIMEOUT_MS);
    }
    const unanswered = Array.from(this.#surveys.values(), ({ survey }) => survey);
    this.#surveys.clear();
    return unanswered;
  }

  /**
   * Handles a reply of the root. Member lists arrive in parts, and are collected until the final
   * message.
   */
  receive(
    message: Extract<RootToSector, { type: 'outcomes' | 'result' | 'failed' | 'members' }>,
  ): void {
    if (message.type === 'members') {
      const { query, sectors, away } = message;
      const members = this.#surveys.get(query)?.members ?? [];
      members.push(...message.members);
      if (message.isLast && this.#surveys.delete(query)) {
        this.#emit({ type: 'members', query, members, sectors, ...(away && { away }) });
      }
      return;
    }
    const id = message.type === 'result' ? message.result.id : message.id;
    const members = this.#acts.get(id)?.members ?? [];
    if (message.type === 'outcomes') {
      members.push(...message.members);
    } else if (this.#acts.delete(id)) {
      this.#emit(
        message.type === 'failed'
          ? message
          : { ...message, result: { ...message.result, members } },
      );
    }
  }

  poll(now: number): void {
    for (const [id, { request, wasSent, giveUpAt }] of this.#acts) {
      if (now < giveUpAt) continue;
      this.#acts.delete(id);
      const state = wasSent
        ? 'may have been carried out: repeat it with that idempotency key for its result'
        : 'did not start';
      const message = `The mesh had no root for ${request.timeoutMs ?? TIMEOUT_MS} ms. Operation ${id} ${state}.`;
      this.#emit({ type: 'failed', id, failure: 'timeout', message });
    }
  }

  wakeAt(): number {
    return [...this.#acts.values()].reduce((at, act) => Math.min(at, act.giveUpAt), Infinity);
  }

  #send(act: PendingAct): void {
    act.wasSent = true;
    act.giveUpAt = Infinity;
    this.#uplink.send({ type: 'act', request: act.request });
    if (act.isCancelled) this.#uplink.send({ type: 'cancel', id: act.request.id });
  }
}

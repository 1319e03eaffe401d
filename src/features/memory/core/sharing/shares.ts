/**
 * The part of the memory actor that lets one agent share memories with another, optionally
 * redacted. The recipient gets an offer. If the recipient accepts, each memory is copied into its
 * own scope. The copy records its origin, and its authority (the cap on its confidence) is at most
 * the trust that the recipient grants. Memories in a region-restricted scope cannot be shared.
 *
 * A memory that is withdrawn or erased before acceptance is removed from the offer. Each memory is
 * therefore sent in its own message, which can be revoked while it is undelivered. An erasure also
 * reaches accepted copies: the sender repeats an erasure notice until the recipient confirms it.
 *
 * Withdrawals, erasure notices and confirmations are all sent as a `SharedEvent` without memories,
 * with the ids in `gone`.
 */
import { memory } from '../../../../core/contracts/index.ts';
import { canonicalJson, type Millis } from '../../../../core/kernel/index.ts';
import type { StoredRecord } from '../../../../core/ports/index.ts';
import { type TableOf, type TableEffects, isRecordOf } from '../../../../core/ports/tables.ts';
import type { EntryRequests } from '../entries/entry-requests.ts';
import type { Federations } from './federations.ts';
import {
  type Data,
  type MessageHandler,
  type MessageTurn,
  errorAnswer,
  on,
  type MemoryPart,
  type Turn,
} from '../actor-part.ts';
import { redact, sharedForm } from '../entries/redact.ts';
import type { ScopeRegistry } from '../scopes/scope-registry.ts';
import { unknownHostMessage } from './direct-messages.ts';

export const SHARE_TABLE: TableOf<'share', Offer> = 'share';
/**
 * The table of `SentCopy` records, which say to whom each memory was sent, by memory id and share
 * id.
 */
const SENT_COPIES_TABLE: TableOf<'given', SentCopy> = 'given';
/** The prefix of the timers that repeat an erasure notice. */
const NOTICE_TIMER = 'given ';
const OFFER_TTL_MS: Millis = 7 * 86_400_000;
// How often an unconfirmed notice is sent again, because an undelivered message expires after a day
// at most.
const NOTICE_EVERY: Millis = 12 * 3_600_000;
/** Special share ids that mark an erasure notice and its confirmation. */
const ERASED = 'erased';
const CONFIRMED = 'erasure-confirmed';
const OFFERS_MAX = 1024; // beyond this, the sender is told to retry later
const OFFER_CHARS_MAX = 196_608; // below the size limit of a record
const TOO_LARGE = `the share exceeds ${OFFER_CHARS_MAX} characters: share fewer memories, or without their documents`;

export type Offer = Data<typeof memory.SharedEvent>;

type SentCopy = Pick<Offer, 'share' | 'from' | 'with'> & {
  readonly id: string;
  readonly audience: string;
  /**
   * If true, deleting the memory does not withdraw it from the offer. It is set once a withdrawal
   * was sent, and for short-lived memories.
   */
  readonly isFinal?: boolean;
  /** When the notice of its erasure was last sent. */
  readonly noticeAt?: Millis;
};

export function offerKey({ from, share }: Pick<Offer, 'from' | 'share'>): string {
  return `${from} ${share}`;
}

export class Shares implements MemoryPart {
  readonly name = 'share';
  readonly #scopes: ScopeRegistry;
  readonly #entries: EntryRequests;
  readonly #federations: Federations;
  readonly #offers: Map<string, Offer> = new Map();
  /** The sent copies, by the id of the original. */
  readonly #sentCopies: Map<string, SentCopy[]> = new Map();

  constructor(scopes: ScopeRegistry, entries: EntryRequests, federations: Federations) {
    this.#scopes = scopes;
    this.#entries = entries;
    this.#federations = federations;
    entries.erasures.onErased = (id, turn) => this.#onErased(id, turn);
  }

  offers(): Iterable<Offer> {
    return this.#offers.values();
  }

  get handles(): readonly MessageHandler[] {
    return [
      on(memory.ShareIntent, (data, incoming) => this.#share(data, incoming)),
      on(memory.SharedEvent, (data, incoming) => this.#onOffer(data, incoming)),
      on(memory.AcceptShareIntent, (data, incoming) => this.#accept(data, incoming)),
    ];
  }

  load(record: StoredRecord, now: Millis, out: TableEffects): void {
    if (isRecordOf(SENT_COPIES_TABLE, record)) this.#rememberSentCopy(record.value, now, out);
    if (!isRecordOf(SHARE_TABLE, record)) return;
    this.#offers.set(record.key, record.value);
    out.timer(`${this.name}/${record.key}`, now + OFFER_TTL_MS);
  }

  timer(key: string, turn: Turn): void {
    const what = key.slice(this.name.length + 1);
    if (!what.startsWith(NOTICE_TIMER)) return this.#deleteOffer(what, turn.out);
    const [id = '', share] = what.slice(NOTICE_TIMER.length).split(' ');
    for (const each of this.#sentCopies.get(id) ?? []) {
      if (each.share === share) this.#sendNotice(each, turn);
    }
  }

  changed({ gone }: { readonly gone: readonly string[] }, turn: Turn | null): void {
    if (turn === null) return;
    for (const sent of gone.flatMap((id) => this.#sentCopies.get(id) ?? [])) {
      if (sent.isFinal !== true) this.#withdraw(sent, turn);
    }
  }

  /** Tells every recipient of a memory that it was erased, and returns those recipients. */
  #onErased(id: string, turn: Turn): readonly string[] {
    const all = this.#sentCopies.get(id) ?? [];
    for (const sent of all) {
      if (sent.noticeAt === undefined) this.#sendNotice(this.#withdraw(sent, turn), turn);
    }
    return all.map((each) => each.with);
  }

  #withdraw(sent: SentCopy, turn: Turn): SentCopy {
    const { id, audience, share, from, with: to } = sent;
    const data = buildNotice(share, from, to, [id]);
    turn.out.send({
      contract: memory.SharedEvent,
      data,
      audience,
      subject: share,
      revokes: `${share} ${id}`,
    });
    return this.#store({ ...sent, isFinal: true }, turn);
  }

  #sendNotice(sent: SentCopy, turn: Turn): void {
    const { id, audience, share, from, with: to, noticeAt } = sent;
    const keyAt = (time: Millis): string => `${ERASED} ${share} ${id} ${time}`;
    turn.out.send({
      contract: memory.SharedEvent,
      data: buildNotice(ERASED, from, to, [id]),
      audience,
      subject: share,
      idempotencyKey: keyAt(turn.now),
      // Revoke the previous notice if it is still undelivered, so that repeats do not pile up.
      ...(noticeAt === undefined ? {} : { revokes: keyAt(noticeAt) }),
    });
    this.#store({ ...sent, noticeAt: turn.now }, turn);
  }

  #store(sent: SentCopy, { now, out }: Turn): SentCopy {
    this.#rememberSentCopy(sent, now, out);
    out.put(SENT_COPIES_TABLE, `${sent.id} ${sent.share}`, sent);
    return sent;
  }

  #rememberSentCopy(sent: SentCopy, now: Millis, out: TableEffects): void {
    const { id, share, noticeAt } = sent;
    this.#sentCopies.set(id, [
      ...(this.#sentCopies.get(id) ?? []).filter((each) => each.share !== share),
      sent,
    ]);
    if (noticeAt !== undefined) {
      out.timer(
        `${this.name}/${NOTICE_TIMER}${id} ${share}`,
        Math.max(now, noticeAt + NOTICE_EVERY),
      );
    }
  }

  #deleteSentCopy({ id, share }: SentCopy, out: TableEffects): void {
    const left = (this.#sentCopies.get(id) ?? []).filter((each) => each.share !== share);
    if (left.length === 0) this.#sentCopies.delete(id);
    else this.#sentCopies.set(id, left);
    out.put(SENT_COPIES_TABLE, `${id} ${share}`, null);
    out.timer(`${this.name}/${NOTICE_TIMER}${id} ${share}`, null);
  }

  #share(
    { ids, with: to, permission, transform = {} }: Data<typeof memory.ShareIntent>,
    incoming: MessageTurn,
  ): memory.MemoryAnswer {
    const { speaker: requester, ctx, out } = incoming;
    const entries: memory.SharedEngram[] = [];
    for (const each of ids) {
      const entry = this.#entries.readToActOn(each, requester);
      if (entry === null) {
        const message = `there is no memory ${each} that ${requester.name} may read`;
        return { ...errorAnswer('not-found', message), missingId: each };
      }
      const denied = this.#entries.rights.refusal(incoming, entry.scope);
      if (denied !== null) return denied;
      const { region } = this.#scopes.settings(entry.scope);
      if (region !== null) {
        out.audit({
          kind: 'decision',
          body: { memory: 'region-refused', id: each, region, with: to, by: requester.name },
        });
        return errorAnswer(
          'region',
          `${each} is restricted to region ${region}: share it through a scope in that region`,
        );
      }
      entries.push(redact(sharedForm(entry), transform));
    }
    if (canonicalJson(entries).length > OFFER_CHARS_MAX) {
      return errorAnswer('over-quota', TOO_LARGE);
    }
    const audience = this.#federations.locateAgent(to);
    if (audience === null) return errorAnswer('not-found', unknownHostMessage(to));
    const { drop = [], redact: words = [], personal = false } = transform;
    const share = ctx.nextId();
    const data = { share, from: requester.name, with: to, permission, engrams: entries };
    const [problem] = memory.SharedEvent.explain(data);
    if (problem !== undefined) {
      return errorAnswer('invalid', `cannot share: ${problem}`.slice(0, 500));
    }
    for (const entry of entries) {
      const { id, type } = entry;
      const one = { ...data, engrams: [entry] };
      out.send({
        contract: memory.SharedEvent,
        data: one,
        audience,
        subject: share,
        idempotencyKey: `${share} ${id}`,
      });
      // The expiry of an instant (short-lived) memory should not withdraw the offer.
      this.#store(
        { id, share, from: requester.name, with: to, audience, isFinal: type === 'instant' },
        incoming,
      );
    }
    out.audit({
      kind: 'decision',
      // The ledger is permanent, so it records only how many words were redacted, never which.
      body: {
        memory: 'shared',
        ids: [...ids],
        with: to,
        by: requester.name,
        redacted: { drop, personal, words: words.length },
      },
    });
    return { ok: true, id: share };
  }

  /**
   * Handles a `SharedEvent`: applies a withdrawal, notice or confirmation, or else adds its
   * memories to the pending offer.
   */
  #onOffer(offer: Offer, incoming: MessageTurn): memory.MemoryAnswer {
    const { envelope, now, out } = incoming;
    const { source } = envelope;
    if (!this.#federations.mayActFor(source, offer.from)) {
      return errorAnswer('denied', `${source} may not act for ${offer.from}`);
    }
    const key = offerKey(offer);
    const { gone } = offer;
    if (gone !== undefined) {
      if (offer.share === ERASED) this.#eraseCopies(offer, gone, incoming);
      else if (offer.share === CONFIRMED) this.#onConfirmed(offer.from, gone, out);
      else this.#removeFromOffer(key, gone, out);
      return { ok: true };
    }
    const known = this.#offers.get(key);
    const ids = new Set(offer.engrams.map(({ id }) => id));
    const all = {
      ...offer,
      engrams: [...(known?.engrams ?? []).filter(({ id }) => !ids.has(id)), ...offer.engrams],
    };
    if (canonicalJson(all.engrams).length > OFFER_CHARS_MAX) {
      return errorAnswer('over-quota', TOO_LARGE);
    }
    if (known === undefined && this.#offers.size >= OFFERS_MAX) {
      return errorAnswer('over-quota', `${OFFERS_MAX} offers are already pending: retry later`);
    }
    this.#offers.set(key, all);
    out.put(SHARE_TABLE, key, all);
    out.timer(`${this.name}/${key}`, now + OFFER_TTL_MS);
    return { ok: true };
  }

  #eraseCopies({ from, with: to }: Offer, ids: readonly string[], incoming: MessageTurn): void {
    const { envelope, out } = incoming;
    for (const [key, offer] of this.#offers) {
      if (offer.from === from && offer.engrams.some(({ id }) => ids.includes(id))) {
        this.#removeFromOffer(key, ids, out);
      }
    }
    for (const id of ids) this.#entries.erasures.eraseAccepted(from, id, incoming);
    // Ask for deleted data to be scrubbed from the database files, because the write-ahead log may
    // still contain an expired offer.
    out.put(memory.ERASED_TABLE, SHARE_TABLE, 'offers');
    out.send({
      contract: memory.SharedEvent,
      data: buildNotice(CONFIRMED, to, from, ids),
      audience: envelope.source,
      subject: from,
    });
  }

  #onConfirmed(by: string, ids: readonly string[], out: TableEffects): void {
    for (const sent of ids.flatMap((id) => this.#sentCopies.get(id) ?? [])) {
      if (sent.with === by && sent.noticeAt !== undefined) this.#deleteSentCopy(sent, out);
    }
  }

  #removeFromOffer(key: string, gone: readonly string[], out: TableEffects): void {
    const offer = this.#offers.get(key);
    if (offer === undefined) return;
    const entries = offer.engrams.filter(({ id }) => !gone.includes(id));
    if (entries.length === 0) {
      this.#deleteOffer(key, out);
    } else {
      this.#offers.set(key, { ...offer, engrams: entries });
      out.put(SHARE_TABLE, key, { ...offer, engrams: entries });
    }
    out.put(memory.ERASED_TABLE, SHARE_TABLE, 'offers'); // request a scrub of the store's files
  }

  #accept(
    { share, from, trust, scope = 'agent' }: Data<typeof memory.AcceptShareIntent>,
    incoming: MessageTurn,
  ): memory.MemoryAnswer {
    const key = offerKey({ from, share });
    const offer = this.#offers.get(key);
    if (offer?.with !== incoming.speaker.name) {
      return errorAnswer(
        'not-found',
        `${from} has not offered share ${share} to ${incoming.speaker.name}`,
      );
    }
    let last: memory.MemoryAnswer = errorAnswer('not-found', 'the share is empty');
    for (const {
      id,
      scope: _,
      author: __,
      type,
      authority,
      events = [],
      ...content
    } of offer.engrams) {
      last = this.#entries.learn(incoming, scope, {
        ...content,
        type: type === 'instant' ? 'semantic' : type,
        events: events.map((each) => ({ ...each, author: from })),
        status: 'reported',
        authority: Math.min(authority, trust),
        origin: `${from}#${id}`,
        permission: offer.permission,
      });
      if (!last.ok) return last;
    }
    this.#deleteOffer(key, incoming.out);
    return last;
  }

  #deleteOffer(key: string, out: TableEffects): void {
    this.#offers.delete(key);
    out.put(SHARE_TABLE, key, null);
    out.timer(`${this.name}/${key}`, null);
  }
}

function buildNotice(share: string, from: string, to: string, gone: readonly string[]): Offer {
  return { share, from, with: to, permission: 'read', engrams: [], gone: [...gone] };
}

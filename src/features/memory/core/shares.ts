/**
 * The part of the memory actor that lets one agent share memories with another, optionally redacted. The recipient gets an offer.
 * If it accepts, each memory becomes one of its own, which records the origin and has at most the authority that the recipient
 * grants. Memories in a region-restricted scope cannot be shared.
 *
 * A memory that is withdrawn or erased before acceptance is removed from the offer. Each memory is therefore sent in its own
 * message, which can be revoked while it is undelivered. An erasure also reaches accepted copies: its notice is repeated until
 * the recipient confirms it.
 */
import { memory } from '../../../core/contracts/index.ts';
import { canonicalJson, type Millis } from '../../../core/kernel/index.ts';
import type { Effects, StoredRecord } from '../../../core/ports/index.ts';
import type { Engrams } from './engrams.ts';
import type { Federations } from './federations.ts';
import { type Data, type Handling, type Heard, no, on, type Part, type Turn } from './part.ts';
import { redact, sharedForm } from './redact.ts';
import type { Scopes } from './scopes.ts';
import { unreachable } from './speech.ts';

export const SHARE_TABLE = 'share';
/** By memory and share, where a copy was sent. */
const GIVEN_TABLE = 'given';
/** The prefix of the timers that repeat an erasure notice. */
const GIVEN = 'given ';
const OFFER_KEPT: Millis = 7 * 86_400_000;
const NOTICE_EVERY: Millis = 12 * 3_600_000; // a message expires after a day at most
/** Erasure notices and confirmations are sent as shares with these ids, which hosts of earlier releases ignore. */
const [ERASED, CONFIRMED] = ['erased', 'erasure-confirmed'];
const OFFERS_MAX = 1024; // beyond this, the sender is told to retry later
const OFFER_CHARS_MAX = 196_608; // below the size limit of a record
const TOO_LARGE = `the share exceeds ${OFFER_CHARS_MAX} characters: share fewer memories, or without their documents`;

export type Offer = Data<typeof memory.SharedEvent>;

type Given = Pick<Offer, 'share' | 'from' | 'with'> & {
  readonly id: string;
  readonly audience: string;
  /** If true, deleting the memory sends no withdrawal of the offer. */
  readonly isFinal?: boolean;
  /** When the notice of its erasure was last sent. */
  readonly noticeAt?: Millis;
};

export function offerKey({ from, share }: Pick<Offer, 'from' | 'share'>): string {
  return `${from} ${share}`;
}

export class Shares implements Part {
  readonly name = 'share';
  readonly #scopes: Scopes;
  readonly #engrams: Engrams;
  readonly #federations: Federations;
  readonly #offers: Map<string, Offer> = new Map();
  /** The sent copies, by the id of the original. */
  readonly #given: Map<string, Given[]> = new Map();

  constructor(scopes: Scopes, engrams: Engrams, federations: Federations) {
    this.#scopes = scopes;
    this.#engrams = engrams;
    this.#federations = federations;
    engrams.erasures.onErased = (id, turn) => this.#erased(id, turn);
  }

  offers(): Iterable<Offer> {
    return this.#offers.values();
  }

  get handles(): readonly Handling[] {
    return [
      on(memory.ShareIntent, (data, heard) => this.#share(data, heard)),
      on(memory.SharedEvent, (data, heard) => this.#offered(data, heard)),
      on(memory.AcceptShareIntent, (data, heard) => this.#accept(data, heard)),
    ];
  }

  load({ table, key, value }: StoredRecord, now: Millis, out: Effects): void {
    if (table === GIVEN_TABLE) this.#note(value as unknown as Given, now, out);
    if (table !== SHARE_TABLE) return;
    this.#offers.set(key, value as unknown as Offer);
    out.timer(`${this.name}/${key}`, now + OFFER_KEPT);
  }

  timer(key: string, turn: Turn): void {
    const what = key.slice(this.name.length + 1);
    if (!what.startsWith(GIVEN)) return this.#drop(what, turn.out);
    const [id = '', share] = what.slice(GIVEN.length).split(' ');
    for (const each of this.#given.get(id) ?? []) if (each.share === share) this.#sendNotice(each, turn);
  }

  changed({ gone }: { readonly gone: readonly string[] }, turn: Turn | null): void {
    if (turn === null) return;
    for (const given of gone.flatMap((id) => this.#given.get(id) ?? [])) if (given.isFinal !== true) this.#withdraw(given, turn);
  }

  #erased(id: string, turn: Turn): readonly string[] {
    const all = this.#given.get(id) ?? [];
    for (const given of all) if (given.noticeAt === undefined) this.#sendNotice(this.#withdraw(given, turn), turn);
    return all.map((each) => each.with);
  }

  #withdraw(given: Given, turn: Turn): Given {
    const { id, audience, share, from, with: to } = given;
    const data = notice(share, from, to, [id]);
    turn.out.send({ contract: memory.SharedEvent, data, audience, subject: share, revokes: `${share} ${id}` });
    return this.#store({ ...given, isFinal: true }, turn);
  }

  #sendNotice(given: Given, turn: Turn): void {
    const { id, audience, share, from, with: to, noticeAt } = given;
    const keyAt = (time: Millis): string => `${ERASED} ${share} ${id} ${time}`;
    turn.out.send({
      contract: memory.SharedEvent,
      data: notice(ERASED, from, to, [id]),
      audience,
      subject: share,
      idempotencyKey: keyAt(turn.now),
      ...(noticeAt === undefined ? {} : { revokes: keyAt(noticeAt) }),
    });
    this.#store({ ...given, noticeAt: turn.now }, turn);
  }

  #store(given: Given, { now, out }: Turn): Given {
    this.#note(given, now, out);
    out.put(GIVEN_TABLE, `${given.id} ${given.share}`, given);
    return given;
  }

  #note(given: Given, now: Millis, out: Effects): void {
    const { id, share, noticeAt } = given;
    this.#given.set(id, [...(this.#given.get(id) ?? []).filter((each) => each.share !== share), given]);
    if (noticeAt !== undefined) out.timer(`${this.name}/${GIVEN}${id} ${share}`, Math.max(now, noticeAt + NOTICE_EVERY));
  }

  #forget({ id, share }: Given, out: Effects): void {
    const left = (this.#given.get(id) ?? []).filter((each) => each.share !== share);
    if (left.length === 0) this.#given.delete(id);
    else this.#given.set(id, left);
    out.put(GIVEN_TABLE, `${id} ${share}`, null);
    out.timer(`${this.name}/${GIVEN}${id} ${share}`, null);
  }

  #share({ ids, with: to, permission, transform = {} }: Data<typeof memory.ShareIntent>, heard: Heard): memory.MemoryAnswer {
    const { speaker, ctx, out } = heard;
    const engrams: memory.SharedEngram[] = [];
    for (const each of ids) {
      const engram = this.#engrams.readable(each, speaker);
      if (engram === null) return no('not-found', `there is no memory ${each} that ${speaker.name} may read`);
      const denied = this.#engrams.rights.refusal(heard, engram.scope);
      if (denied !== null) return denied;
      const { region } = this.#scopes.settings(engram.scope);
      if (region !== null) {
        out.audit({ kind: 'decision', body: { memory: 'region-refused', id: each, region, with: to, by: speaker.name } });
        return no('region', `${each} is restricted to region ${region}: share it through a scope in that region`);
      }
      engrams.push(redact(sharedForm(engram), transform));
    }
    if (canonicalJson(engrams).length > OFFER_CHARS_MAX) return no('over-quota', TOO_LARGE);
    const audience = this.#federations.hostOf(to);
    if (audience === null) return no('not-found', unreachable(to));
    const { drop = [], redact: words = [], personal = false } = transform;
    const share = ctx.nextId();
    const data = { share, from: speaker.name, with: to, permission, engrams };
    const [problem] = memory.SharedEvent.explain(data);
    if (problem !== undefined) return no('invalid', `cannot share: ${problem}`.slice(0, 500));
    for (const engram of engrams) {
      const { id, type } = engram;
      const one = { ...data, engrams: [engram] };
      out.send({ contract: memory.SharedEvent, data: one, audience, subject: share, idempotencyKey: `${share} ${id}` });
      // The expiry of an instant (short-lived) memory should not withdraw the offer.
      this.#store({ id, share, from: speaker.name, with: to, audience, isFinal: type === 'instant' }, heard);
    }
    out.audit({
      kind: 'decision',
      // The ledger is permanent, so it records only how many words were redacted, never which.
      body: { memory: 'shared', ids: [...ids], with: to, by: speaker.name, redacted: { drop, personal, words: words.length } },
    });
    return { ok: true, id: share };
  }

  #offered(offer: Offer, heard: Heard): memory.MemoryAnswer {
    const { envelope, now, out } = heard;
    const { source } = envelope;
    if (!this.#federations.speaksFor(source, offer.from)) return no('denied', `${source} may not act for ${offer.from}`);
    const key = offerKey(offer);
    const { gone } = offer;
    if (gone !== undefined) {
      if (offer.share === ERASED) this.#eraseCopies(offer, gone, heard);
      else if (offer.share === CONFIRMED) this.#confirmed(offer.from, gone, out);
      else this.#takeBack(key, gone, out);
      return { ok: true };
    }
    const known = this.#offers.get(key);
    const ids = new Set(offer.engrams.map(({ id }) => id));
    const all = { ...offer, engrams: [...(known?.engrams ?? []).filter(({ id }) => !ids.has(id)), ...offer.engrams] };
    if (canonicalJson(all.engrams).length > OFFER_CHARS_MAX) return no('over-quota', TOO_LARGE);
    if (known === undefined && this.#offers.size >= OFFERS_MAX)
      return no('over-quota', `${OFFERS_MAX} offers are already pending: retry later`);
    this.#offers.set(key, all);
    out.put(SHARE_TABLE, key, all);
    out.timer(`${this.name}/${key}`, now + OFFER_KEPT);
    return { ok: true };
  }

  #eraseCopies({ from, with: to }: Offer, ids: readonly string[], heard: Heard): void {
    const { envelope, out } = heard;
    for (const [key, offer] of this.#offers) {
      if (offer.from === from && offer.engrams.some(({ id }) => ids.includes(id))) this.#takeBack(key, ids, out);
    }
    for (const id of ids) this.#engrams.erasures.eraseAccepted(from, id, heard);
    // Request a scrub, because the write-ahead log may still contain an expired offer.
    out.put(memory.ERASED_TABLE, SHARE_TABLE, 'offers');
    out.send({ contract: memory.SharedEvent, data: notice(CONFIRMED, to, from, ids), audience: envelope.source, subject: from });
  }

  #confirmed(by: string, ids: readonly string[], out: Effects): void {
    for (const given of ids.flatMap((id) => this.#given.get(id) ?? [])) {
      if (given.with === by && given.noticeAt !== undefined) this.#forget(given, out);
    }
  }

  #takeBack(key: string, gone: readonly string[], out: Effects): void {
    const offer = this.#offers.get(key);
    if (offer === undefined) return;
    const engrams = offer.engrams.filter(({ id }) => !gone.includes(id));
    if (engrams.length === 0) this.#drop(key, out);
    else {
      this.#offers.set(key, { ...offer, engrams });
      out.put(SHARE_TABLE, key, { ...offer, engrams });
    }
    out.put(memory.ERASED_TABLE, SHARE_TABLE, 'offers'); // request a scrub of the store's files
  }

  #accept({ share, from, trust, scope = 'agent' }: Data<typeof memory.AcceptShareIntent>, heard: Heard): memory.MemoryAnswer {
    const key = offerKey({ from, share });
    const offer = this.#offers.get(key);
    if (offer?.with !== heard.speaker.name)
      return no('not-found', `${from} has not offered share ${share} to ${heard.speaker.name}`);
    let last: memory.MemoryAnswer = no('not-found', 'the share is empty');
    for (const { id, scope: _, author: __, type, authority, events = [], ...said } of offer.engrams) {
      last = this.#engrams.learn(heard, scope, {
        ...said,
        type: type === 'instant' ? 'semantic' : type,
        events: events.map((each) => ({ ...each, author: from })),
        status: 'reported',
        authority: Math.min(authority, trust),
        origin: `${from}#${id}`,
        permission: offer.permission,
      });
      if (!last.ok) return last;
    }
    this.#drop(key, heard.out);
    return last;
  }

  #drop(key: string, out: Effects): void {
    this.#offers.delete(key);
    out.put(SHARE_TABLE, key, null);
    out.timer(`${this.name}/${key}`, null);
  }
}

function notice(share: string, from: string, to: string, gone: readonly string[]): Offer {
  return { share, from, with: to, permission: 'read', engrams: [], gone: [...gone] };
}

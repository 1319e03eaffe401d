/**
 * One agent gives memories to another one: as they are, or with parts left out. What arrives is an offer; accepted, it is a memory of
 * the receiver's own that says whose word it is, with no more authority than he gives that word. Nothing is shared from a scope that
 * stays in a region. What is taken back or erased before the other one accepted it is offered no more; so each memory goes in a
 * message of its own, which this host forgets as long as nobody took it.
 */
import { memory } from '../../../contracts/index.ts';
import { canonicalJson, type Millis } from '../../../kernel/index.ts';
import type { Effects, StoredRecord } from '../../../ports/index.ts';
import type { Engrams } from './engrams.ts';
import type { Federations } from './federations.ts';
import { type Data, type Handling, type Heard, no, on, type Part, type Turn } from './part.ts';
import { redact } from './redact.ts';
import type { Scopes } from './scopes.ts';
import { unreachable } from './speech.ts';

export const SHARE_TABLE = 'share';
/** By memory and share: where a copy was sent. */
const GIVEN_TABLE = 'given';
const GIVEN = 'given ';
const OFFER_KEPT: Millis = 7 * 86_400_000;
const GIVEN_KEPT: Millis = OFFER_KEPT + 86_400_000; // an offer is on its way for a day at most
const OFFERS_MAX = 1024; // beyond it the sender is told to come again
const OFFER_CHARS_MAX = 196_608; // below what a record holds
const TOO_LARGE = `the share exceeds ${OFFER_CHARS_MAX} characters: share fewer memories, or without their documents`;

export type Offer = Data<typeof memory.SharedEvent>;

interface Given extends Pick<Offer, 'share' | 'from' | 'with'> {
  readonly id: string;
  readonly audience: string;
}

export function offerKey({ from, share }: Pick<Offer, 'from' | 'share'>): string {
  return `${from} ${share}`;
}

export class Shares implements Part {
  readonly name = 'share';
  readonly #scopes: Scopes;
  readonly #engrams: Engrams;
  readonly #federations: Federations;
  readonly #offers: Map<string, Offer> = new Map();
  /** By the memory that was copied. */
  readonly #given: Map<string, Given[]> = new Map();

  constructor(scopes: Scopes, engrams: Engrams, federations: Federations) {
    this.#scopes = scopes;
    this.#engrams = engrams;
    this.#federations = federations;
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
    if (table === GIVEN_TABLE) this.#give(value as unknown as Given, now, out);
    if (table !== SHARE_TABLE) return;
    this.#offers.set(key, value as unknown as Offer);
    out.timer(`${this.name}/${key}`, now + OFFER_KEPT);
  }

  timer(key: string, { out }: { readonly out: Effects }): void {
    const what = key.slice(this.name.length + 1);
    if (!what.startsWith(GIVEN)) return this.#drop(what, out);
    const [id = '', share] = what.slice(GIVEN.length).split(' ');
    for (const each of this.#given.get(id) ?? []) if (each.share === share) this.#forget(each, out);
  }

  changed({ gone }: { readonly gone: readonly string[] }, turn: Turn | null): void {
    if (turn === null) return;
    for (const given of gone.flatMap((id) => this.#given.get(id) ?? [])) {
      const { id, audience, share, from, with: to } = given;
      const data: Offer = { share, from, with: to, permission: 'read', engrams: [], gone: [id] };
      turn.out.send({ contract: memory.SharedEvent, data, audience, subject: share, revokes: `${share} ${id}` });
      this.#forget(given, turn.out);
    }
  }

  #give(given: Given, now: Millis, out: Effects): void {
    const { id, share } = given;
    this.#given.set(id, [...(this.#given.get(id) ?? []), given]);
    out.timer(`${this.name}/${GIVEN}${id} ${share}`, now + GIVEN_KEPT);
  }

  #forget({ id, share }: Given, out: Effects): void {
    const left = (this.#given.get(id) ?? []).filter((each) => each.share !== share);
    if (left.length === 0) this.#given.delete(id);
    else this.#given.set(id, left);
    out.put(GIVEN_TABLE, `${id} ${share}`, null);
    out.timer(`${this.name}/${GIVEN}${id} ${share}`, null);
  }

  #share({ ids, with: to, permission, transform = {} }: Data<typeof memory.ShareIntent>, heard: Heard): memory.MemoryAnswer {
    const { speaker, ctx, out, now } = heard;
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
      engrams.push(redact(offered(engram), transform));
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
      if (type === 'instant') continue; // its end is no reason to take it back
      const given = { id, share, from: speaker.name, with: to, audience };
      this.#give(given, now, out);
      out.put(GIVEN_TABLE, `${id} ${share}`, given);
    }
    out.audit({
      kind: 'decision',
      // The ledger keeps for good what is written there: how many words were left out, never which.
      body: { memory: 'shared', ids: [...ids], with: to, by: speaker.name, redacted: { drop, personal, words: words.length } },
    });
    return { ok: true, id: share };
  }

  #offered(offer: Offer, { envelope, now, out }: Heard): memory.MemoryAnswer {
    const { source } = envelope;
    if (!this.#federations.speaksFor(source, offer.from)) return no('denied', `${source} may not act for ${offer.from}`);
    const key = offerKey(offer);
    const { gone } = offer;
    if (gone !== undefined) {
      this.#takeBack(key, gone, out);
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

  #takeBack(key: string, gone: readonly string[], out: Effects): void {
    const offer = this.#offers.get(key);
    if (offer === undefined) return;
    const engrams = offer.engrams.filter(({ id }) => !gone.includes(id));
    if (engrams.length === 0) this.#drop(key, out);
    else {
      this.#offers.set(key, { ...offer, engrams });
      out.put(SHARE_TABLE, key, { ...offer, engrams });
    }
    out.put(memory.ERASED_TABLE, SHARE_TABLE, 'offers'); // so that the file is cleaned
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

/** What of a memory others may know. */
function offered(engram: memory.EngramRecord): memory.SharedEngram {
  const { id, scope, type, text, subject, relation, object, author, status, confidence, authority, document } = engram;
  const { validFrom, validTo, tags, links, events } = engram;
  const said = { type, text, subject, relation, object, author, status, confidence, authority, validFrom, validTo };
  const more = { tags: [...tags], links: [...links], events: [...events], ...(document === null ? {} : { document }) };
  return { id, scope: scope.startsWith('instance/') ? 'instance' : scope, ...said, ...more };
}

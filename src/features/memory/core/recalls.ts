/**
 * The part of the memory actor that handles recall and context requests. The search runs as an activity on an index outside the
 * actor. This part chooses the scopes that the sender may read beforehand, and checks access to each result afterwards. Pending
 * requests are not durable, because their callers do not survive a crash either.
 */
import { memory } from '../../../core/contracts/index.ts';
import type { Millis } from '../../../core/kernel/index.ts';
import type { Outcome } from '../../../core/ports/index.ts';
import { mayRead, type Speaker, wholeName } from './access.ts';
import { buildContext } from './context.ts';
import type { Engrams } from './engrams.ts';
import { type Handling, type Heard, no, on, type Part, type Turn } from './part.ts';
import type { Replicas } from './replicas.ts';
import type { Scopes } from './scopes.ts';
import type { TrustBook } from './trust-book.ts';

const ASKED_MAX = 1024; // concurrent searches; the index answers in milliseconds
const PATIENCE: Millis = 30_000;
/** How many search results are considered when building a context. */
const CONTEXT_FOUND = 100;
const GAPS_MAX = 16; // the contract's limit on `gaps`, the reasons why a result may be incomplete
const GAP_CHARS_MAX = 512;
const CAUSE_CHARS_MAX = 400;

interface Asked {
  readonly heard: Pick<Heard, 'speaker' | 'envelope'>;
  readonly request: memory.RecallRequest;
  /** The token budget of a context request, or null for a plain recall. */
  readonly tokens: number | null;
  /** The full names of the scopes to search. */
  readonly scopes: readonly string[];
  /** The scopes that were considered, including those that a policy forbids. */
  readonly known: readonly string[];
  /** Why other scopes are not searched. */
  readonly gaps: readonly string[];
}

export class Recalls implements Part {
  readonly name = 'recall';
  readonly #scopes: Scopes;
  readonly #engrams: Engrams;
  readonly #trust: TrustBook;
  readonly #replicas: Replicas;
  readonly #isAgreedOnly: boolean;
  readonly #asked: Map<string, Asked> = new Map();

  constructor(scopes: Scopes, engrams: Engrams, trust: TrustBook, replicas: Replicas, isAgreedOnly = false) {
    this.#isAgreedOnly = isAgreedOnly;
    this.#replicas = replicas;
    this.#scopes = scopes;
    this.#engrams = engrams;
    this.#trust = trust;
  }

  get handles(): readonly Handling[] {
    return [
      on(memory.RecallIntent, (request, heard) => this.#ask(request, null, heard)),
      on(memory.ContextIntent, ({ tokens, ...request }, heard) =>
        this.#ask({ ...request, limit: CONTEXT_FOUND, hops: 1 }, tokens, heard),
      ),
    ];
  }

  /** Resumes the requests that waited for a write (`request.after`) that is now visible. */
  proceed(turn: Turn): void {
    for (const [key, asked] of this.#asked) {
      if (asked.request.after === undefined || !this.#covers(asked.request.after)) continue;
      turn.out.timer(key, null);
      const { after: _, ...request } = asked.request;
      // The awaited memory can be in a federation that this host did not know when the request arrived.
      const { speaker } = asked.heard;
      const joined = request.scopes === undefined ? this.#readable(speaker).filter((each) => !asked.known.includes(each)) : [];
      const allowed = joined.filter((each) => this.#engrams.rights.refusal({ ...asked.heard, ...turn }, each) === null);
      const next = { ...asked, request, scopes: [...asked.scopes, ...allowed] };
      this.#asked.set(key, next);
      this.#gather(key, next, turn);
    }
  }

  timer(key: string, { out }: Turn): void {
    const asked = this.#asked.get(key);
    if (asked === undefined) return;
    this.#asked.delete(key);
    const gap = `memory ${asked.request.after} did not reach this host within ${PATIENCE / 1000} s`;
    this.#reply(asked, { found: [], gaps: [gap] }, out);
  }

  outcome(key: string, outcome: Outcome, { out }: Turn): void {
    const asked = this.#asked.get(key);
    if (asked === undefined) return;
    this.#asked.delete(key);
    if (outcome.status !== 'done' || !memory.RecalledEvent.check(outcome.value)) {
      const cause = causeOf(outcome)
        .slice(0, CAUSE_CHARS_MAX)
        .replace(/[\ud800-\udbff]$/, '');
      this.#reply(asked, { found: [], gaps: [`the memory search failed (${cause}): retry`] }, out);
      return;
    }
    const { speaker } = asked.heard;
    const found = outcome.value.found.filter(({ id }) => this.#engrams.isReadable(id, speaker));
    this.#reply(asked, { ...outcome.value, found }, out);
  }

  #ask(request: memory.RecallRequest, tokens: number | null, heard: Heard): memory.MemoryAnswer {
    const { ctx, out, now, speaker } = heard;
    if (this.#asked.size >= ASKED_MAX) return no('unavailable', `${ASKED_MAX} searches are already in progress: retry shortly`);
    const scopes: string[] = [];
    const gaps: string[] = [];
    const known = request.scopes?.map((each) => wholeName(each, speaker)) ?? this.#readable(speaker);
    for (const scope of known) {
      if (!mayRead(speaker, scope, this.#scopes.settings(scope))) return no('denied', `${speaker.name} may not read ${scope}`);
      const denied = this.#engrams.rights.refusal(heard, scope);
      if (denied === null) scopes.push(scope);
      else if (request.scopes !== undefined) return denied;
      else gaps.push(denied.message.slice(0, GAP_CHARS_MAX));
    }
    const asked = { heard, request, tokens, scopes, known, gaps: gaps.slice(0, GAPS_MAX) };
    const key = `${this.name}/${ctx.nextId()}`;
    this.#asked.set(key, asked);
    const { after } = request;
    if (after === undefined || this.#covers(after)) this.#gather(key, asked, { ctx, out, now });
    else out.timer(key, now + PATIENCE);
    return { ok: true };
  }

  #covers(token: string): boolean {
    return this.#scopes.of(token)?.covers(token) === true;
  }

  /** Starts the search. If the request has a consistency level, first syncs with enough replicas of each scope. */
  #gather(key: string, asked: Asked, turn: Turn): void {
    const { request, heard } = asked;
    const shared = request.level === undefined ? [] : this.#scopesOf(asked).filter((each) => this.#replicas.shared(each));
    if (shared.length === 0) return this.#search(key, asked, turn);
    let left = shared.length;
    const gaps: string[] = [];
    for (const scope of shared) {
      this.#replicas.barrier(scope, request.level!, PATIENCE, turn, (reached, held, of, then) => {
        if (!reached) gaps.push(`only ${held} of ${of} replicas of ${scope} responded`);
        left -= 1;
        if (left > 0 || !this.#asked.has(key)) return;
        if (gaps.length === 0) return this.#search(key, asked, then);
        this.#asked.delete(key);
        this.#reply({ ...asked, heard }, { found: [], gaps: gaps.slice(0, 16) }, then.out);
      });
    }
  }

  #scopesOf({ scopes }: Asked): readonly string[] {
    return scopes.flatMap((each) => this.#scopes.withParts(each));
  }

  #search(key: string, asked: Asked, { out, now }: Turn): void {
    const { request, heard } = asked;
    const { speaker } = heard;
    const scopes = this.#scopesOf(asked);
    const trust = this.#trust.table(speaker.name, now);
    const payload: memory.RecallSearch = { request, scopes, trust, now, ...(this.#isAgreedOnly ? { isAgreedOnly: true } : {}) };
    out.perform(key, {
      name: memory.RECALL_ACTIVITY,
      kind: 'idempotent',
      payload,
      fence: 1,
      attempt: 1,
      deadline: now + PATIENCE,
    });
  }

  #readable(speaker: Speaker): readonly string[] {
    // Leave out control scopes: federation membership is not an agent's memory, and does not belong in a prompt.
    const shared = [...this.#scopes.shared()].filter(
      (name) => !name.startsWith('control/') && mayRead(speaker, name, this.#scopes.settings(name)),
    );
    return [wholeName('instance', speaker), wholeName('agent', speaker), 'universal', ...shared];
  }

  #reply({ heard, tokens, gaps }: Asked, { found, gaps: more }: memory.Recalled, out: Turn['out']): void {
    const recalled = { found, gaps: [...gaps, ...more].slice(0, GAPS_MAX) };
    const { envelope, speaker } = heard;
    const to = { audience: envelope.source, subject: envelope.subject, correlation: envelope.id };
    if (tokens === null) {
      out.send({ contract: memory.RecalledEvent, data: recalled, ...to });
      return;
    }
    const attended = this.#engrams.attended(wholeName('instance', speaker));
    out.send({ contract: memory.ContextEvent, data: buildContext(tokens, attended, recalled.found, recalled.gaps), ...to });
  }
}

function causeOf(outcome: Outcome): string {
  if (outcome.status === 'done') return 'the index returned an invalid result';
  if (outcome.status === 'refused') return outcome.refusal.detail;
  return outcome.status === 'failed' ? outcome.detail : outcome.status;
}

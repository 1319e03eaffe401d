/**
 * The part of the memory actor that handles an agent's requests on individual memories: learn, record an episode, attend (add a
 * short-lived `instant` memory), revise, archive, retract, erase, promote to a wider scope, refine a skill, and verify another
 * agent's claim.
 *
 * It checks access, and takes the author from the request's sender. A memory's authority (the cap on its confidence, in
 * thousandths) never exceeds that of its sources.
 */
import { memory } from '../../../core/contracts/index.ts';
import { fromBase64, type Millis } from '../../../core/kernel/index.ts';
import type { Effects, StoredRecord } from '../../../core/ports/index.ts';
import { authorityOf } from '../trust/index.ts';
import { isLocal, isUserScope, mayRead, mayWrite, owns, type Speaker, wholeName, wholeOf } from './access.ts';
import type { MemoryConfig } from './config.ts';
import { REPLACES } from './consensus/group.ts';
import { type EngramDraft, wordsOf, YJS } from './engram.ts';
import type { EngramScope, Refreshed } from './engram-scope.ts';
import { tombstoneOf } from './erased-records.ts';
import { Erasures } from './erasures.ts';
import { type Data, type Handling, type Heard, no, on, type Part, type Turn } from './part.ts';
import { partOf } from './placement.ts';
import { redact, sharedForm } from './redact.ts';
import type { Rights } from './rights.ts';
import type { Scopes } from './scopes.ts';
import type { Written } from './writer.ts';

/** The default lifetime of an instant memory. */
const KEEP: Millis = 600_000;
const INSTANT_MAX = 64; // instant memories per agent instance; the oldest expires when there are more

/** Changing one of these fields would invalidate the signatures of a consensus group. */
const AGREED_FIELDS = ['text', 'subject', 'relation', 'object', 'validFrom', 'validTo', 'events', 'document'] as const;

/** The content of a write request. Its `instance` has already been used to identify the sender, and `document` is in base64. */
type Said = Omit<EngramDraft, 'author' | 'document'> & { readonly instance?: string; readonly document?: string };

export class Engrams implements Part {
  readonly name = 'engram';
  readonly rights: Rights;
  readonly erasures: Erasures;
  /** Whether the consensus group has replaced a memory. The actor sets this if there is a group. */
  isReplaced: (id: string) => boolean = () => false;
  readonly #scopes: Scopes;
  readonly #config: MemoryConfig;
  readonly #host: string;
  readonly #writerOf: (scope: string, now: Millis) => string | null;
  /** By instance scope, the ids of its instant memories, oldest first. */
  readonly #instants: Map<string, string[]> = new Map();

  constructor(
    scopes: Scopes,
    config: MemoryConfig,
    host: string,
    rights: Rights,
    writerOf: (scope: string, now: Millis) => string | null,
  ) {
    this.rights = rights;
    this.erasures = new Erasures(scopes, rights, host);
    this.#scopes = scopes;
    this.#config = config;
    this.#host = host;
    this.#writerOf = writerOf;
  }

  /** Whether erasure tasks are pending. */
  get erasing(): boolean {
    return this.erasures.busy;
  }

  get handles(): readonly Handling[] {
    return [
      on(memory.LearnIntent, ({ type = 'semantic', scope, ...said }, heard) =>
        this.learn(heard, scope ?? this.#config.defaultScopes[type], { ...said, type }),
      ),
      on(memory.ExperienceIntent, (data, heard) => this.#experience(data, heard)),
      on(memory.AttendIntent, ({ text, keep = KEEP, links }, heard) => this.attend(heard, text, heard.now + keep, links)),
      on(memory.ReviseIntent, ({ id, ...said }, heard) =>
        this.#change(id, heard, (scope, draft) => scope.update(id, draft, heard.now), said),
      ),
      on(memory.RetractIntent, ({ id }, heard) => this.#own(id, heard, (scope) => scope.retract(id, heard.now))),
      on(memory.EraseIntent, (data, heard) => this.#erase(data, heard)),
      on(memory.ArchiveIntent, ({ id, archived = true }, heard) =>
        !archived && this.isReadable(id, heard.speaker) && this.isReplaced(id)
          ? no(
              'denied',
              `the consensus group has replaced ${id}: to restore it, propose it as the replacement of the current fact`,
            )
          : this.#change(id, heard, (scope) => scope.archive(id, archived, heard.now), {}),
      ),
      on(memory.PromoteIntent, (data, heard) => this.#promote(data, heard)),
      on(memory.RefineIntent, (data, heard) => this.#refine(data, heard)),
      on(memory.TriedIntent, ({ skill, succeeded }, heard) =>
        this.#change(
          skill,
          heard,
          (scope) => scope.change(skill, [{ field: succeeded ? 'succeeded' : 'failed', count: 1 }], heard.now),
          {},
        ),
      ),
      on(memory.VerifyIntent, (data, heard) => this.#verify(data, heard)),
    ];
  }

  load(record: StoredRecord, now: Millis, out: Effects): void {
    const { table, value } = record;
    this.erasures.load(record, now, out);
    if (table !== memory.ENGRAM_TABLE) return;
    const { id, scope, expires } = value as unknown as memory.EngramRecord;
    if (expires !== null) this.#expect(id, scope, Math.max(now, expires), out);
  }

  changed(refreshed: Pick<Refreshed, 'engrams' | 'gone'>, turn: Turn | null): void {
    this.erasures.changed(refreshed, turn);
  }

  timer(key: string, turn: Turn): void {
    if (this.erasures.timer(key, turn)) return;
    const { now, out } = turn;
    const id = key.slice(this.name.length + 1);
    const scope = this.#scopes.of(id);
    if (scope === null) return;
    if (tombstoneOf(scope, id) === null) this.#scopes.use(scope.name, out).retract(id, now);
    const left = (this.#instants.get(scope.name) ?? []).filter((each) => each !== id);
    if (left.length === 0) this.#instants.delete(scope.name);
    else this.#instants.set(scope.name, left);
  }

  /** Returns the instant memories of an instance scope, newest first. */
  attended(scope: string): readonly memory.EngramRecord[] {
    const ids = this.#instants.get(scope) ?? [];
    return ids.toReversed().flatMap((id) => this.#scopes.get(scope)?.read(id) ?? []);
  }

  /** Creates a memory in the scope `named`, with the sender as its author, if the sender may write there. */
  learn(heard: Heard, named: string, said: Said): memory.MemoryAnswer {
    return isVerdict(said.relation) ? no('invalid', VERDICTS) : this.#learn(heard, named, said);
  }

  #learn(heard: Heard, named: string, said: Said): memory.MemoryAnswer {
    const { speaker, now, out } = heard;
    const name = wholeName(named, speaker);
    const refused = this.#refuse(speaker, name, heard);
    if (refused !== null) return refused;
    const draft = this.#draft(said, speaker);
    if ('ok' in draft) return draft;
    const status = said.status ?? ((said.sources?.length ?? 0) > 0 ? 'inferred' : 'observed');
    const { type = 'semantic', text = '', subject = null, tags = [] } = said;
    const part = partOf(wholeOf(name), this.#scopes.settings(name).partition, { type, text, subject, tags }, now);
    const scope = this.#scopes.toCreate(part, draft, out);
    return answerOf(scope, scope.create({ confidence: 1000, status, ...draft }, now));
  }

  /** Checks access, policy, the primary and the region. Returns the error, or null if the write is allowed. */
  #refuse(speaker: Speaker, name: string, heard: Heard): memory.MemoryAnswer | null {
    const { out, now } = heard;
    const settings = this.#scopes.settings(name);
    if (!mayWrite(speaker, name, settings)) return no('denied', `${speaker.name} may not write to ${name}`);
    const denied = this.rights.refusal(heard, name);
    if (denied !== null) return denied;
    const writer = settings.primary ? this.#writerOf(name, now) : this.#host;
    if (writer === null) return no('unavailable', `no primary has been chosen for ${name} yet: retry shortly`);
    if (writer !== this.#host) return no('unavailable', `the primary of ${name} is ${writer}: send writes to that host`);
    if (settings.region === null || settings.region === this.#config.region) return null;
    out.audit({ kind: 'decision', body: { memory: 'region-refused', scope: name, region: settings.region, by: speaker.name } });
    return no(
      'region',
      `${name} is restricted to region ${settings.region}, but this host is in ${this.#config.region ?? 'no region'}`,
    );
  }

  /**
   * Validates the content, and adds the author and the authority that the sources allow. Returns an error answer if it is
   * invalid.
   */
  #draft(said: Said, speaker: Speaker): EngramDraft | (memory.MemoryAnswer & { readonly ok: false }) {
    if (said.status === 'verified') {
      return no('invalid', 'an agent cannot mark its own memory as verified: another agent must call verify()');
    }
    const authorities: number[] = [];
    for (const id of said.sources ?? []) {
      const authority = this.#open(id, speaker)?.authorityOf(id) ?? null;
      if (authority === null) return no('not-found', `source ${id} does not exist, or ${speaker.name} may not read it`);
      authorities.push(authority);
    }
    const { document: text, ...plain } = said;
    const document = text === undefined ? undefined : fromBase64(text);
    if (document === null) return no('invalid', 'the document is not valid base64');
    return {
      ...plain,
      ...(document === undefined ? {} : { document }),
      author: speaker.name,
      authority: authorityOf(Math.min(said.authority ?? 1000, this.#config.ceilings[speaker.name] ?? 1000), authorities),
    };
  }

  /**
   * Returns the memory, or null if it is missing or the sender may not read it. The two cases look the same, so that nothing
   * leaks.
   */
  readable(id: string, speaker: Speaker): memory.EngramRecord | null {
    return this.#open(id, speaker)?.read(id) ?? null;
  }

  isReadable(id: string, speaker: Speaker): boolean {
    const scope = this.#scopes.holderOf(id);
    return scope !== null && mayRead(speaker, scope, this.#scopes.settings(scope));
  }

  #open(id: string, speaker: Speaker): EngramScope | null {
    const scope = this.#scopes.of(id);
    return scope !== null && mayRead(speaker, scope.name, this.#scopes.settings(scope.name)) ? scope : null;
  }

  #change(id: string, heard: Heard, write: (scope: EngramScope, draft: EngramDraft) => Written, said: Said): memory.MemoryAnswer {
    const { speaker, out } = heard;
    const known = this.readable(id, speaker);
    if (known === null) return no('not-found', `there is no memory ${id} that ${speaker.name} may read`);
    if (isVerdict(said.relation) || (isVerdict(known.relation) && Object.keys(said).length > 0)) return no('invalid', VERDICTS);
    const { name } = this.#scopes.of(id)!;
    const refused = this.#refuse(speaker, name, heard);
    if (refused !== null) return refused;
    if (this.#scopes.of(id)!.permissionOf(id) === 'read' && Object.keys(said).length > 0) {
      return no('denied', `${id} was shared read-only: learn a new memory that lists it in sources`);
    }
    const isSigned =
      AGREED_FIELDS.some((field) => said[field] !== undefined) || said.links?.some(({ kind }) => kind === REPLACES);
    if (isSigned === true && this.#scopes.of(id)!.isGoverned) {
      return no(
        'denied',
        `the consensus group decides what ${id} says: propose a memory that replaces it, with learnWithConsensus`,
      );
    }
    // Without the merge function, this write would replace all concurrent edits of the document.
    if (said.document !== undefined && !this.#scopes.folds(YJS)) {
      return no('invalid', 'this host cannot merge documents: pass the yjs option to openMemory');
    }
    const draft = this.#draft(said, speaker);
    if ('ok' in draft) return draft;
    const scope = this.#scopes.use(name, out);
    return answerOf(scope, write(scope, draft));
  }

  /** Applies a write that only the memory's author, a federation leader or an operator of this host may make. */
  #own(id: string, heard: Heard, write: (scope: EngramScope) => Written): memory.MemoryAnswer {
    const { speaker } = heard;
    const engram = this.readable(id, speaker);
    if (engram === null) return no('not-found', `there is no memory ${id} that ${speaker.name} may read`);
    if (!owns(speaker, engram.author, this.#scopes.settings(engram.scope))) {
      return no('denied', `${id} belongs to ${engram.author}: learn your own version, or ask a federation leader`);
    }
    return this.#change(id, heard, write, {});
  }

  /** Erases a memory. This also works on a withdrawn one, whose text is still in the log. */
  #erase({ id, reason = '', copies = true }: Data<typeof memory.EraseIntent>, heard: Heard): memory.MemoryAnswer {
    const { speaker, out } = heard;
    const scope = this.#open(id, speaker);
    const engram = scope?.read(id) ?? null;
    if (scope === null || (engram === null && !(copies && this.erasures.hasRemains(scope, id)))) {
      return no('not-found', `there is no memory ${id} that ${speaker.name} may read`);
    }
    const author = engram?.author ?? (scope.wasSaidBy(id, speaker.name) ? speaker.name : 'another agent');
    // An end user's memories belong to all agents that act for them.
    if (!isUserScope(scope.name) && !owns(speaker, author, this.#scopes.settings(scope.name))) {
      return no('denied', `${id} belongs to ${author}: ask its author or a federation leader to erase it`);
    }
    const refused = this.#refuse(speaker, scope.name, heard);
    if (refused !== null) return refused;
    const { written, kept } = this.erasures.begin(scope.name, id, copies, speaker, heard);
    const answer = answerOf(scope, written);
    if (!answer.ok) return answer;
    out.audit({ kind: 'decision', body: { memory: 'erased', id, by: speaker.name, reason } });
    return kept.length === 0 ? answer : { ...answer, kept };
  }

  #experience(
    { scope, episode, events, text, ...said }: Data<typeof memory.ExperienceIntent>,
    heard: Heard,
  ): memory.MemoryAnswer {
    if (episode !== undefined) {
      const more = { ...said, events, ...(text === undefined ? {} : { text }) };
      return this.#change(episode, heard, (into, draft) => into.update(episode, draft, heard.now), more);
    }
    const what = { ...said, events, type: 'episodic', text: text ?? events[0]!.text } as const;
    return this.learn(heard, scope ?? this.#config.defaultScopes.episodic, what);
  }

  attend(heard: Heard, text: string, expires: Millis, links: readonly memory.Link[] = []): memory.MemoryAnswer {
    const answer = this.learn(heard, 'instance', { type: 'instant', text, links, expires });
    if (answer.ok) this.#expect(answer.id!, answer.scope!, expires, heard.out);
    return answer;
  }

  /** Tracks an instant memory and schedules its expiry. */
  #expect(id: string, scope: string, at: Millis, out: Effects): void {
    const ids = [...(this.#instants.get(scope) ?? []), id];
    this.#instants.set(scope, ids);
    out.timer(`${this.name}/${id}`, at);
    // Over the limit: expire the oldest one now.
    if (ids.length > INSTANT_MAX) out.timer(`${this.name}/${ids[0]!}`, 0);
  }

  /**
   * Copies a memory to a wider scope and records its origin. It cannot be moved, because logs and permissions belong to a scope.
   */
  #promote({ id, scope, transform }: Data<typeof memory.PromoteIntent>, heard: Heard): memory.MemoryAnswer {
    const from = this.readable(id, heard.speaker);
    if (from === null) return no('not-found', `there is no memory ${id} that ${heard.speaker.name} may read`);
    const denied = this.rights.refusal(heard, from.scope);
    if (denied !== null) return denied;
    const to = wholeName(scope, heard.speaker);
    if (isLocal(to)) return no('invalid', 'a memory cannot be promoted to an instance scope: choose a wider scope');
    const region = this.#scopes.settings(from.scope).region;
    if (region !== null && this.#scopes.settings(to).region !== region) {
      heard.out.audit({ kind: 'decision', body: { memory: 'region-refused', id, scope: to, region, by: heard.speaker.name } });
      return no('region', `${id} is restricted to region ${region}, but ${to} may be replicated outside it`);
    }
    return this.learn(heard, to, copyOf(transform === undefined ? from : redacted(from, transform)));
  }

  #refine({ skill, ...said }: Data<typeof memory.RefineIntent>, heard: Heard): memory.MemoryAnswer {
    const before = this.readable(skill, heard.speaker);
    if (before?.type !== 'procedural') return no('not-found', `there is no skill ${skill} that ${heard.speaker.name} may read`);
    const first = this.#scopes.of(skill)!.firstOf(skill);
    const { subject, relation, object, tags } = before;
    const what = { subject, relation, object, tags, ...said, type: 'procedural', refines: [skill, first] } as const;
    return this.learn(heard, before.scope, what);
  }

  /** Stores a verification as an ordinary memory and updates the claim's status. An author cannot verify their own claim. */
  #verify({ id, holds, check }: Data<typeof memory.VerifyIntent>, heard: Heard): memory.MemoryAnswer {
    const { speaker, now, out } = heard;
    const claim = this.readable(id, speaker);
    if (claim === null) return no('not-found', `there is no memory ${id} that ${speaker.name} may read`);
    if (claim.author === speaker.name) return no('denied', `${id} is your own memory: another agent must verify it`);
    const relation = holds ? TRUST_HOLDS : TRUST_FAILS;
    const verdict = { type: 'semantic', text: check, subject: claim.author, relation, object: id } as const;
    const answer = this.#learn(heard, claim.scope, verdict);
    if (!answer.ok) return answer;
    const status = holds ? 'verified' : 'assumed';
    if (claim.status !== status) {
      const scope = this.#scopes.use(claim.scope, out);
      scope.change(id, [{ field: 'status', set: [status, wordsOf(claim)] }], now);
    }
    return answer;
  }
}

/** The relations of verifications that confirm and refute a claim. The subject is the claim's author, and the object its id. */
export const TRUST_HOLDS = 'trust:holds';
export const TRUST_FAILS = 'trust:fails';
const VERDICTS = 'a verification cannot be written directly: call verify() on a memory of another agent';

export function isVerdict(relation: string | null | undefined): boolean {
  return relation === TRUST_HOLDS || relation === TRUST_FAILS;
}

/**
 * The relation by which an agent vouches for another. The subject is the other agent, and the object is the trust in thousandths.
 */
export const TRUST_VOUCH = 'trust:vouch';

/**
 * Returns the content for a copy in another scope, with its origin. The name of an instance scope is private, so it is left out.
 */
export function copyOf(from: memory.EngramRecord): Said {
  const { id, scope, type, text, subject, relation, object, confidence, validFrom, validTo, tags, links, events, document } =
    from;
  const origin = isLocal(scope) ? id : `${scope}#${id}`;
  const kept = type === 'instant' ? 'semantic' : type;
  const said = { type: kept, text, subject, relation, object, confidence, validFrom, validTo, tags, links, events };
  return { ...said, ...(document === null ? {} : { document }), origin, sources: [id] };
}

function redacted(from: memory.EngramRecord, transform: memory.Transform): memory.EngramRecord {
  const { document = null, ...rest } = redact(sharedForm(from), transform);
  return { ...from, ...rest, scope: isLocal(from.scope) ? from.scope : rest.scope, document };
}

export function answerOf(scope: EngramScope, written: Written): memory.MemoryAnswer {
  if (written.ok) return { ok: true, id: scope.idOf(written.record), scope: scope.name, token: scope.idOf(written.dot) };
  return no(REASONS[written.reason] ?? 'invalid', written.message);
}

const REASONS: Readonly<Partial<Record<string, memory.MemoryRefusal>>> = {
  'no-record': 'not-found',
  frozen: 'frozen',
  sealed: 'unavailable',
  quota: 'over-quota',
};

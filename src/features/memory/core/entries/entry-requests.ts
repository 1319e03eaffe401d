/**
 * The part of the memory actor that handles an agent's requests on individual memories:
 * - learn a memory, record an episode (`experience`), or add a short-lived `instant` memory
 *   (`attend`);
 * - revise or archive a memory, or promote it to a wider scope;
 * - retract (withdraw) a memory, which leaves its text in the log, or erase it, which removes the
 *   text too;
 * - add a version of a skill (`refine`), which is a procedural memory, or record whether it worked
 *   (`tried`);
 * - verify another agent's memory.
 *
 * This part checks access and policy (`rights`), and takes the author from the request's sender
 * (`speaker`). A memory's authority (the cap on its confidence, in thousandths) never exceeds that
 * of the memories that it cites as `sources`. An instance scope belongs to one conversation or
 * process of an agent, or to one end user.
 */
import { memory, memoryMetadata } from '../../../../core/contracts/index.ts';
import { fromBase64, type Millis } from '../../../../core/kernel/index.ts';
import type { Effects, StoredRecord } from '../../../../core/ports/index.ts';
import { isRecordOf } from '../../../../core/ports/tables.ts';
import { cappedAuthority } from '../../../../core/trust/confidence.ts';
import {
  isInstanceScope,
  isUserScope,
  mayActOn,
  mayRead,
  mayWrite,
  mayDelete,
  type Requester,
  requestingUser,
  resolveScopeName,
  baseScopeName,
} from '../sharing/access.ts';
import { writeLink } from './user-links.ts';
import type { MemoryConfig } from '../config.ts';
import { REPLACES } from '../consensus/group.ts';
import { type EntryDraft, contentHash, YJS } from './entry-derivation.ts';
import type { EntryScope, EntryChanges } from './entry-scope.ts';
import { tombstoneKind } from '../log/tombstones.ts';
import { Erasures } from './erasures.ts';
import {
  type Data,
  type MessageHandler,
  type MessageTurn,
  errorAnswer,
  on,
  type MemoryPart,
  type Turn,
} from '../actor-part.ts';
import { replacedIds } from './fact-fields.ts';
import { checkReplaced, withSuccession } from './replace-request.ts';
import { choosePartition } from '../sync/placement.ts';
import { redact, sharedForm } from './redact.ts';
import type { PolicyCheck } from '../sharing/policy-check.ts';
import type { ScopeRegistry } from '../scopes/scope-registry.ts';
import type { WriteResult } from '../log/writer.ts';

/** The default lifetime of an instant memory. */
const INSTANT_TTL_MS: Millis = 600_000;
// Instant memories per agent instance; the oldest expires when there are more.
const INSTANT_MAX = 64;

/**
 * The fields that a consensus group signs when it agrees on a memory. Changing one would invalidate
 * those signatures.
 */
const AGREED_FIELDS = [
  'text',
  'subject',
  'relation',
  'object',
  'validFrom',
  'validTo',
  'events',
  'document',
] as const;

/**
 * The content of a write request. `instance` is not stored, because it only identifies the sender.
 * `document` is in base64.
 */
type EntryInput = Omit<EntryDraft, 'author' | 'document'> & {
  readonly instance?: string;
  readonly document?: string;
};

export class EntryRequests implements MemoryPart {
  readonly name = 'engram';
  readonly rights: PolicyCheck;
  readonly erasures: Erasures;
  /**
   * Whether the consensus group has agreed on a newer memory that replaces this one. The actor sets
   * this function if there is a group.
   */
  isReplaced: (id: string) => boolean = () => false;
  readonly #scopes: ScopeRegistry;
  readonly #config: MemoryConfig;
  readonly #host: string;
  readonly #primaryHost: (scope: string, now: Millis) => string | null;
  /** By instance scope, the ids of its instant memories, oldest first. */
  readonly #instants: Map<string, string[]> = new Map();

  constructor(
    scopes: ScopeRegistry,
    config: MemoryConfig,
    host: string,
    rights: PolicyCheck,
    primaryHost: (scope: string, now: Millis) => string | null,
  ) {
    this.rights = rights;
    this.erasures = new Erasures(scopes, rights, host);
    this.#scopes = scopes;
    this.#config = config;
    this.#host = host;
    this.#primaryHost = primaryHost;
  }

  /** Whether erasure tasks are pending. */
  get erasing(): boolean {
    return this.erasures.busy;
  }

  get handles(): readonly MessageHandler[] {
    return [
      on(memory.LearnIntent, (request, incoming) => this.#onLearn(request, incoming)),
      on(memory.ExperienceIntent, (data, incoming) => this.#experience(data, incoming)),
      on(memory.AttendIntent, ({ text, keep = INSTANT_TTL_MS, links }, incoming) =>
        this.attend(incoming, text, incoming.now + keep, links),
      ),
      on(memory.ReviseIntent, ({ id, ...input }, incoming) => {
        const answer = this.#change(
          id,
          incoming,
          (scope, draft) => scope.update(id, draft, incoming.now),
          input,
        );
        if (answer.ok && incoming.envelope.subject !== '') {
          incoming.out.audit({
            kind: 'decision',
            body: { memory: 'revised', id, ...attribution(incoming) },
          });
        }
        return answer;
      }),
      on(memory.RetractIntent, ({ id }, incoming) =>
        this.#changeAsOwner(id, incoming, (scope) => scope.retract(id, incoming.now)),
      ),
      on(memory.EraseIntent, (data, incoming) => this.#erase(data, incoming)),
      on(memory.ArchiveIntent, ({ id, archived = true }, incoming) =>
        !archived && this.isReadable(id, incoming.speaker) && this.isReplaced(id)
          ? errorAnswer(
              'denied',
              `the consensus group has replaced ${id}: to restore it, propose it as the replacement of the current fact`,
            )
          : this.#change(id, incoming, (scope) => scope.archive(id, archived, incoming.now), {}),
      ),
      on(memory.PromoteIntent, (data, incoming) => this.#promote(data, incoming)),
      on(memory.RefineIntent, (data, incoming) => this.#refine(data, incoming)),
      on(memory.TriedIntent, ({ skill, succeeded }, incoming) =>
        this.#change(
          skill,
          incoming,
          (scope) =>
            scope.change(
              skill,
              [{ field: succeeded ? 'succeeded' : 'failed', count: 1 }],
              incoming.now,
            ),
          {},
        ),
      ),
      on(memory.VerifyIntent, (data, incoming) => this.#verify(data, incoming)),
    ];
  }

  load(record: StoredRecord, now: Millis, out: Effects): void {
    this.erasures.load(record, now, out);
    if (!isRecordOf(memory.ENGRAM_TABLE, record)) return;
    const { id, scope, expires } = record.value;
    if (expires !== null) this.#scheduleExpiry(id, scope, Math.max(now, expires), out);
  }

  changed(refreshed: Pick<EntryChanges, 'engrams' | 'gone'>, turn: Turn | null): void {
    this.erasures.changed(refreshed, turn);
  }

  /** Handles a timer of an erasure, or retracts an instant memory that has expired. */
  timer(key: string, turn: Turn): void {
    if (this.erasures.timer(key, turn)) return;
    const { now, out } = turn;
    const id = key.slice(this.name.length + 1);
    const scope = this.#scopes.findByEntryId(id);
    if (scope === null) return;
    if (tombstoneKind(scope, id) === null) {
      this.#scopes.getForWrite(scope.name, out).retract(id, now);
    }
    const left = (this.#instants.get(scope.name) ?? []).filter((each) => each !== id);
    if (left.length === 0) this.#instants.delete(scope.name);
    else this.#instants.set(scope.name, left);
  }

  /** Returns the instant memories of an instance scope, newest first. */
  attended(scope: string): readonly memory.EngramRecord[] {
    const ids = this.#instants.get(scope) ?? [];
    return ids.toReversed().flatMap((id) => this.#scopes.get(scope)?.read(id) ?? []);
  }

  #defaultScope(type: memory.MemoryType, requester: Requester): string {
    return requestingUser(requester) === null ? this.#config.defaultScopes[type] : 'instance';
  }

  #onLearn(request: memory.LearnRequest, incoming: MessageTurn): memory.MemoryAnswer {
    const { speaker: requester } = incoming;
    const {
      type = 'semantic',
      scope = this.#defaultScope(type, requester),
      ...input
    } = memory.withReplacesAsLinks(request);
    const partitions = new Set<string>();
    for (const id of [request.replaces ?? []].flat()) {
      const target = this.readIfAllowed(id, requester);
      const refused = checkReplaced(id, target, resolveScopeName(scope, requester), requester);
      if (refused !== null) return refused;
      if (this.#scopes.findByEntryId(id)!.isGoverned) {
        return errorAnswer(
          'denied',
          `the consensus group decides on ${id}: use the option "replaces" of learnWithConsensus`,
        );
      }
      if (partitions.add(target!.scope).size > 1) {
        return errorAnswer(
          'invalid',
          `the memories in "replaces" are in different partitions: ${[...partitions].join(', ')}`,
        );
      }
    }
    return this.learn(incoming, scope, { ...input, type });
  }

  /**
   * Creates a memory in `requestedScope`, with the sender as its author, if the sender may write
   * there.
   */
  learn(incoming: MessageTurn, requestedScope: string, input: EntryInput): memory.MemoryAnswer {
    return isVerification(input.relation)
      ? errorAnswer('invalid', DIRECT_VERIFICATION_MESSAGE)
      : this.#learn(incoming, requestedScope, input);
  }

  #learn(incoming: MessageTurn, requestedScope: string, input: EntryInput): memory.MemoryAnswer {
    const { speaker: requester, now, out } = incoming;
    const name = resolveScopeName(requestedScope, requester);
    const refused = this.#checkWrite(requester, name, incoming);
    if (refused !== null) return refused;
    const draft = this.#draft(input, requester);
    if ('ok' in draft) return draft;
    const status = input.status ?? ((input.sources?.length ?? 0) > 0 ? 'inferred' : 'observed');
    const { type = 'semantic', text = '', subject = null, tags = [] } = input;
    // If the scope is split into sub-scopes (partitions), choose one. Otherwise this is the scope
    // itself. A memory can end only those of its own partition, so it joins the ones that it
    // replaces.
    const part =
      replacedIds(input)
        .flatMap((id) => this.#scopes.findScopeName(id) ?? [])
        .find((each) => baseScopeName(each) === baseScopeName(name)) ??
      choosePartition(
        baseScopeName(name),
        this.#scopes.settings(name).partition,
        { type, text, subject, tags },
        now,
      );
    const scope = this.#scopes.getForCreate(part, draft, out);
    const user = requestingUser(requester);
    const { session } = incoming.envelope;
    const owner = user !== null && isUserScope(name) && session !== '' ? { user: session } : {};
    const content = withSuccession(draft, scope, requester, this.#config);
    const answer = toWriteAnswer(
      scope,
      scope.create({ confidence: 1000, status, ...content, ...owner }, now),
    );
    if (!answer.ok || user === null || isUserScope(name)) return answer;
    const link = writeLink(this.#scopes, user, answer.id!, requester.name, incoming);
    if (link.ok) return answer;
    // Without its link, the user's erasure would miss the memory.
    this.#scopes.getForWrite(part, out).erase(answer.id!, now);
    return toWriteAnswer(scope, link);
  }

  /**
   * Returns an error if the write is not allowed, or else null. It checks, in this order:
   * 1. The sender's access to the scope, and the policy.
   * 2. For a scope with a single writer (its primary), that this host is that writer.
   * 3. For a scope that is restricted to a region, that this host is in it.
   */
  #checkWrite(
    requester: Requester,
    name: string,
    incoming: MessageTurn,
  ): memory.MemoryAnswer | null {
    const { out, now } = incoming;
    const settings = this.#scopes.settings(name);
    if (!mayWrite(requester, name, settings)) {
      const message = `${requester.name} may not write to ${name}`;
      return { ...errorAnswer('denied', message), deniedScope: name };
    }
    const denied = this.rights.refusal(incoming, name);
    if (denied !== null) return denied;
    const writer = settings.primary ? this.#primaryHost(name, now) : this.#host;
    if (writer === null) {
      return errorAnswer(
        'unavailable',
        `no primary has been chosen for ${name} yet: retry shortly`,
      );
    }
    if (writer !== this.#host) {
      return errorAnswer(
        'unavailable',
        `the primary of ${name} is ${writer}: send writes to that host`,
      );
    }
    if (settings.region === null || settings.region === this.#config.region) return null;
    out.audit({
      kind: 'decision',
      body: { memory: 'region-refused', scope: name, region: settings.region, by: requester.name },
    });
    return errorAnswer(
      'region',
      `${name} is restricted to region ${settings.region}, but this host is in ${this.#config.region ?? 'no region'}`,
    );
  }

  /**
   * Validates the content, and adds the author and the authority that the sources allow. Returns an
   * error answer if it is invalid.
   */
  #draft(
    input: EntryInput,
    requester: Requester,
  ): EntryDraft | (memory.MemoryAnswer & { readonly ok: false }) {
    if (input.status === 'verified') {
      return errorAnswer(
        'invalid',
        'an agent cannot mark its own memory as verified: another agent must call verify()',
      );
    }
    const problem =
      input.metadata === undefined ? null : memoryMetadata.metadataProblem(input.metadata);
    if (problem !== null) return errorAnswer('invalid', problem);
    const authorities: number[] = [];
    for (const id of input.sources ?? []) {
      const authority = this.#readableScope(id, requester)?.readAuthority(id) ?? null;
      if (authority === null) {
        return errorAnswer(
          'not-found',
          `source ${id} does not exist, or ${requester.name} may not read it`,
        );
      }
      authorities.push(authority);
    }
    const { document: text, ...plain } = input;
    const document = text === undefined ? undefined : fromBase64(text);
    if (document === null) return errorAnswer('invalid', 'the document is not valid base64');
    return {
      ...plain,
      ...(document === undefined ? {} : { document }),
      author: requester.name,
      authority: cappedAuthority(
        Math.min(input.authority ?? 1000, this.#config.ceilings[requester.name] ?? 1000),
        authorities,
      ),
    };
  }

  /**
   * Returns the memory, or null if it is missing or the sender may not read it. The two cases look
   * the same, so that nothing leaks.
   */
  readIfAllowed(id: string, requester: Requester): memory.EngramRecord | null {
    return this.#readableScope(id, requester)?.read(id) ?? null;
  }

  /**
   * Like `readIfAllowed`, for a request that changes, copies or rates the memory. For an end user,
   * it finds only theirs.
   */
  readToActOn(id: string, requester: Requester): memory.EngramRecord | null {
    const entry = this.readIfAllowed(id, requester);
    return entry !== null && mayActOn(requester, entry.scope) ? entry : null;
  }

  isReadable(id: string, requester: Requester): boolean {
    const scope = this.#scopes.findScopeName(id);
    return scope !== null && mayRead(requester, scope, this.#scopes.settings(scope));
  }

  #readableScope(id: string, requester: Requester): EntryScope | null {
    const scope = this.#scopes.findByEntryId(id);
    return scope !== null && mayRead(requester, scope.name, this.#scopes.settings(scope.name))
      ? scope
      : null;
  }

  /**
   * Checks that the sender may make this change to an existing memory, and then calls `write`.
   * `input` is empty for changes that leave the content alone, such as archiving.
   */
  #change(
    id: string,
    incoming: MessageTurn,
    write: (scope: EntryScope, draft: EntryDraft) => WriteResult,
    input: EntryInput,
  ): memory.MemoryAnswer {
    const { speaker: requester, out } = incoming;
    const existing = this.readToActOn(id, requester);
    if (existing === null) return notFound(id, requester);
    if (
      isVerification(input.relation) ||
      (isVerification(existing.relation) && Object.keys(input).length > 0)
    ) {
      return errorAnswer('invalid', DIRECT_VERIFICATION_MESSAGE);
    }
    const { name } = this.#scopes.findByEntryId(id)!;
    const refused = this.#checkWrite(requester, name, incoming);
    if (refused !== null) return refused;
    if (
      this.#scopes.findByEntryId(id)!.readPermission(id) === 'read' &&
      Object.keys(input).length > 0
    ) {
      return errorAnswer(
        'denied',
        `${id} was shared read-only: learn a new memory that lists it in sources`,
      );
    }
    const changesSignedContent =
      AGREED_FIELDS.some((field) => input[field] !== undefined) ||
      input.links?.some(({ kind }) => kind === REPLACES);
    if (changesSignedContent === true && this.#scopes.findByEntryId(id)!.isGoverned) {
      return errorAnswer(
        'denied',
        `the consensus group decides what ${id} says: propose a memory that replaces it, with learnWithConsensus`,
      );
    }
    // Without the Yjs merge function, this write would replace all concurrent edits of the memory's
    // attached document.
    if (input.document !== undefined && !this.#scopes.hasFold(YJS)) {
      return errorAnswer(
        'invalid',
        'this host cannot merge documents: pass the yjs option to openMemory',
      );
    }
    const draft = this.#draft(input, requester);
    if ('ok' in draft) return draft;
    const scope = this.#scopes.getForWrite(name, out);
    return toWriteAnswer(scope, write(scope, draft));
  }

  /**
   * Applies a write that only the memory's author, a federation leader or an operator of this host
   * may make.
   */
  #changeAsOwner(
    id: string,
    incoming: MessageTurn,
    write: (scope: EntryScope) => WriteResult,
  ): memory.MemoryAnswer {
    const { speaker: requester } = incoming;
    const entry = this.readToActOn(id, requester);
    if (entry === null) return notFound(id, requester);
    if (
      !isUserScope(entry.scope) &&
      !mayDelete(requester, entry.author, this.#scopes.settings(entry.scope))
    ) {
      return errorAnswer(
        'denied',
        `${id} belongs to ${entry.author}: learn your own version, or ask a federation leader`,
      );
    }
    return this.#change(id, incoming, write, {});
  }

  /** Erases a memory. This also works on a withdrawn one, whose text is still in the log. */
  #erase(
    { id, reason = '', copies = true }: Data<typeof memory.EraseIntent>,
    incoming: MessageTurn,
  ): memory.MemoryAnswer {
    const { speaker: requester, out } = incoming;
    const scope = this.#readableScope(id, requester);
    const entry = scope?.read(id) ?? null;
    // An unreadable memory can still be erased if its text or its copies remain.
    if (
      scope === null ||
      !mayActOn(requester, scope.name) ||
      (entry === null && !(copies && this.erasures.hasRemains(scope, id)))
    ) {
      return notFound(id, requester);
    }
    const author =
      entry?.author ?? (scope.wasCreatedBy(id, requester.name) ? requester.name : 'another agent');
    // An end user's memories belong to all agents that act for that user.
    if (
      !isUserScope(scope.name) &&
      !mayDelete(requester, author, this.#scopes.settings(scope.name))
    ) {
      return errorAnswer(
        'denied',
        `${id} belongs to ${author}: ask its author or a federation leader to erase it`,
      );
    }
    const refused = this.#checkWrite(requester, scope.name, incoming);
    if (refused !== null) return refused;
    // `kept` lists the memories with the same text that cannot be erased.
    const { written, kept } = this.erasures.begin(scope.name, id, copies, requester, incoming);
    const answer = toWriteAnswer(scope, written);
    if (!answer.ok) return answer;
    out.audit({
      kind: 'decision',
      body: { memory: 'erased', id, ...attribution(incoming), reason },
    });
    return kept.length === 0 ? answer : { ...answer, kept };
  }

  #experience(
    { scope, episode, events, text, ...input }: Data<typeof memory.ExperienceIntent>,
    incoming: MessageTurn,
  ): memory.MemoryAnswer {
    if (episode !== undefined) {
      const more = { ...input, events, ...(text === undefined ? {} : { text }) };
      return this.#change(
        episode,
        incoming,
        (into, draft) => into.update(episode, draft, incoming.now),
        more,
      );
    }
    const content = { ...input, events, type: 'episodic', text: text ?? events[0]!.text } as const;
    return this.learn(incoming, scope ?? this.#defaultScope('episodic', incoming.speaker), content);
  }

  attend(
    incoming: MessageTurn,
    text: string,
    expires: Millis,
    links: readonly memory.Link[] = [],
  ): memory.MemoryAnswer {
    const answer = this.learn(incoming, 'instance', { type: 'instant', text, links, expires });
    if (answer.ok) this.#scheduleExpiry(answer.id!, answer.scope!, expires, incoming.out);
    return answer;
  }

  /** Tracks an instant memory and schedules its expiry. */
  #scheduleExpiry(id: string, scope: string, at: Millis, out: Effects): void {
    const ids = [...(this.#instants.get(scope) ?? []), id];
    this.#instants.set(scope, ids);
    out.timer(`${this.name}/${id}`, at);
    // Over the limit: expire the oldest one now.
    if (ids.length > INSTANT_MAX) out.timer(`${this.name}/${ids[0]!}`, 0);
  }

  /**
   * Copies a memory to a wider scope and records its origin. It cannot be moved, because logs and
   * permissions belong to a scope.
   */
  #promote(
    { id, scope, transform }: Data<typeof memory.PromoteIntent>,
    incoming: MessageTurn,
  ): memory.MemoryAnswer {
    const from = this.readToActOn(id, incoming.speaker);
    if (from === null) return notFound(id, incoming.speaker);
    const denied = this.rights.refusal(incoming, from.scope);
    if (denied !== null) return denied;
    const to = resolveScopeName(scope, incoming.speaker);
    if (isInstanceScope(to) && !(scope.startsWith('agent') && isUserScope(to))) {
      return errorAnswer(
        'invalid',
        'a memory cannot be promoted to an instance scope: choose a wider scope',
      );
    }
    const region = this.#scopes.settings(from.scope).region;
    if (region !== null && this.#scopes.settings(to).region !== region) {
      incoming.out.audit({
        kind: 'decision',
        body: { memory: 'region-refused', id, scope: to, region, by: incoming.speaker.name },
      });
      return errorAnswer(
        'region',
        `${id} is restricted to region ${region}, but ${to} may be replicated outside it`,
      );
    }
    return this.learn(
      incoming,
      to,
      toCopyInput(transform === undefined ? from : redacted(from, transform)),
    );
  }

  #refine(
    { skill, ...input }: Data<typeof memory.RefineIntent>,
    incoming: MessageTurn,
  ): memory.MemoryAnswer {
    const before = this.readToActOn(skill, incoming.speaker);
    if (before?.type !== 'procedural') {
      return errorAnswer(
        'not-found',
        `there is no skill ${skill} that ${incoming.speaker.name} may read`,
      );
    }
    const first = this.#scopes.findByEntryId(skill)!.firstVersionId(skill);
    const { subject, relation, object, tags } = before;
    const content = {
      subject,
      relation,
      object,
      tags,
      ...input,
      type: 'procedural',
      refines: [skill, first],
    } as const;
    return this.learn(incoming, before.scope, content);
  }

  /**
   * Records whether another agent's memory (`claim`) is correct. The result is stored as an
   * ordinary memory, and the status of the verified memory is updated. Authors cannot verify their
   * own memories.
   */
  #verify(
    { id, holds, check }: Data<typeof memory.VerifyIntent>,
    incoming: MessageTurn,
  ): memory.MemoryAnswer {
    const { speaker: requester, now, out } = incoming;
    const claim = this.readToActOn(id, requester);
    if (claim === null) return notFound(id, requester);
    if (claim.author === requester.name) {
      return errorAnswer('denied', `${id} is your own memory: another agent must verify it`);
    }
    const relation = holds ? TRUST_HOLDS : TRUST_FAILS;
    const verdict = {
      type: 'semantic',
      text: check,
      subject: claim.author,
      relation,
      object: id,
    } as const;
    const answer = this.#learn(incoming, claim.scope, verdict);
    if (!answer.ok) return answer;
    const status = holds ? 'verified' : 'assumed';
    if (claim.status !== status) {
      const scope = this.#scopes.getForWrite(claim.scope, out);
      // The hash ties the status to the current content, so that it lapses if the memory is
      // revised.
      scope.change(id, [{ field: 'status', set: [status, contentHash(claim)] }], now);
    }
    return answer;
  }
}

function notFound(id: string, requester: Requester): memory.MemoryAnswer {
  const whose = requestingUser(requester) === null ? '' : ' of this user';
  const message = `there is no memory ${id}${whose} that ${requester.name} may read`;
  return { ...errorAnswer('not-found', message), missingId: id };
}

/**
 * The relations of the memories that record a verification: confirmed (`holds`) or refuted
 * (`fails`). The subject of such a memory is the author of the verified memory, and its object is
 * that memory's id.
 */
export const TRUST_HOLDS = 'trust:holds';
export const TRUST_FAILS = 'trust:fails';
const DIRECT_VERIFICATION_MESSAGE =
  'a verification cannot be written directly: call verify() on a memory of another agent';

/** Whether a memory with this relation records a verification. */
export function isVerification(relation: string | null | undefined): boolean {
  return relation === TRUST_HOLDS || relation === TRUST_FAILS;
}

/**
 * The relation by which an agent vouches for another. The subject is the other agent, and the
 * object is the trust in thousandths.
 */
export const TRUST_VOUCH = 'trust:vouch';

/**
 * Returns the content for a copy in another scope, with its origin. The name of an instance scope
 * is private, so it is left out.
 */
export function toCopyInput(from: memory.EngramRecord): EntryInput {
  const {
    id,
    scope,
    type,
    text,
    subject,
    relation,
    object,
    confidence,
    validFrom,
    validTo,
    tags,
    links,
    events,
    document,
  } = from;
  const origin = isInstanceScope(scope) ? id : `${scope}#${id}`;
  const copyType = type === 'instant' ? 'semantic' : type;
  const input = {
    type: copyType,
    text,
    subject,
    relation,
    object,
    confidence,
    validFrom,
    validTo,
    tags,
    links,
    events,
  };
  return { ...input, ...(document === null ? {} : { document }), origin, sources: [id] };
}

function redacted(from: memory.EngramRecord, transform: memory.Transform): memory.EngramRecord {
  const { document = null, ...rest } = redact(sharedForm(from), transform);
  return {
    ...from,
    ...rest,
    scope: isInstanceScope(from.scope) ? from.scope : rest.scope,
    document,
  };
}

export function toWriteAnswer(scope: EntryScope, written: WriteResult): memory.MemoryAnswer {
  // `token` is the id of the write itself. A recall can pass it as `after` to wait for this write.
  if (written.ok) {
    return {
      ok: true,
      id: scope.entryId(written.record),
      scope: scope.name,
      token: scope.entryId(written.dot),
    };
  }
  return errorAnswer(REASONS[written.reason] ?? 'invalid', written.message);
}

const REASONS: Readonly<Partial<Record<string, memory.MemoryRefusal>>> = {
  'no-record': 'not-found',
  frozen: 'frozen',
  sealed: 'unavailable',
  quota: 'over-quota',
};

/**
 * Who made a change, for the ledger. An envelope's `subject` is the person on whose behalf the
 * agent acts.
 */
function attribution({ speaker, envelope: { subject } }: MessageTurn): Record<string, string> {
  return subject === '' ? { by: speaker.name } : { by: subject, agent: speaker.name };
}

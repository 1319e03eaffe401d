/**
 * The part of the memory actor that handles recall requests, which return matching memories, and
 * context requests, which return them as prompt text. The search runs as an activity on an index
 * outside the actor. Before the search, this part chooses the scopes that the sender may read.
 * After the search, it checks access to each result. Pending requests are not durable, because
 * their callers do not survive a crash either.
 */
import { memory, memoryGaps, memoryMetadata } from '../../../../core/contracts/index.ts';
import type { Millis } from '../../../../core/kernel/index.ts';
import type { ActivityOutcome } from '../../../../core/ports/index.ts';
import {
  mayRead,
  type Requester,
  resolveScopeName,
  resolveSearchedScopes,
} from '../sharing/access.ts';
import { buildContext } from './prompt-context.ts';
import type { EntryRequests } from './entry-requests.ts';
import {
  type MessageHandler,
  type MessageTurn,
  errorAnswer,
  on,
  type MemoryPart,
  type Turn,
} from '../actor-part.ts';
import type { Replicas } from '../sync/replicas.ts';
import type { ScopeRegistry } from '../scopes/scope-registry.ts';
import type { TrustEvidence } from '../sharing/trust-evidence.ts';

const PENDING_MAX = 1024; // concurrent searches; the index answers in milliseconds
const TIMEOUT_MS: Millis = 30_000;
/** How many search results are considered when building a context. */
const CONTEXT_FOUND = 100;
const GAPS_MAX = 16; // the contract's limit on `gaps`, the reasons why a result may be incomplete
const GAP_CHARS_MAX = 512;
const CAUSE_CHARS_MAX = 400;

interface PendingRecall {
  /** The request's sender and envelope. */
  readonly heard: Pick<MessageTurn, 'speaker' | 'envelope'>;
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

export class Recalls implements MemoryPart {
  readonly name = 'recall';
  readonly #scopes: ScopeRegistry;
  readonly #entries: EntryRequests;
  readonly #trust: TrustEvidence;
  readonly #replicas: Replicas;
  /** Whether to leave out memories that the consensus group has not agreed to yet. */
  readonly #isAgreedOnly: boolean;
  readonly #pending: Map<string, PendingRecall> = new Map();

  constructor(
    scopes: ScopeRegistry,
    entries: EntryRequests,
    trust: TrustEvidence,
    replicas: Replicas,
    isAgreedOnly = false,
  ) {
    this.#isAgreedOnly = isAgreedOnly;
    this.#replicas = replicas;
    this.#scopes = scopes;
    this.#entries = entries;
    this.#trust = trust;
  }

  get handles(): readonly MessageHandler[] {
    return [
      on(memory.RecallIntent, (request, incoming) => this.#begin(request, null, incoming)),
      on(memory.ContextIntent, ({ tokens, ...request }, incoming) =>
        this.#begin({ ...request, limit: CONTEXT_FOUND, hops: 1 }, tokens, incoming),
      ),
    ];
  }

  /**
   * Resumes the requests that were waiting for a write. A request can name a write that it must see
   * (`request.after`), and waits until that write is visible on this host.
   */
  resumeWaiting(turn: Turn): void {
    for (const [key, pending] of this.#pending) {
      if (pending.request.after === undefined || !this.#isVisible(pending.request.after)) continue;
      turn.out.timer(key, null);
      const { after: _, ...request } = pending.request;
      // The awaited memory can be in a federation that this host did not know when the request
      // arrived, so add any new scopes.
      const { speaker: requester } = pending.heard;
      const newScopes =
        request.scopes === undefined
          ? this.#defaultScopes(requester).filter((each) => !pending.known.includes(each))
          : [];
      const allowed = newScopes.filter(
        (each) => this.#entries.rights.refusal({ ...pending.heard, ...turn }, each) === null,
      );
      const next = { ...pending, request, scopes: [...pending.scopes, ...allowed] };
      this.#pending.set(key, next);
      this.#syncThenSearch(key, next, turn);
    }
  }

  timer(key: string, { out }: Turn): void {
    const pending = this.#pending.get(key);
    if (pending === undefined) return;
    this.#pending.delete(key);
    const gap = `memory ${pending.request.after} did not reach this host within ${TIMEOUT_MS / 1000} s`;
    this.#reply(pending, { found: [], gaps: [gap] }, out);
  }

  outcome(key: string, outcome: ActivityOutcome, { out }: Turn): void {
    const pending = this.#pending.get(key);
    if (pending === undefined) return;
    this.#pending.delete(key);
    if (outcome.status !== 'done' || !memory.RecalledEvent.check(outcome.value)) {
      const cause = describeFailure(outcome)
        .slice(0, CAUSE_CHARS_MAX)
        .replace(/[\ud800-\udbff]$/, '');
      this.#reply(pending, { found: [], gaps: [memoryGaps.describeFailedSearch(cause)] }, out);
      return;
    }
    const { speaker: requester } = pending.heard;
    const found = outcome.value.found.filter(({ id }) => this.#entries.isReadable(id, requester));
    this.#reply(pending, { ...outcome.value, found }, out);
  }

  #begin(
    request: memory.RecallRequest,
    tokens: number | null,
    incoming: MessageTurn,
  ): memory.MemoryAnswer {
    const { ctx, out, now, speaker: requester } = incoming;
    if (this.#pending.size >= PENDING_MAX) {
      return errorAnswer(
        'unavailable',
        `${PENDING_MAX} searches are already in progress: retry shortly`,
      );
    }
    const problem =
      request.filter === undefined ? null : memoryMetadata.filterProblem(request.filter);
    if (problem !== null) return errorAnswer('invalid', problem);
    const scopes: string[] = [];
    const gaps: string[] = [];
    const known =
      request.scopes === undefined
        ? this.#defaultScopes(requester)
        : [...new Set(request.scopes.flatMap((each) => resolveSearchedScopes(each, requester)))];
    for (const scope of known) {
      if (!mayRead(requester, scope, this.#scopes.settings(scope))) {
        return errorAnswer('denied', `${requester.name} may not read ${scope}`);
      }
      const denied = this.#entries.rights.refusal(incoming, scope);
      if (denied === null) scopes.push(scope);
      else if (request.scopes !== undefined) return denied;
      else gaps.push(denied.message.slice(0, GAP_CHARS_MAX));
    }
    const pending = {
      heard: incoming,
      request,
      tokens,
      scopes,
      known,
      gaps: gaps.slice(0, GAPS_MAX),
    };
    // A request for no types needs no search. A reader of the records uses it to check its access.
    if (request.types?.length === 0) {
      this.#reply(pending, { found: [], gaps: ['the request lists no types'] }, out);
      return { ok: true };
    }
    const key = `${this.name}/${ctx.nextId()}`;
    this.#pending.set(key, pending);
    const { after } = request;
    if (after === undefined || this.#isVisible(after)) {
      this.#syncThenSearch(key, pending, { ctx, out, now });
    } else {
      out.timer(key, now + TIMEOUT_MS);
    }
    return { ok: true };
  }

  #isVisible(token: string): boolean {
    return this.#scopes.findByEntryId(token)?.isWriteVisible(token) === true;
  }

  /**
   * Starts the search. If the request has a consistency level, first syncs with enough replicas of
   * each scope.
   */
  #syncThenSearch(key: string, pending: PendingRecall, turn: Turn): void {
    const { request, heard: incoming } = pending;
    const shared =
      request.level === undefined
        ? []
        : this.#scopesWithPartitions(pending).filter((each) => this.#replicas.hasPeers(each));
    if (shared.length === 0) return this.#search(key, pending, turn);
    let left = shared.length;
    const gaps: string[] = [];
    for (const scope of shared) {
      this.#replicas.barrier(
        scope,
        request.level!,
        TIMEOUT_MS,
        turn,
        (reached, responded, total, laterTurn) => {
          if (!reached) gaps.push(memoryGaps.describeFewReplicas(scope, responded, total));
          left -= 1;
          if (left > 0 || !this.#pending.has(key)) return;
          if (gaps.length === 0) return this.#search(key, pending, laterTurn);
          this.#pending.delete(key);
          this.#reply(
            { ...pending, heard: incoming },
            { found: [], gaps: gaps.slice(0, 16) },
            laterTurn.out,
          );
        },
      );
    }
  }

  #scopesWithPartitions({ scopes }: PendingRecall): readonly string[] {
    return scopes.flatMap((each) => this.#scopes.withPartitions(each));
  }

  #search(key: string, pending: PendingRecall, { out, now }: Turn): void {
    const { request, heard: incoming } = pending;
    const { speaker: requester } = incoming;
    const scopes = this.#scopesWithPartitions(pending);
    const userScopes = ['instance', 'agent'].map((name) => resolveScopeName(name, requester));
    const trust = this.#trust.tableFor(requester.name, now, [...userScopes, ...scopes]);
    const payload: memory.RecallSearch = {
      request,
      scopes,
      trust,
      now,
      ...(this.#isAgreedOnly ? { isAgreedOnly: true } : {}),
    };
    out.perform(key, {
      name: memory.RECALL_ACTIVITY,
      kind: 'idempotent',
      payload,
      fence: 1,
      attempt: 1,
      deadline: now + TIMEOUT_MS,
    });
  }

  #defaultScopes(requester: Requester): readonly string[] {
    // Leave out `control/` scopes. They hold a federation's membership, which is not an agent's
    // memory and does not belong in a prompt.
    const shared = [...this.#scopes.federatedNames()].filter(
      (name) =>
        !name.startsWith('control/') && mayRead(requester, name, this.#scopes.settings(name)),
    );
    return [
      resolveScopeName('instance', requester),
      ...resolveSearchedScopes('agent', requester),
      'universal',
      ...shared,
    ];
  }

  #reply(
    { heard: incoming, tokens, gaps }: PendingRecall,
    { found, gaps: more }: memory.Recalled,
    out: Turn['out'],
  ): void {
    const recalled = { found, gaps: [...gaps, ...more].slice(0, GAPS_MAX) };
    const { envelope, speaker: requester } = incoming;
    const to = { audience: envelope.source, subject: envelope.subject, correlation: envelope.id };
    if (tokens === null) {
      out.send({ contract: memory.RecalledEvent, data: recalled, ...to });
      return;
    }
    const attended = this.#entries.attended(resolveScopeName('instance', requester));
    out.send({
      contract: memory.ContextEvent,
      data: buildContext(tokens, attended, recalled.found, recalled.gaps),
      ...to,
    });
  }
}

function describeFailure(outcome: ActivityOutcome): string {
  if (outcome.status === 'done') return 'the index returned an invalid result';
  if (outcome.status === 'refused') return outcome.refusal.detail;
  return outcome.status === 'failed' ? outcome.detail : outcome.status;
}

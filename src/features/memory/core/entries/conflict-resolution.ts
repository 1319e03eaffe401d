/**
 * Handles conflicts that no rule resolves. A conflict is a set of contradicting values, called
 * sides, from several memories or from concurrent revisions of one memory. A `Verdict` here is a
 * resolution: it selects a side, merges the sides, keeps them all, or gives new text.
 *
 * Each conflict is stored, announced to `config.listeners`, and passed to the user's conflict
 * handler if there is one. If its rule is `escalate`, a person is asked too.
 *
 * One host handles each conflict. With a coordination store (`config.arbiter` is `register`), that
 * host is elected. Otherwise all hosts compute the same order from the conflict's id, and the first
 * host handles it. If a host does not resolve the conflict within `config.askFor`, the next host
 * takes over. A resolution is an ordinary operation, so two concurrent resolutions are harmless.
 */
import { memory } from '../../../../core/contracts/index.ts';
import { type Millis, sha256Hex } from '../../../../core/kernel/index.ts';
import type { ActivityOutcome, StoredRecord } from '../../../../core/ports/index.ts';
import { type TableOf, type TableEffects, isRecordOf } from '../../../../core/ports/tables.ts';
import { mayRead, mayWrite, type ScopeSettings } from '../sharing/access.ts';
import type { MemoryConfig } from '../config.ts';
import { type ConflictRule, type FoundConflict, selectedSide } from './conflicts.ts';
import { customText, formatAnswer } from './entry-derivation.ts';
import type { EntryScope } from './entry-scope.ts';
import { MERGED_FROM } from './copy-index.ts';
import {
  type MessageHandler,
  type MessageTurn,
  errorAnswer,
  on,
  type MemoryPart,
  coordinationActivity,
  type Turn,
} from '../actor-part.ts';
import type { PolicyCheck } from '../sharing/policy-check.ts';
import type { ScopeRegistry } from '../scopes/scope-registry.ts';

export const CONFLICT_TABLE: TableOf<'conflict', memory.Conflict> = 'conflict';
/**
 * The activity that calls the user's handler with a `ConflictToMerge`. It returns a verdict, a
 * `MergedFact`, `{ ask }` to ask a person, or null to leave the conflict open.
 */
export const CONFLICT_ACTIVITY = 'memory.on-conflict';

export class ConflictResolver implements MemoryPart {
  readonly name = 'conflict';
  readonly #scopes: ScopeRegistry;
  readonly #config: MemoryConfig;
  readonly #host: string;
  readonly #ownKey: Uint8Array;
  readonly #policy: PolicyCheck;
  readonly #open: Map<string, memory.Conflict> = new Map();
  /** By conflict id, the coordination store key of the election that this host entered. */
  readonly #electionKeys: Map<string, string> = new Map();
  /**
   * The ids of the conflicts that the user's handler is working on. `#queued` has the ids of those
   * that wait for the handler.
   */
  readonly #inHandler = new Set<string>();
  readonly #queued = new Set<string>();

  constructor(
    scopes: ScopeRegistry,
    config: MemoryConfig,
    host: string,
    ownKey: Uint8Array,
    policy: PolicyCheck,
  ) {
    this.#policy = policy;
    this.#scopes = scopes;
    this.#config = config;
    this.#host = host;
    this.#ownKey = ownKey;
  }

  get handles(): readonly MessageHandler[] {
    return [on(memory.ResolveIntent, (data, incoming) => this.#onResolveRequest(data, incoming))];
  }

  load(record: StoredRecord, now: Millis, out: TableEffects): void {
    if (!isRecordOf(CONFLICT_TABLE, record)) return;
    const conflict = record.value;
    this.#open.set(record.key, conflict);
    if (!this.#needsDecision(conflict.kind)) return;
    // Set a timer to handle the conflict again. It may have arrived while the memory was open in a
    // CLI command, which has no conflict handler.
    const wait = this.#config.conflicts[conflict.kind] === 'escalate' ? this.#config.askFor : 0;
    out.timer(`${this.name}/${record.key}`, Math.max(now, conflict.question?.until ?? now + wait));
  }

  conflicts(): Iterable<memory.Conflict> {
    return this.#open.values();
  }

  /** Handles the conflicts that opened and closed in a scope. */
  onConflictsChanged(
    scope: EntryScope,
    opened: readonly FoundConflict[],
    closed: readonly string[],
    turn: Turn,
  ): void {
    const { out, now } = turn;
    for (const each of closed) this.#close(each, 'memory', 'resolved', turn);
    for (const each of opened) {
      // Already stored: it was detected again after a restart.
      if (this.#open.has(each.id)) continue;
      out.measure('skein_memory_conflicts_total', 1);
      const rule = this.#config.conflicts[each.kind];
      if (isResolvedBy(rule, each)) {
        out.measure('skein_memory_conflicts_resolved_total', 1);
        continue;
      }
      const conflict = this.#toConflictRecord(scope, each);
      this.#put(conflict, out);
      for (const audience of this.#config.listeners) {
        out.send({ contract: memory.ConflictEvent, data: conflict, audience, subject: scope.name });
      }
      if (!this.#needsDecision(each.kind)) continue;
      const rank =
        this.#config.arbiter === 'register'
          ? 0
          : hostRank(this.#host, each.id, this.#scopes.settings(scope.name));
      if (rank === 0) this.#runElection(conflict, turn);
      else out.timer(`${this.name}/${each.id}`, now + this.#config.askFor * rank);
    }
  }

  /**
   * Closes stored conflicts that the scope no longer has, such as those resolved just before a
   * crash.
   */
  closeStale(scope: EntryScope, turn: Turn): void {
    const open = new Set([...scope.conflicts()].map(({ id }) => id));
    for (const { id, scope: name } of this.#open.values()) {
      if (name === scope.name && !open.has(id)) this.#close(id, 'memory', 'resolved', turn);
    }
  }

  /**
   * Handles a conflict's timer:
   * - The conflict is closed: delete its election key.
   * - A person was asked and has not answered: withdraw the question, and keep all sides.
   * - Entries are still being derived: try again shortly, because they may include a resolution.
   * - Otherwise the previous host has failed to resolve the conflict, so this host tries.
   */
  timer(key: string, turn: Turn): void {
    const id = key.slice(this.name.length + 1);
    const conflict = this.#open.get(id);
    if (conflict === undefined) return this.#releaseElection(id, turn);
    if (conflict.question !== null) this.#put({ ...conflict, question: null }, turn.out);
    else if (this.#scopes.hasPendingWork) turn.out.timer(key, turn.now + CATCH_UP_MS);
    else this.#runElection(conflict, turn);
  }

  /**
   * Handles the outcome of an activity. The key is `conflict/<id>` for the user's handler, and has
   * a third segment for an election.
   */
  outcome(key: string, outcome: ActivityOutcome, turn: Turn): void {
    const [, id = '', election] = key.split('/');
    if (election === undefined) {
      this.#inHandler.delete(id);
      this.#startQueuedHandlers(turn);
    }
    const conflict = this.#open.get(id);
    const value = outcome.status === 'done' ? outcome.value : null;
    if (conflict === undefined) return;
    if (election !== undefined) {
      if (value === this.#host) return this.#requestDecision(conflict, turn);
      this.#electionKeys.delete(id);
      turn.out.timer(`${this.name}/${id}`, turn.now + this.#config.askFor);
    } else if (
      memory.ResolveIntent.check({ conflict: id, verdict: value }) ||
      isMergedFact(value)
    ) {
      this.#resolve(conflict, value as memory.Verdict, this.#host, turn);
    } else if (typeof (value as { ask?: unknown } | null)?.ask === 'string') {
      this.#askPerson(conflict, (value as { ask: string }).ask, turn);
    }
  }

  #needsDecision(kind: memory.ConflictKind): boolean {
    return this.#config.handler || this.#config.conflicts[kind] === 'escalate';
  }

  /**
   * Handles the conflict if this host wins the election. Without a coordination store, handles it
   * at once.
   */
  #runElection(conflict: memory.Conflict, turn: Turn): void {
    if (this.#config.arbiter === 'ledger') return this.#requestDecision(conflict, turn);
    // Each period of `askFor` has its own key, so that a new election can follow if the winner does
    // not resolve the conflict.
    const round = Math.floor(turn.now / this.#config.askFor);
    const key = `memory/conflict/${conflict.id}/${round}`;
    this.#electionKeys.set(conflict.id, key);
    turn.out.perform(
      `${this.name}/${conflict.id}/election`,
      coordinationActivity({ key, value: this.#host }, turn.now),
    );
  }

  #requestDecision(conflict: memory.Conflict, turn: Turn): void {
    if (this.#config.conflicts[conflict.kind] === 'escalate') this.#askPerson(conflict, null, turn);
    if (!this.#config.handler) return;
    this.#queued.add(conflict.id);
    this.#startQueuedHandlers(turn);
  }

  #startQueuedHandlers(turn: Turn): void {
    for (const id of this.#queued) {
      if (this.#inHandler.size >= MERGING_MAX) return;
      this.#queued.delete(id);
      const open = this.#open.get(id);
      if (open !== undefined) this.#callHandler(open, turn);
    }
  }

  /** Starts the activity that passes the conflict to the user's handler. */
  #callHandler(open: memory.Conflict, { now, out }: Turn): void {
    const { sides = [] } =
      [...this.#scopes.getForWrite(open.scope, out).conflicts()].find(({ id }) => id === open.id) ??
      {};
    if (sides.length === 0) return; // resolved in the meantime
    const payload: memory.ConflictToMerge = {
      ...open,
      sides: sides.map((each) => {
        const side = this.#toConflictSide(each, sides.length);
        return { ...side, object: each.object, truncated: side.text !== formatAnswer(each) };
      }),
    };
    this.#inHandler.add(open.id);
    out.perform(`${this.name}/${open.id}`, {
      name: CONFLICT_ACTIVITY,
      kind: 'idempotent',
      payload,
      fence: now,
      attempt: 1,
      deadline: now + this.#config.askFor,
    });
  }

  #askPerson(conflict: memory.Conflict, text: string | null, { now, out }: Turn): void {
    const until = now + this.#config.askFor;
    const asked = { ...conflict, question: buildQuestion(conflict, text, until) };
    this.#put(asked, out);
    for (const audience of this.#config.listeners) {
      out.send({ contract: memory.ConflictEvent, data: asked, audience, subject: conflict.scope });
    }
    out.timer(`${this.name}/${conflict.id}`, until);
  }

  #onResolveRequest(
    { conflict: id, verdict }: { conflict: string; verdict: memory.Verdict },
    incoming: MessageTurn,
  ): memory.MemoryAnswer {
    const { speaker: requester } = incoming;
    const conflict = this.#open.get(id);
    const settings = conflict === undefined ? null : this.#scopes.settings(conflict.scope);
    if (conflict === undefined || !mayRead(requester, conflict.scope, settings!)) {
      return errorAnswer(
        'not-found',
        `there is no open conflict ${id}: it was resolved, or ${requester.name} may not read it`,
      );
    }
    if (!mayWrite(requester, conflict.scope, settings!)) {
      return errorAnswer('denied', `${requester.name} has read-only access to ${conflict.scope}`);
    }
    const denied = this.#policy.refusal(incoming, conflict.scope);
    if (denied !== null) return denied;
    const answer = this.#resolve(conflict, verdict, requester.name, incoming);
    const { subject } = incoming.envelope; // the person on whose behalf the agent acts
    const attribution = { by: subject === '' ? requester.name : subject, agent: requester.name };
    if (answer.ok) {
      incoming.out.audit({
        kind: 'decision',
        body: { memory: 'resolved', conflict: id, ...attribution },
      });
    }
    return answer;
  }

  /**
   * Writes operations that apply the verdict and supersede the conflicting values that this replica
   * has. A side's `engram` is the id of its memory, and its `dot` is the id of the write.
   */
  #resolve(
    conflict: memory.Conflict,
    verdict: memory.Verdict | memory.MergedFact,
    by: string,
    { now, out }: Turn,
  ): memory.MemoryAnswer {
    const scope = this.#scopes.getForWrite(conflict.scope, out);
    const found = [...scope.conflicts()].find(({ id }) => id === conflict.id);
    if (found === undefined) {
      return errorAnswer('not-found', `conflict ${conflict.id} has already been resolved`);
    }
    const selected = selectedSide(found, verdict, this.#ownKey);
    const entryIds = new Set(found.sides.map(({ engram }) => engram));
    const [first] = entryIds;
    const mergedText =
      'text' in verdict ? verdict.text : found.sides.toReversed().map(formatAnswer).join('\n');
    const merges = 'text' in verdict || ('take' in verdict && verdict.take === 'merge');
    if (selected === null && !merges) {
      if (!('take' in verdict) || verdict.take !== 'both') {
        return errorAnswer(
          'invalid',
          `conflict ${conflict.id} has no such side: it has ${found.sides.length}, numbered from 0`,
        );
      }
      // Record the decision to keep all sides in the scope itself, so that no other replica asks
      // again.
      for (const id of entryIds) scope.change(id, [{ field: 'kept', add: found.id }], now);
      this.#close(conflict.id, by, 'both', { now, out });
      return { ok: true, scope: scope.name };
    }
    const side = found.sides.find((each) => each.dot === selected?.dot);
    const winner = side?.engram ?? first!;
    // A merge by the user's handler is made in the host's name. A host cannot be an author in an
    // agent's scope, so the host's first operator becomes the author.
    const author = selected?.author ?? (by === this.#host ? (this.#config.operators[0] ?? by) : by);
    const text = selected?.text ?? mergedText;
    if (text.length > memory.TEXT_CHARS_MAX) {
      const what = `the merged text would have ${text.length} characters, and the limit is ${memory.TEXT_CHARS_MAX}`;
      return errorAnswer('invalid', `${what}: choose a side, or give a shorter text`);
    }
    const confidence =
      selected?.confidence ?? Math.min(...found.sides.map((each) => each.confidence));
    // A fact has a subject, a relation and an object (its value). Set the object from the
    // resolution too, or it would keep one side's value.
    const objects = new Set(found.sides.flatMap(({ object: each }) => each ?? []));
    const mergedObject =
      'object' in verdict
        ? verdict.object
        : 'text' in verdict
          ? verdict.text
          : [...objects].join(', ');
    const resolvedObject = selected?.object ?? (objects.size === 0 ? null : mergedObject);
    const object =
      resolvedObject === null ? {} : { object: resolvedObject.slice(0, OBJECT_CHARS_MAX) };
    if (entryIds.size === 1 || merges) {
      scope.resolve(winner, { author, text, confidence, ...object }, now);
    }
    // Link to the quoted sides, so that erasing one of them also erases the merged text.
    const quoted = found.sides.filter(
      (each) => merges && each.engram !== winner && text.includes(each.text),
    );
    const links = quoted.map(({ engram: to }) => ({ kind: MERGED_FROM, to }));
    if (links.length > 0) {
      scope.update(winner, { author, links, sources: links.map(({ to }) => to) }, now);
    }
    // Archive the losers and their duplicates. A conflict lists only some of the duplicates, and
    // the rest would reopen it.
    const lost = found.sides
      .filter((each) => each.object !== side?.object)
      .map(({ engram }) => engram);
    const repeated = entryIds.size > 1 ? scope.findDuplicates(lost) : [];
    for (const id of new Set([...entryIds, ...repeated])) {
      if (id !== winner) scope.archive(id, true, now);
    }
    // A concurrent resolution may have archived this winner in favour of another side. Unarchive
    // the winner, so that the last resolution wins and one value always remains.
    if (entryIds.size > 1) scope.archive(winner, false, now);
    const how =
      'take' in verdict ? verdict.take : 'side' in verdict ? `side ${verdict.side}` : 'new words';
    this.#close(conflict.id, by, how, { now, out });
    return { ok: true, id: winner, scope: scope.name };
  }

  #close(id: string, by: string, how: string, { now, out }: Pick<Turn, 'now' | 'out'>): void {
    const conflict = this.#open.get(id);
    if (conflict === undefined) return;
    this.#open.delete(id);
    out.put(CONFLICT_TABLE, id, null);
    // Keep the election key for a while. Otherwise a host that sees the conflict before its
    // resolution would win a new election and ask again.
    out.timer(`${this.name}/${id}`, this.#electionKeys.has(id) ? now + this.#config.askFor : null);
    out.measure('skein_memory_conflicts_resolved_total', 1);
    for (const audience of this.#config.listeners) {
      const data = { conflict: id, scope: conflict.scope, by, how };
      out.send({ contract: memory.ResolvedEvent, data, audience, subject: conflict.scope });
    }
  }

  #releaseElection(id: string, { now, out }: Turn): void {
    const held = this.#electionKeys.get(id);
    if (held !== undefined) {
      out.perform(`${this.name}/${id}/end`, coordinationActivity({ key: held, value: null }, now));
    }
    this.#electionKeys.delete(id);
  }

  #put(conflict: memory.Conflict, out: TableEffects): void {
    this.#open.set(conflict.id, conflict);
    out.put(CONFLICT_TABLE, conflict.id, conflict);
  }

  #toConflictRecord(scope: EntryScope, { id, kind, about, sides }: FoundConflict): memory.Conflict {
    return {
      id,
      scope: scope.name,
      kind,
      about: about.slice(0, 1024),
      sides: sides.map((each) => this.#toConflictSide(each, sides.length)),
      question: null,
    };
  }

  #toConflictSide(side: FoundConflict['sides'][number], count: number): memory.ConflictSide {
    const { engram: id, author, confidence, at, key } = side;
    const text = formatAnswer(side).slice(0, Math.floor(SIDES_CHARS_MAX / count));
    return {
      id,
      author,
      text,
      confidence,
      at,
      local: key.every((byte, i) => byte === this.#ownKey[i]),
    };
  }
}

const OBJECT_CHARS_MAX = 200; // the contract's limit
// All sides together must fit in a record, even after JSON escaping.
const SIDES_CHARS_MAX = 2 * memory.TEXT_CHARS_MAX;
// Concurrent calls of the user's handler; limited so that calls that hang leave activity slots free
// for searches.
const MERGING_MAX = 16;
/**
 * The retry delay while memory entries are still being derived, since they may include a
 * resolution.
 */
const CATCH_UP_MS: Millis = 50;

/**
 * Whether the rule resolves the conflict automatically. `fork` and `escalate` leave it open. A
 * custom rule (an object) resolves only revisions of one memory, and only if its function returns
 * valid text.
 */
function isResolvedBy(rule: ConflictRule, { sides }: FoundConflict): boolean {
  if (typeof rule !== 'object') return rule !== 'fork' && rule !== 'escalate';
  return (
    sides.every(({ engram }) => engram === sides[0]!.engram) && customText(rule, sides) !== null
  );
}

export function isMergedFact(value: unknown): value is memory.MergedFact {
  const { text, object, ...rest } = (value ?? {}) as Partial<memory.MergedFact>;
  return (
    object !== undefined &&
    Object.keys(rest).length === 0 &&
    memory.LearnIntent.check({ text, object })
  );
}

function buildQuestion(
  { about, sides }: memory.Conflict,
  mergedText: string | null,
  until: Millis,
): memory.Conflict['question'] {
  const text =
    mergedText ??
    `${sides.length} memories contradict each other about ${about}. Which one is correct?`;
  return {
    text: text.slice(0, 2048),
    options: sides.length === 2 ? ['Local', 'Remote', 'Both'] : ['Newest', 'Merge', 'Both'],
    until,
  };
}

/** Returns this host's position in the order in which the scope's hosts handle the conflict. */
function hostRank(host: string, conflict: string, { replicas, members }: ScopeSettings): number {
  const own = sha256Hex(`${conflict} ${host}`);
  const others = new Set([...replicas, ...(members ?? [])].map((each) => each.host));
  others.delete(host);
  return [...others].filter((each) => sha256Hex(`${conflict} ${each}`) < own).length;
}

/**
 * What becomes of conflicts that no rule settled: they are kept as records, told to who listens, put to a handler where there is one,
 * and to a person where the rule says `escalate`. One host does it: the one that the register names, or, where hosts share none, the
 * first in an order that all of them compute from the conflict's id. When its time is over and nothing was said, the next one does.
 * An answer is an operation like any other, so two at once do no harm.
 */
import { memory } from '../../../core/contracts/index.ts';
import { type Millis, sha256Hex } from '../../../core/kernel/index.ts';
import type { Effects, Outcome, StoredRecord } from '../../../core/ports/index.ts';
import { mayRead, mayWrite, type ScopeSettings } from './access.ts';
import type { MemoryConfig } from './config.ts';
import { type ConflictRule, type FoundConflict, takenSide } from './conflicts.ts';
import { customText, saying } from './engram.ts';
import type { EngramScope } from './engram-scope.ts';
import { MERGED_FROM } from './erased-copies.ts';
import { type Handling, type Heard, no, on, type Part, register, type Turn } from './part.ts';
import type { Rights } from './rights.ts';
import type { Scopes } from './scopes.ts';

export const CONFLICT_TABLE = 'conflict';
/** Payload: a `ConflictToMerge`. Value: a verdict, a `MergedFact`, `{ ask }` to ask a person, or null to leave the conflict open. */
export const CONFLICT_ACTIVITY = 'memory.on-conflict';

export class Disputes implements Part {
  readonly name = 'conflict';
  readonly #scopes: Scopes;
  readonly #config: MemoryConfig;
  readonly #host: string;
  readonly #own: Uint8Array;
  readonly #rights: Rights;
  readonly #open: Map<string, memory.Conflict> = new Map();
  /** Keys of the register by which this host asks. */
  readonly #held: Map<string, string> = new Map();
  /** The conflicts that the handler is working on, and those that wait for it. */
  readonly #merging = new Set<string>();
  readonly #queued = new Set<string>();

  constructor(scopes: Scopes, config: MemoryConfig, host: string, own: Uint8Array, rights: Rights) {
    this.#rights = rights;
    this.#scopes = scopes;
    this.#config = config;
    this.#host = host;
    this.#own = own;
  }

  get handles(): readonly Handling[] {
    return [on(memory.ResolveIntent, (data, heard) => this.#answer(data, heard))];
  }

  load({ table, key, value }: StoredRecord, now: Millis, out: Effects): void {
    if (table !== CONFLICT_TABLE) return;
    const conflict = value as unknown as memory.Conflict;
    this.#open.set(key, conflict);
    if (!this.#asks(conflict.kind)) return;
    // The conflict may have arrived while a command had the memory open, so the handler has not seen it yet.
    const wait = this.#config.conflicts[conflict.kind] === 'escalate' ? this.#config.askFor : 0;
    out.timer(`${this.name}/${key}`, Math.max(now, conflict.question?.until ?? now + wait));
  }

  conflicts(): Iterable<memory.Conflict> {
    return this.#open.values();
  }

  /** What appeared and what ended in a scope. */
  found(scope: EngramScope, opened: readonly FoundConflict[], closed: readonly string[], turn: Turn): void {
    const { out, now } = turn;
    for (const each of closed) this.#close(each, 'memory', 'resolved', turn);
    for (const each of opened) {
      if (this.#open.has(each.id)) continue; // a host that died looks again
      out.measure('skein_memory_conflicts_total', 1);
      const rule = this.#config.conflicts[each.kind];
      if (isResolvedBy(rule, each)) {
        out.measure('skein_memory_conflicts_resolved_total', 1);
        continue;
      }
      const conflict = this.#shown(scope, each);
      this.#put(conflict, out);
      for (const audience of this.#config.listeners) {
        out.send({ contract: memory.ConflictEvent, data: conflict, audience, subject: scope.name });
      }
      if (!this.#asks(each.kind)) continue;
      const place = this.#config.arbiter === 'register' ? 0 : placeOf(this.#host, each.id, this.#scopes.settings(scope.name));
      if (place === 0) this.#contend(conflict, turn);
      else out.timer(`${this.name}/${each.id}`, now + this.#config.askFor * place);
    }
  }

  /** What was resolved just before this host died is no conflict any more. */
  lookAgain(scope: EngramScope, turn: Turn): void {
    const open = new Set([...scope.conflicts()].map(({ id }) => id));
    for (const { id, scope: name } of this.#open.values()) {
      if (name === scope.name && !open.has(id)) this.#close(id, 'memory', 'resolved', turn);
    }
  }

  /** The time for an answer is over: both stay. Or that of who was to ask is, and no word came: then we do. */
  timer(key: string, turn: Turn): void {
    const id = key.slice(this.name.length + 1);
    const conflict = this.#open.get(id);
    if (conflict === undefined) return this.#letGo(id, turn);
    if (conflict.question !== null) this.#put({ ...conflict, question: null }, turn.out);
    else if (this.#scopes.behind) turn.out.timer(key, turn.now + CATCH_UP_MS);
    else this.#contend(conflict, turn);
  }

  outcome(key: string, outcome: Outcome, turn: Turn): void {
    const [, id = '', election] = key.split('/');
    if (election === undefined) {
      this.#merging.delete(id);
      this.#mergeQueued(turn);
    }
    const conflict = this.#open.get(id);
    const value = outcome.status === 'done' ? outcome.value : null;
    if (conflict === undefined) return;
    if (election !== undefined) {
      if (value === this.#host) return this.#ask(conflict, turn);
      this.#held.delete(id);
      turn.out.timer(`${this.name}/${id}`, turn.now + this.#config.askFor);
    } else if (memory.ResolveIntent.check({ conflict: id, verdict: value }) || isMergedFact(value)) {
      this.#resolve(conflict, value as memory.Verdict, this.#host, turn);
    } else if (typeof (value as { ask?: unknown } | null)?.ask === 'string') {
      this.#question(conflict, (value as { ask: string }).ask, turn);
    }
  }

  #asks(kind: memory.ConflictKind): boolean {
    return this.#config.handler || this.#config.conflicts[kind] === 'escalate';
  }

  /** Asks if it is this host that is to. */
  #contend(conflict: memory.Conflict, turn: Turn): void {
    if (this.#config.arbiter === 'ledger') return this.#ask(conflict, turn);
    const round = Math.floor(turn.now / this.#config.askFor);
    const key = `memory/conflict/${conflict.id}/${round}`;
    this.#held.set(conflict.id, key);
    turn.out.perform(`${this.name}/${conflict.id}/election`, register({ key, value: this.#host }, turn.now));
  }

  #ask(conflict: memory.Conflict, turn: Turn): void {
    if (this.#config.conflicts[conflict.kind] === 'escalate') this.#question(conflict, null, turn);
    if (!this.#config.handler) return;
    this.#queued.add(conflict.id);
    this.#mergeQueued(turn);
  }

  #mergeQueued(turn: Turn): void {
    for (const id of this.#queued) {
      if (this.#merging.size >= MERGING_MAX) return;
      this.#queued.delete(id);
      const open = this.#open.get(id);
      if (open !== undefined) this.#merge(open, turn);
    }
  }

  #merge(open: memory.Conflict, { now, out }: Turn): void {
    const { sides = [] } = [...this.#scopes.use(open.scope, out).conflicts()].find(({ id }) => id === open.id) ?? {};
    if (sides.length === 0) return; // resolved since
    const payload: memory.ConflictToMerge = {
      ...open,
      sides: sides.map((each) => {
        const side = this.#side(each, sides.length);
        return { ...side, object: each.object, truncated: side.text !== saying(each) };
      }),
    };
    this.#merging.add(open.id);
    out.perform(`${this.name}/${open.id}`, {
      name: CONFLICT_ACTIVITY,
      kind: 'idempotent',
      payload,
      fence: now,
      attempt: 1,
      deadline: now + this.#config.askFor,
    });
  }

  #question(conflict: memory.Conflict, text: string | null, { now, out }: Turn): void {
    const until = now + this.#config.askFor;
    const asked = { ...conflict, question: questionOf(conflict, text, until) };
    this.#put(asked, out);
    for (const audience of this.#config.listeners) {
      out.send({ contract: memory.ConflictEvent, data: asked, audience, subject: conflict.scope });
    }
    out.timer(`${this.name}/${conflict.id}`, until);
  }

  #answer({ conflict: id, verdict }: { conflict: string; verdict: memory.Verdict }, heard: Heard): memory.MemoryAnswer {
    const { speaker } = heard;
    const conflict = this.#open.get(id);
    const settings = conflict === undefined ? null : this.#scopes.settings(conflict.scope);
    if (conflict === undefined || !mayRead(speaker, conflict.scope, settings!)) {
      return no('not-found', `there is no open conflict ${id}: it was resolved, or ${speaker.name} may not read it`);
    }
    if (!mayWrite(speaker, conflict.scope, settings!))
      return no('denied', `${speaker.name} has read-only access to ${conflict.scope}`);
    const denied = this.#rights.refusal(heard, conflict.scope);
    if (denied !== null) return denied;
    const answer = this.#resolve(conflict, verdict, speaker.name, heard);
    const { subject } = heard.envelope; // the person for whom the agent speaks
    const who = { by: subject === '' ? speaker.name : subject, agent: speaker.name };
    if (answer.ok) heard.out.audit({ kind: 'decision', body: { memory: 'resolved', conflict: id, ...who } });
    return answer;
  }

  /** Writes the verdict over what was seen. */
  #resolve(
    conflict: memory.Conflict,
    verdict: memory.Verdict | memory.MergedFact,
    by: string,
    { now, out }: Turn,
  ): memory.MemoryAnswer {
    const scope = this.#scopes.use(conflict.scope, out);
    const found = [...scope.conflicts()].find(({ id }) => id === conflict.id);
    if (found === undefined) return no('not-found', `conflict ${conflict.id} has already been resolved`);
    const taken = takenSide(found, verdict, this.#own);
    const engrams = new Set(found.sides.map(({ engram }) => engram));
    const [first] = engrams;
    const all = 'text' in verdict ? verdict.text : found.sides.toReversed().map(saying).join('\n');
    const merges = 'text' in verdict || ('take' in verdict && verdict.take === 'merge');
    if (taken === null && !merges) {
      if (!('take' in verdict) || verdict.take !== 'both') {
        return no('invalid', `conflict ${conflict.id} has no such side: it has ${found.sides.length}, numbered from 0`);
      }
      // Said in the scope itself, so that no other replica asks again.
      for (const id of engrams) scope.change(id, [{ field: 'kept', add: found.id }], now);
      this.#close(conflict.id, by, 'both', { now, out });
      return { ok: true, scope: scope.name };
    }
    const side = found.sides.find((each) => each.dot === taken?.dot);
    const winner = side?.engram ?? first!;
    // A host cannot be the author in an agent's scope, so what a handler merged is by the agent that it belongs to.
    const author = taken?.author ?? (by === this.#host ? (this.#config.operators[0] ?? by) : by);
    const text = taken?.text ?? all;
    if (text.length > memory.TEXT_CHARS_MAX) {
      const what = `the merged text would have ${text.length} characters, and the limit is ${memory.TEXT_CHARS_MAX}`;
      return no('invalid', `${what}: choose a side, or give a shorter text`);
    }
    const confidence = taken?.confidence ?? Math.min(...found.sides.map((each) => each.confidence));
    // A fact says what was decided, not what one side took it for.
    const objects = new Set(found.sides.flatMap(({ object: each }) => each ?? []));
    const given = 'object' in verdict ? verdict.object : 'text' in verdict ? verdict.text : [...objects].join(', ');
    const said = taken?.object ?? (objects.size === 0 ? null : given);
    const object = said === null ? {} : { object: said.slice(0, OBJECT_CHARS_MAX) };
    if (engrams.size === 1 || merges) scope.resolve(winner, { author, text, confidence, ...object }, now);
    // So that erasing a side reaches the text that was taken from it.
    const quoted = found.sides.filter((each) => merges && each.engram !== winner && text.includes(each.text));
    const links = quoted.map(({ engram: to }) => ({ kind: MERGED_FROM, to }));
    if (links.length > 0) scope.update(winner, { author, links, sources: links.map(({ to }) => to) }, now);
    // A conflict lists only some repetitions of an answer, and the others would open it again.
    const lost = found.sides.filter((each) => each.object !== side?.object).map(({ engram }) => engram);
    const repeated = engrams.size > 1 ? scope.repetitionsOf(lost) : [];
    for (const id of new Set([...engrams, ...repeated])) if (id !== winner) scope.archive(id, true, now);
    // Somebody who knew nothing of this may have put it away for another one: the last word counts, and one answer always stays.
    if (engrams.size > 1) scope.archive(winner, false, now);
    const how = 'take' in verdict ? verdict.take : 'side' in verdict ? `side ${verdict.side}` : 'new words';
    this.#close(conflict.id, by, how, { now, out });
    return { ok: true, id: winner, scope: scope.name };
  }

  #close(id: string, by: string, how: string, { now, out }: Pick<Turn, 'now' | 'out'>): void {
    const conflict = this.#open.get(id);
    if (conflict === undefined) return;
    this.#open.delete(id);
    out.put(CONFLICT_TABLE, id, null);
    // Hosts that see it later than its end would ask again if the register did not remember it for a while.
    out.timer(`${this.name}/${id}`, this.#held.has(id) ? now + this.#config.askFor : null);
    out.measure('skein_memory_conflicts_resolved_total', 1);
    for (const audience of this.#config.listeners) {
      const data = { conflict: id, scope: conflict.scope, by, how };
      out.send({ contract: memory.ResolvedEvent, data, audience, subject: conflict.scope });
    }
  }

  #letGo(id: string, { now, out }: Turn): void {
    const held = this.#held.get(id);
    if (held !== undefined) out.perform(`${this.name}/${id}/end`, register({ key: held, value: null }, now));
    this.#held.delete(id);
  }

  #put(conflict: memory.Conflict, out: Effects): void {
    this.#open.set(conflict.id, conflict);
    out.put(CONFLICT_TABLE, conflict.id, conflict);
  }

  #shown(scope: EngramScope, { id, kind, about, sides }: FoundConflict): memory.Conflict {
    return {
      id,
      scope: scope.name,
      kind,
      about: about.slice(0, 1024),
      sides: sides.map((each) => this.#side(each, sides.length)),
      question: null,
    };
  }

  #side(side: FoundConflict['sides'][number], count: number): memory.ConflictSide {
    const { engram: id, author, confidence, at, key } = side;
    const text = saying(side).slice(0, Math.floor(SIDES_CHARS_MAX / count));
    return { id, author, text, confidence, at, local: key.every((byte, i) => byte === this.#own[i]) };
  }
}

const OBJECT_CHARS_MAX = 200; // as in its contract
const SIDES_CHARS_MAX = 2 * memory.TEXT_CHARS_MAX; // all sides together fit a record, whatever JSON makes of their characters
const MERGING_MAX = 16; // handlers that hang must leave the host room for searches
const CATCH_UP_MS: Millis = 50;

/** A custom rule merges the revisions of one memory, unless it fails. */
function isResolvedBy(rule: ConflictRule, { sides }: FoundConflict): boolean {
  if (typeof rule !== 'object') return rule !== 'fork' && rule !== 'escalate';
  return sides.every(({ engram }) => engram === sides[0]!.engram) && customText(rule, sides) !== null;
}

export function isMergedFact(value: unknown): value is memory.MergedFact {
  const { text, object, ...rest } = (value ?? {}) as Partial<memory.MergedFact>;
  return object !== undefined && Object.keys(rest).length === 0 && memory.LearnIntent.check({ text, object });
}

function questionOf({ about, sides }: memory.Conflict, said: string | null, until: Millis): memory.Conflict['question'] {
  const text = said ?? `${sides.length} memories contradict each other about ${about}. Which one is correct?`;
  return {
    text: text.slice(0, 2048),
    options: sides.length === 2 ? ['Local', 'Remote', 'Both'] : ['Newest', 'Merge', 'Both'],
    until,
  };
}

/** The place of this host in the order of those that could ask. */
function placeOf(host: string, conflict: string, { replicas, members }: ScopeSettings): number {
  const own = sha256Hex(`${conflict} ${host}`);
  const others = new Set([...replicas, ...(members ?? [])].map((each) => each.host));
  others.delete(host);
  return [...others].filter((each) => sha256Hex(`${conflict} ${each}`) < own).length;
}

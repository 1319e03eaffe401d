/**
 * All scopes that this host holds: opened when they are first needed, stored in the transaction of the input that changed them, and
 * found again by the ids of their engrams. One clock stamps what is written in any of them.
 */
import type { memory } from '../../../contracts/index.ts';
import { memory as contract } from '../../../contracts/index.ts';
import { assert, concat, hex, type Json, type Millis, utf8 } from '../../../kernel/index.ts';
import type { Effects, StoredRecord } from '../../../ports/index.ts';
import type { Crypto, KeyPair } from '../../../protocol/index.ts';
import { HybridClock } from '../../../structures/index.ts';
import { ALONE, counted, isLocal, mayAuthor, maySpeakFor, type ScopeSettings, wholeOf } from './access.ts';
import { prefixOf } from './durable.ts';
import { ENGRAM_FIELDS } from './engram.ts';
import { EngramScope, type Refreshed, type ScopeRules } from './engram-scope.ts';
import { GroupKeys, type KeyBoxes, readBoxed } from './group-keys.ts';
import type { Log } from './log.ts';
import { openScope, type Quota } from './scope.ts';
import { scopeHash, type ScopeTerms } from './terms.ts';
import type { CustomFold } from './view.ts';
import { Voices } from './voices.ts';

export const AHEAD_MS_MAX = 5_000; // clocks of hosts agree within a second; what is further ahead is held, never refused

const UNIVERSAL = 'universal';
const PARTS_MAX = 1024; // of one scope
const SHOWN_MAX = 16; // engrams that are derived in one turn: a millisecond where they are sealed
const REFOLDED_MAX = 500; // operations: as long
const EARLY_EVERY: Millis = 1000;
/** By scope: what of its operations readers do not know yet. */
const UNSHOWN_TABLE = 'unshown';
const GENERATION_TABLE = 'generation';
/** Records under the scope as its hash names it, and under a host with the scope. */
const KEYED: ReadonlySet<string> = new Set(['log', UNSHOWN_TABLE, GENERATION_TABLE]);
const PAIRED: ReadonlySet<string> = new Set(['peer', 'held']);
/** Relation of the lines of a control scope that give a key to a host. */
export const GROUP_KEY = 'federation:key';

export interface ScopesOptions {
  readonly crypto: Crypto;
  /** Signs what is written on this host. */
  readonly keys: KeyPair;
  /** Known to all replicas and to nobody else: whoever knows it can make sketches lie. */
  readonly secret: Uint8Array;
  readonly boxes: KeyBoxes;
  /** See `ScopeOptions.epochSeed`. */
  readonly epochSeed?: number | undefined;
  /** Agents that are known to live on this host. */
  readonly residents: readonly string[];
  /** Keys of hosts that certify what is universal. */
  readonly voters: readonly string[];
  readonly quota: Quota;
  readonly rules: Omit<ScopeRules, 'speaker'>;
  /** Custom folds by their names. */
  readonly folds: ReadonlyMap<string, CustomFold>;
}

type Out = Pick<Effects, 'put'>;

interface Flushed extends Refreshed {
  readonly scope: EngramScope;
  /** There is something that other replicas may not have. */
  readonly moved: boolean;
  /** A host that died has looked again at all that it had not shown. */
  readonly whole: boolean;
}

export class Scopes {
  readonly #options: ScopesOptions;
  readonly #own: string;
  readonly #open: Map<string, EngramScope> = new Map();
  readonly #settings: Map<string, ScopeSettings> = new Map();
  readonly #shared: Set<string> = new Set();
  /** By the scope that they are parts of. */
  readonly #parts: Map<string, Set<string>> = new Map();
  /** Names of scopes by their logs, as ids of engrams name them. */
  readonly #homes: Map<string, string> = new Map();
  readonly #dirty: Set<EngramScope> = new Set();
  /** How often another replica took the place of a scope here; its logs are stored under keys that say it. */
  readonly #generations: Map<string, number> = new Map();
  /** Of which this host had not shown everything when it died. */
  readonly #restored: Set<EngramScope> = new Set();
  /** Of which something was erased that readers may still see. */
  readonly #erased: Set<EngramScope> = new Set();
  /** With operations whose time has not come. */
  readonly #early: Set<EngramScope> = new Set();
  /** Of sealed scopes. */
  readonly #groupKeys: Map<string, GroupKeys> = new Map();
  readonly #voices: Voices;
  readonly #clock: HybridClock = new HybridClock(AHEAD_MS_MAX);

  constructor(options: ScopesOptions) {
    this.#options = options;
    this.#own = hex(options.keys.publicKey);
    this.#voices = new Voices(options.voters);
    for (const agent of options.residents) this.#voices.met(agent, this.#own);
  }

  /** Rebuilds every scope from its operations. Answers with keys of records that are not as they were written. */
  load(records: Iterable<StoredRecord>, now: Millis, out: Out): readonly string[] {
    const logs = new Map<string, StoredRecord[]>();
    const marks = new Map<string, Json>();
    const engrams: { readonly id: string; readonly scope: string; readonly grouped: boolean }[] = [];
    for (const record of records) {
      const { table, key, value } = record;
      if (table === 'scope') this.#keep(key, value as unknown as ScopeSettings);
      else if (table === UNSHOWN_TABLE) marks.set(key, value);
      else if (table === GENERATION_TABLE) this.#generations.set(key, value as number);
      else if (table === 'log') {
        const scope = key.slice(0, key.indexOf('/'));
        const known = logs.get(scope);
        if (known === undefined) logs.set(scope, [record]);
        else known.push(record);
      } else if (table === contract.ENGRAM_TABLE) {
        const engram = value as unknown as memory.EngramRecord;
        if (engram.relation === GROUP_KEY) this.hearKey(engram);
        // Only these depend on others: the rest is as its record says.
        const fact = engram.relation !== null && this.#options.rules.functional.has(engram.relation);
        const apart = fact || engram.sources.length > 0;
        const unnamed = engram.author.startsWith('key/');
        const grouped = apart || engram.type === 'procedural' || engram.values.length > 0 || unnamed;
        if (wholeOf(engram.scope) === UNIVERSAL) this.#voices.used(engram.author);
        engrams.push({ id: key, scope: engram.scope, grouped });
      }
    }
    const damaged: string[] = [];
    for (const name of this.#settings.keys()) {
      const scope = this.#opened(name);
      const key = keyOf(scope);
      const prefix = prefixOf(scope.scope, this.#generations.get(key) ?? 0);
      damaged.push(...scope.load(logs.get(prefix) ?? [], marks.get(key), now));
      logs.delete(prefix);
      for (const log of scope.scope.logs) this.#heard(log, name);
    }
    this.#voices.moved = false; // what is stored was shown by all this
    // What another generation of a scope left, or had not finished; what belongs to none is left alone.
    const known = new Set([...this.#open.values()].map(keyOf));
    for (const [prefix, left] of logs) {
      if (known.has(prefix.slice(0, 16))) for (const { key } of left) out.put('log', key, null);
    }
    for (const { id, scope: name, grouped } of engrams) {
      const scope = this.#open.get(name);
      const replaced = scope !== undefined && marks.get(keyOf(scope)) === 'all' && damaged.length === 0;
      if (scope === undefined || (!grouped && !replaced)) continue;
      if (!scope.touch(id) && replaced) out.put(contract.ENGRAM_TABLE, id, null);
    }
    for (const scope of this.#open.values()) {
      if (marks.has(keyOf(scope))) {
        this.#dirty.add(scope); // what readers do not know yet they hear as always
        this.#restored.add(scope);
      } else scope.refresh();
    }
    return damaged;
  }

  /** Signs what is written on this host. */
  get keys(): KeyPair {
    return this.#options.keys;
  }

  /** Whether this host can merge what several write in a field of this fold. */
  folds(name: string): boolean {
    return this.#options.folds.has(name);
  }

  names(): Iterable<string> {
    return this.#settings.keys();
  }

  /** The keys of a sealed scope, for all of its parts. */
  keysOf(name: string): GroupKeys {
    const whole = wholeOf(name);
    const known = this.#groupKeys.get(whole) ?? new GroupKeys(this.#options.crypto);
    this.#groupKeys.set(whole, known);
    return known;
  }

  /** A line of a control scope that gives a key to somebody. Answers with the open scopes of which more can be read now. */
  hearKey({ scope, text }: memory.EngramRecord): readonly string[] {
    const id = scope.slice('control/'.length);
    const boxed = readBoxed(text);
    if (boxed === null) return [];
    const keys = this.keysOf(`collective/${id}`);
    keys.latest = Math.max(keys.latest, boxed.number);
    const key = this.#options.boxes.open(id, boxed);
    return key !== null && keys.learn(boxed.number, key)
      ? this.withParts(`collective/${id}`).filter((each) => this.#open.has(each))
      : [];
  }

  /** Of federations: whoever is in one reads it beside his own. */
  shared(): Iterable<string> {
    return this.#shared;
  }

  /** The scope with its parts. */
  withParts(name: string): readonly string[] {
    return [name, ...(this.#parts.get(name) ?? [])];
  }

  settings(name: string): ScopeSettings {
    return this.#settings.get(wholeOf(name)) ?? ALONE;
  }

  configure(name: string, settings: ScopeSettings, now: Millis, out: Out): void {
    const before = this.settings(name);
    this.#keep(name, settings);
    out.put('scope', name, settings as unknown as Json);
    const scope = this.#opened(name);
    if (before.former.length === 0 && settings.former.length === 0) return;
    scope.scope.relimit(now);
    this.#dirty.add(scope);
  }

  get(name: string): EngramScope | null {
    const known = this.#open.get(name);
    const whole = wholeOf(name);
    if (known !== undefined || whole === name || !this.#settings.has(whole)) return known ?? null;
    // Another host began a part of what both hold.
    const parts = this.#parts.get(whole) ?? new Set();
    if (parts.size >= PARTS_MAX) return null;
    this.#parts.set(whole, parts.add(name));
    return this.#opened(name);
  }

  /** To write into it: it is stored with what changes. */
  use(name: string, out: Out): EngramScope {
    if (!this.#settings.has(name)) this.configure(name, ALONE, 0, out);
    const scope = this.#opened(name);
    this.#dirty.add(scope);
    return scope;
  }

  /** For a snapshot of this scope, beside the one that is read. */
  arriving(name: string): EngramScope {
    return this.#make(name, (this.#generations.get(keyOf(this.#opened(name))) ?? 0) + 1);
  }

  /** What arrived is the scope from now on. Answers with the one that it was, for `tidy`. */
  replace(name: string, scope: EngramScope, { now, out }: { readonly now: Millis; readonly out: Out }): EngramScope {
    const before = this.#opened(name);
    const key = keyOf(scope);
    const generation = (this.#generations.get(key) ?? 0) + 1;
    this.#generations.set(key, generation);
    out.put(GENERATION_TABLE, key, generation);
    this.#open.set(name, scope);
    scope.scope.relimit(now); // somebody may have left since
    this.#dirty.delete(before);
    this.#early.delete(before);
    this.#erased.delete(before);
    this.#restored.delete(before);
    this.#restored.add(scope); // conflicts that the snapshot ended are closed once all of it is shown
    this.#dirty.add(scope);
    for (const log of scope.scope.logs) this.#heard(log, name);
    return before;
  }

  /** Takes back what was stored of a scope that was replaced, a record at a time. */
  *tidy(before: EngramScope, put: Out['put']): Generator<void, void> {
    const now = this.#opened(before.name);
    for (const record of before.scope.fold.records()) {
      const id = before.idOf(record);
      if (!now.touch(id)) put(contract.ENGRAM_TABLE, id, null);
      yield;
    }
    yield* before.logs.forget((key) => put('log', key, null));
  }

  /** The scope that holds this engram. */
  of(id: string): EngramScope | null {
    return this.#open.get(this.#homes.get(id.slice(0, 16)) ?? '') ?? null;
  }

  /** Signs and stores what was written or taken since the last call, and shows what was written here; with `more` also a portion of the
   *  rest that readers do not know yet. */
  flush(now: Millis, out: Out, more: boolean): readonly Flushed[] {
    const all: Flushed[] = [];
    const work = { left: more ? SHOWN_MAX : 0 };
    for (const scope of this.#early) {
      if (!more && scope.scope.refolding) continue; // it came at once, and goes on in turns of its own
      scope.scope.release(now);
      this.#dirty.add(scope);
    }
    for (const scope of this.#dirty) {
      const erased = [...scope.scope.changed].some((log) => [...log.rewritten].some((each) => log.stripped.has(each)));
      scope.sign();
      const moved = scope.scope.changed.size > 0;
      for (const log of scope.scope.changed) this.#heard(log, scope.name);
      if (more && scope.scope.refold(REFOLDED_MAX)) work.left = 0;
      const refreshed = scope.refresh(work);
      // Once more when the last engram that had the words is gone: then the file is cleaned for good.
      if (erased) this.#erased.add(scope);
      if (erased || (this.#erased.has(scope) && !scope.behind)) out.put(contract.ERASED_TABLE, keyOf(scope), scope.name);
      if (!scope.behind) this.#erased.delete(scope);
      for (const engram of refreshed.engrams) {
        this.#homes.set(engram.id.slice(0, 16), scope.name);
        out.put(contract.ENGRAM_TABLE, engram.id, engram as unknown as Json);
      }
      for (const id of refreshed.gone) out.put(contract.ENGRAM_TABLE, id, null);
      scope.logs.save((key, value) => out.put('log', key, value));
      const mark = scope.mark();
      if (mark !== undefined) out.put(UNSHOWN_TABLE, keyOf(scope), mark);
      if (!scope.behind) this.#dirty.delete(scope);
      const whole = !scope.behind && this.#restored.delete(scope);
      if (scope.scope.early().length > 0) this.#early.add(scope);
      else this.#early.delete(scope);
      all.push({ ...refreshed, scope, moved, whole });
    }
    for (const name of this.#voices.moved ? this.withParts(UNIVERSAL) : []) {
      const scope = this.#open.get(name);
      if (scope === undefined) continue;
      scope.lookAgain();
      this.#dirty.add(scope);
    }
    this.#voices.moved = false;
    return all;
  }

  /** Readers do not know everything yet. */
  get behind(): boolean {
    return this.#dirty.size > 0;
  }

  /** When there is more to do for `flush`, whatever else happens. */
  next(now: Millis): Millis | null {
    if (this.behind) return now + 1; // somebody else comes first
    return this.#early.size > 0 ? now + EARLY_EVERY : null;
  }

  #heard({ tag, name: { author } }: Log, scope: string): void {
    this.#homes.set(tag, scope);
    if (scope.startsWith('agent/')) this.#voices.met(wholeOf(scope), hex(author));
  }

  #keep(name: string, settings: ScopeSettings): void {
    this.#settings.set(name, settings);
    for (const { agent, key } of settings.members ?? []) this.#voices.met(agent, key);
    const whole = wholeOf(name);
    if (whole !== name) this.#parts.set(whole, (this.#parts.get(whole) ?? new Set()).add(name));
    if (settings.members !== null) this.#shared.add(name);
  }

  #opened(name: string): EngramScope {
    const known = this.#open.get(name) ?? this.#make(name, null);
    this.#open.set(name, known);
    return known;
  }

  /** `generation`: null for the one that is stored. */
  #make(name: string, generation: number | null): EngramScope {
    const { crypto: primitives, keys, secret, rules, quota, folds, epochSeed } = this.#options;
    const { sealed } = this.settings(name);
    const terms = termsOf(name, sealed);
    const salt = new DataView(
      primitives.hash(concat(utf8('skein memory salt 1'), secret, scopeHash(terms, primitives))).slice().buffer,
    );
    const opened = openScope(terms, {
      crypto: primitives,
      clock: this.#clock,
      quota,
      salt: [salt.getInt32(0), salt.getInt32(4)],
      stepwise: true,
      epochSeed,
      folds,
      ...(isLocal(name) ? { cells: 1 } : {}),
      ...(sealed ? { keys: this.keysOf(name) } : {}),
      limit: ({ author, epoch }) => counted(hex(author), epoch, this.settings(name)),
      admits: ({ author }) => {
        const key = hex(author);
        return key === this.#own || mayAuthor(key, name, this.settings(name));
      },
    });
    assert(opened.ok, `cannot open a memory scope: ${opened.ok ? '' : opened.message}`);
    const texts = new WeakMap<Uint8Array, string>(); // the same bytes with every operation of a log
    const speaker: ScopeRules['speaker'] = (key, named) => {
      const text = texts.get(key) ?? hex(key);
      texts.set(key, text);
      if (text === this.#own) return named;
      const elsewhere = wholeOf(name) === UNIVERSAL && !this.#voices.maySpeakFor(text, named);
      return !elsewhere && maySpeakFor(text, named, name, this.settings(name)) ? named : null;
    };
    const stored = this.#generations.get(hex(opened.scope.hash.subarray(0, 8))) ?? 0;
    return new EngramScope(opened.scope, keys, { ...rules, speaker }, generation ?? stored);
  }
}

/** Which records of a host are about a scope, its parts included. `names`: scopes that the host has. */
export function recordsOf(scope: string, names: readonly string[], primitives: Crypto): (record: StoredRecord) => boolean {
  const parts = new Set(names.filter((each) => wholeOf(each) === scope));
  const keys = new Set([...parts].map((name) => hex(scopeHash(termsOf(name), primitives).subarray(0, 8))));
  return ({ table, key, value }) => {
    if (table === 'scope') return parts.has(key);
    if (KEYED.has(table)) return keys.has(key.slice(0, 16));
    if (PAIRED.has(table)) return parts.has(key.slice(key.indexOf(' ') + 1));
    return parts.has((value as { readonly scope?: string } | null)?.scope ?? '');
  };
}

function termsOf(name: string, sealed = false): ScopeTerms {
  // What is taken back stays so: a concurrent edit would bring back half a memory, without its type or subject.
  return { name, fields: ENGRAM_FIELDS, deleteWins: true, sealed };
}

/** As records name it. */
function keyOf({ scope }: EngramScope): string {
  return hex(scope.hash.subarray(0, 8));
}

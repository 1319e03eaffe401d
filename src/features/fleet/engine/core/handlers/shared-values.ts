/**
 * Stores a large value once if several steps of a message return it. A step's result is JSON text.
 * If the result, or a string, array or object in it, is identical to one that an earlier step
 * stored, the entry has `null` in its place and a reference to that step.
 *
 * A reference never leaves its step log, which only grows and is deleted as a whole. It cannot
 * point to the message's data, which a retry may replace while the log stays. No user value can
 * pass for a reference, because a step's own result is always stored as text.
 */
import { getField, type Json } from '../../../../../core/kernel/index.ts';
import type { StepEntry } from './steps.ts';

const SHARED_FIELD = '$skein.shared.v1';
const SHARED_CHARS_MIN = 1024;
const PLACEHOLDER = 'null';
const PRUNED = '"[pruned]"';

/**
 * A range in the whole result of the log entry `index`. That result has `chars` characters, which
 * guards against a wrong entry.
 */
type Source = readonly [index: number, chars: number, start: number, end: number];
/** `at` is the offset of the placeholder in `text`. */
type Reference = readonly [at: number, ...source: Source];

/** `text` stays valid JSON, so that encrypted fields are still found in it. */
interface SharedResult {
  readonly [SHARED_FIELD]: readonly Reference[];
  readonly text: string;
}

/** The results of one step log. */
export class SharedValues {
  /** The large results, whole and by the index of their entry. */
  readonly #results = new Map<number, string>();
  /** The results that `share` may refer to, and has not searched for large values yet. */
  #unsearched: number[] = [];
  readonly #sources = new Map<string, Source>();

  /**
   * Returns the entry with its whole result. Call it for each entry in the order of writing. An
   * entry that refers to a missing one, as in a partly pruned history, is returned unchanged; see
   * `isSharedResult`.
   */
  restore(index: number, entry: StepEntry): StepEntry {
    this.#results.delete(index); // a history uses an index again after the message was restarted
    if (entry.is !== 'ended' || entry.kind !== 'step') return entry;
    const isShared = isSharedResult(entry.value);
    const value = isShared ? this.#expand(entry.value as unknown as SharedResult) : entry.value;
    if (typeof value !== 'string') return entry;
    if (value.length >= SHARED_CHARS_MIN) {
      this.#results.set(index, value);
      this.#unsearched.push(index);
    }
    return isShared ? { ...entry, value } : entry;
  }

  /** Like `restore`, for display: the text `[pruned]` stands for each value of a missing entry. */
  restoreReadably(index: number, entry: StepEntry): StepEntry {
    const whole = this.restore(index, entry);
    if (whole.is !== 'ended' || whole.kind !== 'step' || !isSharedResult(whole.value)) return whole;
    return { ...whole, value: this.#expand(whole.value as unknown as SharedResult, PRUNED)! };
  }

  /**
   * Call when a run starts. It then refers only to its own results. Otherwise pruning could remove
   * a value from the history although a much later step has returned it.
   */
  beginRun(): void {
    this.#unsearched = [];
    this.#sources.clear();
  }

  /** The stored form of a step's result, given as the output of `JSON.stringify`. */
  share(result: string): Json {
    if (result.length < SHARED_CHARS_MIN) return result;
    for (const index of this.#unsearched.splice(0)) {
      this.#addSources(index, this.#results.get(index)!);
    }
    if (this.#sources.size === 0) return result;
    const references: Reference[] = [];
    let text = '';
    let copied = 0;
    for (const [start, end] of largeValues(result)) {
      const source = start < copied ? undefined : this.#sources.get(result.slice(start, end));
      if (source === undefined) continue;
      text += result.slice(copied, start);
      references.push([text.length, ...source]);
      text += PLACEHOLDER;
      copied = end;
    }
    return references.length === 0
      ? result
      : { [SHARED_FIELD]: references, text: text + result.slice(copied) };
  }

  #addSources(index: number, result: string): void {
    for (const [start, end] of largeValues(result)) {
      const value = result.slice(start, end);
      if (!this.#sources.has(value)) this.#sources.set(value, [index, result.length, start, end]);
    }
  }

  #expand(
    { [SHARED_FIELD]: references, text }: SharedResult,
    missing?: string,
  ): string | undefined {
    let whole = '';
    let copied = 0;
    for (const [at, index, chars, start, end] of references) {
      const source = this.#results.get(index);
      const value = source?.length === chars ? source.slice(start, end) : missing;
      if (value === undefined) return undefined;
      whole += text.slice(copied, at) + value;
      copied = at + PLACEHOLDER.length;
    }
    return whole + text.slice(copied);
  }
}

/** Restores the entries of many step logs, as a history has them. */
export class SharedValuesByItem {
  readonly #logs = new Map<string, SharedValues>();

  restore(item: string, index: number, entry: StepEntry): StepEntry {
    return this.#log(item).restore(index, entry);
  }

  restoreReadably(item: string, index: number, entry: StepEntry): StepEntry {
    return this.#log(item).restoreReadably(index, entry);
  }

  #log(item: string): SharedValues {
    if (!this.#logs.has(item)) this.#logs.set(item, new SharedValues());
    return this.#logs.get(item)!;
  }
}

/** Whether the value of an operation of the kind `step` still refers to other entries. */
export function isSharedResult(value: unknown): boolean {
  return getField(value, SHARED_FIELD) !== undefined;
}

/**
 * The ranges of the large strings, arrays and objects in JSON text. A container precedes its
 * contents.
 */
function largeValues(json: string): (readonly [start: number, end: number])[] {
  const found: [start: number, end: number][] = [];
  const open: number[] = [];
  for (let at = 0; at < json.length; at++) {
    const char = json[at];
    let start = at;
    if (char === '"') at = closingQuote(json, at);
    else if (char === '[' || char === '{') open.push(at);
    else if (char === ']' || char === '}') start = open.pop() ?? at;
    // A colon follows a key, for which the placeholder cannot stand.
    if (at + 1 - start >= SHARED_CHARS_MIN && json[at + 1] !== ':') found.push([start, at + 1]);
  }
  return found.toSorted(([a], [b]) => a - b);
}

function closingQuote(json: string, opening: number): number {
  for (let at = json.indexOf('"', opening + 1); at >= 0; at = json.indexOf('"', at + 1)) {
    let backslashes = 0;
    while (json[at - backslashes - 1] === '\\') backslashes += 1;
    if (backslashes % 2 === 0) return at;
  }
  return json.length - 1;
}

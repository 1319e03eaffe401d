/**
 * Decides inclusion between JSON Schema `pattern`s by treating them as regular languages, and finds
 * the shortest counterexample. It supports the regular subset of JavaScript's syntax: classes,
 * groups, alternation, quantifiers, and anchors at the ends. Any other pattern is reported as
 * unsupported. Patterns are compiled to NFAs (Thompson, 1968) and determinized on the fly by subset
 * construction.
 */

type Range = readonly [from: number, to: number];
type Node =
  | { readonly kind: 'set'; readonly ranges: readonly Range[] }
  | { readonly kind: 'sequence' | 'choice'; readonly parts: readonly Node[] }
  | { readonly kind: 'repeat'; readonly part: Node; readonly min: number; readonly max: number };

/**
 * The most states in one NFA. A character class repeated 1,000 times fits, but deeply nested
 * quantifiers do not.
 */
const STATES_MAX = 4000;
/**
 * The most state sets that `stringsIncluded` explores in one call. Beyond that, its answer is
 * `not known`.
 */
const STEPS_MAX = 20_000;
const CODE_MAX = 0x10_ff_ff;
const ANY: readonly Range[] = [[0, CODE_MAX]];
const DIGIT: readonly Range[] = [[48, 57]];
const WORD: readonly Range[] = [...DIGIT, [65, 90], [95, 95], [97, 122]];
const SPACE: readonly Range[] = [
  [9, 13],
  [32, 32],
  [0xa0, 0xa0],
  [0x16_80, 0x16_80],
  [0x20_00, 0x20_0a],
  [0x20_28, 0x20_29],
  [0x20_2f, 0x20_2f],
  [0x20_5f, 0x20_5f],
  [0x30_00, 0x30_00],
  [0xfe_ff, 0xfe_ff],
];
const LINE_ENDS: readonly Range[] = [
  [10, 10],
  [13, 13],
  [0x20_28, 0x20_29],
];

class NotRegular extends Error {}

/**
 * A nondeterministic finite automaton (NFA). `empty` lists each state's epsilon transitions, and
 * `end` is the accepting state.
 */
export interface Language {
  /** Each state's transitions, as code point ranges and a target state. */
  readonly edges: readonly (readonly {
    readonly ranges: readonly Range[];
    readonly to: number;
  }[])[];
  readonly empty: readonly (readonly number[])[];
  readonly start: number;
  readonly end: number;
}

const cache = new Map<string, Language | null>();
const CACHE_SIZE_MAX = 1000; // the cache is cleared when it reaches this size

/**
 * The NFA of the strings for which `RegExp(source, 'u').test` is true, or null if the pattern is
 * unsupported or too large.
 */
export function compilePattern(source: string): Language | null {
  const before = cache.get(source);
  if (before !== undefined) return before;
  if (cache.size >= CACHE_SIZE_MAX) cache.clear();
  const language = buildNfa(() => new PatternParser(source).pattern());
  cache.set(source, language);
  return language;
}

/** A pattern that matches exactly these strings. */
export function exactStringsPattern(words: readonly string[]): string {
  return `^(?:${words.map((word) => word.replaceAll(/[\\^$.*+?()[\]{}|/]/g, '\\$&')).join('|')})$`;
}

/** The NFA of all strings of `min` to `max` code points, or null if it would be too large. */
export function lengthLanguage(min: number, max: number): Language | null {
  if (min > STATES_MAX / 2 || (max !== Infinity && max > STATES_MAX / 2)) return null;
  return buildNfa(() => ({ kind: 'repeat', part: { kind: 'set', ranges: ANY }, min, max }));
}

export type Inclusion =
  | { readonly answer: 'yes' }
  | { readonly answer: 'no'; readonly example: string }
  | { readonly answer: 'not known' };

/**
 * Whether `outer` accepts every string that all the `inner` languages accept. It runs the automata
 * in parallel in a breadth-first search, so the `example` of a `no` is a shortest one.
 *
 * A null `outer` is the empty language. The answer is then `no` with a string that all of `inner`
 * accept, or `yes` if there is no such string.
 */
export function stringsIncluded(inner: readonly Language[], outer: Language | null): Inclusion {
  const all = outer === null ? inner : [...inner, outer];
  const letters = representatives(all);
  const start = all.map((language) => epsilonClosure(language, [language.start]));
  const queue: { readonly sets: readonly (readonly number[])[]; readonly text: string }[] = [
    { sets: start, text: '' },
  ];
  const seen = new Set([stateSetsKey(start)]);
  for (let at = 0; at < queue.length; at++) {
    if (at > STEPS_MAX) return { answer: 'not known' };
    const { sets, text } = queue[at]!;
    const inside = inner.every((language, i) => sets[i]!.includes(language.end));
    const outside = outer === null || !sets.at(-1)!.includes(outer.end);
    if (inside && outside) return { answer: 'no', example: text };
    for (const letter of letters) {
      const next = all.map((language, i) => step(language, sets[i]!, letter));
      if (inner.some((_, i) => next[i]!.length === 0)) continue;
      const key = stateSetsKey(next);
      if (seen.has(key)) continue;
      seen.add(key);
      queue.push({ sets: next, text: text + String.fromCodePoint(letter) });
    }
  }
  return { answer: 'yes' };
}

const stateSetsKey = (sets: readonly (readonly number[])[]): string =>
  sets.map((set) => set.join(',')).join(';');

/** The states reachable from `states` through epsilon transitions, sorted. */
function epsilonClosure(language: Language, states: readonly number[]): number[] {
  const found = new Set(states);
  for (const state of found) for (const next of language.empty[state]!) found.add(next);
  return [...found].toSorted((a, b) => a - b);
}

function step(language: Language, states: readonly number[], letter: number): number[] {
  const next: number[] = [];
  for (const state of states) {
    for (const { ranges, to } of language.edges[state]!) {
      if (ranges.some(([from, until]) => letter >= from && letter <= until)) next.push(to);
    }
  }
  return next.length === 0 ? next : epsilonClosure(language, next);
}

/**
 * Divides the code points into ranges that all transitions treat alike, and picks one code point
 * from each, printable if possible. The search then only needs to try these.
 */
function representatives(languages: readonly Language[]): number[] {
  const boundaries = new Set([0]);
  for (const language of languages) {
    for (const { ranges } of language.edges.flat()) {
      for (const [from, until] of ranges) {
        boundaries.add(from);
        if (until < CODE_MAX) boundaries.add(until + 1);
      }
    }
  }
  const sorted = [...boundaries].toSorted((a, b) => a - b);
  const letters = sorted.map((from, i) => {
    const until = (sorted[i + 1] ?? CODE_MAX + 1) - 1;
    // Prefer "a", "A", "0", "-", space and "!", so that examples are easy to read.
    const readable = [97, 65, 48, 45, 32, 33].find((letter) => letter >= from && letter <= until);
    if (readable !== undefined) return readable;
    // Avoid lone surrogates if the range has other code points.
    if (from >= 0xd8_00 && from <= 0xdf_ff) return until > 0xdf_ff ? 0xe0_00 : from;
    return from < 33 && until >= 33 ? 33 : from;
  });
  return [...new Set(letters)].toSorted((a, b) => rank(a) - rank(b) || a - b);
}

/**
 * The sort order of code points: "a", "A" and "0" first, then other printable ASCII, then the rest.
 */
const rank = (letter: number): number =>
  letter === 97 || letter === 65 || letter === 48 ? 0 : letter > 32 && letter < 127 ? 1 : 2;

/**
 * Builds the NFA of the syntax tree that `read` returns. Returns null if the pattern is unsupported
 * or too large.
 */
function buildNfa(read: () => Node): Language | null {
  const edges: { ranges: readonly Range[]; to: number }[][] = [];
  const empty: number[][] = [];
  const newState = (): number => {
    if (edges.length >= STATES_MAX) throw new NotRegular();
    edges.push([]);
    empty.push([]);
    return edges.length - 1;
  };
  /** Adds the states for `node`, starting at `from`, and returns its end state. */
  const addStates = (node: Node, from: number): number => {
    switch (node.kind) {
      case 'set': {
        const to = newState();
        edges[from]!.push({ ranges: node.ranges, to });
        return to;
      }
      case 'sequence':
        return node.parts.reduce((at, part) => addStates(part, at), from);
      case 'choice': {
        const to = newState();
        for (const part of node.parts) {
          const begin = newState();
          empty[from]!.push(begin);
          empty[addStates(part, begin)]!.push(to);
        }
        return to;
      }
      case 'repeat': {
        let at = from;
        for (let i = 0; i < node.min; i++) at = addStates(node.part, at);
        if (node.max === Infinity) {
          const loop = newState();
          empty[at]!.push(loop);
          empty[addStates(node.part, loop)]!.push(loop);
          return loop;
        }
        const to = newState();
        for (let i = node.min; i < node.max; i++) {
          empty[at]!.push(to);
          at = addStates(node.part, at);
        }
        empty[at]!.push(to);
        return to;
      }
    }
  };
  try {
    const start = newState();
    const end = addStates(read(), start);
    return { edges, empty, start, end };
  } catch (error) {
    if (error instanceof NotRegular) return null;
    throw error;
  }
}

const COUNT_MAX = 2000;
const NESTING_MAX = 64;

/** Parses a pattern. Throws `NotRegular` at the first unsupported construct. */
class PatternParser {
  readonly #letters: readonly string[];
  #at = 0;
  #depth = 0;

  constructor(source: string) {
    this.#letters = Array.from(source);
  }

  /**
   * Parses the whole pattern. An alternative without `^` or `$` may be preceded or followed by any
   * text.
   */
  pattern(): Node {
    const anything: Node = {
      kind: 'repeat',
      part: { kind: 'set', ranges: ANY },
      min: 0,
      max: Infinity,
    };
    const alternatives: Node[] = [];
    do {
      const begins = this.#consume('^');
      const part = this.#sequence();
      const ends = this.#consume('$');
      alternatives.push({
        kind: 'sequence',
        parts: [...(begins ? [] : [anything]), part, ...(ends ? [] : [anything])],
      });
    } while (this.#consume('|'));
    if (this.#at < this.#letters.length) throw new NotRegular();
    return { kind: 'choice', parts: alternatives };
  }

  #choice(): Node {
    this.#depth += 1;
    if (this.#depth > NESTING_MAX) throw new NotRegular();
    const parts = [this.#sequence()];
    while (this.#consume('|')) parts.push(this.#sequence());
    this.#depth -= 1;
    return { kind: 'choice', parts };
  }

  #sequence(): Node {
    const parts: Node[] = [];
    for (;;) {
      const next = this.#letters[this.#at];
      if (next === undefined || next === '|' || next === ')' || next === '$') {
        return { kind: 'sequence', parts };
      }
      parts.push(this.#quantified(this.#atom()));
    }
  }

  #quantified(part: Node): Node {
    let bounds: readonly [number, number] | null = null;
    if (this.#consume('*')) {
      bounds = [0, Infinity];
    } else if (this.#consume('+')) {
      bounds = [1, Infinity];
    } else if (this.#consume('?')) {
      bounds = [0, 1];
    } else if (this.#consume('{')) {
      const text = this.#readUntil('}');
      const match = /^(\d{1,6})(?:(,)(\d{1,6})?)?$/.exec(text);
      if (match === null) throw new NotRegular();
      const min = Number(match[1]);
      bounds = [
        min,
        match[2] === undefined ? min : match[3] === undefined ? Infinity : Number(match[3]),
      ];
    }
    if (bounds === null) return part;
    this.#consume('?'); // a lazy quantifier matches the same strings
    const [min, max] = bounds;
    if (min > COUNT_MAX || (max !== Infinity && (max > COUNT_MAX || max < min))) {
      throw new NotRegular();
    }
    return { kind: 'repeat', part, min, max };
  }

  #atom(): Node {
    const letter = this.#letters[this.#at++]!;
    if (letter === '(') {
      if (this.#consume('?') && !this.#consume(':')) throw new NotRegular();
      const inside = this.#choice();
      if (!this.#consume(')')) throw new NotRegular();
      return inside;
    }
    if (letter === '[') return { kind: 'set', ranges: this.#characterClass() };
    if (letter === '.') return { kind: 'set', ranges: complement(LINE_ENDS) };
    if (letter === '\\') return { kind: 'set', ranges: this.#escape(false) };
    if ('^$*+?{}]'.includes(letter)) throw new NotRegular();
    return { kind: 'set', ranges: [[letter.codePointAt(0)!, letter.codePointAt(0)!]] };
  }

  #characterClass(): readonly Range[] {
    const negated = this.#consume('^');
    const ranges: Range[] = [];
    for (;;) {
      if (this.#at >= this.#letters.length) throw new NotRegular();
      if (this.#consume(']')) break;
      const first = this.#classMember();
      if (this.#letters[this.#at] === '-' && this.#letters[this.#at + 1] !== ']') {
        this.#at += 1;
        const last = this.#classMember();
        const from = first[0]?.[0];
        const until = last[0]?.[1];
        const single =
          first.length === 1 &&
          last.length === 1 &&
          first[0]![0] === first[0]![1] &&
          last[0]![0] === last[0]![1];
        if (!single || from === undefined || until === undefined || from > until) {
          throw new NotRegular();
        }
        ranges.push([from, until]);
      } else {
        ranges.push(...first);
      }
    }
    return negated ? complement(ranges) : ranges;
  }

  #classMember(): readonly Range[] {
    const letter = this.#letters[this.#at++];
    if (letter === undefined) throw new NotRegular();
    if (letter === '\\') return this.#escape(true);
    return [[letter.codePointAt(0)!, letter.codePointAt(0)!]];
  }

  #escape(inClass: boolean): readonly Range[] {
    const letter = this.#letters[this.#at++] ?? '';
    const one = (code: number): readonly Range[] => [[code, code]];
    const classes: Readonly<Record<string, readonly Range[]>> = {
      d: DIGIT,
      D: complement(DIGIT),
      w: WORD,
      W: complement(WORD),
      s: SPACE,
      S: complement(SPACE),
    };
    const single: Readonly<Record<string, number>> = { n: 10, r: 13, t: 9, f: 12, v: 11 };
    if (Object.hasOwn(classes, letter)) return classes[letter]!;
    if (Object.hasOwn(single, letter)) return one(single[letter]!);
    if (letter === 'x' || letter === 'u') {
      const braces = letter === 'u' && this.#consume('{');
      const size = letter === 'x' ? 2 : 4;
      const text = braces
        ? this.#readUntil('}')
        : this.#letters.slice(this.#at, (this.#at += size)).join('');
      if (!/^[0-9a-fA-F]+$/.test(text) || (!braces && text.length !== size)) throw new NotRegular();
      const code = Number.parseInt(text, 16);
      // The `u` flag joins escaped surrogate pairs, which is not modelled here.
      if (code > CODE_MAX || (code >= 0xd8_00 && code <= 0xdf_ff)) throw new NotRegular();
      return one(code);
    }
    if ('^$\\.*+?()[]{}|/'.includes(letter) && letter !== '') return one(letter.codePointAt(0)!);
    // 45 is the code of "-".
    if (inClass && letter === '-') return one(45);
    throw new NotRegular(); // \b, backreferences, Unicode properties and so on
  }

  #consume(letter: string): boolean {
    if (this.#letters[this.#at] !== letter) return false;
    this.#at += 1;
    return true;
  }

  #readUntil(letter: string): string {
    const end = this.#letters.indexOf(letter, this.#at);
    if (end === -1) throw new NotRegular();
    const text = this.#letters.slice(this.#at, end).join('');
    this.#at = end + 1;
    return text;
  }
}

function complement(ranges: readonly Range[]): readonly Range[] {
  const out: Range[] = [];
  let from = 0;
  for (const [first, last] of ranges.toSorted((a, b) => a[0] - b[0])) {
    if (first > from) out.push([from, first - 1]);
    from = Math.max(from, last + 1);
  }
  if (from <= CODE_MAX) out.push([from, CODE_MAX]);
  return out;
}

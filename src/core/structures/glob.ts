/**
 * Glob matching on repository paths, used for claims (the paths that a task may change). A claim is
 * a security decision on untrusted paths, which is why no library is used. Patterns run as a
 * nondeterministic automaton in O(path x pattern) without backtracking, and unsupported syntax is
 * rejected when the pattern is compiled.
 *
 *   *           any characters except /
 *   ?           one character except /
 *   [a-z]       one character of the class; [!a-z] negates it
 *   {a,b}       either alternative
 *   **          as a whole segment, any number of segments
 *   \x          the literal character x
 *   a/          everything below the directory a
 *   src/parser  that file, or everything below that directory (also after wildcards in earlier segments)
 *
 * Unlike in a shell, wildcards also match a leading dot.
 */

export type Glob =
  | {
      readonly ok: true;
      readonly pattern: string;
      readonly literal: boolean;
      matches(path: string): boolean;
    }
  | { readonly ok: false; readonly why: string };

const PATTERN_MAX = 1024; // longer than any realistic path
const ALTERNATIVES_MAX = 64; // each {a,b} doubles the count, so this allows six pairs

/**
 * `any` is `?`, and `star` is `*`. `segments` is a `**` segment that is followed by a slash, and
 * `rest` is a final `**`.
 */
type Token =
  | { readonly kind: 'character'; readonly code: number }
  | { readonly kind: 'any' | 'star' | 'segments' | 'rest' }
  | {
      readonly kind: 'class';
      readonly not: boolean;
      readonly ranges: readonly (readonly [number, number])[];
    };

const SLASH = 47;

class InvalidPatternError extends Error {}

/**
 * Compiles a pattern. An invalid one gives `ok: false` instead of an exception. `literal` is true
 * if the pattern is one path without wildcards.
 */
export function compileGlob(pattern: string): Glob {
  try {
    const automata = parsePattern(pattern);
    // A plain path compiles to two automata: one for the path itself, and one for everything below
    // it.
    const literal =
      automata.length === 2 && automata[0]!.every((token) => token.kind === 'character');
    return {
      ok: true,
      pattern,
      literal,
      matches: (path) => automata.some((tokens) => matches(tokens, path.normalize('NFC'))),
    };
  } catch (error) {
    if (error instanceof InvalidPatternError) return { ok: false, why: error.message };
    throw error;
  }
}

/**
 * Validates and normalizes a pattern. Returns one token list for each alternative that it stands
 * for.
 */
function parsePattern(pattern: string): Token[][] {
  if (pattern.length > PATTERN_MAX) {
    throw new InvalidPatternError(`is longer than ${PATTERN_MAX} characters`);
  }
  let text = pattern
    .trim()
    .normalize('NFC')
    .replace(/\/{2,}/g, '/');
  while (text.startsWith('./')) text = text.slice(2);
  if (text === '' || text === '.') {
    throw new InvalidPatternError('is empty: use ** to match everything');
  }
  if (text.startsWith('!')) {
    throw new InvalidPatternError('starts with !: negated patterns are not supported');
  }
  if (text.startsWith('/')) {
    throw new InvalidPatternError('starts with /: paths are relative to the repository root');
  }
  if (text.includes('\0')) throw new InvalidPatternError('contains a NUL character');
  if (text.split('/').includes('..')) {
    throw new InvalidPatternError('contains .., which points outside the repository');
  }
  return expandBraces(text).flatMap((one) => {
    if (one.startsWith('/') || one.split('/').includes('..')) {
      throw new InvalidPatternError('points outside the repository');
    }
    if (one.endsWith('/')) return [tokenize(`${one}**`)];
    const last = one.slice(one.lastIndexOf('/') + 1);
    // A last segment without wildcards may name a directory, so also match everything below it.
    return /[*?[]/.test(last) ? [tokenize(one)] : [tokenize(one), tokenize(`${one}/**`)];
  });
}

/** Expands braces, including nested ones: `{a,b}c` gives `ac` and `bc`. */
function expandBraces(text: string): string[] {
  let expanded: string[] = [''];
  for (let i = 0; i < text.length; i++) {
    const char = text[i]!;
    if (char === '}') throw new InvalidPatternError('has a } without {');
    if (char === '\\' || char === '[') {
      const end = char === '\\' ? i + 1 : endOfClass(text, i);
      const part = text.slice(i, end + 1);
      expanded = expanded.map((start) => start + part);
      i = end;
    } else if (char === '{') {
      const { options, end } = splitBraceGroup(text, i);
      const inner = options.flatMap((option) => expandBraces(option));
      if (expanded.length * inner.length > ALTERNATIVES_MAX) {
        throw new InvalidPatternError(`has more than ${ALTERNATIVES_MAX} alternatives`);
      }
      expanded = expanded.flatMap((start) => inner.map((option) => start + option));
      i = end;
    } else {
      expanded = expanded.map((start) => start + char);
    }
  }
  return expanded;
}

function splitBraceGroup(text: string, open: number): { options: string[]; end: number } {
  const options: string[] = [];
  let depth = 0;
  let from = open + 1;
  for (let i = open; i < text.length; i++) {
    const char = text[i]!;
    if (char === '\\') {
      i++;
    } else if (char === '[') {
      i = endOfClass(text, i);
    } else if (char === '{') {
      if (++depth > 4) throw new InvalidPatternError('nests braces deeper than 4');
    } else if (char === ',' && depth === 1) {
      options.push(text.slice(from, i));
      from = i + 1;
    } else if (char === '}' && --depth === 0) {
      options.push(text.slice(from, i));
      return { options, end: i };
    }
  }
  throw new InvalidPatternError('has a { without }');
}

function endOfClass(text: string, open: number): number {
  let i = open + 1;
  if (text[i] === '!' || text[i] === '^') i++;
  if (text[i] === ']') i++; // a leading ] is a member of the class, as in []a]
  while (i < text.length && text[i] !== ']') i += text[i] === '\\' ? 2 : 1;
  if (i >= text.length) throw new InvalidPatternError('has a [ without ]');
  return i;
}

function tokenize(text: string): Token[] {
  const tokens: Token[] = [];
  for (let i = 0; i < text.length; i++) {
    const char = text[i]!;
    if (char === '*') {
      let end = i;
      while (text[end] === '*') end++;
      const isGlobstar = end - i === 2 && (i === 0 || text[i - 1] === '/');
      if (isGlobstar && end === text.length) {
        tokens.push({ kind: 'rest' });
      } else if (isGlobstar && text[end] === '/') {
        // Consecutive **/ segments collapse into one.
        if (tokens.at(-1)?.kind !== 'segments') tokens.push({ kind: 'segments' });
        end++;
      } else {
        tokens.push({ kind: 'star' });
      }
      i = end - 1;
    } else if (char === '?') {
      tokens.push({ kind: 'any' });
    } else if (char === '[') {
      const end = endOfClass(text, i);
      tokens.push(parseCharacterClass(text.slice(i + 1, end)));
      i = end;
    } else {
      if (char === '\\' && ++i >= text.length) throw new InvalidPatternError('ends in a backslash');
      const code = text.codePointAt(i)!;
      tokens.push({ kind: 'character', code });
      if (code > 0xffff) i++;
    }
  }
  return tokens;
}

function parseCharacterClass(body: string): Token {
  const not = body.startsWith('!') || body.startsWith('^');
  const codes = Array.from(not ? body.slice(1) : body, (char) => char.codePointAt(0)!);
  const ranges: [number, number][] = [];
  for (let i = 0; i < codes.length; i++) {
    // 92 is the code of a backslash, and 45 that of "-".
    if (codes[i] === 92 && i + 1 < codes.length) i++;
    const low = codes[i]!;
    if (codes[i + 1] === 45 && i + 2 < codes.length) {
      i += 2;
      if (codes[i] === 92 && i + 1 < codes.length) i++;
      if (codes[i]! < low) throw new InvalidPatternError('has a character range in reverse order');
      ranges.push([low, codes[i]!]);
    } else {
      ranges.push([low, low]);
    }
  }
  return { kind: 'class', not, ranges };
}

/**
 * Simulates the automaton. State i is active if the first i tokens can match the part of the path
 * read so far.
 */
function matches(pattern: readonly Token[], path: string): boolean {
  const end = pattern.length;
  let active = new Uint8Array(end + 1);
  let next = new Uint8Array(end + 1);
  // Activates a state. If its token can match the empty string, the next state is activated too.
  const enter = (set: Uint8Array, at: number): void => {
    set[at] = 1;
    while (at < end && (pattern[at]!.kind === 'star' || pattern[at]!.kind === 'segments')) {
      set[++at] = 1;
    }
  };
  enter(active, 0);
  for (const char of path) {
    const code = char.codePointAt(0)!;
    next.fill(0);
    for (let at = 0; at < end; at++) {
      if (active[at] === 0) continue;
      const token = pattern[at]!;
      switch (token.kind) {
        case 'character':
          if (token.code === code) enter(next, at + 1);
          break;
        case 'any':
          if (code !== SLASH) enter(next, at + 1);
          break;
        case 'class':
          if (
            code !== SLASH &&
            token.ranges.some(([low, high]) => code >= low && code <= high) !== token.not
          ) {
            enter(next, at + 1);
          }
          break;
        case 'star':
          if (code !== SLASH) enter(next, at);
          break;
        case 'segments': // only a slash can end the skipped segments
          next[at] = 1;
          if (code === SLASH) enter(next, at + 1);
          break;
        case 'rest':
          next[at] = 1;
          next[end] = 1;
          break;
      }
    }
    [active, next] = [next, active];
  }
  return active[end] === 1;
}

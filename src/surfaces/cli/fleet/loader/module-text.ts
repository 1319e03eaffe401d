/**
 * Finds the imports, exports and identifiers of a JavaScript module from its tokens, which is much
 * cheaper than loading a parser. The fleet loader uses them to decide how to load a file.
 */
import jsTokens from 'js-tokens';

export interface Span {
  readonly start: number;
  readonly end: number;
}

/**
 * One `name as alias` entry of a declaration. Its span includes the following comma. `name` is
 * `default` for a default import and `*` for a namespace import.
 */
export interface Binding extends Span {
  readonly name: string;
  readonly alias: string;
}

/**
 * One of `import … from`, `export { … }`, `export { … } from` and `export * from`. For
 * `export * from`, the binding's name and alias are both `*`. `specifier` is the module after
 * `from`, or null if there is none.
 */
export interface Declaration extends Span {
  readonly kind: 'import' | 'export';
  readonly specifier: string | null;
  readonly bindings: readonly Binding[];
}

interface Token extends Span {
  readonly type: string;
  readonly value: string;
}

const DECLARATION_KEYWORDS = new Set(['const', 'let', 'var', 'function', 'class']);
const SEPARATOR = '\0';

export class ModuleText {
  readonly declarations: Declaration[] = [];
  /** The identifiers that occur outside `declarations`, except property names. */
  readonly names = new Set<string>();
  readonly hasProposedSyntax: boolean;
  /**
   * Emptied by the constructor: they take over ten times the memory of the code, and the loader
   * keeps every module's text.
   */
  readonly #tokens: Token[] = [];
  readonly #joinedTokens: string;

  constructor(code: string) {
    let start = 0;
    for (const { type, value } of jsTokens(code)) {
      if (!/Comment|WhiteSpace|LineTerminator/.test(type)) {
        this.#tokens.push({ type, value, start, end: start + value.length });
      }
      start += value.length;
    }
    for (let i = 0; i < this.#tokens.length; i++) {
      const before = this.#tokenText(i - 1);
      const value = this.#tokenText(i);
      const after = this.#tokenText(i + 1);
      const isProperty =
        before === '.' || before === '?.' || (after === ':' && (before === '{' || before === ','));
      if (this.#tokens[i]!.type !== 'IdentifierName' || isProperty) continue;
      const last =
        value === 'import' || value === 'export' ? this.#readDeclaration(i, value) : null;
      if (last === null) this.names.add(value);
      else i = last;
    }
    this.hasProposedSyntax = this.#detectProposedSyntax();
    this.#joinedTokens = joinTokens(this.#tokens.map(({ value }) => value));
    this.#tokens.length = 0;
  }

  /** Whether the code contains this sequence of tokens, such as `import`, `.`, `meta`. */
  has(...values: readonly string[]): boolean {
    return this.#joinedTokens.includes(joinTokens(values));
  }

  /**
   * Whether the module expects `name` to be a global. It does if it uses the name without
   * declaring, assigning, destructuring or importing it. A name that is tested with `typeof` is
   * optional, so it does not count.
   */
  assumes(name: string): boolean {
    return (
      this.names.has(name) &&
      ![...DECLARATION_KEYWORDS, 'typeof'].some((word) => this.has(word, name)) &&
      !this.has(name, '=') &&
      !this.has(name, '}', '=') &&
      !this.has('{', name, ',') &&
      !this.declarations.some(({ bindings }) => bindings.some(({ alias }) => alias === name))
    );
  }

  /**
   * Detects decorators, auto-accessors and `using`, which pass Node's type stripping but are syntax
   * errors in V8. `accessor` and `using` are also valid variable names, so they count only if a
   * space and an identifier follow.
   */
  #detectProposedSyntax(): boolean {
    // A V8 that has `DisposableStack` supports `using` too.
    const words = 'DisposableStack' in globalThis ? ['accessor'] : ['accessor', 'using'];
    return this.#tokens.some(
      ({ value, end }, i) =>
        value === '@' ||
        (words.includes(value) &&
          this.#tokenText(i - 1) !== '.' &&
          this.#tokens[i + 1]?.start === end + 1 &&
          /^(?!(?:in|of|as|from|instanceof)$)[#\p{ID_Start}$_]/u.test(this.#tokenText(i + 1))),
    );
  }

  #tokenText(index: number): string {
    return this.#tokens[index]?.value ?? '';
  }

  /**
   * Records the declaration that starts at token `first`. Returns the index of its last token, or
   * null if none starts there.
   */
  #readDeclaration(first: number, kind: Declaration['kind']): number | null {
    const tokens = this.#tokens;
    const bindings: Binding[] = [];
    let i = first + 1;
    const readBinding = (name: string): void => {
      const { start } = tokens[i]!;
      if (this.#tokenText(i + 1) === 'as') i += 2;
      const alias = unquoted(this.#tokenText(i));
      if (this.#tokenText(i + 1) === ',') i += 1;
      bindings.push({ name, alias, start, end: tokens[i]?.end ?? start });
      i += 1;
    };
    if (kind === 'import' && tokens[i]?.type === 'IdentifierName') readBinding('default');
    if (this.#tokenText(i) === '*') {
      readBinding('*');
    } else if (this.#tokenText(i) === '{') {
      for (i += 1; i < tokens.length && this.#tokenText(i) !== '}';) {
        readBinding(unquoted(this.#tokenText(i)));
      }
      i += 1;
    } else if (bindings.length === 0) {
      return null;
    }
    const hasSource = this.#tokenText(i) === 'from' && tokens[i + 1]?.type === 'StringLiteral';
    if (i > tokens.length || (!hasSource && kind === 'import')) return null;
    const specifier = hasSource ? unquoted(this.#tokenText(i + 1)) : null;
    let last = hasSource ? i + 1 : i - 1;
    // Includes import attributes, as in `with { type: 'json' }`.
    if (this.#tokenText(last + 1) === 'with') {
      while (last < tokens.length - 1 && this.#tokenText(++last) !== '}');
    }
    this.declarations.push({
      kind,
      specifier,
      bindings,
      start: tokens[first]!.start,
      end: tokens[last]!.end,
    });
    return last;
  }
}

function joinTokens(values: readonly string[]): string {
  return SEPARATOR + values.join(SEPARATOR) + SEPARATOR;
}

function unquoted(token: string): string {
  return /^["']/.test(token) ? token.slice(1, -1) : token;
}

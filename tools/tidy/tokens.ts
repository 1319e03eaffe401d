/**
 * Tokens and imports of a source file. TypeScript 7 has no compiler API, so the rules read tokens.
 */
import { lex } from '../../src/features/runs/checks/io/selection/js-lexer.ts';

export interface Token {
  readonly kind: 'word' | 'number' | 'string' | 'regex' | 'punctuator' | 'comment';
  /**
   * A string comes without its quotes. Each run of text in a template is one string, and its `${}`
   * parts are tokens of their own.
   */
  readonly text: string;
  readonly line: number;
}

export function tokenize(source: string): readonly Token[] {
  return lex(source).map(({ kind, text, line }) => ({
    kind: kind === 'template' ? 'string' : kind,
    text,
    line,
  }));
}

export interface Import {
  readonly specifier: string;
  readonly line: number;
  /** `import('x')`: at run time, and a promise. */
  readonly dynamic: boolean;
  /** Only for the compiler: nothing is loaded. */
  readonly typesOnly: boolean;
  /** As the other file calls them; `*` for all at once, none where the clause does not say. */
  readonly names: readonly string[];
}

/** Every `import ... from 'x'`, `export ... from 'x'`, `import 'x'` and `import('x')`. */
export function importsOf(tokens: readonly Token[]): readonly Import[] {
  const imports: Import[] = [];
  for (let i = 0; i < tokens.length; i++) {
    const token = tokens[i]!;
    if (token.kind !== 'string' || i === 0) continue;
    const before = tokens[i - 1]!;
    const dynamic =
      before.text === '(' && tokens[i - 2]?.text === 'import' && tokens[i - 3]?.text !== '.';
    const from = before.kind === 'word' && before.text === 'from' && closesClause(tokens[i - 2]);
    const bare = before.kind === 'word' && before.text === 'import';
    if (dynamic || from || bare) {
      imports.push({
        specifier: token.text,
        line: token.line,
        dynamic,
        ...(from ? clauseOf(tokens, i - 1) : ALL),
      });
    }
  }
  return imports;
}

function closesClause(token: Token | undefined): boolean {
  return token !== undefined && (token.kind === 'word' || token.text === '}' || token.text === '*');
}

const ALL = { names: [], typesOnly: false } as const;

/** `{ type A, b as c } from`: A and b. */
function clauseOf(tokens: readonly Token[], from: number): Pick<Import, 'names' | 'typesOnly'> {
  let start = from;
  while (start > 0 && !['import', 'export'].includes(tokens[start]!.text)) start -= 1;
  const clause = tokens.slice(start + 1, from);
  const typesOnly = clause[0]?.text === 'type' && clause[1]?.text !== 'from';
  if (clause[typesOnly ? 1 : 0]?.text === '*') return { names: ['*'], typesOnly };
  const words = clause
    .slice(typesOnly ? 1 : 0)
    .filter(({ kind }) => kind === 'word' || kind === 'punctuator');
  const names = words.flatMap(({ text }, i) => {
    const isName = /[\w$]/.test(text) && text !== 'as' && words[i - 1]?.text !== 'as';
    return isName && (text !== 'type' || words[i + 1]?.text === ',') ? [text] : [];
  });
  return { names, typesOnly };
}

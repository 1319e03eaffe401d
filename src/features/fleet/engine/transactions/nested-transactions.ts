/**
 * Rewrites the statements with which code inside `ctx.transaction` begins and ends transactions of
 * its own into savepoints.
 */
import { InvalidOptionError } from '../../../../core/kernel/index.ts';
import { asFinal } from '../failures.ts';

const SAVEPOINT = 'SAVEPOINT skein_nested';

/**
 * The tokens of PostgreSQL's lexer that can hide a keyword or a semicolon, and the words that can
 * hide the start of such a token.
 */
const TOKEN =
  /--.*|\/\*|[eE]'(?:[^'\\]|\\[^]|'')*'?|'[^']*'|"[^"]*"|(\$(?:[\p{L}_][\p{L}\d_]*)?\$)[^]*?\1|[\p{L}_][\p{L}\d_$]*|;/gu;
const HAS_KEYWORD = /\b(?:begin|transaction|commit|end|rollback|abort)\b/i;
const LEVEL = /isolation level (?:serializable|repeatable read|read (?:un)?committed)/;
const MODES = `(?: (?:${LEVEL.source}|read only|read write|(?:not )?deferrable))*`;
const BEGIN = new RegExp(`^(?:begin(?: work| transaction)?|start transaction)${MODES}$`);
const SET_MODES = new RegExp(`^set transaction${MODES}$`);
const COMMIT = /^(?:commit|end)(?: work| transaction)?(?: and no chain)?$/;
const ROLLBACK = /^(?:rollback|abort)(?: work| transaction)?(?: and no chain)?$/;
const OTHER_ENDING =
  /^(?:(?:commit|end|rollback|abort)(?: work| transaction)? and chain|prepare transaction)$/;

export interface Rewritten {
  readonly text: string;
  /**
   * Call if the server has refused the text. The code then rolls back what it has begun or has
   * failed to commit.
   */
  readonly onFailure: () => void;
}

export class NestedTransactions {
  #depth = 0;
  /** How many of the levels belong to a text that has failed, perhaps only after its `COMMIT`. */
  #doubtful = 0;
  /** Whether the last statement began a nested transaction. */
  #hasJustBegun = false;

  get isOpen(): boolean {
    return this.#depth > this.#doubtful;
  }

  /** @throws InvalidOptionError if the text would end the step's own transaction. */
  rewrite(text: string): Rewritten {
    let deepest = this.#depth;
    const statements = HAS_KEYWORD.test(text) ? splitStatements(text) : [{ text, words: 'other' }];
    const rewritten = statements.map((statement) => {
      const replacement = statement.words === '' ? undefined : this.#replace(statement.words);
      deepest = Math.max(deepest, this.#depth);
      return replacement ?? statement.text;
    });

    const depth = this.#depth;
    const onFailure = (): void => {
      if (ROLLBACK.test(statements[0]!.words)) return;
      this.#depth += deepest - depth;
      this.#doubtful += deepest - depth;
    };
    return { text: rewritten.join(';'), onFailure };
  }

  #replace(words: string): string | undefined {
    const hasJustBegun = this.#hasJustBegun;
    this.#hasJustBegun = BEGIN.test(words);
    if (this.#hasJustBegun) {
      this.#depth += 1;
      return beginWithModes(words);
    }
    if (hasJustBegun && SET_MODES.test(words)) {
      return `RELEASE ${SAVEPOINT}; ${beginWithModes(words)}`;
    }

    const isCommit = COMMIT.test(words);
    const isEnding = isCommit || ROLLBACK.test(words);
    if (OTHER_ENDING.test(words) || (isEnding && this.#depth === 0)) throw endedItself();
    if (!isEnding) return undefined;
    this.#depth -= 1;
    this.#doubtful = Math.max(0, this.#doubtful - 1);
    return isCommit ? `RELEASE ${SAVEPOINT}` : `ROLLBACK TO ${SAVEPOINT}; RELEASE ${SAVEPOINT}`;
  }
}

export function endedItself(): Error {
  return asFinal(
    new InvalidOptionError(
      'the function of ctx.transaction must not end the transaction itself: give each COMMIT or ROLLBACK a BEGIN of its own',
    ),
  );
}

/**
 * Only the outer transaction has an isolation level. The server refuses to change it after the
 * first query.
 */
function beginWithModes(words: string): string {
  const [level] = LEVEL.exec(words) ?? [];
  const statements = [SAVEPOINT];
  if (level !== undefined) statements.unshift(`SET TRANSACTION ${level}`);
  if (words.includes('read only')) statements.push('SET TRANSACTION READ ONLY');
  return statements.join('; ');
}

/** `words` are a statement's keywords and unquoted names, in lower case. */
function splitStatements(text: string): { readonly text: string; readonly words: string }[] {
  const statements: { text: string; words: string }[] = [];
  const tokens = new RegExp(TOKEN);
  let words: string[] = [];
  let start = 0;
  // The body of a function can be `BEGIN ATOMIC a; b; END`.
  let isInBody = false;
  for (let match = tokens.exec(text); match !== null; match = tokens.exec(text)) {
    const [token] = match;
    if (token === '/*') {
      tokens.lastIndex = endOfComment(text, tokens.lastIndex);
    } else if (token === ';' && !isInBody) {
      statements.push({ text: text.slice(start, match.index), words: words.join(' ') });
      words = [];
      start = tokens.lastIndex;
    } else if (/^(?:\w+|;)$/.test(token)) {
      const word = token.toLowerCase();
      if (word === 'atomic' && words.at(-1) === 'begin') isInBody = true;
      if (word === 'end' && (words.at(-1) === ';' || words.at(-1) === 'atomic')) isInBody = false;
      words.push(word);
    }
  }
  statements.push({ text: text.slice(start), words: words.join(' ') });
  return statements;
}

/** Block comments nest. */
function endOfComment(text: string, from: number): number {
  const marks = /\/\*|\*\//g;
  marks.lastIndex = from;
  for (let depth = 1; depth > 0;) {
    const match = marks.exec(text);
    if (match === null) return text.length;
    depth += match[0] === '/*' ? 1 : -1;
  }
  return marks.lastIndex;
}

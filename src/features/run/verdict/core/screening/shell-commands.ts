/** Splits shell text into simple commands, well enough to see which programs and files it names. It never throws. */
import { unquote } from '../../../../../core/kernel/shell-quote.ts';

export interface SimpleCommand {
  /** The unquoted words. The target of a redirection is left out, except that of `<`. */
  readonly words: readonly string[];
  /**
   * True if the command's output is being examined: it is inside `$(...)`, or is piped into a comparison such as grep or diff.
   */
  readonly isExamined: boolean;
}

const COMPARISON = /^(e?grep|rg|diff|cmp|jq)$/;
const TOKEN = /\\\r?\n|\$\(|\|\||&&|\d?>>?&?|[;&|()`\n<]|"(?:[^"\\]|\\[^])*"|'[^']*'|[^\S\n]+|(?:[^\s;&|()`<>"'$\\]|\\.)+|[^]/gy;

export function simpleCommands(text: string): SimpleCommand[] {
  const found: SimpleCommand[] = [];
  /** The stack of enclosing commands, for subshells and substitutions. */
  const outer: { words: string[]; word: string | null; closer: string; isSubstitution: boolean }[] = [];
  let words: string[] = [];
  let word: string | null = null;
  let isRedirected = false;
  // The index in `found` of the first command of the current pipeline.
  let pipeStart = 0;

  const endWord = (): void => {
    if (word === null) return;
    if (!isRedirected) words.push(word);
    word = null;
    isRedirected = false;
  };
  const endCommand = (isPiped: boolean): void => {
    endWord();
    if (COMPARISON.test(words[0] ?? '')) {
      for (; pipeStart < found.length; pipeStart++) found[pipeStart] = { ...found[pipeStart]!, isExamined: true };
    }
    if (words.length > 0) found.push({ words, isExamined: outer.at(-1)?.isSubstitution === true });
    if (!isPiped) pipeStart = found.length;
    words = [];
  };

  const tokens = new RegExp(TOKEN);
  for (let match = tokens.exec(text); match !== null; match = tokens.exec(text)) {
    const token = match[0];
    if (token.startsWith('#') && word === null) {
      const end = text.indexOf('\n', match.index);
      tokens.lastIndex = end < 0 ? text.length : end;
    } else if (token === outer.at(-1)?.closer) {
      endCommand(false);
      const enclosing = outer.pop()!;
      words = enclosing.words;
      // The output of a substitution is unknown, so the placeholder `$_` stands for it in the enclosing word.
      word = enclosing.isSubstitution ? `${enclosing.word ?? ''}$_` : null;
    } else if (token === '$(' || token === '(' || token === '`') {
      outer.push({ words, word, closer: token === '`' ? '`' : ')', isSubstitution: token !== '(' });
      words = [];
      word = null;
    } else if (/^(\|\|?|&&?|[;)\n])$/.test(token)) {
      endCommand(token === '|');
    } else if (/^\d?>/.test(token)) {
      endWord();
      isRedirected = true;
    } else if (/^(\\\r?\n|\s+|<)$/.test(token)) {
      endWord();
    } else {
      word = (word ?? '') + unquote(token);
    }
  }

  endCommand(false);
  return found;
}

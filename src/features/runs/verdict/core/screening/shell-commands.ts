/**
 * Splits shell text into simple commands, well enough to see which programs and files it names. It
 * never throws.
 */
import { shellTokens } from '../../../../../core/kernel/shell-tokens.ts';

export interface SimpleCommand {
  /** The unquoted words. The target of a redirection is left out, except that of `<`. */
  readonly words: readonly string[];
  /**
   * True if the command's output is being examined: it is inside `$(...)`, or is piped into a
   * comparison such as grep or diff.
   */
  readonly isExamined: boolean;
}

const COMPARISON = /^(e?grep|rg|diff|cmp|jq)$/;

export function simpleCommands(text: string): SimpleCommand[] {
  const found: SimpleCommand[] = [];
  /** The stack of enclosing commands, for subshells and substitutions. */
  const outer: {
    words: string[];
    word: string | null;
    isRedirected: boolean;
    closer: string;
    isSubstitution: boolean;
  }[] = [];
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
      for (; pipeStart < found.length; pipeStart++) {
        found[pipeStart] = { ...found[pipeStart]!, isExamined: true };
      }
    }
    if (words.length > 0) found.push({ words, isExamined: outer.at(-1)?.isSubstitution === true });
    if (!isPiped) pipeStart = found.length;
    words = [];
  };

  // A quoted substitution is data, as in `test "$(cat result)" = 1`. The file that it reads is no
  // part of the check.
  const tokens = shellTokens(text.replaceAll('\r\n', '\n'), { quotedSubstitutions: false });
  for (const { kind, source: token, value } of tokens) {
    if (kind === 'comment' || kind === 'continuation') continue;
    if (kind === 'space') {
      endWord();
    } else if (kind !== 'operator') {
      word = (word ?? '') + value;
    } else if (token === outer.at(-1)?.closer) {
      endCommand(false);
      const enclosing = outer.pop()!;
      words = enclosing.words;
      isRedirected = enclosing.isRedirected && enclosing.isSubstitution;
      // The output of a substitution is unknown, so the placeholder `$_` stands for it in the
      // enclosing word.
      word = enclosing.isSubstitution ? `${enclosing.word ?? ''}$_` : null;
    } else if (token === '$(' || token === '(' || token === '`') {
      outer.push({
        words,
        word,
        isRedirected,
        closer: token === '`' ? '`' : ')',
        isSubstitution: token !== '(',
      });
      words = [];
      word = null;
      isRedirected = false;
    } else if (token === '<' || token.includes('>')) {
      endWord();
      isRedirected = token !== '<';
    } else {
      endCommand(token === '|');
    }
  }

  endCommand(false);
  return found;
}

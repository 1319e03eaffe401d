/** Splits a command line into commands and words without running a shell. */
import { type ShellToken, shellTokens } from '../../../../core/kernel/shell-tokens.ts';

/**
 * Splits at whitespace, honouring shell quotes and backslashes. Returns null if a quote is not
 * closed. There are no operators or expansions, so `--allowedTools=Bash(git:*)` and `"costs $5"`
 * are passed through literally.
 */
export function splitWords(line: string): string[] | null {
  const tokens = shellTokens(line, { comments: false, quotedSubstitutions: false });
  if (tokens.some(({ kind }) => kind === 'stray')) return null;
  return wordTokens(tokens).map((word) => word.map(({ value }) => value).join(''));
}

/** Returns the commands of an `&&` chain, or null if the line has any other shell syntax. */
export function splitChain(line: string): string[] | null {
  const commands = split(shellTokens(line), (token) => isOperator(token, ['&&']));
  return commands.every(isSimpleCommand)
    ? commands.map((command) => sourceText(command).trim())
    : null;
}

/** Splits at the given operators, such as `;`. The parts keep their quotes. */
export function splitAtOperators(line: string, operators: readonly string[]): string[] {
  return split(shellTokens(line, { quotedSubstitutions: false }), (token) =>
    isOperator(token, operators),
  ).map(sourceText);
}

function isSimpleCommand(tokens: readonly ShellToken[]): boolean {
  const words = wordTokens(tokens).map(sourceText);
  // A brace on its own groups commands, unlike those of `{a,b}` and `${name}`.
  return words.length > 0 && !words.includes('{') && !words.includes('}') && !tokens.some(isSyntax);
}

function isSyntax({ kind, source, quote }: ShellToken): boolean {
  if (kind === 'text') return quote === '"' && source.includes('`'); // a command substitution
  if (kind === 'space') return source.includes('\r');
  return kind === 'operator' || kind === 'comment' || kind === 'stray';
}

function wordTokens(tokens: readonly ShellToken[]): ShellToken[][] {
  const joined = tokens.filter(({ kind }) => kind !== 'continuation');
  return split(joined, (token) => token.kind === 'space' || isOperator(token, ['\n'])).filter(
    (word) => word.length > 0,
  );
}

function split(
  tokens: readonly ShellToken[],
  isSeparator: (token: ShellToken) => boolean,
): ShellToken[][] {
  const parts: ShellToken[][] = [[]];
  for (const token of tokens) {
    if (isSeparator(token)) parts.push([]);
    else parts.at(-1)!.push(token);
  }
  return parts;
}

const isOperator = ({ kind, source }: ShellToken, among: readonly string[]): boolean =>
  kind === 'operator' && among.includes(source);
const sourceText = (tokens: readonly ShellToken[]): string =>
  tokens.map(({ source }) => source).join('');

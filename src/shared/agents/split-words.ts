/** Splits a command line into commands and words without running a shell. */
import { SHELL_QUOTED, unquote } from '../../core/kernel/shell-quote.ts';

/** An unclosed quote, an operator, a comment, or a brace that groups commands, unlike those of `{a,b}` and `${name}`. */
const SYNTAX = /['"|;&<>()\n\r]|(?:^|\s)(?:#|[{}](?:\s|$))/;

/**
 * Splits at whitespace, honouring shell quotes and backslashes. Returns null if a quote is not closed. There are no operators or
 * expansions, so `--allowedTools=Bash(git:*)` and `"costs $5"` are passed through literally.
 */
export function splitWords(line: string): string[] | null {
  if (/['"\\]/.test(maskQuoted(line))) return null;
  return splitUnquoted(line, /\s+/g).flatMap((word) => (word === '' ? [] : unquote(word)));
}

/** Returns the commands of an `&&` chain, or null if the line has any other shell syntax. */
export function splitChain(line: string): string[] | null {
  // The shell substitutes commands inside double quotes too.
  const expanded = line.replace(SHELL_QUOTED, (text) => (text.startsWith('"') ? text.replaceAll(/\\[^]/g, '_') : '_'));
  const parts = splitUnquoted(line, /&&/g);
  const isPlain = !/`|\$\(/.test(expanded) && parts.every((part) => part.trim() !== '' && !SYNTAX.test(maskQuoted(part)));
  return isPlain ? parts.map((part) => part.trim()) : null;
}

/** Splits at the matches of a global pattern that are neither quoted nor escaped. The parts keep their quotes. */
export function splitUnquoted(line: string, separator: RegExp): string[] {
  const matches = [...maskQuoted(line).matchAll(separator)];
  const starts = [0, ...matches.map((match) => match.index + match[0].length)];
  return starts.map((start, at) => line.slice(start, matches[at]?.index));
}

const maskQuoted = (line: string): string => line.replace(SHELL_QUOTED, (text) => '_'.repeat(text.length));

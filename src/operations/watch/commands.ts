/** Reads what a comment asks of `skein watch`: a `/skein` command, or a message that is addressed to the agent. */
import { editDistance } from '../../core/kernel/index.ts';

export type Command =
  | { readonly name: 'retry' | 'reject' | 'status' }
  /** `change` is the hash of the held change, or a prefix of it. */
  | { readonly name: 'approve'; readonly change?: string }
  | { readonly name: 'budget'; readonly usd: number }
  /** Also stands for a command that is unknown or incomplete, which is then in `unknown`. */
  | { readonly name: 'help'; readonly unknown?: string };

export interface ParsedComment {
  readonly command: Command | null;
  /** The comment without its command. */
  readonly text: string;
  /** How `text` is addressed to the agent, if it is. */
  readonly address: 'prefix' | 'mention' | null;
}

export const BUDGET_USD_MAX = 1_000_000;
const PREFIX = /^\s*(?:@[\w.[\]-]+[\s,:]+)?`?\/skein(?=$|[\s`:,])[\s:,]*/i;
const FENCE = /^ {0,3}(`{3,}|~{3,})/;
const BUDGET = /^budget\s+\$?(\d+(?:\.\d+)?)(?:\s*(?:usd|\$))?$/i;
const NAMES = ['retry', 'approve', 'reject', 'budget', 'status', 'help'];

/** `account` is Skein's account on the forge, or the empty string. Quotations and code blocks address nobody. */
export function parseComment(comment: string, account: string): ParsedComment {
  const lines = comment.split(/\r?\n/);
  const prose = proseLines(lines);
  const at = prose.find((i) => PREFIX.test(lines[i]!));
  if (at === undefined) {
    const isMentioned = account !== '' && prose.some((i) => mentions(lines[i]!, account));
    return { command: null, text: comment.trim(), address: isMentioned ? 'mention' : null };
  }
  const line = lines[at]!.replace(PREFIX, '');
  const withLine = (rest: string): string => lines.with(at, rest).join('\n').trim();
  const [retry] = /^retry(?![\w-])[`.!,:]*/i.exec(line) ?? [];
  if (retry !== undefined) return { command: { name: 'retry' }, text: withLine(line.slice(retry.length)), address: 'prefix' };
  const [approve, change] = /^approve(?![\w-])[ \t]*`?([0-9a-f]{7,64}\b)?[`.!,:]*/i.exec(line) ?? [];
  if (approve !== undefined) {
    const named = change === undefined ? {} : { change: change.toLowerCase() };
    return { command: { name: 'approve', ...named }, text: withLine(line.slice(approve.length)), address: null };
  }
  const words = line
    .replaceAll('`', '')
    .trim()
    .replace(/[.!?]+$/, '');
  const usd = Number(BUDGET.exec(words)?.[1]);
  if (usd <= BUDGET_USD_MAX) return { command: { name: 'budget', usd }, text: withLine(''), address: null };
  const name = words.toLowerCase();
  // The instruction, or the reason for a rejection, may be on the lines that follow.
  const hasMore = lines.slice(at + 1).some((one) => one.trim() !== '');
  const isCommand = name === 'status' || name === 'help' || /^budget\b/.test(name) || (isCommandLike(name) && !hasMore);
  if (!isCommand) return { command: null, text: withLine(line), address: 'prefix' };
  const isKnown = name === 'reject' || name === 'status' || name === 'help';
  const command: Command = isKnown ? { name } : { name: 'help', ...(words === '' ? {} : { unknown: words }) };
  return { command, text: withLine(''), address: null };
}

/** One word is a command, perhaps a mistyped one. With a hash or a number, it is work for the agent unless it resembles a command. */
function isCommandLike(words: string): boolean {
  const [, word, argument] = /^([a-z-]*)(\s+\$?[\da-f.]+)?$/.exec(words) ?? [];
  return word !== undefined && (argument === undefined || NAMES.some((name) => editDistance(word, name) <= 1));
}

/** The name by which people mention an account. That of an app has no `[bot]`. */
export function mentionName(account: string): string {
  return `@${account.replace(/\[bot\]$/, '')}`;
}

function mentions(line: string, account: string): boolean {
  const found = line.replaceAll(/`[^`]*`/g, '').match(/(?<![\w/.@-])@[\w-]+(?:\.[\w-]+)*/g) ?? [];
  return found.some((name) => name.toLowerCase() === mentionName(account));
}

/** The indexes of the lines outside quotations and fenced code. */
function proseLines(lines: readonly string[]): number[] {
  let fence: string | null = null;
  return lines.flatMap((line, i) => {
    const marker = FENCE.exec(line)?.[1];
    if (fence === null && marker === undefined) return /^\s*>/.test(line) ? [] : i;
    if (fence === null) fence = line.trim().slice(marker!.length).includes('`') ? null : marker!;
    else if (marker?.startsWith(fence) === true) fence = null;
    return [];
  });
}

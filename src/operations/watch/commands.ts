/**
 * Reads what a comment asks of `skein watch`: a `/skein` command, or a message that is addressed to
 * the agent.
 */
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
const RETRY = /^retry(?![\w-])[`.!,:]*/i;
const APPROVE = /^approve(?![\w-])[ \t]*`?([0-9a-f]{7,64}\b)?[`.!,:]*/i;
const BUDGET = /^budget\s+\$?(\d+(?:\.\d+)?)(?:\s*(?:usd|\$))?$/i;
const COMMAND_NAMES = ['retry', 'approve', 'reject', 'budget', 'status', 'help'];

/**
 * `account` is Skein's account on the forge, or the empty string. Quotations and code blocks
 * address nobody.
 */
export function parseComment(comment: string, account: string): ParsedComment {
  const lines = comment.split(/\r?\n/);
  const proseIndexes = indexesOutsideQuotesAndCode(lines);
  const commandIndex = proseIndexes.find((i) => PREFIX.test(lines[i]!));
  if (commandIndex === undefined) {
    const isMentioned = account !== '' && proseIndexes.some((i) => mentions(lines[i]!, account));
    return { command: null, text: comment.trim(), address: isMentioned ? 'mention' : null };
  }
  const afterPrefix = lines[commandIndex]!.replace(PREFIX, '');
  const hasTextBelow = lines.slice(commandIndex + 1).some((line) => line.trim() !== '');
  const parsed = parseCommandLine(afterPrefix, hasTextBelow);
  return { ...parsed, text: lines.with(commandIndex, parsed.text).join('\n').trim() };
}

function parseCommandLine(line: string, hasTextBelow: boolean): ParsedComment {
  if (RETRY.test(line)) {
    return { command: { name: 'retry' }, text: line.replace(RETRY, ''), address: 'prefix' };
  }
  const approval = APPROVE.exec(line);
  if (approval !== null) {
    const change = approval[1]?.toLowerCase();
    const command: Command =
      change === undefined ? { name: 'approve' } : { name: 'approve', change };
    return { command, text: line.replace(APPROVE, ''), address: null };
  }
  const command = parseWholeLineCommand(line, hasTextBelow);
  return command === null
    ? { command, text: line, address: 'prefix' }
    : { command, text: '', address: null };
}

/** Returns null if the line is an instruction for the agent. */
function parseWholeLineCommand(line: string, hasTextBelow: boolean): Command | null {
  const words = line
    .replaceAll('`', '')
    .trim()
    .replace(/[.!?]+$/, '');
  const usd = Number(BUDGET.exec(words)?.[1]);
  if (usd <= BUDGET_USD_MAX) return { name: 'budget', usd };
  const name = words.toLowerCase();
  if (name === 'status' || name === 'help') return { name };
  if (/^budget\b/.test(name)) return { name: 'help', unknown: words };
  // The instruction, or the reason for a rejection, may be on the lines that follow.
  if (hasTextBelow || !isCommandLike(name)) return null;
  if (name === 'reject') return { name };
  return words === '' ? { name: 'help' } : { name: 'help', unknown: words };
}

/**
 * One word is a command, perhaps a mistyped one. With a hash or a number, it is work for the agent
 * unless it resembles a command.
 */
function isCommandLike(words: string): boolean {
  const [, word, argument] = /^([a-z-]*)(\s+\$?[\da-f.]+)?$/.exec(words) ?? [];
  return (
    word !== undefined &&
    (argument === undefined || COMMAND_NAMES.some((name) => editDistance(word, name) <= 1))
  );
}

/** The name by which people mention an account. That of an app has no `[bot]`. */
export function mentionName(account: string): string {
  return `@${account.replace(/\[bot\]$/, '')}`;
}

function mentions(line: string, account: string): boolean {
  const found = line.replaceAll(/`[^`]*`/g, '').match(/(?<![\w/.@-])@[\w-]+(?:\.[\w-]+)*/g) ?? [];
  return found.some((name) => name.toLowerCase() === mentionName(account));
}

function indexesOutsideQuotesAndCode(lines: readonly string[]): number[] {
  let openFence: string | null = null;
  return lines.flatMap((line, i) => {
    const marker = FENCE.exec(line)?.[1];
    if (openFence === null && marker === undefined) return /^\s*>/.test(line) ? [] : i;
    if (openFence === null) {
      openFence = line.trim().slice(marker!.length).includes('`') ? null : marker!;
    } else if (marker?.startsWith(openFence) === true) {
      openFence = null;
    }
    return [];
  });
}

/**
 * Shrinks a model agent's conversation by dropping text that the model no longer needs. Each
 * dropped text is replaced by a note with the reason, so every tool call still has a result.
 * Servers cache a prompt only up to the first changed byte, so text is dropped rarely and in large
 * batches. A "step" is one response of the model with its tool calls. Does no I/O.
 */
import { posix } from 'node:path';
import type { ModelMessage } from './messages.ts';
import { LINES_MAX } from './file-views.ts';

/** A completed tool call. `at` is the index of its result in the conversation. */
export interface ToolExchange {
  readonly at: number;
  readonly step: number;
  readonly tool: string;
  readonly input: unknown;
  readonly ok: boolean;
  /** Whether a `read` ended before the lines that it asked for. */
  readonly isPartial?: boolean;
}

export interface Pruned {
  readonly messages: number;
  readonly chars: number;
}

/** A result expires when no call has named its file for this many steps. */
export const EXPIRY_STEPS = 12;
const DROP_CHARS_MIN = 8_000; // a smaller saving is not worth a cache miss
const TEXT_CHARS_MIN = 200; // replacing a shorter text with a note saves almost nothing
const HISTORY_CHARS_MAX = 400_000; // about 100,000 tokens, the context window of smaller models

/**
 * Drops obsolete text from `messages`, in place. Returns null if nothing was dropped.
 *
 * Changing a message makes the server process everything after it again, once. Dropping therefore
 * starts at the earliest position after which at least half of the text is obsolete. That one-time
 * cost is then no more than what each later request saves.
 */
export function prune(
  messages: ModelMessage[],
  exchanges: readonly ToolExchange[],
  step: number,
): Pruned | null {
  const reasons = obsoleteMessages(messages, exchanges, step);
  const shortened = messages.map((message, at) => {
    const reason = reasons.get(at);
    return reason === undefined ? message : withoutText(message, reason);
  });

  let saved = 0;
  let kept = 0;
  let dropRange: { from: number; chars: number } | null = null;
  for (let at = messages.length - 1; at > 0; at--) {
    const before = messages[at]!;
    const after = shortened[at]!;
    const size = messageChars(after);
    kept += size;
    if (after === before) continue;
    saved += messageChars(before) - size;
    if (saved >= DROP_CHARS_MIN && saved >= kept) dropRange = { from: at, chars: saved };
  }
  if (dropRange === null) return null;

  const { from, chars } = dropRange;
  const changed = shortened.filter((message, at) => at >= from && message !== messages[at]);
  messages.splice(from, Infinity, ...shortened.slice(from));
  return { messages: changed.length, chars };
}

/**
 * Keeps the conversation within `charsMax` by dropping the oldest tool results. Applies even when
 * pruning is disabled.
 */
export function fitHistory(
  messages: ModelMessage[],
  charsMax: number = HISTORY_CHARS_MAX,
): Pruned | null {
  const before = historyChars(messages);
  if (before <= charsMax) return null;

  let size = before;
  let count = 0;
  const latest = messages.findLastIndex(({ role }) => role === 'assistant');
  for (const [at, message] of messages.entries()) {
    // While dropping results that the model has seen, shrink to half the limit. Otherwise every
    // later request would trim again and miss the cache. Results that it has not seen yet (from
    // `latest` on) are dropped only to meet the limit itself.
    const target = at < latest ? charsMax / 2 : charsMax;
    if (size <= target) break;
    if (message.role !== 'tool') continue;
    messages[at] = withoutText(
      message,
      'the conversation became too long; ask again if you need it',
    );
    size -= messageChars(message) - messageChars(messages[at]);
    if (messages[at] !== message) count += 1;
  }
  return count === 0 ? null : { messages: count, chars: before - size };
}

export function historyChars(messages: readonly ModelMessage[]): number {
  return messages.reduce((all, message) => all + messageChars(message), 0);
}

/**
 * Maps the index of each obsolete message to the reason. Results of the last step are exempt, since
 * the model has not seen them.
 */
function obsoleteMessages(
  messages: readonly ModelMessage[],
  exchanges: readonly ToolExchange[],
  step: number,
): Map<number, string> {
  const reasons = new Map<number, string>();
  const lastCheck = exchanges.findLast(({ tool }) => tool === 'check');
  const passedAt = lastCheck?.ok === true ? lastCheck.at : -1;

  for (const [i, exchange] of exchanges.entries()) {
    if (exchange.step >= step - 1) break;
    const later = exchanges.slice(i + 1);
    const path = targetPath(exchange);
    const lastUse = later.findLast((call) => path !== null && targetPath(call) === path);
    const usedAt = (lastUse ?? exchange).step;
    if (!exchange.ok && exchange.at < passedAt) {
      reasons.set(exchange.at, 'this failed, and the checks have passed since');
    } else if (later.some((call) => supersedes(call, exchange))) {
      reasons.set(exchange.at, 'a later call has replaced this result');
    } else if (step - usedAt > EXPIRY_STEPS && exchange !== lastCheck) {
      reasons.set(exchange.at, `not used for ${EXPIRY_STEPS} steps; ask again if you need it`);
    }
  }

  const failedAt =
    exchanges.findLast(({ tool, ok, at }) => tool === 'check' && !ok && at < passedAt)?.at ?? -1;
  for (const [at, { role }] of messages.entries()) {
    if (role === 'assistant' && at < failedAt) {
      reasons.set(at, 'reasoning from before a failed check; the checks have passed since');
    }
  }
  return reasons;
}

/**
 * Whether a later call makes an earlier result obsolete:
 * - a `check` is replaced by any later `check`;
 * - a `read` is replaced when its file is written or removed, or when the same lines are read
 *   again;
 * - any other result is replaced by an identical call that succeeded.
 */
function supersedes(later: ToolExchange, earlier: ToolExchange): boolean {
  if (later.tool === 'check') return earlier.tool === 'check';
  if (!later.ok) return false;
  if (earlier.tool !== 'read') {
    return (
      later.tool === earlier.tool && JSON.stringify(later.input) === JSON.stringify(earlier.input)
    );
  }

  if (targetPath(later) !== targetPath(earlier)) return false;
  if (later.tool === 'write' || later.tool === 'remove') return true;
  const was = lineRange(earlier);
  const now = lineRange(later);
  return (
    later.tool === 'read' && later.isPartial !== true && now.from <= was.from && now.to >= was.to
  );
}

export function targetPath({ input }: ToolExchange): string | null {
  const path = (input as { readonly path?: unknown } | null)?.path;
  return typeof path === 'string' ? posix.normalize(path) : null;
}

function lineRange({ input }: ToolExchange): { readonly from: number; readonly to: number } {
  const { from = 1, to = Infinity } = (input ?? {}) as {
    readonly from?: number;
    readonly to?: number;
  };
  return { from, to: Math.min(to, from + LINES_MAX - 1) };
}

/**
 * Replaces a message's long texts with a note. Returns the same object if there are none. The
 * model's text and reasoning are kept if they have `providerOptions`, because the provider may have
 * signed them or stored them under an id.
 */
function withoutText(message: ModelMessage, why: string): ModelMessage {
  const note = `[dropped: ${why}]`;
  if (message.role === 'tool') {
    const content = message.content.map((part) => {
      if (part.type !== 'tool-result') return part;
      if (JSON.stringify(part.output).length < TEXT_CHARS_MIN) return part;
      return { ...part, output: { type: 'text' as const, value: note } };
    });
    const isUnchanged = content.every((part, i) => part === message.content[i]);
    return isUnchanged ? message : { ...message, content };
  }

  if (message.role !== 'assistant' || typeof message.content === 'string') return message;
  const parts = message.content;
  const content = parts.map((part) => {
    if (part.type !== 'text' && part.type !== 'reasoning') return part;
    if (part.providerOptions !== undefined || part.text.length < TEXT_CHARS_MIN) return part;
    return { ...part, text: note };
  });
  const isUnchanged = content.every((part, i) => part === parts[i]);
  return isUnchanged ? message : { ...message, content };
}

function messageChars(message: ModelMessage): number {
  return JSON.stringify(message).length;
}

/**
 * The usage state that the per-program output parsers accumulate, and the helpers that they share.
 */
import { messageTail } from '../../contracts/questions.ts';
import type { DecisionReader } from './decision-record.ts';
import { object } from './json-fields.ts';
import type { AgentError } from './provider-errors.ts';
import type { CallTally, CallTotals } from './cost/call-tally.ts';

export interface Usage {
  /** The reported cost in micro-USD. */
  readonly cost: number | null;
  /** The model calls whose tokens the program reported. */
  readonly calls: CallTotals;
  readonly tokens: number | null;
  /** The part of `tokens` that came from the provider's cache, if the program reports it. */
  readonly cachedTokens?: number;
  readonly session: string | null;
  /** The model that the program last named for its own work, as opposed to that of a sub-agent. */
  readonly model?: string;
  /** Whether the agent reported that it finished normally. */
  readonly saidDone: boolean;
  /** The agent's last message, for display. */
  readonly said: string;
  /** The last error that the program reported and did not recover from. */
  readonly error: AgentError | null;
}

/** Reads one line of a session log that the program writes while it runs (see journal.ts). */
export type JournalReader = (line: string) => void;

export type MutableUsage = { -readonly [K in keyof Omit<Usage, 'calls'>]: Usage[K] } & {
  readonly calls: CallTally;
  readonly decisions: DecisionReader;
};

export const MESSAGE_CHARS_MAX = 4096;

export function recordMessage(state: MutableUsage, value: unknown): void {
  if (typeof value === 'string' && value.trim() !== '') {
    state.said = messageTail(state.decisions.read(value, state.said), MESSAGE_CHARS_MAX);
  }
}

export function recordMessageParts(state: MutableUsage, content: unknown): void {
  if (Array.isArray(content)) for (const part of content) recordMessage(state, object(part)?.text);
}

/**
 * Ignores what cannot be the name of a model, such as Claude Code's `<synthetic>` for a message of
 * its own.
 */
export function recordModel(state: MutableUsage, value: unknown): void {
  if (typeof value === 'string' && /^[\w@][!-~]{0,127}$/.test(value)) state.model = value;
}

export function recordError(
  state: MutableUsage,
  message: unknown,
  details: Omit<AgentError, 'message'> = {},
): void {
  if (typeof message === 'string' && message.trim() !== '') {
    state.error = { message: message.trim().slice(0, MESSAGE_CHARS_MAX), ...details };
  }
}

/** Extracts the HTTP status from messages such as "401 {...}" and "[API Error: 401 {...}]". */
export function leadingStatus(message: string): number | null {
  const status = /^(?:\[API Error: )?([45]\d\d)\b/.exec(message)?.[1];
  return status === undefined ? null : Number(status);
}

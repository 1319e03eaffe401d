/** What the readers of each program's output (usage.ts) build up, and the steps that they share. */
import { object } from './json-fields.ts';
import type { AgentError } from './provider-errors.ts';

export interface Usage {
  /** Micro-USD. */
  readonly cost: number | null;
  /** Micro-USD by tokens and list prices, for a program that reports its cost only at the end. */
  readonly estimate: number | null;
  readonly tokens: number | null;
  /** The part of `tokens` that came from the provider's cache, where the program reports it. */
  readonly cachedTokens?: number;
  readonly session: string | null;
  readonly saidDone: boolean;
  /** Its last words, for people. */
  readonly said: string;
  /** The last error that its program reported and did not recover from. */
  readonly error: AgentError | null;
}

/** Of one file that a program writes while it works (journal.ts): what was used since the attempt began. */
export interface JournalReader {
  feed(line: string): void;
  tokens(): number;
}

export type State = { -readonly [K in keyof Usage]: Usage[K] };

export const SAID_MAX = 4096;

export function say(state: State, value: unknown): void {
  if (typeof value === 'string' && value.trim() !== '') state.said = value.trim().slice(-SAID_MAX);
}

export function sayParts(state: State, content: unknown): void {
  if (Array.isArray(content)) for (const part of content) say(state, object(part)?.text);
}

export function fail(state: State, message: unknown, details: Omit<AgentError, 'message'> = {}): void {
  if (typeof message === 'string' && message.trim() !== '')
    state.error = { message: message.trim().slice(0, SAID_MAX), ...details };
}

/** As in "401 {...}" and "[API Error: 401 {...}]". */
export function leadingStatus(message: string): number | null {
  const status = /^(?:\[API Error: )?([45]\d\d)\b/.exec(message)?.[1];
  return status === undefined ? null : Number(status);
}

/**
 * An agent's "context" in a mesh: a 32-bit hash chain over the broadcasts that it has received, in order. Equal contexts indicate
 * the same history, so a missed broadcast shows up as a mismatch. The hash is not cryptographic; the ledger is the proof of what
 * happened. This file also decodes the payloads of operations.
 */
import type { AgentRefusal } from './answers.ts';

/**
 * The payload of a new broadcast: its text and the context that it builds on. An agent with another context reports a conflict.
 */
export interface BroadcastPayload {
  readonly text: string;
  readonly context: number;
}

/** The payload that replays missed broadcasts, in order. */
export interface ReplayPayload {
  readonly texts: readonly string[];
  readonly context: number;
  /**
   * The number of earlier broadcasts that are no longer kept. An agent with an empty context skips those, and starts with
   * `texts`.
   */
  readonly left_out: number;
}

/** Returns the context after one more broadcast: 32-bit FNV-1a over the old context and the text. */
export function nextContext(context: number, text: string): number {
  let hash = 0x811c9dc5;
  const all = contextText(context) + text;
  for (let i = 0; i < all.length; i++) hash = Math.imul(hash ^ all.charCodeAt(i), 0x01000193);
  return hash >>> 0;
}

export function contextText(context: number): string {
  return context.toString(16).padStart(8, '0');
}

export function payloadText(payload: unknown): string {
  if (typeof payload === 'string') return payload;
  if (payload === undefined || payload === null) return '';
  return typeof payload === 'object' && 'text' in payload && typeof payload.text === 'string'
    ? payload.text
    : JSON.stringify(payload);
}

/** A decoded broadcast payload, new or replayed. */
export interface DecodedBroadcast {
  readonly texts: readonly string[];
  readonly context: number;
  /** The agent's context once it has processed the texts. */
  readonly after: number;
  readonly leftOut: number;
  /** True for a replay to an agent that missed the texts or failed to process them. */
  readonly isAgain: boolean;
}

/** Decodes a broadcast payload. Returns null for any other payload. */
export function decodeBroadcast(payload: unknown): DecodedBroadcast | null {
  if (typeof payload !== 'object' || payload === null || !('context' in payload)) return null;
  const broadcast = payload as BroadcastPayload | ReplayPayload;
  const isAgain = 'texts' in broadcast;
  const [texts, leftOut] = isAgain ? [broadcast.texts, broadcast.left_out] : [[broadcast.text], 0];
  const after = texts.reduce((context, text) => nextContext(context, text), broadcast.context);
  return { texts, context: broadcast.context, after, leftOut, isAgain };
}

/**
 * Whether this broadcast is the next one for an agent with this context. If older broadcasts are no longer kept (`leftOut`), an
 * agent with the empty context, 0, also qualifies.
 */
export function buildsOn(broadcast: DecodedBroadcast, context: number): boolean {
  return context === broadcast.context || (broadcast.leftOut > 0 && context === 0);
}

export function divergenceConflict(broadcast: DecodedBroadcast, context: number): AgentRefusal {
  return { type: 'CONTEXT_DIVERGENCE', extent: 1, expected: contextText(broadcast.context), received: contextText(context) };
}

/**
 * Returns the fields of a module's argument that come from the payload. `before` is the answer of a pipeline's previous stage.
 * `data` is parsed anew, so each call gets its own copy. A replay's `text` is left empty, because it has several.
 */
export function payloadFields(payload: unknown): { readonly text: string; readonly before?: string; readonly data?: unknown } {
  const { before, data, texts } = (payload ?? {}) as Readonly<Record<string, unknown>>;
  return {
    text: texts === undefined ? payloadText(payload) : '',
    ...(typeof before === 'string' ? { before } : {}),
    ...(typeof data === 'string' ? { data: JSON.parse(data) as unknown } : {}),
  };
}

/** Whether the payload only measures the latency to an agent, and so calls no user code. */
export function isProbe(payload: unknown): boolean {
  return (payload as { readonly probe?: unknown } | null | undefined)?.probe === true;
}

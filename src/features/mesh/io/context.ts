/**
 * What an agent knows, in 32 bits: a hash over everything that it was told, in order. Two agents with one hash heard the same; one
 * that missed something shows it by its next answer. No proof of anything: for that there is the ledger.
 */
import type { Refusal } from './answers.ts';

/** What a broadcast carries: a text, and the context that it builds on. Whoever has another one says so instead of going on. */
export interface ToldFirst {
  readonly text: string;
  readonly context: number;
}

/** The same for whoever missed these, in order. */
export interface ToldAgain {
  readonly texts: readonly string[];
  readonly context: number;
  /** So many before them are no longer kept: whoever knows nothing begins after those. */
  readonly left_out: number;
}

/** FNV-1a, 32 bits, over the old hash and the text. */
export function nextContext(context: number, text: string): number {
  let hash = 0x811c9dc5;
  const all = contextText(context) + text;
  for (let i = 0; i < all.length; i++) hash = Math.imul(hash ^ all.charCodeAt(i), 0x01000193);
  return hash >>> 0;
}

export function contextText(context: number): string {
  return context.toString(16).padStart(8, '0');
}

export function textOf(payload: unknown): string {
  if (typeof payload === 'string') return payload;
  if (payload === undefined || payload === null) return '';
  return typeof payload === 'object' && 'text' in payload && typeof payload.text === 'string'
    ? payload.text
    : JSON.stringify(payload);
}

/** A broadcast as an agent takes it. */
export interface Heard {
  readonly texts: readonly string[];
  readonly context: number;
  /** What whoever heard it knows. */
  readonly after: number;
  readonly leftOut: number;
  /** It missed them when all others heard them, or could not take them. */
  readonly isAgain: boolean;
}

/** null: this is none. */
export function heardIn(payload: unknown): Heard | null {
  if (typeof payload !== 'object' || payload === null || !('context' in payload)) return null;
  const told = payload as ToldFirst | ToldAgain;
  const isAgain = 'texts' in told;
  const [texts, leftOut] = isAgain ? [told.texts, told.left_out] : [[told.text], 0];
  const after = texts.reduce((context, text) => nextContext(context, text), told.context);
  return { texts, context: told.context, after, leftOut, isAgain };
}

/** Whether this broadcast is the next one for an agent with this context. A new agent begins with the first that is retained. */
export function buildsOn(told: Heard, context: number): boolean {
  return context === told.context || (told.leftOut > 0 && context === 0);
}

export function divergenceOf(told: Heard, context: number): Refusal {
  return { type: 'CONTEXT_DIVERGENCE', extent: 1, expected: contextText(told.context), received: contextText(context) };
}

/** The fields of a module's argument that come from the payload. Each call gets its own copy of `data`. */
export function fieldsOf(payload: unknown): { readonly text: string; readonly before?: string; readonly data?: unknown } {
  const { before, data, texts } = (payload ?? {}) as Readonly<Record<string, unknown>>;
  return {
    text: texts === undefined ? textOf(payload) : '',
    ...(typeof before === 'string' ? { before } : {}),
    ...(typeof data === 'string' ? { data: JSON.parse(data) as unknown } : {}),
  };
}

/** A measurement of the path to an agent, which calls no user code. */
export function isProbe(payload: unknown): boolean {
  return (payload as { readonly probe?: unknown } | null | undefined)?.probe === true;
}

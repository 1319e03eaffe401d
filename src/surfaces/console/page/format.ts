/**
 * Formats numbers, times and untrusted text for the console, and defines the basic types of its
 * components.
 */
import type { ComponentChildren, JSX } from 'preact';
import { INVISIBLE } from '../../../core/structures/invisible-text.ts';

export type View = JSX.Element;
const english = new Intl.NumberFormat('en');
/** Rounds to an integer, with thousands separators. */
export const formatInteger = (value: number): string => english.format(Math.round(value));
/**
 * A percentage with one decimal. It is rounded down, so that it shows 100 only if `part` is the
 * whole.
 */
export const percent = (part: number, of: number): string =>
  of === 0 ? '0' : part === of ? '100' : (Math.floor((1000 * part) / of) / 10).toFixed(1);

export const formatClockTime = (at: number): string => new Date(at).toTimeString().slice(0, 8);

/** Anything that can be rendered: text, a number, a view, a list of them, or nothing. */
export type Content = ComponentChildren;

/**
 * The meaning of a colour: healthy or done, in progress, waiting for a person, failed, and neutral.
 */
export type Tone = 'ok' | 'busy' | 'review' | 'bad' | 'idle';

/** Formats US dollars. Amounts under a cent keep two significant digits. */
export function formatDollars(dollars: number): string {
  const digits = dollars > 0 && dollars < 0.01 ? { maximumSignificantDigits: 2 } : {};
  return dollars.toLocaleString('en', { style: 'currency', currency: 'USD', ...digits });
}

export function formatBytes(bytes: number): string {
  const power = Math.min(4, Math.floor(Math.log10(Math.max(1, bytes)) / 3));
  return `${Number((bytes / 1000 ** power).toPrecision(3))} ${['B', 'kB', 'MB', 'GB', 'TB'][power]}`;
}

/** A count with its noun, such as `1 task` or `2,000 tasks`. */
export function plural(count: number, one: string, many = `${one}s`): string {
  return `${formatInteger(count)} ${count === 1 ? one : many}`;
}

/**
 * The invisible characters that ordinary writing needs: wide and non-breaking spaces, and a single
 * joiner or variation selector in an emoji or in a script that joins letters.
 */
const ORDINARY =
  /\r\n|\p{Zs}|(?<=\p{ExtPict})\ufe0f|\ufe0f\u20e3|(?<=\p{ExtPict}\ufe0f?|\p{EMod})\u200d\p{ExtPict}|(?<=[\u0620-\u0dff])(?:\u200c|\u200d)/uy;

/**
 * Shows invisible characters in prose as escapes, so that text cannot pass for other text. Text
 * that is to be approved uses the stricter `Exact` component.
 */
export function escapeInvisible(text: string): string {
  return text.replaceAll(INVISIBLE, (char: string, at: number) => {
    ORDINARY.lastIndex = at;
    if (ORDINARY.test(text)) return char;
    const code = char.codePointAt(0)!.toString(16);
    return code.length > 4 ? `\\u{${code}}` : `\\u${code.padStart(4, '0')}`;
  });
}

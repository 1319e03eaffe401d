/** What the page says in figures, and what a part of it is. */
import type { html } from 'htm/preact/standalone';

export type View = ReturnType<typeof html>;
const english = new Intl.NumberFormat('en');
export const whole = (value: number): string => english.format(Math.round(value));
/** Never 100 while one is missing. */
export const percent = (part: number, of: number): string =>
  of === 0 ? '0' : part === of ? '100' : (Math.floor((1000 * part) / of) / 10).toFixed(1);

export const clock = (at: number): string => new Date(at).toTimeString().slice(0, 8);

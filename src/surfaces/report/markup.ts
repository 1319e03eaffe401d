/**
 * An HTML template tag that escapes every value except markup made by the same tag, so text from
 * agents, file names and tests cannot inject HTML. Invisible characters, such as terminal escapes
 * and bidirectional controls, are shown by their code points.
 */
import { INVISIBLE } from '../../core/structures/invisible-text.ts';

/** Trusted HTML. Only `markup` creates it. */
export class Markup {
  readonly #text: string;

  private constructor(text: string) {
    this.#text = text;
  }

  toString(): string {
    return this.#text;
  }

  static of(strings: TemplateStringsArray, values: readonly Value[]): Markup {
    let text = strings[0]!;
    for (let i = 0; i < values.length; i++) text += renderValue(values[i]!) + strings[i + 1]!;
    return new Markup(text);
  }
}

export type Value = string | number | Markup | readonly Value[] | null | false;

/**
 * The template tag. Values are escaped for text and for double-quoted attributes; null and false
 * render as nothing.
 */
export function markup(strings: TemplateStringsArray, ...values: readonly Value[]): Markup {
  return Markup.of(strings, values);
}

function renderValue(value: Value): string {
  if (value === null || value === false) return '';
  if (typeof value === 'string') return escape(value);
  if (typeof value === 'number' || value instanceof Markup) return String(value);
  return value.map(renderValue).join('');
}

const ENTITIES: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
  "'": '&#39;',
};
/**
 * The most invisible characters in one text that are shown by their code points. The rest become
 * U+FFFD.
 */
// A code point takes several characters to show, so binary data would otherwise grow many times
// over.
const HIDDEN_MAX = 400;

function escape(text: string): string {
  const plain = text.replaceAll(/[&<>"']/g, (char) => ENTITIES[char]!);
  let shownCount = 0;
  return plain.replaceAll(INVISIBLE, (char) => {
    // The report itself puts a no-break space between a number and its unit.
    if (char === '\u00a0') return char;
    shownCount += 1;
    if (shownCount > HIDDEN_MAX) return '\u{fffd}';
    return char === '\u001b'
      ? '\u241b'
      : `\u27e8${char.codePointAt(0)!.toString(16).padStart(4, '0')}\u27e9`;
  });
}

/** Truncates text to `max` characters with an ellipsis, without splitting a surrogate pair. */
export function short(text: string, max: number): string {
  if (text.length <= max) return text;
  const head = text.slice(0, max - 1);
  return `${/[\ud800-\udbff]$/.test(head) ? head.slice(0, -1) : head}\u2026`;
}

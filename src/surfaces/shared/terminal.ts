/**
 * Formats text for a terminal: colours, symbols, tables, wrapping and units. Each state has its own
 * symbol, so colour is never the only cue. Healthy output is dim and problems stand out: violet
 * marks a conflict, and orange-red is only for rejections, unfinished tasks and halts.
 */
import { createRequire } from 'node:module';
import { stripVTControlCharacters } from 'node:util';

export type Tone = 'plain' | 'dim' | 'strong' | 'conflict' | 'alarm';

/**
 * What an output stream can show: its width in columns, whether it has Unicode symbols, and how to
 * colour text.
 */
export interface Style {
  readonly width: number;
  readonly unicode: boolean;
  paint(tone: Tone, text: string): string;
}

type Env = Readonly<Record<string, string | undefined>>;

/** `colors` is what the terminal can show: 1 (none), 4, 8 or 24 bits. */
export function styleFor(
  terminal: { isTTY: boolean; columns: number; colors: number },
  env: Env,
  platform: string,
): Style {
  const forced = env.FORCE_COLOR !== undefined && env.FORCE_COLOR !== '0' && env.FORCE_COLOR !== '';
  const plain =
    (env.NO_COLOR ?? '') !== '' ||
    env.TERM === 'dumb' ||
    (!forced && (!terminal.isTTY || terminal.colors < 4));
  const has256Colors = terminal.colors >= 8;
  const codes: Record<Tone, string> = {
    plain: '',
    dim: '2',
    strong: '1',
    conflict: has256Colors ? '38;5;141' : '35',
    alarm: has256Colors ? '38;5;202' : '31',
  };
  const locale = env.LC_ALL || env.LC_CTYPE || env.LANG || '';
  return {
    // Below 40 columns, wrapping is better than clipping everything; above 120, lines are hard to
    // read.
    width: Math.max(40, Math.min(120, terminal.columns || 80)),
    unicode:
      (env.SKEIN_ASCII ?? '') === '' &&
      (/utf-?8/i.test(locale) || (locale === '' && platform === 'darwin')),
    paint: (tone, text) =>
      plain || tone === 'plain' || text === '' ? text : `\u001b[${codes[tone]}m${text}\u001b[0m`,
  };
}

/**
 * Each symbol in Unicode and in ASCII. Most are named after the state of a task or check that they
 * mark, and `between` separates items on a line.
 */
const SYMBOLS = {
  success: ['✓', '+'],
  working: ['▸', '>'],
  queued: ['◇', '~'],
  waiting: ['·', '.'],
  conflict: ['◆', '%'],
  refused: ['✗', 'x'],
  open: ['○', 'o'],
  blocked: ['‖', '|'],
  unavailable: ['?', '?'],
  ellipsis: ['…', '...'],
  between: ['·', '-'],
} as const;

export function symbol(style: Style, name: keyof typeof SYMBOLS): string {
  return SYMBOLS[name][style.unicode ? 0 : 1];
}

/**
 * Removes control characters, so that text from agents, tests and files cannot control the
 * terminal.
 */
export function clean(text: string): string {
  return stripVTControlCharacters(text).replaceAll(/[\p{Cc}\p{Cf}\u2028\u2029]+/gu, ' ');
}

/**
 * Matches text in which every UTF-16 unit takes one column: printable ASCII and Skein's own
 * symbols.
 */
const NARROW = new RegExp(
  `^[ -~→${Object.values(SYMBOLS)
    .map(([unicode]) => unicode)
    .join('')}]*$`,
);

let stringWidth: typeof import('string-width').default | undefined;
let segmenter: Intl.Segmenter | undefined;

/**
 * The number of terminal columns that the text takes. The Unicode tables load on first use, because
 * most output needs none.
 */
export function displayWidth(text: string): number {
  if (NARROW.test(text)) return text.length;
  stringWidth ??= (createRequire(import.meta.url)('string-width') as typeof import('string-width'))
    .default;
  return stringWidth(text);
}

/**
 * Shortens the text to at most `width` columns, ending in an ellipsis if one fits. Never splits a
 * grapheme.
 */
export function clip(style: Style, text: string, width: number): string {
  if (displayWidth(text) <= width) return text;
  const mark = symbol(style, 'ellipsis');
  return width < mark.length ? prefix(text, width) : prefix(text, width - mark.length) + mark;
}

function prefix(text: string, width: number): string {
  if (NARROW.test(text)) return text.slice(0, Math.max(0, width));
  let used = 0;
  for (const { segment, index } of (segmenter ??= new Intl.Segmenter()).segment(text)) {
    used += displayWidth(segment);
    if (used > width) return text.slice(0, index);
  }
  return text;
}

export function pad(text: string, width: number): string {
  return text + ' '.repeat(Math.max(0, width - displayWidth(text)));
}

export interface Cell {
  readonly text: string;
  readonly tone?: Tone;
}

/** `table` never narrows a column below this width. */
const FLEX_MIN = 12;

/**
 * Formats rows as aligned lines. If they are too wide, the columns whose indexes are in `flex` are
 * narrowed in that order. The last cell of a row is not padded.
 */
export function table(
  style: Style,
  rows: readonly (readonly Cell[])[],
  flex: readonly number[],
  indent = 2,
): string[] {
  const columns = Math.max(0, ...rows.map((row) => row.length));
  const widths = Array.from({ length: columns }, (_, i) =>
    Math.max(0, ...rows.map((row) => displayWidth(row[i]?.text ?? ''))),
  );
  const gaps = 2 * Math.max(0, widths.filter((width) => width > 0).length - 1);
  let excessWidth = indent + gaps + widths.reduce((sum, width) => sum + width, 0) - style.width;
  for (const column of flex) {
    const width = widths[column] ?? 0;
    const reduction = Math.max(0, Math.min(excessWidth, width - FLEX_MIN));
    widths[column] = width - reduction;
    excessWidth -= reduction;
  }
  return rows.map((row) => {
    const parts = row.flatMap((cell, i) => {
      if (widths[i] === 0) return [];
      const text = clip(style, cell.text, widths[i]!);
      const last = row.slice(i + 1).every((later) => later.text === '');
      return [style.paint(cell.tone ?? 'plain', last ? text : pad(text, widths[i]!))];
    });
    return `${' '.repeat(indent)}${parts.join('  ')}`.trimEnd();
  });
}

/** Wraps text to the style's width. Long words stay whole, so that commands can be copied. */
export function wrap(style: Style, text: string, indent: number): string[] {
  const lines: string[] = [];
  let line = '';
  for (const word of text.split(' ')) {
    if (line !== '' && displayWidth(line) + 1 + displayWidth(word) + indent > style.width) {
      lines.push(' '.repeat(indent) + line);
      line = word;
    } else {
      line = line === '' ? word : `${line} ${word}`;
    }
  }
  return [...lines, ' '.repeat(indent) + line];
}

/**
 * Wraps text to the right of the label `lead`, which is `leadCells` columns wide, with a hanging
 * indent and at most `linesMax` lines.
 */
export function beside(
  style: Style,
  lead: string,
  leadCells: number,
  text: string,
  linesMax: number,
): string[] {
  const lines = wrap(style, text, leadCells).map((line) => line.slice(leadCells));
  const shownLines = lines.slice(0, linesMax);
  if (shownLines.length < lines.length) {
    shownLines[shownLines.length - 1] = `${shownLines.at(-1)!} ${symbol(style, 'ellipsis')}`;
  }
  return shownLines.map((line, i) => (i === 0 ? lead : ' '.repeat(leadCells)) + line);
}

/** Formats a duration as minutes and seconds, such as `2:05`. */
export function clock(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1000));
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`;
}

/**
 * Formats millionths of a USD as dollars and cents, or with two significant digits below one cent.
 */
export function money(micros: number): string {
  const usd = micros / 1e6;
  return `$${usd === 0 || usd >= 0.01 ? usd.toFixed(2) : usd.toPrecision(2)}`;
}

/** A cost, labelled when it is or includes an estimate. */
export function costAmount(
  micros: number,
  { isEstimate }: { readonly isEstimate?: boolean },
): string {
  return isEstimate === true ? `${money(micros)} (estimated)` : money(micros);
}

export function bytes(count: number | null): string {
  if (count === null) return 'unknown';
  const units = ['B', 'kB', 'MB', 'GB', 'TB'];
  let value = count;
  let unit = 0;
  while (value >= 1000 && unit < units.length - 1) {
    value /= 1000;
    unit += 1;
  }
  return `${unit === 0 || value >= 100 ? Math.round(value) : value.toFixed(1)} ${units[unit]}`;
}

/** Loads price files, or the S&P 500 from `vega-datasets`, as trading sessions in date order. */
import { readFileSync } from 'node:fs';
import { parse } from 'node:path';
import { fileURLToPath } from 'node:url';
import {
  type Bar,
  PRICE_MAX,
  PRICE_MIN,
  type Session,
  SYMBOL_CHARS_MAX,
  SYMBOLS_MAX,
} from './contracts.ts';
import { type CsvOptions, type PriceRow, readPriceCsv } from './csv/read.ts';
import { InputError } from './input-error.ts';

export interface PriceOptions extends CsvOptions {
  /** Default: the S&P 500 from 2000 to 2020. */
  readonly files?: readonly string[] | undefined;
  /** The first and last date to keep, as `YYYY-MM-DD`. */
  readonly from?: string | undefined;
  readonly to?: string | undefined;
}

export interface Prices {
  readonly source: string;
  readonly symbols: readonly string[];
  readonly sessions: readonly Session[];
  /** What was skipped, and what looks wrong. */
  readonly notes: readonly string[];
}

type Located = PriceRow & { readonly file: string };

const SUSPICIOUS_RATIO = 1.8;

export function loadPrices(options: PriceOptions = {}): Prices {
  const { files = [], from = '0000', to = '9999' } = options;
  const read =
    files.length === 0
      ? [readFile(samplePath(), 'SPX', {})]
      : files.map((file) => readFile(file, parse(file).name, options));
  const all = read
    .flatMap(({ prices }) => prices)
    .toSorted((a, b) => compare(a.date, b.date) || compare(a.symbol, b.symbol));
  const rows = withoutRepeats(all.filter(({ date }) => date >= from && date <= to));
  const symbols = [...new Set(rows.map(({ symbol }) => symbol))].toSorted(compare);
  if (symbols.length > SYMBOLS_MAX) {
    throw new InputError(`the prices have ${symbols.length} symbols. Keep at most ${SYMBOLS_MAX}`);
  }
  refuseLookalikes(rows, symbols);
  const sessions = Array.from(
    Map.groupBy(rows, ({ date }) => date),
    ([date, own]) => ({ date, bars: own.map(toBar) }),
  );
  if (sessions.length < 3) {
    throw new InputError(
      `a report needs at least 3 dates, and ${sessions.length} were selected. The prices run from ${all[0]?.date} to ${all.at(-1)?.date}`,
    );
  }
  const source =
    files.length === 0
      ? 'S&P 500 index from vega-datasets (Yahoo Finance)'
      : files.map((file) => parse(file).base).join(', ');
  return {
    source,
    symbols,
    sessions,
    notes: [...read.flatMap(({ notes }) => notes), ...findJumps(rows)],
  };
}

function samplePath(): string {
  try {
    return fileURLToPath(new URL('../data/sp500-2000.csv', import.meta.resolve('vega-datasets')));
  } catch {
    throw new InputError(
      'the sample prices are not installed: run `npm install vega-datasets`, or pass --prices FILE.csv',
      4,
    );
  }
}

function readFile(
  file: string,
  symbol: string,
  options: CsvOptions,
): { prices: readonly Located[]; notes: readonly string[] } {
  let bytes: Uint8Array;
  try {
    bytes = readFileSync(file);
  } catch (error) {
    throw new InputError(
      `cannot read ${file}: ${error instanceof Error ? error.message : String(error)}`,
      4,
    );
  }
  try {
    const { prices, notes } = readPriceCsv(bytes, symbol.slice(0, SYMBOL_CHARS_MAX), options);
    return {
      prices: prices.map((row) => ({ ...row, file })),
      notes: notes.map((note) => `${parse(file).base}: ${note}`),
    };
  } catch (error) {
    throw error instanceof InputError ? new InputError(`${file}: ${error.message}`) : error;
  }
}

function withoutRepeats(rows: readonly Located[]): readonly Located[] {
  return rows.filter((row, at) => {
    const before = rows[at - 1];
    if (before?.date !== row.date || before.symbol !== row.symbol) return true;
    if (before.close === row.close && before.open === row.open) return false;
    const other =
      before.file === row.file ? `line ${before.line}` : `line ${before.line} of ${before.file}`;
    const field = before.close === row.close ? 'open' : 'close';
    throw new InputError(
      `${row.file}: line ${row.line}: ${row.symbol} has a second price for ${row.date}, ${row[field] ?? 'none'}; ${other} has ${before[field] ?? 'none'}. ` +
        'Export one row per day, with a Symbol column if there are several symbols',
    );
  });
}

/** One mistyped cell would otherwise become a symbol of its own, and take its share of the cash. */
function refuseLookalikes(rows: readonly Located[], symbols: readonly string[]): void {
  const spellings = Map.groupBy(symbols, (symbol) => symbol.toUpperCase().replace(/[.,;]$/, ''));
  const alike = [...spellings.values()].find(({ length }) => length > 1);
  if (alike === undefined) return;
  const places = alike.map((symbol) => rows.find((row) => row.symbol === symbol)!);
  const list = places
    .map(({ symbol, file, line }) => `"${symbol}" (${file}, line ${line})`)
    .join(' and ');
  throw new InputError(
    `the symbols ${list} are almost the same. Spell them alike, or give them different names`,
  );
}

/** Without an open, the close is the first price of the day that is known. */
function toBar({ file, line, symbol, open, close }: Located): Bar {
  const outside = [open ?? close, close].find(
    (price) => !(price >= PRICE_MIN && price <= PRICE_MAX),
  );
  if (outside !== undefined) {
    throw new InputError(
      `${file}: line ${line}: the price ${outside} is outside ${PRICE_MIN} to ${PRICE_MAX}. Rescale the prices`,
    );
  }
  if (symbol.length > SYMBOL_CHARS_MAX) {
    throw new InputError(
      `${file}: line ${line}: the symbol "${symbol}" is too long. Use at most ${SYMBOL_CHARS_MAX} characters`,
    );
  }
  return { symbol, open: open ?? close, close };
}

function findJumps(rows: readonly Located[]): readonly string[] {
  return [...Map.groupBy(rows, ({ symbol }) => symbol).values()].flatMap((own) => {
    const at = own.findIndex(({ close }, index) => {
      const before = own[index - 1]?.close ?? close;
      return Math.max(close / before, before / close) > SUSPICIOUS_RATIO;
    });
    if (at < 0) return [];
    const { symbol, close, date, line } = own[at]!;
    return [
      `${symbol} moves from ${own[at - 1]!.close} to ${close} on ${date} (line ${line}). If that is a split, use adjusted prices`,
    ];
  });
}

function compare(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

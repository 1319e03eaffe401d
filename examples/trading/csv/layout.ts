/** Finds the header of a price file, and in it the columns of each series. */
import { InputError } from '../input-error.ts';
import { isDate } from './dates.ts';
import { isNumber } from './numbers.ts';
import type { Row } from './rows.ts';

/** Column indexes are -1 where the file has no such column. */
export interface SeriesColumns {
  /** Null if the header does not name the symbol. */
  readonly symbol: string | null;
  readonly open: number;
  readonly close: number;
  readonly adjusted: number;
}

export interface Layout {
  /** For a file without a header, its first row. */
  readonly header: Row;
  readonly rows: readonly Row[];
  readonly date: number;
  readonly symbol: number;
  readonly series: readonly SeriesColumns[];
  /** MetaTrader and Stooq write a decimal point in every locale. */
  readonly hasDecimalPoint: boolean;
}

export interface ColumnOptions {
  /** The name of the date column, if it is not a usual one. */
  readonly dateColumn?: string | undefined;
  /** The names of the price columns. Each of several becomes a symbol. */
  readonly priceColumns?: readonly string[] | undefined;
}

/** In order of preference, as `normalize` spells them. */
const NAMES = {
  date: [
    ...'date tradedate tradingdate pricedate observationdate datum fecha data 日付 日期 дата'.split(
      ' ',
    ),
    ...'datetime timestamp opentime timeopen gmttime localtime time day'.split(' '),
  ],
  symbol: 'symbol ticker code instrument'.split(' '),
  open: 'open openprice priceopen openingprice eroffn eroffnung eroffnungskurs erster ouv ouverture apertura abertura otwarcie 始値 开盘'.split(
    ' ',
  ),
  close: [
    ...'close closelast closeprice priceclose closingprice closeclosepriceadjustedforsplits last lastprice price'.split(
      ' ',
    ),
    ...'schluss schlusskurs zuletzt kurs cloture dernier cierre ultimo chiusura fechamento zamkniecie slot 終値 收盘'.split(
      ' ',
    ),
  ],
  adjusted:
    'adjclose adjustedclose closeadj adjcloseadjustedclosepriceadjustedforsplitsanddividendandorcapitalgaindistributions'.split(
      ' ',
    ),
};
const NOT_CLOSING_PRICES: ReadonlySet<string> = new Set([
  ...NAMES.open,
  'high',
  'low',
  'volume',
  'vol',
  'change',
]);
const TITLE_ROWS_MAX = 100;
const CANDLE_SHARE_MIN = 0.9; // real files have a few bad rows

/**
 * Null if these rows have no header, which is also the case when they were split at the wrong
 * delimiter.
 */
export function findLayout(rows: readonly Row[], options: ColumnOptions): Layout | null {
  const dateNames = options.dateColumn === undefined ? NAMES.date : [normalize(options.dateColumn)];
  const candidates = rows
    .slice(0, TITLE_ROWS_MAX)
    .filter(
      ({ cells }) => cells.length > 1 && findColumn(cells, dateNames) >= 0 && !cells.some(isDate),
    );
  const header =
    candidates.find(({ cells }) => findColumn(cells, [...NAMES.close, ...NAMES.adjusted]) >= 0) ??
    candidates[0];
  if (header === undefined) return headerlessLayout(rows);
  const at = rows.indexOf(header);
  const date = findColumn(header.cells, dateNames);
  const symbol = findColumn(header.cells, NAMES.symbol);
  const series =
    tickerSeries(rows[at - 2], rows[at - 1], header) ??
    namedSeries(header, [date, symbol], options.priceColumns);
  return {
    header,
    rows: rows.slice(at + 1),
    date,
    symbol,
    series,
    hasDecimalPoint: header.cells.includes('<CLOSE>'),
  };
}

function namedSeries(
  header: Row,
  taken: readonly number[],
  given: readonly string[] = [],
): readonly SeriesColumns[] {
  const { cells, line } = header;
  const others = cells.filter((cell, at) => cell !== '' && !taken.includes(at));
  const refuse = (problem: string): InputError =>
    new InputError(
      `line ${line}: ${problem}. Pass --price-column NAME for each price column: ${others.join(', ')}`,
    );
  const only = (name: string, symbol: string | null): SeriesColumns => {
    const close = cells.includes(name) ? cells.indexOf(name) : findColumn(cells, [normalize(name)]);
    if (close < 0) throw refuse(`there is no column "${name}"`);
    return { symbol, open: -1, close, adjusted: -1 };
  };
  if (given.length > 0) return given.map((name) => only(name, given.length > 1 ? name : null));
  const series = usualSeries(cells, null);
  if (series.close >= 0) {
    const name = cells[series.close]!;
    if (cells.filter((cell) => normalize(cell) === normalize(name)).length === 1) return [series];
    throw new InputError(
      `line ${line}: several columns are named "${name}". Give each its own name, and pass --price-column NAME`,
    );
  }
  if (others.length === 1 && !NOT_CLOSING_PRICES.has(normalize(others[0]!))) {
    return [only(others[0]!, others[0]!)];
  }
  throw refuse('no column is named Close, Adj Close or Price');
}

function usualSeries(cells: readonly string[], symbol: string | null): SeriesColumns {
  const close = findColumn(cells, NAMES.close);
  const adjusted = findColumn(cells, NAMES.adjusted);
  // Without the unadjusted close there is no factor by which to adjust the open.
  if (close < 0) {
    return { symbol, open: findColumn(cells, ['adjopen']), close: adjusted, adjusted: -1 };
  }
  return { symbol, open: findColumn(cells, NAMES.open), close, adjusted };
}

/** yfinance writes three header rows: fields and tickers in either order, and then `Date`. */
function tickerSeries(
  first: Row | undefined,
  second: Row | undefined,
  header: Row,
): readonly SeriesColumns[] | null {
  const [fields, tickers] = ['Price', 'Ticker'].map(
    (name) => [first, second].find((row) => row?.cells[0] === name)?.cells,
  );
  if (fields === undefined || tickers === undefined || header.cells.slice(1).join('') !== '') {
    return null;
  }
  return [...new Set(tickers.slice(1))].map((ticker) =>
    usualSeries(
      fields.map((field, at) => (at > 0 && tickers[at] === ticker ? field : '')),
      ticker,
    ),
  );
}

/**
 * MetaTrader's history center and Binance write no header: a date, perhaps a time, then open, high,
 * low, close and volume. Other dates than MetaTrader's `2024.01.02` do not identify the format, so
 * there the high and the low must enclose the other two.
 */
function headerlessLayout(rows: readonly Row[]): Layout | null {
  const [header] = rows;
  const [first = '', second = ''] = header?.cells ?? [];
  if (header === undefined || !isDate(first)) return null;
  const open = /^(?:\d\d?:\d\d.*|000000)$/.test(second) ? 2 : 1;
  if (header.cells.length < open + 5 || !header.cells.slice(open).every(isNumber)) return null;
  const isMetaTrader = /^\d{4}\.\d\d\.\d\d/.test(first);
  if (
    !isMetaTrader &&
    rows.filter(({ cells }) => isCandle(cells.slice(open, open + 4))).length <
      CANDLE_SHARE_MIN * rows.length
  ) {
    return null;
  }
  const series = [{ symbol: null, open, close: open + 3, adjusted: -1 }];
  const hasDecimalPoint =
    isMetaTrader && !rows.some(({ cells }) => cells.some((cell) => cell.includes(',')));
  return { header, rows, date: 0, symbol: -1, series, hasDecimalPoint };
}

function isCandle(cells: readonly string[]): boolean {
  const [open = NaN, high = NaN, low = NaN, close = NaN] = cells.map((cell) =>
    Number(cell.replace(',', '.')),
  );
  return low <= Math.min(open, close) && Math.max(open, close) <= high;
}

function findColumn(cells: readonly string[], names: readonly string[]): number {
  const normalized = cells.map(normalize);
  return names.map((name) => normalized.indexOf(name)).find((at) => at >= 0) ?? -1;
}

/** `<CLOSE>`, `Close*`, `4. close` and `Close (USD)` all become `close`. */
function normalize(name: string): string {
  return name
    .toLowerCase()
    .replace(/^close\W+adj.*/, 'adjclose')
    .replaceAll(/^\d\. |\(.*\)|\[.*\]/g, '')
    .normalize('NFD')
    .replaceAll(/[^\p{L}\d]/gu, '');
}

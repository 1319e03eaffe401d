/**
 * Reads prices from a CSV file as brokers and spreadsheets save it. What has two readings is an
 * error, and what is skipped is a note.
 */
import { InputError } from '../input-error.ts';
import { type DateFormat, dateReader, isDate } from './dates.ts';
import { type ColumnOptions, findLayout, type Layout } from './layout.ts';
import { type DecimalMark, isMissing, isNumber, numberReader } from './numbers.ts';
import { type Cell, cellError, decode, DELIMITERS, type Row, splitRows } from './rows.ts';

export interface CsvOptions extends ColumnOptions {
  readonly dates?: DateFormat | undefined;
  readonly decimal?: DecimalMark | undefined;
}

export interface PriceRow {
  readonly line: number;
  readonly date: string;
  readonly symbol: string;
  /** Null if the file has none. Both prices are adjusted if the file has an adjusted close. */
  readonly open: number | null;
  readonly close: number;
}

interface PriceCells {
  readonly date: Cell;
  readonly symbol: string;
  readonly open: Cell | null;
  readonly close: Cell;
  readonly adjusted: Cell | null;
}

const CORPORATE_ACTION = /\b(?:dividend|splits?|capital gains?)$/i;
const SUMMARY = /^(?:(?:grand |sub)?totals?|sum(?:me)?|average|mean|min|max|gesamt)\b/i;
const LINES_LISTED = 5;

/** `symbol` names the prices of a file that does not. */
export function readPriceCsv(
  bytes: Uint8Array,
  symbol: string,
  options: CsvOptions = {},
): { readonly prices: readonly PriceRow[]; readonly notes: readonly string[] } {
  const layout = readLayout(decode(bytes), options);
  const found: PriceCells[] = [];
  const withoutDate: number[] = [];
  const withoutPrice: number[] = [];
  for (const row of layout.rows) {
    if (isText(row, layout)) {
      withoutDate.push(row.line);
    } else if (
      row.cells.slice(1, 3).some((cell) => /^\d/.test(cell) && CORPORATE_ACTION.test(cell))
    ) {
      withoutPrice.push(row.line);
    } else {
      const cells = priceCells(row, layout, symbol);
      if (cells.length < layout.series.length) withoutPrice.push(row.line);
      found.push(...cells);
    }
  }
  if (found.length === 0) {
    throw new InputError(`there are no prices below the header on line ${layout.header.line}`);
  }
  const dates = found.map(({ date }) => date);
  const readDate = dateReader(dates, options.dates);
  const numbers = found.flatMap(({ open, close, adjusted }) =>
    [open, close, adjusted].filter((cell) => cell !== null),
  );
  const readNumber = numberReader(
    numbers,
    options.decimal ?? (layout.hasDecimalPoint ? 'point' : undefined),
  );
  const prices = found.map((cells): PriceRow => {
    const unadjusted = readNumber(cells.close);
    const close = readNumber(cells.adjusted ?? cells.close);
    if (unadjusted === 0 || close === 0) {
      throw cellError(
        close === 0 ? (cells.adjusted ?? cells.close) : cells.close,
        'is not a price. Empty the cell to skip it',
      );
    }
    // Some sources write 0 for an open that they do not know.
    const open = cells.open === null ? 0 : readNumber(cells.open) * (close / unadjusted);
    return {
      line: cells.date.line,
      date: readDate(cells.date),
      symbol: cells.symbol,
      open: open === 0 ? null : open,
      close,
    };
  });
  const assumed =
    layout.header === layout.rows[0]
      ? ['there is no header, so the prices are read as open, high, low, close']
      : [];
  return {
    prices,
    notes: [
      ...assumed,
      ...skipped(withoutDate, 'without a date'),
      ...skipped(withoutPrice, 'without a price'),
    ],
  };
}

function readLayout(text: string, options: CsvOptions): Layout {
  if (text.trim() === '') throw new InputError('the file is empty');
  let unparsed: string | null = null;
  for (const delimiter of DELIMITERS) {
    const { rows, problem } = splitRows(text, delimiter);
    const layout = findLayout(rows, options);
    if (layout !== null && problem !== null) throw new InputError(problem);
    if (layout !== null) return layout;
    unparsed ??= rows.length === 0 ? problem : null;
  }
  const start = JSON.stringify(
    text
      .trimStart()
      .split(/[\r\n]/, 1)[0]!
      .slice(0, 80),
  );
  throw new InputError(
    `found no header with a column named ${options.dateColumn ?? 'Date'}; the file starts with ${start}. ` +
      `Add a header such as Date,Close, or pass --date-column NAME${unparsed === null ? '' : ` (${unparsed})`}`,
  );
}

/**
 * A footnote, a total or a repeated header. A row with a price and an unreadable date is not text:
 * it is an error.
 */
function isText({ cells }: Row, { date, series }: Layout): boolean {
  if (isDate(cells[date] ?? '')) return false;
  const hasPrice = series.some(({ close }) => isNumber(cells[close] ?? ''));
  return hasPrice
    ? SUMMARY.test(cells[date] || (cells[0] ?? ''))
    : !/^\d{1,4}[-/.]\d\d?[-/.]\d/.test(cells[date] ?? '');
}

function priceCells(
  { line, cells }: Row,
  layout: Layout,
  defaultSymbol: string,
): readonly PriceCells[] {
  const { header } = layout;
  const named = header.cells.findLastIndex((cell) => cell !== '') + 1;
  const isShort =
    cells.length < named && cells.some((cell, at) => at !== layout.date && cell !== '');
  if (isShort || cells.slice(header.cells.length).some((cell) => cell !== '')) {
    throw new InputError(
      `line ${line} has ${cells.length} fields, but line ${header.line} has ${header.cells.length}: ${cells.join(' | ')}. ` +
        'Give every row the same fields, and quote values that contain the delimiter',
    );
  }
  const cell = (at: number): Cell | null =>
    isMissing(cells[at] ?? '') ? null : { line, text: cells[at]! };
  return layout.series.flatMap((series) => {
    const close = cell(series.close);
    const adjusted = cell(series.adjusted);
    if (close === null && adjusted === null) return [];
    if (close !== null && adjusted === null && series.adjusted >= 0) {
      throw cellError(
        close,
        'has no adjusted close beside it. Fill that in, or pass --price-column Close for unadjusted prices',
      );
    }
    const symbol = series.symbol ?? (layout.symbol < 0 ? defaultSymbol : cells[layout.symbol]!);
    if (symbol === '') {
      throw new InputError(
        `line ${line}: the column ${header.cells[layout.symbol]} is empty. Fill in the symbol`,
      );
    }
    const date = { line, text: cells[layout.date] ?? '' };
    return [
      { date, symbol, open: close && cell(series.open), close: close ?? adjusted!, adjusted },
    ];
  });
}

function skipped(lines: readonly number[], why: string): readonly string[] {
  if (lines.length === 0) return [];
  const more = lines.length > LINES_LISTED ? ` and ${lines.length - LINES_LISTED} more` : '';
  return [
    `skipped ${lines.length === 1 ? 'line' : 'lines'} ${lines.slice(0, LINES_LISTED).join(', ')}${more} ${why}`,
  ];
}

/**
 * Reads the dates of one file as `YYYY-MM-DD`. The whole file decides the order of day, month and
 * year.
 */
import { type Cell, cellError } from './rows.ts';

export const DATE_FORMATS = ['dmy', 'mdy', 'ymd', 'excel'] as const;
export type DateFormat = (typeof DATE_FORMATS)[number];

const ORDERS: readonly DateFormat[] = ['dmy', 'mdy', 'ymd'];
const DAY_MS = 86_400_000;
/** A daily price belongs to the date as it is written, whatever time and zone follow. */
const TIME = /(?:T|,?\s+(?:at\s+)?)\d{1,2}:\d{2}.*$/;
const WEEKDAY = /^(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*\.?,?\s+/i;
const MONTHS = monthNames(['en', 'de', 'fr', 'es', 'it', 'pt', 'nl', 'pl', 'sv']);

export function isDate(text: string): boolean {
  return DATE_FORMATS.some((format) => readDate(text, format) !== null);
}

/** Returns the function that reads these cells. Throws unless they have exactly one reading. */
export function dateReader(
  cells: readonly Cell[],
  given: DateFormat | undefined,
): (cell: Cell) => string {
  const format = given ?? detectFormat(cells);
  return (cell) => {
    const date = readDate(cell.text, format);
    if (date === null) {
      throw cellError(
        cell,
        `is not a date in the format ${format}. Correct the value or the option --dates`,
      );
    }
    return date;
  };
}

function detectFormat(cells: readonly Cell[]): DateFormat {
  let formats = ORDERS;
  let decisive: Cell | undefined;
  for (const cell of cells) {
    const left = formats.filter((format) => readDate(cell.text, format) !== null);
    if (left.length === 0) throw unreadable(cell, decisive);
    if (left.length < formats.length) {
      formats = left;
      decisive = cell;
    }
  }
  // Almost every 31/01/24 is also a valid date with the year first, but read that way the rows jump
  // between decades.
  if (formats.length > 1 && jumpsBetweenYears(cells)) {
    formats = formats.filter((format) => format !== 'ymd');
  }
  const open = cells.find(
    ({ text }) => new Set(formats.map((format) => readDate(text, format))).size > 1,
  );
  if (open === undefined) return formats[0]!;
  const distinct = new Map(
    formats.toReversed().map((format) => [readDate(open.text, format), format]),
  );
  const choices = [...distinct.values()]
    .toSorted()
    .map((format) => `--dates ${format} for ${readDate(open.text, format)}`);
  throw cellError(open, `is ambiguous. Pass ${choices.join(', or ')}`);
}

function jumpsBetweenYears(cells: readonly Cell[]): boolean {
  const years = [...new Set(cells.map(({ text }) => text))].map((text) =>
    Number(readDate(text, 'ymd')?.slice(0, 4)),
  );
  return (
    years.filter((year, at) => at > 0 && year !== years[at - 1]).length >
    Math.max(12, years.length / 2)
  );
}

function unreadable(cell: Cell, decisive: Cell | undefined): Error {
  const serial = readDate(cell.text, 'excel');
  if (ORDERS.some((format) => readDate(cell.text, format) !== null)) {
    return cellError(
      cell,
      `has day and month in another order than "${decisive?.text}" on line ${decisive?.line}. Write all dates as YYYY-MM-DD`,
    );
  }
  if (serial !== null) {
    return cellError(
      cell,
      `may be the serial number of a date. Pass --dates excel to read it as ${serial}`,
    );
  }
  return cellError(cell, 'is not a date. Write it as YYYY-MM-DD, or delete the row');
}

function readDate(written: string, format: DateFormat): string | null {
  const text = written.replace(TIME, '').replace(WEEKDAY, '');
  if (/^\d{5}(?:[.,]\d+)?$/.test(text)) {
    return format === 'excel'
      ? isoDate(Date.UTC(1899, 11, 30) + Number(text.slice(0, 5)) * DAY_MS)
      : null;
  }
  // As Unix time in milliseconds, 202403110930 would be in 1976.
  const compact = /^((?:19|20)\d\d)(\d\d)(\d\d)(?:[T ]?[0-2]\d[0-5]\d(?:[0-5]\d)?)$/.exec(text);
  if (compact !== null) return calendarDate(compact[1]!, compact[2]!, compact[3]!);
  // Unix time in seconds, milliseconds or microseconds.
  const unix = /^(\d{9,10})(?:\d{3}){0,2}(?:\.0+)?$/.exec(text);
  if (unix !== null) return isoDate(Number(unix[1]) * 1000);
  const parts = text
    .replace(/^(\d{4})(\d\d)(\d\d)$/, '$1-$2-$3')
    .replaceAll(/(?<=\d)(?:st|nd|rd|th|er)\b|\b(?:de|of)\b|[年月日]/gi, ' ')
    .match(/\d+|\p{L}+/gu);
  if (parts?.length !== 3) return null;
  const [a = '', b = '', c = ''] = parts;
  if (/^\d{4}$/.test(a)) return calendarDate(a, b, c);
  if (/^\D/.test(a)) return calendarDate(c, a, b);
  if (/^\D/.test(b)) {
    return format === 'ymd' && c.length < 4 ? calendarDate(a, b, c) : calendarDate(c, b, a);
  }
  if (format === 'excel') return null;
  return format === 'dmy'
    ? calendarDate(c, b, a)
    : format === 'mdy'
      ? calendarDate(c, a, b)
      : calendarDate(a, b, c);
}

/** Prices are never in the future, so a year of two digits is the latest one that has begun. */
function calendarDate(yearText: string, monthText: string, dayText: string): string | null {
  if (!/^(?:\d\d|[12]\d{3})$/.test(yearText) || !/^\d\d?$/.test(dayText)) return null;
  const written = Number(yearText);
  const year =
    written > 99 ? written : written + (2000 + written > new Date().getUTCFullYear() ? 1900 : 2000);
  const month = /^\d\d?$/.test(monthText)
    ? Number(monthText) - 1
    : MONTHS.get(monthText.toLowerCase());
  if (month === undefined) return null;
  const time = Date.UTC(year, month, Number(dayText));
  return new Date(time).getUTCMonth() === month ? isoDate(time) : null;
}

function isoDate(time: number): string {
  return new Date(time).toISOString().slice(0, 10);
}

function monthNames(locales: readonly string[]): ReadonlyMap<string, number> {
  const names = new Map([
    ['sept', 8],
    ['mrz', 2],
  ]);
  for (const locale of locales) {
    for (const style of ['long', 'short'] as const) {
      const format = new Intl.DateTimeFormat(locale, { month: style, timeZone: 'UTC' });
      for (let month = 0; month < 12; month++) {
        names.set(
          format
            .format(Date.UTC(2000, month, 1))
            .toLowerCase()
            .replace('.', ''),
          month,
        );
      }
    }
  }
  return names;
}

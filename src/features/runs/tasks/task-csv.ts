/** Splits a task list in CSV into rows, each with its line number. */
import { CsvError, parse } from 'csv-parse/sync';
import { RECORDS_MAX } from './core/draft.ts';
import type { CsvReader } from './core/task-file.ts';

export const readCsv: CsvReader = (text, delimiter) => {
  if (hasTooManyRows(text, delimiter)) {
    return {
      line: 0,
      what: `the file has more than ${RECORDS_MAX} rows`,
      todo: 'split it into several runs',
    };
  }
  const rows: { line: number; cells: string[] }[] = [];
  let line = 1;
  try {
    parse(text, {
      delimiter,
      record_delimiter: '\n',
      // CSV exports of the Linear issue tracker have rows that are shorter than the header.
      relax_column_count: true,
      relax_quotes: true,
      ltrim: true,
      on_record: (cells: string[], { lines }) => {
        rows.push({ line, cells });
        line = lines + 1;
        return null;
      },
    });
  } catch (error) {
    if (!(error instanceof CsvError)) throw error;
    const what =
      error.code === 'CSV_QUOTE_NOT_CLOSED' ? 'a quoted value is never closed' : error.code;
    return {
      line,
      what: `not valid CSV: ${what}`,
      todo: 'close the quote, and double any quote inside a value',
    };
  }
  return rows;
};

/** Checks the number of non-empty rows with a scan that is many times faster than the parser. */
function hasTooManyRows(text: string, delimiter: string): boolean {
  let rows = 0;
  let isRowEmpty = true;
  let startsCell = true;
  for (let i = 0; i < text.length && rows <= RECORDS_MAX; i++) {
    const char = text[i];
    if (char === '\n' || char === delimiter) {
      isRowEmpty = isRowEmpty || char === '\n';
      startsCell = true;
    } else if (char !== ' ') {
      if (isRowEmpty) rows++;
      isRowEmpty = false;
      startsCell = char === '"' && startsCell;
      // Skip to the closing quote. If another quote follows directly, the pair is an escaped quote,
      // and the next iteration skips the rest of the value.
      if (startsCell && (i = text.indexOf('"', i + 1)) < 0) break;
    }
  }
  return rows > RECORDS_MAX;
}

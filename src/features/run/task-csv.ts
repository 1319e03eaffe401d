/** Splits the CSV of a task list into rows that know their line. */
import { CsvError, parse } from 'csv-parse/sync';
import type { CsvReader } from './core/task-list/task-file.ts';

export const readCsv: CsvReader = (text, delimiter) => {
  const rows: { line: number; cells: string[] }[] = [];
  let line = 1;
  try {
    parse(text, {
      delimiter,
      record_delimiter: '\n',
      relax_column_count: true, // Linear writes rows that are shorter than its header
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
    const what = error.code === 'CSV_QUOTE_NOT_CLOSED' ? 'a quoted value is never closed' : error.code;
    return { line, what: `not valid CSV: ${what}`, todo: 'close the quote, and double any quote inside a value' };
  }
  return rows;
};

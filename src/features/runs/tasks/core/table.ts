/**
 * Reads tasks from rows: a tracker's CSV export, or a Markdown table. The header row names the
 * fields.
 */
import { clip, type Diagnostics, type Draft, type ReadOptions } from './draft.ts';
import { standardHeader, missingMappedColumn } from './columns.ts';
import type { Block, Outline } from './outline.ts';
import { fieldMeaning, normalizeFieldName } from './record-fields.ts';
import { type Field, RecordReader } from './record-reader.ts';

export interface Row {
  /** The line on which the row begins, from 1. */
  readonly line: number;
  readonly cells: readonly string[];
}

const PREAMBLE_ROWS_MAX = 20; // an export may have a title and filters above its header
const TOTAL = /^\W*(?:(?:grand |sub-?)?totals?|sum)\W*(?:\d.*)?$/i;

/** Whether these cells are a header row, with a column from which a title can be taken. */
export function isHeader(cells: readonly string[], options: ReadOptions = {}): boolean {
  const names = cells.map((cell) => standardHeader(cell, options));
  return names.some(
    (name) => fieldMeaning(name)?.meaning === 'title' || normalizeFieldName(name) === 'description',
  );
}

export function readTable(
  all: readonly Row[],
  options: ReadOptions,
  diagnostics: Diagnostics,
): Draft[] {
  const rows = all.filter(({ cells }) => cells.some((cell) => cell.trim() !== ''));
  const countKnownColumns = ({ cells }: Row): number =>
    isHeader(cells, options)
      ? cells.filter((cell) => fieldMeaning(standardHeader(cell, options)) !== undefined).length
      : 0;
  const scores = rows.slice(0, PREAMBLE_ROWS_MAX).map(countKnownColumns);
  // The header is the first row with several known columns, or else the first row with only a title
  // column.
  const at = scores.some((score) => score > 1)
    ? scores.findIndex((score) => score > 1)
    : scores.indexOf(1);

  const header = rows[at]?.cells.map((cell) => cell.trim());
  if (header === undefined) {
    const found = clip(rows[0]?.cells.join(', ') ?? '');
    diagnostics.problem(
      rows[0]?.line ?? 1,
      `no column holds the title; found: ${found}`,
      "add a header row with `Title` or `Summary`, or name the column with --column 'NAME=title'",
    );
    return [];
  }

  const missing = missingMappedColumn(header, options);
  if (missing !== undefined) {
    const what = `--column names \`${clip(missing)}\`, but the table has no such column`;
    diagnostics.problem(rows[at]!.line, what, `use one of ${clip(header.join(', '))}`);
    return [];
  }

  const names = header.map((cell) => standardHeader(cell, options));
  for (const { line } of rows.slice(0, at)) {
    diagnostics.note(line, 'above the header row; left out');
  }
  const reader = new RecordReader(diagnostics, options);
  for (const { line, cells } of rows.slice(at + 1)) {
    if (reader.isFull) break;
    if (cells.every((cell, i) => cell.trim() === (header[i] ?? ''))) {
      diagnostics.note(line, 'repeats the header row; left out');
      continue;
    }
    if (isTotalRow(cells)) {
      diagnostics.note(line, 'a total is not a task; left out');
      continue;
    }
    if (cells.slice(header.length).some((cell) => cell.trim() !== '')) {
      const what = `the row has ${cells.length} cells and the header ${header.length}`;
      reader.reject(line, what, 'put quotes around a value that contains the separator');
      continue;
    }

    const fields: Field[] = [];
    names.forEach((name, i) => {
      // Exports put an apostrophe before text that a spreadsheet would take for a formula.
      const value = (cells[i] ?? '').trim().replace(/^'(?=[-+=@>])/, '');
      const key = normalizeFieldName(name);
      // Skip a bare number in an Estimate column, which means story points and not a duration.
      if (key === 'estimate' && value !== '' && !/\d\s*(?:ms|s|min|m|h|d)$/i.test(value)) {
        reader.skip(name);
      } else if (key === 'checks') {
        fields.push([name, value.split('\n').filter((one) => one.trim() !== '')]);
      } else if (key === 'claims' || key === 'allow' || key === 'capabilities') {
        fields.push([name, value.replaceAll(/[\n;]/g, ',')]);
      } else if (key === 'given' && /^(?:true|false)$/i.test(value)) {
        fields.push([name, value.toLowerCase() === 'true']);
      } else {
        fields.push([name === '' ? `column ${i + 1}` : name, value]);
      }
    });

    const hasTitle = fields.some(([name, value]) => value !== '' && isHeader([name]));
    if (hasTitle) reader.addFields(fields, line);
    else diagnostics.note(line, 'the row has no title; left out');
  }

  return reader.finish();
}

/**
 * Returns the pipe tables that list tasks and their rows, or null if there are none. They are
 * parsed here because CommonMark has no tables.
 */
export function markdownTable(
  { blocks, lines }: Outline,
  options: ReadOptions,
): { rows: Row[]; blocks: Block[] } | null {
  const splitCells = (line: number): string[] =>
    (lines[line - 1] ?? '')
      .trim()
      .replace(/^\||(?<!\\)\|$/g, '')
      .split(/(?<!\\)\|/)
      .map((cell) => cell.replaceAll('\\|', '|').trim());
  const tables = blocks.filter(({ kind, line, end }) => {
    const header = kind === 'text' && end > line + 1 ? splitCells(line) : [];
    const namesTasks =
      header.some((cell) =>
        /^(?:task|title|summary)/.test(normalizeFieldName(standardHeader(cell, options))),
      ) && isHeader(header, options);
    return (
      namesTasks && header.length > 1 && splitCells(line + 1).every((cell) => /^:?-+:?$/.test(cell))
    );
  });
  if (tables.length === 0) return null;
  const header = splitCells(tables[0]!.line);
  // Only the tables with the same header as the first one are read.
  const same = tables.filter(({ line }) => splitCells(line).join('|') === header.join('|'));
  const rows: Row[] = [{ line: tables[0]!.line, cells: header }];
  for (const block of same) {
    for (let line = block.line + 2; line <= block.end; line++) {
      rows.push({ line, cells: splitCells(line) });
    }
  }
  return { rows, blocks: same };
}

/** Whether a row has only a word such as "Total", and numbers. */
function isTotalRow(cells: readonly string[]): boolean {
  const [first = '', ...others] = cells
    .map((cell) => cell.trim())
    .filter((cell) => /[\p{L}\d]/u.test(cell));
  return TOTAL.test(first) && others.every((cell) => /^\P{L}*\d|^=/u.test(cell));
}

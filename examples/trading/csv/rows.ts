/** Decodes a CSV file and splits it into rows that know their line numbers. */
import { parse } from 'csv-parse/sync';
import { InputError } from '../input-error.ts';

export interface Row {
  readonly line: number;
  /** Trimmed. */
  readonly cells: readonly string[];
}

export interface Cell {
  readonly line: number;
  readonly text: string;
}

export const DELIMITERS: readonly string[] = [',', ';', '\t', '|'];

/**
 * Reads UTF-8 and UTF-16, with or without a byte order mark, and otherwise Windows-1252, which
 * Excel writes.
 */
export function decode(bytes: Uint8Array): string {
  const [first, second] = bytes;
  if (
    (first === 0x50 && second === 0x4b && bytes[2] === 3) ||
    (first === 0xd0 && second === 0xcf)
  ) {
    throw new InputError(
      'this is a workbook or an archive, not a text file. Save the sheet as CSV',
    );
  }
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) {
    return new TextDecoder('utf-16le').decode(bytes);
  }
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0)) {
    return new TextDecoder('utf-16be').decode(bytes);
  }
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch {
    // Some releases of Node decode this as Latin-1, which lacks the euro sign.
    return new TextDecoder('windows-1252').decode(bytes).replaceAll('\u0080', '€');
  }
}

/** Leaves out empty rows. `problem` says why the rows end before the text does. */
export function splitRows(
  text: string,
  delimiter: string,
): { readonly rows: readonly Row[]; readonly problem: string | null } {
  const rows: Row[] = [];
  try {
    parse(text.replaceAll(/\r+\n?/g, '\n').replaceAll('\u001A', ''), {
      delimiter,
      ltrim: delimiter !== '\t',
      relax_column_count: true,
      relax_quotes: true,
      on_record: (record, { lines }) => {
        const cells = record.map(cleanCell);
        if (cells.some((cell) => cell !== '')) rows.push({ line: lines, cells });
        return null;
      },
    });
    return { rows, problem: null };
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    return {
      rows,
      problem: `after line ${rows.at(-1)?.line ?? 0}: ${reason}. Correct the quotes there`,
    };
  }
}

export function cellError({ line, text }: Cell, problem: string): InputError {
  return new InputError(`line ${line}: ${JSON.stringify(text)} ${problem}`);
}

/**
 * Also removes invisible marks, and the `="..."` or `'` that keeps a spreadsheet from converting a
 * value.
 */
function cleanCell(cell: string): string {
  return cell
    .replaceAll(/[\u00AD\u200B\u200E\u200F\u202A-\u202E\u2060\uFEFF]/g, '')
    .replaceAll(/\p{Zs}/gu, ' ')
    .replaceAll(/[\uFF01-\uFF5E]/g, (fullWidth) => fullWidth.normalize('NFKC'))
    .trim()
    .replace(/^=?"(.*)"$|^'(.*)$/s, '$1$2')
    .trim();
}

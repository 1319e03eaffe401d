/**
 * A table of tasks may have headers and statuses that Skein does not know. This file handles the
 * user's mappings for them, such as `--column Headline=title` and `--read-status Shipped=done`.
 */
import { ATTRIBUTES, clip, type ReadOptions, type TaskProblem } from './draft.ts';
import { normalizeFieldName } from './record-fields.ts';
import { stateNamed } from './status.ts';

/**
 * For each field that `--column` accepts, a header that the table reader already understands as
 * that field.
 */
const STANDARD_HEADERS: ReadonlyMap<string, string> = new Map([
  ['title', 'title'],
  ['text', 'description'],
  ['status', 'status'],
  ['done', 'done'],
  ['parent', 'parent key'],
  ['blocks', 'blocks'],
  ...ATTRIBUTES.map((name) => [name, name] as const),
  // These two override their entries from `ATTRIBUTES`.
  ['id', 'issue key'],
  ['needs', 'dependencies'],
  ['ignore', 'ignored'],
]);

/**
 * Replaces a header that the user has mapped with the standard one, and leaves any other as it is.
 */
export function standardHeader(header: string, { columns = {} }: ReadOptions): string {
  const field = Object.entries(columns).find(([name]) => isSameName(name, header))?.[1];
  return STANDARD_HEADERS.get(field ?? '') ?? header;
}

export function missingMappedColumn(
  headers: readonly string[],
  { columns = {} }: ReadOptions,
): string | undefined {
  return Object.keys(columns).find((name) => !headers.some((header) => isSameName(name, header)));
}

export function mappingProblem({ columns = {}, statuses = {} }: ReadOptions): TaskProblem | null {
  const unknownField = Object.values(columns)
    .map(String)
    .find((name) => !STANDARD_HEADERS.has(name));
  if (unknownField !== undefined) {
    return {
      line: 0,
      what: `--column: \`${clip(unknownField)}\` is not a field`,
      todo: `write COLUMN=FIELD, with one of ${[...STANDARD_HEADERS.keys()].join(', ')}`,
    };
  }
  const unknownState = Object.values(statuses)
    .map(String)
    .find((name) => stateNamed(name) === null);
  if (unknownState === undefined) return null;
  return {
    line: 0,
    what: `--read-status: \`${clip(unknownState)}\` is not a state`,
    todo: 'write STATUS=STATE, with one of open, done, cancelled, postponed',
  };
}

function isSameName(a: string, b: string): boolean {
  const name = normalizeFieldName(a.normalize('NFC'));
  return name === '' ? a === b : name === normalizeFieldName(b.normalize('NFC'));
}

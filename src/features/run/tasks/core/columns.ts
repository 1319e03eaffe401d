/** Applies and validates the names that the user has explained with `--column` and `--read-status`. */
import { ATTRIBUTES, clip, type ReadOptions, type TaskProblem } from './draft.ts';
import { normalizeFieldName } from './record-fields.ts';
import { stateNamed } from './status.ts';

/** Maps each field that a column can be to the name under which `RecordReader` reads a tracker's column of that kind. */
const FIELDS: ReadonlyMap<string, string> = new Map([
  ['title', 'title'],
  ['text', 'description'],
  ['status', 'status'],
  ['done', 'done'],
  ['parent', 'parent key'],
  ['blocks', 'blocks'],
  ...ATTRIBUTES.map((name) => [name, name] as const),
  ['id', 'issue key'],
  ['needs', 'dependencies'],
  ['ignore', 'ignored'],
]);

/** Returns the name under which a column is read. */
export function columnField(header: string, { columns = {} }: ReadOptions): string {
  const field = Object.entries(columns).find(([name]) => isSameName(name, header))?.[1];
  return FIELDS.get(field ?? '') ?? header;
}

/** Returns a column that the user has named and the header lacks. */
export function missingColumn(header: readonly string[], { columns = {} }: ReadOptions): string | undefined {
  return Object.keys(columns).find((name) => !header.some((cell) => isSameName(name, cell)));
}

export function namesProblem({ columns = {}, statuses = {} }: ReadOptions): TaskProblem | null {
  const field = Object.values(columns)
    .map(String)
    .find((name) => !FIELDS.has(name));
  if (field !== undefined)
    return {
      line: 0,
      what: `--column: \`${clip(field)}\` is not a field`,
      todo: `write COLUMN=FIELD, with one of ${[...FIELDS.keys()].join(', ')}`,
    };
  const state = Object.values(statuses)
    .map(String)
    .find((name) => stateNamed(name) === null);
  if (state === undefined) return null;
  return {
    line: 0,
    what: `--read-status: \`${clip(state)}\` is not a state`,
    todo: 'write STATUS=STATE, with one of open, done, cancelled, postponed',
  };
}

function isSameName(a: string, b: string): boolean {
  const name = normalizeFieldName(a.normalize('NFC'));
  return name === '' ? a === b : name === normalizeFieldName(b.normalize('NFC'));
}

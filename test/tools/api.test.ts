import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { exportsOf } from '../../tools/api/exports.ts';
import { apiPage } from '../../tools/api/page.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const inRepository = (path) => join(import.meta.dirname, '../..', path);

it('the API reference is up to date (npm run generate)', () => {
  expect(readFileSync(inRepository('docs/reference/api.md'), 'utf8')).toBe(
    apiPage(
      inRepository('src/entry/index.ts'),
      inRepository('src/entry/shards.ts'),
      inRepository('src/entry/member.ts'),
      inRepository('src/features/decide/core/index.ts'),
    ),
  );
});

it('every export is documented', async () => {
  const known = exportsOf(inRepository('src/entry/index.ts')).map(({ name }) => name);
  expect(
    Object.keys(await import('../../src/entry/index.ts')).filter((name) => !known.includes(name)),
  ).toEqual([]);
});

it('every export is on the page, as a heading or a line', () => {
  const page = readFileSync(inRepository('docs/reference/api.md'), 'utf8');
  const listed = new Set(page.match(/(?<=^(?:###|-) `)\w+/gm));
  const names = exportsOf(inRepository('src/entry/index.ts')).map(({ name }) => name);
  expect(names.filter((name) => !listed.has(name))).toEqual([]);
});

it('names both entry points of what the adapters share', () => {
  expect(readFileSync(inRepository('docs/reference/api.md'), 'utf8')).toContain(
    'Import these from `skein/ai-sdk` or `skein/openai-agents`.',
  );
});

const SOURCE = `
/**
 * Opens it. That takes a while.
 * @param size In bytes. Default: 8.
 */
export async function open<T>(size?: number, options?: Settings<T>): Promise<Handle> { secret(); }
/** Its options. */
export interface Settings<T> {
  /** How long to wait, such as \`1. Second\`. A detail. Default: none. */
  readonly wait?: number | null;
  readonly retry?: {
    /** How many attempts. Default: 3. */
    readonly max?: number;
  };
  /** @internal */
  readonly old?: number;
}
interface Closable {
  /** Closes the file. A detail. */
  close(): Promise<void>;
}
/** An open file. */
export interface Handle extends Closable {
  /** Reads a line. A detail. \`limit\` is in bytes. It defaults to 80. */
  read(limit?: number): Promise<Line>;
}
/** One line. */
export interface Line {
  /** A detail. */
  readonly text: string;
}
export const bare: number = 1;`;

function pageOf(entry) {
  const directory = temporaryDirectory('api');
  writeFileSync(join(directory, 'a.ts'), SOURCE);
  writeFileSync(join(directory, 'index.ts'), entry);
  return apiPage(join(directory, 'index.ts'));
}

const THINGS = "// # Things\nexport { open, type Settings, type Handle, type Line } from './a.ts';";

it.each([
  ['a signature', '### `open`\n\n`open(size?, options?: Settings): Promise<Handle>`\n\nOpens it.'],
  ['the default of a parameter', '`size`: In bytes. Default: 8.'],
  ['an option', '- `wait?: number | null`: How long to wait, such as `1. Second`. Default: none.'],
  ['the default of a nested option', '`max`: How many attempts. Default: 3.'],
  ['what a default refers to', 'Reads a line. `limit` is in bytes. It defaults to 80.'],
  ['a method of a base that is not exported', '- `close()`: Closes the file.'],
  ['a result in one line', '- `Line`: Has `text`.'],
])('shows %s', (_, text) => {
  expect(pageOf(THINGS)).toContain(text);
});

it('leaves out bodies, internal members and details', () => {
  expect(pageOf(THINGS)).not.toMatch(/secret|old\?|A detail/);
});

it('rejects an export without a comment', () => {
  expect(() => pageOf("export { bare } from './a.ts';")).toThrow('bare needs a TSDoc comment');
});

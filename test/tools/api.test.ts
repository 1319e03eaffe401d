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

it('shows signatures and members, hides internal members, and rejects an export without a comment', () => {
  const directory = temporaryDirectory('api');
  const file = (name, text) => (writeFileSync(join(directory, name), text), join(directory, name));
  file(
    'a.ts',
    `/** Opens it.\n * @throws When closed. */\nexport async function open(size: number): Promise<void> { secret(); }
/** Its options. */\nexport interface Options {\n  /** In ms. */\n  readonly wait?: number | null;\n  /** @internal */\n  readonly old?: number;\n}
export const bare: number = 1;`,
  );
  const page = apiPage(
    file('index.ts', "// # Things\nexport { open, type Options } from './a.ts';"),
  );
  expect(page).toContain('## Things\n\n### `open`\n\nOpens it.');
  expect(page).toContain(
    '```ts\nfunction open(size: number): Promise<void>\n```\n\n- Throws: When closed.',
  );
  expect(page).toContain('| `wait?: number \\| null` | In ms. |');
  expect(page).not.toMatch(/secret|old\?/);
  expect(() => apiPage(file('bare.ts', "export { bare } from './a.ts';"))).toThrow(
    'bare needs a TSDoc comment',
  );
});

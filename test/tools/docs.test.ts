import { describe, expect, it } from 'vitest';
import { checkDocuments } from '../../tools/docs/check.ts';
import { RepositoryFile } from '../../tools/tidy/files.ts';

function findingsText(files: Readonly<Record<string, string>>): string {
  const all = Object.entries(files).map(([path, text]) => new RepositoryFile(path, text));
  return checkDocuments(all)
    .map(({ path, line, message }) => `${path}:${line}: ${message}`)
    .join('\n');
}

describe('the docs check', () => {
  it('refuses a broken link, and resolves links to folders and headings', () => {
    expect(findingsText({ 'docs/a.md': '\nsee [b](b.md)' })).toContain(
      'docs/a.md:2: b.md does not exist',
    );
    expect(
      findingsText({ 'docs/a.md': '[b](../schema/x.json) [c](../schema/)', 'schema/x.json': '' }),
    ).toBe('');
    expect(
      findingsText({
        'docs/a.md': '[b](b.md#the-run--twice)',
        'docs/b.md': '## The run, & `twice`',
      }),
    ).toBe('');
    expect(findingsText({ 'docs/a.md': '[b](b.md#elsewhere)', 'docs/b.md': '## Here' })).toContain(
      'no heading #elsewhere',
    );
    expect(
      findingsText({
        'docs/a.md': 'https is fine [x](https://example.org/x) and `[code](nowhere)`',
      }),
    ).toBe('');
  });

  it('refuses an example that no test executes, and one whose test does not exist', () => {
    const example = '```sh\nnpm start\n```';
    expect(findingsText({ 'a.md': example })).toContain('a.md:1: an example that no test executes');
    expect(findingsText({ 'a.md': `<!-- tested by: test/a.test.ts -->\n${example}` })).toContain(
      'test/a.test.ts, which does not exist',
    );
    expect(
      findingsText({
        'a.md': `<!-- tested by: test/a.test.ts -->\n\n${example}`,
        'test/a.test.ts': '',
      }),
    ).toBe('');
    expect(findingsText({ 'a.md': `<!-- not executed: it costs money -->\n${example}` })).toBe('');
    expect(findingsText({ 'a.md': '```text\nwhat it prints\n```' })).toBe('');
  });

  it('refuses a figure in the README without a link to what measured it', () => {
    expect(findingsText({ 'README.md': 'It plans 2,000 tasks in 5 ms.' })).toContain(
      '"5 ms" is a figure without its method',
    );
    expect(findingsText({ 'README.md': '| plan | 3.2x |' })).toContain('"3.2x"');
    expect(
      findingsText({
        'README.md': 'It lands\n9 % more.\n\nElsewhere [x](docs/performance.md).',
        'docs/performance.md': '',
      }),
    ).toContain('"9 %"');
    expect(
      findingsText({
        'README.md': 'It plans in 5 ms\n([plan](docs/performance.md)).',
        'docs/performance.md': '',
      }),
    ).toBe('');
    expect(
      findingsText({ 'README.md': 'Node 22.18, `sleep 5 s`, 30 agents, light-my-request 6.8.1' }),
    ).toBe('');
  });

  it('refuses a link from a shipped page to a file that does not ship, and a source path that does not exist', () => {
    expect(findingsText({ 'docs/a.md': '[b](../src/x.ts)', 'src/x.ts': '' })).toContain(
      'is not in the package',
    );
    expect(findingsText({ 'docs/a.md': '`src/core/host/gone.ts`, `src/parser/yours.ts`' })).toBe(
      'docs/a.md:1: src/core/host/gone.ts does not exist: correct the path',
    );
    expect(findingsText({ 'docs/a.md': '`src/core/host/`', 'src/core/host/x.ts': '' })).toBe('');
  });

  it('refuses a page that its index does not list', () => {
    expect(
      findingsText({
        'docs/README.md': '[a](guides/a.md)',
        'docs/guides/a.md': '',
        'docs/guides/b.md': '',
      }),
    ).toBe('docs/README.md:1: docs/guides/b.md is missing from this index: add a link');
  });

  it('refuses an invariant that names no test', () => {
    const table = '| Invariant | Tests |\n|---|---|\n| nothing lands twice | sure |';
    expect(findingsText({ 'design/invariants.md': table })).toContain(
      'design/invariants.md:3: this invariant names no test',
    );
    expect(
      findingsText({
        'design/invariants.md': table.replace('sure', '`test/core/host/x.test.ts`'),
        'test/core/host/x.test.ts': '',
      }),
    ).toBe('');
  });
});

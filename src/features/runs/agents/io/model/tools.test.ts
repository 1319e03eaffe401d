import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../../../test/support/temporary.ts';
import { createModelTools } from './tools.ts';

/** Tools for one file, whose bytes are given and returned as Latin-1. */
function withFile(bytes, context = {}) {
  const root = temporaryDirectory('tools');
  writeFileSync(join(root, 'f'), bytes, 'latin1');
  const tools = createModelTools({ root, checks: [], env: {}, ...context });
  const call = async (name, input) => (await tools[name].run({ path: 'f', ...input })).text;
  return { tools, call, bytes: () => readFileSync(join(root, 'f'), 'latin1') };
}

describe("the model agent's edit tool", () => {
  it.each([
    ['Latin-1', 'a=1\nb=caf\xe9\n', 'a=1', 'a=é', 'a=\xe9\nb=caf\xe9\n'],
    ['a byte order mark', '\xef\xbb\xbfa = 1\n', 'a=1', 'a = 2', '\xef\xbb\xbfa = 2\n'],
    ['CRLF', 'a\r\nb\r\nc', 'a\nb', 'a\nx\ny', 'a\r\nx\r\ny\r\nc'],
    ['CRLF on the last line', 'a\r\nb', 'b', 'b\nc', 'a\r\nb\r\nc'],
    ['CRLF before the old text', 'a\r\nb\r\n', '\nb', '', 'a\r\n'],
    ['mixed line endings', 'a\r\nb\nc\r\n', 'a\nb\nc', 'a\nb\nd', 'a\r\nb\nd\r\n'],
    ['trailing spaces', 'a  \nb \nc\n', 'a\nb\nc', 'a\nb\nd', 'a  \nb \nd\n'],
    [
      'deeper indentation',
      'x:\n    if a:\n        b\n',
      'if a:\n    b',
      'if a:\n    c\nd',
      'x:\n    if a:\n        c\n    d\n',
    ],
    [
      'tabs',
      '\tif a {\n\t\tb\n\t}\n',
      '  if a {\n    b\n  }\n',
      '  if a {\n    c\n  }\n',
      '\tif a {\n\t\tc\n\t}\n',
    ],
    [
      'indentation that the model left out',
      'if a:\n  b\nc\n',
      'if a:\nb\nc',
      'if a:\nx\nc',
      'if a:\n  x\nc\n',
    ],
    ['dollar signs', 'a\n', 'a', "$& $'", "$& $'\n"],
  ])('preserves %s when it replaces text in a file', async (_, before, old, replacement, after) => {
    const file = withFile(before);
    await file.call('edit', { old, new: replacement });
    expect(file.bytes()).toBe(after);
  });

  it('preserves arbitrary bytes around the replaced text', async () => {
    const bytes = fc
      .uint8Array({ min: 1, maxLength: 40 })
      .map((array) => Buffer.from(array).toString('latin1'));
    const property = fc.asyncProperty(bytes, bytes, async (head, tail) => {
      const file = withFile(`${head}limit=1${tail}`);
      await file.call('edit', { old: 'limit=1', new: 'limit=2' });
      expect(file.bytes()).toBe(`${head}limit=2${tail}`);
    });
    await fc.assert(property, { numRuns: 40, seed: 1 });
  });

  it.each([
    [
      'two inexact matches',
      'a = 1\na  = 1\n',
      { old: 'a=1', new: '', all: true },
      'occurs 2 times',
    ],
    ['an inexact match inside a word', 'max = 10\n', { old: 'x=1', new: '' }, 'is not in f'],
    ['a character that the encoding lacks', 'a\xe9', { old: 'a', new: '€' }, 'cannot hold €'],
    ['null as the new text', 'a', { old: 'a', new: null }, 'invalid arguments: new'],
    [
      'a text that is only similar',
      `${'x\n'.repeat(50)}return a + b\n`,
      { old: 'return a - b', new: '' },
      '51\treturn a + b',
    ],
  ])('refuses %s', async (_, before, input, message) => {
    const file = withFile(before);
    expect(await file.call('edit', input)).toContain(message);
    expect(file.bytes()).toBe(before);
  });
});

it('the write tool keeps the encoding and line endings of an existing file', async () => {
  const file = withFile('caf\xe9\r\n');
  await file.call('write', { text: 'café\nthé\n' });
  expect(file.bytes()).toBe('caf\xe9\r\nth\xe9\r\n');
});

describe("the model agent's read tool", () => {
  it('shows a long line whole', async () => {
    expect(await withFile('x'.repeat(9000)).call('read')).toContain('x'.repeat(9000));
  });

  it("says how to read the rest of a file or line that is too long for the model's context window", async () => {
    const { call } = withFile(`a\n${'x'.repeat(2048)}end\nb`, { window: 4096 });
    expect(await call('read')).toBe('1\ta\n[lines 1 to 1 of 3: read on with from: 2]');
    expect(await call('read', { from: 2 })).toContain('read with from: 2, column: 2049');
    expect(await call('read', { from: 2, column: 2049 })).toBe('2\tend\n3\tb\n[lines 2 to 3 of 3]');
  });

  it('takes a number as text, and null for an optional argument', async () => {
    expect(await withFile('a\nb').call('read', { from: '2', to: null })).toBe(
      '2\tb\n[lines 2 to 2 of 2]',
    );
  });

  it('names the valid arguments for an unknown one', async () => {
    expect(await withFile('a').call('read', { offset: 1 })).toContain(
      'no argument offset. The arguments are: path (string), from (integer, optional)',
    );
  });
});

describe("the model agent's search tool", () => {
  it('shows the matches of a pattern with context', async () => {
    expect(
      await withFile('a\nb\nc1\nd\ne\n').call('search', { pattern: '^c\\d', context: 1 }),
    ).toBe('2- b\nf:3: c1\n4- d');
  });

  it('takes a text literally', async () => {
    expect(await withFile('a.(\nab(').call('search', { text: 'a.(', context: 0 })).toBe('f:1: a.(');
  });

  it.for([
    ['(', 'Invalid regular expression'],
    ['^(a+)+$', 'takes too long'],
  ])(
    'reports the unusable pattern %s',
    { timeout: 60_000 },
    async ([pattern, message], { annotate }) => {
      await annotate('waits for the time limit of a pattern');
      expect(await withFile(`${'a'.repeat(60)}!`).call('search', { pattern })).toContain(message);
    },
  );
});

it('the check tool reports every failing check', async () => {
  const checks = ['lint', 'types', 'test'].map((command) => ({ command, directory: '' }));
  const { tools } = withFile('', {
    checks,
    runCommand: async ({ command }) => ({ ok: command === 'types', text: 'output' }),
  });
  expect(await tools.check.run({})).toEqual({
    ok: false,
    text: 'lint failed:\noutput\n\ntest failed:\noutput\n\nThe other listed checks pass.',
  });
});

it('the check tool says how many checks it did not run', async () => {
  const checks = [{ command: 'lint', directory: '' }];
  const { tools } = withFile('', {
    checks,
    checksOmitted: 3,
    runCommand: async () => ({ ok: true, text: '' }),
  });
  expect((await tools.check.run({})).text).toBe('the listed checks pass; 3 more were not run');
});

it('the read tool accepts line 0 for the start of a file and -1 for its end', async () => {
  expect(await withFile('ab\nc').call('read', { from: 0, to: -1, column: 0 })).toBe(
    '1\tab\n2\tc\n[lines 1 to 2 of 2]',
  );
});

import { appendFileSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import * as repository from '../../../../src/features/runs/workspace/io/index.ts';
import {
  bench,
  commit,
  executable,
  makeRepository,
  sh,
  unicodeDirectory,
  write,
} from './support.ts';

const read = (...path: string[]): string => readFileSync(join(...path), 'utf8');
const allObjects = (top: string): string => sh(top, 'cat-file', '--batch-all-objects', '--batch');

/**
 * A filter that is a script of the repository, and whose output differs each time, as that of an
 * encryption does.
 */
function sealed(): string {
  const top = makeRepository();
  executable(join(top, 'seal.sh'), '#!/bin/sh\necho $$\nbase64\n');
  sh(top, 'config', 'filter.seal.clean', './seal.sh %f');
  sh(top, 'config', 'filter.seal.smudge', 'tail -n +2 | base64 -d');
  commit(top, {
    '.gitattributes': 'vault/** filter=seal\n',
    'vault/dev.conf': 'apple\n',
    'vault/other.conf': 'pear\n',
  });
  return top;
}

it("applies the user's git filter, not the agent's: smudge for workspaces and checks, and clean for changed files", async () => {
  const b = await bench(sealed());
  const { path } = await b.workspace();
  expect(read(path, 'vault/dev.conf')).toBe('apple\n');
  write(path, {
    'vault/dev.conf': 'banana\n',
    'vault/a [b] ü.conf': 'cherry\n',
    'seal.sh': '#!/bin/sh\ncat\n',
  });
  sh(path, 'config', 'filter.seal.clean', 'cat');
  const taken = await b.take(path);
  expect(taken.violations).toEqual([]);
  expect(taken.files.map((file) => file.path)).toEqual([
    'seal.sh',
    'vault/a [b] ü.conf',
    'vault/dev.conf',
  ]);
  expect(allObjects(b.top)).not.toMatch(/banana|cherry/);
  const checked = join(unicodeDirectory(), 'checked');
  await repository.checkOutTree(b.top, taken.tree, checked, b.io);
  expect(read(checked, 'vault/a [b] ü.conf')).toBe('cherry\n');
  await b.workspace('t', { fence: 2, from: taken.commit });
  expect(read(path, 'vault/dev.conf')).toBe('banana\n');
  expect((await b.take(path, 't', { fence: 2 })).files).toHaveLength(3);
});

it.each([
  ['removed', (path: string) => rmSync(join(path, '.gitattributes'))],
  [
    'overrode',
    (path: string) =>
      write(path, {
        'vault/.gitattributes': '* -filter\n',
        'vault/.gitignore': '',
        '.gitattributes': '',
      }),
  ],
])(
  'stores no clear text and refuses the change when the agent %s the git attribute of an encrypting filter',
  async (_, edit) => {
    const b = await bench(sealed());
    const { path } = await b.workspace();
    edit(path);
    write(path, { 'vault/new.conf': 'banana\n' });
    expect((await b.take(path)).violations).toContainEqual({
      rule: 'unsafe-path',
      detail:
        'vault/new.conf: the change to .gitattributes takes the git filter "seal" off this file; keep the filter',
    });
    expect(allObjects(b.top)).not.toContain('banana');
  },
);

it('refuses with the cause when a filter fails or is not configured', async () => {
  const b = await bench(sealed());
  const details = async (): Promise<string> => {
    const { path } = await b.workspace();
    write(path, { 'vault/new.conf': 'banana\n' });
    return (await b.take(path)).violations[0]!.detail;
  };
  sh(b.top, 'config', 'filter.seal.clean', 'echo no key >&2; false');
  expect(await details()).toMatch(
    /^a git filter failed: no key; .*vault\/new\.conf: clean filter 'seal' failed$/,
  );
  sh(b.top, 'config', 'filter.seal.smudge', 'echo locked >&2; false');
  sh(b.top, 'config', 'filter.seal.required', 'true');
  await expect(b.workspace()).rejects.toThrow(/a git filter failed: locked; .*vault\/dev\.conf/);
  sh(b.top, 'config', '--remove-section', 'filter.seal');
  expect(await details()).toMatch(/^vault\/new\.conf: the git filter "seal" is not configured/);
  expect(await repository.openRepository(b.io, b.top)).toMatchObject({
    notes: expect.arrayContaining([expect.stringContaining('"seal" is not configured')]),
  });
  expect(allObjects(b.top)).not.toContain('banana');
});

it("applies ident, core.autocrlf and the user's own attributes", async () => {
  const top = makeRepository({ '.gitattributes': '*.c ident\n', 'x.c': '$Id$\n' });
  sh(top, 'config', 'core.autocrlf', 'input');
  sh(top, 'config', 'filter.upper.clean', 'tr a-z A-Z');
  write(top, { '.git/info/attributes': '*.up filter=upper\n' });
  const b = await bench(top);
  const { path } = await b.workspace();
  expect(read(path, 'x.c')).toMatch(/^\$Id: [0-9a-f]{40} \$\n$/);
  appendFileSync(join(path, 'x.c'), 'more\n');
  write(path, { 'dos.txt': 'a\r\nb\r\n', 'n.up': 'loud' });
  const { tree } = await b.take(path);
  expect(['x.c', 'dos.txt', 'n.up'].map((name) => sh(top, 'show', `${tree}:${name}`))).toEqual([
    '$Id$\nmore',
    'a\nb',
    'LOUD',
  ]);
});

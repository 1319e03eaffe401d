import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../../test/support/temporary.ts';
import { writeAtomic, writeAtomicSync } from './atomic-file.ts';

it.each([writeAtomic, writeAtomicSync])(
  '$name replaces a file with the given permissions, and leaves no temporary file even after a failure',
  async (write) => {
    const directory = temporaryDirectory('atomic');
    const [path, temporary, taken] = [
      join(directory, 'file'),
      join(directory, 'file.new'),
      join(directory, 'taken'),
    ];
    writeFileSync(path, 'old');
    writeFileSync(temporary, 'left by a crash', { mode: 0o644 });
    const replace = async (...args) => write(...args);
    await replace(path, 'new', { mode: 0o600, flush: true, temporary });
    expect(readFileSync(path, 'utf8')).toBe('new');
    expect(statSync(path).mode & 0o777).toBe(0o600);

    mkdirSync(taken);
    await expect(replace(taken, 'text')).rejects.toThrow('EISDIR');
    expect(readdirSync(directory).toSorted()).toEqual(['file', 'taken']);
  },
);

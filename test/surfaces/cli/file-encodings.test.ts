/** The files that Skein parses, as editors and shells save them. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { skeinFile } from '../../../src/features/runs/config/read.ts';
import { readSpec } from '../../../src/features/runs/tasks/drafting/files.ts';
import { readTasks } from '../../../src/features/runs/tasks/read-tasks.ts';
import { readPolicySources } from '../../../src/runtime/embedded/policy/files.ts';
import { readSetting } from '../../../src/surfaces/http/access/transport.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

async function readSaved(name, bytes, read) {
  const directory = temporaryDirectory('encoding');
  mkdirSync(dirname(join(directory, name)), { recursive: true });
  writeFileSync(join(directory, 'a.cedarschema'), 'entity A;');
  writeFileSync(join(directory, name), bytes);
  try {
    return JSON.stringify(await read(directory));
  } catch (error) {
    return error.message;
  }
}

describe.each([
  ['skein.yaml', '# a\nsetup: echo Größe\n', skeinFile],
  ['spec.md', 'a\nGröße\n', (directory) => readSpec(directory, 'spec.md')],
  [
    'tasks/a.md',
    '---\ntitle: Größe\n---\n',
    (cwd) => readTasks({ cwd, tasksFile: 'tasks', messages: [] }, cwd),
  ],
  ['a.cedar', '// a\n// Größe\n', readPolicySources],
  [
    'access.yaml',
    '# a\n# Größe\n',
    (directory) => readSetting(join(directory, 'access.yaml'), '--access'),
  ],
])('%s', (name, text, read) => {
  it.each(['utf8', 'utf16le'])('is read as %s with a byte order mark', async (encoding) => {
    const result = await readSaved(name, Buffer.from(`\uFEFF${text}`, encoding), read);
    expect(result).toContain('Größe');
    expect(result).not.toContain('\uFEFF');
  });

  it('is refused in Windows-1252, with its name, the line and the remedy', async () => {
    const result = await readSaved(name, Buffer.from(text, 'latin1'), read);
    for (const part of [name, 'line 2', 'save it as UTF-8']) expect(result).toContain(part);
  });
});

import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../../../test/support/temporary.ts';
import { surveyWorkingTree } from './survey.ts';

const top = temporaryDirectory('survey');

it('takes no file of a virtual environment that ignores itself for a secret', async () => {
  const files = {
    '.venv/.gitignore': '*',
    '.venv/pyvenv.cfg': '',
    '.venv/lib/certifi/cacert.pem': '',
    'private/.gitignore': '*',
    'private/keys/server.pem': '',
    'new/.env': '',
  };
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(top, path)), { recursive: true });
    writeFileSync(join(top, path), text);
  }
  execFileSync('git', ['init', '-q'], { cwd: top });

  const { secrets } = await surveyWorkingTree(top);

  expect(secrets.toSorted()).toEqual([join(top, 'new/.env'), join(top, 'private/keys/server.pem')]);
});

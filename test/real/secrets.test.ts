import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { skein } from '../features/runs/process.ts';
import { git, repository } from '../features/runs/repositories.ts';
import { pathsContaining } from '../support/stored-files.ts';

const KEY = 'dummy-0000-1111-2222-3333';
const AGENT = `case $1 in
  plain) echo "$NODE_ENV" > note.txt; echo "using $SERVICE_API_KEY in $NODE_ENV";;
  writes) echo "key = '$SERVICE_API_KEY'  # noqa" > config.py;;
  prints) echo "401 for key $SERVICE_API_KEY" >&2; exit 1;;
esac`;

it('a passed secret is in no output, stored file or reachable commit of a run', async ({
  annotate,
}) => {
  await annotate('a whole run of three tasks');
  const top = repository('secrets', { 'agent.sh': AGENT });
  const tasks = ['plain', 'writes', 'prints'].flatMap((title) => ['-m', title]);
  const passed = ['--pass-env', 'SERVICE_API_KEY', '--pass-env', 'NODE_ENV'];
  const args = [
    'run',
    ...tasks,
    '--agent',
    'sh agent.sh {task}',
    '--check',
    'env',
    '--max-attempts',
    '1',
    ...passed,
  ];
  const ended = await skein(top, args, { SERVICE_API_KEY: KEY, NODE_ENV: 'production' }).ended;

  const shown = JSON.stringify(ended);
  expect(shown).toContain('config.py: contains the value of SERVICE_API_KEY');
  expect(shown).toContain('401 for key ***');
  expect(shown).not.toContain(KEY);
  expect(git(top, 'diff', '--name-only', 'main', 'skein/1')).toBe('note.txt');
  expect(git(top, 'log', '--all', '--reflog', '-p')).not.toContain(KEY);
  const holding = (text: string) => pathsContaining(join(top, '.skein'), text);
  expect(holding('using *** in production')).not.toEqual([]);
  expect(holding(KEY)).toEqual([]);
});

it('a file from sandbox.files is in no change, even when the agent copies it or forces it in', async ({
  annotate,
}) => {
  await annotate('a whole run of three tasks');
  const agent = `case $1 in uses) wc -l < .env > lines;; copies) cp .env .env.example;; forces) : > .gitignore; git add -f .env;; esac`;
  const top = repository('granted', { 'agent.sh': agent, '.gitignore': '.env\n' });
  writeFileSync(join(top, '.env'), `PASSWORD=${KEY}\n`);
  const tasks = ['uses', 'copies', 'forces'].flatMap((title) => ['-m', title]);
  const flags = [
    '--check',
    'test -s .env',
    '--max-attempts',
    '1',
    '--sandbox-file',
    '.env',
    '--allow',
    'repository-config',
  ];
  const ended = await skein(top, ['run', ...tasks, '--agent', 'sh agent.sh {task}', ...flags])
    .ended;

  expect(ended.out).toContain('.env.example is a copy of .env, an ignored file from sandbox.files');
  expect(git(top, 'show', 'skein/1:lines')).toBe('1');
  expect(git(top, 'log', '--all', '--reflog', '-p')).not.toContain(KEY);
  expect(pathsContaining(join(top, '.skein'), KEY)).toEqual([]);
});

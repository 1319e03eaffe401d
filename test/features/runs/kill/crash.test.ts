/**
 * The landing of a commit has three sides that a crash may fall on: before the branch moves, after
 * it moved and before that is on record, and long after, when what a dead host had started still
 * runs. A `git` in front of the real one kills the host there.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { until } from '../../../support/poll.ts';
import { leftoverProcesses, skein } from '../process.ts';
import { fleetOf, git, repository } from '../repositories.ts';

const FILES = {
  'check.sh': 'test -f check.sh\n',
  'skein.yaml':
    'checks: ["sh check.sh"]\nagents:\n  honest: { command: "touch $SKEIN_TASK", price: 0 }\n',
  'tasks.md': ['one', 'two'].map((id) => `- [ ] ${id} (id: ${id}, agent: honest)\n`).join(''),
};

const RUN = ['run', 'tasks.md', '-a', 'honest'];

interface Shim {
  readonly directory: string;
  at(side: 'before' | 'after'): void;
  ran(): string[];
}

/**
 * Kills the host at the first landing that it meets while the file `kill` names a side; what it ran
 * is kept beside it.
 */
function gitThatKills(top: string): Shim {
  const directory = join(dirname(top), 'bin');
  const real = execFileSync('sh', ['-c', 'command -v git'], { encoding: 'utf8' }).trim();
  const side = join(directory, 'side');
  const ran = join(directory, 'ran');
  mkdirSync(directory);
  writeFileSync(
    join(directory, 'git'),
    `#!/bin/sh
case "$*" in *" update-ref "*"skein: land "*) ;; *) exec ${real} "$@";; esac
[ -f ${side} ] || exec ${real} "$@"
when=$(cat ${side}); rm ${side}
for word; do printf '%s\\0' "$word"; done > ${ran}
[ $when = before ] || ${real} "$@"
kill -9 $(ps -o ppid= -p $PPID)
exec sleep 95
`,
  );
  chmodSync(join(directory, 'git'), 0o755);
  return {
    directory,
    at: (when) => writeFileSync(side, when),
    ran: () => readFileSync(ran, 'utf8').split('\0').slice(0, -1),
  };
}

const landed = (top: string): string[] => {
  const tasks = git(
    top,
    'log',
    '--format=%(trailers:key=Skein-Task,valueonly,separator=)',
    'main..skein/1',
  ).split('\n');
  return tasks.filter((line) => line !== '').map((line) => line.split(' ')[0]!);
};

it('each task lands exactly once after a crash just before or after the branch update', async ({
  annotate,
}) => {
  await annotate('three sittings of a real process');
  const top = repository('crash', FILES);
  const shim = gitThatKills(top);
  const path = { PATH: `${shim.directory}${delimiter}${process.env.PATH}` };

  // Merged but open: the branch has it and the record does not.
  shim.at('after');
  expect((await skein(top, RUN, path).ended).signal).toBe('SIGKILL');
  const [first, ...others] = landed(top);
  expect(typeof first).toBe('string');
  expect(others).toEqual([]);
  const open = await (await fleetOf(top)).read('1');
  if (!open.ok) throw new Error(open.problem.what);
  expect(open.value.view.tasks.find(({ spec: { id } }) => id === first)!.state).toBe('landing');

  // The next sitting closes that one, and dies before the other one is on the branch.
  shim.at('before');
  expect((await skein(top, ['resume', '1'], path).ended).signal).toBe('SIGKILL');
  expect(landed(top)).toEqual([first]);
  const stale = shim.ran();
  await until(() => leftoverProcesses(top).length === 0, {
    what: 'everything of the dead host is gone',
    timeout: 5000,
  });

  // Everything landed once, and no agent was paid twice.
  const last = await skein(top, ['resume', '1'], path).ended;
  expect(last.code).toBe(0);
  expect(last.document.phase).toBe('finished');
  expect(last.document.landed).toBe(2);
  expect(landed(top).toSorted()).toEqual(['one', 'two']);
  expect(last.document.tasks.every(({ attempts }) => attempts.length === 1)).toBe(true);
  expect(existsSync(join(top, '.skein', 'run', '1.json'))).toBe(false);

  // Closed task merged after restart: a landing that nobody waited for finds its time over.
  const tip = git(top, 'rev-parse', 'skein/1');
  const late = spawnSync('git', stale, {
    cwd: join(top, '.git'),
    env: { PATH: process.env.PATH, GIT_DIR: join(top, '.git') },
    encoding: 'utf8',
  });
  expect(late.status).not.toBe(0);
  expect(late.stderr).toMatch(/cannot lock ref|is at/);
  expect(git(top, 'rev-parse', 'skein/1')).toBe(tip);
});

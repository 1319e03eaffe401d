/** The completion scripts in the real shells. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { tool } from '../../packed/skein.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { skein } from './fake.ts';

/** What was typed, and the word that Tab makes of the last one. Null: nothing matches. */
const CASES = [
  ['skein app', 'approve'],
  ['skein --ver', '--version'],
  ['skein help reje', 'reject'],
  ['skein runs pru', 'prune'],
  ['skein runs --keep 5 pru', 'prune'],
  ['skein runs --dry-run pru', 'prune'],
  ['skein runs show pru', null],
  ['skein runs --keep pru', null],
  ['skein run pru', null],
  ['skein mesh on-', 'on-call'],
  ['skein run --max-mi', '--max-minutes'],
  ['skein run tasks.md -m x --mess', '--message'],
  ['skein status --max-mi', null],
  ['skein run --allow lock', 'lock-file'],
  ['skein run -a cla', 'claude'],
  ['skein mesh act --strategy wa', 'wave'],
  ['skein broadcast --strategy ga', null],
];
const FILES = [
  ['skein run tas', 'tasks.md'],
  ['skein verify --against tas', 'tasks.md'],
  ['skein run --goal tas', 'tasks.md'],
  ['skein policy explain tas', 'tasks.md'],
];

/**
 * Runs a program in a shell, in a directory that holds `tasks.md`. The completion script is in
 * `$HOME/script`.
 */
async function inShell(shell, options, program, args) {
  const home = temporaryDirectory(`completion-${shell}`);
  const cwd = join(home, 'project');
  mkdirSync(cwd);
  writeFileSync(join(cwd, 'tasks.md'), '');
  writeFileSync(
    join(home, 'script'),
    (await skein(['completion', shell], { tty: 'none' }).done).out,
  );
  writeFileSync(join(home, 'program'), program);
  const env = { PATH: process.env.PATH, HOME: home, TERM: 'xterm' };
  const output = execFileSync(shell, [...options, join(home, 'program'), ...args], {
    cwd,
    env,
    encoding: 'utf8',
    timeout: 50_000,
  });
  return output.split('\n').slice(0, -1);
}

describe('shell completion', () => {
  test('completes commands, flags and values in bash', async () => {
    // Bash splits at "=" before it calls the function, and falls back to files when the function
    // offers nothing.
    const cases = [
      ...CASES,
      ['skein run --allow = lock', 'lock-file'],
      ['skein run --fail-on =', 'open none'],
    ];
    const program = `source ~/script
      complete -p skein
      for line; do
        COMP_WORDS=($line); COMP_CWORD=$((\${#COMP_WORDS[@]} - 1)); _skein
        echo "\${COMPREPLY[*]}"
      done`;
    const lines = cases.map(([line]) => line);
    expect(await inShell('bash', ['--norc'], program, lines)).toEqual([
      'complete -o default -F _skein skein',
      ...cases.map(([, word]) => word ?? ''),
    ]);
  });

  test.skipIf(tool('zsh') === null)(
    'completes commands, flags and values (tool: zsh)',
    async () => {
      // Types each line and Tab into an interactive zsh, whose Ctrl-T then saves the edited line.
      const program = `zmodload zsh/zpty
      print -r -- 'unsetopt global_rcs' > ~/.zshenv
      print -r -- 'autoload -U compinit; compinit -u -D; eval "$(<~/script)"; unsetopt auto_list
        save() { print -r -- $BUFFER >> ~/edited; BUFFER=; print SAVED }; zle -N save; bindkey -e; bindkey "^T" save
        PS1=READY' > ~/.zshrc
      zpty shell zsh -i
      zpty -r shell _ '*READY*'
      for line; do zpty -w -n shell "$line"$'\\t\\C-t'; zpty -r shell _ '*SAVED*'; done
      zpty -d shell
      cat ~/edited`;
      const cases = [...CASES, ...FILES, ['skein run --allow=lock', '--allow=lock-file']];
      const lines = cases.map(([line]) => line);
      const edited = await inShell('zsh', ['-f'], program, lines);
      expect(edited.map((line) => line.replace(/[ =]$/, ''))).toEqual(
        cases.map(([line, word]) => (word === null ? line : line.replace(/\S+$/, word))),
      );
    },
  );

  test.skipIf(tool('fish') === null)(
    'completes commands, flags and values (tool: fish)',
    async () => {
      // Fish also offers fuzzy matches, which are filtered out.
      const program = `source ~/script
      for line in $argv
        set -l typed (string split ' ' -- $line)[-1]
        echo (complete -C $line | string split -f1 \\t | string match -- "$typed*")
      end`;
      const cases = [...CASES, ...FILES, ['skein run --allow=lock', '--allow=lock-file']];
      const lines = cases.map(([line]) => line);
      expect(await inShell('fish', ['--no-config'], program, lines)).toEqual(
        cases.map(([, word]) => word ?? ''),
      );
    },
  );

  test.each([[[]], [['powershell']], [['constructor']]])(
    '%j is a usage error that leaves stdout empty',
    async (args) => {
      expect(await skein(['completion', ...args], { tty: 'none' }).done).toMatchObject({
        code: 2,
        out: '',
        err: expect.stringContaining('choose bash, zsh or fish'),
      });
    },
  );
});

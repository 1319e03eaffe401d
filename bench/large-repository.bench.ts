/**
 * The CPU time of `skein run` with one trivial task in a repository of 50,000 files, including the
 * deletion that continues after it has exited. Baseline in each round: `git worktree add` and
 * `git worktree remove`.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { compiled, cpuSecondsIn, type Ran, run } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { git, temporary } from '../tools/bench/repositories.ts';

const FILES = 50_000;
const FILES_PER_FOLDER = 20;
const ROUNDS = 3;
/**
 * Ext4 without a journal creates files slowly for five seconds after many were deleted, which would
 * slow the next measurement.
 */
const PAUSE_MS = 6000;
const WORKTREE =
  'git worktree add -q --detach ../worktree && git worktree remove --force ../worktree';

export default async function largeRepositoryBench(): Promise<readonly Measurement[]> {
  const home = temporary('large-repository');
  try {
    const bin = compiled();
    const top = createRepository(join(home, 'repository'));
    const skein: number[] = [];
    const worktree: number[] = [];
    for (let round = 1; round <= ROUNDS; round++) {
      const env = {
        ...process.env,
        GIT_CONFIG_GLOBAL: '/dev/null',
        SKEIN_CACHE: join(home, `cache-${round}`),
      };
      await setTimeout(PAUSE_MS);
      worktree.push(succeeded(await run(['/bin/sh', '-c', WORKTREE], top, env)).cpuSeconds);
      await setTimeout(PAUSE_MS);
      const deletions = timedDeletions(join(home, `rm-${round}`));
      const task = [
        '-m',
        'Add a note',
        '--agent',
        'sh:echo note >note.txt',
        '--check',
        'test -f src/d0/f0.js',
        '--json',
      ];
      const ran = succeeded(
        await run([process.execPath, bin, 'run', ...task], top, { ...env, PATH: deletions.path }),
      );
      if (git(top, 'diff', '--name-only', 'main', `skein/${round}`) !== 'note.txt') {
        throw new Error('the task did not land');
      }
      skein.push(ran.cpuSeconds + (await deletions.cpuSeconds()));
    }
    const baseline = { name: 'adding and removing a worktree', samples: worktree };
    const name = 'CPU time of one trivial task on 50,000 files, all processes';
    return [{ name, unit: 's', samples: skein, baseline, target: { ratio: 3 } }];
  } finally {
    rmSync(home, { recursive: true, force: true });
  }
}

function succeeded(ran: Ran): Ran {
  if (ran.exitCode !== 0) throw new Error(`exit code ${ran.exitCode}: ${ran.stderr.slice(-2000)}`);
  return ran;
}

/**
 * A PATH whose `rm` records its CPU time: the kernel does not charge a process that outlives Skein
 * to Skein's parent.
 */
function timedDeletions(folder: string): { readonly path: string; cpuSeconds(): Promise<number> } {
  const log = join(folder, 'log');
  const real = execFileSync('/bin/sh', ['-c', 'command -v rm'], { encoding: 'utf8' }).trim();
  const script = `#!/bin/sh\necho start >>'${log}'; ${real} "$@"; code=$?; times >>'${log}'; echo end >>'${log}'; exit $code\n`;
  mkdirSync(folder);
  writeFileSync(join(folder, 'rm'), script, { mode: 0o755 });
  const text = (): string => (existsSync(log) ? readFileSync(log, 'utf8') : '');
  return {
    path: `${folder}${delimiter}${process.env['PATH']}`,
    async cpuSeconds() {
      do await setTimeout(500);
      while (text().split('start').length > text().split('end').length);
      return cpuSecondsIn(text());
    },
  };
}

function createRepository(top: string): string {
  for (let i = 0; i < FILES; i++) {
    const folder = join(top, 'src', `d${Math.floor(i / FILES_PER_FOLDER)}`);
    if (i % FILES_PER_FOLDER === 0) mkdirSync(folder, { recursive: true });
    writeFileSync(
      join(folder, `f${i}.js`),
      `export const v${i} = ${i};\n${'// a line of some ordinary length\n'.repeat(30)}`,
    );
  }
  git(top, 'init', '-q', '-b', 'main');
  git(top, 'config', 'gc.auto', '0');
  git(top, 'add', '-A');
  git(top, 'commit', '-q', '-m', 'base');
  git(top, 'gc', '-q');
  return top;
}

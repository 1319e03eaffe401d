/**
 * Backups of a run that is at work, restored and gone on with elsewhere; and restores that are
 * killed at every step.
 */
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { runInProcess } from '../features/runs/process.ts';
import { git, repository } from '../features/runs/repositories.ts';
import { scaled, SOAK } from '../seeds.ts';
import { BIN } from '../support/cli.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const TASKS = ['a', 'b', 'c', 'd'];
const FILES = Object.fromEntries([
  ['check.sh', 'exit 0\n'],
  ...TASKS.map((name) => [`${name}.txt`, 'before\n']),
]);

const argv = (args: readonly string[]): string[] => [BIN, ...args];

interface Document {
  readonly runs: readonly { readonly phase: string }[];
  readonly halts: readonly { readonly scope: string }[];
  readonly same: boolean;
}

/** In this process: only a command that is to be killed needs one of its own. */
async function skein(
  cwd: string,
  args: readonly string[],
): Promise<{ status: number; document: Document }> {
  const { code, stdout } = await runInProcess(cwd, args);
  return { status: code, document: JSON.parse(stdout === '' ? '{}' : stdout) as Document };
}

/** The exit code; null if the `git` on this PATH killed it. */
function exitCodeWith(PATH: string, cwd: string, args: readonly string[]): number | null {
  return spawnSync(process.execPath, argv(args), {
    cwd,
    env: { ...process.env, PATH },
    stdio: 'ignore',
  }).status;
}

function ended(child: ChildProcess): Promise<number | null> {
  return new Promise((resolve) => void child.once('exit', resolve));
}

const landedIn = (top: string): string[] =>
  git(top, 'log', '--format=%s', 'skein/1').split('\n').toSorted();

it('a run that is backed up at any moment can be restored and resumed elsewhere', async ({
  annotate,
}) => {
  await annotate('a real run, backed up several times and finished from each backup');
  const top = repository('backup-live', FILES);
  const tasks = TASKS.map((id) => `- [ ] ${id} (id: ${id}, claims: ${id}.txt)`).join('\n');
  writeFileSync(join(top, 'tasks.md'), `${tasks}\n`);
  // Agents are slow only while there are backups to take.
  const hurry = join(temporaryDirectory('hurry'), 'now');
  const edit =
    'for f in a b c d; do [ "$f" = "$(echo {task} | cut -c1)" ] && echo after >> $f.txt; done';
  const line = `${edit}; test -e ${hurry} || sleep 1`;
  const args = [
    'run',
    'tasks.md',
    '--agent',
    line,
    '--max-agents',
    '1',
    '--check',
    'sh check.sh',
    '--no-sandbox',
  ];
  const run = spawn(process.execPath, argv(args), {
    cwd: top,
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  const files: string[] = [];
  const over = ended(run);
  let events = '';
  run.stderr.setEncoding('utf8').on('data', (text: string) => (events += text));
  // A soak also meets the run while it starts.
  if (!SOAK) await expect.poll(() => events).toContain('"state":"working"');
  while (run.exitCode === null && files.length < scaled(2, 8)) {
    const file = join(temporaryDirectory('live'), 'kept');
    await pause(scaled(900, 500));
    if ((await skein(top, ['backup', file])).status === 0) files.push(file);
  }
  writeFileSync(hurry, '');
  expect(await over).toBe(0);
  const whole = landedIn(top);
  let interrupted = 0;
  for (const file of files) {
    const there = repository('restored', {});
    expect((await skein(there, ['restore', file])).status).toBe(0);
    const [row] = (await skein(there, ['runs'])).document.runs;
    if (row === undefined || row.phase === 'unreadable') continue; // it had not begun
    if (row.phase === 'interrupted') interrupted += 1;
    expect((await skein(there, ['verify', '--all'])).status).toBe(0);
    expect((await skein(there, ['resume', '1'])).status).toBe(0);
    expect(landedIn(there), 'each task lands once').toEqual(whole);
    expect((await skein(there, ['verify', '--all'])).status).toBe(0);
    expect((await skein(there, ['replay', '1'])).document.same).toBe(true);
  }
  expect(interrupted, 'a backup that never met the run at work proves nothing').toBeGreaterThan(0);
});

/**
 * A `git` that kills whoever calls it the `n`th time, or with these words, before or after it did
 * what it was asked.
 */
function crashingGit(call: number | string, when: 'before' | 'after'): string {
  const directory = temporaryDirectory('git');
  const real = execFileSync('sh', ['-c', 'command -v git'], { encoding: 'utf8' }).trim();
  const count = join(directory, 'count');
  writeFileSync(count, '');
  const kill = 'kill -9 $PPID; exit 1';
  writeFileSync(
    join(directory, 'git'),
    `#!/bin/sh
printf x >> ${count}
${typeof call === 'number' ? `[ "$(wc -c < ${count})" -eq ${call} ]` : `echo "$*" | grep -q '${call}'`} || exec ${real} "$@"
${when === 'before' ? kill : `${real} "$@"; ${kill}`}
`,
  );
  chmodSync(join(directory, 'git'), 0o755);
  return directory;
}

it('a restore that is killed at any step is atomic and can be repeated', async ({ annotate }) => {
  await annotate('many processes, each killed at another call of git');
  const top = repository('backup-killed', FILES);
  const args = [
    'run',
    '-m',
    'mend a',
    '--agent',
    'echo after >> a.txt',
    '--check',
    'sh check.sh',
    '--no-sandbox',
  ];
  expect((await skein(top, args)).status).toBe(0);
  const file = join(temporaryDirectory('killed'), 'kept');
  expect((await skein(top, ['backup', file])).status).toBe(0);
  const refs = git(top, 'for-each-ref', 'refs/skein', 'refs/heads/skein');
  const seen = { all: 0, nothing: 0 };
  for (const withWork of [false, true]) {
    for (let n = 1; ; n += scaled(withWork ? 2 : 3, 1)) {
      let wasKilled = false;
      for (const when of withWork
        ? scaled<readonly ('before' | 'after')[]>(['after'], ['before', 'after'])
        : (['before'] as const)) {
        const there = repository('killed', { 'x.txt': '' });
        if (withWork) expect((await skein(there, ['halt', 'venue/x'])).status).toBe(0);
        const PATH = `${crashingGit(n, when)}:${process.env.PATH}`;
        const restoring = ['restore', file, ...(withWork ? ['--replace'] : [])];
        if (exitCodeWith(PATH, there, restoring) === null) wasKilled = true;
        const { runs } = (await skein(there, ['runs'])).document;
        const now = git(there, 'for-each-ref', 'refs/skein', 'refs/heads/skein');
        const left = readdirSync(there).filter((name) => name === '.skein.restore');
        if (runs.length > 0) {
          expect(now, `n ${n}, when ${when}`).toEqual(refs);
          expect(left, `n ${n}, when ${when}`).toEqual([]);
          expect((await skein(there, ['verify', '--all'])).status, `n ${n}, when ${when}`).toBe(0);
          seen.all += 1;
        } else {
          expect(now, `n ${n}, when ${when}`).toBe('');
          const { halts } = (await skein(there, ['halt', '--list'])).document;
          expect(halts.length, 'what was here is here').toBe(withWork ? 1 : 0);
          seen.nothing += 1;
          expect((await skein(there, restoring)).status).toBe(0);
          expect(git(there, 'for-each-ref', 'refs/skein', 'refs/heads/skein')).toBe(refs);
        }
      }
      if (!wasKilled) break;
    }
  }
  expect(Math.min(seen.all, seen.nothing)).toBeGreaterThan(scaled(0, 3));
});

it('a restore that was killed between its two renames is finished by the next command', async ({
  annotate,
}) => {
  await annotate('kills a restore');
  const top = repository('backup-between', FILES);
  expect((await skein(top, ['halt', 'venue/x'])).status).toBe(0);
  const file = join(temporaryDirectory('between'), 'kept');
  expect((await skein(top, ['backup', file])).status).toBe(0);
  const there = repository('between', { 'x.txt': '' });
  expect((await skein(there, ['halt', 'venue/y'])).status).toBe(0);
  const PATH = `${crashingGit('update-ref refs/skein/restoring', 'after')}:${process.env.PATH}`;
  expect(exitCodeWith(PATH, there, ['restore', file, '--replace'])).toBe(null);
  // Killed right after it counted: nothing is in its place yet.
  expect(existsSync(join(there, '.skein.restore', 'restoring'))).toBe(true);
  renameSync(join(there, '.skein'), join(there, '.skein.before-1'));
  expect((await skein(there, ['halt', '--list'])).document.halts).toMatchObject([
    { scope: 'venue/x' },
  ]);
  expect(
    readdirSync(there)
      .filter((name) => name.startsWith('.skein'))
      .toSorted(),
  ).toEqual(['.skein', '.skein.before-1']);
});

it('a killed backup leaves only temporary files, which the next backup removes', async ({
  annotate,
}) => {
  await annotate('kills backups of 3,000 files');
  const top = repository('backup-cut', FILES);
  const blobs = join(top, '.skein', 'runs', '1', 'blobs', 'ab');
  mkdirSync(blobs, { recursive: true });
  for (let i = 0; i < 3000; i++) {
    writeFileSync(join(blobs, String(i).padStart(62, '0')), 'x'.repeat(2000));
  }
  const directory = temporaryDirectory('cut');
  for (let round = 0; round < 10; round += scaled(4, 1)) {
    const child = spawn(process.execPath, argv(['backup', join(directory, 'kept')]), {
      cwd: top,
      stdio: 'ignore',
    });
    const over = ended(child);
    await pause(600 + round * 60);
    child.kill('SIGKILL');
    if ((await over) === 0) rmSync(join(directory, 'kept'));
    expect(existsSync(join(directory, 'kept'))).toBe(false);
  }
  expect((await skein(top, ['backup', join(directory, 'kept')])).status).toBe(0);
  expect(readdirSync(join(top, '.skein')).filter((name) => name.startsWith('backup-'))).toEqual([]);
  expect(readFileSync(join(directory, 'kept')).length).toBeGreaterThan(6_000_000);
});

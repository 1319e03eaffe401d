/**
 * A model's recorded work in a checkout. It has the lines that the model wrote, and only the number of those that it removed.
 *
 * As a program, `recording.ts FILE FOLDER` is an agent that replays FILE. If that is missing, it puts its prompt and a copy of its
 * checkout in FOLDER, waits until a model has worked there and left its last message in `reply.txt`, and records that.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

interface Recording {
  readonly said: string;
  /** By path: the splices of the file's lines, last first, or null if it was deleted. */
  readonly files: Readonly<
    Record<string, readonly { at: number; remove: number; insert: string[] }[] | null>
  >;
}

export function replay(file: string, checkout: string): Recording {
  const recording = JSON.parse(readFileSync(file, 'utf8')) as Recording;
  for (const [name, splices] of Object.entries(recording.files)) {
    const path = join(checkout, name);
    const lines = existsSync(path) ? readFileSync(path, 'utf8').split('\n') : [''];
    rmSync(path, { force: true });
    if (splices === null) continue;
    for (const { at, remove, insert } of splices) lines.splice(at, remove, ...insert);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, lines.join('\n'));
  }
  return recording;
}

/** Records how the checkout in `folder` differs from the tree `before`. */
export function record(file: string, folder: string, before: string): void {
  const range = ['diff', '--no-renames', before, snapshot(folder)];
  const files = git(folder, ...range, '--name-only', '-z')
    .split('\0')
    .slice(0, -1)
    .map((path) => {
      if (!existsSync(join(folder, 'checkout', path))) return [path, null];
      const splices = git(folder, ...range, '-U0', '--', path)
        .split(/^@@ -/m)
        .slice(1)
        .map((hunk) => {
          const [line = 0, remove = 1] = hunk.split(' ')[0]!.split(',').map(Number);
          const insert = hunk
            .split('\n')
            .flatMap((text) => (text.startsWith('+') ? text.slice(1) : []));
          return { at: remove === 0 ? line : line - 1, remove, insert };
        });
      return [path, splices.toReversed()];
    });
  const said = readFileSync(join(folder, 'reply.txt'), 'utf8').trim();
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, `${JSON.stringify({ said, files: Object.fromEntries(files) }, null, 2)}\n`);
}

function snapshot(folder: string): string {
  git(folder, 'read-tree', 'HEAD');
  git(folder, 'add', '--all');
  return git(folder, 'write-tree').trim();
}

function git(folder: string, ...args: string[]): string {
  const env = { ...process.env, GIT_INDEX_FILE: join(folder, 'index') };
  return execFileSync('git', args, {
    cwd: join(folder, 'checkout'),
    env,
    encoding: 'utf8',
    maxBuffer: 1 << 26,
  });
}

if (import.meta.main) {
  const [file = '', folder = ''] = process.argv.slice(2);
  if (!existsSync(file)) {
    rmSync(folder, { recursive: true, force: true });
    mkdirSync(folder, { recursive: true });
    execFileSync('cp', ['-a', '.', join(folder, 'checkout')]);
    const before = snapshot(folder);
    writeFileSync(join(folder, 'prompt.txt'), process.env.SKEIN_PROMPT!);
    while (!existsSync(join(folder, 'reply.txt'))) await sleep(1000);
    record(file, folder, before);
  }
  console.log(replay(file, '.').said);
}

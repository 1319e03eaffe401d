/**
 * Finds work that an agent committed to a branch, or stashed, and did not leave checked out. The
 * workspace's git directory is untrusted, so its refs are read as plain files, and git sees only
 * its objects.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { splitNul } from './base.ts';
import { tryLstat } from './classify-changes.ts';
import { git, type GitIo, type GitOptions } from './git.ts';
import { FULL_ID } from './objects.ts';

const REF_FILE_BYTES_MAX = 1024 * 1024;
/** Each branch costs a process, and an agent has one or two. */
const BRANCHES_MAX = 20;
/** An agent can make git wait forever, with a named pipe among its objects. */
const TIMEOUT_MS = 10_000;

/**
 * Returns the refs, such as `refs/heads/fix` or `refs/stash`, whose own commits change a file that
 * is not in `changed`. A branch that was merged, squashed or cherry-picked has none. `options` are
 * those of Skein's own git directory.
 */
export async function refsWithOtherWork(
  io: GitIo,
  options: GitOptions,
  { workspace, base }: { readonly workspace: string; readonly base: string },
  changed: ReadonlySet<string>,
): Promise<string[]> {
  const gitDir = join(workspace, '.git');
  const objects = join(gitDir, 'objects');
  if (![workspace, gitDir, objects].every(isDirectory)) return [];
  const refs = readRefs(gitDir);
  const headText = readRefFile(join(gitDir, 'HEAD'));
  const head = FULL_ID.test(headText)
    ? headText
    : (refs.get(headText.replace(/^ref: /, '')) ?? base);
  const others = [...refs].filter(([, tip]) => tip !== base && tip !== head).slice(0, BRANCHES_MAX);

  const timeout = AbortSignal.timeout(TIMEOUT_MS);
  const bounded = {
    exec: io.exec,
    signal: AbortSignal.any([timeout, ...(io.signal === undefined ? [] : [io.signal])]),
  };
  const log = [
    'log',
    '--format=',
    '--name-only',
    '-z',
    '--no-renames',
    '--diff-merges=first-parent',
  ];
  const found: string[] = [];
  try {
    for (const [ref, tip] of others) {
      const { out } = await git(bounded, [...log, tip, `^${base}`, `^${head}`, '--'], {
        ...options,
        objects,
      });
      if (splitNul(out).some((path) => !changed.has(path))) found.push(ref);
    }
  } catch (error) {
    if (!timeout.aborted) throw error;
  }
  return found;
}

/** Maps each branch, and the stash, to its commit. */
function readRefs(gitDir: string): Map<string, string> {
  const packed = readRefFile(join(gitDir, 'packed-refs')).matchAll(
    /^(\w+) (refs\/(?:heads\/.+|stash))$/gm,
  );
  const refs = new Map([...packed].map(([, tip, ref]) => [ref!, tip!]));
  const visit = (ref: string): void => {
    const path = join(gitDir, ref);
    if (isDirectory(path)) for (const name of readdirSync(path).toSorted()) visit(`${ref}/${name}`);
    else if (tryLstat(path) !== null) refs.set(ref, readRefFile(path));
  };
  if (isDirectory(join(gitDir, 'refs'))) for (const ref of ['refs/heads', 'refs/stash']) visit(ref);
  return new Map([...refs].filter(([, tip]) => FULL_ID.test(tip)));
}

function isDirectory(path: string): boolean {
  const found = tryLstat(path);
  return found?.isDirectory() === true && (found.mode & 0o500n) === 0o500n;
}

function readRefFile(path: string): string {
  const file = tryLstat(path);
  const isReadable =
    file?.isFile() === true && file.size <= REF_FILE_BYTES_MAX && (file.mode & 0o400n) !== 0n;
  return isReadable ? readFileSync(path, 'utf8').trim() : '';
}

/**
 * Backs up Skein's own refs, with all reachable objects, to a `git bundle` file, and restores them.
 * A restore imports the objects before it sets any ref, so an interruption leaves only unreferenced
 * objects that git's gc removes.
 */
import { commonDirOptions, DURABLE, git, type GitIo, gitOk, repositoryAt } from './git.ts';
import { workingTreesOnBranch } from './refs.ts';

const OWN_REF_PREFIXES = ['refs/heads/skein/', 'refs/skein/'] as const;
/**
 * The ref that records the remaining work of a restore in progress. It is local to one repository
 * and is never backed up.
 */
export const RESTORING_REF = 'refs/skein/restoring';

/** Maps ref names to object ids. */
export type Refs = Map<string, string>;

/**
 * Returns one of `refs` that is checked out in some working tree, or null. Moving such a branch
 * would change the user's work.
 */
export async function findCheckedOutRef(
  io: GitIo,
  top: string,
  refs: readonly string[],
): Promise<string | null> {
  const repository = await repositoryAt(io, top);
  for (const ref of refs) {
    if ((await workingTreesOnBranch(io, repository, ref)).length > 0) return ref;
  }
  return null;
}

/** Whether `ref` is a valid name for one of Skein's refs in a backup. */
export function isOwnRef(ref: string): boolean {
  return (
    ref !== RESTORING_REF &&
    /^refs\/(?:heads\/skein|skein)(?:\/[\w.-]+)+$/.test(ref) &&
    !/\.\.|\/\.|\.lock(?:\/|$)|\.$/.test(ref)
  );
}

export async function ownRefs(io: GitIo, top: string): Promise<Refs> {
  const listed = await gitOk(
    io,
    ['for-each-ref', '--format=%(objectname) %(refname)', ...OWN_REF_PREFIXES],
    await commonDirOptions(io, top),
  );
  return parseRefs(listed);
}

function parseRefs(text: string): Refs {
  const refs: Refs = new Map();
  for (const line of text.split('\n')) {
    const [, id, ref] = /^([0-9a-f]{40,64}) (\S+)$/.exec(line) ?? [];
    if (id !== undefined && ref !== undefined && isOwnRef(ref)) refs.set(ref, id);
  }
  return refs;
}

/**
 * Writes all of Skein's refs to the bundle `file` and returns them. It leaves out the objects that
 * the ids in `known` reach, and writes no file if that leaves none.
 */
export async function bundleRefs(
  io: GitIo,
  top: string,
  file: string,
  known: readonly string[] = [],
): Promise<Refs> {
  const options = await commonDirOptions(io, top);
  const excluding = (ids: readonly string[]): string => ids.map((id) => `^${id}\n`).join('');
  const hasObjectsBeyond = async (refs: Refs, ids: readonly string[]): Promise<boolean> => {
    const stdin = [...refs.values()].map((id) => `${id}\n`).join('') + excluding(ids);
    const count = await gitOk(io, ['rev-list', '--objects', '--count', '--stdin'], {
      ...options,
      stdin,
    });
    return count.trim() !== '0';
  };

  // History may have been deleted since `known` was listed.
  let bases: string[] = [];
  if (known.length > 0) {
    const stdin = `${known.join('\n')}\n`;
    const types = await gitOk(io, ['cat-file', '--batch-check'], { ...options, stdin });
    bases = types.split('\n').flatMap((line) => /^([0-9a-f]+) commit /.exec(line)?.[1] ?? []);
  }
  const refs = await ownRefs(io, top);
  if (refs.size === 0) return refs;
  if (bases.length > 0 && !(await hasObjectsBeyond(refs, bases))) return refs;

  const globs = [
    `--exclude=${RESTORING_REF}`,
    ...OWN_REF_PREFIXES.map((name) => `--glob=${name}*`),
  ];
  const except = bases.length === 0 ? [] : ['--stdin'];
  await gitOk(io, ['bundle', 'create', '--quiet', file, ...globs, ...except], {
    ...options,
    stdin: excluding(bases),
  });
  const heads = parseRefs(await gitOk(io, ['bundle', 'list-heads', file], options));
  if (bases.length === 0) return heads;

  // A bundle does not list the refs that have nothing new. One of them may have been reset or
  // deleted since it was read.
  const all = new Map([...refs, ...heads]);
  const isIncomplete = await hasObjectsBeyond(all, [...bases, ...heads.values()]);
  return isIncomplete ? bundleRefs(io, top, file) : all;
}

/**
 * Imports a bundle's objects. Rejects if any object id in `wanted`, or an object reachable from
 * them, is still missing afterwards. The `DURABLE` settings make git flush its writes to disk.
 */
export async function unbundle(
  io: GitIo,
  top: string,
  file: string,
  wanted: readonly string[],
): Promise<void> {
  const options = {
    ...(await commonDirOptions(io, top)),
    config: [...DURABLE, 'transfer.fsckObjects=true'],
  };
  await gitOk(io, ['bundle', 'unbundle', file], options);
  const stdin = [...new Set(wanted), ''].join('\n');
  await gitOk(io, ['rev-list', '--objects', '--quiet', '--stdin', '--not', '--all'], {
    ...options,
    stdin,
  });
}

/**
 * Sets all the refs in one transaction, regardless of their current values. A null value deletes
 * the ref.
 */
export async function setOwnRefs(
  io: GitIo,
  top: string,
  refs: ReadonlyMap<string, string | null>,
): Promise<void> {
  const lines = [...refs].map(([ref, to]) =>
    to === null ? `delete ${ref}` : `update ${ref} ${to}`,
  );
  if (lines.length === 0) return;
  const options = {
    ...(await commonDirOptions(io, top)),
    config: DURABLE,
    stdin: `${lines.join('\n')}\n`,
  };
  await gitOk(io, ['update-ref', '-m', 'skein: restored', '--create-reflog', '--stdin'], options);
}

/** Durably stores `text` as a blob under one of Skein's refs. */
export async function writeRefText(
  io: GitIo,
  top: string,
  ref: string,
  text: string,
): Promise<void> {
  const options = { ...(await commonDirOptions(io, top)), config: DURABLE };
  const blob = await gitOk(io, ['hash-object', '-w', '--stdin'], { ...options, stdin: text });
  await gitOk(io, ['update-ref', ref, blob], options);
}

export async function readRefText(io: GitIo, top: string, ref: string): Promise<string | null> {
  const found = await git(io, ['cat-file', 'blob', ref], await commonDirOptions(io, top));
  return found.code === 0 ? found.out : null;
}

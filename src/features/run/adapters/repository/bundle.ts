/**
 * The runtime's own refs with all that they reach as one file, a bundle as `git bundle` makes it, and back. Objects come in before any
 * ref names them: what is cut short leaves objects that git's own gc takes away, and no ref.
 */
import { DURABLE, git, gitOk, type GitIo, type GitOptions, repositoryAt } from './git.ts';
import { checkedOutIn } from './refs.ts';

const OWN = ['refs/heads/skein/', 'refs/skein/'] as const;
/** Names what a restore has yet to do: it is of one place, and no part of a backup. */
export const RESTORING = 'refs/skein/restoring';

export type Refs = Map<string, string>;

async function inside(io: GitIo, top: string): Promise<GitOptions> {
  const { commonDir } = await repositoryAt(io, top);
  return { cwd: commonDir, gitDir: commonDir };
}

/** Of these branches one that is checked out somewhere: moving it would change what a person sees as their own work. */
export async function checkedOutAmong(io: GitIo, top: string, refs: readonly string[]): Promise<string | null> {
  const repository = await repositoryAt(io, top);
  // oxlint-disable-next-line no-await-in-loop -- a few
  for (const ref of refs) if ((await checkedOutIn(io, repository, ref)).length > 0) return ref;
  return null;
}

/** Names that a backup may hold. */
export function isOwnRef(ref: string): boolean {
  return (
    ref !== RESTORING && /^refs\/(?:heads\/skein|skein)(?:\/[\w.-]+)+$/.test(ref) && !/\.\.|\/\.|\.lock(?:\/|$)|\.$/.test(ref)
  );
}

export async function ownRefs(io: GitIo, top: string): Promise<Refs> {
  const listed = await gitOk(io, ['for-each-ref', '--format=%(objectname) %(refname)', ...OWN], await inside(io, top));
  return refsIn(listed);
}

function refsIn(text: string): Refs {
  const lines = text.split('\n').map((line) => /^([0-9a-f]{40,64}) (\S+)$/.exec(line));
  return new Map(lines.flatMap((line) => (line !== null && isOwnRef(line[2]!) ? [[line[2]!, line[1]!]] : [])));
}

/** Writes all of them into `file`, and answers what they were then; nothing is written where there are none. */
export async function bundleRefs(io: GitIo, top: string, file: string): Promise<Refs> {
  if ((await ownRefs(io, top)).size === 0) return new Map();
  const globs = [`--exclude=${RESTORING}`, ...OWN.map((name) => `--glob=${name}*`)];
  await gitOk(io, ['bundle', 'create', '--quiet', file, ...globs], await inside(io, top));
  return refsIn(await gitOk(io, ['bundle', 'list-heads', file], await inside(io, top)));
}

/** Brings the objects of a bundle in. Rejects where one of `wanted`, or anything that it reaches, is not here then. */
export async function unbundle(io: GitIo, top: string, file: string, wanted: readonly string[]): Promise<void> {
  const options = { ...(await inside(io, top)), config: [...DURABLE, 'transfer.fsckObjects=true'] };
  await gitOk(io, ['bundle', 'unbundle', file], options);
  const stdin = [...new Set(wanted), ''].join('\n');
  await gitOk(io, ['rev-list', '--objects', '--quiet', '--stdin', '--not', '--all'], { ...options, stdin });
}

/** All of them, whatever they were; null takes one away. */
export async function setOwnRefs(io: GitIo, top: string, refs: ReadonlyMap<string, string | null>): Promise<void> {
  const lines = [...refs].map(([ref, to]) => (to === null ? `delete ${ref}` : `update ${ref} ${to}`));
  if (lines.length === 0) return;
  const options = { ...(await inside(io, top)), config: DURABLE, stdin: `${lines.join('\n')}\n` };
  await gitOk(io, ['update-ref', '-m', 'skein: restored', '--create-reflog', '--stdin'], options);
}

/** Keeps a text in the repository, under a ref of the runtime; durable when it returns. */
export async function noteUnder(io: GitIo, top: string, ref: string, text: string): Promise<void> {
  const options = { ...(await inside(io, top)), config: DURABLE };
  const blob = await gitOk(io, ['hash-object', '-w', '--stdin'], { ...options, stdin: text });
  await gitOk(io, ['update-ref', ref, blob], options);
}

export async function notedUnder(io: GitIo, top: string, ref: string): Promise<string | null> {
  const found = await git(io, ['cat-file', 'blob', ref], await inside(io, top));
  return found.code === 0 ? found.out : null;
}

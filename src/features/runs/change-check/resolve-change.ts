/** Determines the two commits that `skein check` compares, from its argument and `--base`. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { ProblemError } from '../../../platform/problem.ts';
import {
  contains,
  type GitIo,
  mergeBase,
  repositoryAt,
  resolveCommit,
} from '../workspace/io/index.ts';
import type { CheckOptions, CheckReport } from './types.ts';

export type ChangeRange = Pick<CheckReport, 'base' | 'change'>;
type Revision = ChangeRange['base'];

const DEFAULT_BRANCHES = ['origin/HEAD', 'main', 'master', 'origin/main', 'origin/master'];
const FETCH_HISTORY =
  'git fetch --unshallow, or in GitHub Actions set "fetch-depth: 0" on actions/checkout';

/**
 * As in `git diff`, `A..B` compares the two commits, and `A...B` compares B with their merge base.
 * Throws `ProblemError`.
 */
export async function resolveChange(
  io: GitIo,
  top: string,
  { change, base }: CheckOptions,
): Promise<ChangeRange> {
  const options = { cwd: top, asUser: true };
  const isShallow = existsSync(join((await repositoryAt(io, top)).commonDir, 'shallow'));
  const unknown = (name: string): ProblemError => {
    if (name === 'HEAD') {
      return new ProblemError({
        kind: 'missing',
        what: `${top} has no commits`,
        next: 'commit the state before the change first',
      });
    }
    return isShallow
      ? new ProblemError({
          kind: 'missing',
          what: `this shallow clone has no commit "${name}"`,
          next: FETCH_HISTORY,
        })
      : new ProblemError({
          kind: 'usage',
          what: `"${name}" is not a branch or commit of this repository`,
          next: 'correct the name, or fetch it first',
        });
  };

  const resolve = async (name: string): Promise<Revision> => {
    const commit = await resolveCommit(io, top, name);
    if (commit === null) throw unknown(name);
    return { name, commit };
  };

  const forkPoint = async (from: Revision, to: Revision): Promise<Revision> => {
    const commit = await mergeBase(io, options, from.commit, to.commit);
    if (commit !== null) return { name: from.name, commit };
    const what = `${from.name} and ${to.name} have no common ancestor${isShallow ? ' in this shallow clone' : ''}`;
    throw new ProblemError({
      kind: 'missing',
      what,
      next: isShallow ? FETCH_HISTORY : 'name the commit before the change with --base',
    });
  };

  if (change === undefined) {
    const head = await resolve('HEAD');
    return {
      base: base === undefined ? head : await forkPoint(await resolve(base), head),
      change: { name: 'working tree', commit: null },
    };
  }

  const [, left = '', dots, right = ''] = /^(.*?)(\.{2,3})(.*)$/s.exec(change) ?? [];
  if (dots !== undefined) {
    if (base !== undefined) {
      throw new ProblemError({
        kind: 'usage',
        what: `the range ${change} already names a base`,
        next: 'remove --base',
      });
    }
    const from = await resolve(left || 'HEAD');
    const to = await resolve(right || 'HEAD');
    return { base: dots === '..' ? from : await forkPoint(from, to), change: to };
  }

  const tip = await resolve(change);
  if (base !== undefined) return { base: await forkPoint(await resolve(base), tip), change: tip };
  const head = await resolve('HEAD');
  if (!(await contains(io, options, head.commit, tip.commit))) {
    return { base: await forkPoint(head, tip), change: tip };
  }

  for (const name of DEFAULT_BRANCHES) {
    const commit = await resolveCommit(io, top, name);
    if (commit !== null) return { base: await forkPoint({ name, commit }, tip), change: tip };
  }

  const what = `${change} is part of what is checked out, and there is no default branch to compare it with`;
  throw new ProblemError({
    kind: 'missing',
    what,
    next: `name the base with --base${isShallow ? `, after ${FETCH_HISTORY}` : ''}`,
  });
}

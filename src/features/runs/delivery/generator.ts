/**
 * Runs the `regenerate` command of skein.yaml, which rebuilds derived files, on one tree. It uses a
 * fresh checkout and the same sandbox as a check, and collects the files that the command wrote.
 */
import { copyFileSync, statSync, utimesSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { work } from '../contracts/index.ts';
import { ActivityError, type ActivityIo } from '../../../runtime/embedded/activity.ts';
import type { Places } from '../../../runtime/embedded/index.ts';
import { buildCommit, writeCommit } from '../workspace/io/repository/commits.ts';
import { runtimeGit } from '../workspace/io/repository/compose.ts';
import { git } from '../workspace/io/repository/git.ts';
import { collectTree, matchesAny } from '../workspace/io/repository/take.ts';
import { baseIndexPath } from '../workspace/io/repository/workspace.ts';
import { type Checks, runCheck, type TreeOfRun } from '../checks/io/index.ts';

export interface GeneratorDependencies {
  readonly places: Places;
  readonly checks: (repository: string) => Checks;
  /** Masks the secrets that the run passes to its programs. */
  readonly mask: (text: string) => string;
}

export type Generated =
  | { readonly ok: true; readonly tree: string }
  /**
   * `started` is false if the command never ran, because the dependencies could not be installed
   * without the network.
   */
  | {
      readonly ok: false;
      readonly cause: string;
      readonly output: string;
      readonly started: boolean;
    };

const PATHS_NAMED = 3;
const DIFF_BYTES_MAX = 256 * 1024 * 1024;

/**
 * Returns the tree with the regenerated files. Fails if the command fails, writes outside
 * `target.paths` or writes a secret.
 */
export async function generate(
  deps: GeneratorDependencies,
  target: TreeOfRun & work.Regenerate,
  io: ActivityIo,
): Promise<Generated> {
  const gitOptions = await runtimeGit(io, deps.places, target);
  // Changes are collected relative to a commit, so wrap the tree in a placeholder commit.
  const placeholderCommit = buildCommit({
    tree: target.tree,
    parent: null,
    message: 'stand-in\n',
    author: 'agent',
    time: 0,
  });
  const base = await writeCommit(gitOptions.objects, placeholderCommit, false);

  const failed = (cause: string, output = '', started = true): Generated => ({
    ok: false,
    cause,
    output,
    started,
  });
  const job: Parameters<typeof Checks.prototype.withCheckout<Generated>>[3] = async (
    checkout,
    options,
    ready,
  ) => {
    // The dependencies could not be installed. A `broken` manifest counts as a failure of the
    // command itself.
    if (ready.problem !== null) {
      return failed(ready.problem.detail, '', ready.problem.kind === 'broken');
    }
    if (ready.failed !== null) return failed(ready.failed.cause, ready.failed.tail);

    const collection = { ...target, workspace: checkout.directory, base, baseTree: target.tree };
    // List the files that differ before the command runs, so that they are not mistaken for its
    // output. They come from the setup command, the dependencies and `sandbox.files`. `collectTree`
    // returns as `left` the changed paths that `takes` does not accept, which here is all of them.
    const preexistingPaths = new Set(
      (await collectTree(io, deps.places, { ...collection, takes: () => false })).left,
    );

    const { command, timeout } = target;
    const spec = {
      name: command,
      command,
      timeout,
      directory: '',
      kind: 'build',
      source: 'skein.yaml regenerate',
    } as const;
    const { status, cause, tail } = await runCheck(
      { ...spec, ...deps.checks(target.repository).jobField },
      checkout,
      options,
    );
    if (status === 'timed-out') {
      return failed(`\`${command}\` did not finish within ${Math.ceil(timeout / 1000)} s`, tail);
    }
    if (status !== 'green') {
      return failed(`\`${command}\` failed: ${withLastLine(cause, tail)}`, tail);
    }

    const { tree, violations, left } = await collectTree(io, deps.places, {
      ...collection,
      takes: matchesAny(target.paths),
    });
    const outside = left.filter((path) => !preexistingPaths.has(path));
    if (outside.length > 0) {
      return failed(
        `\`${command}\` wrote ${formatPaths(outside)}, which regenerate.paths does not cover`,
      );
    }
    if (violations[0] !== undefined) {
      return failed(`\`${command}\` wrote what cannot be committed: ${violations[0].detail}`);
    }
    if (tree === target.tree) return { ok: true, tree };

    const diff = await git(io, ['diff-tree', '-r', '-U0', '--text', target.tree, tree], {
      ...gitOptions,
      outputBytesMax: DIFF_BYTES_MAX,
    });
    if (diff.outputLimit) {
      return failed(`\`${command}\` changed more than ${DIFF_BYTES_MAX / 2 ** 20} MiB`);
    }
    // Keep only the added lines. If masking changes them, they contain a secret.
    const added = diff.out.replaceAll(/^[-@].*\n/gm, '').replaceAll(/^\+/gm, '');
    return deps.mask(added) === added
      ? { ok: true, tree }
      : failed(`\`${command}\` wrote a secret into a derived file`);
  };

  const generated = await deps
    .checks(target.repository)
    .withCheckout(target, 'regenerate', io, job, async (tree) => copyIndex(tree, base));
  if (io.signal.aborted) throw new ActivityError('regenerating was cancelled', { retryable: true });
  return generated;
}

/**
 * Copies the checkout's git index, with its timestamps, to a place outside the sandbox.
 * `collectTree` uses the copy to find changed files without reading every file.
 */
function copyIndex(checkout: string, base: string): void {
  const index = join(checkout, '.git', 'index');
  const copy = baseIndexPath(dirname(checkout), base);
  const { atime, mtime } = statSync(index);
  copyFileSync(index, copy);
  utimesSync(copy, atime, mtime);
}

function withLastLine(cause: string, tail: string): string {
  const last = tail.trimEnd().split('\n').at(-1)!.trim().slice(0, 200);
  return cause.startsWith('exit code') && last !== '' ? `${cause}: ${last}` : cause;
}

function formatPaths(paths: readonly string[]): string {
  const more = paths.length > PATHS_NAMED ? ` and ${paths.length - PATHS_NAMED} more` : '';
  return `${paths.slice(0, PATHS_NAMED).join(', ')}${more}`;
}

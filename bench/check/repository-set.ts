/**
 * The repositories of the `check` benchmark: installed clones outside the project, which one JSON
 * file describes.
 */
import { readFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';

export interface Repository {
  readonly name: string;
  /**
   * A clean clone with the project's own install, relative to the JSON file. The benchmark checks
   * out its commits there.
   */
  readonly directory: string;
  /** Commits that pass the project's tests, and whose parents need the same install. */
  readonly commits: readonly string[];
  /** The flags of `skein check` without which it does not work here. */
  readonly flags?: readonly string[];
  /**
   * If the runner has coverage: the shell line with which it writes a report, and that report's
   * path.
   */
  readonly coverage?: { readonly command: string; readonly report: string };
}

export interface RepositorySet {
  /** Directories with the projects' tools and `diff-cover`, to put first on PATH. */
  readonly path: readonly string[];
  readonly repositories: readonly Repository[];
}

export function readRepositorySet(file: string): RepositorySet {
  const { path = [], repositories } = JSON.parse(
    readFileSync(file, 'utf8'),
  ) as Partial<RepositorySet>;
  if (repositories === undefined) {
    throw new Error(`${file} has no "repositories": see bench/check/repository-set.ts`);
  }
  return {
    path,
    repositories: repositories.map((each) => ({
      ...each,
      directory: resolve(dirname(file), each.directory),
    })),
  };
}

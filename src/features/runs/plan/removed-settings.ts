/**
 * Refuses the removed settings that stand outside skein.yaml, so that a run does not silently do
 * what the user turned off.
 */
import { posix } from 'node:path';
import type { Problem } from '../../../platform/index.ts';

interface Tree {
  readonly treeFiles: readonly string[];
  readFile(path: string): Promise<string | null>;
}

const CONFLICT_STYLE = /^[ \t]*[^#\s].*[ \t]conflict-style=merge(?:\s|$)/m;

/** For work that has a reviewer. */
export function reviewerVariableProblem(env: NodeJS.ProcessEnv): Problem | null {
  if (env['SKEIN_REVIEWER_TESTS'] !== 'false') return null;
  return {
    kind: 'usage',
    what: 'SKEIN_REVIEWER_TESTS was removed: a reviewer may always write tests',
    details: [],
    next: 'unset SKEIN_REVIEWER_TESTS; to start a run without a reviewer, pass --no-reviewer',
  };
}

export async function gitAttributeProblem(tree: Tree): Promise<Problem | null> {
  for (const path of tree.treeFiles.filter((file) => posix.basename(file) === '.gitattributes')) {
    if (!CONFLICT_STYLE.test((await tree.readFile(path)) ?? '')) continue;
    return {
      kind: 'usage',
      what: `the git attribute conflict-style in ${path} was removed: conflict markers always show the base`,
      details: [],
      next: `delete conflict-style=merge from ${path}, and commit the file`,
    };
  }
  return null;
}

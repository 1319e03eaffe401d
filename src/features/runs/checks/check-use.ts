/**
 * Determines which scripts, files and tools a tree's checks use, so that edits to them can be
 * noticed. It supplies file contents to `traceChecks`, which does no I/O itself.
 */
import {
  type CheckCommand,
  type CheckUse,
  traceChecks,
} from '../verdict/core/screening/check-scripts.ts';

export interface ReadableTree {
  readonly treeFiles: readonly string[];
  readFile(path: string): Promise<string | null>;
}

export async function readCheckUse(
  tree: ReadableTree,
  commands: readonly CheckCommand[],
): Promise<CheckUse> {
  const trace = traceChecks(commands, tree.treeFiles);
  let step = trace.next(null);
  while (step.done !== true) step = trace.next(await tree.readFile(step.value));
  return step.value;
}

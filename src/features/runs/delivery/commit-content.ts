/**
 * Lists the files of a composed commit, which has more than its attempt's change if tests or
 * derived files were added.
 */
import type { ActivityFunction, Places } from '../../../runtime/embedded/index.ts';
import type { work } from '../contracts/index.ts';
import { FILES_IN_RECORD } from '../core/actor/bounds.ts';
import { readCommit } from '../workspace/io/repository/commits.ts';
import { runtimeGit } from '../workspace/io/repository/compose.ts';
import { cachedDiffListing, diffTrees, fileChanges } from '../workspace/io/repository/take.ts';

type Compose = ActivityFunction<work.ComposePayload, work.ComposeResult>;

/**
 * Wraps `work.compose`. A merge is left out, because most of what it brings in is not the task's
 * work.
 */
export function withContent(places: Places, compose: Compose): Compose {
  return async (payload, io) => {
    const composed = await compose(payload, io);
    if (!composed.ok || payload.merge !== undefined) return composed;
    const options = await runtimeGit(io, places, payload);
    const { tree } = await readCommit(io, payload.onto, options);
    const listing = cachedDiffListing(options, tree, composed.tree);
    const files =
      listing === undefined
        ? (await diffTrees(io, options, tree, composed.tree)).files
        : fileChanges(listing);
    const content = {
      commit: composed.commit,
      files: files.slice(0, FILES_IN_RECORD),
      filesTotal: files.length,
      added: files.reduce((sum, { added }) => sum + added, 0),
      removed: files.reduce((sum, { removed }) => sum + removed, 0),
    };
    return { ...composed, content };
  };
}

/**
 * Lets a follow-up be examined as if the committed reproduction that its revision replaces had
 * never been there.
 */
import { buildCommit, writeCommit } from '../../workspace/io/repository/commits.ts';
import { runtimeGit } from '../../workspace/io/repository/compose.ts';
import { TrialRuns } from '../trial-runs.ts';
import { removeReproduction } from './reproduction-tree.ts';

/**
 * Returns the runs against a parent without those tests. Every other previous test must still pass.
 */
export async function withoutSupersededTests(runs: TrialRuns): Promise<TrialRuns> {
  const { accepted, io, checks } = runs;
  const { supersedes, single, mends } = accepted.payload;
  if (supersedes === undefined || single === undefined) return runs;

  const options = await runtimeGit(io, checks.options.places, accepted.payload);
  const site = { io, options, trees: await runs.trees() };
  const tree = await removeReproduction(
    site,
    await site.trees.readTreeId(single.parent),
    supersedes,
  );
  const standIn = buildCommit({
    tree,
    parent: single.parent,
    message: 'stand-in\n',
    author: 'agent',
    time: 0,
  });
  const parent = await writeCommit(options.objects, standIn, false);
  const since = await runs.since(parent, mends);
  if (since === null) return runs;

  const compared = [
    ...since.accepted.compared,
    ...accepted.compared.filter(({ after }) => after === null),
  ];
  const earlier = await Promise.all(
    accepted.earlier.map(async (version) => ({
      ...version,
      tree: await removeReproduction(site, version.tree, supersedes),
    })),
  );
  const payload = { ...accepted.payload, single: { ...single, parent } };
  return new TrialRuns(checks, { ...accepted, payload, compared, earlier }, runs.changedCode, io);
}

/**
 * The `regenerate` command rebuilds derived files in each commit that lands. This file screens the
 * command's output like any other change, because an agent can control that output by editing the
 * command's sources.
 */
import type { work } from '../contracts/index.ts';
import type { ActivityIo, PureThread } from '../../../runtime/embedded/index.ts';
import { buildCommit, writeCommit } from '../workspace/io/repository/commits.ts';
import type { GitOptions } from '../workspace/io/repository/git.ts';
import { diffTrees } from '../workspace/io/repository/take.ts';
import { boundedReasons } from './core/review.ts';
import type { Screening } from './core/screening/screen.ts';
import type { ScreenInput } from './pure-functions.ts';
import { readChange, readVersions } from './change-context.ts';

export interface Output extends work.OutputScreening {
  readonly repository: string;
  /** The trees before and after the command. */
  readonly before: string;
  readonly after: string;
  /** Set if the files are an agent's tests instead of a command's output. */
  readonly origin?: 'reproduction' | 'reviewer';
}

/**
 * Review reasons that are ignored here, because generated code usually disables linters and is
 * often large, minified or binary.
 */
const USUAL_IN_OUTPUT: ReadonlySet<work.ReviewKind> = new Set([
  'suppression',
  'unreadable',
  'stray-file',
]);

export async function screenOutput(
  pure: PureThread,
  { repository, before, after, checks, commands, claims, hold, origin }: Output,
  gitOptions: GitOptions & { readonly objects: string },
  io: ActivityIo,
): Promise<Pick<work.Regeneration, 'review' | 'altersChecks'>> {
  const { files, diff } = await diffTrees(io, gitOptions, before, after);
  // Screening reads commits, so wrap each tree in a placeholder commit.
  const standIn = (tree: string): Promise<string> =>
    writeCommit(
      gitOptions.objects,
      buildCommit({ tree, parent: null, message: 'stand-in\n', author: 'agent', time: 0 }),
      false,
    );
  const [base, commit] = await Promise.all([standIn(before), standIn(after)]);
  const place = { repository, base };
  const { mayAlterChecks, ...context } = await readChange(
    { ...place, checks, spec: { checks: commands } },
    { commit, files },
    io,
  );

  const screenInput: ScreenInput = { files, patch: diff ?? new Uint8Array(), claims, ...context };
  const found = (await pure.run('screen', screenInput)) as Screening;
  // New dependencies and network calls matter here only if the `hold:` setting lists them.
  const versions = await readVersions(
    place,
    commit,
    hold.length === 0 ? [] : found.mayBeFlagged,
    io,
  );
  const flagged =
    versions.size === 0 ? [] : ((await pure.run('flagChange', versions)) as work.ReviewReason[]);

  const reasons = [
    ...(diff === null
      ? [{ kind: 'unreadable', detail: 'the diff is too large to be screened' } as const]
      : []),
    ...found.review.filter(({ kind }) => origin !== undefined || !USUAL_IN_OUTPUT.has(kind)),
    ...flagged.filter(({ kind }) => hold.some((wanted) => wanted === kind)),
  ];
  const review = boundedReasons(
    reasons.map(({ kind, detail }) => ({ kind, detail: `${detail} (${origin ?? 'regenerated'})` })),
  );
  return {
    ...(review.length === 0 ? {} : { review }),
    ...(found.altersChecks || mayAlterChecks ? { altersChecks: true } : {}),
  };
}

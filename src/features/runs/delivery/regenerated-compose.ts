/**
 * Extends two activities for a run that regenerates derived files: `work.compose`, which applies a
 * queued change on top of the commit `onto`, and `work.baseline`, which runs the initial checks.
 * The `regenerate` command's output becomes part of the composed commit, so the checks cover it and
 * no second commit is needed after landing.
 */
import type { work } from '../contracts/index.ts';
import type { ActivityFunction, ActivityIo, PureThread } from '../../../runtime/embedded/index.ts';
import { readCommit } from '../workspace/io/repository/commits.ts';
import { commitTree, runtimeGit } from '../workspace/io/repository/compose.ts';
import { resolveConflicts } from '../workspace/io/repository/resolve-conflicts.ts';
import { matchesAny } from '../workspace/io/repository/take.ts';
import { listTreeFiles } from '../workspace/io/repository/trees.ts';
import type { AppliedChange } from './conflicts/apply-change.ts';
import { composeActivity } from './conflicts/compose-change.ts';
import { generate, type Generated, type GeneratorDependencies } from './generator.ts';
import { screenOutput } from '../verdict/screened-output.ts';

type Baseline = ActivityFunction<work.BaselinePayload, work.BaselineResult>;
type Compose = ActivityFunction<work.ComposePayload, work.ComposeResult>;
type Dependencies = GeneratorDependencies & { readonly pure: PureThread };
type Settings = NonNullable<work.ComposePayload['regenerate']>;

const FILES_LISTED = 20;
const CAUSE_MAX = 450;

export function regenerating(
  deps: Dependencies,
  baseline: Baseline,
): { readonly baseline: Baseline; readonly compose: Compose } {
  return {
    compose: composeActivity(deps.places, (payload, applied, io) =>
      compose(deps, payload, payload.regenerate!, applied, io),
    ),
    // Run the command in the baseline, so that a broken one is found before any money is spent on
    // agents.
    baseline: async (payload, io) => {
      const measured = await baseline(payload, io);
      if (payload.regenerate === undefined) return measured;
      const generated = await generate(deps, { ...payload, ...payload.regenerate }, io);
      if (generated.ok) return measured;
      const unusable = {
        check: 'regenerate',
        cause: generated.cause,
        remedy:
          'Correct regenerate: in skein.yaml, or add (allow: unusable-check) to a task that repairs its command',
      };
      return { ...measured, unusable: [...(measured.unusable ?? []), unusable] };
    },
  };
}

/**
 * Runs the command on the applied change and commits its output. Conflicts are tolerated if they
 * are all in derived files and the command overwrites them.
 *
 * If the command fails, the change is committed without its output. `byChange` is then true if the
 * change is to blame, because the command succeeds without it. `undone` is set if the command's
 * output reverts the whole change.
 */
async function compose(
  deps: Dependencies,
  payload: work.ComposePayload,
  settings: Settings,
  merged: AppliedChange,
  io: ActivityIo,
): Promise<work.ComposeResult> {
  const gitOptions = await runtimeGit(io, deps.places, payload);
  const regenerate = (tree: string): Promise<Generated> =>
    generate(deps, { ...payload, ...settings, tree }, io);
  const onto = (await readCommit(io, payload.onto, gitOptions)).tree;
  const { conflicts } = merged;
  const isClean = conflicts.length === 0;
  const resolved = (side: 'ours' | 'theirs'): Promise<string | null> =>
    resolveConflicts(io, gitOptions, { ...payload, tree: merged.tree, conflicts }, side);
  if (!conflicts.every(matchesAny(settings.paths))) return { ok: false, conflicts };
  const tree = isClean ? merged.tree : await resolved('ours');
  if (tree === null || (isClean && tree === onto && payload.merge === undefined)) {
    return { ok: false, conflicts };
  }

  const generated = await regenerate(tree);
  if (
    !isClean &&
    !(await overwritesConflicts(generated, tree, await resolved('theirs'), regenerate))
  ) {
    return { ok: false, conflicts };
  }
  if (!generated.ok) {
    const failed = {
      cause: generated.cause.slice(0, CAUSE_MAX).replace(/\p{Cs}$/u, ''),
      output: generated.output,
      byChange: generated.started && (await regenerate(onto)).ok,
    };
    const composed = await commitTree(io, deps.places, payload, tree);
    return composed.ok
      ? { ...composed, regeneration: { files: [], filesTotal: 0, failed } }
      : composed;
  }
  const composed = await commitTree(io, deps.places, payload, generated.tree);
  if (!composed.ok) return { ...composed, undone: tree !== onto };
  if (generated.tree === tree) return composed;
  const [before, after] = await Promise.all([
    listTreeFiles(io, gitOptions, tree),
    listTreeFiles(io, gitOptions, generated.tree),
  ]);
  const files = [...new Set([...before.keys(), ...after.keys()])].filter(
    (path) => before.get(path) !== after.get(path),
  );
  const { repository, screening } = payload;
  const screened =
    screening &&
    (await screenOutput(
      deps.pure,
      { ...screening, repository, before: tree, after: generated.tree },
      gitOptions,
      io,
    ));
  return {
    ...composed,
    regeneration: { files: files.slice(0, FILES_LISTED), filesTotal: files.length, ...screened },
  };
}

/**
 * Whether the command overwrites the conflicting lines, so that it does not matter which side is
 * kept. `ours` and `theirs` are the trees with each side kept, and `generated` is the command's
 * result for `ours`. The results differ if a conflict lies in the hand-written part of a partly
 * generated file, such as a README with a table of contents.
 */
async function overwritesConflicts(
  generated: Generated,
  ours: string,
  theirs: string | null,
  regenerate: (tree: string) => Promise<Generated>,
): Promise<boolean> {
  if (!generated.ok || theirs === null) return false;
  const other = await regenerate(theirs);
  if (!other.ok || other.tree === generated.tree) return other.ok;
  // The results differ, so run the command on `ours` again. If even that gives another result, for
  // example because of a timestamp, the difference proves nothing and the conflict counts as
  // resolved.
  const again = await regenerate(ours);
  return again.ok && again.tree !== generated.tree;
}

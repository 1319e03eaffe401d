/**
 * Calls the activities `work.baseline` and `work.check` for one change, with the reproduction that
 * the user names.
 */
import type { work } from '../contracts/index.ts';
import type { ActivityIo, Places } from '../../../runtime/embedded/index.ts';
import type { WorkTable } from '../activity-options.ts';
import { TreeEditor } from '../checks/io/index.ts';
import type { Prepared } from '../types.ts';
import { missingReproduction } from '../verdict/core/completion.ts';
import { toTipBaseline } from '../verdict/core/tip-baseline.ts';
import {
  type ReproductionFile,
  storeReproductionFiles,
} from '../verdict/reproduction/reproduction-files.ts';
import { buildCommit, listTreeFiles, runtimeGit, writeCommit } from '../workspace/io/index.ts';
import { isBaseNeeded } from './base-need.ts';

/** The id of the task that stands for the change. */
export const TASK = 'change';

export interface CheckSite {
  readonly table: WorkTable;
  readonly io: ActivityIo;
  readonly places: Places;
  readonly run: string;
  readonly spec: Prepared['spec'];
  readonly task: work.TaskSpec;
  readonly installOnline: boolean;
}

interface Version {
  readonly commit: string;
  readonly tree: string;
}
type Baseline = Version & { readonly result: work.BaselineResult };
type Change = Version & { readonly altersChecks?: boolean };
type Evidence = Omit<work.EvidenceRequest, 'parent'>;

interface UserReproduction {
  readonly files: readonly ReproductionFile[];
  readonly command: string | null;
}

export async function commitOn(
  { io, places, run, spec }: CheckSite,
  parent: string,
  tree: string,
): Promise<Version> {
  const { objects } = await runtimeGit(io, places, { run, repository: spec.repository });
  const commit = await writeCommit(
    objects,
    buildCommit({ tree, parent, message: 'change\n', author: 'Skein', time: 0 }),
    false,
  );
  return { commit, tree };
}

async function runBaseline({ table, io, run, spec }: CheckSite, base: Version): Promise<Baseline> {
  const { repository, checks, setup, sandbox, limits } = spec;
  const payload = { ...base, run, repository, checks, setup, sandbox, budget: limits.wallTime };
  return { ...base, result: await table['work.baseline'](payload, io) };
}

export interface CheckedChange {
  readonly base: work.BaselineResult;
  readonly result: work.CheckResult;
}

/**
 * Checks the change and gathers its evidence. `onFinalCheck` is called before a check whose result
 * will stand if it has no violations, with the baseline if that is known already.
 *
 * In a run, the files of a reproduction are in neither the base nor the change. Here they may be in
 * both, so the change is checked a second time without them in two cases:
 * - The change has them and fails the checks. If only the reproduction is to blame, the change is
 *   held and not rejected.
 * - The base has some version of them and fails its checks. Their failures would otherwise count as
 *   known, and reproduce nothing.
 */
export async function runChecksWithEvidence(
  site: CheckSite,
  taken: work.TakeResult,
  given: UserReproduction,
  onFinalCheck: (base: work.BaselineResult | null) => void,
): Promise<CheckedChange> {
  const version = { commit: site.spec.base, tree: site.spec.baseTree };
  if (given.files.length > 0) {
    const base = await runBaseline(site, version);
    return {
      base: base.result,
      result: await checkWithReproduction(site, base, taken, given, () =>
        onFinalCheck(base.result),
      ),
    };
  }
  const baseOnDemand = { tree: version.tree, isNeeded: await isBaseNeeded(site, taken) };
  const payload = checkPayload(
    site,
    version.commit,
    taken,
    { depth: site.spec.evidence?.depth ?? 'quick' },
    true,
  );
  onFinalCheck(null);
  const result = await site.table['work.check'](
    { ...payload, baseline: await site.io.blobs.put('[]'), baseOnDemand },
    site.io,
  );
  return { base: result.base!, result };
}

/** The results of the checks themselves are cached by now. */
export async function tryReviewerTests(
  site: CheckSite,
  base: work.BaselineResult,
  change: Change,
  tests: work.Reproduction,
): Promise<work.ReviewerTrial> {
  const { blob: baseline, unstable, serial } = base;
  const {
    single: _single,
    evidence: _evidence,
    ...payload
  } = checkPayload(site, site.spec.base, change, { depth: 'off' }, false);
  const reviewerTests = {
    tests,
    objections: [],
    base: site.spec.base,
    change: change.commit,
    baseline,
  };
  const unusable = toTipBaseline(base).unusable.map(({ check }) => check);
  const result = await site.table['work.check'](
    { ...payload, baseline, unstable, serial, unusable, reviewerTests },
    site.io,
  );
  return (
    result.reviewerTrial ?? {
      objections: [],
      failed: 0,
      leftOut: 'the checks did not pass a second time',
    }
  );
}

async function checkWithReproduction(
  site: CheckSite,
  base: Baseline,
  change: work.TakeResult,
  { files, command }: UserReproduction,
  onFinalCheck: () => void,
): Promise<work.CheckResult> {
  const { io, places, run, spec } = site;
  const depth = spec.evidence?.depth ?? 'quick';
  const reproduction = {
    ...(await storeReproductionFiles(io.blobs, files)),
    author: 'user',
    command,
    expect: null,
  };
  const target = { run, repository: spec.repository };
  const baseFiles = await listTreeFiles(io, await runtimeGit(io, places, target), base.tree);
  const inBase = files.map(({ path }) => path).filter((path) => baseFiles.has(path));
  const known = toTipBaseline(base.result).failing.length === 0 ? [] : inBase;
  if (known.length === 0) onFinalCheck();
  const whole = await runChecks(
    site,
    base,
    change,
    known.length === 0 ? { depth, reproduction } : { depth: 'off' },
  );

  const trees = await TreeEditor.open(io, places, target);
  const edited = (await trees.changes(base.tree, change.tree)).filter((one) =>
    files.some(({ path }) => path === one.path),
  );
  const isRejected = whole.violations.length > 0;
  if (isRejected ? edited.length === 0 : known.length === 0 || whole.untested !== undefined) {
    return whole;
  }

  const removals = known.map((path) => [path, null] as const);
  const plainBase =
    known.length === 0
      ? base
      : await runBaseline(
          site,
          await commitOn(site, base.commit, await trees.edited(base.tree, new Map(removals))),
        );
  const restored = new Map([
    ...edited.map(({ path, before }) => [path, before] as const),
    ...removals,
  ]);
  const plainChange = await commitOn(
    site,
    plainBase.commit,
    await trees.edited(change.tree, restored),
  );
  const evidence = { depth: isRejected ? 'off' : depth, reproduction } as const;
  const plain = await runChecks(site, plainBase, { ...change, ...plainChange }, evidence);
  if (isRejected) {
    return plain.measured?.reproduction?.status === 'fails'
      ? { ...plain, verdicts: whole.verdicts }
      : whole;
  }
  const measured = plain.measured ?? {
    ...whole.measured!,
    reproduction: missingReproduction(
      'user',
      'the checks do not work without its files, which the base already has',
    ),
  };
  return { ...whole, measured, verifiedBy: whole.verifiedBy ?? plain.verifiedBy ?? [] };
}

function runChecks(
  site: CheckSite,
  base: Baseline,
  change: Change,
  evidence: Evidence,
): Promise<work.CheckResult> {
  const { blob, failing, unusable } = toTipBaseline(base.result);
  const { unstable, serial } = base.result;
  const payload = checkPayload(site, base.commit, change, evidence, failing.length > 0);
  const baseline = {
    baseline: blob,
    unstable,
    serial,
    unusable: unusable.map(({ check }) => check),
  };
  return site.table['work.check']({ ...payload, ...baseline }, site.io);
}

/**
 * If tests may fail at the base (`mayFail`) or are edited, the payload has the text of the task,
 * which may explain that.
 */
function checkPayload(
  { run, spec, task, installOnline }: CheckSite,
  parent: string,
  { commit, tree, altersChecks = false }: Change,
  evidence: Evidence,
  mayFail: boolean,
): Omit<work.CheckPayload, 'baseline'> {
  const { repository, checks, setup, sandbox } = spec;
  const asked =
    task.given && (mayFail || altersChecks)
      ? { asked: { title: task.title, text: task.text } }
      : {};
  return {
    run,
    repository,
    task: TASK,
    fence: 1,
    commit,
    tree,
    checks,
    taskChecks: [],
    mends: [],
    setup,
    sandbox,
    installOnline,
    unstable: [],
    serial: false,
    single: { parent, claims: [], altersChecks, ...asked },
    evidence: { ...evidence, parent },
  };
}

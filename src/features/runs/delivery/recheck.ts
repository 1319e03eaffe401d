/**
 * Runs a run's checks and its `regenerate` command outside its host, on commits that are about to
 * be delivered.
 */
import { supervisorName } from '../../../platform/halt/supervisor-name.ts';
import { join } from 'node:path';
import type { work } from '../contracts/index.ts';
import { rejectOnInterruption } from '../../../runtime/embedded/activity.ts';
import { fileBlobs } from '../../../runtime/embedded/blobs.ts';
import type { ActivityIo } from '../../../runtime/embedded/index.ts';
import { ownIdentity } from '../../../runtime/embedded/process-identity.ts';
import { readCommit } from '../workspace/io/repository/commits.ts';
import type { WorkTable } from '../activity-options.ts';
import { failureText } from '../verdict/core/failure-text.ts';
import type { Services } from '../goals/io/index.ts';
import type { RunView } from '../types.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { LandSite } from './land-site.ts';
import { tasksWithSurvivingLabel } from './surviving-labels.ts';

interface RecheckOptions extends Pick<work.CheckPayload, 'sides' | 'single'> {
  readonly testsLabels?: boolean;
  /** Checks to run besides those of the run. */
  readonly added?: readonly work.CheckSpec[];
}

export function runHaltScopes({ run: { spec } }: RunView): string[] {
  return [`run/${spec.run}`, ...(spec.scopes ?? [])];
}

/**
 * Runs the run's checks on the exact commit `plan.to`, with `plan.from` as the baseline. Cached
 * verdicts are reused. With `testsLabels`, `keepLabel` has the tasks whose label still holds there.
 */
export async function recheck(
  site: LandSite,
  view: RunView,
  plan: {
    readonly from: string;
    readonly to: string;
    readonly commits: readonly { readonly task: string }[];
  },
  { testsLabels = false, added = [], ...comparison }: RecheckOptions = {},
): Promise<work.CheckResult & { readonly keepLabel: ReadonlySet<string> }> {
  const { io: gitIo, repository } = site;
  const { spec } = view.run;
  return withActivities(
    site,
    spec,
    { scopes: runHaltScopes(view), key: plan.to },
    async (activities, io) => {
      const { run, setup, sandbox } = spec;
      const checks = [...spec.checks, ...added];
      const { tree: fromTree } = await readCommit(gitIo, plan.from, {
        cwd: repository,
        asUser: true,
      });
      const { tree } = await readCommit(gitIo, plan.to, { cwd: repository, asUser: true });

      const plannedIds = new Set(plan.commits.map((commit) => commit.task));
      const tasks = view.tasks.filter((task) => plannedIds.has(task.spec.id));
      const taskChecks = [...new Set(tasks.flatMap((task) => task.spec.checks))];
      const payload: work.CheckPayload = {
        run,
        repository,
        task: 'land',
        fence: 0,
        commit: plan.to,
        tree,
        checks,
        taskChecks,
        mends: [],
        ...comparison,
        setup,
        baseline: await io.blobs.put('[]'),
        baseOnDemand: { tree: fromTree, isNeeded: true },
        unstable: [],
        serial: false,
        sandbox,
        installOnline: setup !== null || tasks.some((task) => task.installOnline === true),
      };

      const last = tasks.find((task) => task.spec.id === plan.commits.at(-1)?.task);
      const checked = withNewChecksJudged(await activities['work.check'](payload, io), last);
      if (!testsLabels || checked.violations.length > 0 || checked.untested !== undefined) {
        return { ...checked, keepLabel: new Set() };
      }

      const rerun = async (known: work.Reproduction): Promise<boolean> => {
        // Only its passing is in question, so its failure on the run's own tree stands in for one
        // on the user's branch.
        const reproduction = { ...known, failsAt: { ...known.failsAt!, tree: fromTree } };
        const evidence = { parent: plan.from, depth: 'off', reproduction } as const;
        return (
          (await activities['work.check']({ ...payload, evidence }, io)).measured?.reproduction
            ?.status === 'passes'
        );
      };
      return {
        ...checked,
        keepLabel: await tasksWithSurvivingLabel(tasks, checked, io.blobs, rerun),
      };
    },
  );
}

/**
 * A check that the run has introduced has no result on the target branch. It must pass, unless it
 * also failed in the run with the `last` of the delivered tasks.
 */
function withNewChecksJudged(
  checked: work.CheckResult,
  last: work.TaskRecord | undefined,
): work.CheckResult {
  if (checked.violations.length > 0) return checked;
  const violations = checked.verdicts
    .filter(({ check }) => checked.review?.some(({ failingNewCheck }) => failingNewCheck === check))
    .filter(
      ({ check }) =>
        !last?.verdicts.some((verdict) => verdict.check === check && verdict.status !== 'green'),
    )
    .map(({ check, cause }): work.Violation => ({
      rule: 'green-turned-red',
      detail: `${check}: ${cause}`,
    }));
  return violations.length === 0
    ? checked
    : { ...checked, violations, failure: failureText({ violations }) };
}

/**
 * Applies a change and regenerates derived files, as the landing queue does. The run must have a
 * `regenerate` command.
 */
export function composeRegenerated(
  site: LandSite,
  view: RunView,
  sides: Pick<work.ComposePayload, 'base' | 'change' | 'onto' | 'attributes' | 'combines'>,
): Promise<work.ComposeResult> {
  const { spec } = view.run;
  const { run, setup, sandbox } = spec;
  const installOnline = setup !== null || view.tasks.some((task) => task.installOnline === true);
  const regenerate = { ...spec.regenerate!, setup, sandbox, installOnline };
  // Only the composed tree is used, so the task, attempt number, message and time are placeholders.
  const payload = {
    ...sides,
    run,
    repository: site.repository,
    task: 'land',
    fence: 0,
    message: 'land\n',
    time: 0,
    regenerate,
  };
  const key = `${sides.onto}/${sides.change}`;
  return withActivities(site, spec, { scopes: runHaltScopes(view), key }, (activities, io) =>
    activities['work.compose'](payload, io),
  );
}

/**
 * Runs `job` with the run's activities outside the run's host. They get a process supervisor of
 * their own, which obeys halts of `scopes`. `key` makes their idempotency key unique.
 */
async function withActivities<T>(
  site: LandSite,
  spec: RunView['run']['spec'],
  { scopes, key }: { readonly scopes: readonly string[]; readonly key: string },
  job: (activities: WorkTable, io: ActivityIo) => Promise<T>,
): Promise<T> {
  const problem = await site.sandboxProblem(spec);
  if (problem !== null) throw new ProblemError(problem);

  const { places } = site;
  const record = join(places.workspaces(spec.run), 'land.jsonl');
  const [{ connectSupervisor }, { createPureThread, createWorkActivities }] = await Promise.all([
    import('../../../runtime/embedded/supervisor/client.ts'),
    import('../activities.ts'),
  ]);
  const supervisor = await connectSupervisor({
    run: spec.run,
    record,
    halt: {
      path: places.haltRecord,
      scopes,
      who: supervisorName(`land/${spec.run}`),
      // A halt command waits for this supervisor's acknowledgement only at the levels that abort
      // work.
      answers: 'stop',
      process: ownIdentity(),
      record,
    },
  });

  const pure = createPureThread();
  try {
    // Only the compose and check activities are used, and they need no services.
    const noServices: Services = {
      directory: null,
      variables: async () => ({}),
      close: async () => {},
    };
    const activities = createWorkActivities({
      places,
      access: spec.access,
      agents: spec.agents,
      plan: () => spec,
      passEnv: spec.passEnv,
      pure,
      services: () => noServices,
      say: () => {},
    });

    const io = {
      exec: rejectOnInterruption(supervisor.exec),
      blobs: fileBlobs(places.blobs(spec.run)),
      signal: new AbortController().signal,
      idempotencyKey: `land/${key}`,
    };
    return await job(activities, io);
  } finally {
    await pure.close();
    await supervisor.close();
  }
}

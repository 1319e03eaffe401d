/** `skein land`: checks a run's commits against the branch that is checked out, then moves that branch. */
import { join } from 'node:path';
import type { work } from '../contracts/index.ts';
import type { GitIo, Places, Services } from '../runtime/embedded/index.ts';
import { blameless } from '../runtime/embedded/activity.ts';
import { fileBlobs } from '../runtime/embedded/blobs.ts';
import { ownIdentity } from '../runtime/embedded/process-identity.ts';
import { applyLand, planLand } from '../runtime/embedded/repository/onto.ts';
import type { Halts } from './halts.ts';
import { refuse } from './problem.ts';
import type { LandOptions, LandReport, Outcome, RunView } from './run.ts';

export interface LandSite {
  readonly io: GitIo;
  readonly repository: string;
  readonly places: Places;
  readonly halts: Halts;
}

export async function landRun(
  site: LandSite,
  view: RunView,
  tasks: readonly string[],
  _options: LandOptions,
): Promise<Outcome<LandReport>> {
  const { io, repository, halts } = site;
  const { run } = view.run.spec;
  const scopes = [`run/${run}`, ...(view.run.spec.scopes ?? [])];
  const halted = await halts.refusal(scopes);
  if (halted !== null) return { ok: false, problem: halted };
  if (view.run.landed === 0)
    return refuse('refused', `run ${run} landed nothing, so there is nothing to put on a branch`, [], `skein runs open ${run}`);
  const plan = await planLand(io, repository, run, tasks.length === 0 ? undefined : tasks);
  if (!plan.ok) return refuse('refused', plan.message, plan.paths, plan.todo);
  const report = {
    branch: plan.branch.replace('refs/heads/', ''),
    from: plan.from,
    to: plan.to,
    tasks: plan.commits.map((commit) => commit.task),
  };
  if (plan.kind === 'nothing') return { ok: true, value: { ...report, how: 'already there', verdicts: [] } };
  const checked = await recheck(site, view, plan, scopes).catch((error: unknown) => error as Error);
  const since = await halts.refusal(scopes); // it ended the checks, and the branch is not to move
  if (since !== null) return { ok: false, problem: since };
  if (checked instanceof Error) throw checked;
  if (checked.violations.length > 0) {
    const details = checked.violations.map((violation) => `${violation.rule}: ${violation.detail}`);
    return refuse(
      'refused',
      `the work of run ${run} does not pass the checks on today's ${report.branch}`,
      details,
      `skein runs show ${run}`,
    );
  }
  const done = await applyLand(io, repository, plan);
  if (!done.ok) return refuse('refused', done.message, done.paths, done.todo);
  const how = plan.kind === 'fastForward' ? 'fast-forward' : 'rebase';
  return { ok: true, value: { ...report, how, verdicts: checked.verdicts } };
}

/** The run's checks on exactly the tree that would be landed, against a baseline of today's HEAD. Verdicts already known are used. */
async function recheck(
  { io: gitIo, repository, places }: LandSite,
  view: RunView,
  plan: {
    readonly from: string;
    readonly to: string;
    readonly tree: string;
    readonly commits: readonly { readonly task: string }[];
  },
  scopes: readonly string[],
): Promise<work.CheckResult> {
  const { spec } = view.run;
  const record = join(places.workspaces(spec.run), 'land.jsonl');
  const [{ connectWarden }, { pureThread, workTable }] = await Promise.all([
    import('../runtime/embedded/warden/client.ts'),
    import('./work-table.ts'),
  ]);
  const warden = await connectWarden({
    run: spec.run,
    record,
    halt: {
      path: places.haltRecord,
      scopes,
      who: `warden land/${spec.run}`,
      answers: 'stop',
      process: ownIdentity(),
      record,
    },
  });
  const pure = pureThread();
  try {
    // Of the table only baseline and checks are used, and those know no services.
    const none: Services = { directory: null, variables: async () => ({}), close: async () => {} };
    const table = workTable({
      places,
      access: spec.access,
      agents: spec.agents,
      passEnv: spec.passEnv,
      pure,
      services: () => none,
      say: () => {},
    });
    const io = {
      exec: blameless(warden.exec),
      blobs: fileBlobs(places.blobs(spec.run)),
      signal: new AbortController().signal,
      idempotencyKey: `land/${plan.to}`,
    };
    const { run, checks, setup, sandbox } = spec;
    const fromTree = await treeOf(gitIo, repository, plan.from);
    const baseline = await table['work.baseline'](
      { run, repository, commit: plan.from, tree: fromTree, checks, setup, budget: spec.limits.wallTime, sandbox },
      io,
    );
    const landed = new Set(plan.commits.map((commit) => commit.task));
    const taskChecks = view.tasks.filter((task) => landed.has(task.spec.id)).flatMap((task) => task.spec.checks);
    const { blob, unstable, serial } = baseline;
    return await table['work.check'](
      {
        run,
        repository,
        task: 'land',
        fence: 0,
        commit: plan.to,
        tree: plan.tree,
        checks,
        taskChecks,
        mends: [],
        setup,
        baseline: blob,
        unstable,
        serial,
        sandbox,
      },
      io,
    );
  } finally {
    await pure.close();
    await warden.close();
  }
}

async function treeOf(io: GitIo, cwd: string, commit: string): Promise<string> {
  const env = { PATH: process.env.PATH ?? '', LC_ALL: 'C', GIT_OPTIONAL_LOCKS: '0' };
  const found = await io.exec(['git', 'rev-parse', `${commit}^{tree}`], {
    cwd,
    env,
    timeoutMs: 30_000,
    keepBytes: 4096,
    outputBytesMax: 65_536,
  });
  return found.stdout.toString().trim();
}

/**
 * The second half of `skein init`: tries the jobs, shows their results, and offers a person to
 * repair or leave out one that fails.
 */
import { structuredPatch } from 'diff';
import { plural } from '../../../core/kernel/plural.ts';
import { formatTimeLimit } from '../../../core/kernel/duration.ts';
import { jobEntry, jobYaml } from '../../../features/runs/config/write-jobs.ts';
import type { PlannedJob, Prepared, RunRequest } from '../../../features/runs/index.ts';
import type { JobTrial } from '../../../features/runs/plan/job-trial.ts';
import { runCostLimit } from '../../../features/runs/plan/cost-limits.ts';
import { unusableOutputLines } from '../../../features/runs/verdict/evidence-display.ts';
import type { Runs } from '../../../operations/repo/index.ts';
import {
  planRepair,
  repairJob,
  type TriedJobs,
  tryRequestedJobs,
} from '../../../operations/repo/init-jobs.ts';
import type { Outcome } from '../../../platform/index.ts';
import { unwrap } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { InitDocument } from '../../shared/schema.ts';
import { verdictDocument } from '../../shared/summary.ts';
import { fail, skeinFile, streamStyle, type Surface } from '../../shared/surface.ts';
import { clean, money, type Style, table } from '../../shared/terminal.ts';
import { buildRunRequest, resolveSettings } from '../config/config.ts';
import { omissionReason } from '../config/skein-yaml.ts';
import { askYesOrNo } from '../questions.ts';
import { formatDraftCost } from './draft.ts';
import { offerToLeaveOut, writeJob } from './leave-out-job.ts';
import { verdictRow } from './report.ts';
import { diffLines } from './review-diff.ts';

export interface InitSite {
  readonly runs: Runs;
  readonly flags: Parsed;
  readonly surface: Surface;
}

export type JobResult = NonNullable<InitDocument['jobs']>[number];

/** Tries the jobs as `skein.yaml` now has them. */
export async function tryWrittenJobs(
  site: InitSite,
  known: readonly JobTrial[] = [],
): Promise<Outcome<TriedJobs>> {
  const request = await readRequest(site);
  if (site.surface.stderr.isTTY) site.surface.stderr.write('trying the jobs on the last commit\n');
  return untilSignal(site.surface, (signal) =>
    tryRequestedJobs(site.runs, request, { known, signal }),
  );
}

/**
 * Asks once about each unusable job. Leaving one out may make another run the steps that they
 * shared, so that one is tried then.
 */
export async function offerRemedies(site: InitSite, first: TriedJobs): Promise<Outcome<TriedJobs>> {
  const { runs, surface } = site;
  const asked = new Set<string>();
  for (let tried = first; ;) {
    const failure = tried.trials.find(
      ({ name, result }) => result === 'unusable' && !asked.has(name),
    );
    if (failure === undefined) return { ok: true, value: tried };
    asked.add(failure.name);

    const repaired = await offerRepair(site, tried, failure);
    if (repaired === 'stop') return { ok: true, value: tried };

    let next: Outcome<TriedJobs>;
    if (repaired === 'unchanged') {
      const isLeftOut = await offerToLeaveOut(runs.repository, failure.name, surface);
      if (isLeftOut === null) return { ok: true, value: tried }; // the question was closed
      if (!isLeftOut) continue;
      next = await tryWrittenJobs(site, tried.trials);
    } else {
      next = { ok: true, value: repaired };
    }
    if (!next.ok) return next;

    const earlier = new Set(tried.trials.map(({ key }) => key));
    const fresh = next.value.trials.filter(({ key }) => !earlier.has(key));
    print(surface, (style) => resultLines(fresh.map(trialResult), style));
    tried = next.value;
  }
}

export function jobResults({ prepared, trials }: TriedJobs): JobResult[] {
  return (prepared.jobs ?? []).map((job) => {
    const trial = trials.find(({ name }) => name === job.name);
    if (trial !== undefined) return trialResult(trial);
    return {
      name: job.name,
      result: 'not-tried',
      reason: omissionReason(job),
      steps: [],
      unusable: [],
    };
  });
}

export function resultLines(jobs: readonly JobResult[], style: Style): string[] {
  const words = {
    passed: 'passed',
    failed: 'failed',
    unusable: 'cannot reach its tests',
    'not-tried': 'not tried',
  };
  return jobs.flatMap(({ name, result, reason, steps, unusable }) => [
    clean(`${name}: ${words[result]}${reason === undefined ? '' : ` (${reason})`}`),
    ...table(style, steps.map((step) => verdictRow(step, '', style)), [1]), // prettier-ignore
    ...unusable.flatMap((problem) => [
      `  ${clean(`${problem.check}: ${problem.cause}.`)}`,
      ...unusableOutputLines(problem).map((line) => `    ${style.paint('dim', clean(line))}`),
      `  ${clean(`Remedy: ${problem.remedy}.`)}`,
    ]),
  ]);
}

export function print(surface: Surface, lines: (style: Style) => readonly string[]): void {
  for (const line of lines(streamStyle(surface, surface.stdout))) surface.stdout.write(`${line}\n`);
}

function trialResult({ name, result, steps, unusable }: JobTrial): JobResult {
  return { name, result, steps: steps.map(verdictDocument), unusable: [...unusable] };
}

/** Returns the results with the repaired job. `stop` means that no further question is asked. */
async function offerRepair(
  site: InitSite,
  { prepared, trials }: TriedJobs,
  failure: JobTrial,
): Promise<TriedJobs | 'unchanged' | 'stop'> {
  const { runs, surface } = site;
  const agent = surface.env['SKEIN_AGENT'] || prepared.agentsFound[0]?.name;
  if (agent === undefined) {
    print(surface, () => [
      'No agent can repair the job: none was found on PATH, and SKEIN_AGENT is not set.',
    ]);
    return 'unchanged';
  }
  const request = await readRequest(site, agent);
  const plan = await planRepair(runs, request);
  if (!plan.ok) {
    fail(surface, false, {
      ...plan.problem,
      what: `no agent can repair the job: ${plan.problem.what}`,
    });
    return 'unchanged';
  }

  const planned = plan.value.spec;
  const answer = await askYesOrNo(surface, repairQuestion(failure.name, planned));
  if (answer === null) return 'stop';
  if (!answer) return 'unchanged';

  const job = prepared.jobs!.find(({ name }) => name === failure.name)!;
  const onAttempt = (attempt: number, errors: readonly string[]): void => {
    const lines = [
      ...errors.map((error) => `  ${error.split('\n')[0]}`),
      `agent ${planned.agents[0]!.name} is repairing the job (attempt ${attempt})`,
    ];
    print(surface, () => lines.map(clean));
  };
  const drafted = await untilSignal(surface, (signal) =>
    repairJob(runs, request, { planned, job, failure, known: trials, signal, onAttempt }),
  );
  if (drafted.ok) {
    print(surface, () => [
      ...drafted.value.notes.map(clean),
      `cost: ${formatDraftCost(drafted.value)}`,
    ]);
  }
  const repair = drafted.ok ? drafted.value.outcome : drafted;
  if (!repair.ok) {
    fail(surface, false, {
      ...repair.problem,
      next: `the job ${job.name} is unchanged; edit it in skein.yaml`,
    });
    // A limit, a halt or an interruption would stop the next repair too.
    return repair.problem.kind === 'policy' ? 'stop' : 'unchanged';
  }

  print(surface, (style) =>
    diffLines(difference(job, jobYaml(job.name, repair.value.entry)), style),
  );
  const isWritten = await writeJob(runs.repository, job.name, repair.value.entry, surface);
  return isWritten ? repair.value : 'unchanged';
}

function repairQuestion(job: string, { agents: [agent], limits }: Prepared['spec']): string {
  const cost = runCostLimit(limits);
  const amounts = [plural(limits.attemptsMax, 'attempt'), formatTimeLimit(limits.wallTime)];
  if (cost !== null) {
    amounts.push(limits.costMax === null ? `${money(cost)} of known costs` : money(cost));
  }
  return clean(
    `Let the agent ${agent!.name} repair the job ${job} in skein.yaml? That costs money (at most ${amounts.join(', ')}).`,
  );
}

function difference({ name, definition }: PlannedJob, repaired: string): string {
  const { hunks } = structuredPatch('', '', jobYaml(name, jobEntry(definition)), repaired);
  return hunks.map(({ lines }) => lines.join('\n')).join('\n...\n');
}

/** The request of `skein run` without flags or tasks. */
async function readRequest({ runs, flags, surface }: InitSite, agent = ''): Promise<RunRequest> {
  const file = unwrap(await skeinFile(runs.repository));
  const env = { ...surface.env, SKEIN_AGENT: agent };
  const request = unwrap(
    buildRunRequest(surface.cwd, flags, env, file, unwrap(resolveSettings(flags, env, file))),
  );
  return { ...request, reproduce: false, allow: ['unusable-check'] };
}

async function untilSignal<T>(
  surface: Surface,
  perform: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const interrupt = new AbortController();
  const stopListening = surface.onSignal(() => interrupt.abort());
  return perform(interrupt.signal).finally(stopListening);
}

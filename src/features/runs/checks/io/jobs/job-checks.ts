/**
 * Turns the steps that run into checks, and lends a job's services and variables to the checks that
 * are not its steps.
 */
import type { work } from '../../../contracts/index.ts';
import { canonicalJson } from '../../../../../core/kernel/index.ts';
import { truncate } from '../../../../../core/kernel/truncate.ts';
import { splitChain } from '../../../agents/io/split-words.ts';
import type { NewCheck } from '../detection/check-list.ts';
import type { NotRun } from '../detection/other-scripts.ts';
import { isWithin } from '../detection/projects.ts';
import { clientVariables, withConfigured } from '../services/jobs.ts';
import { verdictKey } from '../verdict-cache.ts';
import { describeJob, type PlannedJob } from './accounts.ts';
import { mapVariables, redirect } from './addresses.ts';
import { expandVariables, isVariable, type Variables } from './ci/translation.ts';
import { isInstall, withoutLauncher } from './installs.ts';
import {
  type JobSite,
  NEEDS_DOCKER,
  NOT_LISTED,
  OWN_ENVIRONMENTS,
  type SortedJob,
  type SortedStep,
  sortJobs,
} from './plan-jobs.ts';
import { withPortVariables } from './port-variables.ts';
import { asProgram } from './step-programs.ts';

export interface JobChecks {
  readonly checks: readonly NewCheck[];
  readonly jobs: readonly PlannedJob[];
  /** The test steps that were left out. */
  readonly omittedTests: readonly NotRun[];
  /** Whether a step runs tests in the language of this check. */
  runsTestsLike(check: work.CheckSpec): boolean;
  /** Returns the job of a check that is not a step, if CI runs such tests with services. */
  jobFor(check: work.CheckSpec): work.CheckJob | undefined;
}

/** A step whose services and variables a check that is not a step may get. */
interface Lender {
  readonly sorted: SortedJob;
  readonly step: SortedStep;
  readonly job: work.CheckJob;
}

const SHELLS: Readonly<Record<string, string>> = {
  bash: 'bash --noprofile --norc -eo pipefail {0}',
  sh: 'sh -e {0}',
  pwsh: 'pwsh -command ". \'{0}\'"',
};
const DEFAULT_SHELL = 'bash -e {0}';
const EXPORTS =
  /^\s*(?:echo (["']?)(\w+)=([^`\n]*)\1 *>> *"?\$\{?GITHUB_ENV\}?"?|export (\w+)=(["']?)((?:(?!\5)[^`\n]|[^`\s"'])*)\5) *$/gm;
const ECOSYSTEMS = [
  /\b(?:npm|pnpm|yarn|bun|node|tsx|jest|vitest|mocha|ava|borp|package\.json)\b/,
  /\b(?:pytest|unittest|coverage run|manage\.py)\b/,
  /\bgo test|gotestsum/,
  /\bcargo /,
  /\b(?:mvn|gradle)w? /,
  /\bctest\b/,
];
const BEFORE_MAX = 63;
const TEXT_MAX = 4000;
const MINUTES_MAX = 7 * 24 * 60;

export async function planJobChecks(site: JobSite): Promise<JobChecks> {
  const jobs = await sortJobs(site);
  const checks: NewCheck[] = [];
  const lenders: Lender[] = [];
  for (const sorted of jobs) {
    const hasRunner = sorted.steps.some(({ programs }) => programs.hasRunner);
    const hasTests = sorted.steps.some(({ programs }) => programs.kind === 'tests');
    let after = '';
    for (const step of sorted.steps) {
      const isTest = step.programs.kind === 'tests';
      if (step.fate !== 'runs' && !isTest) continue;
      const job = await checkJob(sorted, step, site);
      if (isTest || !hasTests) lenders.push({ sorted, step, job });
      if (sorted.obstacle !== undefined || (step.fate !== 'runs' && !isBlockedTest(step))) continue;

      // Beside a known runner, a step that is only named like a test need not work on this machine.
      const isRequired = isTest && (step.programs.hasRunner || !hasRunner);
      const configured = hasTests ? withConfigured(job, site.access)! : job;
      const check = stepCheck(sorted, step, configured, after);
      checks.push(isRequired ? check : { ...check, optional: true });

      const key = verdictKey([after, check.command, check.directory, canonicalJson(check.step)]);
      after = key.slice(0, 16);
    }
  }

  const tested = jobs
    .filter(({ obstacle }) => obstacle === undefined)
    .flatMap(({ steps }) => steps)
    .filter(({ fate, programs }) => fate === 'runs' && programs.kind === 'tests');
  const testText = tested
    .flatMap(({ step, programs }) => [step.run, ...programs.commands.map(asProgram)])
    .join('\n');

  return {
    checks,
    jobs: jobs.filter(({ obstacle }) => obstacle !== NOT_LISTED).map(describeJob),
    omittedTests: jobs.flatMap(listOmittedTests),
    runsTestsLike: (check) =>
      ecosystemOf(`${check.source} ${check.command}`)?.test(testText) ?? true,
    jobFor(check) {
      const lender = findLender(lenders, check, site.isListed);
      return lender && lend(lender.job, lender.sorted, check, site);
    },
  };
}

function listOmittedTests({ steps, obstacle }: SortedJob): NotRun[] {
  return steps
    .filter(({ fate }) => obstacle !== undefined || fate === 'left-out')
    .filter(({ programs, reason }) => programs.kind === 'tests' || reason === OWN_ENVIRONMENTS)
    .map(({ name, reason }) => ({ name, reason: obstacle ?? reason, runsTests: true }));
}

const ecosystemOf = (text: string): RegExp | undefined =>
  ECOSYSTEMS.find((pattern) => pattern.test(text));

/** A job that is kept must reach its tests, so such a step becomes a check that cannot run. */
function isBlockedTest({ fate, programs, step, reason }: SortedStep): boolean {
  return (
    fate === 'left-out' &&
    programs.hasRunner &&
    reason !== NEEDS_DOCKER &&
    step.skip?.startsWith('uses ') === true
  );
}

function stepCheck(
  { job: { name: jobName, file, from = '' }, services }: SortedJob,
  sorted: SortedStep,
  job: work.CheckJob,
  after: string,
): NewCheck {
  const { run, directory = '', shell = DEFAULT_SHELL, env = {}, minutes } = sorted.step;
  const step: work.CheckStep = {
    job: jobName,
    shell: Object.hasOwn(SHELLS, shell) ? SHELLS[shell]! : shell.replace(/^\S+$/, '$& {0}'),
    env: {
      ...ciMarker(from),
      ...mapVariables(env, (value, name) => redirect(value, name, services.started)),
    },
    after: after || 'none',
  };
  if (sorted.fate !== 'runs') step.obstacle = sorted.reason;

  const command = redirect(run, '', services.started);
  const check = {
    name: sorted.name,
    command,
    directory,
    kind: sorted.programs.kind,
    source: `${file} jobs.${jobName}`,
    job,
    step,
  };
  if (minutes === undefined) return check;
  return { ...check, timeout: Math.ceil(Math.min(minutes, MINUTES_MAX) * 60_000) };
}

/** The variable by which scripts recognise the CI that a job comes `from`. */
function ciMarker(from: string): Record<string, string> {
  if (from === '') return {};
  return from.startsWith('.gitlab') ? { GITLAB_CI: 'true' } : { GITHUB_ACTIONS: 'true' };
}

/**
 * The services and variables at a step. With services, tests also get the plain commands that
 * prepare them.
 */
async function checkJob(
  { job, services, steps }: SortedJob,
  at: SortedStep,
  { tree }: JobSite,
): Promise<work.CheckJob> {
  const { started, missing } = services;
  const earlier = steps.slice(0, steps.indexOf(at));
  const exported = started.length === 0 ? {} : exportedVariables(earlier, at, job.env);
  const variables = await withPortVariables(
    { ...job.env, ...exported, ...at.step.env },
    started,
    tree,
  );
  const redirected = (env: Readonly<Record<string, string>>): Record<string, string> =>
    mapVariables(env, (value, name) => redirect(value, name, started));

  const preparing = earlier.filter(({ programs }) => programs.kind === 'build');
  const before = preparing
    .filter((step) => started.length > 0 && isPlainCommand(step))
    .map(({ step }) => {
      const prelude = splitChain(step.run) === null ? 'set -e\n' : '';
      const command = redirect(prelude + withoutLauncher(step.run), '', started);
      const preparation = { command, directory: step.directory ?? '' };
      return step.env ? { ...preparation, env: redirected(step.env) } : preparation;
    });
  const result: work.CheckJob = {
    services: started.map(({ service }) => service),
    env: { ...clientVariables(started.map(({ service }) => service)), ...redirected(variables) },
    before: before.slice(0, BEFORE_MAX),
  };

  const leftOut = preparing.filter(({ fate }) => fate === 'left-out');
  const lacks = [...missing, ...leftOut.map(({ name, reason }) => `the step ${name} (${reason})`)];
  if (lacks.length === 0) return result;
  return { ...result, lacks: truncate(lacks.join(' and '), TEXT_MAX) };
}

/** The variables that these steps write to `$GITHUB_ENV`, and those that `at` itself exports. */
function exportedVariables(
  earlier: readonly SortedStep[],
  at: SortedStep,
  jobEnv: Variables,
): Variables {
  const scripts = [...earlier, at].map(({ step }) => step.run).join('\n');
  const exported: [name: string, value: string][] = [];
  for (const match of scripts.matchAll(EXPORTS)) {
    const [line, , writtenName, writtenValue, exportName = '', , exportValue = ''] = match;
    if (writtenName === undefined && !at.step.run.includes(line)) continue;
    const name = writtenName ?? exportName;
    const value = expandVariables(writtenValue ?? exportValue, jobEnv);
    if (isVariable(name, value) && !value.includes('$')) exported.push([name, value]);
  }
  return Object.fromEntries(exported);
}

/** Whether the step can also run outside its job. */
function isPlainCommand({ fate, step, programs }: SortedStep): boolean {
  if (fate === 'setup' || fate === 'left-out' || step.run.length >= TEXT_MAX) return false;
  return !step.run.includes('GITHUB_') && !programs.commands.some(isInstall);
}

/**
 * Prefers the step with the check's own command, and then tests of the same kind in a related
 * directory.
 */
function findLender(
  all: readonly Lender[],
  check: NewCheck,
  isListed: boolean,
): Lender | undefined {
  const nearby = all.filter(
    ({ step: { step } }) =>
      isWithin(check.directory, step.directory ?? '') ||
      isWithin(step.directory ?? '', check.directory),
  );
  const hasServices = ({ job }: Lender): boolean => job.services.length > 0;
  const lines = ({ step }: Lender): string[] => [step.step.run, ...step.programs.commands];
  const same = nearby.filter((lender) =>
    lines(lender).some((line) => asProgram(line) === asProgram(check.command)),
  );
  if (same.length > 0) return same.find(hasServices);

  const ecosystem = ecosystemOf(`${check.source} ${check.command}`);
  const tests = nearby.filter(
    (lender) => hasServices(lender) && lender.step.programs.kind === 'tests',
  );
  const similar = tests.find((lender) => ecosystem?.test(lines(lender).join('\n')) ?? true);
  if (similar !== undefined || !isListed) return similar;
  return tests[0] ?? all.findLast(hasServices);
}

function lend(
  job: work.CheckJob,
  { services }: SortedJob,
  check: NewCheck,
  { isIsolated, isListed }: JobSite,
): work.CheckJob {
  // With a server of the user's, CI's other variables and its steps do not fit this machine.
  if (services.usesGrant) {
    const env = Object.fromEntries(
      Object.entries(job.env).filter(([, value]) => value.includes('{port:')),
    );
    return { services: job.services, env, before: [] };
  }

  const own = job.before.findIndex(({ command }) => command === withoutLauncher(check.command));
  const before = own < 0 ? job.before : job.before.slice(0, own);
  const lent: work.CheckJob = {
    services: job.services,
    env: job.env,
    before: isIsolated ? before : [],
  };
  if (isListed) return lent;

  const [first] = before;
  if (!isIsolated && first !== undefined) {
    const lacks = `the step ${truncate(first.command, 200)} (needs the full sandbox)`;
    return { ...lent, lacks };
  }
  return job.lacks === undefined ? lent : { ...lent, lacks: job.lacks };
}

/**
 * Decides what becomes of every step of every job: it runs, it is the same as one that runs, or it
 * is left out for a reason.
 */
import type { work } from '../../../contracts/index.ts';
import { canonicalJson } from '../../../../../core/kernel/index.ts';
import { directoryAndAncestors } from '../../../workspace/io/environment/python-environment.ts';
import type { Package } from '../detection/packages.ts';
import { checkLabel, joinInside, pathInDirectory } from '../detection/projects.ts';
import type { Tree } from '../detection/tree.ts';
import { expandVariables, stepName, type TranslatedJob } from './ci/translation.ts';
import { lockChecks } from './installs.ts';
import { type JobServices, provideServices, type ServiceSite } from './job-services.ts';
import { readJobs } from './read-jobs.ts';
import { asProgram, needsDocker, readStepPrograms, type StepPrograms } from './step-programs.ts';
import { toxScript } from './tox.ts';

export interface JobSite extends ServiceSite {
  readonly tree: Tree;
  readonly packages: readonly Package[];
  /** The `jobs` of `skein.yaml`. */
  readonly written: readonly work.Job[];
  /** Whether checks get the full sandbox, without which no step runs. */
  readonly isIsolated: boolean;
  /** Whether the user has listed the checks. CI's jobs then only lend their services to those. */
  readonly isListed: boolean;
}

/**
 * - `runs`: it is a check.
 * - `same`: another check has the same command in the same conditions.
 * - `setup`: it only installs or prints, and a checkout needs neither.
 * - `left-out`: it has an obstacle.
 */
export type StepFate = 'runs' | 'same' | 'setup' | 'left-out';

export interface SortedStep {
  readonly name: string;
  readonly step: work.JobStep;
  readonly programs: StepPrograms;
  fate: StepFate;
  reason: string;
}

export interface SortedJob {
  readonly job: TranslatedJob;
  readonly services: JobServices;
  readonly steps: readonly SortedStep[];
  /** Why none of its steps runs. */
  readonly obstacle: string | undefined;
}

export const NEEDS_DOCKER = 'needs Docker';
export const OWN_ENVIRONMENTS = 'installs environments of its own, which needs the network';
export const NOT_LISTED = 'the listed checks replace it';
/** Such a variable may be the program of a later step. */
const EXPORTED_WORD = /^echo "?(\w+)=([\w-]+)"? *>> *"?\$GITHUB_ENV/gm;
const CREATES_ENVIRONMENTS = /^(?:tox|nox|hatch (?:run|test)|cibuildwheel)\b/;
const ONLY_DEPLOYS = 'runs only after a merge, with secrets, and has no tests or linters';
const NEEDS_SANDBOX = 'needs the full sandbox';
const NO_PROGRAMS: StepPrograms = {
  commands: [],
  kind: 'findings',
  hasRunner: false,
  onlyInstalls: false,
  onlyPrints: false,
};

/**
 * Returns the jobs in the order in which they run. Those with tests come last, so that a task's own
 * checks see what they built.
 */
export async function sortJobs(site: JobSite): Promise<SortedJob[]> {
  const jobs: SortedJob[] = [];
  for (const job of await readJobs(site.tree, site.written, site.isListed ? [] : site.notes)) {
    const steps = job.skip === undefined ? await sortSteps(job, site) : [];
    const isUsed = steps.some(({ fate }) => fate === 'runs');
    const services = await provideServices(isUsed ? job : { ...job, services: [] }, site);

    // Its steps would wait for servers that the secrets name, and then judge nothing.
    const deploys = job.isPrivileged === true && isUsed && steps.every(onlyPrepares);
    let obstacle = job.skip ?? (deploys ? ONLY_DEPLOYS : services.obstacle);
    if (isUsed && !site.isIsolated) obstacle ??= NEEDS_SANDBOX;
    const isReplaced = site.isListed && (job.file !== 'skein.yaml' || job.skip !== undefined);
    jobs.push({ job, services, steps, obstacle: isReplaced ? NOT_LISTED : obstacle });
  }

  const ordered = jobs
    .map((job) => withInputs(job, jobs))
    .toSorted((a, b) => Number(hasTests(a)) - Number(hasTests(b)));
  const kept = ordered.filter(({ obstacle }) => obstacle === undefined);
  markRepetitions(kept);

  if (site.written.some(({ from }) => from !== undefined)) {
    const unwritten = kept.filter(
      ({ job, steps }) => job.file !== 'skein.yaml' && steps.some(({ fate }) => fate === 'runs'),
    );
    for (const { job } of unwritten) {
      site.notes.push(`CI's job ${job.name} is not in skein.yaml, so it runs as CI defines it`);
    }
  }
  return ordered;
}

const hasTests = ({ steps }: SortedJob): boolean =>
  steps.some(({ programs }) => programs.kind === 'tests');

const onlyPrepares = ({ programs }: SortedStep): boolean =>
  programs === NO_PROGRAMS || programs.kind === 'build' || programs.onlyInstalls;

async function sortSteps(job: TranslatedJob, { tree, packages }: JobSite): Promise<SortedStep[]> {
  const sorted: SortedStep[] = [];
  let isAfterDocker = false;
  const exported: Record<string, string> = {};
  for (const given of job.steps) {
    const name = checkLabel(given.directory ?? '', stepName(given));
    const env = { ...job.env, ...exported, ...given.env };
    for (const [, variable = '', value = ''] of given.run.matchAll(EXPORTED_WORD)) {
      exported[variable] = value;
    }

    const expanded = { ...given, run: expandVariables(given.run, env) };
    const written = await readStepPrograms(expanded, packages, tree);
    sorted.push(...lockFileSteps(given, written, tree));
    const tox = await toxScript(given, env, tree);
    const step = tox === null ? given : { ...given, run: tox };
    const programs = tox === null ? written : await readStepPrograms(step, packages, tree);

    // Later steps may use what a container provides. Earlier ones cannot, so they still run.
    isAfterDocker ||= needsDocker(programs);
    const outcome = decideFate(step, programs, isAfterDocker);
    sorted.push({ name, step, programs, ...outcome });
  }
  return sorted;
}

function decideFate(
  step: work.JobStep,
  { commands, onlyInstalls, onlyPrints }: StepPrograms,
  isAfterDocker: boolean,
): Pick<SortedStep, 'fate' | 'reason'> {
  if (step.run !== '' && (onlyInstalls || onlyPrints)) return { fate: 'setup', reason: '' };
  if (isAfterDocker) return { fate: 'left-out', reason: NEEDS_DOCKER };
  if (commands.some((line) => CREATES_ENVIRONMENTS.test(asProgram(line)))) {
    return { fate: 'left-out', reason: OWN_ENVIRONMENTS };
  }
  if (step.skip !== undefined) return { fate: 'left-out', reason: step.skip };
  return { fate: 'runs', reason: '' };
}

/** Returns a step for each install that CI would refuse with an outdated lock file. */
function lockFileSteps(
  { directory: start = '' }: work.JobStep,
  { commands }: StepPrograms,
  { treeFiles }: Tree,
): SortedStep[] {
  return commands.flatMap((line): SortedStep[] => {
    const [option = '', place = ''] =
      / (?:-C|--(?:prefix|dir|cwd|directory|project))[ =](\S+)/.exec(line) ?? [];
    const install = line.replace(option, '');

    for (const { file, command } of lockChecks(install)) {
      const directory = directoryAndAncestors(joinInside(start, place) ?? start).find((above) =>
        treeFiles.includes(pathInDirectory(above, file)),
      );
      if (directory === undefined) continue;
      const name = checkLabel(directory, `lock file of ${install.split(' ')[0]}`);
      const step = { run: command, directory };
      return [{ name, step, programs: NO_PROGRAMS, fate: 'runs', reason: '' }];
    }
    return [];
  });
}

/**
 * Every job starts from the tracked files. One that downloads what other jobs built therefore
 * builds that first.
 */
function withInputs(sorted: SortedJob, all: readonly SortedJob[]): SortedJob {
  const isInput = ({ name }: work.Job): boolean =>
    sorted.job.inputs?.some((input) => `${name} (`.startsWith(`${input} (`)) === true;
  const builds = all
    .filter(({ job, obstacle }) => obstacle === undefined && isInput(job))
    .flatMap(({ job, steps }) =>
      steps
        .filter(({ fate, programs }) => fate === 'runs' && programs.kind === 'build')
        .map((build) => ({
          ...build,
          step: { ...build.step, env: { ...job.env, ...build.step.env } },
        })),
    );
  return hasTests(sorted) ? { ...sorted, steps: [...builds, ...sorted.steps] } : sorted;
}

/**
 * A step repeats another if its command, variables, services and the builds before it are the same,
 * and no later step needs it.
 */
function markRepetitions(jobs: readonly SortedJob[]): void {
  const seen = new Map<string, string>();
  for (const { job, services, steps } of jobs) {
    const running = steps.filter(({ fate }) => fate === 'runs');
    const earlier: string[] = [];
    const keyed = running.map((sorted) => {
      const { step, programs } = sorted;
      const own = canonicalJson([step.run, step.directory ?? '', step.shell ?? '']);
      const conditions = [
        { ...job.env, ...step.env },
        services.started.map(({ service }) => service),
        earlier,
      ];
      const key = programs === NO_PROGRAMS ? own : own + canonicalJson(conditions);
      if (programs.kind === 'build') earlier.push(own);
      return { step: sorted, key };
    });

    const lastNew = keyed.findLastIndex(({ key }) => !seen.has(key));
    for (const [at, { step, key }] of keyed.entries()) {
      const original = seen.get(key);
      if (original === undefined) {
        seen.set(key, job.name);
        continue;
      }
      const isNeededLater = step.programs.kind === 'build' && at < lastNew;
      if (isNeededLater) continue;
      step.fate = 'same';
      step.reason = `runs in the job ${original}`;
    }
  }
}

/**
 * Gives checks the services, variables and earlier steps of the CI jobs that declare services, and adds the checks that only
 * those jobs have. A job with a service that this machine cannot provide is left out, apart from its linters and builds.
 */
import type { work } from '../../../../../core/contracts/index.ts';
import { isStatic } from '../selection/static-checks.ts';
import { findServer, imageDifferences, installCommand } from '../services/installed-servers.ts';
import { appliesMigrations, clientVariables, isGranted, withConfigured } from '../services/jobs.ts';
import { SERVICE_TYPES } from '../services/service-table.ts';
import { type CiJob, type DeclaredService, redirect, type Variables } from './ci-services.ts';
import { type DetectionContext, withoutLauncher } from './further-checks.ts';
import { BROWSER, type JobStep, sortStep, usesNode } from './job-steps.ts';
import type { Package } from './packages.ts';
import { withPortVariables } from './port-variables.ts';
import { checkLabel, isWithin, pathInDirectory } from './projects.ts';
import { classifyCommand, expandScript, inspectsFiles, programArgs } from './script.ts';
import type { Tree } from './tree.ts';
import type { Step } from './workflows.ts';

export interface JobSite {
  readonly tree: Tree;
  readonly packages: readonly Package[];
  readonly access: work.Access | undefined;
  readonly path: string;
  readonly notes: string[];
}

interface Job {
  readonly declared: readonly DeclaredService[];
  /** Those that Skein starts. Empty if one is missing. */
  readonly services: readonly DeclaredService[];
  /** Set if the user lets checks reach a server of their own in place of one. CI's steps then never run. */
  readonly isGranted: boolean;
  readonly steps: readonly JobStep[];
}

const NEEDS_SERVICE = 'needs a service';
/** Only steps that call `docker` use this service, and those never run. */
const DOCKER_IMAGE = /(?:^|\/)docker:|dind/;
const ONLY_COPIES = /^(?:cp|mv|ln|mkdir|touch|chmod|rm|sed|echo|printf) /;
/** Selects tests that the runner leaves out by default. */
const SELECTS_MORE = /\s(?:-m +["']?(?!not |pytest|unittest)\w|-tags[ =])/;
const STEPS_MAX = 63;
const COMMAND_MAX = 4096;
/** Nothing listens there, so a linter that loads the application's settings reaches no server. */
const CLOSED_PORT = '1';
/** Options in which a script for CI differs from the one that developers run. */
const REPORTING =
  / (?:run|-i|--(?:ci|coverage\S*|runInBand|forceExit|detectOpenHandles|verbose|silent|reporters?[= ]\S+|passWithNoTests))(?= |$)/g;

export class ServiceJobs {
  /** The steps for the rest of detection, which runs no test of a job with services. */
  readonly steps: readonly Step[];
  /** The names of the jobs that are left out, each with the cause. */
  readonly notRun: readonly string[];
  readonly #jobs: readonly Job[];
  readonly #access: work.Access | undefined;

  private constructor(steps: readonly Step[], jobs: readonly Job[], notRun: readonly string[], access: work.Access | undefined) {
    this.steps = steps;
    this.notRun = notRun;
    this.#jobs = jobs;
    this.#access = access;
  }

  static async read(steps: readonly Step[], site: JobSite): Promise<ServiceJobs> {
    const { tree, packages, access } = site;
    const statics = new Set<Step>();
    const jobs: Job[] = [];
    const notRun: string[] = [];
    const byJob = access?.privateServices?.length === 0 ? [] : Map.groupBy(steps, ({ job }) => job);
    for (const [job, own] of byJob) {
      if (job === undefined) continue;
      const all = await Promise.all(own.map((step) => sortStep(step, packages, tree)));
      for (const [at, step] of own.entries()) if (all[at]!.role === 'static') statics.add(step);
      const declared = job.services.filter(({ service }) => !DOCKER_IMAGE.test(service.image ?? ''));
      const sorted = await withPorts(checkingSteps(all), declared, tree);
      if (declared.length === 0 || sorted.length === 0) continue;

      const wanted = declared.filter(({ ciPort }) => !isGranted(ciPort, access));
      const services = await provide(job, wanted, site, notRun);
      jobs.push({ declared, services, isGranted: wanted.length < declared.length, steps: sorted });
    }

    const rest = steps.map((step) => {
      if (step.job === undefined) return step;
      if (statics.has(step)) return { ...step, variables: '' };
      return { ...step, obstacle: step.obstacle === 'needs secrets' ? step.obstacle : NEEDS_SERVICE };
    });
    return new ServiceJobs(rest, jobs, notRun, access);
  }

  /** Adds the tests that only a job with services runs, and the steps that prepare them. */
  async addChecks(context: DetectionContext): Promise<void> {
    const usable = this.#jobs.filter((job) => job.services.length > 0 && !job.isGranted);
    for (const job of usable) {
      for (const step of job.steps.filter(({ role }) => role === 'tests')) await addTests(context, job, step);
    }
    for (const job of usable) addPreparation(context, job);
  }

  /** Returns the checks with their jobs. `isExplicit` if the user has listed them. */
  attach(checks: readonly work.CheckSpec[], isExplicit: boolean): work.CheckSpec[] {
    return checks.map((check, at) => {
      if (isStatic(check) && !(isExplicit && appliesMigrations(check.command))) return this.#withVariables(check);
      const job = withConfigured(check.job ?? this.#findJob(check, isExplicit), this.#access);
      if (job === undefined || inspectsFiles(check.command)) return check;

      // A script's parts are checks of their own, and each has new services.
      const earlier = checks
        .slice(0, at)
        .filter(
          (other) =>
            other.source === check.source && !isStatic({ ...other, optional: false }) && isPreparation(other.command, isExplicit),
        )
        .map(({ command, directory }) => ({ command, directory }));
      const isOwn = ({ command }: { readonly command: string }): boolean =>
        isExplicit && command === withoutLauncher(check.command);
      const own = job.before.findIndex(isOwn);
      const fromCi = own < 0 ? job.before : job.before.slice(0, own);
      const before = [...fromCi, ...earlier.filter(({ command }) => !fromCi.some((step) => step.command === command))];
      return { ...check, job: { ...job, before: before.slice(0, STEPS_MAX) } };
    });
  }

  #findJob(check: work.CheckSpec, isExplicit: boolean): work.CheckJob | undefined {
    const all = this.#jobs.flatMap((job) => (job.services.length === 0 ? [] : job.steps.map((step) => ({ job, step }))));
    // Of a suite that CI runs on SQLite and on a service, the second run counts.
    const tests = all
      .filter(({ step }) => step.role === 'tests')
      .toSorted((a, b) => Number(isAddressed(b)) - Number(isAddressed(a)));
    const nearby = tests.filter(
      ({ step }) => isWithin(check.directory, step.directory) || isWithin(step.directory, check.directory),
    );
    const exact = nearby.find(({ step }) => runsCheck(step, check));
    const isInPlainJob = this.steps.some(
      ({ job, command, directory }) => job === undefined && directory === check.directory && callsScript(command, check),
    );
    const similar = isInPlainJob ? undefined : nearby.find(({ step }) => isExplicit || mayRunCheck(step, check));
    const found = exact ?? similar ?? (isExplicit && !isInPlainJob ? (tests[0] ?? all.at(-1)) : undefined);
    return found && toCheckJob(found.job, found.step, preparation(found.job, found.step));
  }

  /** A linter or build gets the variables of its job, and no services. */
  #withVariables(check: work.CheckSpec): work.CheckSpec {
    for (const job of check.job === undefined ? this.#jobs : []) {
      const step = job.steps.find(
        ({ role, file, command }) => role === 'static' && check.source.startsWith(file) && check.name.endsWith(command),
      );
      if (step === undefined) continue;
      const variables = {
        ...clientVariables(job.declared.map(({ service }) => service)),
        ...redirectAll(step.env, job.declared),
      };
      const env = mapValues(variables, (value) => value.replaceAll(/\{port:[\w.-]+\}/g, CLOSED_PORT));
      return { ...check, job: { services: [], env, before: [] } };
    }
    return check;
  }
}

/**
 * Returns the steps that may check a change. After the last tests, or in a job without any, a step that Skein does not know
 * may well upload or deploy. There only migrations count, with what prepares them, and only if CI runs them for a proposed change.
 */
function checkingSteps(steps: readonly JobStep[]): JobStep[] {
  const testsEnd = steps.findLastIndex(({ role }) => role === 'tests') + 1;
  const isMigration = ({ role, text }: JobStep): boolean => role === 'preparation' && appliesMigrations(text);
  const migrationsEnd = steps.findLastIndex((step) => isMigration(step) && step.isAfterMerge !== true) + 1;
  const testsAfterMerge = steps[testsEnd - 1]?.isAfterMerge === true;
  return steps.filter((step, at) => {
    if (step.role !== 'preparation') return step.role !== 'none';
    if (step.isAfterMerge === true) return testsAfterMerge && at < testsEnd;
    return testsEnd === 0
      ? at < migrationsEnd
      : at < testsEnd || (isMigration(step) && !/deploy|release/i.test(step.title ?? ''));
  });
}

async function withPorts(steps: readonly JobStep[], services: readonly DeclaredService[], tree: Tree): Promise<JobStep[]> {
  const result: JobStep[] = [];
  // Most steps of a job have the same variables.
  const known = new Map<string, Variables>();
  for (const step of steps) {
    const key = JSON.stringify(step.env);
    const env = known.get(key) ?? (await withPortVariables(step.env, services, tree));
    known.set(key, env);
    result.push({ ...step, env });
  }
  return result;
}

/** Whether the step's variables lead to one of the job's services. */
function isAddressed({ job, step }: { readonly job: Job; readonly step: JobStep }): boolean {
  return Object.values(redirectAll(step.env, job.services)).some((value) => value.includes('{port:'));
}

/** Whether the step may run the check's tests under another command. A front end's tests do not get the back end's job. */
function mayRunCheck(step: JobStep, check: work.CheckSpec): boolean {
  if (BROWSER.test(step.text) || (step.script !== undefined && !isScript(check))) return false;
  return check.command.startsWith('make ') || (usesNode(step) ?? isScript(check)) === isScript(check);
}

/** Returns the services if this machine can provide all of them. Otherwise it adds the job to `notRun`. */
async function provide(
  job: CiJob,
  wanted: readonly DeclaredService[],
  site: JobSite,
  notRun: string[],
): Promise<DeclaredService[]> {
  const { access, path, notes } = site;
  const found: DeclaredService[] = [];
  const differences: string[] = [];
  const missing: string[] = [];
  for (const declared of wanted) {
    const { kind, name, port, image = '' } = declared.service;
    const own = access?.privateServices?.find((service) => service.kind === 'command' && declared.aliases.includes(service.name));
    const server = own !== undefined || kind === 'command' ? null : await findServer(kind, image, path);
    if (own !== undefined) {
      found.push({ ...declared, ciPort: declared.ciPort || own.port, service: { ...own, name, port: port || own.port } });
    } else if (kind === 'command') {
      missing.push(`${image}: give the command that starts ${name} under services: in skein.yaml`);
    } else if (server === null) {
      missing.push(`${SERVICE_TYPES[kind].title}, which is not installed: ${installCommand(kind)}`);
    } else {
      found.push(declared);
      differences.push(...imageDifferences(declared.service, server));
    }
  }

  if (missing.length > 0) notRun.push(`${job.name} (it needs ${missing.join('; and ')})`);
  const added = missing.length > 0 ? [`not run: CI's job ${notRun.at(-1)}`] : differences;
  notes.push(...added.filter((note) => !notes.includes(note)));
  return missing.length > 0 ? [] : found;
}

async function addTests(context: DetectionContext, job: Job, step: JobStep): Promise<void> {
  const { script, command, directory, obstacle, file } = step;
  const name = script === undefined ? checkLabel(directory, command) : context.nameOf(script.pkg, script.name);
  const tests = context.checks.filter(({ kind }) => kind === 'tests');
  const isNearby = (check: work.CheckSpec): boolean =>
    isWithin(check.directory, directory) || isWithin(directory, check.directory);
  const isCovered =
    script === undefined
      ? tests.some((check) => isNearby(check) && mayRunCheck(step, check)) && !SELECTS_MORE.test(command)
      : context.runs(script.pkg, script.name) || tests.some((check) => runsCheck(step, check));
  context.notRun.remove(name);
  if (isCovered) return;

  const [program = ''] = programArgs(command);
  const isInstalled = script !== undefined || program.includes('/') || (await context.isInstalled(program, directory));
  if (obstacle !== '' || !isInstalled) return context.notRun.add(name, obstacle || 'not installed', true);
  if (script !== undefined) return context.addScript(script.pkg, script.name);
  const checkJob = toCheckJob(job, step, preparation(job, step));
  context.add({
    name,
    command,
    directory,
    kind: 'tests',
    source: `${file} ${program}`.slice(0, 1024),
    optional: true,
    job: checkJob,
  });
}

/**
 * The steps that prepare the tests are also checks, so that a failure names its step, and so that one which cannot work on this machine
 * is set aside without the tests. The first check ends with the last migration, and a second has the rest.
 */
function addPreparation(context: DetectionContext, job: Job): void {
  for (const { command, directory, obstacle } of job.steps.filter(({ role }) => role === 'preparation')) {
    if (obstacle !== '' && appliesMigrations(command)) context.notRun.add(checkLabel(directory, command), obstacle);
  }

  const steps = preparation(job, undefined);
  const migrationsEnd = steps.findLastIndex(({ text }) => appliesMigrations(text)) + 1;
  for (const [start, end] of [[0, migrationsEnd] as const, [migrationsEnd, steps.length] as const]) {
    const last = steps[end - 1];
    if (last === undefined || steps.slice(start, end).every(({ command }) => ONLY_COPIES.test(command))) continue;
    const checkJob = toCheckJob(job, last, steps.slice(0, end - 1));
    const isRequired = (at: number): boolean => at >= start && (end > migrationsEnd || appliesMigrations(steps[at]!.text));
    const before = checkJob.before.map((step, at) => (isRequired(at) ? { ...step, isRequired: true } : step));
    const name = checkLabel(last.directory, last.command);
    const source = `${last.file} ${name}`.slice(0, 1024);
    const command = redirect(last.command, '', job.services);
    context.notRun.remove(name);
    context.add({
      name,
      command,
      directory: last.directory,
      kind: 'build',
      source,
      optional: true,
      job: { ...checkJob, before },
    });
  }
}

/** The steps of the job before `until` that a check repeats. */
function preparation(job: Job, until: JobStep | undefined): JobStep[] {
  const earlier = until?.role === 'tests' ? job.steps.slice(0, job.steps.indexOf(until)) : job.steps;
  const isRepeated = ({ role, obstacle, command }: JobStep): boolean =>
    role === 'preparation' && obstacle === '' && command.length < COMMAND_MAX / 2;
  return job.isGranted ? [] : earlier.filter(isRepeated).slice(0, STEPS_MAX);
}

function toCheckJob(job: Job, step: JobStep, earlier: readonly JobStep[]): work.CheckJob {
  const services = job.services.map(({ service }) => service);
  const variables = redirectAll(step.env, job.services);
  // With a server of the user's, CI's other variables do not fit this machine.
  const kept = Object.entries(variables).filter(([name, value]) => !job.isGranted || value !== step.env[name]);
  const env = { ...clientVariables(services), ...Object.fromEntries(kept) };

  const before = earlier.map(({ command, directory, env: own }) => {
    const different = Object.entries(redirectAll(own, job.services)).filter(([name, value]) => env[name] !== value);
    return {
      command: redirect(command, '', job.services),
      directory,
      ...(different.length > 0 && { env: Object.fromEntries(different) }),
    };
  });
  return { services, env, before };
}

/** Whether the step runs what the check runs, apart from options for reporting. */
function runsCheck({ script, command, directory }: JobStep, check: work.CheckSpec): boolean {
  const essence = (line: string): string => programArgs(withoutLauncher(line)).join(' ').replaceAll(REPORTING, '');
  if (directory === check.directory && essence(command) === essence(check.command)) return true;
  if (script === undefined) return false;
  if (check.source === `${pathInDirectory(directory, 'package.json')} scripts.${script.name}`) return true;

  const { parts } = expandScript(script.name, script.pkg.scripts, directory);
  const runners = parts.filter((part) => classifyCommand(part.command, '') === 'tests');
  return (
    runners.length > 0 &&
    runners.every((part) => part.directory === check.directory && essence(part.command) === essence(check.command))
  );
}

function callsScript(command: string, check: work.CheckSpec): boolean {
  const name = / scripts\.(\S+)$/.exec(check.source)?.[1];
  return (
    withoutLauncher(command) === check.command ||
    (name !== undefined && /^(?:npm|pnpm|yarn|bun) (?:run )?(\S+)/.exec(command)?.[1] === name)
  );
}

function isScript({ source }: work.CheckSpec): boolean {
  return source.includes('package.json scripts.');
}

function isPreparation(command: string, isExplicit: boolean): boolean {
  return (
    classifyCommand(command, '') !== 'tests' && (appliesMigrations(command) || (!isExplicit && /seed|\bdb\b/i.test(command)))
  );
}

function redirectAll(env: Variables, services: readonly DeclaredService[]): Variables {
  return mapValues(env, (value, name) => redirect(value, name, services));
}

function mapValues(env: Variables, map: (value: string, name: string) => string): Variables {
  return Object.fromEntries(Object.entries(env).map(([name, value]) => [name, map(value, name)]));
}

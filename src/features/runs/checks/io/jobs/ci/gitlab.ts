/** Translates the jobs of GitLab CI that judge a merge request or a branch. */
import { posix } from 'node:path';
import type { work } from '../../../../contracts/index.ts';
import { splitChain } from '../../../../agents/io/split-words.ts';
import { table, type Table } from '../../../../workspace/io/environment/install/files.ts';
import type { Tree } from '../../detection/tree.ts';
import { declareService, withOwnPorts } from '../addresses.ts';
import { withoutActivation } from '../installs.ts';
import { GITLAB_FILE, type Pipeline, readPipeline } from './gitlab-config.ts';
import { startedJob } from './gitlab-rules.ts';
import { chooseRows, combinations } from './matrix.ts';
import {
  asList,
  asText,
  asTexts,
  DEPLOYS,
  isOtherSystem,
  isVariable,
  leftOutJob,
  MAY_FAIL,
  OTHER_SYSTEM,
  scriptStep,
  type TranslatedJob,
  type Variables,
  WORKSPACE,
} from './translation.ts';

/** A job with `parallel: N` runs once, with all of its work. */
const ONE_NODE = { CI_NODE_INDEX: '1', CI_NODE_TOTAL: '1' };
const DOCKER_IMAGE = /(?:^|\/)docker:|dind/;
const CHANGES_SHELL =
  /(?:^|[\s;&|])(?:(?:cd|pushd|popd|export|source|set|unset|eval|shopt|trap)\s|\w+\s*\(\))|^\s*(?:\.\s|\w+=(?:\S*|".*"|\$\(.*\))$)/m;
const ONLY_CHANGES_SHELL =
  /^(?:(?:export|source|\.|set|unset|eval|shopt)\s|\w+=)(?:[^\n;&|]|\$\(.*\))*$/;
const PLAIN_CD = /^cd +(["']?)(?<target>(?:\$\{?CI_PROJECT_DIR\}?|[\w@.])[\w@./-]*)\1$/;
const CONSTANT_ASSIGNMENT = /^(?:export )?\w+=[^$`]*$/;
const NOT_STARTED = 'does not start by itself for a merge request or a branch';

export async function gitlabJobs(tree: Tree): Promise<TranslatedJob[]> {
  if (!tree.treeFiles.includes(GITLAB_FILE)) return [];
  const pipeline = await readPipeline(tree);
  const jobs = pipeline.jobs.map(async ({ name, job, missing }) => {
    const started = startedJob(job, readVariables(pipeline.variables, job.variables));
    if (started === null) return [leftOutJob(name, GITLAB_FILE, NOT_STARTED)];
    const obstacle = findObstacle(started, missing);
    if (obstacle !== null) return [leftOutJob(name, GITLAB_FILE, obstacle)];

    const rows = asList(table(job.parallel).matrix ?? {}).flatMap((axes) =>
      combinations(table(axes)),
    );
    return chooseRows(
      rows.map((row) => ({ row, jobs: [translateRow(pipeline, name, started, row, missing)] })),
      tree,
    );
  });
  return [
    ...pipeline.unread.map(([name, reason]) => leftOutJob(name, GITLAB_FILE, reason)),
    ...(await Promise.all(jobs)).flat(),
  ];
}

function findObstacle(job: Table, missing: readonly string[]): string | null {
  if (job.environment !== undefined) return DEPLOYS;
  if (job.trigger !== undefined) return 'starts another pipeline';
  if (job.allow_failure === true) return MAY_FAIL;
  if (isOtherSystem(asTexts(job.tags).join(' '))) return OTHER_SYSTEM;
  if (asTexts(job.script).length > 0) return null;
  const [place = 'an included file'] = missing;
  return `its script is in ${place}, which is not in the repository`;
}

function translateRow(
  pipeline: Pipeline,
  name: string,
  job: Table,
  row: Table,
  missing: readonly string[],
): TranslatedJob {
  const globals = table(job.inherit).variables === false ? {} : pipeline.variables;
  const rowVariables = typeof job.parallel === 'number' ? ONE_NODE : row;
  const env = readVariables(globals, job.variables, rowVariables);

  // GitLab passes the job's variables to its services, and derives their host names from their
  // images.
  const services = asList(job.services).flatMap((entry) => {
    const service = table(entry);
    const image = readVariables(env, { image: service.name ?? entry }).image ?? '';
    if (DOCKER_IMAGE.test(image)) return [];

    const path = image.replace(/[:@][^/]*$/, '');
    const aliases = [
      ...(asText(service.alias)?.match(/[^\s,]+/g) ?? []),
      path.replaceAll('/', '-'),
      path.replaceAll('/', '__'),
    ];
    const variables = readVariables(env, service.variables);
    return declareService(aliases, image, variables, [], asTexts(service.command));
  });

  const steps = [
    ...missing.map((template) => ({
      run: '',
      name: template,
      skip: 'a template that is not in the repository',
    })),
    ...splitScript(asTexts([job.before_script, job.script])),
  ];
  const hasAfterScript = asTexts(job.after_script).length > 0;
  return {
    name,
    file: GITLAB_FILE,
    ...withOwnPorts(services, env, steps),
    omitted: hasAfterScript ? [{ name: 'after_script', reason: MAY_FAIL }] : [],
    inputs: artifactSources(pipeline, job),
  };
}

/**
 * GitLab runs all lines in one shell. Each becomes a step, which repeats the earlier lines that
 * only set something. From a line whose effect on the shell cannot be repeated, the rest is one
 * step.
 */
function splitScript(given: readonly string[]): work.JobStep[] {
  const lines = given.map((line) => withoutActivation(line).trim()).flatMap(splitMoves);
  const steps: work.JobStep[] = [];
  const settings: string[] = [];
  let directory = '';
  for (const [at, line] of lines.entries()) {
    const target = PLAIN_CD.exec(line)?.groups?.target;
    if (target !== undefined && settings.every((setting) => CONSTANT_ASSIGNMENT.test(setting))) {
      if (target.startsWith('$')) directory = target.replace(/^\$\{?\w+\}?/, '.');
      else directory = posix.join(directory, target);
    } else if (ONLY_CHANGES_SHELL.test(line) && CHANGES_SHELL.test(line)) {
      settings.push(line);
    } else if (line !== '') {
      const isLast = CHANGES_SHELL.test(line);
      const own = isLast ? lines.slice(at) : [line];
      const step = scriptStep({ run: [...settings, ...own].join('\n'), directory, shell: 'bash' });
      const name = own.join('; ').replaceAll(/\s+/g, ' ');
      steps.push(settings.length === 0 ? step : scriptStep({ ...step, name }));
      if (isLast) break;
    }
  }
  return steps;
}

/** Makes `cd web && npm ci` two lines. */
function splitMoves(line: string): string[] {
  return line.startsWith('cd ') ? (splitChain(line) ?? [line]) : [line];
}

/**
 * Merges the scopes. A variable may refer to any other, and one that is not defined is a secret,
 * and unset.
 */
function readVariables(...scopes: readonly unknown[]): Variables {
  const given = new Map(scopes.flatMap((scope) => Object.entries(table(scope))));
  const values = new Map([['CI_PROJECT_DIR', WORKSPACE]]);
  const valueOf = (name: string): string => {
    const known = values.get(name);
    if (known !== undefined) return known;

    values.set(name, ''); // for a variable that refers to itself
    const { value = given.get(name), expand } = table(given.get(name));
    const text = asText(value) ?? '';
    const expanded = text.replaceAll(
      /\$\$|\$\{(\w+)\}|\$(\w+)/g,
      (_, braced?: string, bare?: string) => {
        const variable = braced ?? bare;
        return variable === undefined ? '$' : valueOf(variable);
      },
    );
    const candidate = expand === false ? text : expanded;
    const result = isVariable(name, candidate) ? candidate : '';
    values.set(name, result);
    return result;
  };

  const variables = [...given.keys()].map((name) => [name, valueOf(name)] as const);
  return Object.fromEntries(variables.filter(([, value]) => value !== ''));
}

/** The jobs whose artifacts this one gets: those that it names, or else those of earlier stages. */
function artifactSources({ jobs, stages }: Pipeline, job: Table): string[] {
  const stageOf = ({ stage }: Table): number => stages.indexOf(asText(stage) ?? 'test');
  const named = job.dependencies ?? job.needs;
  const needs = asList(named)
    .filter((need) => table(need).artifacts !== false)
    .flatMap((need) => asTexts(table(need).job ?? need));

  return jobs
    .filter((other) => {
      if (table(other.job.artifacts).paths === undefined) return false;
      if (named === undefined) return stageOf(other.job) < stageOf(job);
      return needs.includes(other.name);
    })
    .map(({ name }) => name);
}

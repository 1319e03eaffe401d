/**
 * Finds the mistakes under `jobs:` that the schema would accept, or would report without saying
 * what to write.
 */
import { type Document, isAlias, isMap, isScalar, visit } from 'yaml';
import { isRecord } from '../../../core/kernel/copy.ts';
import { hint } from '../../../core/kernel/edit-distance.ts';
import { KNOWN_SERVICES } from './known-services.ts';

type Add = (path: string[], message: string) => void;

const SERVERS = Object.keys(KNOWN_SERVICES);
const list = (value: unknown): unknown[] => (Array.isArray(value) ? value : []);
const entries = (value: unknown): [string, unknown][] =>
  isRecord(value) ? Object.entries(value) : [];

/**
 * Makes the names of jobs and the values of variables text as it was typed, so that `3.10` does not
 * become `3.1`. Returns the offsets of values such as `! grep x`, from which YAML drops the first
 * word as a tag.
 */
export function keepJobTexts(document: Document): number[] {
  const jobs = document.get('jobs');
  const asTyped = (node: unknown): void => {
    if (isScalar(node) && ['number', 'boolean'].includes(typeof node.value)) {
      node.value = node.source;
    }
  };
  if (!isMap(jobs)) return [];
  for (const { key } of jobs.items) asTyped(key);

  const tagged: number[] = [];
  visit(jobs, {
    Pair(_, { key, value }) {
      const variables = isAlias(value) ? value.resolve(document) : value;
      const isEnv = String(key) === 'env' && !jobs.items.some((job) => job.key === key);
      if (isEnv && isMap(variables)) {
        for (const pair of variables.items) asTyped(pair.value);
      }
    },
    Scalar(_, node) {
      if (node.tag?.startsWith('!') === true) tagged.push(node.range![0]);
    },
  });
  return tagged;
}

export function findJobProblems(
  { jobs, services }: Readonly<Record<string, unknown>>,
  add: Add,
): void {
  if (jobs !== undefined && !isRecord(jobs)) {
    add(['jobs'], 'jobs must be a mapping from names to jobs; remove it if there is none');
  }
  const defined = list(services).filter(isRecord);
  const names = [...SERVERS, ...defined.map(({ name }) => String(name))];

  for (const [name, job] of entries(jobs)) {
    const path = ['jobs', name];
    if (name === '') add(path, 'a job needs a name');
    if (!isRecord(job)) {
      if (job !== false) add(path, `job ${name} must be false, or a mapping with steps`);
      continue;
    }

    if (list(job.steps).length === 0) {
      add(
        [...path, 'steps'],
        `job ${name} needs a list of steps, such as steps: [npm test]; false leaves the job out`,
      );
    }
    findVariableProblems(job.env, [...path, 'env'], add);
    for (const [at, step] of list(job.steps).entries()) {
      findStepProblems(step, [...path, 'steps', String(at)], add);
    }
    findServiceProblems(job.services, names, [...path, 'services'], add);
  }
}

function findStepProblems(step: unknown, path: string[], add: Add): void {
  const subject = `a step of job ${path[1]}`;
  const fields: Readonly<Record<string, unknown>> = isRecord(step) ? step : { run: step };
  const { run, skip, directory, env, uses } = fields;

  const isScript = typeof run === 'string' && run.trim() !== '' && !run.includes('\0');
  if (uses !== undefined) {
    add([...path, 'uses'], `${subject} cannot use an action: write its command after run:`);
  } else if (run === undefined && skip === undefined) {
    add(path, `${subject} needs run: (put a script that contains ": " in quotes)`);
  } else if (run !== undefined && !isScript) {
    add(
      isRecord(step) ? [...path, 'run'] : path,
      `${subject} must be a script; put one such as "true" or "[ -f x ]" in quotes`,
    );
  }

  if (skip !== undefined && (typeof skip !== 'string' || skip.trim() === '')) {
    add(
      [...path, 'skip'],
      'skip must be the reason why the step does not run, such as skip: needs the network',
    );
  }
  if (typeof directory === 'string' && directory.split('/').includes('..')) {
    add(
      [...path, 'directory'],
      `the directory ${directory} must be inside the repository, and written without ..`,
    );
  }
  findVariableProblems(env, [...path, 'env'], add);
}

function findVariableProblems(env: unknown, path: string[], add: Add): void {
  if (env !== undefined && !isRecord(env)) {
    add(path, 'env must be a mapping, such as env: { TZ: UTC }');
  }
  for (const [name, value] of entries(env)) {
    if (!/^[A-Z_]\w*$/i.test(name)) {
      add(
        [...path, name],
        `"${name}" is not the name of a variable: use letters, digits and _, and write NAME: value`,
      );
    } else if (typeof value === 'object' || (typeof value === 'string' && value.includes('\0'))) {
      add(
        [...path, name],
        `the variable ${name} needs text: write "" for none, and quotes around a value such as "{port:redis}"`,
      );
    }
  }
}

/** `known` has the servers that Skein knows, and those under the file's `services`. */
function findServiceProblems(
  services: unknown,
  known: readonly string[],
  path: string[],
  add: Add,
): void {
  if (services !== undefined && !Array.isArray(services)) {
    add(path, 'services must be a list, such as services: [postgres]');
  }
  const names = list(services).map((entry) => (isRecord(entry) ? entry.name : entry));

  for (const [at, entry] of list(services).entries()) {
    const place = [...path, String(at)];
    const name = names[at];
    if (typeof name !== 'string') continue;
    if (names.indexOf(name) < at) add(place, `the job already has a service named ${name}`);
    if (known.includes(name)) continue;

    if (isRecord(entry)) {
      if (entry.server !== undefined) continue;
      const server = serverOfImage(String(entry.image));
      if (server !== undefined) add(place, `the service ${name} needs server: ${server}`);
      continue;
    }

    const server = serverOfImage(name);
    if (server !== undefined) {
      add(place, `write { name: ${server}, image: '${name}' }`);
    } else {
      add(
        place,
        `unknown service "${name}"${hint(name, known)} (known: ${known.join(', ')}); define others under services:`,
      );
    }
  }
}

function serverOfImage(image: string): string | undefined {
  return SERVERS.find((server) => `${image}:`.startsWith(`${server}:`));
}

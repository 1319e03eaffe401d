/**
 * Turns the servers of Compose files into private services: those that a job starts, and those that
 * a developer does.
 */
import { posix } from 'node:path';
import { parseArgs } from 'node:util';
import type { work } from '../../../contracts/index.ts';
import { splitWords } from '../../../agents/io/split-words.ts';
import type { Tree } from '../detection/tree.ts';
import { type DeclaredService, withOwnPorts } from './addresses.ts';
import {
  expandVariables,
  leftOutJob,
  stepName,
  type TranslatedJob,
  type Variables,
} from './ci/translation.ts';
import { type ComposeService, defaultComposeFiles, readComposeServices } from './compose-files.ts';
import { provideServices, type ServiceSite } from './job-services.ts';

/** A line that has only this command. */
const COMPOSE_LINE = /^[ \t]*docker[ -]compose ([^\n;&|`<>\\]+)$/gm;
/** Once Skein provides the services, these commands have nothing to do. */
const HOUSEKEEPING = /^(?:down|stop|kill|rm|pull|ps|logs|config|version)$/;
const OPTIONS = {
  file: { type: 'string', short: 'f', multiple: true },
  profile: { type: 'string', multiple: true },
  'project-name': { type: 'string', short: 'p' },
  'env-file': { type: 'string' },
  'wait-timeout': { type: 'string' },
  pull: { type: 'string' },
  timeout: { type: 'string', short: 't' },
} as const;
const FOR_DEVELOPMENT = /[./-](?:dev|development|devcontainer|local)[./-]/;

/**
 * Replaces `docker compose up` by the services that it starts, if those include a known server and
 * none is built.
 */
export async function withComposeServices(job: TranslatedJob, tree: Tree): Promise<TranslatedJob> {
  const started = new Map<string, ComposeService>();
  const replaced = new Set<string>();
  for (const { run, directory = '', env, skip } of job.steps) {
    for (const [line, rest] of run.matchAll(COMPOSE_LINE)) {
      const services = await servicesStartedBy(rest!, directory, { ...job.env, ...env }, tree);
      if (typeof services === 'string') {
        if (skip === undefined) return leftOutJob(job.name, job.file, job.skip ?? services);
        continue;
      }
      if (services !== null) replaced.add(line);
      for (const service of skip === undefined ? (services ?? []) : []) {
        started.set(service.name, service);
      }
    }
  }
  if (![...started.values()].some(isServer)) return job;

  const omitted = [...job.omitted];
  const steps = job.steps.flatMap((step) => {
    const run = step.run.replaceAll(COMPOSE_LINE, (line) => (replaced.has(line) ? ':' : line));
    if (run === step.run || !/^(?:\s|:|sleep \d+)*$/.test(run)) return { ...step, run };
    omitted.push({ name: stepName(step), reason: null });
    return [];
  });
  const declared = job.services.map((service): DeclaredService => ({
    service,
    aliases: [service.name],
    ciPort: service.port,
  }));
  const added = [...started.values()].filter(
    ({ service }) => !job.services.some(({ name }) => name === service.name),
  );
  return { ...job, ...withOwnPorts([...declared, ...added], job.env, steps), omitted };
}

/**
 * Returns the servers that a developer reaches on the ports that Compose publishes, if this machine
 * has their programs.
 */
export async function developmentServices(
  files: readonly string[],
  tree: Tree,
  site: ServiceSite,
): Promise<work.PrivateService[]> {
  const depth = (path: string): number => path.split('/').length;
  const rank = (path: string): number => depth(path) - (FOR_DEVELOPMENT.test(`/${path}`) ? 1.5 : 0);
  for (const file of files.toSorted((a, b) => rank(a) - rank(b))) {
    const defaults = defaultComposeFiles(tree, posix.dirname(file));
    const all = await readComposeServices(tree, defaults.includes(file) ? defaults : [file], {});
    if (typeof all === 'string') {
      site.notes.push(`agents and checks work without the services of ${file}: ${all}`);
      continue;
    }
    const servers = all.filter(
      (each) => isServer(each) && each.isPublished && each.profiles.length === 0,
    );
    if (servers.length === 0) continue;

    const { started, missing } = await provideServices(withOwnPorts(servers, {}, []), site);
    site.notes.push(
      ...missing.map((server) => `agents and checks work without ${file}'s ${server}`),
    );
    return started.map(({ service }) => service);
  }
  return [];
}

function isServer({ service, isBuilt }: ComposeService): boolean {
  return service.kind !== 'command' && !isBuilt;
}

/**
 * `line` follows `docker compose`. Returns null if the command needs Docker, and a sentence if a
 * file cannot be read.
 */
async function servicesStartedBy(
  line: string,
  directory: string,
  env: Variables,
  tree: Tree,
): Promise<ComposeService[] | string | null> {
  const expanded = expandVariables(line, env);
  if (expanded.includes('$')) return null;
  const { values, positionals } = parseArgs({
    args: splitWords(expanded) ?? [],
    options: OPTIONS,
    strict: false,
  });
  const [verb = '', ...named] = positionals;
  if (verb !== 'up') return HOUSEKEEPING.test(verb) ? [] : null;
  if (!(values.d ?? values.detach ?? values.wait)) return null;

  const given = values.file?.map(String) ?? env.COMPOSE_FILE?.split(':');
  const files =
    given?.map((file) => posix.join(directory, file)) ?? defaultComposeFiles(tree, directory);
  if (!files.every((file) => tree.treeFiles.includes(file))) return null;
  const all = await readComposeServices(tree, files, env);
  if (typeof all === 'string') return all;
  const isEnabled = ({ profiles }: ComposeService): boolean =>
    profiles.length === 0 || profiles.some((profile) => values.profile?.includes(profile) === true);

  const wanted = new Set(named.length > 0 ? named : all.filter(isEnabled).map(({ name }) => name));
  const services: ComposeService[] = [];
  for (const name of wanted) {
    const service = all.find((each) => each.name === name);
    if (service === undefined || service.isBuilt) return null;
    services.push(service);
    if (values['no-deps'] !== true) for (const other of service.dependsOn) wanted.add(other);
  }
  return services.length === 0 ? null : services;
}

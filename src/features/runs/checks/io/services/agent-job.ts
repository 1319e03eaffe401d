/**
 * The services of an agent. They have their usual ports on its own loopback, and free ones where it
 * shares the machine's.
 */
import { join } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import { cacheHome } from '../../../../../runtime/embedded/places.ts';
import { redirect } from '../jobs/addresses.ts';
import { tryLockService } from '../service-locks.ts';
import {
  appliesMigrations,
  defaultVariables,
  isListening,
  isRedirected,
  projectJob,
} from './jobs.ts';
import { portOf, serviceTitle } from './service-table.ts';

type Project = Pick<work.RunSpec, 'checks' | 'access'>;

/** CI's dummy values for these would replace the agent's own login, endpoint or runtime. */
const STEERS_AGENT =
  /^(?:ANTHROPIC|CLAUDE|OPENAI|CODEX|GEMINI|GOOGLE|AWS|AZURE|GH|GITHUB|COPILOT|OPENROUTER|OPENCODE|AIDER|QWEN|CURSOR|SKEIN|GIT|LD|DYLD)_|_PROXY$|_API_KEY$|^NODE_OPTIONS$/i;

/**
 * An agent's job has only the steps that migrate. Others may write files, which would become part
 * of its change. `dotenv` has the variables of its checkout's `.env`. One of those that already
 * leads to a service is better than Skein's default for it.
 */
export function agentJob(
  { checks, access }: Project,
  dotenv: NodeJS.Dict<string> = {},
): work.CheckJob | undefined {
  const job = projectJob(checks, access);
  if (job === undefined) return undefined;
  const env = Object.fromEntries(
    Object.entries(job.env).filter(([name]) => !STEERS_AGENT.test(name)),
  );
  const declared = job.services.map((service) => ({
    service,
    aliases: [service.name],
    ciPort: service.port,
  }));
  const defaults = Object.entries(defaultVariables(fixedServices(job))).map(([name, value]) => {
    const own = redirect(dotenv[name] ?? '', name, declared);
    return [name, own.includes('{port:') && !own.includes('$') ? own : value] as const;
  });
  return {
    services: job.services,
    env: { ...Object.fromEntries(defaults), ...env },
    before: job.before.filter(({ command }) => appliesMigrations(command)),
  };
}

/** The paragraph of the prompt. */
export function agentServicesText(
  { services, env, before }: work.CheckJob,
  hasOwnLoopback: boolean,
): string {
  const variables = (service: work.PrivateService): string[] =>
    Object.keys(env).filter((name) => env[name]!.includes(portOf(service)));
  const steps = before.map(({ command, directory }) =>
    directory === '' ? command : `cd ${directory} && ${command}`,
  );
  const ports = services.flatMap(({ port }) => (port === 0 ? [] : port));
  const addresses = hasOwnLoopback
    ? `They listen on localhost, port ${ports.join(' and ')}, without Docker.`
    : `Use those variables. A server on port ${ports.join(' or ')} is the user's: never connect to it.`;
  return [
    `You have your own empty services, which end with you: ${services.map((service) => `${serviceTitle(service)} (${variables(service).join(', ')})`).join('; ')}.`,
    ...(ports.length === 0 ? [] : [addresses]),
    ...(steps.length === 0 ? [] : [`To apply the migrations, run: ${steps.join('; ')}`]),
  ].join(' ');
}

/**
 * Says what the plan's services are, and which of them an agent cannot reach through the
 * application.
 */
export function serviceNotes({
  checks,
  access,
  sandbox,
}: Project & Pick<work.RunSpec, 'sandbox'>): string[] {
  const job = projectJob(checks, access);
  if (job === undefined) return [];
  return [
    `every check and agent gets its own empty ${job.services.map(serviceTitle).join(' and ')}`,
    ...(sandbox !== 'none' && process.platform === 'linux' ? [] : fixedServices(job)).map(
      (service) =>
        `${noVariable(service)}, so an agent reaches its own only through ${Object.keys(defaultVariables([service]))[0]}`,
    ),
  ];
}

/**
 * Returns why no agent may start without a sandbox: the application would lead it to a server of
 * the user's.
 */
export async function findExposedServer({
  checks,
  access,
}: Project): Promise<{ what: string; next: string } | undefined> {
  const job = projectJob(checks, access);
  for (const service of job === undefined ? [] : fixedServices(job)) {
    if (!(await isUsersServer(service.port))) continue;
    return {
      what: `${noVariable(service)}, so an agent that runs it could write to your own server on port ${service.port}`,
      next: "stop that server during the run, use the sandbox, or give the application its port in a variable of CI's job; `services: []` in skein.yaml runs without private services, and without this protection",
    };
  }
  return undefined;
}

/**
 * A check without a network of its own starts its server on CI's port too, and holds that port's
 * lock meanwhile.
 */
async function isUsersServer(port: number): Promise<boolean> {
  if (!(await isListening(port))) return false;
  const lock = tryLockService(join(cacheHome(), 'service-locks'), String(port));
  try {
    return lock !== null && (await isListening(port));
  } finally {
    lock?.close();
  }
}

function fixedServices(job: work.CheckJob): work.PrivateService[] {
  return job.services.filter((service) => !isRedirected(service, job));
}

function noVariable(service: work.PrivateService): string {
  return `no variable tells the application the port of ${serviceTitle(service)}`;
}

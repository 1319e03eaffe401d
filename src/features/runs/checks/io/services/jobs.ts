/**
 * Answers what a project's services are, and whether a program can be pointed at them on another
 * port.
 */
import { connect } from 'node:net';
import type { work } from '../../../contracts/index.ts';
import { portOf, SERVICE_TYPES } from './service-table.ts';

const CONNECT_MS_MAX = 1000;
/**
 * Tells a step that applies migrations. This only chooses names and words: every step runs,
 * whatever it is.
 */
const MIGRATES =
  /migrat|alembic|prestart|flyway|liquibase|goose|dbmate|sqitch|drizzle-kit|\bdb[: _-](?:push|setup|reset|prepare|schema|upgrade)|\.sql\b/i;

export function appliesMigrations(command: string): boolean {
  return MIGRATES.test(command) && !/\bmakemigrations\b|\bgenerate\b/.test(command);
}

/** The job of a program that is not one of the run's checks, such as an agent or a task's check. */
export function projectJob(
  checks: readonly work.CheckSpec[],
  access?: work.Access,
): work.CheckJob | undefined {
  const withServices = checks.filter(({ job }) => (job?.services.length ?? 0) > 0);
  const tests = withServices.find(({ kind }) => kind === 'tests');
  if (withServices.length === 0) {
    return withConfigured(composeJob(access?.composeServices ?? []), access);
  }
  if (tests !== undefined) {
    return { services: tests.job!.services, env: tests.job!.env, before: tests.job!.before };
  }

  // The check is itself the last step.
  const { job, command, directory } = withServices.at(-1)!;
  const before = [...job!.before, { command, directory }].map((step) => ({
    ...step,
    isRequired: false,
  }));
  return { services: job!.services, env: job!.env, before };
}

/**
 * The application's own settings lead to these servers, which have the ports that Compose
 * publishes.
 */
export function composeJob(services: readonly work.PrivateService[]): work.CheckJob | undefined {
  return services.length === 0
    ? undefined
    : { services: [...services], env: clientVariables(services), before: [] };
}

/** Adds the services of `skein.yaml` that the job lacks, with their variables. */
export function withConfigured(
  job: work.CheckJob | undefined,
  access: work.Access | undefined,
): work.CheckJob | undefined {
  const { services = [], env = {}, before = [] } = job ?? {};
  const isPresent = ({ name, kind }: work.PrivateService): boolean =>
    services.some((other) => other.name === name || (kind !== 'command' && other.kind === kind));
  const configured = (access?.privateServices ?? []).filter(
    (service) => !isGranted(service.port, access),
  );
  const added = configured.filter((service) => !isPresent(service));
  const all = [...services, ...added];

  // The user's variables for a known server also apply where CI's job has that server, under
  // whichever name.
  const own = configured.flatMap(({ kind, env: variables }) => {
    const server = kind === 'command' ? undefined : all.find((service) => service.kind === kind);
    return server === undefined ? [] : Object.entries(withPort(variables, server));
  });
  if (added.length === 0 && own.length === 0) return job;
  return {
    ...job,
    services: all,
    env: {
      ...defaultVariables(added),
      ...clientVariables(added),
      ...env,
      ...Object.fromEntries(own),
    },
    before,
  };
}

function withPort(
  env: work.PrivateService['env'],
  service: work.PrivateService,
): Record<string, string> {
  return Object.fromEntries(
    Object.entries(env ?? {}).map(([name, value]) => [
      name,
      value.replaceAll('{port}', portOf(service)),
    ]),
  );
}

/** Whether the user lets agents and checks reach their own server on this port. */
export function isGranted(port: number, access: work.Access | undefined): boolean {
  return access?.services.some((service) => service.replace(/^.*:/, '') === String(port)) === true;
}

export function clientVariables(services: readonly work.PrivateService[]): Record<string, string> {
  const variables = (service: work.PrivateService): Record<string, string> =>
    service.kind === 'command'
      ? withPort(service.env, service)
      : SERVICE_TYPES[service.kind].clientVariables(portOf(service));
  return Object.fromEntries(
    services.toReversed().flatMap((service) => Object.entries(variables(service))),
  );
}

/** If two services would set one variable, the first does. */
export function defaultVariables(services: readonly work.PrivateService[]): Record<string, string> {
  const variables = (service: work.PrivateService): Record<string, string> =>
    service.kind === 'command'
      ? { [`${service.name.toUpperCase().replaceAll(/\W|^(?=\d)/g, '_')}_PORT`]: portOf(service) }
      : SERVICE_TYPES[service.kind].defaultVariables(service, portOf(service));
  return Object.fromEntries(
    services.toReversed().flatMap((service) => Object.entries(variables(service))),
  );
}

/**
 * Whether the application learns the service's port from a variable. The defaults of a client
 * library do not count, because the application may state the port itself, and neither may the
 * `command` state it.
 */
export function isRedirected(
  service: work.PrivateService,
  { env, before }: work.CheckJob,
  command = '',
): boolean {
  if (service.kind === 'command' && !/\{port\}|\$\{?PORT\b/.test(service.command!)) return false;
  const statesPort = new RegExp(String.raw`(?:localhost|127\.0\.0\.1):${service.port}\b`);
  if ([command, ...before.map((step) => step.command)].some((text) => statesPort.test(text))) {
    return false;
  }
  const ofClients = service.kind === 'command' ? {} : clientVariables([service]);
  return Object.entries(env).some(
    ([name, value]) => value.includes(portOf(service)) && !(name in ofClients),
  );
}

/** Whether a server of this machine listens on the port. Nothing is sent to it. */
export async function isListening(port: number): Promise<boolean> {
  const accepts = (host: string): Promise<boolean> =>
    new Promise((resolve) => {
      const socket = connect({ host, port, timeout: CONNECT_MS_MAX });
      const end = (answer: boolean) => (): void => {
        socket.destroy();
        resolve(answer);
      };
      socket.on('connect', end(true)).on('timeout', end(true)).on('error', end(false));
    });
  return port > 0 && (await Promise.all(['127.0.0.1', '::1'].map(accepts))).includes(true);
}

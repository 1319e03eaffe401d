/** Turns the entries under `services:` and `jobs:` in skein.yaml into what a run stores. */
import type { work } from '../contracts/index.ts';
import type { JobEntry, Jobs } from './jobs.ts';
import { KNOWN_SERVICES, type ServiceName } from './known-services.ts';

type OwnService = Pick<work.PrivateService, 'name' | 'env'> & {
  readonly command?: string;
  readonly port?: number;
};

export function configuredService(entry: ServiceName | OwnService): work.PrivateService {
  const own: OwnService = typeof entry === 'string' ? { name: entry } : entry;
  return {
    ...(own.command === undefined
      ? KNOWN_SERVICES[own.name as ServiceName]
      : { kind: 'command', port: 0 }),
    ...own,
  };
}

export function jobService(entry: NonNullable<JobEntry['services']>[number]): work.PrivateService {
  const {
    server,
    'root-password': rootPassword,
    ...own
  } = typeof entry === 'string' ? { name: entry } : entry;
  const known = Object.entries(KNOWN_SERVICES).find(([key]) => key === (server ?? own.name))?.[1];
  const defaults =
    known === undefined ? ({ kind: 'command', port: 0 } as const) : { image: known.kind, ...known };
  const service: work.PrivateService = {
    ...defaults,
    ...own,
    ...(rootPassword === undefined ? {} : { rootPassword }),
  };
  // MySQL gets the database `app` in any case, and CI's translation does not name it either.
  if (service.kind === 'mysql' && own.database === undefined) delete service.database;
  return service;
}

export function configuredJobs(jobs: Jobs): work.Job[] {
  const texts = (
    env: Readonly<Record<string, string | number | boolean>>,
  ): Record<string, string> =>
    Object.fromEntries(Object.entries(env).map(([name, value]) => [name, String(value)]));
  return Object.entries(jobs).map(([name, job]): work.Job => {
    if (job === false) {
      return { name, services: [], env: {}, steps: [], skip: 'left out in skein.yaml' };
    }

    const services = (job.services ?? []).map(jobService);
    const steps = job.steps.map((entry): work.JobStep => {
      if (typeof entry === 'string') return { run: entry.trim() };
      const { run = '', env, directory, ...rest } = entry;
      const step: work.JobStep = { run: run.trim(), ...rest };
      if (env !== undefined) step.env = texts(env);
      if (directory !== undefined) {
        step.directory = directory.replaceAll(/^\.?\/+|\/+$/g, '').replace(/^\.$/, '');
      }
      return step;
    });
    return {
      name,
      ...(job.from === undefined ? {} : { from: job.from }),
      services,
      env: texts(job.env ?? {}),
      steps,
    };
  });
}

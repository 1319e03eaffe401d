/** Turns the entries under `services:` and `jobs:` in skein.yaml into what a run stores. */
import type { work } from '../../../core/contracts/index.ts';
import type { Jobs } from './jobs.ts';

const postgres = { kind: 'postgres', port: 5432, user: 'postgres', database: 'app' } as const;
const redis = { kind: 'redis', port: 6379 } as const;
const mysql = { kind: 'mysql', port: 3306, database: 'app' } as const;

export type ServiceName = 'postgres' | 'postgresql' | 'redis' | 'valkey' | 'mysql' | 'mariadb';
type OwnService = Pick<work.PrivateService, 'name' | 'env'> & { readonly command?: string; readonly port?: number };

export const KNOWN_SERVICES: Readonly<Record<ServiceName, Omit<work.PrivateService, 'name'>>> = {
  postgres,
  postgresql: postgres,
  redis,
  valkey: { ...redis, image: 'valkey' },
  mysql,
  mariadb: { ...mysql, image: 'mariadb' },
};

export function configuredService(entry: ServiceName | OwnService): work.PrivateService {
  const own: OwnService = typeof entry === 'string' ? { name: entry } : entry;
  return { ...(own.command === undefined ? KNOWN_SERVICES[own.name as ServiceName] : { kind: 'command', port: 0 }), ...own };
}

export function configuredJobs(jobs: Jobs): work.Job[] {
  const texts = (env: Readonly<Record<string, string | number | boolean>>): Record<string, string> =>
    Object.fromEntries(Object.entries(env).map(([name, value]) => [name, String(value)]));
  return Object.entries(jobs).map(([name, job]): work.Job => {
    if (job === false) return { name, services: [], env: {}, steps: [], skip: 'left out in skein.yaml' };

    const services = (job.services ?? []).map((entry): work.PrivateService => {
      const { server, 'root-password': rootPassword, ...own } = typeof entry === 'string' ? { name: entry } : entry;
      const known = Object.entries(KNOWN_SERVICES).find(([key]) => key === (server ?? own.name))?.[1];
      return { ...(known ?? { kind: 'command', port: 0 }), ...own, ...(rootPassword === undefined ? {} : { rootPassword }) };
    });
    const steps = job.steps.map((entry): work.JobStep => {
      if (typeof entry === 'string') return { run: entry.trim() };
      const { run = '', env, directory, ...rest } = entry;
      const step: work.JobStep = { run: run.trim(), ...rest };
      if (env !== undefined) step.env = texts(env);
      if (directory !== undefined) step.directory = directory.replaceAll(/^\.?\/+|\/+$/g, '').replace(/^\.$/, '');
      return step;
    });
    return { name, ...(job.from === undefined ? {} : { from: job.from }), services, env: texts(job.env ?? {}), steps };
  });
}

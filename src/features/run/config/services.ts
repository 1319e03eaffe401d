/** Turns the entries under `services:` in skein.yaml into the services that a run stores. */
import type { work } from '../../../core/contracts/index.ts';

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

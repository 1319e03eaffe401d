/** The servers that `skein.yaml` can name without a command, with their defaults. */
import type { work } from '../contracts/index.ts';

const postgres = { kind: 'postgres', port: 5432, user: 'postgres', database: 'app' } as const;
const redis = { kind: 'redis', port: 6379 } as const;
const mysql = { kind: 'mysql', port: 3306, database: 'app' } as const;

export type ServiceName = 'postgres' | 'postgresql' | 'redis' | 'valkey' | 'mysql' | 'mariadb';

export const KNOWN_SERVICES: Readonly<Record<ServiceName, Omit<work.PrivateService, 'name'>>> = {
  postgres,
  postgresql: postgres,
  redis,
  valkey: { ...redis, image: 'valkey' },
  mysql,
  mariadb: { ...mysql, image: 'mariadb' },
};

/** The ports on PostgreSQL. The optional package `pg` is loaded by `Database.open`. */
export { Database, type DatabaseOptions, type Queryable } from './database.ts';
export { migrate } from './migrate.ts';
export { type PostgresBackend, postgresBackend } from './backend.ts';
export { despiteOutage } from './outage.ts';
export { readActiveRecords, readLedger, readRecords } from './records.ts';
export { PostgresStore } from './store.ts';
export { migrateStore } from './store-tables.ts';

/** The ports on PostgreSQL. The optional package `pg` is loaded by `Database.open`. */
export { Database, type DatabaseOptions, type Queryable } from './database.ts';
export { migrate } from './migrate.ts';

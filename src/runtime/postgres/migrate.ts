/**
 * Creates and upgrades the tables in Skein's schema. Each component has its own version, which is
 * the number of steps applied. A program refuses a component with more steps than it knows. So a
 * change that must allow a rolling upgrade is a new component.
 */
import { NewerStoreError } from '../../core/ports/index.ts';
import type { Database, Queryable } from './database.ts';

// "skein" in ASCII; this advisory lock serializes nodes that start together.
const LOCK = 0x736b65696e;

/**
 * Applies the `steps` that the database lacks, in the transaction `within` or else in a new one.
 * Never change a released step. Versions up to `versionMax` are accepted.
 */
export async function migrate(
  database: Database,
  component: string,
  steps: readonly string[],
  within?: Queryable,
  versionMax: number = steps.length,
): Promise<void> {
  const versionIn = async (where: Queryable): Promise<number> => {
    const exists = await where.query(
      "SELECT 1 FROM pg_tables WHERE schemaname = 'skein' AND tablename = 'schema_version'",
    );
    const query = 'SELECT version FROM skein.schema_version WHERE component = $1';
    const [{ version } = { version: 0 }] =
      exists.length === 0 ? [] : await where.query<{ version: number }>(query, [component]);
    if (version <= versionMax) return version;
    throw new NewerStoreError(
      `the ${component} tables in PostgreSQL at ${database.name} have version ${version}, but this program reads up to version ${versionMax}: use a newer Skein`,
    );
  };
  const apply = async (transaction: Queryable): Promise<void> => {
    await transaction.query('SELECT pg_advisory_xact_lock($1)', [LOCK]);
    // `IF NOT EXISTS` would require the privilege to create a schema even if it already exists.
    const schemas = await transaction.query("SELECT 1 FROM pg_namespace WHERE nspname = 'skein'");
    if (schemas.length === 0) await transaction.query('CREATE SCHEMA skein');
    await transaction.query(
      'CREATE TABLE IF NOT EXISTS skein.schema_version (component text PRIMARY KEY, version integer NOT NULL)',
    );
    for (const step of steps.slice(await versionIn(transaction))) await transaction.query(step);
    await transaction.query(
      `INSERT INTO skein.schema_version AS old VALUES ($1, $2)
       ON CONFLICT (component) DO UPDATE SET version = greatest(old.version, excluded.version)`,
      [component, steps.length],
    );
  };
  // Check first, so that a user without the privilege to create tables can use the existing ones.
  if ((await versionIn(within ?? database)) >= steps.length) return;
  await (within === undefined ? database.transaction(apply) : apply(within));
}

/**
 * Loaded into a node with `--import`: it keeps partitions whose lease it has lost, and takes a
 * fenced commit for a successful one. Its halt lease never ends either. That would stop the
 * handler, at times before it has seen the second result of its step.
 */
import { Tenancy } from '../../../src/features/fleet/cluster/tenancy.ts';
import { HaltRegister } from '../../../src/runtime/embedded/halt/register.ts';
import { COMMIT_GROUP } from '../../../src/runtime/postgres/commit-statement.ts';
import { Database } from '../../../src/runtime/postgres/database.ts';

const query = Object.getOwnPropertyDescriptor(Database.prototype, 'query').value;

Tenancy.prototype.lose = () => {};
Object.defineProperty(HaltRegister.prototype, 'heardAgo', { get: () => 0 });
Database.prototype.query = async function (text, ...rest) {
  const rows = await query.call(this, text, ...rest);
  return text === COMMIT_GROUP && rows.length === 0 ? [{}] : rows;
};

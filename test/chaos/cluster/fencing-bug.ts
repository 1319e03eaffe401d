/** Loaded into a node with `--import`: it keeps partitions whose lease it has lost, and takes a fenced commit for a successful one. */
import { Tenancy } from '../../../src/features/fleet/cluster/tenancy.ts';
import { COMMIT_GROUP } from '../../../src/runtime/postgres/commit-group.ts';
import { Database } from '../../../src/runtime/postgres/database.ts';

const query = Object.getOwnPropertyDescriptor(Database.prototype, 'query').value;

Tenancy.prototype.lose = () => {};
Database.prototype.query = async function (text, ...rest) {
  const rows = await query.call(this, text, ...rest);
  return text === COMMIT_GROUP && rows.length === 0 ? [{}] : rows;
};

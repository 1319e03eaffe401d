/**
 * Copies an embedded fleet's policy and halts into a cluster's database, so that they apply no
 * matter which node starts first.
 */
import { PolicyFiles } from '../../../../platform/policy/state.ts';
import type { Database } from '../../../../runtime/postgres/index.ts';
import { ClusterHaltLog } from './halt-log.ts';
import { HaltMirror } from './halt-mirror.ts';
import { mirrorPolicy } from './policy-mirror.ts';
import { migrateControl } from './tables.ts';

/**
 * Copies the policy, the named operators and the active halts of a state directory, which follows
 * the cluster's halts from then on. Idempotent. Throws `SkeinError` if the directory and the
 * cluster have activated different policies.
 */
export async function importControl(database: Database, home: string): Promise<void> {
  await migrateControl(database);
  await mirrorPolicy(database, new PolicyFiles(home));
  const mirror = new HaltMirror(home, await ClusterHaltLog.open(database));
  try {
    await mirror.pull();
    await mirror.publish();
  } finally {
    mirror.close();
  }
}

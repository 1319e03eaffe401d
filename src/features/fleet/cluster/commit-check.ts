/**
 * Checks that a cluster's database can store a commit, as a node does when it starts, and reports
 * the outcome for `skein doctor`.
 */
import { errorMessage } from '../../../core/kernel/index.ts';
import {
  checkEncoding,
  type Database,
  missingPrivileges,
  trialCommit,
} from '../../../runtime/postgres/index.ts';

export interface CommitCheck {
  readonly name: 'encoding' | 'permissions' | 'commit';
  readonly ok: boolean;
  readonly detail: string;
}

export async function checkCommit(database: Database): Promise<CommitCheck> {
  const missing = await missingPrivileges(database);
  if (missing !== null) return { name: 'permissions', ok: false, detail: missing };
  const encoding = await checkEncoding(database).then(() => null, errorMessage);
  if (encoding !== null) return { name: 'encoding', ok: false, detail: encoding };
  const what = `a test commit in the schema ${database.schema}`;
  try {
    await trialCommit(database);
    return { name: 'commit', ok: true, detail: `${what} succeeded` };
  } catch (error) {
    // 42501 is PostgreSQL's `insufficient_privilege`.
    const isDenied = (error as { cause?: { code?: string } }).cause?.code === '42501';
    return {
      name: isDenied ? 'permissions' : 'commit',
      ok: false,
      detail: `${what} failed: ${errorMessage(error)}`,
    };
  }
}

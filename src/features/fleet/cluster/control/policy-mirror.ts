/**
 * Synchronizes the policy files and their activation history between a cluster's database and a
 * node's state directory. An activation is a signed record that puts a reviewed set of policies
 * into force. Both sides keep an append-only list of activations, and the shorter list receives
 * those that it lacks. Each policy gate verifies the reviewers' signatures itself, so the database
 * is not trusted to decide what is active.
 */
import type { ActivationRecord } from '../../../../core/governance/index.ts';
import { canonicalJson, type Json, SkeinError } from '../../../../core/kernel/index.ts';
import { appendPolicy } from '../../../../platform/policy/ledger.ts';
import { policyState } from '../../../../platform/policy/policy.ts';
import type { PolicyFiles } from '../../../../runtime/embedded/index.ts';
import type { Database, Queryable } from '../../../../runtime/postgres/index.ts';

/**
 * Copies the database's policy files and activations to the state directory. Returns the database's
 * files, as content by name. Throws if the two activation histories have diverged.
 */
export async function pullPolicy(
  database: Queryable,
  files: PolicyFiles,
): Promise<ReadonlyMap<string, string>> {
  // Read the activations before the files. Files are stored no later than the activation that
  // refers to them, so in this order no file can be missing.
  const clusterActivations = await readActivations(database);
  const rows = await database.query<{ name: string; content: string }>(
    'SELECT name, content FROM skein.control_policy_file',
  );
  const localActivations = activationsIn(files);
  if (haveDiverged(localActivations, clusterActivations)) throw divergedError(files);
  const localFiles = files.shared();
  for (const { name, content } of rows) {
    if (localFiles.get(name) !== content) files.putShared(name, content);
  }
  for (const [index, record] of clusterActivations.entries())
  // `appendPolicy` returns false if another process has appended first. The pull then starts over.
  {
    if (
      index >= localActivations.length &&
      !(await appendPolicy(files.home, JSON.parse(record) as ActivationRecord, index))
    ) {
      return pullPolicy(database, files);
    }
  }
  // Verify the new activations. This throws if they are corrupt.
  if (clusterActivations.length > localActivations.length) activationsIn(files);
  return new Map(rows.map(({ name, content }) => [name, content]));
}

/**
 * Copies the state directory's new activations and changed files to the database. `pulled` is the
 * result of the preceding `pullPolicy`. Returns false if another node has stored a conflicting
 * activation since then.
 */
export async function pushPolicy(
  database: Database,
  files: PolicyFiles,
  pulled: ReadonlyMap<string, string>,
): Promise<boolean> {
  const localActivations = activationsIn(files);
  const changed = [...files.shared()].filter(([name, content]) => pulled.get(name) !== content);
  if (localActivations.length + changed.length === 0) return true;
  return database.transaction(async (transaction) => {
    await transaction.query('LOCK TABLE skein.control_policy IN SHARE ROW EXCLUSIVE MODE');
    const clusterActivations = await readActivations(transaction);
    if (haveDiverged(localActivations, clusterActivations)) return false;
    for (const file of changed) {
      await transaction.query(
        `INSERT INTO skein.control_policy_file AS f VALUES ($1, $2)
          ON CONFLICT (name) DO UPDATE SET content = excluded.content, revision = f.revision + 1`,
        file,
      );
    }
    for (const [index, record] of localActivations.entries()) {
      if (index >= clusterActivations.length) {
        await transaction.query('INSERT INTO skein.control_policy VALUES ($1, $2)', [
          index,
          record,
        ]);
      }
    }
    return true;
  });
}

/** Pulls and then pushes. Throws if the two histories have diverged. */
export async function mirrorPolicy(database: Database, files: PolicyFiles): Promise<void> {
  if (!(await pushPolicy(database, files, await pullPolicy(database, files)))) {
    throw divergedError(files);
  }
}

/**
 * The hash of the policy set that was last activated or rolled back to, or null if there is none.
 */
export async function activePolicy(database: Queryable): Promise<string | null> {
  const last = (await readActivations(database)).at(-1);
  return last === undefined ? null : (JSON.parse(last) as ActivationRecord).policy;
}

async function readActivations(database: Queryable): Promise<string[]> {
  const rows = await database.query<{ record: string }>(
    'SELECT record FROM skein.control_policy ORDER BY entry',
  );
  return rows.map(({ record }) => record);
}

/** Returns the state directory's activations as canonical JSON. Throws if they are corrupt. */
function activationsIn(files: PolicyFiles): string[] {
  const state = policyState(files);
  if (!state.ok) {
    throw new SkeinError(
      'corrupt',
      [`${state.problem.what} in ${files.home}`, ...state.problem.details].join(': '),
    );
  }
  return state.value.changes.map(({ record }) => canonicalJson(record as unknown as Json));
}

/** Whether the two histories disagree at a position that both have. */
function haveDiverged(
  localActivations: readonly string[],
  clusterActivations: readonly string[],
): boolean {
  return localActivations.some((record, index) => (clusterActivations[index] ?? record) !== record);
}

function divergedError({ home }: PolicyFiles): SkeinError {
  return new SkeinError(
    'cannot-start',
    `${home} has activated policies that the cluster has not: give the node an empty home`,
  );
}

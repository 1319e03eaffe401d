/**
 * Lends a task's checkout to a session, which edits its files in a clone that the sandbox may write
 * to.
 */
import { existsSync } from 'node:fs';
import type { work } from '../contracts/index.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { editedTree, git } from '../delivery/checkout-git.ts';
import { saveSession, sessionFiles } from '../delivery/session-files.ts';
import {
  type CheckoutSite,
  commitEdits,
  latestWork,
  taskCheckoutLocation,
  updateCheckout,
} from '../delivery/task-checkout.ts';

export interface CheckoutLoan {
  /** Names the session's directories. */
  readonly name: string;
  readonly path: string;
  /** The commit that the clone checks out. */
  readonly base: string;
  /**
   * Returns the clone that a killed session left, or else calls `create` with the commit of the
   * checkout's edits, if any.
   */
  workspace(create: (edits: string | null) => Promise<string>): Promise<string>;
  /**
   * Moves the clone's edits into the checkout, and removes the clone. `ignored` names new files
   * that git ignores.
   */
  save(): Promise<{ readonly hasEdits: boolean; readonly ignored: readonly string[] }>;
  release(): void;
}

/** @throws ProblemError if another session has it. */
export async function lendCheckout(
  site: CheckoutSite,
  run: work.RunRecord,
  task: work.TaskRecord,
): Promise<CheckoutLoan> {
  const location = taskCheckoutLocation(site, run, task);
  const { path, ref } = location;
  const { commit } = latestWork(run, task);
  if (!existsSync(path)) await updateCheckout(site, location, commit);
  const files = await sessionFiles(site, path);
  const lock = files.lock();
  if (lock === null) {
    throw new ProblemError({
      kind: 'refused',
      what: `task ${task.spec.id} has a session already`,
      next: 'exit that session first',
    });
  }

  try {
    const left = await files.read();
    if (left === null) await updateCheckout(site, location, commit);
    const base = left?.base ?? (await git(path, 'rev-parse', '--verify', ref));
    const workspace: CheckoutLoan['workspace'] = async (create) => {
      if (left !== null) return left.workspace;
      const edited = await editedTree(path, ref);
      const created = await create(
        edited === null ? null : await commitEdits(site, run, edited, base),
      );
      await files.write({ workspace: created, base, start: edited ?? base });
      return created;
    };
    const save: CheckoutLoan['save'] = async () => {
      const ignored = await saveSession(site, path, files);
      return { ignored, hasEdits: (await editedTree(path, ref)) !== null };
    };
    return { name: files.name, path, base, workspace, save, release: () => lock.close() };
  } catch (error) {
    lock.close();
    throw error;
  }
}

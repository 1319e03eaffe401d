/**
 * Keeps track of the clone in which a session (`skein open --shell`) edits a task's work. A marker
 * in the git directory of the task's checkout names that clone until its edits have reached the
 * checkout, so they survive a process that is killed.
 */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ProblemError } from '../../../platform/problem.ts';
import { writeAtomic } from '../../../runtime/embedded/atomic-file.ts';
import { type Lock, lockFile } from '../../../runtime/embedded/file-lock.ts';
import { releaseCheckout } from '../workspace/io/repository/checkout-pool.ts';
import { removeUnrecordedRun } from '../workspace/unrecorded-run-files.ts';
import { checkIsCheckout, type CheckoutSite, git, stageAll } from './checkout-git.ts';

export interface SessionClone {
  readonly workspace: string;
  /** The commit that the clone has checked out. */
  readonly base: string;
  /** The tree of the checkout's files when the session began. */
  readonly start: string;
}

export class SessionFiles {
  /**
   * Names the session's unrecorded run. It is the same for all sessions of a task, so that an agent
   * finds its conversations.
   */
  readonly name: string;
  readonly #site: CheckoutSite;
  readonly #marker: string;

  constructor(site: CheckoutSite, gitDirectory: string) {
    this.name = `session-${createHash('sha256').update(gitDirectory).digest('hex').slice(0, 8)}`;
    this.#site = site;
    this.#marker = join(gitDirectory, 'skein-session.json');
  }

  /** Returns null while a session holds the lock. */
  lock(): Lock | null {
    return lockFile(`${this.#marker}.lock`, 0);
  }

  async read(): Promise<SessionClone | null> {
    if (!existsSync(this.#marker)) return null;
    const clone = JSON.parse(await readFile(this.#marker, 'utf8')) as SessionClone;
    return existsSync(clone.workspace) ? clone : null;
  }

  write(clone: SessionClone): Promise<void> {
    return writeAtomic(this.#marker, JSON.stringify(clone));
  }

  async remove(): Promise<void> {
    const clone = await this.read();
    await rm(this.#marker, { force: true });
    if (clone !== null) releaseCheckout(clone.workspace);
    await removeUnrecordedRun(this.#site.repository, this.name, this.#site.places);
  }
}

/**
 * Saves the edits of a session whose process was killed. Returns whether a session is still
 * running.
 */
export async function saveEndedSession(site: CheckoutSite, path: string): Promise<boolean> {
  if (!existsSync(path)) return false;
  const files = await sessionFiles(site, path);
  const lock = files.lock();
  if (lock === null) return true;
  try {
    if ((await files.read()) !== null) await saveSession(site, path, files);
    return false;
  } finally {
    lock.close();
  }
}

/**
 * Returns the new files that git ignores. If an edit cannot be saved, it throws, and the clone
 * stays for the next session.
 */
export async function saveSession(
  site: CheckoutSite,
  path: string,
  files: SessionFiles,
): Promise<readonly string[]> {
  const clone = await files.read();
  if (clone === null) return files.remove().then(() => []);

  const { workspace, base, start } = clone;
  const baseTree = await git(path, 'rev-parse', `${base}^{tree}`);
  const collection = {
    run: files.name,
    repository: site.repository,
    workspace,
    base,
    baseTree,
    listsIgnored: true,
  };
  const { collectTree } = await import('../workspace/io/repository/take.ts');
  const { tree, violations, ignored } = await collectTree(site.io, site.places, {
    ...collection,
    takes: () => true,
  });
  const unsaved = (details: readonly string[], next: string): ProblemError =>
    new ProblemError({
      kind: 'refused',
      what: `the session's edits cannot be taken, and stay in ${workspace}`,
      details,
      next,
    });
  if (violations.length > 0) {
    const details = violations.map(({ detail }) => detail);
    throw unsaved(details, 'open the task again with --shell, and correct that');
  }

  await stageAll([], path);
  await git(path, 'read-tree', '-m', '-u', start, tree).catch((error: unknown) => {
    const details = error instanceof ProblemError ? error.problem.details : [String(error)];
    throw unsaved(details, `undo your edits to those files in ${path}, then run skein reply`);
  });
  await files.remove();
  return ignored;
}

export async function sessionFiles(site: CheckoutSite, path: string): Promise<SessionFiles> {
  checkIsCheckout(path);
  return new SessionFiles(site, await git(path, 'rev-parse', '--absolute-git-dir'));
}

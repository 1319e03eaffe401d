/**
 * Keeps a sink from copying an output into a new message, and a schedule from ticking, while their
 * user is erased. The erasure first lists the user's messages and later deletes their data, so it
 * would miss a message that is made in between. `directory` identifies the fleet in this process,
 * and `user` is the hash of a user's id.
 */
import { unlessAborted } from '../client/abort.ts';
import type { ErasureNote } from './types.ts';

/** An erasure whose coordinator has crashed never reports its end. */
const ERASURE_MS_MAX = 3_600_000;
const COPY_WAIT_MS = 30_000;

type Scope = { readonly directory: string; readonly user: string };

const erasures = new Set<Scope & { readonly at: number; readonly until: number }>();
const copies = new Set<Scope & { readonly done: Promise<unknown> }>();

/** Refuses further copies, and waits for those in progress, so that the erasure finds them. */
export async function beginErasure(directory: string, { user, at }: ErasureNote): Promise<void> {
  for (const one of erasures) if (one.until < performance.now()) erasures.delete(one);
  erasures.add({ directory, user, at, until: performance.now() + ERASURE_MS_MAX });
  const running = [...copies].filter((one) => one.directory === directory && one.user === user);
  if (running.length === 0) return;
  await unlessAborted(
    Promise.allSettled(running.map(({ done }) => done)),
    AbortSignal.timeout(COPY_WAIT_MS),
  ).catch(() => {
    throw new Error('a sink is still storing a dead letter of theirs: erase the user again');
  });
}

export function endErasure(directory: string, { user, at }: ErasureNote): void {
  const own = [...erasures].find(
    (one) => one.directory === directory && one.user === user && one.at === at,
  );
  if (own !== undefined) erasures.delete(own);
}

/** `user` is the hash of the user's id. */
export function isErasing(directory: string, user: string): boolean {
  return [...erasures].some(
    (one) => one.directory === directory && one.user === user && one.until >= performance.now(),
  );
}

/**
 * Runs `copy`, which must itself check that the original still exists. Throws while the user is
 * being erased.
 */
export async function copyUnlessErasing(
  directory: string,
  user: string,
  copy: () => Promise<unknown>,
): Promise<void> {
  if (isErasing(directory, user)) {
    throw new Error('a refused output waits until the erasure of its end user has ended');
  }
  const running = { directory, user, done: copy() };
  copies.add(running);
  await running.done.finally(() => copies.delete(running));
}

/**
 * Reads a task's reproduction for display. Its tests are stored as a blob, because they stay out of
 * git until they land.
 */
import type { work } from '../contracts/index.ts';
import { fileBlobs } from '../../../runtime/embedded/blobs.ts';
import { repositoryPlaces } from '../../../runtime/embedded/places.ts';
import type { FilePatch } from './changed-files.ts';

const PATCH_BYTES_MAX = 256 * 1024;

/** Returns the tests as a unified diff, or null if the task has no reproduction. */
export async function reproductionPatch(
  repository: string,
  run: string,
  task: work.TaskRecord,
): Promise<FilePatch | null> {
  const { patch = null } = task.attempts.findLast(({ outcome }) => outcome === 'reproduced') ?? {};
  if (patch === null) return null;
  const blobs = repositoryPlaces(repository).blobs(run);
  if (patch.bytes > PATCH_BYTES_MAX) {
    return {
      omitted: `they are larger than ${PATCH_BYTES_MAX / 1024} KiB; see the blob ${patch.sha256} in ${blobs}`,
    };
  }
  try {
    return { patch: Buffer.from(await fileBlobs(blobs).get(patch)).toString('utf8') };
  } catch (error) {
    return { omitted: `they cannot be read: ${(error as Error).message}` };
  }
}

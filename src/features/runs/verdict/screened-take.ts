/**
 * Implements the `work.take` activity, which collects the change from an agent's workspace and
 * screens it for violations and reasons for review.
 */
import { readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { work } from '../contracts/index.ts';
import { grantedFiles } from '../workspace/io/environment/granted-files.ts';
import type { ActivityFunction } from '../../../runtime/embedded/index.ts';
import { takeActivity } from '../workspace/io/index.ts';
import { commentsOnlyReasons } from './comments-only.ts';
import { takeReproduction } from './reproduction/take-reproduction.ts';
import { screenChange } from './screen-change.ts';
import type { WorkTableOptions } from '../activity-options.ts';

const FILES_MAX = 200; // an activity outcome is limited to 64 KiB; the patch lists all files
const LEAKS_MAX = 10;
/**
 * A changed file is compared with the user's git-ignored files only up to this size, since
 * credential files are small.
 */
const COMPARED_BYTES_MAX = 64 * 1024;

export function screenedTake({
  places,
  pure,
  access,
}: WorkTableOptions): ActivityFunction<work.TakePayload, work.TakeResult | null> {
  const take = takeActivity({ places });
  return async (payload, io) => {
    const isReproduction = payload.reproductionBy !== undefined;
    const taken = await (isReproduction
      ? takeReproduction(places, payload, io)
      : take(payload, io));
    if (taken === null) return null;

    const { files } = taken;
    const written = files.flatMap(({ path, status }) => (status === 'deleted' ? [] : [path]));
    const leaked = (await leakedFiles(payload, written, access))
      .slice(0, LEAKS_MAX)
      .map((what): work.Violation => ({
        rule: 'secret',
        detail: `${what} an ignored file from sandbox.files: do not commit it`,
      }));
    // A reproduction is screened when it is added to a change.
    if (isReproduction) {
      return { ...taken, fence: payload.fence, violations: [...taken.violations, ...leaked] };
    }

    const patch = await io.blobs.get(taken.patch);
    const { flagged, ...found } = await screenChange(pure, payload, { ...taken, patch }, io);
    const isEmpty = taken.violations.some(({ rule }) => rule === 'empty-change');
    return {
      ...taken,
      fence: payload.fence,
      files: files.slice(0, FILES_MAX),
      filesTotal: files.length,
      violations: [...taken.violations, ...leaked, ...(isEmpty ? [] : found.violations)],
      review: [...found.review, ...(await commentsOnlyReasons(payload, taken, patch, io))],
      ...(flagged.length === 0 ? {} : { flagged }),
      altersChecks: found.altersChecks,
    };
  };
}

/**
 * The `sandbox.files` setting gives agents copies of git-ignored files, such as `.env`, which must
 * not be committed. Finds the files in `written` that are such a file, or an exact copy of one.
 * Returns message prefixes such as `.env is` and `.env.example is a copy of .env,`.
 */
async function leakedFiles(
  { repository, workspace }: work.TakePayload,
  written: readonly string[],
  access: work.Access | undefined,
): Promise<string[]> {
  const granted = new Set(await grantedFiles(repository, access));
  if (granted.size === 0) return [];
  const byContent = new Map<string, string>();
  for (const path of granted) byContent.set(await smallText(join(repository, path)), path);
  byContent.delete('');
  const found: string[] = [];
  for (const path of written) {
    const original = byContent.get(await smallText(join(workspace, path)));
    if (granted.has(path)) found.push(`${path} is`);
    else if (original !== undefined) found.push(`${path} is a copy of ${original},`);
  }
  return found;
}

/** Returns a file's trimmed text, or '' if it is missing, large or blank. */
async function smallText(path: string): Promise<string> {
  const file = await stat(path).catch(() => null);
  return file?.isFile() === true && file.size <= COMPARED_BYTES_MAX
    ? (await readFile(path, 'latin1').catch(() => '')).trim()
    : '';
}

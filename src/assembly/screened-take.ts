/** The activity `work.take`: the diff of a workspace, with what screening finds in it. */
import type { work } from '../contracts/index.ts';
import { type ActivityFunction, takeActivity } from '../runtime/embedded/index.ts';
import type { ScreenQuestion } from './pure-functions.ts';
import type { WorkTableOptions } from './work-table-options.ts';

const FILES_MAX = 200; // in an outcome, which holds 64 KiB; the patch has all of them

export function screenedTake({ places, pure }: WorkTableOptions): ActivityFunction<work.TakePayload, work.TakeResult | null> {
  const take = takeActivity({ places });
  return async (payload, io) => {
    const taken = await take(payload, io);
    if (taken === null) return null;
    const { files } = taken;
    const question: ScreenQuestion = { files, patch: await io.blobs.get(taken.patch), task: payload.spec };
    const found = (await pure.run('screen', question)) as work.Violation[];
    const seen = new Set(taken.violations.map((violation) => violation.rule));
    // What the taker already refused by its bytes is not said twice.
    const screened = found.filter((violation) => !seen.has(violation.rule));
    return {
      ...taken,
      files: files.slice(0, FILES_MAX),
      filesTotal: files.length,
      violations: [...taken.violations, ...screened],
    };
  };
}

/** The activity `work.take`: the diff of a workspace, with what screening finds in it. */
import type { work } from '../contracts/index.ts';
import { grantedFiles } from '../runtime/embedded/environment/granted-files.ts';
import { type ActivityFunction, takeActivity } from '../runtime/embedded/index.ts';
import type { Screening } from '../work/screen.ts';
import { readChange } from './change-context.ts';
import type { ScreenQuestion } from './pure-functions.ts';
import type { WorkTableOptions } from './work-table-options.ts';

const FILES_MAX = 200; // in an outcome, which holds 64 KiB; the patch has all of them
const LEAKS_MAX = 10;

export function screenedTake({
  places,
  pure,
  access,
}: WorkTableOptions): ActivityFunction<work.TakePayload, work.TakeResult | null> {
  const take = takeActivity({ places });
  return async (payload, io) => {
    const taken = await take(payload, io);
    if (taken === null) return null;
    const { files } = taken;
    const [patch, { hasInlineTests, ...context }] = await Promise.all([
      io.blobs.get(taken.patch),
      readChange(payload, taken, io),
    ]);
    const question: ScreenQuestion = { files, patch, claims: payload.spec.claims, ...context };
    const found = (await pure.run('screen', question)) as Screening;
    const isEmpty = taken.violations.some(({ rule }) => rule === 'empty-change');
    const granted = new Set(await grantedFiles(payload.repository, access));
    const leaked = files
      .filter(({ path, status }) => status !== 'deleted' && granted.has(path))
      .slice(0, LEAKS_MAX)
      .map(({ path }): work.Violation => ({
        rule: 'secret',
        detail: `${path} is an ignored file from sandbox.files: do not commit it`,
      }));
    return {
      ...taken,
      files: files.slice(0, FILES_MAX),
      filesTotal: files.length,
      violations: [...taken.violations, ...leaked, ...(isEmpty ? [] : found.violations)],
      review: found.review,
      altersChecks: found.altersChecks || hasInlineTests,
    };
  };
}

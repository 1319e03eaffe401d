/**
 * `skein review`: lists the fleet messages and run changes that wait for approval, with the reasons. For named tasks it also
 * shows the diffs.
 */
import type { Parsed } from '../../../shared/flags.ts';
import { readReview, reviewDocument } from '../../../shared/review.ts';
import { locationArguments, messageLines, reviewTarget } from '../../approvals/listing.ts';
import { spellOut } from '../../../../core/structures/invisible-text.ts';
import { shellWord } from '../../../../core/kernel/shell-quote.ts';
import { operate } from '../../deployment.ts';
import { heldLines, verdictRow } from '../report.ts';
import type { Surface, Reply } from '../../../shared/surface.ts';
import { plural, type Style, table } from '../../../shared/terminal.ts';

export async function reviewCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const review = await operate(flags, surface, reviewTarget(flags), (deployment) =>
    readReview(deployment, flags.words, locationArguments(flags)),
  );
  const { run, tasks, held, named, messages } = review;
  const text: Reply['text'] = (style) => {
    const listed = messages === null ? [] : messageLines(messages, flags, style);
    if (run === null) return listed;
    const before = messages === null ? [] : [...listed, ''];
    if (held.length === 0) return [...before, `run ${run} has no change that needs review`];
    const withDiff = named || held.length === 1;
    return [
      ...before,
      `${style.paint('strong', `run ${run}`)}  ${plural(held.length, 'change')} to review`,
      ...held.flatMap(({ task, change, verdicts, diff, approve, reject }, i) => [
        '',
        ...heldLines(tasks[i]!, style),
        ...table(
          style,
          verdicts.map((verdict) => verdictRow(verdict, '', style)),
          [2],
          6,
        ),
        ...(withDiff && diff !== null ? ['', ...diffLines(diff, style), ''] : []),
        ...(withDiff && diff === null
          ? [style.paint('alarm', '      the diff is too large or unreadable, and is not shown')]
          : []),
        ...[withDiff ? `git show ${change.slice(0, 12)}` : `skein review ${run} ${shellWord(task)}`, approve, reject].map(
          (line) => `      ${line}`,
        ),
      ]),
    ];
  };
  return { document: reviewDocument(review), text };
}

function diffLines(diff: string, style: Style): string[] {
  return diff
    .replace(/\n$/, '')
    .split('\n')
    .map((line) => style.paint(line.startsWith('+') ? 'strong' : line.startsWith('-') ? 'alarm' : 'dim', spellOut(line)));
}

/**
 * `skein review`: lists the fleet messages and run changes that wait for approval, with the reasons. For named tasks it also
 * shows the diffs.
 */
import { stripVTControlCharacters } from 'node:util';
import type { Parsed } from '../../../shared/flags.ts';
import { readReview, type Review, reviewDocument } from '../../../shared/review.ts';
import { locationArguments, messageLines, reviewTarget } from '../../approvals/listing.ts';
import { spellOut } from '../../../../core/structures/invisible-text.ts';
import { shellWord } from '../../../../core/kernel/shell-quote.ts';
import { operate } from '../../deployment.ts';
import { heldLines, verdictRow } from '../report.ts';
import { diffLines } from '../review-diff.ts';
import type { Surface, Reply } from '../../../shared/surface.ts';
import { clean, plural, type Style, table } from '../../../shared/terminal.ts';

export async function reviewCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const review = await operate(flags, surface, reviewTarget(flags), (deployment) =>
    readReview(deployment, flags.words, locationArguments(flags)),
  );
  const { run, tasks, held, marks, named, messages } = review;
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
        ...(withDiff && diff !== null ? ['', ...diffLines(diff, style, marks[i]!.marks), ''] : []),
        ...(withDiff
          ? marks[i]!.unmarked.map((path) =>
              style.paint('dim', `${clean(path)} has no marks, because another task changed it meanwhile`),
            )
          : []),
        ...(withDiff && diff === null
          ? [style.paint('alarm', '      the diff is too large or unreadable, and is not shown')]
          : []),
        ...(withDiff ? reproductionLines(held[i]!, style) : []),
        ...[withDiff ? `git show ${change.slice(0, 12)}` : `skein review ${run} ${shellWord(task)}`, approve, reject].map(
          (line) => `      ${line}`,
        ),
      ]),
    ];
  };
  return { document: reviewDocument(review), text };
}

/** The other side of a change that fails its reproduction: the tests, and how they fail. */
function reproductionLines({ reproduction, evidence }: Review['held'][number], style: Style): string[] {
  if (reproduction === undefined) return [];
  const { author = 'an agent', detail = '', status, correction } = evidence?.reproduction ?? {};
  const hasPassed = status === 'passes' && correction !== undefined;
  return [
    style.paint('strong', `the reproduction, by ${clean(author)}, who never saw the change`),
    ...('patch' in reproduction
      ? diffLines(reproduction.patch, style)
      : [`its tests are not shown: ${clean(reproduction.omitted)}`]),
    '',
    style.paint('strong', hasPassed ? 'its correction' : 'its failure with the change'),
    ...(hasPassed ? correction.diff : detail)
      .trimEnd()
      .split('\n')
      .map((line) => `  ${spellOut(stripVTControlCharacters(line))}`),
    '',
  ];
}

/**
 * `skein review`: lists the fleet messages and the tasks of all runs that need a person, with the
 * reasons. For named tasks it also shows the diffs.
 */
import { plural } from '../../../../core/kernel/plural.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { readReview, type Review, reviewDocument } from '../../../shared/review.ts';
import { locationArguments, messageLines, reviewTarget } from '../../approvals/listing.ts';
import { shellWord } from '../../../../core/kernel/shell-quote.ts';
import { operate } from '../../deployment.ts';
import { waitingLines } from '../../../shared/waiting-tasks.ts';
import { askWhichTask } from '../chosen-task.ts';
import { objectionLines, quotedLines } from '../objection-text.ts';
import { heldLines, verdictRow } from '../report.ts';
import { arrangeDiff, diffLines } from '../review-diff.ts';
import type { Surface, Reply } from '../../../shared/surface.ts';
import { clean, type Style, table, wrap } from '../../../shared/terminal.ts';
import { PENDING_TESTS_NOTE } from '../../../shared/change-notes.ts';

type Shown = Review['shown'][number];

export async function reviewCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const review = await operate(flags, surface, reviewTarget(flags), (deployment) =>
    readReview(deployment, flags.words, locationArguments(flags), askWhichTask(surface)),
  );
  const { run, tasks: shown, inbox, unreadableRuns, named, messages } = review;
  const text: Reply['text'] = (style) => {
    const listed = messages === null ? [] : messageLines(messages, flags, style);
    if (run === null) return listed;
    const isHeldHere = (one: (typeof inbox)[number]): boolean =>
      one.run === run &&
      shown.some(({ rounds, commands }) => commands !== null && rounds.includes(one.task));
    const others = waitingLines(
      inbox.filter((one) => !isHeldHere(one)),
      unreadableRuns,
      style,
    );
    const withDiff = named || shown.length === 1;
    const heading = named ? '' : `  ${plural(shown.length, 'change')} to review`;
    const changes = shown.flatMap((one) => ['', ...changeLines(run, one, withDiff, style)]);
    const nothing =
      flags.words.length === 0 ? 'no task needs you' : `run ${run} has no change that needs review`;
    const sections = [
      listed,
      shown.length > 0
        ? [style.paint('strong', `run ${run}`) + heading, ...changes]
        : others.length === 0
          ? [nothing]
          : [],
      others,
    ];
    return sections
      .filter((lines) => lines.length > 0)
      .flatMap((lines, at) => (at === 0 ? lines : ['', ...lines]));
  };
  return { document: reviewDocument(review), text };
}

function changeLines(
  run: string,
  {
    task,
    document,
    commands,
    marks,
    unmarked,
    rounds,
    commits,
    hasPendingTests,
    conversation,
  }: Shown,
  withDiff: boolean,
  style: Style,
): string[] {
  const { commit, diff, verdicts } = document;
  const pictures = task.evidence?.pictures;
  const rows = verdicts.map((verdict) => verdictRow(verdict, '', style));
  const head = [
    ...heldLines(conversation.length === 0 ? task : { ...task, lastMessage: '' }, style),
    ...conversation.flatMap(({ by, text }) => [
      `      ${style.paint('dim', clean(by))}`,
      ...wrap(style, clean(text), 8),
    ]),
    ...table(style, rows, [2], 6),
  ];
  const withCommands = (lines: readonly string[], first: string): string[] => [
    ...lines,
    ...[first, ...Object.values(commands ?? {})].map((line) => `      ${line}`),
  ];
  if (commit === null) return head;
  if (!withDiff) return withCommands(head, `skein review ${run} ${shellWord(task.id)}`);
  const { rest, migrations, folded } = arrangeDiff(diff ?? '');
  const body =
    diff === null
      ? [style.paint('alarm', '      the diff is too large or unreadable, and is not shown')]
      : [
          ...migrations.map((line) => `      ${style.paint('strong', clean(line))}`),
          '',
          ...diffLines(rest, style, marks),
          '',
        ];
  const review = (id: string): string => `skein review ${run} ${shellWord(id)}`;
  const notes = [
    ...folded,
    ...(pictures === undefined || pictures.changed + pictures.files === 0
      ? []
      : ['to see the pictures: skein console']),
    ...unmarked.map((path) => `${path} has no marks, because another task changed it meanwhile`),
    ...(hasPendingTests ? [PENDING_TESTS_NOTE] : []),
    ...(rounds.length > 1
      ? [`the change of ${rounds.length} rounds; the last one alone: ${review(rounds.at(-1)!)}`]
      : []),
    ...(rounds.length === 1 && task.follows !== undefined
      ? [`one round; the whole change: ${review(task.follows)}`]
      : []),
  ].map((note) => style.paint('dim', clean(note)));
  const show = `git show ${commits.map((each) => each.slice(0, 12)).join(' ')}`;
  const otherSide = [
    ...reproductionLines(document, style),
    ...objectionLines(document.evidence?.reviewer, style),
  ];
  return withCommands([...head, ...body, ...notes, ...otherSide], show);
}

/** The other side of a change that fails its reproduction: the tests, and how they fail. */
function reproductionLines({ reproduction, evidence }: Shown['document'], style: Style): string[] {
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
    ...quotedLines(hasPassed ? correction.diff : detail),
    '',
  ];
}

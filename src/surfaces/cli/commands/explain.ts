/**
 * `skein explain`: prints the history of a task, a message or a halt, from its first input to its
 * outcome. The text tells what happened in the user's terms. `--trace` and the JSON document have
 * every recorded step.
 */
import { recordText } from '../../../core/structures/plain-names.ts';
import { participantName } from '../../../operations/halt-text.ts';
import type { Explained } from '../../../operations/index.ts';
import { explainTarget } from '../../../operations/targets.ts';
import { explainSubject } from '../../../operations/timelines.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { explanationDocument } from '../../shared/documents.ts';
import type { Parsed } from '../../shared/flags.ts';
import { iso } from '../../shared/iso-time.ts';
import type { Surface, Reply } from '../../shared/surface.ts';
import { beside, clean, clock, type Style, wrap } from '../../shared/terminal.ts';
import { titleBeside } from '../../shared/titles.ts';
import { operate } from '../deployment.ts';
import { type Passage, taskStory } from '../run/task-story.ts';
import { withChosenRun } from '../run/chosen-task.ts';

/**
 * Kinds of lines that are derived rather than recorded, so that no ledger entry or journal is shown
 * as their source.
 */
const DERIVED_KINDS: ReadonlySet<string> = new Set(['outcome', 'pruned', 'incomplete', 'waiting']);
const TIME_CELLS = 7;

export async function explainCommand(given: Parsed, surface: Surface): Promise<Reply> {
  const flags = await withChosenRun(given, surface);
  const subject = flags.words.at(-1);
  const named = flags.words.at(-2) ?? flags.text('run');
  if (flags.words.length === 2 && flags.text('run') !== null) {
    throw new ProblemError({
      kind: 'usage',
      what: 'the run is given twice: as an argument and with --run',
      next: 'remove one of them',
    });
  }
  if (subject === undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: 'skein explain requires a task id, a halt id, or the id or idempotency key of a message',
      next: 'skein explain 3',
    });
  }
  const [explained, followUps] = await operate(
    flags,
    surface,
    explainTarget(subject, named),
    async (deployment) => {
      const first = await explainSubject(deployment, subject, named, flags.text('user'));
      return [
        first,
        await Promise.all(
          (first.followUps ?? []).map((id) => explainSubject(deployment, id, first.run)),
        ),
      ] as const;
    },
  );
  const { run, lines, left, task, mismatches = [] } = explained;
  const isHalt = subject.startsWith('halt/');
  const start = lines[0]!.at;
  const text: Reply['text'] = (style) => {
    // A subject that only Skein's own agents handled has no story.
    const story = isHalt || flags.on('trace') ? [] : [explained, ...followUps].flatMap(storyOf);
    const name = task?.spec.id ?? subject;
    const title = task === undefined ? '' : titleBeside(name, task.spec.title);
    const heading = [
      style.paint('strong', clean(name)),
      title,
      `${run === null ? '' : `in run ${run}, `}from ${iso(start)}`,
    ];
    return [
      heading.filter((part) => part !== '').join('  '),
      ...(story.length === 0
        ? traceLines(lines, isHalt, style)
        : story.flatMap((one) => passageLines(one, start, style))),
      ...(left > 0
        ? [style.paint('dim', `  and ${left} more recorded steps, which are not shown`)]
        : []),
      ...mismatches.map((mismatch) =>
        style.paint('alarm', clean(`${mismatch}; see skein verify ${run}`)),
      ),
      ...(story.length === 0
        ? []
        : [style.paint('dim', clean(`every recorded step: ${flags.commandLine('--trace')}`))]),
    ];
  };
  return {
    document: explanationDocument(subject, explained),
    text,
    exit: mismatches.length === 0 ? 0 : 1,
  };
}

function storyOf({ run, task, lines }: Explained): Passage[] {
  if (run !== null) return task === undefined ? [] : taskStory(run, task, lines);
  return lines.flatMap(({ at, plain }) =>
    plain === undefined ? [] : [{ at, text: recordText(plain) }],
  );
}

function passageLines({ at, text, details = [] }: Passage, start: number, style: Style): string[] {
  const time = `${style.paint('dim', clock(at - start).padStart(TIME_CELLS))}  `;
  return [
    ...beside(style, time, TIME_CELLS + 2, clean(text), Infinity),
    ...details.flatMap((detail) => wrap(style, clean(detail), TIME_CELLS + 4)),
  ];
}

function traceLines(lines: Explained['lines'], isHalt: boolean, style: Style): string[] {
  return lines.map((line) => {
    const source =
      isHalt || DERIVED_KINDS.has(line.kind)
        ? ''
        : line.entry === null
          ? 'journal'
          : `entry ${line.entry}`;
    const lead = `${clock(line.at - lines[0]!.at).padStart(8)}  ${source.padEnd(10)}  ${line.kind.padEnd(16)}`;
    return `  ${style.paint('dim', lead)}  ${clean(recordText(`${isHalt ? participantName(line.who) : line.who}: ${line.what}`))}`;
  });
}

/** `skein review`: the messages and changes that wait for a person, with their reasons; for named tasks, with their diffs. */
import type { Parsed } from '../../../shared/flags.ts';
import { listApprovals, spellOut } from '../../approvals/listing.ts';
import { selectApprovals } from '../../approvals/selection.ts';
import { openState } from '../../../shared/home.ts';
import { heldTasks } from '../held-tasks.ts';
import { shellWord } from '../../../../core/kernel/shell-quote.ts';
import { heldLines, verdictRow } from '../report.ts';
import { taskOf } from '../../../shared/summary.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../../shared/surface.ts';
import { plural, type Style, table } from '../../../shared/terminal.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const selected = selectApprovals(flags, surface);
  if (!selected.ok) return fail(surface, json, selected.problem);
  const listed = selected.value === null ? null : listApprovals(selected.value, flags);
  if (listed?.ok === false) return fail(surface, json, listed.problem);
  const messages = listed?.value;
  const here = await openState(flags, surface);
  if (!here.ok) return fail(surface, json, here.problem);
  if (messages !== undefined && (flags.words.length > 0 || (await here.value.list()).length === 0)) {
    emit(surface, json, { schema: 'skein.review.v1', run: null, held: [], ...messages.fields }, messages.lines);
    return 0;
  }
  const found = await heldTasks(here.value, flags.words);
  if (!found.ok) return fail(surface, json, found.problem);
  const { run, named } = found.value;
  const tasks = found.value.tasks.map((task) => taskOf(run, task));
  const { diffs } = await here.value.evidence(
    run,
    tasks.map(({ attempts }) => attempts.at(-1)!.change!),
  );
  const held = tasks.map(({ id, title, attempts, needsReview = [], flagged, verdicts }) => {
    const { agent, change, files, filesTotal, said = '' } = attempts.at(-1)!;
    const which = `${run} ${shellWord(id)} --change ${change!.slice(0, 12)}`;
    const commands = { approve: `skein approve ${which}`, reject: `skein reject ${which} -m REASON` };
    return {
      task: id,
      title,
      agent,
      change: change!,
      reasons: needsReview,
      ...(flagged === undefined ? {} : { flagged }),
      verdicts,
      files,
      filesTotal,
      said,
      diff: diffs.get(change!) ?? null,
      ...commands,
    };
  });
  emit(surface, json, { schema: 'skein.review.v1', run, held, ...messages?.fields }, (style) => {
    const before = messages === undefined ? [] : [...messages.lines(style), ''];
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
        ...[withDiff ? `git show ${change.slice(0, 12)}` : `skein review ${run} ${shellWord(task)}`, approve, reject].map(
          (line) => `      ${line}`,
        ),
      ]),
    ];
  });
  return 0;
}

function diffLines(diff: string, style: Style): string[] {
  return diff
    .trimEnd()
    .split('\n')
    .map((line) => style.paint(line.startsWith('+') ? 'strong' : line.startsWith('-') ? 'alarm' : 'dim', spellOut(line)));
}

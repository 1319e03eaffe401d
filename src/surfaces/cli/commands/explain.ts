/** `skein explain`: every step on the way from what was observed to what came of it, for a task, a message or a halt. */
import { participantName } from '../halt/participant-name.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { iso } from '../../shared/summary.ts';
import { chosenRun, emit, type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { clean, clock } from '../../shared/terminal.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const subject = flags.words[0];
  if (subject === undefined)
    return fail(surface, json, usage('skein explain requires a task id, a message id or a halt id', 'skein explain 3').problem);
  const here = await surface.openFleet(surface.cwd);
  if (!here.ok) return fail(surface, json, here.problem);
  const isHalt = subject.startsWith('halt/');
  // A halt is of all runs, and a message goes from host to host.
  const isAcross = isHalt || (/^[0-9a-f]{32}$/.test(subject) && flags.text('run') === null);
  const run = isAcross ? ({ ok: true, value: '' } as const) : await chosenRun(here.value, flags.text('run') ?? undefined);
  if (!run.ok) return fail(surface, json, run.problem);
  const explained = await here.value.explain(run.value, subject);
  if (!explained.ok) return fail(surface, json, explained.problem);
  const { lines, left } = explained.value;
  const start = lines[0]!.at;
  const steps = lines.map((line) => ({ ...line, at: iso(line.at) }));
  emit(surface, json, { schema: 'skein.explanation.v1', run: isAcross ? null : run.value, subject, steps, left }, (style) => [
    `${style.paint('strong', clean(subject))}  ${isAcross ? '' : `in run ${run.value}, `}from ${iso(start)}`,
    ...lines.map((line) => {
      const place = isHalt || line.kind === 'outcome' ? '' : line.entry === null ? 'journal' : `entry ${line.entry}`;
      const lead = `${clock(Math.max(0, line.at - start)).padStart(8)}  ${place.padEnd(10)}  ${line.kind.padEnd(16)}`;
      return `  ${style.paint('dim', lead)}  ${clean(isHalt ? participantName(line.who) : line.who)}: ${clean(line.what)}`;
    }),
    ...(left > 0 ? [style.paint('dim', `  and ${left} more`)] : []),
  ]);
  return 0;
}

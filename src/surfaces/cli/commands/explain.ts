/** `skein explain`: every step on the way from what was observed to what came of it, for a task, a message or a halt. */
import type { Fleet } from '../../../operations/repo/index.ts';
import type { Explanation, Outcome } from '../../../platform/types.ts';
import { withCluster } from '../cluster/link.ts';
import { participantName } from '../halt/participant-name.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { openState } from '../../shared/home.ts';
import { iso } from '../../shared/summary.ts';
import { chosenRun, emit, type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { clean, clock } from '../../shared/terminal.ts';

/** Lines that are in neither the ledger nor the journal. */
const NOTES: ReadonlySet<string> = new Set(['outcome', 'pruned', 'incomplete']);

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const subject = flags.words[0];
  if (subject === undefined)
    return fail(
      surface,
      json,
      usage('skein explain requires a task id, a halt id, or the id or idempotency key of a message', 'skein explain 3').problem,
    );
  if (!flags.on('local') && !subject.startsWith('halt/') && flags.text('run') === null) {
    const code = await withCluster(flags, surface, async (link) => {
      const { explainInCluster } = await import('../../../operations/ledger/cluster.ts');
      return print(subject, null, await explainInCluster(link, subject), json, surface);
    });
    if (code !== null) return code;
  }
  const here = await openState(flags, surface);
  if (!here.ok) return fail(surface, json, here.problem);
  const { run, explained } = await explain(here.value, subject, flags.text('run'));
  return print(subject, run, explained, json, surface);
}

function print(subject: string, run: string | null, explained: Outcome<Explanation>, json: boolean, surface: Surface): ExitCode {
  if (!explained.ok) return fail(surface, json, explained.problem);
  const isHalt = subject.startsWith('halt/');
  const { lines, left } = explained.value;
  const start = lines[0]!.at;
  const steps = lines.map((line) => ({ ...line, at: iso(line.at) }));
  emit(surface, json, { schema: 'skein.explanation.v1', run, subject, steps, left }, (style) => [
    `${style.paint('strong', clean(subject))}  ${run === null ? '' : `in run ${run}, `}from ${iso(start)}`,
    ...lines.map((line) => {
      const place = isHalt || NOTES.has(line.kind) ? '' : line.entry === null ? 'journal' : `entry ${line.entry}`;
      const lead = `${clock(Math.max(0, line.at - start)).padStart(8)}  ${place.padEnd(10)}  ${line.kind.padEnd(16)}`;
      return `  ${style.paint('dim', lead)}  ${clean(isHalt ? participantName(line.who) : line.who)}: ${clean(line.what)}`;
    }),
    ...(left > 0 ? [style.paint('dim', `  and ${left} more`)] : []),
  ]);
  return 0;
}

/** Without `--run`, a word is a task of the newest run if that has one, and otherwise an idempotency key. */
async function explain(
  fleet: Fleet,
  subject: string,
  named: string | null,
): Promise<{ readonly run: string | null; readonly explained: Outcome<Explanation> }> {
  const across = async () => ({ run: null, explained: await fleet.explain('', subject) });
  if (subject.startsWith('halt/') || (named === null && /^[0-9a-f]{32}$/.test(subject))) return across();
  const run = await chosenRun(fleet, named ?? undefined);
  if (!run.ok) return named === null ? across() : { run: null, explained: run };
  const ofRun = { run: run.value, explained: await fleet.explain(run.value, subject) };
  if (ofRun.explained.ok || named !== null) return ofRun;
  const ofMessage = await across();
  const { explained } = ofMessage;
  return explained.ok || explained.problem.kind === 'refused' || explained.problem.details.length > 0 ? ofMessage : ofRun;
}

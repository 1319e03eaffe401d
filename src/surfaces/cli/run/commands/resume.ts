/** `skein resume`: ends a halt by its id; or a new sitting of a run that stopped or whose process died; limits that are not given stay as they were. */
import type { Fleet } from '../../../../operations/repo/index.ts';
import { limitsOfNobody } from '../../../shared/limits.ts';
import { portOf, settingsOf } from '../../config/config.ts';
import { type Parsed, usage } from '../../../shared/flags.ts';
import { endText, isOfMesh, keyOf, mayHaveRuns, rowText, runGoesOn, waitsFor } from '../../halt/halting.ts';
import { raisedText, refusalToLoosen } from '../../confirmation.ts';
import { endOf, haltWords } from '../../../shared/summary.ts';
import { superviseRun, watchOn } from '../supervise.ts';
import { openState } from '../../../shared/home.ts';
import { chosenRun, emit, type ExitCode, fail, skeinFile, type Surface, wantsJson } from '../../../shared/surface.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const here = await openState(flags, surface, { isForRun: flags.words.length === 0 });
  if (!here.ok) return fail(surface, json, here.problem);
  const fleet = here.value;
  const word = flags.words[0];
  if (word?.startsWith('halt/') === true) return resumeHalt(fleet, word, flags, json, surface);
  if (flags.text('reason') !== null) {
    const wrong = usage('--reason applies to lifting a halt, not to resuming a run', 'skein resume halt/N --reason TEXT');
    return fail(surface, json, wrong.problem);
  }
  // The file's limits were the first sitting's: only what is said now changes them. The money of the day is of all runs.
  const file = await skeinFile(fleet.repository);
  if (!file.ok) return fail(surface, json, file.problem);
  const day = file.value.limits?.['cost-day'];
  const settings = settingsOf(flags, surface.env, day === undefined ? {} : { limits: { 'cost-day': day } });
  if (!settings.ok) return fail(surface, json, settings.problem);
  const port = portOf(flags);
  if (!port.ok) return fail(surface, json, port.problem);
  const run = await chosenRun(fleet, flags.words[0]);
  if (!run.ok) {
    // Without a run, the user probably means a halt.
    const halts = await fleet.halts();
    const rows = halts.ok ? halts.value : [];
    const next = rows.map(endOf).find((command) => command !== '') ?? run.problem.next;
    return fail(surface, json, { ...run.problem, details: rows.map(haltWords), next });
  }
  if (flags.all('limit').length > 0) {
    const read = await fleet.read(run.value);
    const meant = read.ok
      ? limitsOfNobody(
          flags,
          read.value.view.run.spec.agents.map(({ name }) => name),
        )
      : read;
    if (!meant.ok) return fail(surface, json, meant.problem);
  }
  const { agentsMax, attemptsMax, wallTimeMs, costMax, costDayMax, allowances, failOnOpen } = settings.value;
  const changed = {
    agentsMax: agentsMax.value,
    attemptsMax: attemptsMax.value,
    wallTimeMs: wallTimeMs.value,
    costMax: costMax.value,
    costDayMax: costDayMax.value,
    allowances,
  };
  const raised = await fleet.raised(run.value, changed);
  if (raised.ok && raised.value.length > 0) {
    const loosens = [`this raises limits of run ${run.value}:`, ...raised.value.map((each) => `  ${raisedText(each)}`)];
    const refused = await refusalToLoosen(flags, surface, loosens);
    if (refused !== null) return fail(surface, json, refused);
  }
  const live = await fleet.resume(run.value, changed, {
    listen: port.value,
    key: keyOf(flags, surface),
    machines: flags.all('on'),
  });
  if (!live.ok) return fail(surface, json, live.problem);
  return superviseRun(live.value, watchOn(surface), surface, { fleet, json, failOnOpen, agentsFound: [], notes: [] });
}

async function resumeHalt(fleet: Fleet, id: string, flags: Parsed, json: boolean, surface: Surface): Promise<ExitCode> {
  const rows = await fleet.halts();
  const halt = rows.ok ? rows.value.filter((row) => row.id === id) : [];
  const refused = halt.length === 0 ? null : await refusalToLoosen(flags, surface, await endText(fleet, halt));
  if (refused !== null) return fail(surface, json, refused);
  const resumed = await fleet.resumeHalt(id, flags.text('reason') ?? '', keyOf(flags, surface));
  if (!resumed.ok) return fail(surface, json, resumed.problem);
  const report = resumed.value;
  const { scope, over, share, still } = report;
  const covers = still.find((row) => row.scope === 'global' || row.scope === scope);
  const hasRuns = mayHaveRuns(fleet);
  const whole = scope !== 'global' ? scope : hasRuns ? 'every run' : 'every host';
  const next = covers === undefined ? (hasRuns ? runGoesOn(scope) : 'skein status') : endOf(covers);
  emit(surface, json, { schema: 'skein.resume-halt.v1', ...report }, (style) => [
    !over
      ? waitsFor(report)
      : `${id} is lifted: ${share === 100 || (!hasRuns && !isOfMesh(scope)) ? `${whole} may continue` : `${isOfMesh(scope) ? 'programs' : 'agents'} of ${whole} restart in stages: ${share} %, then 50 %, then all`}`,
    ...(still.length === 0 ? [] : ['also in force:', ...still.map((row) => `  ${rowText(row, style)}`)]),
    ...(over ? [`${style.paint('dim', 'next:')}  ${next}`] : []),
  ]);
  return 0;
}

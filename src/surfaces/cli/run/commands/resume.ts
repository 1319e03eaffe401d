/**
 * `skein resume`: lifts a halt by its id, or starts a new session of a run that stopped or whose
 * process died. Limits that are not given keep their values.
 */
import { chosenRun } from '../../../../operations/run-names.ts';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import { checkLimitTargets } from '../../../../features/runs/config/limits.ts';
import { FAIL_ON, LIMITS, LISTEN, type Parsed, REMOTE, usage } from '../../../shared/flags.ts';
import { operatorKeyPath } from '../../halt/halting.ts';
import { formatRaisedLimit, confirmRelaxation } from '../../confirmation.ts';
import { liftCommand, formatHalt } from '../../../shared/summary.ts';
import { resumeHalt } from '../../halt/lifting.ts';
import { superviseRun, createRunDisplay } from '../supervise.ts';
import { openState } from '../../../shared/home.ts';
import { type ExitCode, type Reply, type Surface, wantsJson } from '../../../shared/surface.ts';
import { dailyBudgetOptions } from '../../../../features/runs/config/request.ts';
import { continuedSettings, unrepeatedFlagNotes } from '../continuing.ts';

const RUN_ONLY_FLAGS = [
  ...Object.keys({ ...LIMITS, ...REMOTE, ...LISTEN, ...FAIL_ON }),
  'no-sandbox',
];

export async function resumeCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  if (flags.words[0]?.startsWith('halt/') === true) {
    const stray = flags.given.find((name) => RUN_ONLY_FLAGS.includes(name));
    if (stray === undefined) return resumeHalt(flags.words[0], flags, surface);
    throw new ProblemError(
      usage(`--${stray} applies to resuming a run, not to lifting a halt`, 'skein help resume')
        .problem,
    );
  }
  const json = wantsJson(surface, flags.on('json'));
  const runs = unwrap(await openState(flags, surface, { isForRun: flags.words.length === 0 }));
  if (flags.text('reason') !== null) {
    const misplaced = usage(
      '--reason applies to lifting a halt, not to resuming a run',
      'skein resume halt/N --reason TEXT',
    );
    throw new ProblemError(misplaced.problem);
  }
  const settings = unwrap(await continuedSettings(flags, surface, runs.repository));
  const run = await chosenRun(runs, flags.words[0]);
  if (!run.ok) {
    // If there is no such run, the user probably wants to lift a halt, so list the halts.
    const halts = await runs.halts();
    const rows = halts.ok ? halts.value : [];
    const next = rows.map(liftCommand).find((command) => command !== '') ?? run.problem.next;
    throw new ProblemError({
      kind: run.problem.kind,
      what: run.problem.what,
      details: rows.map(formatHalt),
      next,
    });
  }
  if (flags.all('limit').length > 0) {
    const read = await runs.read(run.value);
    unwrap(
      read.ok
        ? checkLimitTargets(
            flags,
            read.value.view.run.spec.agents.map(({ name }) => name),
          )
        : read,
    );
  }
  const { agentsMax, attemptsMax, wallTimeMs, costMax, allowances, failOn, failOnOpen } = settings;
  const newLimits = {
    agentsMax: agentsMax.value,
    attemptsMax: attemptsMax.value,
    wallTimeMs: wallTimeMs.value,
    costMax: costMax.value,
    ...dailyBudgetOptions(settings),
    allowances,
  };
  const raisedLimits = await runs.raised(run.value, newLimits);
  if (raisedLimits.ok && raisedLimits.value.length > 0) {
    const changes = [
      `this raises limits of run ${run.value}:`,
      ...raisedLimits.value.map((each) => `  ${formatRaisedLimit(each)}`),
    ];
    const refused = await confirmRelaxation(flags, surface, changes);
    if (refused !== null) throw new ProblemError(refused);
  }
  const live = unwrap(
    await runs.resume(run.value, newLimits, {
      failOn,
      listen: flags.number('listen'),
      key: operatorKeyPath(flags, surface),
      machines: flags.all('on'),
      by: surface.env['SKEIN_ON_BEHALF_OF'],
    }),
  );
  const repeated = [
    ...(flags.all('on').length > 0 ? ['--on'] : []),
    ...(flags.text('listen') === null ? [] : ['--listen']),
  ];
  const notes = unrepeatedFlagNotes(live.view(), repeated);
  // A person is told now, while the session can still be restarted with those flags.
  if (!json) for (const note of notes) surface.stderr.write(`skein: ${note}\n`);
  return superviseRun(live, createRunDisplay(surface, json), surface, {
    fleet: runs,
    json,
    failOnOpen,
    agentsFound: [],
    notes: json ? notes : [],
  });
}

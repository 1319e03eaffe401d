/**
 * Estimates a run that has tasks but no agent, by simulating it. The code and the JSON output call
 * this a *rehearsal*. It reports the expected time, attempts and cost, with every assumption. The
 * text says "would", because nothing was run.
 */
import { plural } from '../../../core/kernel/plural.ts';
import type { Problem } from '../../../platform/index.ts';
import type { Rehearsal } from '../../../features/runs/index.ts';
import type { Parsed } from '../../shared/flags.ts';
import { prepareRunFromFlags, type PreparedRun } from './request.ts';
import type { RehearsalDocument } from '../../shared/schema.ts';
import { type ExitCode, fail, streamStyle, type Surface } from '../../shared/surface.ts';
import { formatDuration } from '../../../core/kernel/duration.ts';
import { money, type Style, symbol, wrap } from '../../shared/terminal.ts';

const RECENT_RUNS_MAX = 5; // recent runs to search for measured check durations

/**
 * Simulates the run. Returns null if it has no tasks, or too many to simulate. Also returns null if
 * the run has an agent that may work on any task. (An agent's `only` restricts it to the tasks of
 * one goal.)
 */
export async function estimateRun({
  fleet: runs,
  prepared,
  file,
}: PreparedRun): Promise<RehearsalDocument | null> {
  const { agents, tasks } = prepared.spec;
  if (tasks.length === 0 || agents.some((agent) => agent.only === null)) return null;
  // Imported on demand, so that a run with an agent does not load it.
  const { rehearse, REHEARSAL_MODEL } = await import('../../../features/runs/index.ts');
  // The prices per attempt that `skein.yaml` declares, in millionths of a USD.
  const prices = Object.values(file.agents ?? {}).flatMap(({ price }) =>
    typeof price === 'number' ? [Math.round(price * 1e6)] : [],
  );
  const attemptPrice =
    prices.length === 0 ? null : { low: Math.min(...prices), high: Math.max(...prices) };
  const simulated = rehearse(prepared, await recentCheckDurations(runs), {
    ...REHEARSAL_MODEL,
    attemptPrice,
  });
  return simulated.ok ? estimateDocument(simulated.rehearsal) : null;
}

/** The duration of each check in milliseconds, from the baseline of the newest run that has one. */
async function recentCheckDurations(runs: PreparedRun['fleet']): Promise<Record<string, number>> {
  for (const { run } of (await runs.list()).slice(0, RECENT_RUNS_MAX)) {
    const found = await runs.read(run);
    const verdicts = found.ok ? (found.value.view.run.baseline?.verdicts ?? []) : [];
    if (verdicts.length > 0) {
      return Object.fromEntries(verdicts.map(({ check, durationMs }) => [check, durationMs]));
    }
  }
  return {};
}

/** Copies the result into its JSON form, in which a missing price or cost is `unknown`. */
function estimateDocument({ model, cost, ...rest }: Rehearsal): RehearsalDocument {
  const { makespanMs, attempts, wouldLand, wouldLandInTime, gate, byAgents } = rest;
  return {
    ...rest,
    gate: { ...gate },
    makespanMs: { ...makespanMs },
    attempts: { ...attempts },
    wouldLand: { ...wouldLand },
    wouldLandInTime: { ...wouldLandInTime },
    byAgents: byAgents.map((each) => ({ ...each })),
    model: {
      ...model,
      attemptPrice: model.attemptPrice === null ? 'unknown' : { ...model.attemptPrice },
    },
    cost: cost === null ? 'unknown' : { ...cost },
  };
}

/** Reports why the run did not start, together with its estimate. */
export async function failWithEstimate(
  ready: PreparedRun,
  problem: Problem,
  surface: Surface,
  json: boolean,
): Promise<ExitCode> {
  const rehearsal = await estimateRun(ready);
  if (rehearsal === null) return fail(surface, json, problem);
  if (!json) {
    surface.stdout.write(
      `${estimateLines(rehearsal, streamStyle(surface, surface.stdout)).join('\n')}\n\n`,
    );
  }
  return fail(surface, json, problem, { rehearsal });
}

/**
 * Reports a run that could not be prepared. If a prerequisite is missing, the run is prepared again
 * without its agents. If that works, only the agents were missing, and the report includes an
 * estimate.
 */
export async function failUnprepared(
  flags: Parsed,
  problem: Problem,
  surface: Surface,
  json: boolean,
): Promise<ExitCode> {
  const ready =
    problem.kind === 'missing'
      ? await prepareRunFromFlags(flags, surface, { withoutAgents: true })
      : null;
  return ready?.ok === true
    ? failWithEstimate(ready.value, problem, surface, json)
    : fail(surface, json, problem);
}

/**
 * Renders the estimate.
 * - `makespanMs` is the duration of the whole run, and `byAgents` has its median for each number of
 *   concurrent agents.
 * - `agentsThatPay` is the largest number of agents that still saves time.
 * - `model` holds the simulation's assumptions.
 * - `gate` describes the checks that one landing must pass.
 */
export function estimateLines(rehearsal: RehearsalDocument, style: Style): string[] {
  const { model, gate, tasks, makespanMs, attempts, wouldLand, wouldLandInTime, cost, byAgents } =
    rehearsal;
  const percent = (share: number): string => `${Math.round(share * 100)} %`;
  const dot = ` ${symbol(style, 'between')} `;
  const rows: readonly (readonly [string, string])[] = [
    [
      'time',
      `median ${formatDuration(makespanMs.p50)}, p90 ${formatDuration(makespanMs.p90)}, over ${plural(rehearsal.runs, 'simulated run')}`,
    ],
    ['attempts', `median ${attempts.p50}, p90 ${attempts.p90}`],
    [
      'would pass',
      `${wouldLand.p50} of ${plural(tasks, 'task')} (at least ${wouldLand.p10} in 90 % of runs); ${wouldLandInTime.p50} within the time limit`,
    ],
    [
      'cost',
      cost === 'unknown'
        ? 'unknown: no agent in skein.yaml declares a price'
        : `${money(cost.low)} to ${money(cost.high)}`,
    ],
    [
      'agents',
      `${byAgents.map((each) => `${each.agents}: ${formatDuration(each.makespanMs)}`).join(dot)}; more than ${rehearsal.agentsThatPay} would save little time`,
    ],
    [
      'assumed',
      `an attempt takes ${formatDuration(model.attemptMs)} unless its task has an estimate, and p90 is ${model.spread} times that; ` +
        `${percent(model.refusedShare)} are rejected by the checks, ${percent(model.failedShare)} end without a change; ` +
        (gate.checks === 0
          ? 'no checks; '
          : `the checks of one change take ${formatDuration(gate.ms)} (${gate.measured} of ${gate.checks} measured, the others ${formatDuration(model.checkMs)}); `) +
        `no conflicts; seed ${model.seed}`,
    ],
  ];
  const title = `${style.paint('strong', 'estimate')}  ${style.paint('dim', `${plural(tasks, 'task')}, ${plural(rehearsal.agentsAtOnce, 'concurrent agent')}; simulated, nothing was started`)}`;
  const width = Math.max(...rows.map(([name]) => name.length)) + 4;
  return [
    title,
    ...rows.flatMap(([name, text]) =>
      wrap(style, text, width).map((line, i) =>
        i === 0 ? `  ${name.padEnd(width - 2)}${line.trimStart()}` : line,
      ),
    ),
  ];
}

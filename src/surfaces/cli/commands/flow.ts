/**
 * `skein flow`: lists and shows flows, whether running or stopped. It also replays and fuzzes their
 * agents, and promotes or rolls back a canary. In a flow's status:
 *
 * - `release` is an agent's canary, and `edition` is the canary's version. The state `trying` means
 *   that it is still on trial.
 * - `whole` has the end-to-end figures of the flow, as opposed to those of one agent.
 * - `slo` is the target for the p95 latency.
 * - `letters` counts dead letters by agent.
 */
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { plural } from '../../../core/kernel/plural.ts';
import { isFleet } from '../../../features/fleet/brand.ts';
import type { Agent } from '../../../features/fleet/engine/definition/agent.ts';
import type { Fuzzed } from '../../../features/fleet/engine/testing/fuzz.ts';
import type { FlowSnapshot } from '../../../features/fleet/engine/inspection/inspect.ts';
import { flowAttention } from '../../../operations/attention.ts';
import type { Deployment } from '../../../operations/index.ts';
import { hostTarget } from '../../../operations/targets.ts';
import type { Outcome } from '../../../platform/index.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { flowDocument } from '../../shared/status-document.ts';
import { hint } from '../../shared/nearest.ts';
import { iso } from '../../shared/iso-time.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { type Cell, clean, type Style, symbol, table } from '../../shared/terminal.ts';
import { formatDuration } from '../../../core/kernel/duration.ts';
import { operate } from '../deployment.ts';

type AgentStatus = FlowSnapshot['status']['agents'][number];
type Release = AgentStatus['release'] & {};

/** A clustered fleet has no single process id. `nodes` lists where it runs. */
type LocatedFlow = FlowSnapshot & { readonly nodes?: readonly string[] };

const DATA_SHOWN_MAX = 300;
const ACTIONS = ['list', 'show', 'replay', 'fuzz', 'promote', 'rollback'];

export async function flowCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const [action = 'list', name = null] = flags.words;
  if (!ACTIONS.includes(action)) {
    throw new ProblemError({
      kind: 'usage',
      what: `unknown flow command "${action}"${hint(action, ACTIONS)}`,
      next: `skein flow [${ACTIONS.join('|')}] [flow]`,
    });
  }
  if (action === 'fuzz') return fuzz(name ?? undefined, flags, surface, json);
  // With `create`, the state directory need not exist, so that the output can name it and say that
  // it has no flows. `withoutRuns` avoids starting git.
  const target = { ...hostTarget(name), withoutRuns: true, create: true };
  return operate(flags, surface, target, (deployment) =>
    runSubcommand(deployment, flags, surface, json),
  );
}

async function runSubcommand(
  deployment: Deployment,
  flags: Parsed,
  surface: Surface,
  json: boolean,
): Promise<ExitCode> {
  const [action = 'list', name, argument] = flags.words;
  const failUsage = (what: string, next: string): ExitCode =>
    fail(surface, json, usage(what, next).problem);
  const found = await deployment.flows();
  const { flows, unreadable } = found;
  const home = deployment.kind === 'directory' ? deployment.home : null;
  const place = home ?? 'the cluster';
  if (action === 'list') {
    const document = { schema: 'skein.flows.v1', home, flows: flows.map(flowDocument), unreadable };
    emit(surface, json, document, (style) => listText(flows, unreadable, place, style));
    return 0;
  }
  if (name === undefined) {
    return failUsage(`skein flow ${action} needs the name of a flow`, 'skein flow');
  }
  const flow = flows.find((one) => one.name === name);
  if (flow === undefined) {
    const names = flows.map((one) => one.name);
    return failUsage(
      `there is no flow ${name} in ${place}${hint(name, names)}`,
      names.length === 0 ? 'skein flow --home DIR' : 'skein flow',
    );
  }
  if (action === 'show') {
    emit(surface, json, { schema: 'skein.flow.v1', home, ...flowDocument(flow) }, (style) =>
      flowText(flow, style),
    );
    return 0;
  }
  if (action === 'replay') {
    return home === null
      ? failUsage(
          `skein flow replay reads a state directory, and ${name} runs in a cluster`,
          'skein explain MESSAGE',
        )
      : replay(
          { name, isOfFleet: (await deployment.fleet(name))?.outline.isFleet === true },
          home,
          argument,
          flags,
          surface,
          json,
        );
  }
  const to = action === 'promote' ? 'promoted' : 'rolled-back';
  const agent = flow.status.agents.find((one) => one.name === argument);
  if (agent?.release == null) {
    const open = flow.status.agents.flatMap((one) => (one.release === null ? [] : [one.name]));
    const what =
      open.length === 0
        ? 'none of its agents has a canary'
        : `agents with a canary: ${open.join(', ')}`;
    return failUsage(
      `${action} requires an agent of ${name} that has a canary: ${what}`,
      `skein flow show ${name}`,
    );
  }
  const { release } = agent;
  if (to === 'promoted' && release.state !== 'promoted') {
    const consequence = `version ${versionLabel(release)} of ${agent.name} will receive all messages: ${formatCanaryState(release)}`;
    // Asks the user to confirm a promotion. A rollback needs no confirmation.
    // `status` loads this file for its tables.
    const { confirmRelaxation } = await import('../confirmation.ts');
    const refused = await confirmRelaxation(flags, surface, [consequence]);
    if (refused !== null) throw new ProblemError(refused);
  }
  const by = surface.env['USER'] ?? 'operator';
  const decided = unwrap(
    await found.decide(name, { agent: agent.name, version: release.edition }, to, by),
  );
  const document = {
    schema: 'skein.flow-decided.v1',
    flow: name,
    agent: agent.name,
    edition: release.edition,
    to,
    done: decided,
  };
  const who = to === 'promoted' ? `version ${versionLabel(release)}` : 'the stable version';
  const when = decided === 'live' ? 'from now on' : `when ${name} is next opened`;
  emit(surface, json, document, () => [
    `${clean(agent.name)}: ${clean(who)} receives all messages ${when}`,
  ]);
  return 0;
}

/** Imports the user's module with `load`. */
async function loadModule<T>(file: string, example: string, load: () => Promise<T>): Promise<T> {
  try {
    return await load();
  } catch (error) {
    throw new ProblemError({
      kind: 'missing',
      what: `cannot load ${file}: ${(error as Error).message}`,
      next: example,
    });
  }
}

/** The agents of a module, or only the one that `--agent` names. */
function chosenAgents(
  agents: readonly Agent[],
  file: string,
  flags: Parsed,
  example: string,
): Outcome<readonly Agent[]> {
  const only = flags.text('agent');
  const chosen = agents.filter(({ plan }) => only === null || plan.name === only);
  if (chosen.length > 0) return { ok: true, value: chosen };
  const names = agents.map(({ plan }) => plan.name);
  return usage(
    only === null
      ? `${file} exports no agent`
      : `${file} exports no agent ${only}${hint(only, names)}`,
    example,
  );
}

/**
 * `skein flow fuzz`: sends generated messages to each agent, and reports errors and nondeterminism.
 */
async function fuzz(
  file: string | undefined,
  flags: Parsed,
  surface: Surface,
  json: boolean,
): Promise<ExitCode> {
  const example = 'skein flow fuzz ./agents.ts';
  if (file === undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: 'fuzz requires a module that exports agents',
      next: example,
    });
  }
  const messages = flags.number('messages') ?? 2000;
  const { importAgents } = await import('../../../features/fleet/engine/testing/replay.ts');
  const exported = await loadModule(file, example, () => importAgents(resolve(surface.cwd, file)));
  const chosen = unwrap(chosenAgents(exported, file, flags, example));
  const { fuzzAgent } = await import('../../../features/fleet/engine/testing/fuzz.ts');
  const seed = flags.text('seed') ?? '1';
  const agents: Fuzzed[] = [];
  for (const agent of chosen) agents.push(await fuzzAgent(agent, { seed, messages }));
  const hasPassed = agents.every(({ findings }) => findings.length === 0);
  emit(surface, json, { schema: 'skein.flow-fuzz.v1', seed, agents }, (style) =>
    agents.flatMap(({ agent, messages: done, findings }) => [
      `${style.paint(findings.length === 0 ? 'strong' : 'alarm', clean(agent))}  ${plural(done, 'message')}: ${findings.length === 0 ? 'no errors, deterministic' : plural(findings.length, 'finding')}`,
      ...findings.flatMap(({ what, messages: row }) => [
        `  ${symbol(style, 'refused')} ${clean(what)}`,
        ...row.map(({ type, data }) =>
          style.paint(
            'dim',
            `    ${clean(type)} ${clean(JSON.stringify(data)).slice(0, DATA_SHOWN_MAX)}`,
          ),
        ),
      ]),
    ]),
  );
  return hasPassed ? 0 : 1;
}

/**
 * `skein flow replay`: runs the fleet or the agents in `file` on the flow's recorded messages, and
 * reports results that differ.
 */
async function replay(
  { name, isOfFleet }: { readonly name: string; readonly isOfFleet: boolean },
  home: string,
  file: string | undefined,
  flags: Parsed,
  surface: Surface,
  json: boolean,
): Promise<ExitCode> {
  const example = `skein flow replay ${name} ./agents.ts`;
  if (file === undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: 'replay requires a module that exports agents and does not open the flow',
      next: example,
    });
  }
  const { exportedAgents, isSystemAgent, replayFlow } =
    await import('../../../features/fleet/engine/index.ts');
  const exported = await loadModule(file, example, async () =>
    isOfFleet
      ? (await import('../fleet/load.ts')).importModule(file, surface.cwd)
      : ((await import(pathToFileURL(resolve(surface.cwd, file)).href)) as Readonly<
          Record<string, unknown>
        >),
  );
  // A compiler that targets CommonJS puts the default export under `default.default`.
  const nested = (exported['default'] as typeof exported | null | undefined)?.['default'];
  const fleets = [exported['default'], nested, ...Object.values(exported)].filter(isFleet);
  const fleet = fleets.find((one) => one.name === name);
  const agents =
    fleet?.agents.filter(({ plan }) => !isSystemAgent(plan.name)) ?? exportedAgents(exported);
  if (agents.length === 0 && fleets.length > 0) {
    throw new ProblemError({
      kind: 'usage',
      what: `${file} exports the fleet ${fleets[0]!.name}, not ${name}`,
      next: example,
    });
  }
  const chosen = unwrap(chosenAgents(agents, file, flags, example));
  // `--next` runs every message through its agent's canary version.
  const next = flags.on('next');
  const range = {
    from: flags.number('from') ?? 0,
    to: flags.number('to') ?? Number.MAX_SAFE_INTEGER,
  };
  if (range.from > range.to) {
    throw new ProblemError({ kind: 'usage', what: '--from is later than --to', next: example });
  }
  const replayAgents = isOfFleet
    ? (await import('../../../features/fleet/replay.ts')).replayAgents
    : replayFlow;
  const options = { home, canary: next, ...range };
  const agent = flags.text('agent');
  const replaying =
    fleet?.replay(agent === null ? options : { ...options, agent }) ??
    replayAgents({ ...options, name, agents: chosen });
  const result = await replaying.catch((error: unknown) => {
    // Recognized by its code, because the fleet may come from another copy of this package.
    const { code, message } = error as Error & { readonly code?: string };
    throw code === 'busy'
      ? new ProblemError({ kind: 'refused', what: message, next: flags.commandLine() })
      : error;
  });
  const { messages, missing, first, prunedBefore, failing = [] } = result;
  // `failing` lists the unfinished messages that would fail. `result.differing` includes them, but
  // they are reported separately.
  const differing = result.differing - failing.length;
  const document = {
    schema: 'skein.flow-replay.v1',
    flow: name,
    agents: chosen.map(({ plan }) => plan.name),
    next,
    ...result,
  };
  emit(surface, json, document, (style) => [
    `${style.paint(differing === 0 ? 'strong' : 'alarm', name)}  ${plural(messages, 'message')} replayed: ${differing === 0 ? 'outputs and state are identical' : `${differing} had a different result`}`,
    ...(first === null
      ? []
      : [
          `  first     ${clean(first.agent)} with ${clean(first.took)} ${clean(first.message)}, ${iso(first.at)}`,
          `  recorded  ${clean(first.expected)}`,
          `  replayed  ${clean(first.actual)}`,
        ]),
    ...failing.map(({ agent: handler, message, error }) =>
      style.paint(
        'alarm',
        clean(`  the open message ${message} of ${handler} would fail: ${error}`),
      ),
    ),
    ...(missing === 0
      ? []
      : [style.paint('dim', `  ${plural(missing, 'message')} skipped: too old for the journal`)]),
    ...(prunedBefore === undefined
      ? []
      : [style.paint('dim', `  history before ${iso(prunedBefore)} was pruned`)]),
  ]);
  return result.differing === 0 ? 0 : 1;
}

/** Describes where the flow runs. Returns null if it is not running. */
function runsOn({ pid, nodes = [] }: LocatedFlow): string | null {
  return pid !== null ? `process ${pid}` : nodes.length > 0 ? plural(nodes.length, 'node') : null;
}

const formatCount = (value: number): string => value.toLocaleString('en-US');
const sum = (
  agents: readonly AgentStatus[],
  what: 'done' | 'failed' | 'waiting' | 'running' | 'suspended' | 'awaitingApproval',
): number => agents.reduce((all, agent) => all + agent[what], 0);

/**
 * Returns the version without its hash, such as `2` for `2 a1b2c3d4`. The hash only
 * distinguishes different source code under the same version.
 */
function versionLabel({ edition: version }: Release): string {
  return version.slice(0, version.lastIndexOf(' '));
}

/**
 * Describes a canary's results. `next` has the message counts of the canary, and `now` those of the
 * stable version.
 */
function formatCanaryState({ state, share, next, now, why }: Release): string {
  const formatCounts = ({ tried, failed, late }: Release['now']): string =>
    `${formatCount(tried)} attempted, ${formatCount(failed)} failed, ${formatCount(late)} late`;
  const counts = `${formatCounts(next)}; stable version: ${formatCounts(now)}`;
  return state === 'trying' ? `${share} % of the messages: ${counts}` : `${why}. ${counts}`;
}

function formatFlowState(flow: LocatedFlow, style: Style): string {
  const on = runsOn(flow);
  if (on === null) return style.paint('dim', `not running; as of ${iso(flow.asOf)}`);
  return style.paint(flow.halt === null ? 'dim' : 'alarm', `${flow.halt ?? 'running'}, ${on}`);
}

/** Right-aligns the columns from `from` up to, but not including, `to`. */
function alignRight(
  rows: readonly (readonly Cell[])[],
  from: number,
  to: number,
): readonly (readonly Cell[])[] {
  const width = (column: number): number =>
    Math.max(...rows.map((row) => row[column]!.text.length));
  return rows.map((row) =>
    row.map((cell, i) =>
      i >= from && i < to ? { ...cell, text: cell.text.padStart(width(i)) } : cell,
    ),
  );
}

function statisticsRow(
  name: string,
  agents: readonly AgentStatus[],
  dead: number,
  time: Pick<AgentStatus, 'p95' | 'slo'>,
  held = 0,
): Cell[] {
  const failed = sum(agents, 'failed');
  const isLate = time.slo !== null && time.p95 !== null && time.p95 > time.slo;
  const target = time.slo === null ? '' : ` (target ${formatDuration(time.slo)})`;
  return [
    { text: clean(name), tone: 'strong' },
    { text: formatCount(sum(agents, 'done')) },
    {
      text: formatCount(
        held +
          sum(agents, 'waiting') +
          sum(agents, 'running') +
          sum(agents, 'suspended') +
          sum(agents, 'awaitingApproval'),
      ),
      tone: 'dim',
    },
    { text: formatCount(failed), tone: 'dim' },
    { text: formatCount(dead), tone: dead > 0 ? 'alarm' : 'dim' },
    {
      text: time.p95 === null ? '-' : `${formatDuration(time.p95)}${target}`,
      tone: isLate ? 'alarm' : 'dim',
    },
  ];
}

const COLUMN_HEADINGS = ['done', 'open', 'failed attempts', 'dead letters', 'p95'].map(
  (text): Cell => ({ text, tone: 'dim' }),
);

function listText(
  flows: readonly FlowSnapshot[],
  unreadable: readonly string[],
  home: string,
  style: Style,
): string[] {
  const lines = unreadable.map((line) => style.paint('alarm', clean(line)));
  if (flows.length === 0) {
    return [
      ...lines,
      `there are no flows in ${home}`,
      `${style.paint('dim', 'next:')}  skein flow --home DIR`,
    ];
  }
  return [
    ...lines,
    ...flowTable(flows, style),
    '',
    `${style.paint('dim', 'next:')}  skein flow show ${flows[0]!.name}`,
  ];
}

/**
 * Renders a table with a row per flow. `fleets` names the flows that are fleets, which the heading
 * counts separately.
 */
export function flowTable(
  flows: readonly FlowSnapshot[],
  style: Style,
  fleets: readonly string[] = [],
): string[] {
  const rows = flows.map((flow): Cell[] => {
    const { agents, whole, heldToolCalls = 0, heldOutputs = 0 } = flow.status;
    const dead = Object.values(flow.letters).reduce((all, one) => all + one, 0);
    const versions = agents.flatMap(({ name, release }) =>
      release?.state === 'trying' ? [`${name} ${versionLabel(release)}: ${release.share} %`] : [],
    );
    const state =
      runsOn(flow) === null
        ? `as of ${iso(flow.asOf).slice(0, 16).replace('T', ' ')}`
        : (flow.halt ?? 'running');
    return [
      ...statisticsRow(flow.name, agents, dead, whole, heldToolCalls + heldOutputs),
      { text: state, tone: runsOn(flow) === null ? 'dim' : flow.halt === null ? 'plain' : 'alarm' },
      { text: clean(versions.join(', ')), tone: 'conflict' },
    ];
  });
  const kinds = [
    [fleets.length, 'fleet'],
    [flows.length - fleets.length, 'flow'],
  ] as const;
  const title = kinds
    .flatMap(([number, kind]) => (number === 0 ? [] : [plural(number, kind)]))
    .join(', ');
  const head = [
    { text: title, tone: 'dim' } as const,
    ...COLUMN_HEADINGS,
    { text: '' },
    { text: '' },
  ];
  return table(style, alignRight([head, ...rows], 1, 6), [7], 0);
}

export function agentTable({ status: { agents }, letters }: FlowSnapshot, style: Style): string[] {
  const rows = agents.map((agent) =>
    statisticsRow(agent.name, [agent], letters[agent.name] ?? 0, agent),
  );
  // Skein's own agents and removed agents have dead letters too, and the fleet's total counts them.
  const unlisted = Object.entries(letters).filter(
    ([name]) => !agents.some((agent) => agent.name === name),
  );
  const otherLetters = unlisted.reduce((total, [, count]) => total + count, 0);
  if (otherLetters > 0) {
    rows.push(statisticsRow('(others)', [], otherLetters, { p95: null, slo: null }));
  }
  const head = [{ text: plural(agents.length, 'agent'), tone: 'dim' } as const, ...COLUMN_HEADINGS];
  return table(style, alignRight([head, ...rows], 1, 6), []);
}

function flowText(flow: FlowSnapshot, style: Style): string[] {
  const { agents, whole } = flow.status;
  const attention = flowAttention(flow).map(({ what, next }) =>
    style.paint('alarm', clean(`  ${what} (${next})`)),
  );
  const releases = agents.flatMap(({ name, release }) => {
    if (release === null) return [];
    // The glyphs are named after the task states of a run, and are only shapes here.
    const mark =
      release.state === 'rolled-back'
        ? 'refused'
        : release.state === 'promoted'
          ? 'success'
          : 'working';
    const tone = release.state === 'rolled-back' ? 'alarm' : 'plain';
    return [
      `  ${style.paint(tone, `${symbol(style, mark)} ${clean(name)} version ${clean(versionLabel(release))}`)}  ${release.state === 'trying' ? 'canary' : release.state} since ${iso(release.since)}`,
      `    ${style.paint('dim', clean(formatCanaryState(release)))}`,
    ];
  });
  const canaryAgent = agents.find(({ release }) => release?.state === 'trying');
  const dead = Object.keys(flow.letters).length > 0;
  const next = [
    ...(canaryAgent === undefined
      ? []
      : [`skein flow promote ${flow.name} ${canaryAgent.name} (or rollback)`]),
    ...(dead ? [`skein dlq --run flow/${flow.name}`] : []),
  ];
  return [
    `${style.paint('strong', clean(flow.name))}  ${formatFlowState(flow, style)}`,
    ...(whole.p95 === null
      ? []
      : [
          style.paint(
            'dim',
            `  end to end: ${formatCount(whole.done)} completed, p95 ${formatDuration(whole.p95)}${whole.slo === null ? '' : ` (target ${formatDuration(whole.slo)})`}`,
          ),
        ]),
    '',
    ...agentTable(flow, style),
    ...(attention.length === 0 ? [] : ['', ...attention]),
    ...(releases.length === 0 ? [] : ['', ...releases]),
    ...(next.length === 0
      ? []
      : ['', ...next.map((line) => `${style.paint('dim', 'next:')}  ${line}`)]),
  ];
}

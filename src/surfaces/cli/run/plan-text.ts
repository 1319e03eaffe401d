/**
 * Renders a run's plan for `skein plan`: the task order, time estimates, critical path, limits and
 * every command that would run. Also renders the short summary before a run starts. Does no I/O.
 */
import { plural } from '../../../core/kernel/plural.ts';
import type { Prepared } from '../../../features/runs/index.ts';
import type { work } from '../../../features/runs/contracts/index.ts';
import type { Settings } from '../config/config.ts';
import { maxAttemptCount } from '../../shared/summary.ts';
import {
  bytes,
  type Cell,
  clean,
  clock,
  money,
  type Style,
  symbol,
  table,
  wrap,
} from '../../shared/terminal.ts';
import {
  formatDuration,
  formatTimeLimit,
  NO_TIME_LIMIT_MS,
} from '../../../core/kernel/duration.ts';
import { jobLines } from './job-text.ts';
import { titleBeside } from '../../shared/titles.ts';

/**
 * Renders the full plan. Each limit is followed by the source of its setting (`from`), unless it is
 * a default. In the data:
 * - `limits.each` applies to each attempt, and `limits.all` to the whole run.
 * - A probe's `says` describes what it looks for.
 * - `plan.makespanMs` is the estimated duration, and `plan.swarm.why` explains whether parallel
 *   agents pay off.
 * - The `senior` agent gets one more attempt at a task that the others have failed.
 */
export function planText(prepared: Prepared, settings: Settings, style: Style): string[] {
  const { spec, plan } = prepared;
  const lines: string[] = [];
  const addHeading = (text: string, rest = ''): void => {
    if (lines.length > 0) lines.push('');
    lines.push(
      `${style.paint('strong', text)}${rest === '' ? '' : `  ${style.paint('dim', rest)}`}`,
    );
  };
  addHeading('plan', `on ${spec.base.slice(0, 9)}; nothing was started`);
  if (plan.tasks.length === 0) {
    const searches = spec.probes.map((probe) => clean(probe.says));
    const words =
      searches.length === 0
        ? 'run the checks and report failures'
        : `run the checks, then look for ${searches.join('; ')}`;
    lines.push(
      ...wrap(
        style,
        `${spec.skipped === undefined ? 'no tasks' : 'every task is skipped'}: a run would ${words}`,
        2,
      ),
    );
  }
  const rows = plan.tasks
    .toSorted((a, b) => a.order - b.order)
    .map((task) => [
      { text: String(task.order + 1), tone: 'dim' as const },
      { text: clean(task.id), tone: task.critical ? ('strong' as const) : ('plain' as const) },
      { text: titleBeside(task.id, task.title) },
      { text: task.agent ?? task.route?.agent ?? 'any', tone: 'dim' as const },
      { text: `${clock(task.start)}-${clock(task.finish)}`, tone: 'dim' as const },
      {
        text: task.needs.length === 0 ? '' : `after ${task.needs.map(clean).join(', ')}`,
        tone: 'dim' as const,
      },
    ]);
  const header = ['', 'task', '', 'agent', 'estimate', ''].map((text) => ({
    text,
    tone: 'dim' as const,
  }));
  // The title, in column 2, is narrowed if the table is too wide.
  if (rows.length > 0) lines.push(...table(style, [header, ...rows], [2]));
  if (plan.tasks.length > 0) {
    const arrow = style.unicode ? ' → ' : ' -> ';
    lines.push(...wrap(style, `critical path: ${plan.criticalPath.map(clean).join(arrow)}`, 2));
    const faster =
      plan.makespanMs < plan.sequentialMs
        ? ` (${formatDuration(plan.sequentialMs)} with one agent)`
        : '';
    lines.push(
      ...wrap(
        style,
        `estimated time: ${formatDuration(plan.makespanMs)} with ${plural(plan.agentsAtOnce, 'concurrent agent')}${faster}`,
        2,
      ),
    );
    lines.push(...wrap(style, plan.swarm.why, 2));
  }
  if (spec.routing !== undefined && plan.tasks.length > 0) {
    const { strategy, senior } = spec.routing;
    addHeading(
      'routing',
      `${strategy}${senior === undefined ? '' : `, senior agent ${clean(senior.agent)}`}`,
    );
    const reasons = Map.groupBy(plan.tasks, ({ route }) => `${route?.agent}: ${route?.detail}`);
    for (const [reason, tasks] of reasons) {
      lines.push(
        ...wrap(
          style,
          `${tasks.length === 1 ? clean(tasks[0]!.id) : plural(tasks.length, 'task')} to ${clean(reason)}`,
          2,
        ),
      );
    }
  }

  if (spec.evidence !== undefined) {
    addHeading('evidence', spec.evidence.depth);
    const { least = 0, most = 0 } = plan.attempts ?? {};
    const demands = evidenceDemands(spec.evidence);
    if (demands.length > 0 && most > 0) {
      demands.push(`${least} to ${plural(most, 'attempt')} in all`);
    }
    if (spec.reviewer !== undefined) {
      demands.push(`and a review of each change by ${clean(spec.reviewer.name)}`);
    }
    lines.push(...demands.flatMap((text) => wrap(style, text, 2)));
  }

  addHeading('limits');
  const { limits } = spec;
  lines.push(
    ...table(
      style,
      [
        limitRow('time', formatTimeLimit(limits.wallTime), settings.wallTimeMs.from),
        limitRow('concurrent agents', String(limits.agentsMax), settings.agentsMax.from),
        limitRow('attempts per task', formatTaskAttempts(prepared), settings.attemptsMax.from),
        limitRow(
          'cost',
          formatBudget(limits) ?? 'no limit (set one with --max-cost USD)',
          settings.costMax.from,
        ),
        ...(prepared.costDayMax === undefined
          ? []
          : [
              limitRow(
                'cost per 24 hours',
                `${money(prepared.costDayMax)} for all runs`,
                settings.costDayMax.from,
              ),
            ]),
        ...RESOURCE_LIMITS.flatMap(([what, name, text]) => {
          const each = limits.each?.[what];
          const all = limits.all?.[what];
          const words = [
            each === undefined ? '' : `${text(each)} per attempt`,
            all === undefined ? '' : `${text(all)} per run`,
          ];
          const amounts = words.filter((word) => word !== '').join(', ');
          return amounts === '' ? [] : [limitRow(name, amounts, 'default')];
        }),
        ...(limits.agents ?? []).map((own) =>
          limitRow(`agent ${own.name}`, formatAgentLimits(own), 'default'),
        ),
        limitRow('sandbox', formatSandbox(prepared), 'default'),
      ],
      [2, 1],
    ),
  );

  const granted = grantRows(spec);
  if (granted.length > 0) addHeading('allowed');
  const labelWidth = Math.max(0, ...granted.map(([label]) => label.length));
  for (const [label, values] of granted) {
    lines.push(`  ${label.padEnd(labelWidth)}  ${clean(values.join(', '))}`);
  }

  const { jobs = [] } = prepared;
  if (jobs.length > 0) addHeading('jobs');
  lines.push(...jobs.flatMap((job) => jobLines(job, style)));

  const steps = new Set(spec.checks.flatMap(({ name, step }) => (step === undefined ? [] : name)));
  const commands = prepared.commands.filter(
    ({ what, name }) => what !== 'check' || !steps.has(name),
  );
  const all =
    steps.size === 0
      ? 'everything that the run would start'
      : 'everything else that the run would start';
  addHeading('commands', commands.length === 0 ? 'none' : all);
  // Commands are never truncated, because the user must be able to review each one in full.
  const width = Math.max(0, ...commands.map((command) => command.what.length));
  for (const command of commands) {
    const name =
      clean(command.name) === clean(command.command)
        ? ''
        : style.paint('dim', `${clean(command.name)}: `);
    lines.push(
      `  ${style.paint('dim', command.what.padEnd(width))}  ${name}${clean(command.command)}  ${style.paint('dim', clean(command.source))}`.trimEnd(),
    );
  }
  lines.push(...agentsOnPathLines(prepared, style, addHeading));
  for (const note of prepared.notes) lines.push('', ...wrap(style, `note: ${clean(note)}`, 0));
  return lines;
}

function formatSandbox({ spec, refusal }: Prepared): string {
  if (refusal !== undefined) return 'not available: the run would be refused';
  return spec.sandbox === 'none' ? 'none: git changes are only detected' : spec.sandbox;
}

/** What the run permits beyond the defaults. Like commands, these are never truncated. */
function grantRows({
  allow = [],
  tasks,
  access,
  passEnv,
}: Prepared['spec']): (readonly [string, readonly string[]])[] {
  const rows: (readonly [string, readonly string[]])[] = [
    ['without review', allow],
    ...tasks.map(
      ({ id, allow: own = [] }) =>
        ['without review', own.length === 0 ? [] : [`${own.join(', ')} (task ${id})`]] as const,
    ),
    ['hidden paths', access?.read ?? []],
    ['ignored files', access?.files ?? []],
    ['.worktreeinclude', access?.included ?? []],
    ['local services', access?.services ?? []],
    ['variables', passEnv],
  ];
  return rows.filter(([, values]) => values.length > 0);
}

function agentsOnPathLines(
  prepared: Prepared,
  style: Style,
  addHeading: (text: string, rest: string) => void,
): string[] {
  if (prepared.agentsFound.length === 0) return [];
  addHeading('agents on PATH', 'started only if you select them, because they cost money');
  return prepared.agentsFound.flatMap((agent) => [
    `  --agent ${agent.name}`,
    style.paint('dim', `      ${agent.command}`),
  ]);
}

/** A one-paragraph summary of the tasks and limits, printed before anything costs money. */
export function preamble(prepared: Prepared, style: Style): string[] {
  const {
    limits,
    tasks,
    agents,
    reviewer,
    routing,
    evidence,
    allow = [],
    hold = [],
    quarantine,
  } = prepared.spec;
  if (tasks.length === 0) return [];
  const known = formatBudget(limits);
  const cap = known === null ? 'no cost limit' : `at most ${known}`;
  const total = maxAttemptCount(prepared);
  const perTask = prepared.plan.attempts?.perTask ?? limits.attemptsMax;
  const workers = agents.filter(
    ({ name }) => evidence?.reproduce?.reserved !== true || name !== evidence.reproduce.agent,
  );
  const dot = ` ${symbol(style, 'between')} `;
  const text = [
    plural(tasks.length, 'task'),
    `${plural(prepared.plan.agentsAtOnce, 'concurrent agent')} (${workers.map((agent) => agent.name).join(', ')})`,
    `at most ${plural(perTask, 'attempt')}${total === perTask ? '' : ` per task (${total} in all)`}`,
    limits.wallTime === NO_TIME_LIMIT_MS
      ? 'no time limit'
      : `at most ${formatDuration(limits.wallTime)}`,
    cap,
    ...(limits.day === undefined ? [] : [`${money(limits.day.max)} a day for all runs`]),
    `sandbox ${prepared.spec.sandbox}`,
    ...(evidence === undefined ? [] : [`evidence ${evidence.depth}`, ...evidenceDemands(evidence)]),
    ...(routing?.senior === undefined ? [] : [`escalates to ${routing.senior.agent}`]),
    ...(reviewer === undefined ? [] : [`reviewed by ${reviewer.name}`]),
    ...(hold.length === 0 ? [] : [`held for review: ${hold.join(', ')}`]),
    ...(quarantine === undefined
      ? []
      : [`quarantine until an agent has ${plural(quarantine, 'accepted change')}`]),
    ...(allow.length === 0 ? [] : [`without review: ${allow.join(', ')}`]),
  ].join(dot);
  return [
    ...wrap(style, text, 0),
    ...prepared.notes.flatMap((note) => wrap(style, `note: ${clean(note)}`, 0)),
  ];
}

function evidenceDemands({
  reproduce,
  candidates,
  require: label,
}: work.EvidenceSettings): string[] {
  return [
    ...(reproduce === undefined
      ? []
      : [`reproduction by ${clean(reproduce.agent ?? "each task's agent")}`]),
    ...(candidates === undefined ? [] : [`${candidates} candidates per task`]),
    ...(label === undefined ? [] : [`requires ${label}`]),
  ];
}

function formatTaskAttempts({ spec, plan }: Prepared): string {
  const { attemptsMax } = spec.limits;
  const extra = (plan.attempts?.perTask ?? attemptsMax) - attemptsMax;
  return extra === 0 ? String(attemptsMax) : `${attemptsMax}, plus ${extra} for evidence`;
}

/** The resource limits to show, each as its field, its label and a formatter. */
const RESOURCE_LIMITS = [
  ['tokens', 'tokens', (value: number) => `${Math.round(value / 1e5) / 10} M`],
  ['memory', 'memory', bytes],
  ['processes', 'processes', String],
  ['files', 'open files', String],
] as const;

function formatAgentLimits({ atOnce, wallTime, cost, ...own }: work.AgentAllowance): string {
  return [
    atOnce === undefined ? '' : `${atOnce} concurrent`,
    wallTime === undefined ? '' : formatDuration(wallTime),
    cost === undefined ? '' : money(cost),
    ...RESOURCE_LIMITS.map(([what, name, text]) =>
      own[what] === undefined ? '' : `${text(own[what])} ${name}`,
    ),
  ]
    .filter((word) => word !== '')
    .join(', ');
}

function formatBudget({ costMax, all }: work.Limits): string | null {
  const limit = costMax ?? all?.cost ?? null;
  return limit === null ? null : money(limit);
}

function limitRow(name: string, value: string, from: string): Cell[] {
  return [{ text: name }, { text: value }, { text: from === 'default' ? '' : from, tone: 'dim' }];
}

/**
 * `skein plan --from`: has an agent draft a task file from a specification, and shows the drafted
 * tasks and the cost.
 */
import { relative } from 'node:path';
import { plural } from '../../../core/kernel/plural.ts';
import type { PlanDraft } from '../../../features/runs/index.ts';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import { EVIDENCE, type Parsed } from '../../shared/flags.ts';
import { emit, EXIT, type ExitCode, skeinFile, type Surface } from '../../shared/surface.ts';
import { clean, costAmount, type Style } from '../../shared/terminal.ts';
import { buildRunRequest, resolveSettings } from '../config/config.ts';
import { checkLimitTargets } from '../../../features/runs/config/limits.ts';

/** Flags that select or route the work of a run, and so do not apply to a draft. */
const RUN_ONLY = [
  'message',
  'attach',
  'goal',
  'on',
  'allow',
  'hold',
  'quarantine',
  'reviewer',
  'routing',
  'senior',
  ...Object.keys(EVIDENCE),
];

export async function draftTasks(
  flags: Parsed,
  surface: Surface,
  json: boolean,
): Promise<ExitCode> {
  const extra = RUN_ONLY.find(
    (name) => flags.all(name).length > 0 || flags.text(name) !== null || flags.on(name),
  );
  if (extra !== undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: `--from cannot be combined with --${extra}`,
      next: `remove --${extra}`,
    });
  }
  if (flags.words.length > 0) {
    throw new ProblemError({
      kind: 'usage',
      what: '--from writes a task file and reads none',
      next: `use --out ${shellWord(flags.words[0]!)}`,
    });
  }
  const runs = unwrap(await surface.openRuns(surface.cwd));
  const file = unwrap(await skeinFile(runs.repository));
  const settings = unwrap(resolveSettings(flags, surface.env, file));
  const request = unwrap(buildRunRequest(surface.cwd, flags, surface.env, file, settings));
  const { agents, agentsDefined } = request;
  unwrap(checkLimitTargets(flags, [...agents.map(({ name }) => name), ...agentsDefined]));

  const interrupt = new AbortController();
  let stopListening: (() => void) | undefined;
  const onAttempt = (attempt: number, errors: readonly string[]): void => {
    // Signals are handled only from the first attempt on. Until then nothing has been spent, so a
    // signal may simply end the process. That also interrupts a read of standard input.
    stopListening ??= surface.onSignal(() => interrupt.abort());
    const lines = [
      ...errors.map((error) => `  ${error}`),
      `agent ${agents[0]!.name} is drafting (attempt ${attempt})`,
    ];
    if (surface.stderr.isTTY) surface.stderr.write(`${lines.map(oneLine).join('\n')}\n`);
  };
  const options = {
    from: flags.text('from')!,
    out: flags.text('out') ?? 'tasks.md',
    force: flags.on('force'),
  };
  const draft = unwrap(
    await runs
      .draft(request, { ...options, signal: interrupt.signal, onAttempt })
      .finally(() => stopListening?.()),
  );
  const exit = draft.problem === null ? 0 : EXIT[draft.problem.kind];
  const agent = flags.all('agent').map((name) => ` --agent ${shellWord(name)}`).join(''); // prettier-ignore
  emit(surface, json, { schema: 'skein.plan-draft.v1', ok: exit === 0, exit, ...draft }, (style) =>
    draftLines(draft, surface.cwd, agent, style),
  );
  return exit;
}

/**
 * Renders the drafted tasks, or the problem. After a failure, `draft.kept` is the path at which the
 * last draft was saved. `cost.unknown` is nonzero if some of the cost was not reported.
 */
function draftLines(draft: PlanDraft, cwd: string, agentFlag: string, style: Style): string[] {
  const { problem, tasks } = draft;
  const displayPath = (path: string): string => oneLine(shellWord(relative(cwd, path)));
  const labelled = (word: string, text: string): string =>
    `${style.paint('dim', `${word}:`.padEnd(6))} ${oneLine(text)}`;
  const common = [
    ...draft.notes.map((note) => labelled('note', note)),
    labelled('cost', formatDraftCost(draft)),
  ];
  if (problem !== null) {
    return [
      `${style.paint('alarm', 'skein:')} ${oneLine(problem.what)}`,
      ...problem.details.map((line) => `  ${oneLine(line)}`),
      ...common,
      ...(draft.kept === null ? [] : [labelled('kept', displayPath(draft.kept))]),
      ...(problem.next === '' ? [] : [labelled('next', problem.next)]),
    ];
  }
  const file = displayPath(draft.file!);
  return [
    style.paint('strong', `Drafted ${plural(tasks.length, 'task')} in ${file}`),
    ...tasks.flatMap(({ id, title, needs, claims, checks }) => [
      `  ${id}: ${oneLine(title)}`,
      ...(needs.length === 0 ? [] : [`    ${labelled('needs', needs.join(', '))}`]),
      `    ${labelled('files', claims.length === 0 ? 'any' : claims.join(', '))}`,
      ...checks.map((check) => `    ${labelled('check', check)}`),
    ]),
    ...common,
    labelled('next', `read and edit ${file}, then: skein run ${file}${agentFlag}`),
  ];
}

export function formatDraftCost({
  cost,
  attempts,
  tokens,
}: Pick<PlanDraft, 'cost' | 'attempts' | 'tokens'>): string {
  const known = costAmount(cost.spent, cost);
  const spent = cost.unknown === 0 ? known : cost.spent === 0 ? 'unknown' : `at least ${known}`;
  const used = [
    plural(attempts, 'attempt'),
    ...(tokens > 0 ? [`${tokens.toLocaleString('en')} tokens`] : []),
  ];
  return `${spent} (${used.join(', ')})`;
}

function oneLine(text: string): string {
  return clean(text.replaceAll('\n', ' '));
}

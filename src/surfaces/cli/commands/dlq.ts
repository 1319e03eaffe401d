/** `skein dlq`: what a host gave up on, that of a run or another one; one letter whole; hand it in again, through the same gates, or drop it. */
import type { Fleet } from '../../../operations/repo/index.ts';
import type { host } from '../../../core/contracts/index.ts';
import { listHosts } from '../../../platform/home-hosts.ts';
import type { RetryPlan } from '../../../features/fleet/index.ts';
import type { FleetSource } from '../../../features/fleet/inspect/source.ts';
import { settleLetter } from '../../../platform/dead-letters.ts';
import type { DeadLetterDone, Outcome } from '../../../platform/index.ts';
import { errorLines } from '../../shared/error-text.ts';
import { findHost, unknownHost } from '../home/host-names.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { hint } from '../../shared/nearest.ts';
import { iso } from '../../shared/summary.ts';
import { openState } from '../../shared/home.ts';
import { chosenRun, emit, type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { type Cell, clean, plural, type Style, table } from '../../shared/terminal.ts';

const ACTIONS = ['list', 'show', 'retry', 'drop'];
const SHOWN_MAX = 200; // beyond it a person reads the JSON
const BYTES_SHOWN_MAX = 4000;

/** The dead letters of a state directory or of a cluster. */
export interface DeadLetters {
  /** Names it in errors. */
  readonly place: string;
  /** What `--run` names, or else the newest run. */
  readonly main: Source | null;
  readonly hosts: readonly Source[];
  readonly unreadable: readonly string[];
  /** `from`: as in `RestartDead`. */
  settle(run: string, key: string, action: 'retry' | 'drop', from?: string): Promise<Outcome<DeadLetterDone>>;
  /** The records of the fleet or flow that has this host. */
  source(run: string): Promise<FleetSource | null>;
}

export function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  return deadLetterCommand(flags, surface, async () => {
    const here = await openState(flags, surface);
    if (!here.ok) return here;
    const read = await sourcesOf(here.value, flags.text('run'));
    if (!read.ok) return read;
    const { home } = here.value;
    const settleHere: DeadLetters['settle'] = (run, key, action, from) => {
      const store = from === undefined ? undefined : findHost(listHosts(home).hosts, run)?.store;
      return store === undefined
        ? here.value.settleDeadLetter(run, key, action)
        : settleLetter({ run, store }, key, action, undefined, from);
    };
    const source: DeadLetters['source'] = async (run) =>
      (await import('../../../features/fleet/inspect/source.ts')).embeddedSource(home, run.slice('host/flow/'.length));
    return { ok: true, value: { ...read.value, place: home, settle: settleHere, source } };
  });
}

export async function deadLetterCommand(
  flags: Parsed,
  surface: Surface,
  open: () => Promise<Outcome<DeadLetters>>,
): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const action = flags.words[0] ?? 'list';
  if (!ACTIONS.includes(action)) {
    const wrong = usage(`unknown dlq action "${action}"${hint(action, ACTIONS)}`, `skein dlq [${ACTIONS.join('|')}] [letter]`);
    return fail(surface, json, wrong.problem);
  }
  const word = flags.words[1];
  const isAll = flags.on('all');
  if (isAll && (action !== 'retry' || word !== undefined))
    return fail(surface, json, usage('--all is for retry, in place of a key', 'skein dlq retry --all').problem);
  if (action !== 'list' && word === undefined && !isAll)
    return fail(
      surface,
      json,
      usage(`skein dlq ${action} requires the key of a dead letter, or a unique suffix of it`, 'skein dlq list').problem,
    );
  const from = flags.on('restart') ? '' : (flags.text('from') ?? undefined);
  const isDryRun = flags.on('dry-run');
  if ((from !== undefined || isDryRun) && (action !== 'retry' || isAll))
    return fail(
      surface,
      json,
      usage('--restart, --from and --dry-run are for the retry of one dead letter', 'skein help dlq').problem,
    );
  if (flags.text('from') !== null && from === '')
    return fail(surface, json, usage('pass either --restart, or --from with the name of a step', 'skein help dlq').problem);
  const read = await open();
  if (!read.ok) return fail(surface, json, read.problem);
  const { main, hosts, unreadable } = read.value;
  if (isAll) return retryAll(read.value, main === null ? hosts : [main, ...hosts], unreadable, json, surface);
  if (action === 'list') {
    const letters =
      main === null
        ? hosts.flatMap(({ run, letters: own }) => own.map((one) => ({ run, ...withTimes(one) })))
        : main.letters.map(withTimes);
    const counts = hosts.map(({ run, letters: own }) => ({ run, count: own.length }));
    const more = hosts.length + unreadable.length === 0 ? {} : { hosts: counts, unreadable };
    const shown = [...(main === null ? [] : [main]), ...hosts.filter((one) => one.letters.length > 0)];
    emit(surface, json, { schema: 'skein.dead-letters.v1', run: main?.run ?? null, letters, ...more }, (style) => [
      ...(shown.length === 0 ? [`no dead letters in ${plural(hosts.length, 'host')}`] : []),
      ...shown.flatMap((one) => listText(one.run, one.letters, style)),
      ...unreadable.map((line) => style.paint('alarm', clean(line))),
    ]);
    return 0;
  }
  const matching = (sources: readonly Source[]): { readonly run: string; readonly letter: host.DeadLetter }[] =>
    sources.flatMap(({ run, letters }) => letters.filter(({ key }) => key.endsWith(word!)).map((letter) => ({ run, letter })));
  const inMain = matching(main === null ? [] : [main]);
  const found = inMain.length > 0 ? inMain : matching(hosts);
  if (found.length !== 1) {
    const only = hosts.length === 0 ? main : null;
    const what =
      found.length === 0
        ? `${only === null ? read.value.place : nameOf(only.run)} has no dead letter "${word}"`
        : `"${word}" matches ${found.length} dead letters: use a longer suffix`;
    return fail(surface, json, usage(what, `skein dlq list${only === null ? '' : ` --run ${only.run}`}`).problem);
  }
  const { run, letter } = found[0]!;
  const plan = action === 'drop' ? null : await planOf(read.value, run, letter, from);
  if (typeof plan === 'string') return fail(surface, json, usage(plan, `skein dlq show ${letter.key} --run ${run}`).problem);
  if (action === 'show' || isDryRun) {
    const document = { schema: 'skein.dead-letter.v1', run, letter: withTimes(letter), ...(plan && { retry: plan }) };
    emit(surface, json, document, (style) =>
      isDryRun ? [clean(plan?.summary ?? 'It is delivered again.')] : letterText(run, letter, plan, style),
    );
    return 0;
  }
  return settle(read.value, { run, key: letter.key, from, plan }, action === 'retry' ? 'retry' : 'drop', json, surface);
}

async function planOf(
  store: DeadLetters,
  run: string,
  letter: host.DeadLetter,
  from?: string,
): Promise<RetryPlan | string | null> {
  const { retryPlanOf } = await import('../../../features/fleet/inspect/retry-plan.ts');
  return retryPlanOf(() => store.source(run), run, letter, from);
}

interface Source {
  /** A run number, or the name of a host. */
  readonly run: string;
  readonly letters: readonly host.DeadLetter[];
}

/** `main` is what `--run` names, else the newest run. Without `--run`, `hosts` are all other hosts of the state directory. */
async function sourcesOf(
  fleet: Fleet,
  named: string | null,
): Promise<Outcome<{ readonly main: Source | null; readonly hosts: readonly Source[]; readonly unreadable: readonly string[] }>> {
  const listed = listHosts(fleet.home);
  const chosen =
    named?.startsWith('host/') === true ? ({ ok: true, value: named } as const) : await chosenRun(fleet, named ?? undefined);
  const run = chosen.ok ? chosen.value : named === null ? null : (findHost(listed.hosts, named)?.label ?? null);
  if (!chosen.ok && run === null) {
    if (listed.hosts.length + listed.unreadable.length === 0) return chosen;
    if (named !== null) return { ok: false, problem: unknownHost(listed.hosts, named, fleet.home) };
  }
  const letters = run === null ? null : await fleet.deadLetters(run);
  if (letters?.ok === false) return letters;
  const main = letters === null ? null : { run: run!, letters: letters.value };
  if (named !== null) return { ok: true, value: { main, hosts: [], unreadable: [] } };
  const read = await Promise.all(listed.hosts.map(async ({ label }) => [label, await fleet.deadLetters(label)] as const));
  const hosts = read.flatMap(([label, one]) => (one.ok ? [{ run: label, letters: one.value }] : []));
  const unreadable = [...listed.unreadable, ...read.flatMap(([, one]) => (one.ok ? [] : [one.problem.what]))];
  return { ok: true, value: { main, hosts, unreadable } };
}

async function settle(
  store: DeadLetters,
  {
    run,
    key,
    from,
    plan,
  }: { readonly run: string; readonly key: string; readonly from: string | undefined; readonly plan: RetryPlan | null },
  action: 'retry' | 'drop',
  json: boolean,
  surface: Surface,
): Promise<ExitCode> {
  const settled = await store.settle(run, key, action, from);
  if (!settled.ok) return fail(surface, json, settled.problem);
  const words = {
    dropped: `${key} dropped and recorded in the ledger`,
    'handed-in': `${key} resubmitted; skein dlq list --run ${run} shows it if it fails again`,
    noted: `${key} will be retried when ${nextOpening(run)}`,
  } as const;
  const document = { schema: 'skein.dead-letter-done.v1', run, key, done: settled.value, ...(plan && { retry: plan }) };
  emit(surface, json, document, () => [clean(words[settled.value]), ...(plan === null ? [] : [clean(plan.summary)])]);
  return 0;
}

/** Oldest first in each host. A letter that cannot be retried does not stop the others. */
async function retryAll(
  store: DeadLetters,
  sources: readonly Source[],
  unreadable: readonly string[],
  json: boolean,
  surface: Surface,
): Promise<ExitCode> {
  const retried: { readonly run: string; readonly key: string; readonly done: string }[] = [];
  const failed: { readonly run: string; readonly key: string; readonly error: string }[] = [];
  const repeating: string[] = [];
  for (const { run, letters } of sources)
    for (const letter of letters) {
      const { key, resume } = letter;
      // oxlint-disable-next-line no-await-in-loop -- in order
      const plan = resume === undefined || resume.isMismatch === true ? await planOf(store, run, letter) : null;
      // oxlint-disable-next-line no-await-in-loop -- in order
      const settled = await store.settle(run, key, 'retry');
      if (settled.ok && plan !== null && typeof plan !== 'string') repeating.push(`${key}: ${plan.summary}`);
      if (settled.ok) retried.push({ run, key, done: settled.value });
      // A caller that was retried before it has taken it up.
      else if (resume !== undefined && settled.problem.what.includes('does not exist'))
        retried.push({ run, key, done: 'handed-in' });
      else failed.push({ run, key, error: settled.problem.what });
    }
  const problems = [...failed.map(({ key, error }) => `${key} was not retried: ${error}`), ...unreadable];
  const counts = [...Map.groupBy(retried, ({ run, done }) => `${run} ${done}`).values()].map((group) => {
    const { run, done } = group[0]!;
    return `${nameOf(run)}: ${plural(group.length, 'dead letter')} ${done === 'noted' ? `will be retried when ${nextOpening(run)}` : 'resubmitted'}`;
  });
  emit(
    surface,
    json,
    { schema: 'skein.dead-letters-retried.v1', retried, failed, unreadable, ...(repeating.length === 0 ? {} : { repeating }) },
    (style) => [
      ...(counts.length + problems.length === 0 ? ['there are no dead letters'] : counts.map(clean)),
      ...repeating.map(clean),
      ...problems.map((line) => style.paint('alarm', clean(line))),
    ],
  );
  return problems.length === 0 ? 0 : 1;
}

function nextOpening(run: string): string {
  return run.startsWith('host/') ? `${run} is opened again` : `the run resumes: skein resume ${run}`;
}

/** A host that is no run is called as `skein verify --all` calls it. */
function nameOf(run: string): string {
  return run.startsWith('host/') ? run : `run ${run}`;
}

function withTimes(letter: host.DeadLetter): object {
  const history = letter.history.map((one) => ({ ...one, at: iso(one.at) }));
  return { ...letter, at: iso(letter.at), history };
}

function listText(run: string, letters: readonly host.DeadLetter[], style: Style): string[] {
  if (letters.length === 0) return [`${nameOf(run)} has no dead letters`];
  const rows = letters
    .slice(-SHOWN_MAX)
    .map((letter): Cell[] => [
      { text: clean(shortKey(letter, letters)) },
      { text: letter.type === '' ? letter.kind : clean(letter.type), tone: 'dim' },
      { text: letter.reason, tone: 'alarm' },
      { text: plural(letter.triesTotal, 'attempt'), tone: 'dim' },
      { text: iso(letter.at).slice(0, 16).replace('T', ' '), tone: 'dim' },
      { text: clean(letter.detail), tone: 'dim' },
    ]);
  const more = letters.length > SHOWN_MAX ? [`and ${letters.length - SHOWN_MAX} older; --json lists all`] : [];
  return [`${nameOf(run)}  ${plural(letters.length, 'dead letter')}`, ...table(style, rows, [5, 1]), ...more];
}

/** As much of its end as tells it from the others, which is enough for the other actions: every life of every host counts from 1. */
function shortKey({ key, kind }: host.DeadLetter, all: readonly host.DeadLetter[]): string {
  let length = 12;
  for (const other of all) while (other.key !== key && length < key.length && other.key.endsWith(key.slice(-length))) length += 1;
  return kind === 'timer' || length > key.length - `${kind}/`.length ? key : `${kind}/...${key.slice(-length)}`;
}

function letterText(run: string, letter: host.DeadLetter, plan: RetryPlan | null, style: Style): string[] {
  const { key, type, room, source, audience, history, triesTotal, bytes } = letter;
  const said = type === '' ? [] : [`${type} from ${source} to ${audience}`];
  const shown =
    bytes === null
      ? []
      : [
          '',
          bytes.length > BYTES_SHOWN_MAX
            ? `${bytes.slice(0, BYTES_SHOWN_MAX)} ... (truncated; --json has the full message)`
            : bytes,
        ];
  return [
    `${style.paint('strong', clean(key))}  actor ${clean(room)}, ${plural(triesTotal, 'attempt')}`,
    ...said.map((line) => clean(line)),
    ...history.map(({ at, reason, detail }) => `  ${iso(at)}  ${style.paint('alarm', reason)}  ${clean(detail)}`),
    ...(letter.error === undefined ? [] : ['', ...errorLines(letter.error).map(clean)]),
    ...shown.map((line) => clean(line)),
    '',
    ...(plan === null ? [] : [`On a retry: ${clean(plan.summary)}`]),
    `skein dlq retry ${clean(key)} --run ${run}`,
  ];
}

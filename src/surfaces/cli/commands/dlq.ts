/** `skein dlq`: what a host gave up on, that of a run or another one; one letter whole; hand it in again, through the same gates, or drop it. */
import type { Fleet } from '../../../features/repo/index.ts';
import type { host } from '../../../contracts/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { hint } from '../../shared/nearest.ts';
import { iso } from '../../shared/summary.ts';
import { openState } from '../../shared/home.ts';
import { chosenRun, emit, type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { type Cell, clean, plural, type Style, table } from '../../shared/terminal.ts';

const ACTIONS = ['list', 'show', 'retry', 'drop'];
const SHOWN_MAX = 200; // beyond it a person reads the JSON
const BYTES_SHOWN_MAX = 4000;

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const action = flags.words[0] ?? 'list';
  if (!ACTIONS.includes(action)) {
    const wrong = usage(`unknown dlq action "${action}"${hint(action, ACTIONS)}`, `skein dlq [${ACTIONS.join('|')}] [letter]`);
    return fail(surface, json, wrong.problem);
  }
  const word = flags.words[1];
  if (action !== 'list' && word === undefined)
    return fail(
      surface,
      json,
      usage(`skein dlq ${action} requires the key of a dead letter, or a unique suffix of it`, 'skein dlq list').problem,
    );
  const here = await openState(flags, surface);
  if (!here.ok) return fail(surface, json, here.problem);
  const fleet = here.value;
  const of = flags.text('run') ?? undefined;
  const run = of?.startsWith('host/') === true ? ({ ok: true, value: of } as const) : await chosenRun(fleet, of);
  if (!run.ok) return fail(surface, json, run.problem);
  const read = await fleet.deadLetters(run.value);
  if (!read.ok) return fail(surface, json, read.problem);
  const letters = read.value;
  if (action === 'list') {
    const document = { schema: 'skein.dead-letters.v1', run: run.value, letters: letters.map(withTimes) };
    emit(surface, json, document, (style) => listText(run.value, letters, style));
    return 0;
  }
  const found = letters.filter(({ key }) => key === word || key.endsWith(word!));
  if (found.length !== 1) {
    const what =
      found.length === 0
        ? `${nameOf(run.value)} has no dead letter "${word}"`
        : `"${word}" matches ${found.length} dead letters: use a longer suffix`;
    return fail(surface, json, usage(what, `skein dlq list --run ${run.value}`).problem);
  }
  const letter = found[0]!;
  if (action === 'show') {
    const document = { schema: 'skein.dead-letter.v1', run: run.value, letter: withTimes(letter) };
    emit(surface, json, document, (style) => letterText(run.value, letter, style));
    return 0;
  }
  return settle(fleet, run.value, letter.key, action === 'retry' ? 'retry' : 'drop', json, surface);
}

async function settle(
  fleet: Fleet,
  run: string,
  key: string,
  action: 'retry' | 'drop',
  json: boolean,
  surface: Surface,
): Promise<ExitCode> {
  const settled = await fleet.settleDeadLetter(run, key, action);
  if (!settled.ok) return fail(surface, json, settled.problem);
  const words = {
    dropped: `${key} dropped and recorded in the ledger`,
    'handed-in': `${key} resubmitted; skein dlq list --run ${run} shows it if it fails again`,
    noted: `${key} will be retried when ${run.startsWith('host/') ? `${run} is opened again` : `the run resumes: skein resume ${run}`}`,
  } as const;
  const document = { schema: 'skein.dead-letter-done.v1', run, key, done: settled.value };
  emit(surface, json, document, () => [clean(words[settled.value])]);
  return 0;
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

function letterText(run: string, letter: host.DeadLetter, style: Style): string[] {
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
    ...shown.map((line) => clean(line)),
    '',
    `skein dlq retry ${clean(key)} --run ${run}`,
  ];
}

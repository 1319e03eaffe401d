/**
 * How something came about: from what was observed to what came of it, with times and who decided. A task or a message of one run;
 * or a message on its way through all hosts of a directory. Read from ledgers and journals, never from a host.
 */
import type { JournaledLife, JournalInput, LedgerEntry } from '../../ports/index.ts';
import { decodeLedgerHeader, type LedgerHeader } from '../../protocol/index.ts';
import { work } from '../../contracts/index.ts';
import { type Places, readStore, verifyLedger } from '../../runtime/embedded/index.ts';
import { refuse } from '../../platform/problem.ts';
import { viewOf } from '../run/projection.ts';
import { bodyOf, changedOutcomes, gapsOf, logsIn, stepOf, uncovered, unsound } from '../run/evidence/records.ts';
import { formatEntry } from './entry-text.ts';
import type { Explanation, ExplanationLine, Outcome } from '../../platform/types.ts';

const FILES_MAX = 5; // of one change; all of them are in the report
const TASKS_MAX = 20; // named to somebody who mistyped one
const CHECK_RESULTS: Readonly<Record<string, string>> = { green: 'passed', red: 'failed' };
const LINES_MAX = 500; // a task with a hundred attempts; beyond it the last ones are left out and counted

/** The causal path of a task or of a message, oldest first. */
export function explainRun(places: Places, run: string, subject: string): Outcome<Explanation> {
  const [finding] = verifyLedger(places.store(run)).findings;
  if (finding !== undefined) return unsound(run, 'explained', [finding.detail]);
  const read = logsIn(places.store(run));
  const gaps = gapsOf(read);
  if (gaps.length > 0) return uncovered(run, 'explained', gaps);
  const named = new Set<string>([subject]); // the message itself, and the ids that were drawn while its inputs were handled
  const observed: ExplanationLine[] = [];
  const brought = new Map<string, ExplanationLine>(); // by commit and key: its ledger entry is the same step
  for (const input of inputsOf(read.lives)) {
    if (!concerns(input, subject)) continue;
    for (const id of input.ids) named.add(id);
    const { at, incarnation, commit } = input;
    const line = { entry: null, at, incarnation, commit, ...lineOfInput(input) };
    if (input.input.kind === 'activity') brought.set(stepOf(incarnation, commit, input.input.key), line);
    else observed.push(line);
  }
  const written = read.entries
    .flatMap((entry) => lineOfEntry(entry, subject, named))
    .map((line) => {
      if (line.kind !== 'activity.outcome') return line;
      const step = stepOf(line.incarnation, line.commit, line.key);
      const what = brought.get(step)?.what ?? line.what;
      brought.delete(step);
      return { ...line, what: `${line.key} ended: ${what}` };
    });
  const lines = [...observed, ...brought.values(), ...written]
    .map(({ entry, at, incarnation, commit, kind, who, what }) => ({ entry, at, incarnation, commit, kind, who, what }))
    .toSorted(byTime);
  const fork = origin(read.entries, subject);
  if (fork !== null) lines.unshift(fork);
  const tasks = tasksOf(places.store(run));
  const task = tasks.find(({ spec }) => spec.id === subject);
  const last = lines.at(-1);
  if (last === undefined || (last === fork && task === undefined)) {
    const names = tasks.slice(0, TASKS_MAX).map(({ spec }) => spec.id);
    return refuse(
      'missing',
      `run ${run} has no task or message named ${subject}`,
      [
        ...(names.length === 0 ? [] : [`tasks: ${names.join(', ')}${tasks.length > TASKS_MAX ? ', ...' : ''}`]),
        ...(fork === null ? [] : [`the run was ${fork.what}`]),
      ],
      `skein runs show ${run}`,
    );
  }
  const left = Math.max(0, lines.length - LINES_MAX);
  const shown = lines.slice(0, LINES_MAX);
  if (task !== undefined && shown.every(({ kind }) => kind !== 'effect')) shown.push({ ...last, ...outcomeOf(task) });
  return { ok: true, value: { subject, lines: shown, left } };
}

/** How a task stands of which no entry says that it landed: in a fork it may have, before. */
function outcomeOf({ spec, state, commit, detail }: work.TaskRecord): Pick<ExplanationLine, 'entry' | 'kind' | 'who' | 'what'> {
  const became = state === 'landed' ? `already landed as ${commit}` : `${state}${detail === '' ? '' : `: ${detail}`}`;
  return { entry: null, kind: 'outcome', who: `task ${spec.id}`, what: became };
}

interface Heard {
  readonly at: number;
  readonly cause: string | null;
}

/**
 * What led to a message, where it came, and what it led to there and elsewhere. `logs`: files by name. What caused something stands
 * before it, whatever the clocks of two hosts say; of the rest, what was earlier.
 */
export function explainMessage(logs: ReadonlyMap<string, string>, id: string): Outcome<Explanation> {
  const reads = [...logs].map(([name, path]) => ({ name, ...logsIn(path) }));
  const heard = new Map<string, Heard>();
  for (const { lives } of reads)
    for (const { input, at } of inputsOf(lives)) {
      if (input.kind !== 'message') continue;
      const { id: of, causation: cause } = input.envelope;
      if (at < (heard.get(of)?.at ?? Infinity)) heard.set(of, { at, cause });
    }
  // The journal has a message from the time when its room took it: what failed before that was not later.
  for (const { entries } of reads)
    for (const { header } of entries) {
      const { causation, time } = decodeLedgerHeader(header) ?? { causation: null, time: 0 };
      const known = causation === null ? undefined : heard.get(causation);
      if (known !== undefined && time < known.at) heard.set(causation!, { ...known, at: time });
    }
  const order = new Order(heard);
  const [before, after] = [order.causesOf(id), order.effectsOf(id)];
  const lines: Placed[] = [];
  const told = new Set<string>(); // whose entries are shown
  for (const { name, lives, entries } of reads) {
    const brought = new Map<string, string>(); // what an activity came to, for the entry that says that it ended
    for (const input of inputsOf(lives)) {
      const { incarnation, commit, at } = input;
      const { kind, who, what } = lineOfInput(input);
      if (input.input.kind === 'activity') brought.set(stepOf(incarnation, commit, input.input.key), what);
      const of = input.input.kind === 'message' ? input.input.envelope.id : '';
      if (before.has(of) || after.has(of))
        lines.push({ of, entry: null, at, incarnation, commit, kind, who, what: `${what} on ${name}` });
    }
    for (const { step, detail } of changedOutcomes({ entries, lives })) brought.set(step, detail);
    for (const entry of entries) {
      const header = decodeLedgerHeader(entry.header);
      if (header?.causation == null || !after.has(header.causation)) continue;
      const { index, time: at, incarnation, commit, kind, causation: of } = header;
      const body = bodyOf(entry);
      const words = formatEntry(header.kind, entry.body === null ? null : body);
      const ended = `${String(body.key)} ended: ${brought.get(stepOf(incarnation, commit, String(body.key))) ?? words}`;
      const what = kind === 'activity.outcome' ? ended : words;
      lines.push({ of, entry: index, at, incarnation, commit, kind, who: name, what });
      told.add(name);
    }
  }
  const wrong = [...told].flatMap((name) =>
    verifyLedger(logs.get(name)!)
      .findings.slice(0, 1)
      .map(({ detail }) => `${name}, ${detail}`),
  );
  if (wrong.length > 0)
    return refuse(
      'refused',
      `message ${id} cannot be explained: a ledger that refers to it was changed`,
      wrong,
      'skein verify --all',
    );
  if (lines.length === 0) {
    const gaps = reads.flatMap((read) => gapsOf(read).map((gap) => `${read.name}: ${gap}`));
    return refuse('missing', `no host in this state directory received message ${id}`, gaps.slice(0, 10), 'skein verify --all');
  }
  const sorted = lines
    .toSorted((a, b) => order.compare(a, b))
    .map(({ entry, at, incarnation, commit, kind, who, what }) => ({ entry, at, incarnation, commit, kind, who, what }));
  return { ok: true, value: { subject: id, lines: sorted.slice(0, LINES_MAX), left: Math.max(0, sorted.length - LINES_MAX) } };
}

function* inputsOf(lives: readonly JournaledLife[]): Generator<JournalInput & Pick<ExplanationLine, 'incarnation' | 'commit'>> {
  for (const { commits, incarnation } of lives)
    for (const { inputs, sequence } of commits) for (const input of inputs) yield { ...input, incarnation, commit: sequence };
}

/** A line and the message that it belongs to. */
type Placed = ExplanationLine & { readonly of: string };

/** Messages by what caused them. */
class Order {
  readonly #heard: ReadonlyMap<string, Heard>;
  readonly #effects = new Map<string | null, string[]>();

  constructor(heard: ReadonlyMap<string, Heard>) {
    this.#heard = heard;
    for (const [id, { cause }] of heard) {
      const known = this.#effects.get(cause);
      if (known === undefined) this.#effects.set(cause, [id]);
      else known.push(id);
    }
  }

  /** The nearest first. */
  causesOf(id: string): ReadonlySet<string> {
    const causes = new Set<string>();
    for (let cause = this.#heard.get(id)?.cause; cause != null && !causes.has(cause); cause = this.#heard.get(cause)?.cause)
      causes.add(cause);
    return causes;
  }

  /** It too. */
  effectsOf(id: string): ReadonlySet<string> {
    const effects = new Set([id]);
    for (const one of effects) for (const effect of this.#effects.get(one) ?? []) effects.add(effect); // a set goes on to what joins it
    return effects;
  }

  compare(a: Placed, b: Placed): number {
    const [mine, other] = [this.#place(a), this.#place(b)];
    return mine.at - other.at || mine.depth - other.depth || (a.entry ?? -1) - (b.entry ?? -1);
  }

  /** Not before any of its causes. */
  #place({ of, at }: Placed): { readonly at: number; readonly depth: number } {
    const causes = [...this.causesOf(of)];
    return { at: Math.max(at, ...[of, ...causes].map((id) => this.#heard.get(id)?.at ?? 0)), depth: causes.length };
  }
}

function byTime(a: ExplanationLine, b: ExplanationLine): number {
  const inputFirst = (line: ExplanationLine): number => (line.entry === null ? 0 : 1);
  return (
    a.incarnation - b.incarnation ||
    a.commit - b.commit ||
    a.at - b.at ||
    inputFirst(a) - inputFirst(b) ||
    (a.entry ?? 0) - (b.entry ?? 0)
  );
}

function concerns({ input }: JournalInput, subject: string): boolean {
  switch (input.kind) {
    case 'message':
      return input.envelope.id === subject || namesTask(input.envelope.data, subject);
    case 'activity':
      return isPart(input.key, subject);
    case 'timer':
      return isPart(input.key, subject);
    case 'load':
      return false;
  }
}

/** The activities and timers of a task are called `agent/<task>/<fence>`, `discard/<task>/<fence>` and so on. */
function isPart(key: string, subject: string): boolean {
  return key.split('/')[1] === subject;
}

/** A start intent names its tasks, others name one. */
function namesTask(data: unknown, subject: string): boolean {
  if (typeof data !== 'object' || data === null) return false;
  const { task, tasks, spec } = data as { task?: unknown; tasks?: unknown; spec?: unknown };
  if (task === subject) return true;
  if (Array.isArray(tasks) && tasks.some((one: unknown) => (one as { id?: unknown } | null)?.id === subject)) return true;
  return namesTask(spec, subject);
}

function lineOfInput({ input, room }: JournalInput): Pick<ExplanationLine, 'kind' | 'who' | 'what'> {
  if (input.kind === 'message') {
    const { type, id, source } = input.envelope;
    return { kind: 'observed', who: source, what: `${type} (message ${id}) reached ${room}` };
  }
  if (input.kind === 'activity') {
    const { outcome } = input;
    const detail =
      outcome.status === 'done'
        ? outcome.value === null && input.key.startsWith('take/')
          ? 'its workspace no longer existed'
          : resultWords(outcome.value)
        : outcome.status === 'refused'
          ? outcome.refusal.detail
          : outcome.detail;
    return { kind: 'observed', who: input.key, what: `${outcome.status}${detail === '' ? '' : `: ${detail}`}` };
  }
  return { kind: 'observed', who: 'clock', what: input.kind === 'timer' ? `timer ${input.key} fired` : 'loaded' };
}

/** What an activity of a run brought, as far as it says something to its owner. */
export function resultWords(value: unknown): string {
  if (typeof value !== 'object' || value === null) return '';
  const { exitCode, machine, files, verdicts, violations, failure, commit, conflicts, found } = value as {
    readonly exitCode?: number | null;
    readonly machine?: string;
    readonly files?: readonly { readonly path: string; readonly added: number; readonly removed: number }[];
    readonly verdicts?: readonly { readonly check: string; readonly status: string; readonly cause: string }[];
    readonly violations?: readonly work.Violation[];
    readonly failure?: string;
    readonly commit?: string | null;
    readonly conflicts?: readonly string[];
    readonly found?: string | null;
  };
  const said = [
    typeof exitCode === 'number' ? `exit ${exitCode}` : '',
    machine === undefined ? '' : `on ${machine}`,
    ...(files ?? []).slice(0, FILES_MAX).map(({ path, added, removed }) => `${path} +${added} -${removed}`),
    (files?.length ?? 0) > FILES_MAX ? `and ${files!.length - FILES_MAX} more files` : '',
    ...(verdicts ?? []).map(
      ({ check, status, cause }) => `${check} ${CHECK_RESULTS[status] ?? `is ${status}`}${cause === '' ? '' : ` (${cause})`}`,
    ),
    ...(violations ?? []).map(({ rule, detail }) => `${rule}: ${detail}`),
    violations === undefined || violations.length === 0 ? (failure ?? '') : '', // the same for an agent, with advice
    typeof commit === 'string' ? `commit ${commit.slice(0, 12)}` : '',
    conflicts === undefined
      ? ''
      : conflicts.length === 0
        ? 'the branch already contains this change'
        : `conflict in ${conflicts.join(', ')}`,
    found === undefined ? '' : 'the branch had moved',
  ];
  return said.filter((words) => words !== '').join(', ');
}

type EntryLine = ExplanationLine & { readonly key: string };

function lineOfEntry(entry: LedgerEntry, subject: string, named: ReadonlySet<string>): readonly EntryLine[] {
  const header = decodeLedgerHeader(entry.header);
  if (header === null) return [];
  const body = bodyOf(entry);
  const { task, key, tasks } = body;
  const own =
    task === subject ||
    (Array.isArray(tasks) && tasks.includes(subject)) ||
    (typeof key === 'string' && isPart(key, subject)) ||
    (named.has(header.id) && (typeof task !== 'string' || header.causation === subject)) || // not what else landed with it
    header.causation === subject;
  if (!own) return [];
  const { index, time: at, incarnation, commit } = header;
  const [who, what] = [whoOf(header, body), formatEntry(header.kind, entry.body === null ? null : body)];
  return [{ entry: index, at, incarnation, commit, kind: header.kind, key: String(key), who, what }];
}

function whoOf({ kind, host }: LedgerHeader, body: Readonly<Record<string, unknown>>): string {
  const { agent, room, name } = body;
  if (kind === 'activity.intent' || kind === 'activity.outcome') return `${String(room)} (${String(name)})`;
  return typeof agent === 'string' ? `${work.WORK_ROOM} (agent ${agent})` : `${work.WORK_ROOM} on ${host}`;
}

/** What came before the first entry of a fork is in the run that it comes from; null: it is no fork. */
function origin([first]: readonly LedgerEntry[], subject: string): ExplanationLine | null {
  const header = first === undefined ? null : decodeLedgerHeader(first.header);
  const { run, forked, entry } = first === undefined ? {} : bodyOf(first);
  if (header === null || typeof forked !== 'string') return null;
  const { kind, time: at, incarnation, commit } = header;
  const what = `forked from run ${forked} at entry ${String(entry)}: skein explain ${subject} --run ${forked} shows the earlier steps`;
  return { entry: 0, at, incarnation, commit, kind, who: `run ${String(run)}`, what };
}

function tasksOf(store: string): readonly work.TaskRecord[] {
  return viewOf(readStore(store).records)?.tasks ?? [];
}

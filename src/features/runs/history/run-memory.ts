/**
 * Stores facts from finished runs in the repository's memory, for planning later runs: how long
 * checks, agents and tasks took, which agent finished a task, and why a task was rejected. A run is
 * "learned" once its facts are stored.
 *
 * Each fact is one memory entry, which later runs revise. It applies only to the same check, agent
 * or task text, and is ignored after 30 days. Runs are learned when the next run starts, or when
 * the memory is queried. Planning does not open the memory: it reads the memory's committed
 * records, and adds the facts of the runs that are not learned yet.
 */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { memory } from '../../../core/contracts/index.ts';
import { READY } from '../contracts/stored-names.ts';
import type { work } from '../contracts/index.ts';
import { repositoryPlaces, readStore } from '../../../runtime/embedded/index.ts';
import type { Durations } from '../core/index.ts';
import type { Memory } from '../../memory/client/client.ts';
import { hasMemory, MEMORY_REALM, proposalsDirectory } from '../../memory/location.ts';
import { viewFromRecords } from '../projection.ts';
import type { RunView } from '../types.ts';

const TAG = 'skein run';
const AUTHOR = `agent:${MEMORY_REALM}/skein`;
const FACT_LIFETIME_MS = 30 * 86_400_000;
const RUNS_MAX = 5; // only the newest runs are learned from; older ones would be overwritten anyway
const TASKS_MAX = 32; // per run, the longest first
const FAILURE_CHARS_MAX = 600;

/**
 * One fact from a run. `about` is its subject, such as `check npm test`, by which a later run finds
 * and revises it.
 */
export interface RunFact {
  readonly about: string;
  readonly ms: number;
  readonly text: string;
  /** For a task that is not ready, why its last attempt failed. Otherwise ''. */
  readonly failure: string;
}

export interface PlanningHistory {
  readonly durations: Durations;
  /** Why the last attempt failed, by task id. */
  readonly failures: ReadonlyMap<string, string>;
  /** Whether the repository's memory has entries besides the facts of runs. */
  readonly hasTaughtMemories?: boolean;
}

/** Extracts the facts of a finished run. */
export function extractRunFacts({ run, tasks }: RunView): readonly RunFact[] {
  const taskFacts = tasks.flatMap((task) => taskFact(task) ?? []);
  const longestTasks = taskFacts.toSorted((a, b) => b.ms - a.ms).slice(0, TASKS_MAX);
  return [...checkFacts(run), ...agentFacts(tasks), ...longestTasks];
}

/**
 * Erases the repository's memory and its proposals. All existing runs are marked as learned, so
 * that their facts are not stored again.
 */
export async function forgetRuns(repository: string): Promise<void> {
  const { home } = repositoryPlaces(repository);
  (await import('../../memory/open.ts')).forgetMemory({ home });
  await rm(proposalsDirectory(home), { recursive: true, force: true });

  const last = Math.max(0, ...(await runNumbers(home)));
  if (last === 0) return;
  await mkdir(join(home, 'memory'), { recursive: true, mode: 0o700 });
  await writeFile(lastLearnedRunFile(home), String(last));
}

/**
 * Returns the known durations and failures for planning these tasks. Never rejects, because a plan
 * does not need them.
 */
export async function loadPlanningHistory(
  repository: string,
  tasks: readonly work.TaskSpec[],
): Promise<PlanningHistory> {
  if (tasks.length === 0) return { durations: {}, failures: new Map() };

  const known = new Map<string, RunFact>();
  let hasTaughtMemories: boolean;
  try {
    const { facts, lastRun, others } = await rememberedFacts(repository);
    hasTaughtMemories = others > 0;
    for (const fact of facts) known.set(fact.about, fact);
    for (const { view } of await finishedRuns(repository, lastRun)) {
      for (const fact of extractRunFacts(view)) known.set(fact.about, fact);
    }
  } catch {
    // `skein memory` reports why the memory cannot be read.
    return { durations: {}, failures: new Map() };
  }

  const taskDurations: [id: string, ms: number][] = [];
  const failures = new Map<string, string>();
  for (const task of tasks) {
    const fact = known.get(taskSubject(task));
    if (fact === undefined) continue;
    taskDurations.push([task.id, fact.ms]);
    if (fact.failure !== '') failures.set(task.id, failureReason(fact, task.title));
  }

  const durationsByName = (prefix: string): Record<string, number> => {
    const facts = [...known.values()].filter(({ about }) => about.startsWith(prefix));
    return Object.fromEntries(facts.map(({ about, ms }) => [about.slice(prefix.length), ms]));
  };
  const durations = {
    checks: durationsByName('check '),
    agents: durationsByName('agent '),
    tasks: Object.fromEntries(taskDurations),
  };
  return { hasTaughtMemories, durations, failures };
}

/**
 * Stores the facts of the finished runs that have not been learned yet, and returns how many runs
 * those were.
 */
export async function rememberRuns(repository: string): Promise<number> {
  const { home } = repositoryPlaces(repository);
  const { lastRun } = await rememberedFacts(repository);
  const finished = await finishedRuns(repository, lastRun);
  const runs = finished.filter(({ view }) => extractRunFacts(view).length > 0);
  const newest = runs.at(-1);
  if (newest === undefined) {
    await markLearned(home, lastRun);
    return 0;
  }

  const { openMemory } = await import('../../memory/open.ts');
  const openedMemory = await openMemory({ home, agent: AUTHOR, brief: true });
  try {
    for (const { run, view } of runs) await storeFacts(openedMemory, run, extractRunFacts(view));
    await markLearned(home, Number(newest.run));
    return runs.length;
  } finally {
    await openedMemory.close();
  }
}

function checkFacts({ baseline }: work.RunRecord): RunFact[] {
  const facts: RunFact[] = [];
  for (const { check, durationMs: ms, cached } of baseline?.verdicts ?? []) {
    if (!cached && ms > 0) {
      const text = `the check ${check} takes ${formatMs(ms)}`;
      facts.push({ about: `check ${check}`, ms, text, failure: '' });
    }
  }
  return facts;
}

/** The median duration of each agent's attempts. */
function agentFacts(tasks: RunView['tasks']): RunFact[] {
  const durationsByAgent = new Map<string, number[]>();
  for (const { agent, durationMs } of tasks.flatMap((task) => task.attempts)) {
    if (durationMs === null) continue;
    durationsByAgent.set(agent, [...(durationsByAgent.get(agent) ?? []), durationMs]);
  }

  return [...durationsByAgent].map(([agent, durations]) => {
    const ms = durations.toSorted((a, b) => a - b)[Math.floor(durations.length / 2)]!;
    const text = `an attempt of ${agent} takes ${formatMs(ms)}`;
    return { about: `agent ${agent}`, ms, text, failure: '' };
  });
}

/** How a task ended. Only user-written (`given`) tasks get a fact of their own. */
function taskFact({ spec, state, attempts }: work.TaskRecord): RunFact | null {
  const last = attempts.findLast(({ durationMs }) => durationMs !== null);
  if (last?.durationMs == null || !spec.given) return null;
  const about = taskSubject(spec);
  const ms = last.durationMs;

  if (state !== READY) {
    const failure = last.failure.slice(0, FAILURE_CHARS_MAX);
    if (failure === '') return null;
    return { about, ms, text: last.agent + failureIntro(spec.title) + failure, failure };
  }

  const rejections = attempts.filter(({ outcome }) => outcome === 'refused').length;
  const text = `${last.agent} finished "${spec.title}" ${describeRejections(rejections)}, in ${formatMs(ms)}`;
  return { about, ms, text, failure: '' };
}

function describeRejections(count: number): string {
  if (count === 0) return 'without a rejection';
  return count === 1 ? 'after 1 rejected attempt' : `after ${count} rejected attempts`;
}

function formatMs(ms: number): string {
  return ms < 1000 ? `${ms} ms` : `${Math.round(ms / 100) / 10} s`;
}

/**
 * Records the number of the newest learned run in a file. Without that file, a run whose memory
 * entries were erased would be learned again.
 */
async function markLearned(home: string, run: number): Promise<void> {
  if (run <= (await readLastLearnedRun(home))) return;
  await writeFile(lastLearnedRunFile(home), String(run));
}

async function readLastLearnedRun(home: string): Promise<number> {
  return Number(await readFile(lastLearnedRunFile(home), 'utf8').catch(() => '0'));
}

async function storeFacts(
  openedMemory: Memory,
  run: string,
  facts: readonly RunFact[],
): Promise<void> {
  const entries = openedMemory.engrams().filter(({ tags }) => tags.includes(TAG));
  const idsBySubject = new Map(entries.map(({ subject, id }) => [subject, id]));

  for (const { about, ms, text, failure } of facts) {
    const content = {
      text,
      subject: about,
      relation: failure === '' ? 'took' : 'failed',
      object: String(ms),
      tags: [TAG, `run ${run}`],
    };
    const id = idsBySubject.get(about);
    if (id === undefined) await openedMemory.say(memory.LearnIntent, content);
    else await openedMemory.say(memory.ReviseIntent, { id, ...content });
  }
}

/** `others` counts the entries of the memory that are not facts of runs. */
async function rememberedFacts(repository: string): Promise<{
  readonly facts: readonly RunFact[];
  readonly lastRun: number;
  readonly others: number;
}> {
  const { home } = repositoryPlaces(repository);
  const lastLearned = await readLastLearnedRun(home);
  // Avoids loading the memory module.
  if (!hasMemory(home)) return { facts: [], lastRun: lastLearned, others: 0 };

  const { committedRecords } = await import('../../memory/open.ts');
  const all = committedRecords({ home })
    .filter(({ table }) => table === memory.ENGRAM_TABLE)
    .map(({ value }) => JSON.parse(value) as memory.EngramRecord);
  const entries = all.filter(({ tags, author }) => tags.includes(TAG) && author === AUTHOR);
  const runs = entries.flatMap(({ tags }) =>
    tags.map((tag) => Number(/^run ([1-9]\d*)$/.exec(tag)?.[1] ?? 0)),
  );

  const facts: RunFact[] = [];
  for (const { subject, object, text, relation, changed, archived } of entries) {
    const isCurrent = changed > Date.now() - FACT_LIFETIME_MS && !archived;
    if (!isCurrent || subject === null) continue;
    // Only the task's title tells where the reason starts.
    const failure = relation === 'failed' ? text : '';
    facts.push({ about: subject, ms: Number(object), text, failure });
  }
  return { facts, lastRun: Math.max(lastLearned, ...runs), others: all.length - entries.length };
}

/**
 * Returns the finished runs with a number above `after`, oldest first. Only the newest `RUNS_MAX`
 * runs are considered.
 */
async function finishedRuns(
  repository: string,
  after: number,
): Promise<readonly { readonly run: string; readonly view: RunView }[]> {
  const places = repositoryPlaces(repository);
  const numbers = (await runNumbers(places.home)).filter((number) => number > after);
  const runs = numbers.slice(-RUNS_MAX).map(String);
  return runs.flatMap((run) => {
    if (!existsSync(places.store(run))) return [];
    const view = viewFromRecords(readStore(places.store(run)).records);
    return view?.run.phase === 'finished' ? [{ run, view }] : [];
  });
}

/** Returns the numbers of all runs in ascending order. */
async function runNumbers(home: string): Promise<readonly number[]> {
  const names = await readdir(join(home, 'runs')).catch(() => [] as string[]);
  return names
    .filter((name) => /^[1-9]\d{0,8}$/.test(name))
    .map(Number)
    .toSorted((a, b) => a - b);
}

function failureIntro(title: string): string {
  return ` did not finish "${title}": `;
}

/** The reason in the text of a failed task's fact, or the whole text if someone has reworded it. */
function failureReason({ text }: RunFact, title: string): string {
  const at = text.indexOf(failureIntro(title));
  return at === -1 ? text : text.slice(at + failureIntro(title).length);
}

function lastLearnedRunFile(home: string): string {
  return join(home, 'memory', 'runs-forgotten');
}

/**
 * Returns the subject of a task's fact. It hashes the title and text, because an id may mean
 * another task in another list.
 */
function taskSubject({ title, text }: Pick<work.TaskSpec, 'title' | 'text'>): string {
  return `task ${createHash('sha256').update(`${title}\n${text}`).digest('hex').slice(0, 16)}`;
}

/**
 * What runs leave behind for the next one: how long checks, agents and tasks took, who finished what, and why a task was refused.
 * A fact is one memory that later runs correct, not one more for each run; it is only used for the same check, agent or task, so a
 * repository that changed since is not judged by it, and it is forgotten after a month. Planning reads committed records and opens
 * nothing; what runs said is handed to memory when the next run has begun, or when somebody asks memory.
 */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { memory, type work } from '../../core/contracts/index.ts';
import { placesOf, readStore } from '../../runtime/embedded/index.ts';
import type { Durations } from './core/index.ts';
import type { Memory } from '../memory/client.ts';
import { hasMemory, MEMORY_REALM, proposalsDirectory } from '../memory/location.ts';
import { viewOf } from './projection.ts';
import type { RunView } from './types.ts';

const TAG = 'skein run';
const SPEAKER = `agent:${MEMORY_REALM}/skein`;
const USED_FOR_MS = 30 * 86_400_000;
const RUNS_MAX = 5; // the newest that memory has not heard of; older ones say nothing new
const TASKS_MAX = 32; // of one run, the longest first
const FAILURE_CHARS_MAX = 600;

/** One thing that a run showed. `about` says of what, so that the next run finds and corrects it. */
export interface RunFact {
  readonly about: string;
  readonly ms: number;
  readonly text: string;
  /** Why it was refused, where nobody finished it. */
  readonly failure: string;
}

export interface FromRuns {
  readonly durations: Durations;
  /** By task: why the last one who tried was refused. */
  readonly failures: ReadonlyMap<string, string>;
}

/** Pure: what a finished run is worth remembering for. */
export function factsOf({ run, tasks }: RunView): readonly RunFact[] {
  const facts: RunFact[] = [];
  const took = (ms: number): string => (ms < 1000 ? `${ms} ms` : `${Math.round(ms / 100) / 10} s`);
  for (const { check, durationMs: ms, cached } of run.baseline?.verdicts ?? []) {
    if (!cached && ms > 0) facts.push({ about: `check ${check}`, ms, text: `the check ${check} takes ${took(ms)}`, failure: '' });
  }
  const agents = new Map<string, number[]>();
  const tried = tasks.flatMap(({ spec, state, attempts }) => {
    for (const { agent, durationMs } of attempts)
      if (durationMs !== null) agents.set(agent, [...(agents.get(agent) ?? []), durationMs]);
    const last = attempts.findLast(({ durationMs }) => durationMs !== null);
    if (last === undefined || !spec.given) return [];
    const ms = last.durationMs!;
    const refusals = attempts.filter(({ outcome }) => outcome === 'refused').length;
    if (state !== 'landed') {
      const failure = last.failure.slice(0, FAILURE_CHARS_MAX);
      if (failure === '') return [];
      return [{ about: aboutTask(spec), ms, text: `${last.agent} did not finish "${spec.title}": ${failure}`, failure }];
    }
    const after =
      refusals === 0 ? 'without a rejection' : `after ${refusals} rejected ${refusals === 1 ? 'attempt' : 'attempts'}`;
    return [{ about: aboutTask(spec), ms, text: `${last.agent} finished "${spec.title}" ${after}, in ${took(ms)}`, failure: '' }];
  });
  for (const [agent, all] of agents) {
    const ms = all.toSorted((a, b) => a - b)[Math.floor(all.length / 2)]!;
    facts.push({ about: `agent ${agent}`, ms, text: `an attempt of ${agent} takes ${took(ms)}`, failure: '' });
  }
  return [...facts, ...tried.toSorted((a, b) => b.ms - a.ms).slice(0, TASKS_MAX)];
}

/** Runs until now are not remembered again, although their records are still here. */
export async function forgetRuns(repository: string): Promise<void> {
  const { home } = placesOf(repository);
  (await import('../memory/open.ts')).forgetMemory({ home });
  await rm(proposalsDirectory(home), { recursive: true, force: true });
  const last = Math.max(0, ...(await runNumbers(home)));
  if (last === 0) return;
  await mkdir(join(home, 'memory'), { recursive: true, mode: 0o700 });
  await writeFile(forgottenIn(home), String(last));
}

/** What is known for these tasks. Never fails: a plan without memory is a plan. */
export async function fromRuns(repository: string, tasks: readonly work.TaskSpec[]): Promise<FromRuns> {
  const known = new Map<string, RunFact>();
  try {
    const { facts, lastRun } = await rememberedFacts(repository);
    for (const each of facts) known.set(each.about, each);
    for (const { view } of await finishedRuns(repository, lastRun)) for (const each of factsOf(view)) known.set(each.about, each);
  } catch {
    return { durations: {}, failures: new Map() }; // what cannot be read now says nothing; `skein memory` names the cause
  }
  const named = (kind: string): Record<string, number> =>
    Object.fromEntries(
      [...known.values()].flatMap(({ about, ms }) => (about.startsWith(kind) ? [[about.slice(kind.length), ms]] : [])),
    );
  const ofTasks = tasks.flatMap((task) => {
    const fact = known.get(aboutTask(task));
    return fact === undefined ? [] : [{ id: task.id, fact }];
  });
  return {
    durations: {
      checks: named('check '),
      agents: named('agent '),
      tasks: Object.fromEntries(ofTasks.map(({ id, fact }) => [id, fact.ms])),
    },
    failures: new Map(ofTasks.flatMap(({ id, fact }) => (fact.failure === '' ? [] : [[id, fact.failure]]))),
  };
}

/** Hands over what finished runs showed and memory has not heard yet. Answers how many runs that were. */
export async function rememberRuns(repository: string): Promise<number> {
  const { home } = placesOf(repository);
  const { lastRun } = await rememberedFacts(repository);
  const runs = (await finishedRuns(repository, lastRun)).filter(({ view }) => factsOf(view).length > 0);
  if (runs.length === 0) {
    await markLearned(home, lastRun);
    return 0;
  }
  const { openMemory } = await import('../memory/open.ts');
  const opened = await openMemory({ home, agent: SPEAKER, brief: true });
  try {
    // oxlint-disable-next-line no-await-in-loop -- later runs correct earlier ones
    for (const { run, view } of runs) await remember(opened, run, factsOf(view));
    await markLearned(home, Number(runs.at(-1)!.run));
    return runs.length;
  } finally {
    await opened.close();
  }
}

/** Otherwise erasing the memories of the newest run would make it look as if it had not been learned from. */
async function markLearned(home: string, run: number): Promise<void> {
  if (run <= Number(await readFile(forgottenIn(home), 'utf8').catch(() => '0'))) return;
  await writeFile(forgottenIn(home), String(run));
}

async function remember(opened: Memory, run: string, facts: readonly RunFact[]): Promise<void> {
  const known = new Map(opened.engrams().flatMap((each) => (each.tags.includes(TAG) ? [[each.subject, each.id]] : [])));
  for (const { about, ms, text, failure } of facts) {
    const said = {
      text,
      subject: about,
      relation: failure === '' ? 'took' : 'failed',
      object: String(ms),
      tags: [TAG, `run ${run}`],
    };
    const id = known.get(about);
    // oxlint-disable-next-line no-await-in-loop -- one commit each, a few of them
    await (id === undefined ? opened.say(memory.LearnIntent, said) : opened.say(memory.ReviseIntent, { id, ...said }));
  }
}

async function rememberedFacts(repository: string): Promise<{ readonly facts: readonly RunFact[]; readonly lastRun: number }> {
  const { home } = placesOf(repository);
  const forgotten = Number(await readFile(forgottenIn(home), 'utf8').catch(() => '0'));
  if (!hasMemory(home)) return { facts: [], lastRun: forgotten }; // and nothing of it is loaded
  const { committedRecords } = await import('../memory/open.ts');
  const engrams = committedRecords({ home })
    .filter(({ table }) => table === memory.ENGRAM_TABLE)
    .map(({ value }) => JSON.parse(value) as memory.EngramRecord)
    .filter(({ tags, author }) => tags.includes(TAG) && author === SPEAKER);
  const runs = engrams.flatMap(({ tags }) => tags.map((tag) => Number(/^run ([1-9]\d*)$/.exec(tag)?.[1] ?? 0)));
  const facts = engrams
    .filter(({ changed, archived, subject }) => changed > Date.now() - USED_FOR_MS && !archived && subject !== null)
    .map(({ subject, object, text, relation }) => {
      const failure = relation === 'failed' ? text.slice(text.indexOf(': ') + 2) : '';
      return { about: subject!, ms: Number(object), text, failure };
    });
  return { facts, lastRun: Math.max(forgotten, ...runs) };
}

/** Oldest first. */
async function finishedRuns(
  repository: string,
  after: number,
): Promise<readonly { readonly run: string; readonly view: RunView }[]> {
  const places = placesOf(repository);
  const names = await readdir(join(places.home, 'runs')).catch(() => [] as string[]);
  const runs = names
    .filter((name) => /^[1-9]\d{0,8}$/.test(name) && Number(name) > after)
    .toSorted((a, b) => Number(a) - Number(b));
  return runs.slice(-RUNS_MAX).flatMap((run) => {
    if (!existsSync(places.store(run))) return [];
    const view = viewOf(readStore(places.store(run)).records);
    return view?.run.phase === 'finished' ? [{ run, view }] : [];
  });
}

/** Oldest first. */
async function runNumbers(home: string): Promise<readonly number[]> {
  const names = await readdir(join(home, 'runs')).catch(() => [] as string[]);
  return names
    .filter((name) => /^[1-9]\d{0,8}$/.test(name))
    .map(Number)
    .toSorted((a, b) => a - b);
}

function forgottenIn(home: string): string {
  return join(home, 'memory', 'runs-forgotten');
}

/** The same words are the same task; a number in a list is not. */
function aboutTask({ title, text }: Pick<work.TaskSpec, 'title' | 'text'>): string {
  return `task ${createHash('sha256').update(`${title}\n${text}`).digest('hex').slice(0, 16)}`;
}

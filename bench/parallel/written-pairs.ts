/**
 * The pairs whose features a model writes: their draw, and the attempts that are made before Skein
 * puts anything together.
 */
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import {
  commitPatches,
  failingFeatures,
  type FeatureList,
  publishedPatches,
  readFeatureLists,
  readTask,
  shuffled,
  type Task,
  withClone,
} from './feature-lists.ts';
import { type Attempt, firstAttemptKey, isRecorded, recorded } from './recordings.ts';
import { forEachList, readFolders, stored } from './results.ts';
import { type Setup, withSession } from './session.ts';

const PAIRS = 20;

/**
 * No feature is in two pairs. `invalid` has the features that are left out, because their published
 * tests cannot judge them.
 */
export async function drawPairs(): Promise<{ pairs: FeatureList[]; invalid: string[] }> {
  const lists = readFeatureLists(readFolders().set, [
    'chi',
    'dirty-equals',
    'pillow',
    'react-hook-form',
  ]);
  const validated = await forEachList(lists, availableParallelism(), async (list) => ({
    list,
    invalid: await invalidFeatures(list),
  }));
  const pairs = validated.flatMap(({ list, invalid }) => {
    const valid = list.features.filter((id) => !invalid.includes(id));
    const ids = shuffled(valid.map((id) => ({ id, name: `${list.name}-${id}` }))).map(
      ({ id }) => id,
    );
    return Array.from({ length: Math.floor(ids.length / 2) }, (_, index) => {
      const features = ids.slice(2 * index, 2 * index + 2);
      return { ...list, name: ['written', list.name, ...features].join('-'), features };
    });
  });
  return {
    pairs: shuffled(pairs).slice(0, PAIRS),
    invalid: validated.flatMap(({ list, invalid }) => invalid.map((id) => `${list.name}-${id}`)),
  };
}

export function firstAttempt(pair: FeatureList, feature: string): Promise<Attempt> {
  return recorded(pair, firstAttemptKey(pair, readTask(pair, feature)));
}

/**
 * Has one agent write each feature, and returns the features that fail their published tests alone.
 */
export async function failingAlone(program: string, pair: FeatureList): Promise<string[]> {
  const tasks = pair.features.map((id) => readTask(pair, id));
  await collect(program, pair, tasks);

  const failing: string[] = [];
  for (const task of tasks) failing.push(...(await judge(pair, task, [task.id])));
  return failing;
}

/** Has one agent write both features, and returns those that fail their published tests. */
export async function failingWithOneAgent(program: string, pair: FeatureList): Promise<string[]> {
  const sections = pair.features
    .map((id) => readTask(pair, id))
    .map(({ title, text }) => `# ${title}\n\n${text}`);
  const task = {
    id: 'both',
    title: 'Implement both of these features',
    text: sections.join('\n\n'),
  };
  await collect(program, pair, [task]);
  return judge(pair, task, pair.features);
}

async function invalidFeatures(list: FeatureList): Promise<string[]> {
  const invalid: string[] = [];
  for (const id of list.features) {
    const isValid = await stored(join(list.folder, id, 'valid.json'), () =>
      withClone(list, async (top) => {
        const fails = async (commit: string): Promise<boolean> =>
          (await failingFeatures(list, top, commit, [id])).length > 0;
        return (
          (await fails('main')) && !(await fails(commitPatches(top, publishedPatches(list, id))))
        );
      }),
    );
    if (!isValid) invalid.push(id);
  }
  return invalid;
}

/**
 * Starts a run for its prompts and checkouts, and stops it as soon as every task's first attempt is
 * recorded.
 */
async function collect(program: string, list: FeatureList, tasks: readonly Task[]): Promise<void> {
  const keys = new Map(tasks.map((task) => [task.id, firstAttemptKey(list, task)]));
  const isComplete = (): boolean => [...keys.values()].every(isRecorded);
  if (isComplete()) return;

  const complete = Promise.withResolvers<void>();
  const agent: Setup['agent'] = async (call, signal) => {
    await recorded(list, keys.get(call.task)!, call, signal);
    if (isComplete()) complete.resolve();
    return new Promise(() => {}); // Skein must not start to check the attempt
  };
  const run = await withSession({ program, list, tasks, agent }, (session) =>
    Promise.race([complete.promise, session.run()]),
  );
  if (run !== undefined) throw new Error(`the run ended early: ${JSON.stringify(run)}`);
}

/** The verdict is kept beside the recording, because it does not depend on Skein. */
async function judge(
  pair: FeatureList,
  task: Task,
  features: readonly string[],
): Promise<string[]> {
  const key = firstAttemptKey(pair, task);
  const { patches } = await recorded(pair, key);
  const failing = await stored(`${key}.failing.json`, () =>
    withClone(pair, (top) => failingFeatures(pair, top, commitPatches(top, patches), features)),
  );
  console.log(`${pair.name}: the first attempt at ${task.id} has ${failing.length} failing`);
  return failing;
}

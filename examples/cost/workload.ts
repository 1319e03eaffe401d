/**
 * Tasks on a real code base, the source of the pinned package `ai`, and the replies that a scripted
 * model gives to each.
 */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export type Reply = readonly [tool: string, input: object];

/** Chooses a file, whatever its size, by a number below `limit`. */
type Draw = (limit: number) => number;

export interface ScriptedTask {
  readonly id: string;
  readonly title: string;
  /** The file that it edits. */
  readonly path: string;
  readonly checks: readonly string[];
  readonly needs?: readonly string[];
  /**
   * The tool calls of each attempt, one for each request. After the last, the model says that it is
   * done.
   */
  readonly attempts: readonly (readonly Reply[])[];
}

const PACKAGE = fileURLToPath(new URL('.', import.meta.resolve('ai/package.json')));
const EXPORTED = /^export (?:async )?function (\w+)[(<]/m;

export const FILES: Readonly<Record<string, string>> = Object.fromEntries(
  globSync('src/**/*.{ts,tsx}', { cwd: PACKAGE })
    .toSorted()
    .map((path) => [path, readFileSync(join(PACKAGE, path), 'utf8')]),
);

const CHECK: Reply = ['check', {}];

/**
 * Each task searches for a function, reads its file and `others` more files, edits it and runs the
 * check. Every second task gets the edit wrong first, sees the check fail, reads the file again and
 * corrects it. A longer list begins with the tasks of a shorter one.
 */
export function scriptedTasks(below: Draw, count: number, others = 1): ScriptedTask[] {
  return drawTasks(below, count, others, ({ explore, read, mark }, i) => {
    const mistake = [mark('@depreciated'), CHECK, read, mark('@deprecated', '@depreciated')];
    return [[...explore, ...(i % 2 === 1 ? mistake : [mark('@deprecated')]), CHECK]];
  });
}

/**
 * Tasks that are rejected twice. The repair edits the faulty file, and with `rereads` reads it
 * first. The third attempt starts again.
 */
export function retriedTasks(below: Draw, count: number, rereads = false): ScriptedTask[] {
  return drawTasks(below, count, 1, ({ explore, read, mark }) => [
    [...explore, mark('@depreciated')],
    [...(rereads ? [read] : []), mark('@depreciated.', '@depreciated')],
    [...explore, mark('@deprecated')],
  ]);
}

/**
 * Gives a task a plain `grep` as its check. Skein repeats the checks of all landed tasks, and runs
 * those of this kind in one sandbox.
 */
export const withQuickCheck = (task: ScriptedTask): ScriptedTask => ({
  ...task,
  checks: [`grep -F '/** @deprecated */' ${task.path}`],
});

interface Calls {
  readonly explore: readonly Reply[];
  readonly read: Reply;
  /** Puts a tag above the function, in place of an earlier one. */
  readonly mark: (tag: string, earlier?: string) => Reply;
}

function drawTasks(
  below: Draw,
  count: number,
  others: number,
  script: (calls: Calls, i: number) => Reply[][],
): ScriptedTask[] {
  const paths = Object.keys(FILES);
  const candidates = paths.filter((path) => {
    const [line] = EXPORTED.exec(FILES[path]!) ?? [];
    return line !== undefined && FILES[path]!.split(line).length === 2;
  });
  return Array.from({ length: count }, (_, i) => {
    const path = candidates.splice(below(candidates.length), 1)[0]!;
    const [line, name] = EXPORTED.exec(FILES[path]!)!;
    const tagged = (tag?: string): string => (tag === undefined ? line : `/** ${tag} */\n${line}`);
    const mark: Calls['mark'] = (tag, earlier) => [
      'edit',
      { path, old: tagged(earlier), new: tagged(tag) },
    ];
    const read: Reply = ['read', { path }];
    const more = Array.from({ length: others }, (): Reply => [
      'read',
      { path: paths[below(paths.length)] },
    ]);
    return {
      id: `task-${i + 1}`,
      title: `Mark the function ${name} as deprecated`,
      path,
      checks: [`! grep -n -C 20 @depreciated ${path}`],
      attempts: script({ explore: [['search', { text: name }], read, ...more], read, mark }, i),
    };
  });
}

/** Tasks on a real code base, the source of the pinned package `ai`, and the replies that a scripted model gives to each. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { seededRandom } from '../../src/core/kernel/index.ts';

export type Reply = readonly [tool: string, input: object];

export interface ScriptedTask {
  readonly id: string;
  readonly title: string;
  readonly checks: readonly string[];
  /** One call each; then the model says that it is done. */
  readonly replies: readonly Reply[];
}

const PACKAGE = fileURLToPath(new URL('../../node_modules/ai/', import.meta.url));
const EXPORTED = /^export (?:async )?function (\w+)[(<]/m;

export const FILES: Readonly<Record<string, string>> = Object.fromEntries(
  globSync('src/**/*.{ts,tsx}', { cwd: PACKAGE })
    .toSorted()
    .map((path) => [path, readFileSync(join(PACKAGE, path), 'utf8')]),
);

/**
 * Each task searches for a function, reads its file and `others` more files, edits it and runs the check. Every second task gets the
 * edit wrong first, sees the check fail, reads the file again and corrects it. The seed draws the files, whatever their size.
 */
export function scriptedTasks(count: number, others: number): ScriptedTask[] {
  const random = seededRandom(`bench/context/${others}`);
  const paths = Object.keys(FILES);
  const candidates = paths.filter((path) => {
    const [line] = EXPORTED.exec(FILES[path]!) ?? [];
    return line !== undefined && FILES[path]!.split(line).length === 2;
  });
  return Array.from({ length: count }, (_, i) => {
    const [path] = candidates.splice(random.below(candidates.length), 1) as [string];
    const [line, name] = EXPORTED.exec(FILES[path]!)!;
    const edit = (old: string, mark: string): Reply => ['edit', { path, old, new: `/** ${mark} */\n${line}` }];
    const read: Reply = ['read', { path }];
    const check: Reply = ['check', {}];
    const mistake = [edit(line, '@depreciated'), check, read, edit(`/** @depreciated */\n${line}`, '@deprecated')];
    return {
      id: `task-${i + 1}`,
      title: `Mark the function ${name} as deprecated`,
      checks: [`! grep -n -C 20 @depreciated ${path}`],
      replies: [
        ['search', { text: name }],
        read,
        ...Array.from({ length: others }, (): Reply => ['read', { path: paths[random.below(paths.length)] }]),
        ...(i % 2 === 1 ? mistake : [edit(line, '@deprecated')]),
        check,
      ],
    };
  });
}

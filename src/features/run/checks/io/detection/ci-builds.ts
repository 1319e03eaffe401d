/** Recognises the builds among CI's commands, and determines how and when they run as checks. */
import { posix } from 'node:path';
import { table } from '../../../../../shared/workspace/environment/install/files.ts';
import { BUILD_JOBS, GRADLE_OPTIONS } from './build-projects.ts';
import { readJson } from './projects.ts';
import { programArgs } from './script.ts';
import type { Tree } from './tree.ts';
import type { Step } from './workflows.ts';

/** Builds whose output tests do not load: compilers that the test command calls itself, and the generators of sites and apps. */
const STANDALONE =
  /^(?:(?:go|cargo|next|nux[ti]|astro|gatsby|ng|react-scripts|wxt|mkdocs|uv|poetry|pdm|hatch|python3? -m) build|sphinx-build|cmake --build|(?:\.\/)?(?:mvn|gradle)w? (?:.* )?(?:compile|package|assemble|build))(?: |$)/;
const OTHER_BUILD =
  /^(?:(?:npm|pnpm|yarn|bun|nx|lerna|vite|just) (?:.*[ =,])?build(?:[:,]\S+)?|webpack|rollup|esbuild|tsup|tsdown)(?: |$)/;

/** Each build is rewritten so that it works offline, without CI's earlier steps, and runs no other task. */
const REWRITES: readonly (readonly [RegExp, string])[] = [
  [/^(?:\.\/)?mvnw? .*/, '$& --offline -DskipTests'],
  [/^((?:\.\/)?gradlew?) .*/, `$1 ${GRADLE_OPTIONS} assemble`],
  [/^cmake --build .*/, `cmake -S . -B .skein-build && cmake --build .skein-build --parallel ${BUILD_JOBS}`],
  [/\bnx (?:affected|run-many) .*/, 'nx run-many --target=build'],
];

/** Returns the step if it builds, and otherwise an empty list. A call of Turborepo is reduced to the builds among its tasks. */
export async function asBuild(step: Step, tree: Tree): Promise<Step[]> {
  const line = programArgs(step.command).join(' ');
  const [call, names = ''] = /(?<=^|^(?:pnpm|yarn|bunx?) )turbo (?:run )?(\w\S*(?: \w\S*)*)/.exec(line) ?? [];
  if (call === undefined) return STANDALONE.test(line) || OTHER_BUILD.test(line) ? [step] : [];

  // A task such as `package` builds through its dependencies. Checks already run those of tests, type checks and linters.
  const tasks = new Set(names.split(' ').filter((task) => !/^(?:test|lint|type|check)/.test(task)));
  const settings = readJson(await tree.readFile(posix.join(step.directory, 'turbo.json')));
  for (const task of tasks) {
    for (const needed of [table(table(settings.tasks ?? settings.pipeline)[task]).dependsOn].flat()) {
      if (typeof needed === 'string') tasks.add(needed);
    }
  }
  const builds = [...tasks].filter((task) => /^(?:[\w-]+:)*build(?::[\w-]+)*$/.test(task));
  return builds.length === 0 ? [] : [{ ...step, command: step.command.replace(call, `turbo run ${builds.join(' ')}`) }];
}

export function buildCommand(command: string): string {
  return REWRITES.reduce((line, [pattern, replacement]) => line.replace(pattern, replacement), command);
}

/**
 * Whether the tests may need the output of a build that consists of `commands`, because they follow it in CI's job. Any other
 * build runs last, where no check sees its output and no repetition of the tests repeats it.
 */
export function precedesTests(step: Step, commands: readonly string[]): boolean {
  return step.isBeforeTests === true && !commands.some((command) => STANDALONE.test(programArgs(command).join(' ')));
}

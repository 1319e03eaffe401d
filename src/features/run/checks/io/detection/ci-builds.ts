/** Recognises the builds among CI's commands, and determines how and when they run as checks. */
import { BUILD_JOBS, GRADLE_OPTIONS } from './build-projects.ts';
import { programArgs } from './script.ts';
import type { Step } from './workflows.ts';

/** Builds whose output tests do not load: compilers that the test command calls itself, and the generators of sites and apps. */
const STANDALONE =
  /^(?:(?:go|cargo|next|nux[ti]|astro|gatsby|ng|react-scripts|wxt|mkdocs|uv|poetry|pdm|hatch|python3? -m) build|sphinx-build|cmake --build|(?:\.\/)?(?:mvn|gradle)w? (?:.* )?(?:compile|package|assemble|build))(?: |$)/;
const OTHER_BUILD =
  /^(?:(?:npm|pnpm|yarn|bun|turbo|nx|lerna|vite|just) (?:.*[ =,])?build(?:[:,]\S+)?|webpack|rollup|esbuild|tsup|tsdown)(?: |$)/;

/** Each build is rewritten so that it works offline, without CI's earlier steps, and runs no other task. */
const REWRITES: readonly (readonly [RegExp, string])[] = [
  [/^(?:\.\/)?mvnw? .*/, '$& --offline -DskipTests'],
  [/^((?:\.\/)?gradlew?) .*/, `$1 ${GRADLE_OPTIONS} assemble`],
  [/^cmake --build .*/, `cmake -S . -B .skein-build && cmake --build .skein-build --parallel ${BUILD_JOBS}`],
  [/\bturbo (?:\w\S* )*?(build\S*)(?: \w\S*)*/, 'turbo run $1'],
  [/\bnx (?:affected|run-many) .*/, 'nx run-many --target=build'],
];

export function isBuild(command: string): boolean {
  const line = programArgs(command).join(' ');
  return STANDALONE.test(line) || OTHER_BUILD.test(line);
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

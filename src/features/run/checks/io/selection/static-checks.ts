/** Recognises type checks, linters and builds, and decides which of them must run for the sake of a later check. */
import { posix } from 'node:path';
import type { work } from '../../../../../core/contracts/index.ts';
import { splitChain } from '../../../../../shared/agents/split-words.ts';
import type { GitIo } from '../../../../../shared/workspace/repository/git.ts';
import { checksStyle, classifyCommand, mayBuild } from '../detection/script.ts';
import { grepTree, type RepositoryTree } from '../tree-search.ts';
import { runnerOf } from './affected.ts';
import { withRunnerCommand } from './runner-command.ts';

const STATIC_TASK = /\s(?:build|lint|format|type-?check|check-types|types|mypy)(?::\S+)?(?:\s+(?:-\S+|\.|\.\/\.\.\.))*$/;
const TYPESCRIPT = /^(?:npx +)?(?:vue-)?tsc(?: +(?:-p|--project) +(?<project>[\w./-]+))?$/;
const USES_NEXT_BUILD = String.raw`\.next[/'"]|(next|npm|yarn|run) start|['"/](next|start)['"]`;

/** True for a type check, linter or build. Any other check may run tests, even if its output names none. */
export function isStatic({ kind, command, source, optional }: work.CheckSpec): boolean {
  if (kind === 'tests') return checksStyle(command);
  if (kind === 'build' && optional === true) return true;
  const isBuildScript = source.endsWith(' scripts.build');
  const isTool = (part: string): boolean => checksStyle(part) || classifyCommand(part, '') === 'findings';
  const isTask = (part: string): boolean => (isBuildScript || STATIC_TASK.test(part)) && !/test|spec/.test(part);
  return splitChain(command)?.every((part) => isTool(part) || isTask(part)) === true;
}

/** Returns the checks that `wants` selects, and those before them whose output they may use. */
export async function withPrerequisites(
  checks: readonly work.CheckSpec[],
  wants: (check: work.CheckSpec) => boolean,
  tree: RepositoryTree,
  io: GitIo,
): Promise<work.CheckSpec[]> {
  const needed: work.CheckSpec[] = [];
  for (const check of checks.toReversed()) {
    if (wants(check) || (needed.length > 0 && (await mayBuildFor(check, needed, tree, io)))) needed.unshift(check);
  }
  return needed;
}

async function mayBuildFor(check: work.CheckSpec, later: work.CheckSpec[], tree: RepositoryTree, io: GitIo): Promise<boolean> {
  const { command, directory } = await withRunnerCommand(check, tree, io);
  // Whatever needs a job's steps repeats them, on its own services.
  const isPreparation = check.kind === 'build' && (check.job?.services.length ?? 0) > 0 && check.optional === true;
  if (isPreparation || !mayBuild(command)) return false;

  const compiler = TYPESCRIPT.exec(command);
  if (compiler !== null) {
    const { project = '' } = compiler.groups!;
    const config = posix.join(directory, project, project.endsWith('.json') ? '' : 'tsconfig.json');
    return !(await grepTree(io, tree, ['-E', '^[^/]*"noEmit": *true'], [config]))?.length;
  }
  if (/^(?:npx +)?next build[\w -]*$/.test(command)) {
    // Tests cannot import a built application, but they can start it or read its files.
    for (const other of later) if (runnerOf(await withRunnerCommand(other, tree, io)) === null) return true;
    return (
      (await grepTree(io, tree, ['-lE', USES_NEXT_BUILD], ['*test*', '*spec*', '*e2e*', '*etup*', ':!*config*']))?.length !== 0
    );
  }
  return check.kind === 'build' || /tsc|build/.test(`${command} ${check.source}`) || !isStatic({ ...check, command });
}

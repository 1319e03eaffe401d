/**
 * Recognises type checks, linters and builds, and decides which of them must run for the sake of a
 * later check.
 */
import { posix } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import { splitChain } from '../../../agents/io/split-words.ts';
import type { GitIo } from '../../../workspace/io/repository/git.ts';
import { checksStyle, classifyCommand, mayBuild } from '../detection/script.ts';
import { grepTree, type RepositoryTree } from '../tree-search.ts';
import { runnerOf } from './affected.ts';
import { withRunnerCommand } from './runner-command.ts';

const STATIC_TASK =
  /\s(?:build|lint|format|type-?check|check-types|types|mypy)(?::\S+)?(?:\s+(?:-\S+|\.|\.\/\.\.\.))*$/;
const TYPESCRIPT = /^(?:npx +)?(?:vue-)?tsc(?: +(?:-p|--project) +(?<project>[\w./-]+))?$/;
const USES_NEXT_BUILD = String.raw`\.next[/'"]|(next|npm|yarn|run) start|['"/](next|start)['"]`;

/**
 * True for a type check, linter or build. Any other check may run tests, even if its output names
 * none.
 */
export function isStatic({ kind, command, source, optional, step }: work.CheckSpec): boolean {
  if (kind === 'tests') return checksStyle(command);
  if (step !== undefined) return true;
  if (kind === 'build' && optional === true) return true;
  const isBuildScript = source.endsWith(' scripts.build');
  const isTool = (part: string): boolean =>
    checksStyle(part) || classifyCommand(part, '') === 'findings';
  const isTask = (part: string): boolean =>
    (isBuildScript || STATIC_TASK.test(part)) && !/test|spec/.test(part);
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
  const lastJob = checks.findLast(({ step }) => step !== undefined)?.step?.job;
  for (const check of checks.toReversed()) {
    const isInLastJob = check.step?.job === lastJob;
    if (
      wants(check) ||
      (needed.length > 0 && (await mayBuildFor(check, needed, isInLastJob, tree, io)))
    ) {
      needed.unshift(check);
    }
  }
  return needed;
}

async function mayBuildFor(
  check: work.CheckSpec,
  later: work.CheckSpec[],
  isInLastJob: boolean,
  tree: RepositoryTree,
  io: GitIo,
): Promise<boolean> {
  const { command, directory } = await withRunnerCommand(check, tree, io);
  if (check.step !== undefined) {
    // A job starts from the tracked files, so only its own steps and the checks after the last job
    // see what it built.
    const isSeen =
      later.some(({ step }) => step?.job === check.step!.job) ||
      (isInLastJob && later.some(({ step }) => step === undefined));
    if (!isSeen || check.kind === 'build') return isSeen;
  }
  if (!mayBuild(command)) return false;

  const compiler = TYPESCRIPT.exec(command);
  if (compiler !== null) {
    const { project = '' } = compiler.groups!;
    const config = posix.join(directory, project, project.endsWith('.json') ? '' : 'tsconfig.json');
    return !(await grepTree(io, tree, ['-E', '^[^/]*"noEmit": *true'], [config]))?.length;
  }
  if (/^(?:npx +)?next build[\w -]*$/.test(command)) {
    // Tests cannot import a built application, but they can start it or read its files.
    for (const other of later) {
      if (runnerOf(await withRunnerCommand(other, tree, io)) === null) return true;
    }
    return (
      (
        await grepTree(
          io,
          tree,
          ['-lE', USES_NEXT_BUILD],
          ['*test*', '*spec*', '*e2e*', '*etup*', ':!*config*'],
        )
      )?.length !== 0
    );
  }
  return (
    check.kind === 'build' ||
    /tsc|build/.test(`${command} ${check.step === undefined ? check.source : ''}`) ||
    !isStatic({ ...check, command })
  );
}

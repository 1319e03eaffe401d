/**
 * Finds the test runner behind a check such as `npm test`, so that its command can be narrowed to
 * some tests.
 */
import { posix } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import type { GitIo } from '../../../workspace/io/repository/git.ts';
import { readTree } from '../../../workspace/io/repository/read-tree.ts';
import { readScripts } from '../detection/packages.ts';
import { pathInDirectory, readJson } from '../detection/projects.ts';
import {
  classifyCommand,
  expandScript,
  splitChain,
  toOneShotCommand,
} from '../detection/script.ts';
import type { Tree } from '../detection/tree.ts';
import { withoutLauncher } from '../jobs/installs.ts';

const SCRIPT_CALL = /^(?:npm|pnpm|yarn) +(?:run +)?(?<script>[\w:-]+)$/;
const MEMBER_CALL =
  /^pnpm +(?:--no-bail +)?(?:-F|--filter)[ =](?<member>[\w@/-]+) +(?:run +)?(?<script>[\w:-]+)(?<args>(?: +[\w=.-]+)*)$/;

/**
 * Returns the check with the command and directory of the package script that it calls, if that is
 * one command. Otherwise returns the check as it is.
 */
export async function withRunnerCommand(
  check: work.CheckSpec,
  { repository, tree }: { readonly repository: string; readonly tree: string },
  io: GitIo,
): Promise<work.CheckSpec> {
  const {
    member,
    script,
    args = '',
  } = (SCRIPT_CALL.exec(check.command) ?? MEMBER_CALL.exec(check.command))?.groups ?? {};
  if (script === undefined) return check;
  const files = await readTree(io, repository, tree);
  const directory = member === undefined ? check.directory : await findMember(files, member);
  if (directory === null) return check;
  const manifest = readJson(await files.readFile(pathInDirectory(directory, 'package.json')));
  const { parts, notes } = expandScript(script, readScripts(manifest), directory);
  const [only] = parts;
  if (parts.length !== 1 || notes.length > 0 || only!.directory !== directory) return check;
  // Vitest takes `run` from anywhere among its arguments, but is only recognised with it in front.
  const command = `${only!.command}${args}`.replace(/^vitest\b(.*) run$/, 'vitest run$1');
  return { ...check, directory, command: toOneShotCommand(command, false)?.command ?? command };
}

/**
 * Returns the checks for a goal, whose programs run and edit their commands in a plain shell. A
 * step of a job is among them only if it needs no more than that, and a package script is replaced
 * by the commands in it.
 */
export async function plainChecks(
  checks: readonly work.CheckSpec[],
  target: { readonly repository: string; readonly tree: string },
  io: GitIo,
): Promise<work.CheckSpec[]> {
  const plain: work.CheckSpec[] = [];
  for (const { step, ...check } of checks) {
    if (step === undefined) {
      plain.push(check);
    } else if (
      splitChain(check.command)?.length === 1 &&
      !check.command.includes('$') &&
      (check.kind !== 'build' || /\bbuild$/.test(check.command))
    ) {
      const script = SCRIPT_CALL.exec(check.command)?.groups?.script ?? '';
      const manifest = readJson(
        await (
          await readTree(io, target.repository, target.tree)
        ).readFile(pathInDirectory(check.directory, 'package.json')),
      );
      const { parts } = expandScript(script, readScripts(manifest), check.directory);
      for (const { command, directory } of parts) {
        const kind = parts.length === 1 ? check.kind : classifyCommand(command, script);
        plain.push({
          ...check,
          kind,
          directory,
          command: toOneShotCommand(command, false)?.command ?? command,
        });
      }
      if (parts.length === 0) plain.push({ ...check, command: withoutLauncher(check.command) });
    }
  }
  return plain;
}

/**
 * Like pnpm, takes a name without its scope if that is unambiguous. Only directories that are named
 * like it are searched.
 */
async function findMember(tree: Tree, member: string): Promise<string | null> {
  const found: string[] = [];
  const suffix = `/${member.slice(member.lastIndexOf('/') + 1)}/package.json`;
  for (const file of tree.treeFiles.filter((path) => `/${path}`.endsWith(suffix))) {
    const { name } = readJson(await tree.readFile(file));
    if (typeof name === 'string' && `/${name}`.endsWith(`/${member}`)) {
      found.push(posix.dirname(file));
    }
  }
  return found.length === 1 ? found[0]! : null;
}

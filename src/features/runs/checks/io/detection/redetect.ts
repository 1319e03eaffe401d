/**
 * Detects checks again in a later tree of a run, since a change can add, rename or remove them, and
 * matches each earlier check with its successor.
 */
import { lstat, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import { canonicalJson } from '../../../../../core/kernel/index.ts';
import { userPath } from '../../../workspace/io/environment/env.ts';
import type { GitIo } from '../../../workspace/io/repository/git.ts';
import { readTree } from '../../../workspace/io/repository/read-tree.ts';
import type { Env } from '../../../workspace/io/environment/query-tool.ts';
import { CI_FILE, detectChecks } from './detect.ts';
import type { Tree } from './tree.ts';

/**
 * `PACKAGE_SCRIPT_SOURCE`, `PROJECT_FILE_SOURCE` and `CI_FILE` match a check's `source`, which says
 * where the check was found.
 */
const PACKAGE_SCRIPT_SOURCE = /(?:^|\/)package\.json scripts\./;
const PROJECT_FILE_SOURCE =
  /(?:^|\/)(?:manage\.py|go\.mod|Cargo\.toml|pom\.xml|CMakeLists\.txt|(?:build|settings)\.gradle(?:\.kts)?)$|^(?:pytest settings|test_\*\.py|(?:GNUm|[Mm])akefile|\.?[Jj]ustfile)$/;
const TEXT_BYTES_MAX = 4 * 1024 * 1024; // the same limit as for a tree read from git

export interface PlanOption {
  /** Returns the run's base commit and the checks that were planned for it. */
  readonly plan?:
    | (() => Pick<work.RunSpec, 'base' | 'checks' | 'jobs' | 'jobsNotRun' | 'sandbox'>)
    | undefined;
  /** The extra files and the services that the user gives checks. */
  readonly access?: work.Access | undefined;
}

/**
 * Whether a check was auto-detected. A check defined by the user, a task or a goal has the same
 * command on every tree.
 */
export function isDetected({ source }: work.CheckSpec): boolean {
  return (
    PACKAGE_SCRIPT_SOURCE.test(source) || PROJECT_FILE_SOURCE.test(source) || CI_FILE.test(source)
  );
}

/**
 * Returns the checks detected in `tree`, followed by those of `checks` that were not auto-detected.
 * Only a change to the repository alters a run's list. Where detection now differs for the base
 * too, as after an upgrade or the removal of a tool, the plan holds.
 */
export async function redetectChecks(
  checks: readonly work.CheckSpec[],
  tree: Tree,
  repository: string,
  { env, options }: { readonly env: Env; readonly options: PlanOption },
  io: GitIo,
): Promise<work.CheckSpec[]> {
  const plan = options.plan?.();
  const config = { access: options.access, jobs: plan?.jobs, sandbox: plan?.sandbox };
  const detect = async (files: Tree): Promise<work.CheckSpec[]> =>
    (await detectChecks(repository, files, config, userPath(env), env)).checks.filter(isDetected);
  let found = await detect(tree);
  const planned = plan?.checks.filter(isDetected) ?? [];
  if (plan !== undefined && found.map(identity).join() !== planned.map(identity).join()) {
    const atBase = await detect(await readTree(io, repository, plan.base));
    const unchanged = new Set(atBase.map(identity));
    const asPlanned = successors(atBase, planned);
    found = found.flatMap((check) =>
      unchanged.has(identity(check)) ? (asPlanned.get(check.name) ?? []) : check,
    );
    for (const [at, check] of planned.entries()) {
      if (![...asPlanned.values(), ...found].some(({ name }) => name === check.name)) {
        found = found.toSpliced(at, 0, check);
      }
    }
  }
  const kept = checks.filter((check) => !isDetected(check));
  return [...found.filter(({ name }) => !kept.some((check) => check.name === name)), ...kept];
}

const identity = ({ name, command, directory, job, step }: work.CheckSpec): string =>
  canonicalJson([name, command, directory, job ?? null, step ?? null]);

/** Exposes a fresh checkout as a `Tree`. Does not follow links. */
export async function treeOnDisk(directory: string): Promise<Tree> {
  const treeFiles: string[] = [];
  for (const open = ['']; open.length > 0;) {
    const below = open.pop()!;
    const entries = await readdir(join(directory, below), { withFileTypes: true }).catch(() => []);
    if (below !== '' && entries.some(({ name }) => name === '.git')) continue; // skip a submodule
    for (const entry of entries) {
      if (!entry.isDirectory()) treeFiles.push(below + entry.name);
      else if (entry.name !== '.git') open.push(`${below}${entry.name}/`);
    }
  }
  const paths = new Set(treeFiles);
  return {
    treeFiles: treeFiles.toSorted(),
    async readFile(path, decode) {
      if (!paths.has(path)) return null;
      const file = await lstat(join(directory, path));
      if (!file.isFile() || file.size > TEXT_BYTES_MAX) return null;
      const bytes = await readFile(join(directory, path));
      return decode === undefined ? bytes.toString() : decode(bytes, path);
    },
  };
}

/**
 * The keys by which an earlier check is matched with a later one, tried from strict to loose. In
 * order, they match:
 * 1. an unchanged check;
 * 2. a renamed check with the same command;
 * 3. a check with the same name and an edited command;
 * 4. a script in which a command was replaced;
 * 5. a script that was both renamed and edited.
 */
const MATCH_KEYS: readonly ((check: work.CheckSpec) => string)[] = [
  ({ name, command }) => `${name}\0${command}`,
  ({ command, directory }) => `${command}\0${directory}`,
  ({ name }) => name,
  ({ source, kind }) => `${source}\0${kind}`,
  ({ source, kind, directory }) => `${source.replace(/ scripts\..*/, '')}\0${kind}\0${directory}`,
];

/**
 * Maps the name of each check in `earlier` to its successor in `later`. A removed check has no
 * entry.
 */
export function successors(
  earlier: readonly work.CheckSpec[],
  later: readonly work.CheckSpec[],
): Map<string, work.CheckSpec> {
  const found = new Map<string, work.CheckSpec>();
  const unmatched = [...later];
  for (const matchKey of MATCH_KEYS) {
    for (const check of earlier) {
      const at = found.has(check.name)
        ? -1
        : unmatched.findIndex((other) => matchKey(other) === matchKey(check));
      if (at >= 0) found.set(check.name, unmatched.splice(at, 1)[0]!);
    }
  }
  return found;
}

/**
 * Detects the checks of a new run, and finds what would keep the project's tests from judging its
 * changes.
 */
import { forgetPythonEnvironments } from '../../../workspace/io/environment/python-environment.ts';
import { withoutLauncher } from '../jobs/installs.ts';
import { type ChecksConfig, detectChecks, type Detection } from './detect.ts';
import { callsManager } from './packages.ts';
import { isWithin, pythonProjects } from './projects.ts';
import { missingTestDependencies } from './python-test-dependencies.ts';
import type { Unavailable } from './tools.ts';
import type { Tree } from './tree.ts';

export interface RunDetection extends Detection {
  /**
   * The project's package manager, if it is not installed and the `setup` command or a required
   * check calls it.
   */
  readonly missingManager: Unavailable | null;
  /** Why no agent should start, or null. Always null if the user named the checks. */
  readonly refusal: {
    readonly what: string;
    readonly details: string[];
    readonly next: string;
  } | null;
}

/**
 * Takes the arguments of `detectChecks`. A `setup` command may install anything, so with one no
 * dependency counts as missing.
 */
export async function detectForRun(
  top: string,
  tree: Tree,
  config: ChecksConfig,
  setup: string | null,
  path: string,
): Promise<RunDetection> {
  forgetPythonEnvironments();
  const detection = await detectChecks(top, tree, config, path);
  const missingManager = findMissingManager(detection, setup);
  const incomplete: Unavailable[] = [];
  if (config.checks === undefined && setup === null) {
    for (const directory of pytestProjects(detection, tree)) {
      const missing = await missingTestDependencies(top, tree, directory, {
        ...process.env,
        PATH: path,
      });
      if (missing !== null) incomplete.push(missing);
    }
  }
  const [first, ...others] = [...detection.untested, ...incomplete];
  if (first === undefined) return { ...detection, missingManager, refusal: null };
  const refusal = {
    what: `the project's tests cannot run (${first.check}): ${first.cause}`,
    details: [
      ...others.map(({ check, cause, todo }) => `${check}: ${cause}; ${todo}`),
      'no agent was started; --check COMMAND or checks: in skein.yaml replaces the detected checks',
    ],
    next: first.todo,
  };
  const unavailable = [
    ...detection.unavailable,
    ...[first, ...others].filter(
      ({ check }) => !detection.unavailable.some((other) => other.check === check),
    ),
  ];
  return { ...detection, unavailable, missingManager, refusal };
}

function findMissingManager(
  { packageManager, checks, unavailable }: Detection,
  setup: string | null,
): Unavailable | null {
  if (packageManager === null || packageManager.found) return null;
  const commands = [
    setup ?? '',
    ...checks.filter(({ optional }) => optional !== true).map(({ command }) => command),
  ];
  const isNeeded = commands.some((command) => callsManager(command, packageManager));
  return isNeeded ? unavailable.find(({ check }) => check === packageManager.name)! : null;
}

/**
 * Returns the directories of the pytest checks and of the projects around them, since a workspace's
 * root declares packages too.
 */
function pytestProjects({ checks }: Detection, tree: Tree): Set<string> {
  const directories = checks
    .filter(({ command }) => /^pytest(?: |$)/.test(withoutLauncher(command)))
    .map(({ directory }) => directory);
  const roots = pythonProjects(new Set(tree.treeFiles)).filter((root) =>
    directories.some((at) => isWithin(at, root)),
  );
  return new Set([...roots, ...directories]);
}

/**
 * Turns the scripts of JavaScript packages into checks. `expandScript` (script.ts) splits a script
 * such as `a && b` into its commands, called parts, and each part becomes a check of its own.
 */
import type { work } from '../../../contracts/index.ts';
import { splitChain } from '../../../agents/io/split-words.ts';
import type { Package, PackageManager } from './packages.ts';
import { pathInDirectory, checkLabel } from './projects.ts';
import {
  type Part,
  toOneShotCommand,
  expandScript,
  classifyCommand,
  programArgs,
  NON_CHECK_SCRIPT,
} from './script.ts';
import type { Unavailable } from './tools.ts';
import type { Tree } from './tree.ts';

const TYPE_CHECK_SCRIPTS = [
  'typecheck',
  'type-check',
  'check-types',
  'check:types',
  'types:check',
  'tsc',
  'types',
];

/**
 * The scripts that become checks, in the order in which they run. Each row lists alternative names
 * for one kind of check, and the first name that a package has is used.
 */
const SCRIPTS: readonly (readonly string[])[] = [
  TYPE_CHECK_SCRIPTS,
  ['lint'],
  ['format:check', 'fmt:check', 'prettier:check', 'check:format'],
  ['check'],
  ['test'],
];

/**
 * The checks of these scripts are optional: they are skipped if they cannot work here. A broken
 * linter or formatter then does not block changes that the tests can verify.
 */
const STYLE_SCRIPT = /lint|format|fmt|prettier/;

/** A root script that contains one of these already runs in the workspace's packages. */
const VISITS_PACKAGES =
  /--workspaces?\b|\s-ws\b|\s-w\s|\s-[rF]\b|--recursive|--filter|\b(?:turbo|nx|lerna|wsrun|workspaces|ultra|moon|bazel)\b/;
/**
 * Tools that search all files below their working directory, and so cover the workspace's packages.
 */
const VISITS_FILES = /^(?:vitest|jest|tsc|eslint|oxlint|oxfmt|biome|prettier|ava|mocha|borp)$/;

export interface ScriptChecks {
  /** Adds a further script. */
  add(pkg: Package, script: string, optional: boolean): void;
  /** Whether the checks already include the script. */
  runs(pkg: Package, script: string): boolean;
}

/**
 * Whether a test runner's config sets `reporters`. A command line option would replace them and
 * change what the check does.
 */
export async function hasReporters(tree: Tree): Promise<boolean> {
  const configs = tree.treeFiles.filter((file) =>
    /(?:^|\/)(?:vite|vitest|jest)\.config\.[cm]?[jt]s(?:on)?$/.test(file),
  );
  for (const file of configs) {
    if (/\breporters\b/.test((await tree.readFile(file)) ?? '')) return true;
  }
  return false;
}

/**
 * Calls `add` with a check for each command of the packages' build, type check, lint, format and
 * test scripts.
 *
 * `built` lists the packages that must be built before the other checks run. With `nameTests`, test
 * runners get an option that makes them print test names. Commands that never exit are reported in
 * `unavailable`, and other remarks for the user in `notes`.
 */
export function scriptChecks(
  packages: readonly Package[],
  built: readonly Package[],
  manager: PackageManager,
  files: ReadonlySet<string>,
  nameTests: boolean,
  add: (check: Omit<work.CheckSpec, 'timeout'>) => void,
  unavailable: Unavailable[],
  notes: string[],
): ScriptChecks {
  // The scripts added so far, as `directory/script`, and their commands, as `directory\0command`.
  const added = new Set<string>();

  const root = packages.find((pkg) => pkg.directory === '');
  const rootTest =
    root?.scripts.test === undefined ? [] : expandScript('test', root.scripts, '').parts;
  // Build first, since type checks and tests both need the output. If the root's test script calls
  // `build`, that covers all packages. If it uses Turborepo or Nx, no build is added, because they
  // build what they need themselves.
  const testCallsBuild = rootTest.some(({ script }) => script === 'build');
  if (root !== undefined && built.length > 0 && testCallsBuild) {
    addScript(root, 'build');
  } else if (!rootTest.some(({ command }) => /\b(?:turbo|nx)\b/.test(command))) {
    for (const pkg of built) addScript(pkg, 'build');
  }

  for (const scriptNames of SCRIPTS) {
    const coversMembers = root !== undefined && checksMembers(root, scriptNames);
    for (const pkg of packages) {
      if (pkg.member && coversMembers) continue;
      const script = findScript(pkg, scriptNames);
      if (script !== undefined) addScript(pkg, script, STYLE_SCRIPT.test(script));
    }
  }

  // If `build` runs the TypeScript compiler and there is no type check script, use it as the type
  // check.
  for (const pkg of packages) {
    const [program] = programArgs(pkg.scripts.build ?? '');
    const isCompiler = program === 'tsc' || program === 'vue-tsc';
    if (isCompiler && findScript(pkg, TYPE_CHECK_SCRIPTS) === undefined) addScript(pkg, 'build');
  }

  return {
    add: addScript,
    runs(pkg, script) {
      const { parts } = expandScript(script, pkg.scripts, pkg.directory);
      const isAdded = ({ directory, command }: Part): boolean =>
        added.has(`${directory}\0${command}`);
      return (
        added.has(pathInDirectory(pkg.directory, script)) ||
        (parts.length > 0 && parts.every(isAdded))
      );
    },
  };

  function addScript(pkg: Package, script: string, optional = false): void {
    added.add(pathInDirectory(pkg.directory, script));
    const line = pkg.scripts[script]!;
    const call = script === 'test' ? 'test' : `run ${script}`;
    const scriptLabel = checkLabel(pkg.directory, `${manager.name} ${call}`);
    if (isPlaceholder(line)) {
      notes.push(
        `${scriptLabel} is the placeholder that says "no test specified": it counts as no tests`,
      );
      return;
    }

    const source = `${pathInDirectory(pkg.directory, 'package.json')} scripts.${script}`;
    // With Yarn Plug'n'Play, only Yarn can locate the installed tools, so the script is run whole.
    if (files.has('.pnp.cjs')) {
      const check = {
        name: scriptLabel,
        command: `yarn run ${script}`,
        directory: pkg.directory,
        kind: classifyCommand(line, script),
        source,
      };
      add(optional ? { ...check, optional } : check);
      return;
    }

    const expansion = expandScript(script, pkg.scripts, pkg.directory);
    for (const note of expansion.notes) notes.push(`${scriptLabel}: ${note}`);
    const isSingleCommand = expansion.parts.length === 1 && splitChain(line)?.length === 1;
    for (const part of expansion.parts) {
      if (NON_CHECK_SCRIPT.test(part.script) && part.script !== script) continue;
      added.add(`${part.directory}\0${part.command}`);

      const oneShot = toOneShotCommand(part.command, nameTests);
      if (oneShot === null) {
        unavailable.push({
          check: scriptLabel,
          cause: `\`${part.command}\` runs a server or watcher and never exits`,
          todo: 'name a command that exits under checks: in skein.yaml',
        });
        continue;
      }
      if (oneShot.note !== '') notes.push(`${scriptLabel}: ${oneShot.note}`);

      let name = scriptLabel;
      if (!isSingleCommand) {
        name = checkLabel(pkg.directory, partName(part, expansion.parts, manager.name));
      }
      // Commands that use npm's environment variables, and wireit, work only when the package
      // manager starts them.
      const needsPackageManager = /\bnpm_|\bINIT_CWD\b|^wireit$/.test(part.command);
      const check = {
        name,
        command: needsPackageManager ? `${manager.name} run ${part.script}` : oneShot.command,
        directory: part.directory,
        kind: classifyCommand(part.command, part.script),
        source,
      };
      // `posttest` often uploads results to a service, so it is optional.
      const isOptional = optional || part.script === 'posttest';
      add(isOptional ? { ...check, optional: true } : check);
    }
  }
}

/**
 * Names one part of a script, such as `test: borp` for `borp --timeout 60000 --coverage` in the
 * script `test`. Options are included only if needed to tell parts apart.
 */
function partName(part: Part, all: readonly Part[], manager: string): string {
  if (part.command.startsWith(`${manager} `)) return part.command;
  const withoutOptions = ({ command }: Part): string =>
    command.replace(/(?<!^node) +-.*$|(?<=^node --test) .*$/s, '');
  const short = withoutOptions(part);
  const isUnique = !all.some(
    (other) => other !== part && other.script === part.script && withoutOptions(other) === short,
  );
  if (!isUnique) return `${part.script}: ${part.command}`;
  return short === part.script ? short : `${part.script}: ${short}`;
}

/**
 * Returns the first of `scriptNames` that the package has. `types` counts only with `--noEmit`,
 * since it may otherwise write declarations.
 */
function findScript({ scripts }: Package, scriptNames: readonly string[]): string | undefined {
  return scriptNames.find(
    (name) =>
      scripts[name] !== undefined && (name !== 'types' || scripts[name].includes('--noEmit')),
  );
}

/**
 * Whether the root package's script among `scriptNames` also checks the workspace's packages.
 * Otherwise they have to be checked individually.
 */
function checksMembers(root: Package, scriptNames: readonly string[]): boolean {
  const script = findScript(root, scriptNames);
  if (script === undefined || isPlaceholder(root.scripts[script]!)) return false;
  const { parts } = expandScript(script, root.scripts, '');
  return parts.some(
    ({ command }) =>
      VISITS_PACKAGES.test(command) || VISITS_FILES.test(programArgs(command)[0] ?? ''),
  );
}

function isPlaceholder(line: string): boolean {
  return (
    /^\s*echo\s+["']?(?:Error: )?no tests? (?:specified|yet|configured)?/i.test(line) ||
    line.trim() === ''
  );
}

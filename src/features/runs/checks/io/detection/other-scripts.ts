/**
 * Adds the package scripts that check something under another name than the usual ones, such as
 * `test:types` and `test:unit`.
 */
import { posix } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import { truncateAfter } from '../../../../../core/kernel/truncate.ts';
import type { Package } from './packages.ts';
import { checkLabel } from './projects.ts';
import type { ScriptChecks } from './script-checks.ts';
import { expandScript, isLinter, NON_CHECK_SCRIPT } from './script.ts';

/** A command that looks like a check, and is not one. */
export interface NotRun {
  readonly name: string;
  readonly reason: string;
  readonly runsTests: boolean;
}

const NOT_A_CHECK =
  'build|fix|write|update|watch|dev|debug|ui|open|serve|gen|generate|clean|setup|install|staged|report|bench';
const NAMED_MAX = 8;
const SHOWN_MAX = 100;

/** Returns the scripts that it leaves out. `checks` grows as scripts are added. */
export function addOtherScripts(
  packages: readonly Package[],
  manager: string,
  scripts: ScriptChecks,
  checks: readonly work.CheckSpec[],
): NotRun[] {
  const notRun: NotRun[] = [];
  const root = packages.find(({ directory }) => directory === '');
  for (const pkg of packages) {
    const commandsOf = (script: string): string[] =>
      expandScript(script, pkg.scripts, pkg.directory).parts.map(({ command }) => command);
    const hasCheck = (kind: string): boolean =>
      checks.some(
        (check) =>
          check.kind === kind &&
          (check.source.startsWith(posix.join(pkg.directory, 'package.json')) ||
            (pkg === root && check.source.includes('package.json'))),
      );

    // Scripts that call others come last, so that each called script becomes a check under its own
    // name.
    for (const script of Object.keys(pkg.scripts).toSorted(
      (a, b) => commandsOf(a).length - commandsOf(b).length,
    )) {
      const purpose = purposeFromName(script);
      if (purpose === null || scripts.runs(pkg, script)) continue;
      // In a workspace, the root's scripts are assumed to cover the members, apart from a type
      // check that the root lacks.
      if (pkg.member && (purpose !== 'types' || root?.scripts[script] !== undefined)) continue;

      const commands = commandsOf(script);
      const areLinters = commands.length > 0 && commands.every(isLinter);
      const runsTests = purpose === 'tests' && !areLinters;
      const isUnitTests = runsTests && /^(?:tests?[:_-])?(?:unit|specs?|ci|run)$/.test(script);
      const isWanted =
        purpose === 'types' ||
        (areLinters && !hasCheck('findings')) ||
        (isUnitTests && !hasCheck('tests'));
      if (isWanted && commands.length > 0) {
        scripts.add(pkg, script, true);
      } else {
        notRun.push({
          name: checkLabel(pkg.directory, `${manager} run ${script}`),
          reason: 'no job runs it',
          runsTests,
        });
      }
    }
  }
  return notRun;
}

/** Returns one note for each reason, followed by a hint on how to run the commands. */
export function notRunNotes(notRun: readonly NotRun[]): string[] {
  const notes = [...Map.groupBy(notRun, ({ reason }) => reason)].map(([reason, own]) => {
    const shown = own.slice(0, NAMED_MAX).map(({ name }) => truncateAfter(name, SHOWN_MAX));
    return `not run (${reason}): ${shown.join('; ')}${own.length > NAMED_MAX ? `; and ${own.length - NAMED_MAX} more` : ''}`;
  });
  return notes.length === 0
    ? []
    : [
        ...notes,
        'to run one of these, list it together with the detected checks under checks: in skein.yaml',
      ];
}

/** `test:types` checks types, and `test:lint` lints. */
function purposeFromName(name: string): 'types' | 'lint' | 'tests' | null {
  const has = (words: string): boolean =>
    new RegExp(`(?:^|[:_./-])(?:${words})(?:$|[:_./-])`, 'i').test(name);
  if (has(NOT_A_CHECK) || has('deploy|publish|release|upload') || NON_CHECK_SCRIPT.test(name)) {
    return null;
  }
  const isTypes =
    has('types?|typings?|typescript|tsc|dts') && has('tests?|check|lint|ci|verify|validate');
  if (isTypes || has('typecheck|type-check|tsd|mypy')) return 'types';
  if (
    has('lint|eslint|vet|knip') ||
    (has('format|fmt|prettier|style') && has('tests?|check|ci|verify'))
  ) {
    return 'lint';
  }
  if (has('tests?|specs?|unit|e2e')) return 'tests';
  return has('check|verify|validate') ? 'lint' : null;
}

/**
 * The probe program for the `fixable` and `lint` goals. It finds what the repository's linter, with
 * its own settings, can fix automatically. To learn which findings a fix really removes, it applies
 * the fixes in its private checkout, lints again and then restores the files. A linter's
 * suggestions, as opposed to its fixes, are never applied.
 *
 * `fixable` runs by default, and skips the rules whose fixes may change behaviour. `lint` runs on
 * request, and includes them. `openProbe()` provides the probe's input (`question`), the remaining
 * milliseconds (`left()`), and functions that report a `note`, a `finding` or a `task`.
 */
import { readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { sum } from '../../../../core/kernel/collections.ts';
import { programArgv } from '../programs/program-paths.ts';
import {
  literalClaim,
  formatCount,
  inDirectory,
  openProbe,
  type Probe,
  formatDuration,
  buildTask,
} from '../programs/probe.ts';
import { shellWord } from '../../../../core/kernel/shell-quote.ts';
import { CHANGES_BEHAVIOUR } from './behaviour.ts';
import { lintCommand } from './command.ts';
import type { LintJob } from './job.ts';
import { Linter, type Report } from './linter.ts';

/** Keeps each task small enough to review in one go. */
const FILES_PER_TASK_MAX = 25;
const FINDINGS_PER_TASK_MAX = 200;
/** The task contract limits the size of `input`. This stays below that limit with some margin. */
const INPUT_MAX = 14_000;
const NAMED_FILES_MAX = 5;
/**
 * With up to this many rules, findings are always reported by rule, which is more informative than
 * reporting them by task.
 */
const RULES_LISTED_MAX = 5;

/** The effect of the automatic fix on one file. `count` is the total number of findings removed. */
interface Repair {
  readonly path: string;
  /** The number of findings that the fix removed, by rule. */
  readonly gone: ReadonlyMap<string, number>;
  readonly count: number;
}

const probe = openProbe();

async function main({ question, note, left }: Probe): Promise<void> {
  const isExplicit = question.goal === 'lint';
  const linters = await detectLinters(probe, isExplicit);
  if (linters.length === 0) {
    if (isExplicit) {
      note('no linter found (supported: eslint, oxlint, biome, standard, prettier, ruff, black)');
    } else {
      note('no check runs a linter with automatic fixes');
    }
    return;
  }

  const files = new Set(question.files);
  for (const { linter, mends } of linters) {
    const name = linter.command.tool + (linter.directory === '' ? '' : ` in ${linter.directory}`);
    if (left() < 2000) {
      note(`${name}: not run (time limit reached)`);
      continue;
    }
    if (!(await linter.installed())) {
      note(`${name}: not installed`);
      continue;
    }

    const began = performance.now();
    const before = await linter.lint(null, left());
    if (!before.ok) {
      note(`${name} could not be run: ${before.why}`);
      continue;
    }

    const found = new Map([...before.counts].filter(([path]) => files.has(path)));
    const total = sum([...found.values()].flatMap((counts) => [...counts.values()]));
    const excludedRules = CHANGES_BEHAVIOUR.filter(
      (rule) => !isExplicit && before.fixable?.has(rule) === true,
    );
    const hasNoFixes =
      before.fixable !== null && [...before.fixable].every((rule) => excludedRules.includes(rule));
    const repairs =
      total === 0 || hasNoFixes
        ? []
        : await tryRepairs(linter, found, before.fixable, excludedRules);
    if (typeof repairs === 'string') {
      note(`${name} could not apply its fixes: ${repairs}`);
      continue;
    }

    if (excludedRules.length > 0) {
      note(
        `${name}: fixes for ${excludedRules.join(', ')} may change behaviour and were skipped; --goal lint includes them`,
      );
    }
    if (repairs.length === 0) {
      const unfixable = `${formatCount(total, 'finding')}, none with an automatic fix`;
      const rest = total === 0 ? 'no findings' : unfixable;
      note(`${name}: ${rest} (${formatDuration(performance.now() - began)})`);
      continue;
    }
    report(linter, before, repairs, excludedRules, mends, question.goal);
  }
}

/**
 * A linter and, in `mends`, the name of the check that runs it, or null if no check does. The
 * linter's tasks must reduce that check's findings.
 */
interface DetectedLinter {
  readonly linter: Linter;
  readonly mends: string | null;
}

/**
 * Returns the linters that the checks run. For the explicit `lint` goal, it adds the linters that
 * have a configuration file but no check.
 */
async function detectLinters(
  { question, read }: Probe,
  isExplicit: boolean,
): Promise<readonly DetectedLinter[]> {
  const { workspace, checks } = question;
  const known: DetectedLinter[] = [];
  for (const check of checks) {
    const command = lintCommand(check.command);
    if (command !== null) {
      known.push({ linter: new Linter(workspace, check.directory, command), mends: check.name });
    } else if (/\b(?:eslint|oxlint|biome|standard|ruff)\b/.test(check.command)) {
      probe.note(
        `${check.name}: cannot extract the linter call from this command (${check.command})`,
      );
    }
  }
  if (!isExplicit) return known;

  const has = (tool: string, directory: string): boolean =>
    known.some(({ linter }) => linter.command.tool === tool && linter.directory === directory);
  for (const [tool, settings, line] of LINTER_CONFIGS) {
    for (const path of question.files) {
      const directory = dirname(path) === '.' ? '' : dirname(path);
      const fileName = path.slice(path.lastIndexOf('/') + 1);
      if (!settings.test(fileName) || has(tool, directory) || has(tool, '')) continue;
      // Many tools share this file, so it counts only if it has a section for ruff.
      if (fileName === 'pyproject.toml') {
        const text = (await read(path)) ?? '';
        if (!text.includes('[tool.ruff')) continue;
      }
      known.push({ linter: new Linter(workspace, directory, lintCommand(line)!), mends: null });
    }
  }
  return known;
}

/** For each linter: its name, the pattern of its configuration files and its default command. */
const LINTER_CONFIGS: readonly (readonly [string, RegExp, string])[] = [
  [
    'eslint',
    /^(?:eslint\.config\.[cm]?[jt]s|\.eslintrc(?:\.(?:[cm]?js|json|ya?ml))?)$/,
    'eslint .',
  ],
  ['oxlint', /^\.?oxlintrc\.json$/, 'oxlint'],
  ['biome', /^biome\.jsonc?$/, 'biome check .'],
  ['ruff', /^(?:\.?ruff|pyproject)\.toml$/, 'ruff check .'],
];

/**
 * Applies the fixes, lints again and restores the files. A file whose fix adds a new finding is
 * skipped. Returns an error message on failure.
 */
async function tryRepairs(
  linter: Linter,
  found: Report['counts'],
  fixable: Report['fixable'],
  excludedRules: readonly string[],
): Promise<readonly Repair[] | string> {
  const { workspace } = probe.question;
  const hasFix = (counts: ReadonlyMap<string, number>): boolean =>
    fixable === null ||
    [...counts.keys()].some((rule) => fixable.has(rule) && !excludedRules.includes(rule));
  const candidates = [...found].filter(([, counts]) => hasFix(counts)).map(([path]) => path);
  const texts = new Map<string, string>();
  for (const path of candidates) texts.set(path, await readFile(join(workspace, path), 'utf8'));

  try {
    const failed = await linter.fix(candidates, excludedRules, probe.left());
    if (failed !== null) return failed;

    const changed: string[] = [];
    for (const [path, text] of texts) {
      if ((await readFile(join(workspace, path), 'utf8')) !== text) changed.push(path);
    }
    if (changed.length === 0) return [];

    const after = await linter.lint(changed, probe.left());
    if (!after.ok) return after.why;
    return changed.flatMap((path): Repair[] => {
      const beforeCounts = found.get(path)!;
      const afterCounts = after.counts.get(path) ?? new Map<string, number>();
      const added = [...afterCounts].find(([rule, count]) => count > (beforeCounts.get(rule) ?? 0));
      if (added !== undefined) {
        probe.note(`${path}: the automatic fix would add a finding of ${added[0]}; skipped`);
        return [];
      }

      const gone = new Map<string, number>();
      for (const [rule, count] of beforeCounts) {
        const removed = count - (afterCounts.get(rule) ?? 0);
        if (removed > 0) gone.set(rule, removed);
      }
      return gone.size === 0 ? [] : [{ path, gone, count: sum(gone.values()) }];
    });
  } finally {
    for (const [path, text] of texts) await writeFile(join(workspace, path), text);
  }
}

/**
 * Reports the fixable findings to the user, and creates one task per group of files. The `lint-fix`
 * agent does each task, and judge.ts evaluates it.
 */
function report(
  linter: Linter,
  before: Report,
  repairs: readonly Repair[],
  excludedRules: readonly string[],
  mends: string | null,
  goal: string,
): void {
  const { tool } = linter.command;
  const groups = groupIntoTasks(repairs, linter, before, excludedRules);
  const byRule = new Map<string, Repair[]>();
  for (const repair of repairs) {
    for (const rule of repair.gone.keys()) byRule.set(rule, [...(byRule.get(rule) ?? []), repair]);
  }

  // Report one finding per rule, unless there are many rules and one finding per task gives a
  // shorter list.
  if (byRule.size <= Math.max(groups.length, RULES_LISTED_MAX)) {
    const mostFilesFirst = [...byRule].toSorted(
      (a, b) => b[1].length - a[1].length || (a[0] < b[0] ? -1 : 1),
    );
    for (const [rule, files] of mostFilesFirst) reportRule(linter, before, rule, files);
  } else {
    for (const files of groups) reportGroup(linter, files);
  }

  let idPrefix = `${goal}-${tool.replace(' ', '-')}`;
  if (linter.directory !== '') idPrefix += `-${linter.directory.replaceAll('/', '-')}`;
  for (const [n, files] of groups.entries()) {
    const findings = formatCount(sum(files.map(({ count }) => count)), `${tool} finding`);
    const title = `fix ${findings} in ${describeFiles(files)} (${summarizeRules(files)})`;
    probe.task(
      buildTask({
        id: `${idPrefix}-${n + 1}`.slice(0, 200),
        title: title.slice(0, 500),
        text: `Fix the findings of ${tool} without changing behaviour:\n\n    ${displayCommand(linter, files)}\n`,
        claims: files.map(({ path }) => literalClaim(path)),
        rivals: ['lint-fix'],
        judge: programArgv(import.meta.url, './judge'),
        mends,
        estimate: Math.round(before.ms) + 1000,
        input: JSON.stringify(buildJob(files, linter, before, excludedRules)),
      }),
    );
  }
}

/** Reports what the fixes of one rule remove from `files`. */
function reportRule(linter: Linter, before: Report, rule: string, files: readonly Repair[]): void {
  const { tool } = linter.command;
  const places = files.map(({ path, gone }) => ({
    path,
    line: before.lines.get(`${path} ${rule}`),
    count: gone.get(rule)!,
  }));

  const findings = formatCount(sum(places.map(({ count }) => count)), 'finding');
  let title = `${tool} can fix ${findings} of ${rule} in ${describeFiles(files)}`;
  if (rule === 'format') title = `${formatCount(files.length, 'file')} not formatted by ${tool}`;

  const details = places.slice(0, 20).map(({ path, line, count }) => {
    const times = count > 1 ? ` (${count} times)` : '';
    return `${path}:${line ?? 1}${times}`;
  });
  const place = onlyElement(places);
  probe.finding({
    kind: 'fixable',
    title,
    detail: details.join('\n'),
    path: place?.path ?? null,
    line: place?.line ?? null,
    show: displayCommand(linter, files),
  });
}

/** Reports what the fixes remove from the files of one task. */
function reportGroup(linter: Linter, files: readonly Repair[]): void {
  const findings = formatCount(sum(files.map(({ count }) => count)), 'finding');
  probe.finding({
    kind: 'fixable',
    title: `${linter.command.tool} can fix ${findings} in ${describeFiles(files)} (${summarizeRules(files)})`,
    detail: files.map(({ path, count }) => `${path}: ${count}`).join('\n'),
    path: onlyElement(files)?.path ?? null,
    line: null,
    show: displayCommand(linter, files),
  });
}

/** Returns the command that shows a user the findings in `files`. */
function displayCommand(linter: Linter, files: readonly Repair[]): string {
  const { tool, options, paths } = linter.command;
  const prefixLength = linter.directory === '' ? 0 : linter.directory.length + 1;
  const named =
    files.length <= NAMED_FILES_MAX ? files.map(({ path }) => path.slice(prefixLength)) : paths;
  const flag = tool === 'prettier' || tool === 'black' ? ['--check'] : [];
  const args = [...options, ...flag, ...named].map((word) => shellWord(word));
  return inDirectory(linter.directory, [linter.displayCommand, ...args].join(' '));
}

function describeFiles(files: readonly Repair[]): string {
  return onlyElement(files)?.path ?? formatCount(files.length, 'file');
}

function onlyElement<T>(items: readonly T[]): T | undefined {
  return items.length === 1 ? items[0] : undefined;
}

function buildJob(
  files: readonly Repair[],
  linter: Linter,
  before: Report,
  excludedRules: readonly string[],
): LintJob {
  return {
    directory: linter.directory,
    command: linter.command,
    files: files.map(({ path }) => path),
    without: excludedRules,
    before: Object.fromEntries(
      files.map(({ path }) => [path, Object.fromEntries(before.counts.get(path)!)]),
    ),
  };
}

/**
 * Groups files in path order into tasks that are small enough to review and fit the task contract.
 */
function groupIntoTasks(
  repairs: readonly Repair[],
  linter: Linter,
  before: Report,
  excludedRules: readonly string[],
): Repair[][] {
  const groups: Repair[][] = [];
  for (const repair of repairs.toSorted((a, b) => (a.path < b.path ? -1 : 1))) {
    const last = groups.at(-1);
    const next = [...(last ?? []), repair];
    const fits =
      last !== undefined &&
      next.length <= FILES_PER_TASK_MAX &&
      sum(next.map(({ count }) => count)) <= FINDINGS_PER_TASK_MAX &&
      JSON.stringify(buildJob(next, linter, before, excludedRules)).length <= INPUT_MAX;
    if (fits) last.push(repair);
    else groups.push([repair]);
  }
  return groups;
}

function summarizeRules(files: readonly Repair[]): string {
  const counts = new Map<string, number>();
  for (const { gone } of files) {
    for (const [rule, count] of gone) counts.set(rule, (counts.get(rule) ?? 0) + count);
  }
  const rules = [...counts].toSorted((a, b) => b[1] - a[1]).map(([rule]) => rule);
  if (rules.length <= 3) return rules.join(', ');
  return `${rules.slice(0, 3).join(', ')} and ${formatCount(rules.length - 3, 'more rule')}`;
}

await main(probe);

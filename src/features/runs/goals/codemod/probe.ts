/**
 * The probe program for `--goal codemod <rule>`. It finds where the rule matches, tries the fix in
 * memory or in its private checkout, and creates tasks only for the matches that the fix removes.
 *
 * `openProbe()` provides the probe's input (`question`), `note` for messages to the user, `read`
 * for files of the checkout, and `left()`, the remaining time in milliseconds.
 */
import { createHash } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { extname, isAbsolute, join } from 'node:path';
import { escapeRegExp } from '../../../../core/kernel/escape-regexp.ts';
import { decodeText, EncodingError } from '../../../../core/kernel/decode-text.ts';
import { programArgv } from '../programs/program-paths.ts';
import { withoutLintIgnored } from '../programs/lint-ignores.ts';
import { literalClaim, formatCount, openProbe, buildTask } from '../programs/probe.ts';
import { shellWord } from '../../../../core/kernel/shell-quote.ts';
import { CODE } from '../programs/sources.ts';
import {
  loadAstGrep,
  ruleAppliesTo,
  applyFix,
  matchingLines,
  readRules,
  type Rule,
} from './ast-grep.ts';
import type { CodemodJob } from './job.ts';
import { runJscodeshift } from './jscodeshift.ts';

const FILES_PER_TASK_MAX = 25;
/** The task contract limits the size of a task's `input`, which holds the `CodemodJob` as JSON. */
const INPUT_MAX = 14_000;
/** Limits only the findings shown to the user. The tasks cover all files. */
const FINDINGS_MAX = 50;

/** What the codemod would change in one file. `line` is the first affected line. */
interface Change {
  readonly path: string;
  /**
   * For each rule, `was` is the number of matches, and `goes` is how many of them the fix removes.
   */
  readonly gone: Readonly<Record<string, readonly [was: number, goes: number]>>;
  readonly line: number;
}

const probe = openProbe();
const { question, note, left, read } = probe;

async function main(): Promise<void> {
  const argument = question.argument ?? '';
  if (argument === '') {
    note('codemod needs a rule: --goal "codemod rules/x.yml", or a jscodeshift transform');
  } else if (/\.(?:[cm]?[jt]s|[jt]sx)$/.test(argument)) {
    await probeJscodeshift(argument);
  } else {
    await probeAstGrep(argument);
  }
}

// ---- ast-grep
// -----------------------------------------------------------------------------------------------------------

async function probeAstGrep(argument: string): Promise<void> {
  const api = await loadAstGrep();
  if (api === null) {
    note('codemod: rule files need ast-grep: npm install --save-dev @ast-grep/napi');
    return;
  }
  const found = await loadRuleSource(argument);
  if (found === null) {
    note(`codemod: ${argument} is neither a file in this repository nor a rule id in sgconfig.yml`);
    return;
  }
  const file = await readRules(found.text, found.id);
  if (!file.ok) {
    note(`codemod: ${found.path}: ${file.why}`);
    return;
  }
  for (const message of file.notes) note(`codemod: ${message}`);
  const { rules } = file;
  const changes: Change[] = [];
  for (const path of await withoutLintIgnored(question.workspace, '', question.files)) {
    const applicableRules = rules.filter((rule) => ruleAppliesTo(rule, path));
    if (applicableRules.length === 0) continue;
    if (left() < 500) {
      note(`codemod: timed out before ${path}`);
      break;
    }
    const change = tryRules(api, applicableRules, path, (await read(path)) ?? '');
    if (change !== null) changes.push(change);
  }
  const savedRuleFile = await saveShared(selectRuleText(rules, found.text, found.id), '.yml');
  const messages = rules.map(({ message }) => message).filter((message) => message !== '');
  reportChanges(
    changes,
    { kind: 'ast-grep', file: savedRuleFile },
    (files) =>
      `npx --package @ast-grep/cli ast-grep scan --rule ${shellWord(found.path)} ${files.map(shellWord).join(' ')}`,
    messages.join(' '),
  );
}

/**
 * Applies the rules to a file's text in memory, one after another, and counts the matches that each
 * removes. Returns null if none does.
 */
function tryRules(
  api: NonNullable<Awaited<ReturnType<typeof loadAstGrep>>>,
  rules: readonly Rule[],
  path: string,
  text: string,
): Change | null {
  const gone: Record<string, readonly [number, number]> = {};
  let line = Infinity;
  let currentText = text;
  for (const rule of rules) {
    const lines = matchingLines(api, rule, currentText);
    if (lines.length === 0) continue;
    const first = matchingLines(api, rule, text)[0] ?? lines[0]!;
    const next = applyFix(api, rule, currentText);
    const rest = matchingLines(api, rule, next).length;
    if (rest >= lines.length) {
      note(
        `codemod: ${path}:${first}: the fix of ${rule.id} produces code that matches the rule again; skipped`,
      );
      continue;
    }
    gone[rule.id] = [lines.length, lines.length - rest];
    line = Math.min(line, first);
    currentText = next;
  }
  return Object.keys(gone).length === 0 ? null : { path, gone, line };
}

interface RuleSource {
  readonly path: string;
  readonly text: string;
  readonly id: string | null;
}

/**
 * Loads the rule that `argument` names: a file, `file#id`, or an id in one of the rule directories
 * of sgconfig.yml.
 */
async function loadRuleSource(argument: string): Promise<RuleSource | null> {
  const [path = '', id = null] = argument.split('#');
  const text = await readRuleFile(path);
  if (text !== null) return { path, text, id };
  const config = (await read('sgconfig.yml')) ?? (await read('sgconfig.yaml'));
  if (config === null) return null;
  const directories = [
    ...config.matchAll(/^\s*-\s*(?:ruleDir:\s*)?['"]?([\w./-]+)['"]?\s*$/gm),
  ].map((match) => match[1]!.replace(/^\.\//, '').replace(/\/$/, ''));
  for (const file of question.files.filter(
    (one) =>
      /\.ya?ml$/.test(one) && directories.some((directory) => one.startsWith(`${directory}/`)),
  )) {
    const rules = (await read(file)) ?? '';
    if (new RegExp(`^id:\\s*['"]?${escapeRegExp(argument)}['"]?\\s*$`, 'm').test(rules)) {
      return { path: file, text: rules, id: argument };
    }
  }
  return null;
}

async function readRuleFile(path: string): Promise<string | null> {
  const bytes = await readFile(isAbsolute(path) ? path : join(question.workspace, path)).catch(
    () => null,
  );
  return bytes === null ? null : decodeText(bytes, path);
}

/** Keeps only the requested rule, so that the agent and the judge see no others. */
function selectRuleText(rules: readonly Rule[], text: string, id: string | null): string {
  if (id === null) return text;
  return text
    .split(/^---\s*$/m)
    .filter((part) => new RegExp(`^id:\\s*['"]?${rules[0]?.id ?? ''}['"]?\\s*$`, 'm').test(part))
    .join('---\n');
}

// ---- jscodeshift
// --------------------------------------------------------------------------------------------------------

/**
 * Runs the transform twice in the probe's checkout. It reports the files that the first run
 * changes, unless the second run changes them again. The files are restored afterwards.
 */
async function probeJscodeshift(argument: string): Promise<void> {
  const text = await readRuleFile(argument);
  if (text === null) {
    note(`codemod: ${argument} does not exist`);
    return;
  }

  // A transform with a relative path is tracked in git. It is used in place, because it may import
  // neighbouring files. One with an absolute path is untracked, and is copied.
  const transformFile = isAbsolute(argument) ? await saveShared(text, extname(argument)) : argument;
  const files = question.files.filter(
    (path) => CODE.test(path) && !path.endsWith('.d.ts') && path !== argument,
  );
  const texts = new Map<string, string>();
  for (const path of files) texts.set(path, (await read(path)) ?? '');
  const transformPath = isAbsolute(argument)
    ? join(question.shared, transformFile)
    : join(question.workspace, transformFile);

  try {
    const failed = await runJscodeshift(question.workspace, transformPath, files, left());
    if (failed !== null) {
      note(`codemod: ${failed}`);
      return;
    }

    const afterFirstRun = new Map<string, string>();
    for (const [path, before] of texts) {
      const after = (await read(path)) ?? before;
      if (after !== before) afterFirstRun.set(path, after);
    }
    if (afterFirstRun.size > 0) {
      await runJscodeshift(question.workspace, transformPath, [...afterFirstRun.keys()], left());
    }

    const changes: Change[] = [];
    for (const [path, after] of afterFirstRun) {
      if ((await read(path)) === after) {
        changes.push({
          path,
          gone: { [argument]: [1, 1] },
          line: firstChange(texts.get(path)!, after),
        });
      } else {
        note(
          `codemod: ${path}: ${argument} is not idempotent (a second run changes the file again); skipped`,
        );
      }
    }

    reportChanges(
      changes,
      { kind: 'jscodeshift', file: transformFile },
      (paths) =>
        `npx jscodeshift --dry --print --transform ${shellWord(argument)} ${paths.map(shellWord).join(' ')}`,
      '',
    );
  } finally {
    for (const [path, before] of texts) await writeFile(join(question.workspace, path), before);
  }
}

function firstChange(before: string, after: string): number {
  const lines = after.split('\n');
  const n = before.split('\n').findIndex((line, i) => line !== lines[i]);
  return n < 0 ? 1 : n + 1;
}

// ---- shared
// ------------------------------------------------------------------------------------------------------------

/**
 * Saves a copy in the run's shared directory and returns its name. The user's file may change or
 * disappear before an agent runs.
 */
async function saveShared(text: string, extension: string): Promise<string> {
  const name = `codemod-${createHash('sha256').update(text).digest('hex').slice(0, 12)}${extension}`;
  await writeFile(join(question.shared, name), text);
  return name;
}

/**
 * Reports the changes as findings, and creates one task per group of files. `show` builds the
 * command that displays the matches.
 */
function reportChanges(
  changes: readonly Change[],
  job: Pick<CodemodJob, 'kind' | 'file'>,
  show: (files: readonly string[]) => string,
  message: string,
): void {
  const argument = question.argument!;
  if (changes.length === 0) {
    note(`codemod: ${argument} matches nothing that it can change`);
    return;
  }

  for (const { path, gone, line } of changes.slice(0, FINDINGS_MAX)) {
    const parts = Object.entries(gone).map(([rule, [, removed]]) =>
      job.kind === 'ast-grep'
        ? `${formatCount(removed, 'match', 'matches')} of ${rule}`
        : `${rule} changes it`,
    );
    probe.finding({
      kind: 'codemod',
      title: `${path}:${line}: ${parts.join(', ')}`,
      detail: message,
      path,
      line,
      show: show([path]),
    });
  }
  if (changes.length > FINDINGS_MAX) {
    note(
      `codemod: ${formatCount(changes.length - FINDINGS_MAX, 'more file')} that the rule matches`,
    );
  }

  groupIntoTasks(changes, job).forEach((files, n) => {
    const total = files
      .flatMap(({ gone }) => Object.values(gone))
      .reduce((sum, [, removed]) => sum + removed, 0);
    const paths = files.map(({ path }) => path);
    const where = paths.length === 1 ? paths[0]! : formatCount(paths.length, 'file');
    probe.task(
      buildTask({
        id: `codemod-${n + 1}`,
        title: `apply ${argument} to ${formatCount(total, 'place')} in ${where}`.slice(0, 500),
        text: `${message === '' ? `Apply ${argument}` : message}\n\n    ${show(paths)}\n`,
        claims: paths.map(literalClaim),
        // Only the goal's built-in `codemod` agent works on the task.
        rivals: ['codemod'],
        judge: programArgv(import.meta.url, './judge'),
        estimate: 5000,
        input: JSON.stringify(buildJob(files, job)),
      }),
    );
  });
}

function buildJob(files: readonly Change[], job: Pick<CodemodJob, 'kind' | 'file'>): CodemodJob {
  return {
    ...job,
    files: files.map(({ path }) => path),
    before: Object.fromEntries(files.map(({ path, gone }) => [path, gone])),
  };
}

function groupIntoTasks(
  changes: readonly Change[],
  job: Pick<CodemodJob, 'kind' | 'file'>,
): Change[][] {
  const groups: Change[][] = [];
  for (const change of changes) {
    const last = groups.at(-1);
    if (
      last !== undefined &&
      last.length < FILES_PER_TASK_MAX &&
      JSON.stringify(buildJob([...last, change], job)).length <= INPUT_MAX
    ) {
      last.push(change);
    } else {
      groups.push([change]);
    }
  }
  return groups;
}

await main().catch((error: unknown) => {
  if (!(error instanceof EncodingError)) throw error;
  note(`codemod: ${error.message}`);
});

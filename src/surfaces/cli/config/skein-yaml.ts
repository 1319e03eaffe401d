/**
 * Generates the `skein.yaml` that `skein init` writes. The file has CI's jobs, so that the user can
 * edit them, and switches reproductions on. Detected checks, and other settings that depend on the
 * machine or cost money, are commented out. Does no I/O.
 */
import { stringify } from 'yaml';
import { type JobEntry, JOBS_MAX } from '../../../features/runs/config/jobs.ts';
import { parseSkeinFile } from '../../../features/runs/config/skein-file.ts';
import {
  jobEntry,
  jobFile,
  jobYaml,
  prefixLines,
} from '../../../features/runs/config/write-jobs.ts';
import type { PlannedJob, Prepared } from '../../../features/runs/index.ts';
import { clean } from '../../shared/terminal.ts';

const CHECK_MINUTES = 10; // the default timeout of a check
const NEEDS_SANDBOX = 'needs the full sandbox';

/** The path of the file's JSON Schema in a project that has Skein as a dependency. */
export const SCHEMA_PATH = './node_modules/skein/schema/skein-yaml.v1.json';

export function skeinYaml({ spec, agentsFound, jobs = [] }: Prepared): string {
  const { limits, setup } = spec;
  const checks = spec.checks.filter(({ step }) => step === undefined);
  const found = agentsFound[0]?.name ?? 'claude';
  const lines = [
    `# yaml-language-server: $schema=${SCHEMA_PATH}`,
    `# This file is optional, and as written it ${jobs.some(isUsed) ? "pins CI's jobs and sets" : 'changes only'} reproduce: and reviewer:. Flags and SKEIN_* variables take precedence.`,
    '',
    '# A second agent writes tests from each task, without seeing the change. A change that passes them is confirmed.',
    'reproduce: true # or false, or the agent to use; costs 1 more attempt per task, and 3 at most',
    '',
    '# Another agent then looks for regressions in the change, and proves each with a test.',
    'reviewer: true # or false; costs 1 more attempt per task, and another if it shows a defect',
    '',
    ...jobsSection(jobs),
    jobs.some(isUsed)
      ? '# Where the jobs run no tests, Skein detects checks in the project. The jobs in this file also run beside a checks: list.'
      : '# Skein detects the checks again for each change, so an edited script is tested as edited.',
    '# A checks: list turns detection off, and its commands run as written. Prefer "npm test" to a copy of that script.',
    '# checks:',
    ...(checks.length === 0 ? ['  - npm test'] : checks.flatMap(checkLines)).map(
      (line) => `# ${line}`,
    ),
    '',
    '# A shell command that prepares a fresh clone, when the installed dependencies are not enough.',
    ...(setup === null ? ['# setup: npm ci'] : [`setup: ${scalar(setup)}`]),
    '',
    '# Kinds of change that become ready without review; skein help review lists them.',
    '# allow: [dependency]',
    '',
    "# More reasons for review: flagged changes, and an agent's first changes.",
    '# hold: [new-dependency, network-call]',
    '# quarantine: 3',
    '',
    '# More evidence for each change that you ask for.',
    '# evidence: full # runs the tests on every reverted hunk and mutant; costs only time (default: quick)',
    '# candidates: 3 # keeps the change with the best evidence; costs 3 attempts per task instead of 1',
    '# require: verified # or confirmed, which implies reproduce; a weaker change costs 1 more attempt, then is held',
    '',
    '# A command that regenerates derived files in the commit of every change, and the files that it may write.',
    '# regenerate: { command: npm run docs, paths: [docs/api.md] }',
    '',
    '# Additional access for agents and checks: hidden paths, git-ignored files and local services.',
    "# sandbox: { read: ['~/.aws'], files: [.env.test], services: [5432] }",
    '',
    '# Where agents work, if not at the top of the repository.',
    '# directory: apps/shop',
    '',
    '# The commit message of a ready change, from {title}, {text}, {id}, {run} and {agent}.',
    "# commit-message: 'chore: {title}'",
    '',
    '# Agent definitions; start one with --agent NAME. A price is in USD, per attempt or per million tokens.',
    '# agents:',
    `#   careful: { preset: ${found}, minutes: 20 }`,
    "#   script: { command: './fix.sh {task}', price: 0 }",
    "#   local: { model: openai-compatible/qwen3, baseUrl: 'http://127.0.0.1:9931/v1', shell: true, price: 0 }",
    '',
    'limits:',
    `  attempts: ${limits.attemptsMax} # failed attempts before a task is left open`,
    '  # minutes: 60 # time limit per session (default: none for a task list, 10 for goals)',
    '  # agents: 4 # concurrent agents (default: as many as cores and memory allow)',
    '  # checks: 2 # changes checked concurrently (default: half the cores)',
    '  # cost: 5 # budget of the whole run in USD (default: 20, counting known costs only)',
    '  # run: { tokens: 100M, memory: 16G, processes: 2048, files: 65536 } # all processes of a run together',
    '  # each: { cost: 2, tokens: 30M, memory: 4G } # each attempt',
    '',
    '# policies:',
    '#   fail-on: open # also exit with 1 if a check still fails or a task that Skein found is left open',
  ];
  return `${lines.join('\n')}\n`;
}

/** Why a job has no check of its own. */
export function omissionReason({ leftOut, steps }: PlannedJob): string {
  const reasons = new Set(steps.flatMap(({ reason }) => reason || []));
  return leftOut ?? ([...reasons].join('; ') || 'only installs or prints');
}

function jobsSection(jobs: readonly PlannedJob[]): string[] {
  if (jobs.length === 0) return [];
  const entries: string[] = [];
  const others: string[] = [];
  for (const job of jobs) {
    const entry = jobEntry(job.definition);
    const obstacle = isUsed(job)
      ? writingObstacle(job.name, entry, entries.length)
      : omissionReason(job);
    if (obstacle === null) entries.push(prefixLines(jobYaml(job.name, entry), '  ').trimEnd());
    else others.push(`#   ${clean(oneLine(`${job.name}: ${obstacle}`))}`);
  }

  const heading = [
    "# CI's jobs. Their steps run whole on every change, and only in the full sandbox. A job here replaces CI's job of that name,",
    '# and NAME: false leaves one out. By from:, skein plan notices that CI has changed; skein init --print shows it as it is now.',
    'jobs:',
  ];
  return [
    ...(entries.length === 0 ? [] : [...heading, entries.join('\n\n'), '']),
    ...(others.length === 0 ? [] : ['# These jobs of CI are not written here:', ...others, '']),
  ];
}

/** Whether a step runs or repeats another, or would if this machine had the full sandbox. */
function isUsed({ leftOut, steps }: PlannedJob): boolean {
  return leftOut === NEEDS_SANDBOX || steps.some(({ fate }) => fate === 'runs' || fate === 'same');
}

/** The schema has limits that CI has not. A job beyond them needs no entry in order to run. */
function writingObstacle(name: string, entry: JobEntry, written: number): string | null {
  const parsed = parseSkeinFile(jobFile(name, entry));
  if (parsed.ok && written < JOBS_MAX) return null;
  const cause = parsed.ok
    ? `this file takes at most ${JOBS_MAX} jobs`
    : parsed.problem.details[0]!.replace(/^\S+ /, '');
  return `runs as CI defines it (${cause})`;
}

function checkLines({
  name,
  command,
  directory,
  kind,
  timeout,
  source,
}: Prepared['spec']['checks'][number]): string[] {
  return [
    `  # found in ${oneLine(source)}`,
    `  - name: ${scalar(name)}`,
    `    command: ${scalar(command)}`,
    ...(directory === '' ? [] : [`    directory: ${scalar(directory)}`]),
    // `tests` yields test results, `findings` yields diagnostics, and `build` yields only an exit
    // code.
    `    kind: ${kind}`,
    ...(timeout === CHECK_MINUTES * 60_000 ? [] : [`    minutes: ${timeout / 60_000}`]),
  ];
}

/**
 * Compares the texts of two files, ignoring comments and line order. `+` marks lines that are only
 * in `generated`, and `-` those that are only in `existing`.
 */
export function changedLines(existing: string, generated: string): string[] {
  const significantLines = (text: string): string[] =>
    text.split('\n').filter((line) => line.trim() !== '' && !line.trimStart().startsWith('#'));
  const old = significantLines(existing);
  const fresh = significantLines(generated);
  return [
    ...fresh.filter((line) => !old.includes(line)).map((line) => `+ ${line}`),
    ...old.filter((line) => !fresh.includes(line)).map((line) => `- ${line}`),
  ];
}

/** Formats text as a single-line YAML scalar, quoted where necessary. */
function scalar(text: string): string {
  if (!/[\n\r\u2028\u2029]/.test(text)) return stringify(text, { lineWidth: 0 }).replace(/\n$/, '');
  return JSON.stringify(text).replaceAll('\u2028', '\\u2028').replaceAll('\u2029', '\\u2029');
}

function oneLine(text: string): string {
  return text.replaceAll(/\s+/g, ' ');
}

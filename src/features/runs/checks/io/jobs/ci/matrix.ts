/** Lists the rows of a job's matrix, and chooses those that are run. */
import { isRecord } from '../../../../../../core/kernel/copy.ts';
import { truncate } from '../../../../../../core/kernel/truncate.ts';
import { table, type Table } from '../../../../workspace/io/environment/install/files.ts';
import type { Tree } from '../../detection/tree.ts';
import { withComposeServices } from '../compose-services.ts';
import { needsDocker, readStepPrograms } from '../step-programs.ts';
import { asList, asText, expandVariables, stepName, type TranslatedJob } from './translation.ts';

/** One row's translation. */
export interface Variant {
  readonly row: Table;
  readonly jobs: readonly TranslatedJob[];
}

interface Candidate extends Variant {
  /** The commands that can run here, without their settings. */
  readonly commands: readonly string[];
}

/** GitHub's own limit. */
const ROWS_MAX = 256;
const CHOSEN_MAX = 16;
/** Keys whose values divide a job's work, even if they only appear in an option or a variable. */
const DIVIDES_WORK =
  /shard|partition|split|chunk|group|suite|task|package$|crate|project|workspace|module|toxenv/i;
const OTHER_64_BIT = process.arch === 'arm64' ? 'x86_64' : 'aarch64|arm64';
const OTHER_PROCESSOR = new RegExp(
  `i[56]86|s390|powerpc|ppc|riscv|mips|wasm|musl|\\barm(?!64)|${OTHER_64_BIT}`,
);
const PREPARES_MACHINE = /\b(?:sudo|curl|wget|install|add|sed|GITHUB_(?:ENV|PATH|OUTPUT))\b/;
/** Options with their values, assignments and versions. */
const SETTINGS = /(?<=^|\s)(?:-[^\s=]*(?:=\S*| +[^\s-]\S*)?|\w+=\S*|\+\S+|\$\S+)|\d+(?:\.\w+)*/g;

export function combinations(axes: Table): Table[] {
  let rows: Table[] = [{}];
  for (const [key, values] of Object.entries(axes)) {
    const choices = Array.isArray(values) ? values : [values];
    rows = rows
      .flatMap((row) => choices.map((value: unknown) => ({ ...row, [key]: value })))
      .slice(0, ROWS_MAX);
  }
  return rows;
}

/** Applies GitHub's rules for `include` and `exclude`. */
export function matrixRows({ include, exclude, ...axes }: Table): Table[] {
  const all = Object.keys(axes).length === 0 ? [] : combinations(axes);
  const rows = all.filter((row) => !asList(exclude).some((pattern) => matches(row, pattern)));

  const added: Table[] = [];
  for (const entry of asList(include).map(table)) {
    const original = Object.fromEntries(Object.entries(entry).filter(([key]) => key in axes));
    if (!rows.some((row) => matches(row, original))) added.push(entry);
    for (const [at, row] of rows.entries()) {
      if (matches(row, original)) rows[at] = { ...row, ...entry };
    }
  }
  return rows.length + added.length === 0 ? [{}] : [...rows, ...added].slice(0, ROWS_MAX);
}

/**
 * Takes the row with the most steps that can run, and any other that has work of its own, as in a
 * matrix of packages or shards. Rows that differ only in versions, machines, options or variables
 * would repeat that work, and are named as left out.
 */
export async function chooseRows(rows: readonly Variant[], tree: Tree): Promise<TranslatedJob[]> {
  const variants: Candidate[] = [];
  const usesDocker = new Map<string, boolean>();
  for (const { row, jobs: translated } of rows) {
    const jobs = await Promise.all(translated.map((job) => withComposeServices(job, tree)));
    const runnable: TranslatedJob[] = [];
    if (rows.length > 1) {
      for (const job of jobs) runnable.push(await beforeDocker(job, tree, usesDocker));
    }
    variants.push({ row, jobs, commands: workOf({ row, jobs: runnable }) });
  }

  const chosen = coverWork(variants);
  const jobs = chosen.flatMap(({ row, jobs: own }) => {
    if (chosen.length === 1) return own;
    return own.map((job) => ({ ...job, name: `${job.name} (${describeRow(row)})` }));
  });
  const others = variants.filter((variant) => !chosen.includes(variant));
  const [first, ...rest] = jobs;
  if (first === undefined || first.skip !== undefined || others.length === 0) return jobs;

  // A step that another chosen row runs is not left out.
  const running = new Set(jobs.flatMap(({ steps }) => steps.map(stepName)));
  const name = `${others.length} of ${variants.length} rows of its matrix`;
  const chosenRows = chosen.map(({ row }) => describeRow(row)).join(' and ');
  const reason = truncate(`Skein runs ${chosenRows}`, 200);
  return [{ ...first, omitted: [...first.omitted, { name, reason }] }, ...rest].map((job) => ({
    ...job,
    omitted: job.omitted.filter((omission) => !running.has(omission.name)),
  }));
}

/** Returns the best candidate, and then each that adds a command. */
function coverWork(candidates: readonly Candidate[]): Candidate[] {
  const rank = ({ jobs, commands }: Candidate): number =>
    jobs.every(({ skip }) => skip !== undefined) ? -1 : commands.length;
  // Of two rows with the same work, the one that needs less preparation is more likely to run here.
  const size = ({ row, jobs }: Candidate): number =>
    rowValues(row).length +
    jobs.flatMap(({ steps, services }) => [
      ...steps,
      ...services.filter(({ kind }) => kind === 'command'),
    ]).length;

  const chosen: Candidate[] = [];
  const covered = new Set<string>();
  for (const candidate of candidates.toSorted((a, b) => rank(b) - rank(a) || size(a) - size(b))) {
    const isNew = candidate.commands.some((command) => !covered.has(command));
    if (chosen.length > 0 && (!isNew || chosen.length === CHOSEN_MAX)) continue;
    chosen.push(candidate);
    for (const command of candidate.commands) covered.add(command);
  }
  return chosen;
}

/** `known` has the answer for each script, because most are the same in all rows. */
async function beforeDocker(
  job: TranslatedJob,
  tree: Tree,
  known: Map<string, boolean>,
): Promise<TranslatedJob> {
  for (const [at, step] of job.steps.entries()) {
    const run = expandVariables(step.run, { ...job.env, ...step.env });
    const key = `${step.directory} ${run}`;
    if (!known.has(key)) {
      known.set(key, needsDocker(await readStepPrograms({ ...step, run }, [], tree)));
    }
    if (known.get(key) === true) return { ...job, steps: job.steps.slice(0, at) };
  }
  return job;
}

function workOf({ row, jobs }: Variant): string[] {
  if (OTHER_PROCESSOR.test(rowValues(row).join(' '))) return [];
  const part = Object.entries(row)
    .filter(([key]) => DIVIDES_WORK.test(key))
    .flatMap(([, value]) => rowValues(value));

  const commands: string[] = [];
  for (const { steps, env, skip } of jobs) {
    if (skip !== undefined) continue;
    for (const step of steps) {
      if (step.skip !== undefined) continue;
      const words = workWords(expandVariables(step.run, { ...env, ...step.env }));
      if (words.length > 0) commands.push(JSON.stringify([part, step.directory, words]));
    }
  }
  return commands;
}

/** The words of a script without its settings. Empty if it ends by preparing the machine. */
function workWords(script: string): string[] {
  const lines = script.replaceAll('\\\n', ' ').split('\n');
  if (PREPARES_MACHINE.test(lines.at(-1)!)) return [];
  return lines
    .filter((line) => !PREPARES_MACHINE.test(line))
    .flatMap((line) => line.replaceAll(SETTINGS, '').match(/\S+/g) ?? []);
}

function rowValues(value: unknown): string[] {
  if (isRecord(value)) return Object.values(value).flatMap(rowValues);
  return asList(value).flatMap((item) => asText(item) || []);
}

function describeRow(row: Table): string {
  const values = rowValues(row).filter((value) => !value.includes('\0'));
  return truncate(values.join(', '), 40);
}

function matches(value: unknown, pattern: unknown): boolean {
  const unquoted = (data: unknown): string => JSON.stringify(data ?? null).replaceAll('"', '');
  if (!isRecord(pattern)) return unquoted(value) === unquoted(pattern);
  return Object.entries(pattern).every(([key, wanted]) => matches(table(value)[key], wanted));
}

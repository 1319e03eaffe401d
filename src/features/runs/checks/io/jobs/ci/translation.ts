/**
 * What the translators of GitHub Actions and GitLab CI produce, and the helpers that they share.
 */
import type { work } from '../../../../contracts/index.ts';
import { truncate } from '../../../../../../core/kernel/truncate.ts';
import { joinInside } from '../../detection/projects.ts';
import { withoutActivation } from '../installs.ts';

export type Variables = Readonly<Record<string, string>>;

/** A part of CI's job that is not among its steps, because no other step depends on it. */
export interface Omission {
  readonly name: string;
  /** Null for a step that only sets up CI's machine, such as a checkout. */
  readonly reason: string | null;
}

export interface TranslatedJob extends work.Job {
  readonly file: string;
  readonly omitted: readonly Omission[];
  /** The jobs whose files it downloads, by name. */
  readonly inputs?: readonly string[];
  /** Whether it is given secrets and runs only after a merge, although other jobs run before. */
  readonly isPrivileged?: boolean;
}

export const WORKSPACE = '{path:workspace}';
export const TEMP = '{path:temp}';
export const OTHER_SYSTEM = 'needs another system';
export const DEPLOYS = 'deploys to an environment';
export const MAY_FAIL = 'CI ignores its failure';

const SCRIPT_MAX = 16_000;
const VALUE_MAX = 4000;
const NAME_MAX = 80;
const LEADING_CD = /^cd +(["']?)([\w@][\w@./-]*)\1 *(?:&&|\n)\s*(?=\S)/;

export function leftOutJob(name: string, file: string, skip: string): TranslatedJob {
  return {
    name: truncate(name, 150),
    file,
    services: [],
    env: {},
    steps: [],
    omitted: [],
    skip: truncate(skip, 300),
  };
}

/**
 * Whether a runner's label, such as `windows-latest`, names a system that this machine is not.
 * Linux's jobs run everywhere.
 */
export function isOtherSystem(label: string): boolean {
  return (
    /windows|\bwin\b/i.test(label) ||
    (/macos|\bosx\b/i.test(label) && process.platform !== 'darwin')
  );
}

/** Normalises a step, and gives it a reason to be skipped if it is too long. */
export function scriptStep(given: work.JobStep): work.JobStep {
  const { run: text, name, directory: start = '', env = {}, shell, ...rest } = given;
  const script = withoutActivation(text.replaceAll('\r\n', '\n').replaceAll('\0', '')).trim();
  // The directory selects the project's environment, which a `cd` inside the script would not do.
  const [cd = '', , target = ''] =
    (/\bcd\b[^]*\bcd\b/.test(script) ? null : LEADING_CD.exec(script)) ?? [];
  const relative = start.replace(WORKSPACE, '.');
  const directory = /^[/~]|[${]/.test(relative) ? null : joinInside(relative, target);
  const run =
    directory === null
      ? `cd "${start.replace(/^~/, '$HOME')}"\n${script}`
      : script.slice(cd.length);

  const step: work.JobStep = { run, ...rest };
  if (name && (run.includes('\n') || run.length > NAME_MAX)) step.name = truncate(name, NAME_MAX);
  if (directory) step.directory = directory;
  if (shell !== undefined) step.shell = shell;
  if (Object.keys(env).length > 0) step.env = env;
  return run.length <= SCRIPT_MAX
    ? step
    : { ...step, name: stepName(step), run: '', skip: `is longer than ${SCRIPT_MAX} characters` };
}

export function stepName({ name, run }: Pick<work.JobStep, 'name' | 'run'>): string {
  const lines = run.split('\n').filter((line) => !/^\s*(?:#|$)/.test(line));
  return name ?? truncate(lines.map((line) => line.replace(/\\$/, '').trim()).join('; '), NAME_MAX);
}

/**
 * Replaces the variables that `env` has, for reading a script. It does not follow the shell's
 * quoting.
 */
export function expandVariables(script: string, env: Variables): string {
  return script.replaceAll(/\$\{(\w+)\}|\$(\w+)/g, (all, braced?: string, bare?: string) =>
    Object.hasOwn(env, braced ?? bare!) ? env[braced ?? bare!]! : all,
  );
}

export function isVariable(name: string, value: string): boolean {
  return /^[A-Z_]\w*$/i.test(name) && value.length <= VALUE_MAX && !value.includes('\0');
}

export function asText(value: unknown): string | undefined {
  return ['string', 'number', 'boolean'].includes(typeof value) ? String(value) : undefined;
}

/** Reads a key that takes one value or a list. */
export function asList(value: unknown): unknown[] {
  return [value ?? []].flat(Infinity);
}

export function asTexts(value: unknown): string[] {
  return asList(value).flatMap((each) => asText(each) ?? []);
}

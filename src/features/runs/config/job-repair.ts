/**
 * The instructions for an agent that repairs a job of `skein.yaml`, and the reading of its answer.
 * Does no I/O.
 */
import type { work } from '../contracts/index.ts';
import { truncate } from '../../../core/kernel/truncate.ts';
import type { JobTrial } from '../plan/job-trial.ts';
import type { JobEntry } from './jobs.ts';
import { KNOWN_SERVICES } from './known-services.ts';
import { configuredJobs } from './services.ts';
import { parseSkeinFile } from './skein-file.ts';
import { jobEntry, jobFile } from './write-jobs.ts';

/** The file that the agent writes. */
export const REPAIR_FILE = 'skein-job.yaml';
const CURRENT_FILE = 'skein-job-current.yaml';
const OUTPUT_FILE = 'skein-job-output.txt';
const DROPPED = 'dropped or rewritten when the job was repaired';
const NAME_MAX = 200;

export interface Repair {
  readonly entry: JobEntry;
}

export function repairText({ name, from }: work.Job): string {
  const rules = [
    'The steps run in order in a fresh clone, in a sandbox without network or Docker. The dependencies that the user has installed are there already.',
    'A step is a script, or a mapping with the keys run, name, directory, shell, env, minutes and skip.',
    `The job may have env, and services out of ${Object.keys(KNOWN_SERVICES).join(', ')}. They listen on localhost.`,
    'Change as little as you can, and keep running the same tests. Give a step that cannot work here "skip: REASON" instead of removing it.',
    'The repair is kept only if the job then reaches its tests, and at least one of them passes.',
  ];
  return [
    `The job ${name} cannot reach its tests on this machine. Its definition is in ${CURRENT_FILE}, and its failure in ${OUTPUT_FILE}.`,
    ...(from === undefined
      ? []
      : [`It was translated from ${from.replace(/@\w+$/, '')}. Read that file too.`]),
    `Write the corrected job to ${REPAIR_FILE}, in the same form and with nothing else in it. If the file exists, it is your earlier attempt: correct it. Changes to other files are discarded.`,
    rules.map((rule) => `- ${rule}`).join('\n'),
  ].join('\n\n');
}

/** The files that `repairText` refers to. */
export function repairFiles(job: work.Job, { unusable, output }: JobTrial): Record<string, string> {
  const causes = unusable.map(({ check, cause }) => `${check}: ${cause}\n`).join('');
  return {
    [CURRENT_FILE]: jobFile(job.name, jobEntry(job)),
    [OUTPUT_FILE]: `${causes}\n${output}\n`,
  };
}

/**
 * Reads the agent's file. The job keeps its `from`, and gets a step with `skip` for each step that
 * it no longer has.
 */
export function readRepair(
  text: string,
  original: work.Job,
): Repair | { readonly errors: readonly string[] } {
  const parsed = parseSkeinFile(text, REPAIR_FILE);
  const form = `${REPAIR_FILE} must have only the key jobs, and under it only the job ${original.name} with its steps`;
  if (!parsed.ok) return { errors: [...parsed.problem.details, form] };
  const { jobs = {}, ...rest } = parsed.value;
  const [job, ...others] = configuredJobs(jobs);
  if (
    job?.name !== original.name ||
    job.skip !== undefined ||
    others.length + Object.keys(rest).length > 0
  ) {
    return { errors: [form] };
  }

  const isKept = (step: work.JobStep): boolean =>
    job.steps.some(
      (other) =>
        (step.run !== '' &&
          other.run === step.run &&
          (other.directory ?? '') === (step.directory ?? '')) ||
        (other.skip !== undefined && label(other) === label(step)),
    );
  const dropped = original.steps
    .filter((step) => !isKept(step))
    .map((step) => ({ name: label(step), run: '', skip: DROPPED }));
  const { services, env, steps } = job;
  return { entry: jobEntry({ ...original, services, env, steps: [...steps, ...dropped] }) };
}

function label({ name, run }: work.JobStep): string {
  return name ?? truncate(run.replaceAll('\n', '; '), NAME_MAX);
}

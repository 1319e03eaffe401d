/** Edits one job in `skein.yaml`, and offers a person to leave out a job that has stopped a run. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fromUtf8 } from '../../../core/kernel/bytes.ts';
import type { Jobs } from '../../../features/runs/config/jobs.ts';
import { jobYaml, withJobEntry } from '../../../features/runs/config/write-jobs.ts';
import type { RunView } from '../../../features/runs/index.ts';
import type { Problem } from '../../../platform/index.ts';
import { fail, type Surface } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { askYesOrNo } from '../questions.ts';

/** Asks for each job that has an unusable step, and then says how to continue. */
export async function offerToLeaveOutJobs({ run }: RunView, surface: Surface): Promise<void> {
  const { unusable = [] } = run.tipBaseline ?? run.baseline ?? {};
  const failing = run.spec.checks.filter(({ name }) =>
    unusable.some(({ check }) => check === name),
  );
  let hasWritten = false;
  for (const name of new Set(failing.flatMap(({ step }) => step?.job ?? []))) {
    const answer = await offerToLeaveOut(run.spec.repository, name, surface);
    if (answer === null) break;
    hasWritten ||= answer;
  }
  if (hasWritten) {
    surface.stderr.write(
      'Start again with skein run. skein resume would keep the checks that this run started with.\n',
    );
  }
}

/** Returns whether the job was left out, or null if the person has closed the question. */
export async function offerToLeaveOut(
  repository: string,
  name: string,
  surface: Surface,
): Promise<boolean | null> {
  const line = clean(jobYaml(name, false).trim());
  const question = `Leave the job ${clean(name)} out, so that it judges no change? This writes "${line}" under jobs: in skein.yaml.`;
  const answer = await askYesOrNo(surface, question);
  return answer === true ? writeJob(repository, name, false, surface) : answer;
}

/**
 * Creates `skein.yaml` if there is none. Prints what it did or why it could not, and returns
 * whether it has written the job.
 */
export async function writeJob(
  repository: string,
  name: string,
  entry: Jobs[string],
  surface: Surface,
): Promise<boolean> {
  const path = join(repository, 'skein.yaml');
  const problem = await editFile(path, name, entry).catch((error: Error): Problem => {
    return {
      kind: 'missing',
      what: `skein.yaml cannot be edited: ${error.message}`,
      details: [],
      next: 'edit it yourself',
    };
  });
  if (problem === null) surface.stderr.write(`wrote ${clean(path)}\n`);
  else fail(surface, false, problem);
  return problem === null;
}

async function editFile(path: string, name: string, entry: Jobs[string]): Promise<Problem | null> {
  const bytes = await readFile(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error;
    return new Uint8Array();
  });
  // Bytes that are not UTF-8 would be lost in writing the text back.
  const edited = withJobEntry(fromUtf8(bytes), name, entry);
  if (!edited.ok) return edited.problem;
  await writeFile(path, edited.value);
  return null;
}

/**
 * Has an agent draft a task file from a specification. The last draft is kept in the state
 * directory until the file is written.
 */
import { mkdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import type { Problem } from '../../../../platform/types.ts';
import { writeAtomic } from '../../../../runtime/embedded/atomic-file.ts';
import { repositoryPlaces } from '../../../../runtime/embedded/index.ts';
import { type Assignment, type DraftJob, draftWithAgent } from './draft-with-agent.ts';
import { type Output, writeOutput } from './files.ts';
import { draftFileName, draftingText, SPEC_FILE, validateDraft } from './instructions.ts';
import type { PlanDraft } from './types.ts';

interface TaskFile {
  readonly text: string;
  readonly tasks: readonly work.TaskSpec[];
  readonly notes: readonly string[];
}

export async function draftTaskFile(
  job: Omit<DraftJob<TaskFile>, 'assignment'>,
  spec: string,
  output: Output,
): Promise<PlanDraft> {
  const { repository, checks } = job.prepared;
  const copy = join(repositoryPlaces(repository).home, 'drafts', `${job.run}.${output.format}`);
  let kept: string | null = null;
  const assignment: Assignment<TaskFile> = {
    subject: 'the draft',
    activity: 'drafting',
    wanted: 'valid task list',
    file: draftFileName(output.format),
    text: draftingText(spec, output.format, checks.map(({ command }) => command)), // prettier-ignore
    inputs: { [SPEC_FILE]: spec },
    async save(text) {
      await mkdir(dirname(copy), { recursive: true });
      await writeAtomic(copy, text);
      kept = copy;
    },
    async validate(text) {
      const verdict = await validateDraft(text, output.format);
      return verdict.ok ? { value: { ...verdict, text } } : verdict;
    },
  };

  const { outcome, notes, ...usage } = await draftWithAgent({ ...job, assignment });
  const failure = (problem: Problem): PlanDraft => ({
    problem,
    file: null,
    kept,
    tasks: [],
    notes,
    ...usage,
  });
  if (!outcome.ok) {
    const canCorrect = outcome.problem.kind === 'refused' && kept !== null;
    const next = canCorrect
      ? 'correct the draft and check it with skein plan, or try another agent'
      : outcome.problem.next;
    return failure({ ...outcome.problem, next });
  }

  try {
    await writeOutput(output, outcome.value.text);
  } catch (error) {
    const what = `the draft is valid, but the task file cannot be written: ${(error as Error).message}`;
    return failure({
      kind: 'missing',
      what,
      details: [],
      next: 'copy the kept draft to where you want it',
    });
  }
  await rm(copy, { force: true });
  const tasks = outcome.value.tasks.map(({ id, title, needs, claims, checks: own }) => ({
    id,
    title,
    needs,
    claims,
    checks: own,
  }));
  return {
    problem: null,
    file: output.path,
    kept: null,
    tasks,
    notes: [...outcome.value.notes, ...notes],
    ...usage,
  };
}

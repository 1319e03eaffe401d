/**
 * The shared main function of the two agent programs of the `types` and `type-errors` goals.
 * `recorder` derives types from values recorded during the tests, and `infer` derives them from how
 * the code uses each value. Both read their task, get the annotated text from the compiler service
 * (client.ts), write the file and print a summary. The goal's judge decides whether the change may
 * land. If no error can be fixed, the file is left unchanged. The "shared directory" is where the
 * goal's probe left files for its agents and judge.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Agent } from './compiler-requests.ts';
import { queryCompiler } from './client.ts';
import type { PackageScope } from './compiler.ts';

/** The task's `TaskSpec.input`, as written by the goal's probe. */
export interface TaskInput {
  readonly file: string;
  readonly package: string;
  readonly mode: PackageScope['mode'];
  /**
   * The name of a file in the run's shared directory that lists the package's sources. The list is
   * too long for the task itself.
   */
  readonly sources: string;
  /**
   * The name of the file in the shared directory with the values recorded during the tests, or null
   * if there is none.
   */
  readonly recording: string | null;
  /** The first compiler errors in the file, for model-based agents to read. */
  readonly errors: readonly string[];
}

interface TaskFile {
  readonly id: string;
  readonly input: string;
  readonly shared: string | null;
}

/** The time limit for annotating one file. */
const ANNOTATE_TIMEOUT_MS = 90_000;
const REASONS_SHOWN = 8;

/**
 * Builds the compiler's scope for a task, reading the list of sources from the shared directory.
 */
export function readPackageScope(
  input: TaskInput,
  workspace: string,
  shared: string,
): PackageScope {
  const files = JSON.parse(readFileSync(join(shared, input.sources), 'utf8')) as string[];
  return { workspace, package: input.package, mode: input.mode, files };
}

/** Runs one agent on the task in `SKEIN_TASK_FILE`, with the current directory as its workspace. */
export async function runTypesAgent(agent: Agent): Promise<void> {
  const task = JSON.parse(readFileSync(process.env['SKEIN_TASK_FILE']!, 'utf8')) as TaskFile;
  if (task.shared === null) throw new Error(`${task.id}: the probe's shared directory is missing`);
  const input = JSON.parse(task.input) as TaskInput;
  const answer = await queryCompiler({
    op: 'annotate',
    scope: readPackageScope(input, process.cwd(), task.shared),
    agent,
    file: input.file,
    recording: input.recording === null ? null : join(task.shared, input.recording),
    cpuMsMax: ANNOTATE_TIMEOUT_MS,
  });
  if (answer.closed.length > 0) writeFileSync(input.file, answer.text);
  console.log(
    `${input.file}: ${answer.kept} declarations annotated, ${answer.closed.length} errors fixed`,
  );
  for (const reason of answer.dropped.slice(0, REASONS_SHOWN)) console.log(`skipped: ${reason}`);
}

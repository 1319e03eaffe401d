/**
 * Runs a pipeline: one task that passes through a member of each of several capabilities. Each
 * stage is a delegation of its own.
 */
import { InvalidOptionError, is, type OptionRule } from '../../../../core/kernel/index.ts';
import type { OperatorTask } from '../../engine/definition/member-rules.ts';
import type { MeshDelegateResult, PipelineStage } from '../../engine/definition/mesh-types.ts';

export const someStages: OptionRule = is.listOf(is.text, 1, 100);

/** `number` starts at 1. `input` has the previous stage's answer, if there is one. */
type RunStage = (
  capability: string,
  input: Pick<OperatorTask, 'before'>,
  number: number,
) => Promise<MeshDelegateResult>;

/** Stops at the first stage that is not done, and returns the result of the last stage that ran. */
export async function runPipeline(
  {
    stages,
    capability: single,
  }: { readonly stages: readonly string[]; readonly capability?: string | undefined },
  runStage: RunStage,
): Promise<MeshDelegateResult> {
  if (single !== undefined) {
    throw new InvalidOptionError(
      'delegate: each of the stages is a capability, so leave out capability',
    );
  }

  const ran: PipelineStage[] = [];
  for (const capability of stages) {
    const input = ran.length === 0 ? {} : { before: ran.at(-1)!.value ?? null };
    const result = await runStage(capability, input, ran.length + 1);
    ran.push({ ...result, capability });
    if (result.outcome !== 'done') break;
  }

  const { capability: _, ...last } = ran.at(-1)!;
  const totalMs = ran.reduce((sum, { durationMs }) => sum + (durationMs ?? 0), 0);
  return { ...last, durationMs: last.durationMs === null ? null : totalMs, stages: ran };
}

/**
 * Collects the full answers that mesh agents return from the user's module. They arrive over a separate port, because a message
 * on the bus holds only short ones.
 */
import type { mesh } from '../../../core/contracts/index.ts';
import { STRING_BYTES_MAX } from '../../../core/protocol/index.ts';
import type { AgentAnswer } from './types.ts';

interface Batch {
  /** The phase's id: `<operation>#<phase>`. */
  readonly operation: string;
  readonly agents: readonly number[];
  /** If some of `agents` are standbys that fill in for others: the invited agent that each one answers for. */
  readonly owners?: readonly number[] | undefined;
  readonly answers: readonly string[];
}

interface Collected {
  /** The answers by phase, then by the agent that was invited. */
  readonly phases: Map<string, Map<number, AgentAnswer>>;
  readonly onAnswer: (answer: AgentAnswer) => void;
}

export class Answers {
  readonly #operations = new Map<string, Collected>();

  open(operation: string, onAnswer: Collected['onAnswer']): void {
    this.#operations.set(operation, { phases: new Map(), onAnswer });
  }

  close(operation: string): void {
    this.#operations.delete(operation);
  }

  /** Adds answers to an open operation. Only the first answer for each invited agent counts. */
  add({ operation: phase, agents, owners = agents, answers }: Batch): void {
    const collected = this.#collectedFor(phase);
    if (collected === undefined) return;
    const known = collected.phases.get(phase) ?? new Map<number, AgentAnswer>();
    collected.phases.set(phase, known);
    for (const [i, agent] of agents.entries()) {
      if (known.has(owners[i]!)) continue;
      const answer = { agent, answer: answers[i]! };
      known.set(owners[i]!, answer);
      collected.onAnswer({ ...answer });
    }
  }

  /** Returns the answer of a pipeline stage for the next stage, or null if it is too large for a message. */
  ofStage(phase: string): string | null {
    const [first] = this.#collectedFor(phase)?.phases.get(phase)?.values() ?? [];
    const answer = first?.answer.toWellFormed() ?? '';
    return Buffer.byteLength(answer) > STRING_BYTES_MAX ? null : answer;
  }

  /**
   * Groups equal answers with their counts, most frequent first. In a pipeline, where each phase is a stage, only the last stage
   * that answered is used.
   */
  grouped(operation: string, isPipeline: boolean): mesh.Result['answers'] {
    const phases = [...(this.#operations.get(operation)?.phases.values() ?? [])];
    const all = (isPipeline ? phases.slice(-1) : phases).flatMap((each) => [...each.values()]);
    return [...Map.groupBy(all, ({ answer }) => answer)]
      .map(([answer, equal]) => ({ answer, count: equal.length, example: equal[0]!.agent }))
      .toSorted((a, b) => b.count - a.count);
  }

  #collectedFor(phase: string): Collected | undefined {
    return this.#operations.get(phase.slice(0, phase.lastIndexOf('#')));
  }
}

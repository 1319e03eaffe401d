/**
 * Rebuilds a transcript for an attempt that has no transcript file, such as one from Skein 0.1.0.
 * It uses the agent's stored output, which the run's journal refers to.
 */
import type { work } from '../../../../features/runs/contracts/index.ts';
import { rebuildTranscript } from '../../../../features/runs/agents/io/transcript/rebuild.ts';
import { fileBlobs } from '../../../../runtime/embedded/blobs.ts';
import { repositoryPlaces } from '../../../../runtime/embedded/places.ts';
import { readJournal } from '../../../../runtime/embedded/store/history/journal.ts';
import type { RunView } from '../../../../features/runs/types.ts';
import type { TranscriptEvent } from '../../../../features/runs/history/transcripts.ts';

export interface RebuiltTranscript {
  readonly events: readonly TranscriptEvent[];
  /** What is missing from the events, or why there are none. */
  readonly note: string;
}

const AGENT_KEY = 'agent/';

export function storedOutput(
  repository: string,
  { run: { spec } }: RunView,
): (task: work.TaskRecord, attempt: work.AttemptRecord) => Promise<RebuiltTranscript> {
  const places = repositoryPlaces(repository);
  let results: ReturnType<typeof agentResults> | undefined;
  return async (task, attempt) => {
    // Its agent ran beside others, so the times do not tell which result is its own.
    if (attempt.isEarly === true) {
      return { events: [], note: 'no transcript was recorded for this attempt' };
    }
    try {
      results ??= agentResults(places.store(spec.run));
      const until = Math.min(
        ...task.attempts
          .filter(({ fence }) => fence > attempt.fence)
          .map(({ startedAt }) => startedAt),
      );
      const found = results
        .get(task.spec.id)
        ?.findLast(({ at }) => at > attempt.startedAt && at <= until);
      if (found === undefined) {
        return { events: [], note: 'no output was recorded for this attempt' };
      }
      const { result, at } = found;
      const output =
        result.output === null
          ? Buffer.from(result.tail)
          : await fileBlobs(places.blobs(spec.run)).get(result.output);
      const kind = spec.agents.find(({ name }) => name === attempt.agent)?.usage ?? 'none';
      const note =
        'no transcript; rebuilt from the stored output, which has no times and keeps at most 1 MiB of each stream';
      return { events: rebuildTranscript(kind, output, result, at), note };
    } catch (error) {
      return {
        events: [],
        note: `no transcript, and the stored output cannot be read: ${(error as Error).message}`,
      };
    }
  };
}

/** Returns the agents' results from the journal by task id, oldest first. */
function agentResults(store: string): Map<string, { result: work.AgentResult; at: number }[]> {
  const results = new Map<string, { result: work.AgentResult; at: number }[]>();
  for (const { input, at } of readJournal(store).flatMap(({ commits }) =>
    commits.flatMap(({ inputs }) => inputs),
  )) {
    if (
      input.kind !== 'activity' ||
      input.outcome.status !== 'done' ||
      !input.key.startsWith(AGENT_KEY)
    ) {
      continue;
    }
    const task = input.key.slice(AGENT_KEY.length);
    results.set(task, [
      ...(results.get(task) ?? []),
      { result: input.outcome.value as work.AgentResult, at },
    ]);
  }
  return results;
}

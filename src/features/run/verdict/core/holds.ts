/**
 * The optional reasons to hold a change for human review: quarantine (an agent's first changes always need review), and the kinds
 * of flag that the `hold:` setting lists.
 */
import type { work } from '../../../../core/contracts/index.ts';

/** Returns these reasons for a change that was just collected from the agent's workspace. */
export function screeningReasons(
  run: work.RunRecord,
  tasks: ReadonlyMap<string, work.TaskRecord>,
  { agent, coauthors = [] }: work.AttemptRecord,
  { flagged = [], filesTotal }: work.TakeResult,
): work.ReviewReason[] {
  if (filesTotal === 0) return [];
  const held = flagged.filter(({ kind }) => run.spec.hold?.some((wanted) => wanted === kind));
  return [...[agent, ...coauthors].flatMap((name) => quarantineReason(run, tasks, name)), ...held];
}

/**
 * Returns the `coauthors` field for an attempt that starts from the edits of the earlier attempt `source`. The change will
 * include the work of those agents, so quarantine must apply to them too.
 */
export function coauthorsField(
  run: work.RunRecord,
  agent: string,
  source: work.AttemptRecord | null,
): Pick<work.AttemptRecord, 'coauthors'> {
  if (run.spec.quarantine === undefined || source?.change == null) return {};
  const coauthors = [...(source.coauthors ?? []), source.agent].filter((name) => name !== agent);
  return coauthors.length === 0 ? {} : { coauthors };
}

function quarantineReason(run: work.RunRecord, tasks: ReadonlyMap<string, work.TaskRecord>, name: string): work.ReviewReason[] {
  const { quarantine, agents } = run.spec;
  const agent = agents.find((each) => each.name === name);
  // Quarantine does not apply to a goal's own agents (those with `only`), which are part of Skein or of the user's goal pack.
  if (quarantine === undefined || agent?.only !== null) return [];
  // `standing` is the agent's record from other runs, so add the changes that it has landed in this one.
  let accepted = agent.standing?.landed ?? 0;
  for (const { attempts } of tasks.values())
    accepted += attempts.filter(
      (attempt) =>
        attempt.outcome === 'landed' && attempt.agent === name && attempt.editedBy === undefined && attempt.automatic !== true,
    ).length;
  if (accepted >= quarantine) return [];
  return [{ kind: 'quarantine', detail: `${name} had ${accepted} of ${quarantine} accepted changes when it made this one` }];
}

/**
 * The optional reasons to hold a change for human review. One is quarantine: with `quarantine: N`,
 * an agent's changes need review until N of them are ready. The other is a screening flag of a
 * kind that the `hold:` setting lists.
 */
import type { work } from '../../contracts/index.ts';
import { READY } from '../../contracts/stored-names.ts';

/**
 * Returns the quarantine and flag reasons for a change that was just collected from the agent's
 * workspace.
 */
export function screeningReasons(
  run: work.RunRecord,
  tasks: ReadonlyMap<string, work.TaskRecord>,
  { agent, coauthors = [] }: work.AttemptRecord,
  { flagged = [], filesTotal }: work.TakeResult,
): work.ReviewReason[] {
  if (filesTotal === 0) return [];
  const held = heldFlags(run, flagged);
  return [...[agent, ...coauthors].flatMap((name) => quarantineReason(run, tasks, name)), ...held];
}

/** Returns the screening flags of the kinds that the `hold:` setting lists. */
export function heldFlags(
  run: { readonly spec: Pick<work.RunSpec, 'hold'> },
  flagged: readonly work.ReviewReason[],
): work.ReviewReason[] {
  return flagged.filter(({ kind }) => run.spec.hold?.some((wanted) => wanted === kind));
}

/**
 * Returns the `coauthors` field for an attempt that starts from the edits of the earlier attempt
 * `source`. The new change will include the work of the agents that made those edits, so quarantine
 * must apply to these agents too.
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

function quarantineReason(
  run: work.RunRecord,
  tasks: ReadonlyMap<string, work.TaskRecord>,
  name: string,
): work.ReviewReason[] {
  const { quarantine, agents } = run.spec;
  const agent = agents.find((each) => each.name === name);
  // An agent whose `only` field is set works only for that goal. Quarantine does not apply to it,
  // because it is part of Skein or of the user's goal definitions.
  if (quarantine === undefined || agent?.only !== null) return [];

  // `standing` is the agent's record from other runs, so add the changes that it has finished in
  // this run. Changes that a person made (`editedBy`) and merges that git made alone (`automatic`)
  // do not count.
  let accepted = agent.standing?.landed ?? 0;
  for (const { attempts } of tasks.values()) {
    accepted += attempts.filter(
      (attempt) =>
        attempt.outcome === READY &&
        attempt.agent === name &&
        attempt.editedBy === undefined &&
        attempt.automatic !== true,
    ).length;
  }
  if (accepted >= quarantine) return [];
  return [
    {
      kind: 'quarantine',
      detail: `${name} had ${accepted} of ${quarantine} accepted changes when it made this one`,
    },
  ];
}

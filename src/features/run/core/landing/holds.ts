/** The reasons for review that a run asks for in addition to the usual ones: quarantine, and the flags that `hold:` names. */
import type { work } from '../../../../core/contracts/index.ts';

/** For the change of an attempt that has just handed it in. */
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

/** An agent that steals a repair or an interrupted attempt hands in the edits of `source` with its own. */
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
  // The programs of a goal are part of Skein or of the user's goal pack.
  if (quarantine === undefined || agent?.only !== null) return [];
  // The standing covers other runs only.
  let accepted = agent.standing?.landed ?? 0;
  for (const { attempts } of tasks.values())
    accepted += attempts.filter(
      (attempt) =>
        attempt.outcome === 'landed' && attempt.agent === name && attempt.editedBy === undefined && attempt.automatic !== true,
    ).length;
  if (accepted >= quarantine) return [];
  return [{ kind: 'quarantine', detail: `${name} had ${accepted} of ${quarantine} accepted changes when it made this one` }];
}

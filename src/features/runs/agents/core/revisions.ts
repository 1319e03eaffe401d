/**
 * A person's reply amends the task, and so does the comment of a rejection. These rules decide when
 * a reproduction is older than that, and what its author gets in order to revise it.
 */
import type { work } from '../../contracts/index.ts';

/**
 * The names under which `skein watch` reports failed CI jobs and retries a ticket. Neither changes
 * what the task asks for.
 */
const AUTOMATIC_SENDERS: ReadonlySet<string> = new Set(['CI', 'skein']);

export function isPerson(sender: string): boolean {
  return !AUTOMATIC_SENDERS.has(sender);
}

/** Counts people's rejections, and those of their replies that an attempt has received. */
export function amendmentCount(task: work.TaskRecord): number {
  const replies = (task.messages ?? []).filter(
    (message) => isByPerson(message) && message.fence !== undefined,
  );
  return replies.length + rejections(task).length + Number(task.spec.hasReply === true);
}

/** Whether a person has replied to the task, edited its files or rejected a change of it. */
export function isAmended(task: work.TaskRecord): boolean {
  return amendmentCount(task) > 0 || (task.messages ?? []).some(isByPerson);
}

/** Whether the task has a reproduction whose author has not seen the latest reply. */
export function hasOlderReproduction(task: work.TaskRecord): boolean {
  const isRevisable =
    currentReproduction(task) !== undefined && reproductionBase(task) !== undefined;
  return isRevisable && amendmentCount(task) > (task.repliesReproduced ?? 0);
}

/**
 * Whether a person has replied since the author of the reproduction asked a question instead of
 * writing it.
 */
export function hasAnswerForAuthor(task: work.TaskRecord): boolean {
  return (
    authorsQuestion(task) !== undefined && amendmentCount(task) > (task.repliesReproduced ?? 0)
  );
}

/** What the author asked, if that has left the task without a reproduction. */
export function authorsQuestion({
  reproduction,
  spec,
}: work.TaskRecord): work.NoReproduction['asked'] {
  const current = reproduction ?? spec.continues?.reproduction;
  return current !== undefined && 'missing' in current ? current.asked : undefined;
}

/** The task's own reproduction, or else the one that a follow-up inherits. */
export function currentReproduction({
  reproduction,
  spec,
}: work.TaskRecord): work.Reproduction | undefined {
  const current = reproduction ?? spec.continues?.reproduction;
  return current === undefined || 'missing' in current ? undefined : current;
}

/** The reproduction that the task's earlier work has committed, if this is a follow-up. */
export function committedReproduction({
  spec,
}: work.TaskRecord): work.KeptReproduction | undefined {
  const kept = spec.continues?.reproduction;
  return kept === undefined || 'missing' in kept || kept.leftOutBecause !== '' ? undefined : kept;
}

/**
 * Returns the payload field that names a committed reproduction, once the follow-up has its
 * revision.
 */
export function supersedesField(task: work.TaskRecord): Pick<work.ComposePayload, 'supersedes'> {
  const supersedes = task.reproduction === undefined ? undefined : committedReproduction(task);
  return supersedes === undefined ? {} : { supersedes };
}

/**
 * Where the reproduction was written. Its author continues from that commit, because a later commit
 * may contain a change for the task.
 */
export function reproductionBase(
  task: work.TaskRecord,
): Pick<work.AttemptRecord, 'base' | 'baseline'> | undefined {
  const { attempts, spec } = task;
  const asked = authorsQuestion(task);
  if (asked !== undefined) {
    return attempts.find(({ base }) => base === asked.base) ?? { base: asked.base };
  }

  const kept = spec.continues?.reproduction;
  const base =
    kept === undefined || 'missing' in kept ? undefined : (kept.writtenAt ?? spec.continues?.base);
  return base === undefined
    ? attempts.findLast(({ outcome }) => outcome === 'reproduced')
    : { base };
}

/** The attempts that the reproduction's author has made since the task last followed a change. */
export function authorsTurn({ attempts }: work.TaskRecord): readonly work.AttemptRecord[] {
  return attempts.slice(attempts.findLastIndex(({ role }) => role === undefined) + 1);
}

/**
 * The conversation for the author of a reproduction, or null if there is none. CI logs are left
 * out: they describe a change.
 */
export function conversationForAuthor(task: work.TaskRecord): string | null {
  const messages = (task.messages ?? []).flatMap(({ from, by, text, at }) =>
    text === '' || (from === 'person' && !isPerson(by))
      ? []
      : {
          at,
          text: `${from === 'agent' ? 'The other agent asked or answered' : `${by} wrote`}:\n${text}`,
        },
  );
  const parts = [...messages, ...rejections(task)]
    .toSorted((a, b) => a.at - b.at)
    .map(({ text }) => text);
  const introduction =
    'The conversation about this task follows, oldest first. Where replies differ from the task, the latest applies.';
  return parts.length === 0 ? null : [introduction, ...parts].join('\n\n');
}

/** The comment of a person's rejection, until another change has answered it. */
export function pendingRejection({ attempts }: work.TaskRecord): string | undefined {
  const ended = attempts.findLast(
    ({ outcome, role }) => role === undefined && outcome !== 'running' && outcome !== 'interrupted',
  );
  return ended?.violations.find(({ rule }) => rule === 'rejected-in-review')?.detail;
}

function isByPerson({ from, by }: work.TaskMessage): boolean {
  return from === 'person' && isPerson(by);
}

function rejections({
  attempts,
}: work.TaskRecord): { readonly at: number; readonly text: string }[] {
  return attempts.flatMap(({ violations: [first], startedAt, endedAt }) =>
    first?.rule === 'rejected-in-review'
      ? { at: endedAt ?? startedAt, text: `A person rejected a change:\n${first.detail}` }
      : [],
  );
}

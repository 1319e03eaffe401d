/**
 * Reads a ticket and its pull request for `skein watch`, and drops all text that is not from named people: the accounts that are
 * configured to steer work. No other module reads tickets, so untrusted text never reaches the agent.
 *
 * The tracker is the service that has the tickets, and the forge is the one that has the pull requests. The `authors` of a text
 * are its writer, followed by anyone who edited it.
 */
import { sha256Hex } from '../../core/kernel/index.ts';
import type { Authored, Comment, Forge, ForgePullRequest, Ticket, Tracker } from '../../features/forges/index.ts';
import type { CodingRequest } from '../coding/contract.ts';

const COMMAND = /^\s*`?\/skein[ \t]+(retry|approve)\b[ \t]*([0-9a-f]{7,64})?`?/i;

/** A ticket. One that comes from a task file also has attributes. */
export interface TaskTicket extends Ticket, Pick<CodingRequest, 'attributes'> {
  /** Why it cannot be worked on as it is written. It is reported, starts no work, and keeps the work that it has. */
  readonly problem?: string;
}

/** A comment or review from a named person. */
export interface Remark extends Omit<Comment, 'authors'> {
  readonly by: string;
  readonly command?: 'retry' | 'approve';
  /** The hash, or a prefix of it, of the held change that `/skein approve` names. */
  readonly change?: string;
}

export interface Description {
  readonly title: string;
  readonly text: string;
  readonly by: string;
}

/** A named person's text that someone else has edited, or may have. The text itself is not kept. */
export interface Withheld {
  /** The comment's id, or the result of `descriptionId` for the ticket's description. */
  readonly id: string;
  readonly by: string;
  /** When the comment was written. Null for the ticket's title and description. */
  readonly at: number | null;
}

export interface Observation {
  /** Whether the ticket is open and a named person has labelled it. */
  readonly isActive: boolean;
  /** The account that labelled the ticket, if that is not a named person. */
  readonly stranger: string | null;
  /** The title and description, or null if someone who is not a named person wrote or edited them. */
  readonly description: Description | null;
  /** The text by which a pull request's description refers to the ticket. */
  readonly reference: string;
  readonly url?: string;
  /** The open tickets that block this one. */
  readonly blockers: readonly string[];
  readonly attributes?: NonNullable<TaskTicket['attributes']>;
  /** The remarks on the ticket and the pull request, oldest first. */
  readonly remarks: readonly Remark[];
  readonly withheld: readonly Withheld[];
  readonly pull: Omit<ForgePullRequest, 'comments'> | null;
  /** A value that changes whenever the ticket's run does. Null if the run is not on this machine. */
  readonly runVersion: string | null;
}

export interface Sources {
  readonly tracker: Tracker;
  readonly forge: Forge | null;
  /** The accounts of the named people, in lower case. */
  readonly people: ReadonlySet<string>;
  readonly runVersions: () => Promise<ReadonlyMap<string, string>>;
}

export async function observe(sources: Sources, id: string, pullNumber: number | null): Promise<Observation> {
  const { tracker, forge, people } = sources;
  // Read the ticket first. A merge closes it, so if it is closed, the pull request that is read next shows the merge.
  const ticket: TaskTicket | null = await tracker.read(id);
  const pullWithComments = pullNumber === null || forge === null ? null : await forge.read(pullNumber);
  const isNamed = (account: string): boolean => people.has(account.toLowerCase());
  const isTrusted = ({ authors }: Authored): boolean => authors.length > 0 && authors.every(isNamed);
  const { comments = [], ...pull } = pullWithComments ?? {};
  // A named person wrote the text, but someone else edited it or may have.
  const isWithheld = (text: Authored): boolean => isNamed(text.authors[0] ?? '') && !isTrusted(text);
  const all = [...(ticket?.comments ?? []), ...comments].toSorted((a, b) => a.at - b.at);
  const withheld: Withheld[] = all
    .filter(isWithheld)
    .map(({ id: comment, authors, at }) => ({ id: comment, by: authors[0]!, at }));
  if (ticket !== null && isWithheld(ticket)) withheld.push({ id: descriptionId(ticket), by: ticket.authors[0]!, at: null });
  const isLabelled = ticket?.isActive === true;
  return {
    isActive: isLabelled && isNamed(ticket.labelledBy),
    stranger: isLabelled && !isNamed(ticket.labelledBy) ? ticket.labelledBy : null,
    description: ticket !== null && isTrusted(ticket) ? { title: ticket.title, text: ticket.text, by: ticket.authors[0]! } : null,
    reference: ticket?.reference ?? '',
    url: ticket?.url ?? '',
    blockers: ticket?.blockers ?? [],
    ...(ticket?.attributes === undefined ? {} : { attributes: ticket.attributes }),
    remarks: all.flatMap((one) => {
      // A request for changes stays in force even if someone else edits it. Only its text is dropped.
      if (isWithheld(one) && one.review === 'changes-requested') return parseRemarks({ ...one, text: '' });
      return isTrusted(one) ? parseRemarks(one) : [];
    }),
    withheld,
    pull: pullWithComments === null ? null : (pull as Observation['pull']),
    runVersion: (await sources.runVersions()).get(taskKey(id)) ?? null,
  };
}

export function descriptionId({ title, text }: Pick<Description, 'title' | 'text'>): string {
  return `description-${sha256Hex(JSON.stringify([title, text])).slice(0, 16)}`;
}

/** The key of the coding agent's task for a ticket. It is also valid in a branch name. */
export function taskKey(id: string): string {
  const safe = id.replaceAll(/[^\w-]+/g, '-').slice(0, 64);
  return `ticket-${safe}${safe === id ? '' : `-${sha256Hex(id).slice(0, 6)}`}`;
}

export function ticketBranch(id: string): string {
  return `skein/${taskKey(id)}`;
}

/** Splits a comment into a remark for its `/skein` command, if it has one, and a remark for the remaining text. */
function parseRemarks({ authors, text, ...comment }: Comment): Remark[] {
  const by = authors[0]!;
  const [line, command, change] = COMMAND.exec(text) ?? [];
  const rest = { ...comment, by, text: text.slice(line?.length ?? 0).trim() };
  if (command === undefined) return [rest];
  const name = command.toLowerCase() === 'retry' ? 'retry' : 'approve';
  const named = change === undefined ? {} : { change: change.toLowerCase() };
  return [{ id: `${comment.id}/command`, at: comment.at, by, text: '', command: name, ...named }, rest];
}

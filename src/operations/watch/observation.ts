/**
 * Reads a ticket and its pull request for `skein watch`, and drops all text that is not from named
 * people: the accounts that are configured to steer work. No other module reads tickets, so
 * untrusted text never reaches the agent.
 *
 * The tracker is the service that has the tickets, and the forge is the one that has the pull
 * requests. The `authors` of a text are its writer, followed by anyone who edited it.
 */
import { sha256Hex } from '../../core/kernel/index.ts';
import type {
  Authored,
  Comment,
  Forge,
  ForgePullRequest,
  Ticket,
  Tracker,
} from '../../features/runs/forges/index.ts';
import type { BranchFacts } from '../coding/branch-facts.ts';
import type { CodingRequest } from '../coding/contract.ts';
import { type Command, parseComment, type ParsedComment } from './commands.ts';
import type { SettingsSource, TurnSettings } from './settings.ts';

/** A ticket. One that comes from a task file also has attributes. */
export interface TaskTicket extends Ticket, Pick<CodingRequest, 'attributes'> {
  /**
   * Why it cannot be worked on as it is written. It is reported, starts no work, and keeps the work
   * that it has.
   */
  readonly problem?: string;
  /** The task file, if the ticket is one part of a plan. */
  readonly plan?: string;
}

/** Where a comment was written, and where it is answered. */
export interface Place {
  readonly place: 'ticket' | 'pull';
  readonly thread?: string;
}

/**
 * A comment or review from a named person. Each command in a comment is a further remark, which has
 * no text.
 */
export interface Remark extends Omit<Comment, 'authors'>, Place {
  readonly by: string;
  readonly command?: Command;
  readonly address?: ParsedComment['address'];
  /** The number of earlier comments in its thread that are not from named people. */
  readonly unread?: number;
}

type PlacedComment = Comment & Place;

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
  /**
   * True if it has no command and `isGeneralComment` holds. Journals store the field under this
   * name.
   */
  readonly isPlain?: boolean;
}

/** A command of someone who is not a named person. Only its author is kept. */
export interface RefusedCommand extends Place {
  readonly by: string;
}

export interface Observation {
  /**
   * Whether the ticket is open, a named person has labelled it, and nobody else has reopened it
   * since.
   */
  readonly isActive: boolean;
  /** The account that made the ticket active, and how. Null if it is closed or has no label. */
  readonly activation: { readonly by: string; readonly how: 'labelled' | 'reopened' } | null;
  readonly problem?: string;
  /** They take precedence over the fleet's own rules. */
  readonly settings?: TurnSettings;
  /**
   * The title and description, or null if someone who is not a named person wrote or edited them.
   */
  readonly description: Description | null;
  /** The text by which a pull request's description refers to the ticket. */
  readonly reference: string;
  readonly url?: string;
  /** The open tickets that block this one. */
  readonly blockers: readonly string[];
  /** The task keys of the closed tickets that blocked it. Absent if there are none. */
  readonly needs?: readonly string[];
  readonly attributes?: NonNullable<TaskTicket['attributes']>;
  readonly plan?: string;
  /** The remarks on the ticket and the pull request, oldest first. */
  readonly remarks: readonly Remark[];
  readonly withheld: readonly Withheld[];
  readonly refusedCommands: readonly RefusedCommand[];
  readonly pull: Omit<ForgePullRequest, 'comments'> | null;
  /** Present if the base requires the forge's merge queue, and the client can use it. */
  readonly usesForgeQueue?: true;
  /** The account that reopened the pull request, if that is not a named person. */
  readonly reopenedByStranger: string | null;
  /** The writers who are not named people, and whose latest review requests changes. */
  readonly objectors: readonly string[];
  /** Skein's account on the forge, or the empty string if it is unknown. */
  readonly account: string;
  /**
   * A value that changes whenever the ticket's run does. Null if the run is not on this machine.
   */
  readonly runVersion: string | null;
  /** How many rounds without a new commit the status comment shows. Absent if it was not read. */
  readonly roundsWithoutCommit?: number;
  /** What git says about the branch. It is read only when a decision needs it. */
  readonly branch?: BranchFacts;
  /**
   * The ticket that is first in the merge queue, or null if this one is. It is known only after
   * joining the queue.
   */
  readonly ahead?: string | null;
}

export interface Sources {
  readonly tracker: Tracker;
  readonly forge: Forge | null;
  /** The accounts of the named people, in lower case. */
  readonly people: ReadonlySet<string>;
  readonly settings?: SettingsSource;
  readonly runVersions: () => Promise<ReadonlyMap<string, string>>;
}

/**
 * `isStarted` is true for a ticket that is being worked on. It stays active even if its tracker
 * cannot name the labeller.
 */
export async function observe(
  sources: Sources,
  id: string,
  pullNumber: number | null,
  isStarted = false,
): Promise<Observation> {
  const { tracker, forge } = sources;
  const settings = await sources.settings?.latest();
  const people =
    settings === undefined
      ? sources.people
      : new Set(settings.people.map((name) => name.toLowerCase()));
  // Read the ticket first. A merge closes it, so if it is closed, the pull request that is read
  // next shows the merge.
  const ticket: TaskTicket | null = await tracker.read(id);
  const pullWithComments =
    pullNumber === null || forge === null ? null : await forge.read(pullNumber);
  const account = pullWithComments === null ? '' : ((await forge!.account?.()) ?? '');
  const isNamed = (name: string): boolean => people.has(name.toLowerCase());
  const isTrusted = ({ authors }: Authored): boolean =>
    authors.length > 0 && authors.every(isNamed);
  const { comments = [], ...pull } = pullWithComments ?? {};
  // A named person wrote the text, but someone else edited it or may have.
  const isWithheld = (text: Authored): boolean =>
    isNamed(text.authors[0] ?? '') && !isTrusted(text);
  const all: PlacedComment[] = [
    ...(ticket?.comments ?? []).map((comment) => ({ ...comment, place: 'ticket' as const })),
    ...comments.map((comment) => ({ ...comment, place: 'pull' as const })),
  ].toSorted((a, b) => a.at - b.at);
  const withheld: Withheld[] = all.filter(isWithheld).map((comment) => {
    const { command, address } = parseComment(comment.text, account);
    return {
      id: comment.id,
      by: comment.authors[0]!,
      at: comment.at,
      isPlain: command === null && isGeneralComment({ ...comment, address }),
    };
  });
  if (ticket !== null && isWithheld(ticket)) {
    withheld.push({ id: descriptionId(ticket), by: ticket.authors[0]!, at: null });
  }
  const fromStrangers = all.filter(({ authors }) => !isNamed(authors[0] ?? ''));
  const decisions = fromStrangers.filter(
    ({ review }) => review === 'approved' || review === 'changes-requested',
  );
  // A named person's `/skein retry` confirms a label whose author is unknown.
  const isConfirmation = (comment: Comment): boolean =>
    isTrusted(comment) && parseComment(comment.text, account).command?.name === 'retry';
  const labelledBy = ticket?.labelledBy || (all.find(isConfirmation)?.authors[0] ?? '');
  const isLabelTrusted =
    ticket !== null && (isNamed(labelledBy) || (isStarted && labelledBy === ''));
  const activation =
    ticket?.isActive === true ? activationOf({ ...ticket, labelledBy }, isLabelTrusted) : null;
  const reopenedBy = pullWithComments?.reopenedBy;
  return {
    isActive:
      activation !== null &&
      isLabelTrusted &&
      (activation.how === 'labelled' || isNamed(activation.by)),
    activation,
    ...(settings && { settings: settings.turn }),
    ...(ticket?.problem === undefined ? {} : { problem: ticket.problem }),
    description:
      ticket !== null && isTrusted(ticket)
        ? { title: ticket.title, text: ticket.text, by: ticket.authors[0]! }
        : null,
    reference: ticket?.reference ?? '',
    url: ticket?.url ?? '',
    blockers: ticket?.blockers ?? [],
    ...(ticket?.closedBlockers === undefined ? {} : { needs: ticket.closedBlockers.map(taskKey) }),
    ...(ticket?.attributes === undefined ? {} : { attributes: ticket.attributes }),
    ...(ticket?.plan === undefined ? {} : { plan: ticket.plan }),
    remarks: all.flatMap((comment, index) => {
      // A request for changes stays in force even if someone else edits it. Only its text is
      // dropped.
      if (isWithheld(comment) && comment.review === 'changes-requested') {
        return toRemarks({ ...comment, text: '' }, account, 0);
      }
      if (!isTrusted(comment)) return [];
      const before =
        comment.thread === undefined
          ? []
          : all.slice(0, index).filter(({ thread }) => thread === comment.thread);
      return toRemarks(comment, account, before.filter((other) => !isTrusted(other)).length);
    }),
    withheld,
    refusedCommands: fromStrangers
      .filter(({ text, authors }) => authors[0] !== account && isForSkein(parseComment(text, '')))
      .map(({ authors, place, thread }) => ({
        by: authors[0] ?? '',
        place,
        ...(thread === undefined ? {} : { thread }),
      })),
    pull: pullWithComments === null ? null : (pull as Observation['pull']),
    ...(pullWithComments?.mergeQueue !== undefined &&
      forge?.enqueue !== undefined && { usesForgeQueue: true }),
    reopenedByStranger: reopenedBy === undefined || isNamed(reopenedBy) ? null : reopenedBy,
    objectors: [
      ...new Map(decisions.map((decision) => [decision.authors[0] ?? '', decision])),
    ].flatMap(([by, { review, isFromWriter }]) =>
      review === 'changes-requested' && isFromWriter === true ? by : [],
    ),
    account,
    runVersion: (await sources.runVersions()).get(taskKey(id)) ?? null,
  };
}

/**
 * Whether a comment is on the pull request as a whole, requests no changes, and is not addressed to
 * the agent.
 */
export function isGeneralComment({
  place,
  path,
  review,
  address,
}: Pick<Remark, 'place' | 'path' | 'review' | 'address'>): boolean {
  return (
    place === 'pull' && path === undefined && review !== 'changes-requested' && address == null
  );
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

/**
 * Both the label and a later reopening must be a named person's. If one is not, that is the one to
 * report.
 */
function activationOf(
  { labelledBy, reopenedBy }: Ticket,
  isLabelTrusted: boolean,
): Observation['activation'] {
  return reopenedBy === undefined || !isLabelTrusted
    ? { by: labelledBy, how: 'labelled' }
    : { by: reopenedBy, how: 'reopened' };
}

function isForSkein({ command, address }: ParsedComment): boolean {
  return command !== null || address === 'prefix';
}

/**
 * Splits a comment into a remark for each of its `/skein` commands, and a remark for the remaining
 * text.
 */
function toRemarks(
  { authors, text: whole, ...comment }: PlacedComment,
  account: string,
  unread: number,
): Remark[] {
  const { id, at, place, thread } = comment;
  const by = authors[0]!;
  const commands: Remark[] = [];
  let { command, text, address } = parseComment(whole, account);
  while (command !== null) {
    const commandId = `${id}${commands.length === 0 ? '' : `/${commands.length}`}/command`;
    commands.push({
      id: commandId,
      at,
      by,
      text: '',
      command,
      place,
      ...(thread === undefined ? {} : { thread }),
    });
    const rest = parseComment(text, account);
    command = rest.command;
    text = rest.text;
    address = address ?? rest.address;
  }
  return [...commands, { ...comment, by, text, address, ...(unread === 0 ? {} : { unread }) }];
}

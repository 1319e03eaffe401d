/**
 * The interfaces of a ticket tracker and of a forge, a service that hosts pull requests. Every
 * write is idempotent, so it can be repeated after a crash. A failed request rejects with
 * `ForgeError`. Skein's own clients provide all optional members that their service supports.
 */

/** Text with the accounts that wrote or edited it. */
export interface Authored {
  readonly text: string;
  /**
   * The account that wrote it, followed by those that edited it or may have. An unknown or deleted
   * account is the empty string.
   */
  readonly authors: readonly string[];
}

/**
 * A comment on a ticket or a pull request, or a submitted review. Comments with Skein's marker are
 * never listed.
 */
export interface Comment extends Authored {
  /** Unique among all comments of the ticket and its pull request. */
  readonly id: string;
  /** When it became visible, in milliseconds since the epoch. */
  readonly at: number;
  /** For a comment on a line of the diff. */
  readonly path?: string;
  readonly line?: number;
  /**
   * For a comment on a line: the hunk of the diff, in unified format, up to and including that
   * line.
   */
  readonly hunk?: string;
  /**
   * The thread that it belongs to, if the forge can reply there. All comments of a thread have the
   * same opaque value.
   */
  readonly thread?: string;
  /**
   * For a review. Its text may be empty. A dismissed or withdrawn one is `commented`, and revives
   * no earlier one.
   */
  readonly review?: 'approved' | 'changes-requested' | 'commented';
  /**
   * For an approval: the commit that was approved, or the empty string if the forge cannot tell. If
   * this is absent, the approval belongs to the commit that the pull request had when it was last
   * read without it.
   */
  readonly commit?: string;
  /**
   * For a request for changes: whether its author can write to the repository. Such a request
   * blocks a merge.
   */
  readonly isFromWriter?: boolean;
}

/** A file that was uploaded to a ticket or a pull request. */
export interface Upload {
  readonly bytes: Uint8Array;
}

/** A ticket. `text` is its description, and `authors` also covers its title. */
export interface Ticket extends Authored {
  /** How people refer to it, such as `12` or `ENG-12`. */
  readonly id: string;
  readonly title: string;
  readonly url: string;
  /** Whether it is open and has the label that selects the tracker's tickets. */
  readonly isActive: boolean;
  /** The account that last added the label, or the empty string if it is unknown. */
  readonly labelledBy: string;
  /** The account that last reopened it, if that happened after the label was last added. */
  readonly reopenedBy?: string;
  /** The open tickets that block it. */
  readonly blockers: readonly string[];
  /** The closed tickets of the same tracker that blocked it. Absent if there are none. */
  readonly closedBlockers?: readonly string[];
  /** Oldest first. */
  readonly comments: readonly Comment[];
  /** The line by which a pull request refers to it, such as `Closes #12`. */
  readonly reference: string;
}

/** A source of tickets. */
export interface Tracker {
  /**
   * A version for each active ticket, by id. A version is an opaque string that changes when the
   * ticket, other people's comments on it or its open blockers change.
   */
  versions(): Promise<ReadonlyMap<string, string>>;
  /** Reads a ticket. Returns null if it no longer exists. */
  read(id: string): Promise<Ticket | null>;
  /**
   * Creates a comment on the ticket, or updates the comment that Skein has already written with
   * this `key`. A key has letters, digits and hyphens.
   */
  comment(id: string, key: string, markdown: string): Promise<void>;
  /**
   * The text of the comment that Skein has written on the ticket with this `key`, or null. `watch`
   * reads its status comment, so that it does not repeat a round after a restore.
   */
  readComment?(id: string, key: string): Promise<string | null>;
  /** Closes the ticket as completed, unless it is closed. */
  complete(id: string): Promise<void>;
  /**
   * Downloads a file that the ticket or one of its comments links to. `url` is as written there,
   * and may be relative. Returns null, without a request, if it is not an upload of this service
   * and project. Rejects a file of more than `bytesMax` bytes.
   */
  download?(id: string, url: string, bytesMax: number): Promise<Upload | null>;
}

/** A CI job or commit status. */
export interface CommitCheck {
  readonly name: string;
  /**
   * A `skipped` check neither passes nor blocks. A `cancelled` one blocks a merge, but is no
   * failure of the change.
   */
  readonly state: 'pending' | 'passed' | 'failed' | 'skipped' | 'cancelled';
  readonly summary: string;
  readonly url: string;
  /**
   * True if later commits need not have a check of this name, such as one that stands for a
   * pipeline without jobs.
   */
  readonly isTransient?: boolean;
  /**
   * True if the forge requires it for a merge. If any check is required, or in `missingChecks`, no
   * other one blocks a merge.
   */
  readonly isRequired?: boolean;
  /**
   * For a check that has not passed: the state of the same job on the base. Absent if it passes or
   * does not run there.
   * - `failed`: its newest result there is a failure.
   * - `fixed`: it passes there now, but failed on the commit that the pull request is based on.
   * - `pending`: neither, and it is running there.
   */
  readonly onBase?: 'failed' | 'fixed' | 'pending';
}

/** A pull request as its forge has it now. */
export interface ForgePullRequest {
  readonly number: number;
  readonly url: string;
  readonly state: 'open' | 'merged' | 'closed';
  /** The commit that it proposes. */
  readonly head: string;
  /** The branch that it is for now. */
  readonly base?: string;
  readonly isDraft?: boolean;
  /** The account that last reopened it. */
  readonly reopenedBy?: string;
  /**
   * Present if its base requires the forge's merge queue: `queued` while it is in that queue, and
   * otherwise `required`.
   */
  readonly mergeQueue?: 'required' | 'queued';
  /** True if it conflicts with its base; null while the forge has not decided. */
  readonly hasConflict: boolean | null;
  /** The newest result of each check on `head`. */
  readonly checks: readonly CommitCheck[];
  /** The names or patterns of the required checks that have not reported on `head`. */
  readonly missingChecks?: readonly string[];
  /**
   * True if `merge` would rebase or fast-forward its commits, so that the branch should have no
   * merge commits.
   */
  readonly mergesByRebase?: boolean;
  /** Its conversation, reviews and line comments, oldest first. */
  readonly comments: readonly Comment[];
}

/** The content of a pull request. */
export interface PullRequestDraft {
  /** The branch that it proposes. */
  readonly branch: string;
  /** The owner of the fork that has `branch`. Default: the repository itself has it. */
  readonly fork?: string;
  readonly base: string;
  /**
   * Leaves the base of an existing pull request as it is. `base` then applies only to a new one.
   */
  readonly keepsBase?: boolean;
  /** The repository's pull request template. A new pull request starts from it. */
  readonly template?: string;
  /**
   * The commit of `branch`. If Skein's pull request for this commit was already closed or merged,
   * no new one is opened.
   */
  readonly head?: string;
  readonly title: string;
  readonly body: string;
}

/** One repository on a service that hosts pull requests. */
export interface Forge {
  /**
   * A version for each open pull request from a branch with this prefix, by branch. It changes with
   * anything that `read` returns.
   */
  versions(branchPrefix: string): Promise<ReadonlyMap<string, string>>;
  read(number: number): Promise<ForgePullRequest>;
  /**
   * Opens the pull request, or updates the open one of that branch. What people added to its title
   * or description stays.
   */
  publish(
    draft: PullRequestDraft,
  ): Promise<{ readonly number: number; readonly url: string; readonly isNew: boolean }>;
  /** The end of a failed check's log, or null if the forge has none. */
  log(head: string, check: string): Promise<string | null>;
  /**
   * Merges it only if its head is still `head`. Resolves with null once it is merged, and otherwise
   * with the forge's reason.
   */
  merge(number: number, head: string): Promise<string | null>;
  /**
   * Adds it to the merge queue, only if its head is still `head`. Resolves with null, or with the
   * forge's reason for refusing.
   */
  enqueue?(number: number, head: string): Promise<string | null>;
  /** Removes it from the merge queue, if it is there. */
  dequeue?(number: number): Promise<void>;
  /**
   * Like `Tracker.comment`, on a pull request. With `thread`, it replies there, or in the
   * conversation if the thread is gone.
   */
  comment?(number: number, key: string, markdown: string, thread?: string): Promise<void>;
  /** Like `Tracker.download`, for the comments of a pull request. */
  download?(number: number, url: string, bytesMax: number): Promise<Upload | null>;
  /** Skein's account on the forge, in lower case. People mention it to ask for work. */
  account?(): Promise<string>;
  /** Variables that let one git process fetch and push over HTTP with the token. */
  gitEnvironment(): Promise<Readonly<Record<string, string>>>;
}

export type ForgeKind = 'github' | 'gitlab' | 'gitea';

/** What every client knows about its use of the service. */
export interface ServiceClient {
  /** The token's account, in lower case. */
  account(): Promise<string>;
  /**
   * The poll interval at which the latest `versions()` calls use 8 % of the service's hourly limit.
   * 0 if it has none.
   */
  minimumIntervalMs(): number;
  /** Finds out, without changing anything, whether the token can do what the service needs. */
  checkAccess?(needs: AccessNeeds): Promise<AccessReport>;
}

export interface AccessNeeds {
  /** Whether the tickets come from this service. */
  readonly tickets: boolean;
  /** Whether Skein merges pull requests into `base`. */
  readonly merge: boolean;
  readonly base: string;
  /** The named people, in lower case. */
  readonly people: readonly string[];
}

export interface AccessReport {
  /** The permissions without which the service cannot work, named as in the service's settings. */
  readonly missing: readonly string[];
  /** One sentence for each thing that will not work, with its remedy. */
  readonly warnings: readonly string[];
}

/** A repository's pull requests and issues. */
export interface ForgeClient extends Forge, ServiceClient {
  account(): Promise<string>;
  /** The issues with this label. Keep the result, because it caches between polls. */
  tickets(label: string): Tracker;
}

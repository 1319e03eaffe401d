/**
 * A tracker and a forge in memory, over a bare repository. It also shows what your own service
 * needs for `watchFleet`.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import type {
  CommitCheck,
  Forge,
  ForgeComment,
  ForgePullRequest,
  Ticket,
  Tracker,
} from 'skein/fleet';

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

interface Pull {
  readonly branch: string;
  readonly comments: ForgeComment[];
  /** Set once it is merged. */
  head?: string;
}

export function git(directory: string, ...args: string[]): string {
  const identity = [
    '-c',
    'user.name=Demo',
    '-c',
    'user.email=demo@localhost',
    '-c',
    'commit.gpgSign=false',
  ];
  return execFileSync('git', [...identity, ...args], {
    cwd: directory,
    encoding: 'utf8',
    stdio: 'pipe',
  }).trim();
}

export class LocalForge {
  readonly tickets: Map<string, Mutable<Ticket>> = new Map();
  readonly pulls: Map<number, Pull> = new Map();
  readonly #bare: string;
  readonly #ci: (commit: string) => CommitCheck;
  #count = 0;

  constructor(bare: string, ci: (commit: string) => CommitCheck) {
    this.#bare = bare;
    this.#ci = ci;
  }

  open(by: string, title: string): string {
    const id = String((this.#count += 1));
    const fields = {
      url: `#${id}`,
      reference: `Closes #${id}`,
      isActive: true,
      blockers: [],
      comments: [],
    };
    this.tickets.set(id, { id, title, text: '', authors: [by], labelledBy: by, ...fields });
    return id;
  }

  /** On the ticket's pull request if it has one, and otherwise on the ticket. */
  say(id: string, by: string, text: string, more: Partial<ForgeComment> = {}): void {
    const ticket = this.tickets.get(id)!;
    const pull = [...this.pulls.values()].find(({ branch }) => branch === `skein/ticket-${id}`);
    const comment = { id: crypto.randomUUID(), at: Date.now(), authors: [by], text, ...more };
    if (pull === undefined) ticket.comments = [...ticket.comments, comment];
    else pull.comments.push(comment);
  }

  readonly tracker: Tracker = {
    versions: async () =>
      new Map(
        [...this.tickets].flatMap(([id, one]) => (one.isActive ? [[id, JSON.stringify(one)]] : [])),
      ),
    read: async (id) => this.tickets.get(id) ?? null,
    comment: async () => {}, // the demo prints each status instead
    complete: async (id) => void (this.tickets.get(id)!.isActive = false),
  };

  readonly forge: Forge = {
    versions: async () => {
      const open = [...this.pulls].filter(([, { head }]) => head === undefined);
      return new Map(
        open.map(([number, { branch }]) => [branch, JSON.stringify(this.#read(number))]),
      );
    },
    read: async (number) => this.#read(number),
    publish: async ({ branch }) => {
      const known = [...this.pulls].find(([, pull]) => pull.branch === branch)?.[0];
      const number = known ?? (this.#count += 1);
      if (known === undefined) this.pulls.set(number, { branch, comments: [] });
      return { number, url: `pull request #${number}`, isNew: known === undefined };
    },
    log: async () => null,
    merge: async (number, head) => {
      const tree = git(this.#bare, 'merge-tree', '--write-tree', 'main', head);
      const commit = git(
        this.#bare,
        'commit-tree',
        tree,
        '-p',
        'main',
        '-p',
        head,
        '-m',
        `Merge #${number}`,
      );
      git(this.#bare, 'update-ref', 'refs/heads/main', commit);
      this.pulls.get(number)!.head = head;
      return null;
    },
    gitEnvironment: async () => ({}),
  };

  #read(number: number): ForgePullRequest {
    const { branch, comments, head: merged } = this.pulls.get(number)!;
    const head = merged ?? git(this.#bare, 'rev-parse', branch);
    const hasConflict =
      spawnSync('git', ['merge-tree', '--write-tree', 'main', head], { cwd: this.#bare }).status !==
      0;
    const state = merged === undefined ? 'open' : 'merged';
    return {
      number,
      url: `pull request #${number}`,
      state,
      head,
      hasConflict,
      checks: [this.#ci(head)],
      comments,
    };
  }
}

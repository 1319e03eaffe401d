/**
 * The state of a project on the stand-in for GitLab, and what people can do to it. Its branches are
 * in a real git repository. It follows the services in GitLab's source: which change writes which
 * system note or event, and when a quick action runs.
 */
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { temporaryDirectory } from '../../../support/temporary.ts';

export const PATH = 'acme/web/shop';
export const [PROJECT_ID, FORK_ID] = [7, 8];
const USERS = ['bot', 'Ada', 'bob', 'eve', 'reader', 'ghost'];
const QUICK_ACTION = /^\/(approve|assign|close|draft|label|merge|shrug)(?: .*)?(?:\s*\n|$)/gim;
const DRAFT = /^(?:\[draft\]|\(draft\)|draft:)/i;

export const user = (username: string) => ({ id: USERS.indexOf(username) + 1, username });

export class GitLabProject {
  readonly directory = temporaryDirectory('gitlab');
  readonly settings = {
    visibility: 'private',
    squash_option: 'default_off',
    issues_access_level: 'enabled',
  };
  readonly accessLevels = { bot: 40, Ada: 40, bob: 30, reader: 20 };
  readonly issues = new Map<number, object>();
  readonly requests = new Map<number, object>();
  readonly pipelines: object[] = [];
  readonly uploads = new Map<string, Uint8Array>();
  /** The quick actions that each person has run. */
  readonly quickActions: [by: string, name: string][] = [];
  readonly #mergeResults = new Map<string, string | null>();
  #serial = 100;
  #issueCount = 0;
  #timeMs = 0;

  constructor(files: Record<string, string> = { 'README.md': 'Shop\n' }) {
    this.git(['init', '-q', '--bare', '-b', 'main']);
    this.push('main', files);
  }

  git(args: string[], input = ''): string | null {
    const identity = ['-c', 'user.name=T', '-c', 'user.email=t@example.com'];
    const env = { PATH: process.env.PATH, HOME: '/nonexistent', GIT_CONFIG_NOSYSTEM: '1' };
    const { status, stdout } = spawnSync('git', [...identity, ...args], {
      cwd: this.directory,
      env,
      input,
      encoding: 'utf8',
    });
    return status === 0 ? stdout.replace(/\n$/, '') : null;
  }

  /** The commit of each branch. `eve:NAME` is in her fork. */
  branches(): Map<string, string> {
    const lines = this.git(['for-each-ref', '--format=%(refname) %(objectname)'])!.split('\n');
    return new Map(
      lines.map((line) =>
        line
          .replace(/^refs\/heads\//, '')
          .replace(/^refs\/eve\//, 'eve:')
          .split(' '),
      ),
    );
  }

  /** Commits files. A new branch starts from main. */
  push(branch: string, files: Record<string, string>): string {
    const branches = this.branches();
    const parent = branches.get(branch) ?? branches.get('main');
    const ref = branch.startsWith('eve:') ? `refs/eve/${branch.slice(4)}` : `refs/heads/${branch}`;
    const data = (text: string) => `data ${Buffer.byteLength(text)}\n${text}\n`;
    const changes = Object.entries(files).map(
      ([path, text]) => `M 644 inline ${path}\n${data(text)}`,
    );
    const header = `commit ${ref}\nmark :1\ncommitter T <t@example.com> 1700000000 +0000\n${data(`Change ${++this.#serial}`)}`;
    const commit = this.git(
      ['fast-import', '--quiet'],
      `${header}${parent ? `from ${parent}\n` : ''}${changes.join('')}\nget-mark :1\n`,
    )!;
    this.refresh();
    return commit;
  }

  /**
   * Does what GitLab does after a push: adds a version of the diff, and leaves the old head
   * pipeline in place.
   */
  refresh(): void {
    const branches = this.branches();
    for (const request of this.requests.values()) {
      if (request.state !== 'opened') continue;
      const sha = branches.get(request.source) ?? request.sha;
      request.baseSha = branches.get(request.base);
      if (sha === request.sha) continue;
      Object.assign(request, { sha, autoMerge: null, updatedAt: this.now() });
      request.versions.unshift({ head_commit_sha: sha, created_at: this.now() });
    }
  }

  /** The tree of the merge, or null for a conflict. */
  mergeResult({ sha, baseSha }): string | null {
    const key = sha + baseSha;
    if (!this.#mergeResults.has(key)) {
      this.#mergeResults.set(key, this.git(['merge-tree', '--write-tree', baseSha, sha]));
    }
    return this.#mergeResults.get(key)!;
  }

  merge(by: string, request, isSquashed: boolean): void {
    const parents = [request.baseSha, ...(isSquashed ? [] : [request.sha])].flatMap((parent) => [
      '-p',
      parent,
    ]);
    const commit = this.git([
      'commit-tree',
      this.mergeResult(request)!,
      ...parents,
      '-m',
      request.title,
    ])!;
    this.git(['update-ref', `refs/heads/${request.base}`, commit]);
    request.state = 'merged';
    request.stateEvents.push(this.#event(by, { state: 'merged' }));
  }

  /**
   * Times never repeat, so that the order of two actions does not depend on the machine's speed.
   */
  now(): string {
    this.#timeMs = Math.max(this.#timeMs + 1, Date.now());
    return new Date(this.#timeMs).toISOString();
  }

  issue(by: string, title: string, body: string, labels: string[]) {
    const issue = {
      ...this.#item(by, title, body),
      iid: ++this.#issueCount,
      labels: [],
      labelEvents: [],
      blockers: [],
    };
    this.issues.set(issue.iid, issue);
    for (const label of labels) this.label(by, issue, label, true);
    return issue;
  }

  /** Merge requests are numbered apart from issues. */
  mergeRequest(by: string, source: string, base: string, title: string, body = '') {
    const request = {
      ...this.#item(by, title, body),
      iid: this.requests.size + 1,
      source,
      base,
      versions: [],
      approvals: [],
    };
    this.requests.set(request.iid, request);
    this.refresh();
    return request;
  }

  isDraft({ title }): boolean {
    return DRAFT.test(title);
  }

  label(by: string, issue, name: string, isAdded: boolean): void {
    issue.labels = [...issue.labels.filter((each) => each !== name), ...(isAdded ? [name] : [])];
    issue.labelEvents.push(
      this.#event(by, { action: isAdded ? 'add' : 'remove', label: { name } }),
    );
  }

  edit(
    by: string,
    item,
    { title, body, base, state }: Partial<Record<'title' | 'body' | 'base' | 'state', string>>,
  ): void {
    if (title !== undefined) {
      this.systemNote(by, Object.assign(item, { title }), 'title', 'changed title');
    }
    if (base !== undefined) {
      this.systemNote(by, Object.assign(item, { base }), 'branch', 'changed target branch');
    }
    if (body !== undefined) {
      const isTicked = /\[x\]/.test(body) && /\[ \]/.test(item.body);
      item.body = this.#runQuickActions(by, body);
      this.systemNote(
        by,
        item,
        isTicked ? 'task' : 'description',
        isTicked ? 'marked an item' : 'changed the description',
      );
    }
    if (state !== undefined) {
      item.state = state === 'open' ? 'opened' : 'closed';
      item.stateEvents.push(this.#event(by, { state: state === 'open' ? 'reopened' : 'closed' }));
    }
    item.updatedAt = this.now();
  }

  /** Like GitLab for all but one note in a minute, this leaves `updatedAt` as it is. */
  note(by: string, item, body: string, fields: object = {}) {
    const [id, discussion] = [++this.#serial, randomBytes(20).toString('hex')];
    const note = {
      id,
      discussion,
      by,
      body: this.#runQuickActions(by, body),
      createdAt: this.now(),
      ...fields,
    };
    item.notes.push(note);
    return note;
  }

  systemNote(by: string, item, action: string, body: string): void {
    this.note(by, item, body, { action });
  }

  editNote(by: string, note, body: string): void {
    Object.assign(note, { body: this.#runQuickActions(by, body), editor: by });
  }

  lineNote(
    by: string,
    request,
    body: string,
    path: string,
    newLine: number | null,
    oldLine: number | null = null,
  ) {
    const diffRefs = {
      baseSha: this.git(['merge-base', request.baseSha, request.sha]),
      headSha: request.sha,
    };
    return this.note(by, request, body, {
      isThread: true,
      position: { oldPath: path, newPath: path, oldLine, newLine, diffRefs },
    });
  }

  reply(by: string, request, { discussion, position }, body: string) {
    for (const note of request.notes) if (note.discussion === discussion) note.isThread = true;
    return this.note(by, request, body, { isThread: true, discussion, position });
  }

  /**
   * Submits a review: its line comments, then its summary as a plain comment, then the system note.
   */
  review(
    by: string,
    request,
    state: 'APPROVED' | 'CHANGES_REQUESTED',
    summary = '',
    lines = [],
  ): void {
    for (const { path, line, body } of lines) this.lineNote(by, request, body, path, line);
    if (summary !== '') this.note(by, request, summary);
    request.approvals = request.approvals.filter((approval) => approval.user.username !== by);
    request.requesters ??= new Set();
    request.requesters[state === 'APPROVED' ? 'delete' : 'add'](by);
    if (state === 'CHANGES_REQUESTED') {
      return this.systemNote(by, request, 'requested_changes', 'requested changes');
    }
    request.approvals.push({ user: user(by), approved_at: this.now() });
    this.systemNote(by, request, 'approved', 'approved this merge request');
  }

  /**
   * Adds a pipeline. A job with `downstream_pipeline` triggers that pipeline. `sourceSha` is the
   * commit of the branch, for a pipeline that runs on the result of the merge.
   */
  pipeline(fields: { sha: string; status: string; sourceSha?: string }, jobs: object[] = []) {
    const pipeline = {
      id: ++this.#serial,
      ref: 'main',
      source: 'push',
      ...fields,
      statuses: [],
      updated_at: this.now(),
    };
    pipeline.jobs = jobs.map((job) => ({ id: ++this.#serial, allow_failure: false, ...job }));
    this.pipelines.push(pipeline);
    for (const request of this.requests.values()) {
      if (
        request.sha === (fields.sourceSha ?? fields.sha) &&
        pipeline.source !== 'parent_pipeline'
      ) {
        request.pipeline = pipeline;
      }
    }
    return pipeline;
  }

  /**
   * Reports an external status, which joins the commit's newest pipeline or gets one of its own.
   */
  status(sha: string, name: string, status: string, description: string | null = null): void {
    const pipeline =
      this.pipelines.findLast((each) => each.sha === sha) ??
      this.pipeline({
        sha,
        ref: [...this.branches()].find(([, commit]) => commit === sha)?.[0] ?? '',
        source: 'external',
        status,
      });
    const entry = {
      id: ++this.#serial,
      name,
      status,
      description,
      allow_failure: false,
      target_url: null,
    };
    // An unfinished status is updated. A finished one is kept as a retried attempt.
    pipeline.statuses = pipeline.statuses
      .filter((each) => each.name !== name || each.status !== 'pending')
      .concat(entry);
    const all = latestAttempts([...pipeline.statuses, ...pipeline.jobs]).map((each) => each.status);
    pipeline.updated_at = this.now();
    pipeline.status = ['pending', 'failed', 'canceled', 'success', 'skipped'].find((each) =>
      all.includes(each),
    );
  }

  /** Returns the link that GitLab's editor inserts. */
  upload(bytes: Uint8Array): string {
    const link = `/uploads/${randomBytes(16).toString('hex')}/scr%C3%A9en.png`;
    this.uploads.set(decodeURIComponent(link), bytes);
    return link;
  }

  #item(by: string, title: string, body: string) {
    return {
      by,
      title,
      body: this.#runQuickActions(by, body),
      state: 'opened',
      notes: [],
      stateEvents: [],
      updatedAt: this.now(),
    };
  }

  #event(by: string, fields: object): object {
    return { id: ++this.#serial, user: user(by), created_at: this.now(), ...fields };
  }

  /** Removes known commands from the text. Unlike GitLab, it also finds them in code blocks. */
  #runQuickActions(by: string, text: string): string {
    const record = (_: string, name: string) => (this.quickActions.push([by, name]), '');
    return text.replaceAll('\r', '').replace(QUICK_ACTION, record).trimEnd();
  }
}

/** The last job or status of each name. GitLab lists the others only on request. */
export function latestAttempts<Job extends { name: string }>(jobs: readonly Job[]): Job[] {
  return [...new Map(jobs.map((job) => [job.name, job])).values()];
}

/**
 * Runs the repository's commit hooks on the commits that `skein land` is about to add. The hooks
 * run as the user, in a private checkout with the commit staged, so a rejection leaves the user's
 * working tree untouched. The commits cannot alter their own hooks: if they change a hook, its
 * configuration or a script that it calls, the user's version of that file is used.
 */
import {
  accessSync,
  appendFileSync,
  constants,
  existsSync,
  mkdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { reclaimCopies } from '../environment/private-copies.ts';
import { splitNul } from './base.ts';
import { checkOut } from './checkout.ts';
import { readConversions, quoteGitValue, withFilters } from './filters.ts';
import {
  git,
  type GitIo,
  gitOk,
  type GitOptions,
  type Repository,
  userEnvironment,
} from './git.ts';
import { removeTree } from './remove-tree.ts';

/** In the order in which `git commit` runs them. */
const HOOKS = ['pre-commit', 'prepare-commit-msg', 'commit-msg'] as const;
export type HookName = (typeof HOOKS)[number];

export interface Hooks {
  readonly directory: string;
  readonly names: readonly HookName[];
}

export interface HookedCommit {
  readonly task: string;
  readonly parent: string;
  readonly tree: string;
  readonly message: string;
}

export type HookOutcome =
  /**
   * On success, `messages` are the commit messages as the hooks left them, and `kept` lists the
   * changed hook files for which the user's version was used.
   * On failure, `what` is a verb phrase for the error message, such as "refused", and `lines` has
   * the details.
   */
  | { readonly ok: true; readonly messages: readonly string[]; readonly kept: readonly string[] }
  | {
      readonly ok: false;
      readonly task: string;
      readonly hook: HookName;
      readonly what: string;
      readonly lines: readonly string[];
    };

export interface HookCheckout {
  readonly hooks: Hooks;
  /** A full ref name, such as `refs/heads/main`. */
  readonly branch: string;
  /** The user's HEAD, which has the hooks' own files. */
  readonly from: string;
  /** A temporary path for the checkout. */
  readonly into: string;
  /** Puts the user's installed dependencies into the checkout. */
  readonly prepare?: ((tree: string) => Promise<unknown>) | undefined;
}

const HOOK_MS_MAX = 30 * 60_000; // a hook may run a test suite
const LINES_MAX = 40;
const SCRIPT_BYTES_MAX = 1024 * 1024;
/**
 * Configuration files of hook managers (husky, pre-commit, lefthook, lint-staged, commitlint,
 * overcommit).
 */
const HOOK_CONFIGURATION =
  /^\.(husky|lefthook)\/|(^|\/)(\.pre-commit-config\.ya?ml|\.?lefthook(-local)?\.\w+|\.overcommit\.yml|\.(husky|lintstaged|commitlint)rc(\.\w+)?|(lint-staged|commitlint)\.config\.\w+)$/;
/**
 * Git settings that are not copied into the checkout, because they describe the user's own git
 * directory or would let the checkout reach a remote.
 */
const NOT_COPIED =
  /^(core|extensions|filter|include|includeif|index|lfs|remote|branch|submodule)\./;

export async function findCommitHooks(io: GitIo, { top }: Repository): Promise<Hooks> {
  const found = await runAsUser(io, top, [
    'rev-parse',
    '--path-format=absolute',
    '--git-path',
    'hooks',
  ]);
  const directory = found.stdout.toString().replace(/\n$/, '');
  return { directory, names: HOOKS.filter((name) => isExecutable(join(directory, name))) };
}

/**
 * Makes a checkout for the hooks, calls `use`, and removes it again. `use` gets a function that
 * runs the hooks on commits, oldest first, and the tree of `from`.
 */
export async function withHookCheckout<T>(
  io: GitIo,
  repository: Repository,
  checkout: HookCheckout,
  use: (
    run: (commits: readonly HookedCommit[]) => Promise<HookOutcome>,
    tree: string,
  ) => Promise<T>,
): Promise<T> {
  await removeTree(checkout.into);
  try {
    const inTree = await hookCheckout(io, repository, checkout);
    const isHookFile = await hookFiles(io, repository, checkout.hooks, checkout.from);
    const tree = await gitOk(io, ['rev-parse', `${checkout.from}^{tree}`], inTree);
    return await use((commits) => runHooks(io, { ...checkout, inTree, isHookFile }, commits), tree);
  } finally {
    reclaimCopies(checkout.into);
    await removeTree(checkout.into);
  }
}

/**
 * For each commit in turn, points the checkout's branch at the parent, stages the commit's tree,
 * and runs the hooks. Stops at the first hook that fails or stages further changes.
 */
async function runHooks(
  io: GitIo,
  checkout: HookCheckout & {
    readonly inTree: GitOptions;
    readonly isHookFile: (path: string) => boolean;
  },
  commits: readonly HookedCommit[],
): Promise<HookOutcome> {
  const { hooks, branch, from, into, inTree, isHookFile } = checkout;
  const kept = new Set<string>();
  const messages: string[] = [];
  const messageFile = join(into, '.git', 'COMMIT_EDITMSG');
  const runGitOnPaths = (args: readonly string[], paths: readonly string[]): Promise<unknown> =>
    paths.length === 0
      ? Promise.resolve()
      : gitOk(io, args, { ...inTree, stdin: `${paths.join('\0')}\0` });
  for (const { task, parent, tree, message } of commits) {
    writeFileSync(join(into, '.git', branch), `${parent}\n`);
    await gitOk(io, ['read-tree', '--reset', '-u', tree], inTree);
    const changed = splitNul(
      await gitOk(
        io,
        ['diff-tree', '-r', '-z', '--name-status', '--no-renames', from, tree],
        inTree,
      ),
    );
    // `changed` alternates between a status letter (`D` for deleted) and a path.
    const changedHookFiles = changed.filter((path, i) => i % 2 === 1 && isHookFile(path));
    const staged = changedHookFiles.filter((path) => changed[changed.indexOf(path) - 1] !== 'D');
    // Restore the user's hook files in the working tree only. The index keeps the commit's version,
    // so a hook sees the full staged diff.
    await runGitOnPaths(
      [
        'restore',
        `--source=${from}`,
        '--worktree',
        '--pathspec-from-file=-',
        '--pathspec-file-nul',
      ],
      changedHookFiles,
    );
    await runGitOnPaths(['update-index', '--assume-unchanged', '-z', '--stdin'], staged);
    for (const path of changedHookFiles) kept.add(path);
    writeFileSync(messageFile, message);
    for (const hook of hooks.names) {
      const args = {
        'pre-commit': [],
        'prepare-commit-msg': [messageFile, 'message'],
        'commit-msg': [messageFile],
      }[hook];
      const done = await runAsUser(io, into, ['hook', 'run', hook, '--', ...args], {
        GIT_EDITOR: ':',
        GIT_INDEX_FILE: join(into, '.git', 'index'),
      });
      if (done.exitCode === 0) continue;
      const lines = `${done.stdout.toString()}${done.stderr.toString()}`
        .split('\n')
        .filter((line) => line.trim() !== '');
      const what = done.exitCode === null ? `did not finish (${done.ended}) on` : 'refused';
      return { ok: false, task, hook, what, lines: lines.slice(-LINES_MAX) };
    }
    const after = await gitOk(io, ['write-tree'], inTree);
    if (after !== tree) {
      const lines = splitNul(
        await gitOk(io, ['diff-tree', '-r', '-z', '--name-only', tree, after], inTree),
      ).slice(0, LINES_MAX);
      return { ok: false, task, hook: hooks.names[0]!, what: 'staged unchecked changes to', lines };
    }
    messages.push(readFileSync(messageFile, 'utf8'));
    await runGitOnPaths(['update-index', '--no-assume-unchanged', '-z', '--stdin'], staged);
  }
  return { ok: true, messages, kept: [...kept].toSorted() };
}

/** Runs git with the user's full configuration and environment, for hooks and signing. */
export function runAsUser(
  io: GitIo,
  cwd: string,
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
  stdin?: string,
): ReturnType<GitIo['exec']> {
  return io.exec(['git', ...args], {
    cwd,
    env: { ...userEnvironment(), ...env },
    timeoutMs: HOOK_MS_MAX,
    keepBytes: 65_536,
    outputBytesMax: 256 * 1024 * 1024,
    ...(io.signal === undefined ? {} : { signal: io.signal }),
    ...(stdin === undefined ? {} : { stdin }),
  });
}

/**
 * Checks out `from` on a branch with the same name as the user's, with the user's git settings and
 * hooks.
 */
async function hookCheckout(
  io: GitIo,
  repository: Repository,
  { hooks, branch, from, into, prepare }: HookCheckout,
): Promise<GitOptions> {
  const { inTree } = await checkOut(io, repository, { into, tree: from, head: `ref: ${branch}` });
  const { out } = await git(io, ['config', '-z', '--list'], { cwd: repository.top, asUser: true });
  const settings = [
    ...out.matchAll(/([^\0\n.]+)\.(?:([^\0\n]*)\.)?([^\0\n.]+)(?:\n([^\0]*))?\0/g),
  ].flatMap(([whole, section, subsection, key, value = 'true']) =>
    NOT_COPIED.test(whole)
      ? []
      : [
          `[${section}${subsection === undefined ? '' : ` ${quoteGitValue(subsection)}`}]\n\t${key} = ${quoteGitValue(value)}\n`,
        ],
  );
  appendFileSync(
    join(into, '.git', 'config'),
    `${settings.join('')}[core]\n\thooksPath = ${quoteGitValue(hooks.directory)}\n\tfsmonitor = false\n`,
  );
  // Hooks look for their helpers in `.git/hooks`.
  symlinkSync(hooks.directory, join(into, '.git', 'hooks'));
  mkdirSync(dirname(join(into, '.git', branch)), { recursive: true });
  await prepare?.(into);
  const conversions = await readConversions(io, repository);
  return withFilters(inTree, repository, conversions, conversions.drivers.keys(), 'smudge');
}

/**
 * Returns a function that tells whether a path is part of the hooks: a file in the hooks folder, a
 * hook manager's configuration, or a script that one of those refers to, directly or not.
 */
async function hookFiles(
  io: GitIo,
  { top }: Repository,
  hooks: Hooks,
  from: string,
): Promise<(path: string) => boolean> {
  const folder = `${relative(top, hooks.directory)}/`;
  const isHookOrConfig = (path: string): boolean =>
    path.startsWith(folder) || HOOK_CONFIGURATION.test(path);
  const tracked = splitNul(
    await gitOk(io, ['ls-tree', '-r', '-z', '--name-only', from], { cwd: top, asUser: true }),
  );
  const scripts = new Set<string>();
  const unread = [
    ...hooks.names.map((name) => join(hooks.directory, name)),
    ...tracked.filter(isHookOrConfig).map((path) => join(top, path)),
  ];
  for (const file of unread) {
    const text = readScript(file);
    const words = new Set(text.split(/[\s"'`=;&|()<>,[\]]+/).map((word) => basename(word)));
    for (const path of tracked) {
      if (scripts.has(path) || !words.has(basename(path))) continue;
      if (!/\.(sh|bash|zsh|py|rb|pl|[cm]?[jt]s)$/.test(path) && !isExecutable(join(top, path))) {
        continue;
      }
      // A script counts if it is referred to by its full path, or by its name from a file in the
      // same folder.
      if (!text.includes(path) && dirname(join(top, path)) !== dirname(file)) continue;
      scripts.add(path);
      unread.push(join(top, path));
    }
  }
  return (path) => isHookOrConfig(path) || scripts.has(path);
}

function readScript(path: string): string {
  const file = existsSync(path) ? statSync(path) : null;
  return file?.isFile() === true && file.size <= SCRIPT_BYTES_MAX ? readFileSync(path, 'utf8') : '';
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

/**
 * Creates commits with the author, committer and signature that the user's git configuration gives.
 * Git runs outside the sandbox, with the user's environment. Such a commit has a different id each
 * time, so it is recognised by its trailers.
 */
import { runAsUser } from './commit-hooks.ts';
import { type CommitText, readCommit } from './commits.ts';
import { DURABLE, GIT_EMAIL, type GitIo, repositoryAt } from './git.ts';

export interface UserIdentity {
  readonly signs: boolean;
  /** The committer's address. */
  readonly email: string;
}

export type UserResult<T> =
  | { readonly ok: true; readonly value: T }
  | {
      readonly ok: false;
      readonly problem: {
        readonly kind: 'missing';
        readonly what: string;
        readonly details: string[];
        readonly next: string;
      };
    };

/** Without this setting, git would make up an address from the host name. */
const NO_GUESS = ['-c', 'user.useConfigOnly=true'];

/**
 * Returns the identity for commits that Skein pushes, or null if they keep Skein's own. Nearly
 * everyone has set `user.email`, so that alone does not put a person's name on an agent's work.
 * `commit.gpgSign`, `author.email` or `committer.email` does.
 */
export async function readUserIdentity(
  io: GitIo,
  top: string,
): Promise<UserResult<UserIdentity | null>> {
  const set = await runAsUser(io, top, [
    'config',
    '--get-regexp',
    '^(commit\\.gpgsign|(author|committer)\\.email)$',
  ]);
  if (set.exitCode === 1) return { ok: true, value: null };
  const sign = await runAsUser(io, top, [
    'config',
    '--type=bool',
    '--default=false',
    'commit.gpgSign',
  ]);
  if (sign.exitCode !== 0) {
    return refusal(
      "git's configuration cannot be read",
      sign.stderr,
      'correct it with git config --edit',
    );
  }
  const signs = sign.stdout.toString().trim() === 'true';
  if (!signs && !/^\w+\.email \S/m.test(set.stdout.toString())) return { ok: true, value: null };
  let email = '';
  for (const role of ['author', 'committer']) {
    const found = await runAsUser(io, top, [...NO_GUESS, 'var', `GIT_${role.toUpperCase()}_IDENT`]);
    if (found.exitCode !== 0) {
      return refusal(
        `git has no name and address for the ${role} of a commit`,
        '',
        `set user.name and user.email in ${top}`,
      );
    }
    email = /<(.*)>/.exec(found.stdout.toString())?.[1] ?? '';
  }
  return { ok: true, value: { signs, email } };
}

/**
 * Like `readUserIdentity`, but also makes a trial signature, so that a missing or locked key is
 * reported before any work.
 */
export async function checkUserIdentity(
  io: GitIo,
  top: string,
): Promise<UserResult<UserIdentity | null>> {
  const identity = await readUserIdentity(io, top);
  if (!identity.ok || identity.value?.signs !== true) return identity;
  const tree = (await runAsUser(io, top, ['mktree'], {}, '')).stdout.toString().trim();
  const trial = {
    tree,
    parents: [],
    message: 'Test the signing key\n',
    authorLine: `Skein <${GIT_EMAIL}> 0 +0000`,
  };
  const signed = await commitAsUser(io, top, trial, { signs: true });
  return signed.ok ? identity : signed;
}

/**
 * Writes a copy of a commit and returns its id. The user is the committer, because a signature is
 * verified against the committer's address. The user also replaces an agent as the author, unless
 * `keepsAuthor` is set. The author date stays.
 */
export async function commitAsUser(
  io: GitIo,
  top: string,
  commit: Omit<CommitText, 'committerLine'>,
  { signs, keepsAuthor = false }: { readonly signs: boolean; readonly keepsAuthor?: boolean },
): Promise<UserResult<string>> {
  const [, name = '', email = '', date = ''] = /^(.*) <(.*)> (.*)$/.exec(commit.authorLine) ?? [];
  const author: Record<string, string> =
    keepsAuthor || email !== GIT_EMAIL ? { GIT_AUTHOR_NAME: name, GIT_AUTHOR_EMAIL: email } : {};
  const settings = [...DURABLE, 'i18n.commitEncoding=UTF-8'].flatMap((setting) => ['-c', setting]);
  const parents = commit.parents.flatMap((parent) => ['-p', parent]);
  const args = [
    ...settings,
    'commit-tree',
    signs ? '-S' : '--no-gpg-sign',
    commit.tree,
    ...parents,
    '-F',
    '-',
  ];
  const made = await runAsUser(
    io,
    top,
    args,
    { ...author, GIT_AUTHOR_DATE: `@${date}` },
    commit.message.replaceAll('\0', ''),
  );
  const id = made.stdout.toString().trim();
  const { commonDir } = await repositoryAt(io, top);
  if (
    made.exitCode === 0 &&
    (!signs || (await readCommit(io, id, { cwd: commonDir, gitDir: commonDir })).isSigned)
  ) {
    return { ok: true, value: id };
  }
  if (!signs) {
    return refusal(
      'git could not create a commit',
      made.stderr,
      `make \`git commit\` work in ${top}`,
    );
  }
  return refusal(
    'commit.gpgSign is set and a commit could not be signed',
    made.stderr,
    'check user.signingKey, and unlock the key in gpg-agent or ssh-agent, so that `git commit -S` asks for nothing',
  );
}

function refusal(what: string, output: Buffer | string, next: string): UserResult<never> {
  const details = output.toString().split(/\r?\n/);
  return {
    ok: false,
    problem: { kind: 'missing', what, details: details.filter((line) => line !== ''), next },
  };
}

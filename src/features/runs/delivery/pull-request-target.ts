/**
 * Determines where `skein pr` pushes and which branch its pull request targets. It follows git's
 * configuration of the branch that the run started from.
 */
import { asUser } from './as-user.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import type { PublishOptions } from '../types.ts';

/** Captures the host, owner and repository of a URL, or of an address such as `git@host:a/b`. */
const HOSTED_URL =
  /^(?:(?:https?|ssh|git):\/\/)?(?:[^@/]+@)?(\w[\w.-]*)(?::\d+\/|:\/?|(?<=:\/\/.*)\/)([\w.-]+(?:\/[\w.-]+)*)\/([\w.-]+?)(?:\.git)?\/?$/;

export interface PullRequestTarget {
  readonly remote: string;
  /** Set if the remote has a push URL that differs from its fetch URL. */
  readonly pushUrl: string | undefined;
  /** The remote of the repository that receives the pull request. */
  readonly receiving: string;
  /** The receiving repository, in the form that `gh` expects. */
  readonly repo: string | undefined;
  /** The owner of the repository that is pushed to, if that is a fork of the receiving one. */
  readonly fork: string | undefined;
  readonly base: string | undefined;
}

/** Returns the arguments for `gh pr create`. */
export function ghFlags(
  { fork, repo }: PullRequestTarget,
  branch: string,
  base: string | undefined,
): string[] {
  const flags = ['--head', fork === undefined ? branch : `${fork}:${branch}`];
  if (base !== undefined) flags.push('--base', base);
  if (repo !== undefined) flags.push('--repo', repo);
  return flags;
}

/**
 * Resolves the target from the options and git's configuration. The value is null if the repository
 * has no remote.
 */
export async function pullRequestTarget(
  repository: string,
  { run, baseBranch }: { readonly run: string; readonly baseBranch?: string },
  options: PublishOptions,
): Promise<Outcome<PullRequestTarget | null>> {
  const config = await readRemoteConfig(repository);
  const remotes = [...config.keys()].flatMap((key) => /^remote\.(.+)\.url$/.exec(key)?.[1] ?? []);

  const branchConfig = (key: string): string | undefined =>
    baseBranch === undefined ? undefined : config.get(`branch.${baseBranch}.${key}`);
  const tracked = branchConfig('remote') === '.' ? undefined : branchConfig('remote');
  const defaultRemote =
    remotes.length === 1 ? remotes[0] : remotes.find((name) => name === 'origin');
  const remote =
    options.remote ??
    branchConfig('pushremote') ??
    config.get('remote.pushdefault') ??
    tracked ??
    defaultRemote;

  const known = remotes.length === 0 ? [] : [`remotes: ${remotes.join(', ')}`];
  if (remote === undefined && remotes.length === 0) return { ok: true, value: null };
  if (remote === undefined) {
    return refuse({
      kind: 'usage',
      what: 'there are several remotes, and none is the default for pushing',
      details: known,
      next: `skein pr ${run} --remote NAME`,
    });
  }

  // A branch may track a URL instead of a named remote, as after `gh pr checkout`.
  const isNested = options.forge === 'gitlab';
  const isConfiguredUrl = options.remote === undefined && parseHostedUrl(remote, isNested) !== null;
  if (!remotes.includes(remote) && !isConfiguredUrl) {
    return refuse({
      kind: 'usage',
      what: `there is no remote "${remote}"`,
      details: known,
      next: `skein pr ${run} --remote NAME`,
    });
  }

  const trackedRef = tracked === undefined ? undefined : branchConfig('merge');
  const base = options.base ?? trackedRef?.replace(/^refs\/heads\//, '') ?? baseBranch;
  if (base === '') {
    return refuse({
      kind: 'usage',
      what: '--base needs the name of a branch',
      next: `skein pr ${run} --base BRANCH`,
    });
  }

  // When the user works in a fork, the pull request goes to the parent repository. The receiving
  // remote is the first of these:
  // 1. the remote that the branch tracks, if that is not the push remote;
  // 2. gh's default repository;
  // 3. the remote `upstream`, unless the base branch exists only in the fork;
  // 4. the push remote.
  let receiving = tracked === remote ? undefined : tracked;
  receiving ??= remotes.find((name) => config.get(`remote.${name}.gh-resolved`) === 'base');
  if (receiving === undefined) {
    const isForUpstream =
      remotes.includes('upstream') && !(await isOnlyInFork(repository, remote, base));
    receiving = isForUpstream ? 'upstream' : remote;
  }

  const pushUrl = config.get(`remote.${remote}.pushurl`);
  const fromUrl = pushUrl ?? config.get(`remote.${remote}.url`);
  const toUrl = config.get(`remote.${receiving}.url`);
  const from = await hostedRepository(repository, remote, isNested, fromUrl);
  const to = await hostedRepository(repository, receiving, isNested, toUrl);
  const isFork = from !== null && to !== null && from.name !== to.name;
  return {
    ok: true,
    value: {
      remote,
      pushUrl,
      receiving,
      repo: to?.name,
      fork: isFork ? from.owner : undefined,
      base,
    },
  };
}

interface HostedRepository {
  readonly owner: string;
  /** `[HOST/]OWNER/REPO`, as gh expects it. */
  readonly name: string;
}

/** The `remote.*` and `branch.*` entries of git's configuration. */
async function readRemoteConfig(repository: string): Promise<Map<string, string>> {
  const command = ['git', 'config', '-z', '--get-regexp', '^(remote|branch)\\.'];
  const { stdout } = await asUser(repository, command);
  const entries = [...stdout.toString().matchAll(/([^\0\n]+)\n([^\0]*)\0/g)];
  return new Map(entries.map(([, key = '', value = '']) => [key, value]));
}

/** Whether the base branch exists in the fork but not among the fetched branches of `upstream`. */
async function isOnlyInFork(
  repository: string,
  fork: string,
  base: string | undefined,
): Promise<boolean> {
  const has = async (refs: string): Promise<boolean> => {
    const command = ['git', 'for-each-ref', '--count=1', `refs/remotes/${refs}`];
    const { stdout } = await asUser(repository, command);
    return stdout.length > 0;
  };
  return (
    base !== undefined &&
    (await has(`${fork}/${base}`)) &&
    (await has('upstream')) &&
    !(await has(`upstream/${base}`))
  );
}

/**
 * Identifies a remote's repository from its URL as configured, or else as expanded by `insteadOf`.
 */
async function hostedRepository(
  repository: string,
  remote: string,
  isNested: boolean,
  url: string = remote,
): Promise<HostedRepository | null> {
  const configured = parseHostedUrl(url, isNested);
  if (configured !== null) return configured;
  const { stdout } = await asUser(repository, ['git', 'remote', 'get-url', '--', remote]);
  return parseHostedUrl(stdout.toString().trim(), isNested);
}

/** With `isNested`, the owner may be a group within groups, as on GitLab. */
function parseHostedUrl(url: string, isNested: boolean): HostedRepository | null {
  const [, host, owner, name] = HOSTED_URL.exec(url) ?? [];
  if (host === undefined || owner === undefined) return null;
  if (!isNested && owner.includes('/')) return null;

  // An SSH alias such as `github-work` is not a real host, so assume GitHub.
  const isDefault = !/\.[a-z]+$/i.test(host) || /(^|\.)github\.com$/i.test(host);
  const prefix = isDefault ? '' : `${host}/`;
  return { owner, name: `${prefix}${owner}/${name}` };
}

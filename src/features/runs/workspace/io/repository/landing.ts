/**
 * Makes checked changes ready by moving the run's branch, which the code calls a landing. The ref
 * update is the commit point: before it no change is ready, and after it the whole batch is.
 * Recovery after a crash reads the ref to tell which. This file never touches a working tree or any
 * of the user's refs.
 *
 * In the payload, `chain` is the batch: one checked commit per task, oldest first, each on top of
 * the previous one. `commit` is the last of them, and `expected` is the commit at which the branch
 * should still be.
 *
 *   verified ──▶ (update-ref, durable) ──▶ ref moved ──▶ done
 *     └ crash: nothing is ready, run again    └ crash: ready; running again returns `already`
 */
import type { work } from '../../../contracts/index.ts';
import { ActivityError, type ActivityFunction } from '../../../../../runtime/embedded/activity.ts';
import {
  commitId,
  type CommitText,
  readCommit,
  trailers,
  unfoldTaskTrailers,
  writeCommit,
} from './commits.ts';
import { type GitIo, gitOk, type Repository, repositoryAt } from './git.ts';
import { baseRef, runBranchRef } from './names.ts';
import { workingTreesOnBranch, moveRef, readRef } from './refs.ts';
import { commitAsUser, readUserIdentity, type UserResult } from './user-commits.ts';

export type LandStep = 'verified' | 'ref moved' | 'done';
export const LAND_STEPS: readonly LandStep[] = ['verified', 'ref moved', 'done'];

const REASON_MAX = 1000; // length limit of the reflog message

export interface LandOptions {
  /** Called after each step, so that tests can interrupt the landing there. */
  readonly checkpoint?: (step: LandStep) => void | Promise<void>;
}

/** A task's commit on the run's branch. */
export interface Landing {
  readonly task: string;
  /** The number of the attempt that made the change. */
  readonly attemptNumber: number;
  readonly commit: string;
  /** The commit's `Skein-Run` trailer, needed because task ids repeat between runs. */
  readonly run: string;
}

export function landActivity(
  options: LandOptions = {},
): ActivityFunction<work.LandPayload, work.LandResult> {
  return async (payload, io) => {
    const repository = await repositoryAt(io, payload.repository);
    const { branch, expected, chain } = payload;
    const finalCommits = await buildFinalCommits(io, repository, payload);

    // This is only an early check. The compare-and-swap below handles any change after it.
    const found = await readRef(io, repository, branch);
    if (found !== expected) return resolveMovedBranch(io, repository, payload, finalCommits, found);
    const [checkedOutIn] = await workingTreesOnBranch(io, repository, branch);
    if (checkedOutIn !== undefined) {
      const name = branch.replace('refs/heads/', '');
      throw new ActivityError(
        `target checked out elsewhere: ${name} is checked out in ${checkedOutIn}; switch that to another branch`,
        { retryable: true },
      );
    }

    const commits = await writeFinalCommits(io, repository, payload, finalCommits);
    const commit = commits.at(-1)!;
    await options.checkpoint?.('verified');

    const attempts = chain.map(({ task, fence: attemptNumber }) => `${task} ${attemptNumber}`);
    const reflogMessage = `land ${attempts.join(', ')}`.slice(0, REASON_MAX);
    const hasMoved = await moveRef(io, repository, branch, commit, expected, reflogMessage);
    if (!hasMoved) {
      const current = await readRef(io, repository, branch);
      return resolveMovedBranch(io, repository, payload, finalCommits, current);
    }
    await options.checkpoint?.('ref moved');
    await options.checkpoint?.('done');
    return { ok: true, commit, already: false, commits };
  };
}

interface FinalCommit {
  readonly id: string;
  readonly text: CommitText;
}

/**
 * Builds the commits to land, without writing them. They have the checked trees and the final
 * messages, so their ids may differ from those in `payload.chain`. Throws if the chain is not
 * exactly what lies between `payload.expected` and `payload.commit`.
 */
async function buildFinalCommits(
  io: GitIo,
  repository: Repository,
  payload: work.LandPayload,
): Promise<readonly FinalCommit[]> {
  const { branch, commit, expected, chain } = payload;
  const gitOptions = { cwd: repository.commonDir, gitDir: repository.commonDir };
  const checkedCommits = await Promise.all(
    chain.map((link) => readCommit(io, link.commit, gitOptions)),
  );
  const readTreeId = async (sha: string): Promise<string> =>
    (await readCommit(io, sha, gitOptions)).tree;

  const chainParent = checkedCommits[0]?.parents[0];
  const isUnbroken = checkedCommits
    .slice(1)
    .every(({ parents }, i) => parents[0] === chain[i]?.commit);
  const isValidChain =
    chainParent !== undefined &&
    chain.at(-1)?.commit === commit &&
    checkedCommits.every(declaresItsMerge) &&
    isUnbroken &&
    (chainParent === expected || (await readTreeId(chainParent)) === (await readTreeId(expected)));
  if (!isValidChain) {
    const detail = `${commit} has commits outside its batch since ${expected}: it was not checked as the next commit of ${branch}`;
    throw new ActivityError(detail, { retryable: false });
  }

  let parent = expected;
  return checkedCommits.map((checked, i) => {
    const link = chain[i]!;
    const text = {
      ...checked,
      parents: [parent, ...checked.parents.slice(1)],
      message: link.message ?? checked.message,
    };
    const isSame = checked.parents[0] === parent && text.message === checked.message;
    parent = isSame ? link.commit : commitId(text);
    return { id: parent, text };
  });
}

/** A merge commit must name its second parent in a `Skein-Merge` trailer. */
function declaresItsMerge({ parents, message }: CommitText): boolean {
  if (parents.length === 1) return true;
  const declared = trailers(message, 'Skein-Merge')[0]?.split(' ')[0];
  return declared === parents.slice(1).join();
}

/**
 * Writes the commits to land, with the user's identity and signature if the run asks for them, and
 * returns their ids.
 */
async function writeFinalCommits(
  io: GitIo,
  repository: Repository,
  { chain, expected, asUser }: work.LandPayload,
  finalCommits: readonly FinalCommit[],
): Promise<string[]> {
  const identity = asUser === true ? orRefuse(await readUserIdentity(io, repository.top)) : null;
  if (identity === null) {
    const unwritten = finalCommits.filter(({ id }, i) => id !== chain[i]!.commit);
    await Promise.all(unwritten.map(({ text }) => writeCommit(repository.objects, text)));
    return finalCommits.map(({ id }) => id);
  }

  const commits: string[] = [];
  for (const { text } of finalCommits) {
    const parents = text.parents.with(0, commits.at(-1) ?? expected);
    commits.push(orRefuse(await commitAsUser(io, repository.top, { ...text, parents }, identity)));
  }
  return commits;
}

function orRefuse<T>(result: UserResult<T>): T {
  if (result.ok) return result.value;
  const { what, details, next } = result.problem;
  throw new ActivityError([what, ...details, next].join('; '), { retryable: false });
}

/**
 * Builds the result when the branch is at `found` instead of `payload.expected`. An earlier try
 * whose outcome was lost may have added all or part of the chain. Its messages and signatures may
 * have differed, so commits are also recognised by their trailers.
 *
 * If the whole chain is on the branch, the result is a success. Otherwise it is a failure, whose
 * `removed` lists the tasks that were ready earlier but are no longer on the branch.
 */
async function resolveMovedBranch(
  io: GitIo,
  repository: Repository,
  payload: work.LandPayload,
  finalCommits: readonly FinalCommit[],
  found: string | null,
): Promise<work.LandResult> {
  const addedCommits =
    found === null ? [] : await readLog(io, repository, [found, `^${payload.expected}`]);
  const commitByKey = new Map(
    addedCommits.flatMap(({ commit, message }) =>
      parseLandingKeys(message).map((key) => [key, commit] as const),
    ),
  );
  const ids = new Set(addedCommits.map(({ commit }) => commit));

  const commits: string[] = [];
  for (const { id, text } of finalCommits) {
    const key = parseLandingKeys(text.message).at(-1) ?? '';
    const readyId = ids.has(id) ? id : commitByKey.get(key);
    if (readyId === undefined) break;
    commits.push(readyId);
  }
  if (commits.length === finalCommits.length) {
    return { ok: true, commit: commits.at(-1)!, already: true, commits };
  }

  const base = await readRef(io, repository, baseRef(payload.run));
  const exclusions = [found, base].filter((sha) => sha !== null).map((sha) => `^${sha}`);
  const droppedCommits = await readLog(io, repository, [payload.expected, ...exclusions]);
  const removed = droppedCommits
    .flatMap(parseLanding)
    .filter((landing) => !commitByKey.has(landingKey(landing)))
    .map(({ task }) => task);

  const result = { ok: false, found, landed: commits.length, commits, removed } as const;
  if (found === null) return result;
  const gitOptions = { cwd: repository.commonDir, gitDir: repository.commonDir };
  const { tree } = await readCommit(io, found, gitOptions);
  return { ...result, tree };
}

/**
 * Reads from a run's branch what is ready, oldest first: the commits since its base with a
 * `Skein-Task: <id> <attempt number>` trailer.
 */
export async function recoverLandings(
  io: GitIo,
  top: string,
  run: string,
): Promise<readonly Landing[]> {
  const repository = await repositoryAt(io, top);
  const [tip, base] = await Promise.all([
    readRef(io, repository, runBranchRef(run)),
    readRef(io, repository, baseRef(run)),
  ]);
  if (tip === null) return [];

  const range = ['--first-parent', tip];
  if (base !== null) range.push(`^${base}`);
  const log = await readLog(io, repository, range);
  return log.flatMap(parseLanding);
}

/**
 * The most commits that are read from a log, which matters if the base is unknown. No run has more
 * tasks than this.
 */
const LANDINGS_MAX = 10_000;

/**
 * Identifies a landing independently of its commit id, so that it is also recognised in rewritten
 * commits.
 */
const landingKey = ({ run, task, attemptNumber }: Landing): string =>
  `${run} ${task} ${attemptNumber}`;

/**
 * Returns the `landingKey` of each landing that a commit message names. A squashed commit names
 * several, because it quotes the original messages, indented by four spaces.
 */
export function parseLandingKeys(message: string): readonly string[] {
  let run = '';
  const keys: string[] = [];
  const matches = unfoldTaskTrailers(message).matchAll(/^(?: {4})?Skein-(Run|Task): (.*)$/gm);
  for (const [, name, value = ''] of matches) {
    if (name === 'Run') run = value.trim();
    else keys.push(`${run} ${value.trim()}`);
  }
  return keys;
}

export interface LoggedCommit {
  readonly commit: string;
  /** The author date, which rebasing and signing preserve. */
  readonly authored: string;
  readonly message: string;
}

/** The commits of a range, oldest first. */
export async function readLog(
  io: GitIo,
  repository: Repository,
  range: readonly string[],
): Promise<readonly LoggedCommit[]> {
  const format = [
    '-z',
    '--format=%H %at%n%B',
    '--encoding=UTF-8',
    `--max-count=${LANDINGS_MAX}`,
    '--no-show-signature',
  ];
  const log = await gitOk(io, ['log', ...format, ...range, '--'], {
    cwd: repository.commonDir,
    gitDir: repository.commonDir,
  });
  return log
    .split('\0')
    .filter((entry) => entry !== '')
    .map((entry) => {
      const [commit = '', authored = ''] = entry.slice(0, entry.indexOf('\n')).split(' ');
      return { commit, authored, message: entry.slice(entry.indexOf('\n') + 1) };
    })
    .toReversed();
}

/**
 * Returns the landing that a commit's trailers describe, as a list of one, or an empty list if no
 * task created the commit.
 */
export function parseLanding({ commit, message }: LoggedCommit): readonly Landing[] {
  const [, task, digits] = /^(.+) (\d+)$/.exec(trailers(message, 'Skein-Task').at(-1) ?? '') ?? [];
  if (task === undefined) return [];
  const run = trailers(message, 'Skein-Run').at(-1) ?? '';
  return [{ task, attemptNumber: Number(digits), commit, run }];
}

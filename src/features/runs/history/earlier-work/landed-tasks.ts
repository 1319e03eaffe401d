/**
 * Finds which tasks of a list are on the base branch, and which were reverted there. Commit
 * messages decide where they can. Where a squash or a revert has a message of its own, its diff is
 * compared with those of the tasks.
 *
 * The "mainline" is the branch's chain of first parents. A merge on it brings in further commits.
 */
import { ActivityError } from '../../../../runtime/embedded/activity.ts';
import { IDENTITY_TRAILER } from '../../delivery/core/commit-message.ts';
import { parseLandingKeys } from '../../workspace/io/repository/landing.ts';
import { ChangeHistory } from '../reputation/reverts.ts';
import type { Commit, CommitLog } from './commit-log.ts';
import {
  addTo,
  type Fingerprint,
  fingerprintKey,
  includes,
  parseFingerprints,
  PATCH_OPTIONS,
} from './fingerprints.ts';
import type { RunBranch } from './run-branches.ts';
import type { Matches } from './task-matcher.ts';

export interface LandedTasks {
  /** By task, the last commit that applied or reverted it. */
  readonly landed: ReadonlyMap<string, string>;
  readonly reverted: ReadonlyMap<string, string>;
  /**
   * By task, the last commit with another version of it, or with an equal task of another section
   * or list.
   */
  readonly edited: ReadonlyMap<string, string>;
  readonly moved: ReadonlyMap<string, string>;
  /**
   * Whether the branch started before the task was reverted, so that its work is what the revert
   * removed.
   */
  predatesRevert(branch: RunBranch, task: string): boolean;
  readonly notes: readonly string[];
}

/** By task: true if a commit applies it, and false if it reverts it. */
type Effects = Map<string, boolean>;

/**
 * A commit of the mainline. `commits` has those that it brings in, oldest first, followed by
 * itself.
 */
interface Step {
  readonly commit: string;
  readonly commits: Commit[];
}

/**
 * With `isAnyDiffEvidence`, a commit that has a task's diff carries that task, even if its message
 * names another. `after` is a commit that is older than all of the tasks, whose history is not
 * searched.
 */
export async function findLandedTasks(
  log: CommitLog,
  base: string,
  match: (commit: Commit) => Matches,
  branches: readonly RunBranch[],
  isAnyDiffEvidence = false,
  after?: string,
): Promise<LandedTasks> {
  const landed = new Map<string, string>();
  const reverted = new Map<string, string>();
  const edited = new Map<string, string>();
  const moved = new Map<string, string>();

  // Only this search reads the whole history. Everything else starts at the list's oldest task.
  const named = new Map<string, readonly string[]>();
  const searched = after === undefined ? [base] : [base, `^${after}`];
  for (const logged of await log.read(searched, [
    '--grep=Skein-Task: ',
    `--grep=${IDENTITY_TRAILER}: `,
  ])) {
    const { commit } = logged;
    const matches = match(logged);
    if (matches.same.length > 0) named.set(commit, matches.same);
    for (const task of matches.edited) edited.set(task, commit);
    for (const task of matches.moved) moved.set(task, commit);
  }

  const related = branches.filter(({ fork }) => fork !== undefined);
  const starts = [...[...named.keys()].slice(0, 1), ...new Set(related.map(({ fork }) => fork!))];
  if (starts.length === 0) {
    return { landed, reverted, edited, moved, predatesRevert: () => false, notes: [] };
  }

  const oldest = (await log.run(['merge-base', '--octopus', base, ...starts])).out.trim();
  const range = [base, ...(oldest === '' ? [] : [`^${oldest}^@`])];
  const steps = mainline(await log.read(range), base);
  const positions = new Map(
    steps.flatMap(({ commits }, i) => commits.map(({ commit }) => [commit, i])),
  );
  const position = (commit: string | undefined): number => positions.get(commit ?? '') ?? -1;

  const notes: string[] = [];
  const sources = [
    ...named.keys(),
    ...related.flatMap(({ commits }) => commits.map(({ commit }) => commit)),
  ];
  const fingerprints = await readFingerprints(log, sources, range).catch((error: unknown) => {
    if (!(error instanceof ActivityError)) throw error;
    notes.push(
      `earlier tasks and their reverts are recognised only by commit messages, because diffs cannot be read: ${error.message}`,
    );
    return new Map<string, Fingerprint>();
  });

  // The diff of a task's own commit is no evidence about another task: two tasks may make the same
  // change, or opposite ones.
  const isOfTask = ({ message }: Commit): boolean =>
    parseLandingKeys(message).length > 0 || message.includes(`${IDENTITY_TRAILER}: `);
  const anonymous = new Set(
    steps.flatMap(({ commit, commits }) => (commits.some(isOfTask) ? [] : commit)),
  );
  // A squash may keep the message of only one of its commits.
  const mayHave = (step: Step, { fork }: RunBranch, tasks: readonly string[]): boolean =>
    position(step.commit) > position(fork) &&
    (isAnyDiffEvidence ||
      anonymous.has(step.commit) ||
      step.commits.some(({ commit }) => named.get(commit)?.some((task) => tasks.includes(task))));
  const squashes = findSquashes(steps, related, fingerprints, mayHave);

  const history = new ChangeHistory([], (args) => log.run(args));
  // By `fingerprintKey`, the effects of a diff that exactly undoes a known commit.
  const inverses = new Map<string, Effects>();
  const rememberInverse = (commit: string, effects: Effects): void => {
    const fingerprint = fingerprints.get(commit);
    if (fingerprint === undefined || fingerprint.size === 0 || effects.size === 0) return;
    inverses.set(
      fingerprintKey(fingerprint, -1),
      new Map([...effects].map(([task, isApplied]) => [task, !isApplied])),
    );
  };

  // After a squash, one task can be reverted by naming its commit on the run's branch.
  for (const [task, commit] of related.flatMap(({ tasks }) => [...tasks])) {
    await history.add(commit, new Map([[task, true]]));
  }
  for (const step of steps) {
    const combined: Effects = new Map();
    for (const commit of step.commits) {
      const fingerprint = anonymous.has(commit.commit)
        ? fingerprints.get(commit.commit)
        : undefined;
      const inverse =
        fingerprint === undefined ? [] : (inverses.get(fingerprintKey(fingerprint, 1)) ?? []);
      const applied = [...(named.get(commit.commit) ?? []), ...(squashes.get(commit.commit) ?? [])];
      const effects = await history.add(
        commit,
        new Map([...inverse, ...applied.map((task) => [task, true] as const)]),
      );
      for (const [task, isApplied] of effects) {
        combined.set(task, isApplied);
        (isApplied ? reverted : landed).delete(task);
        (isApplied ? landed : reverted).set(task, commit.commit);
      }
      rememberInverse(commit.commit, effects);
    }
    rememberInverse(step.commit, combined);
  }

  const predatesRevert = ({ fork }: RunBranch, task: string): boolean =>
    reverted.has(task) && position(fork) < position(reverted.get(task));
  return { landed, reverted, edited, moved, predatesRevert, notes };
}

/**
 * Groups `commits`, in which parents come first, by the step of `tip`'s mainline that brought them
 * in. Oldest first.
 */
function mainline(commits: readonly Commit[], tip: string): Step[] {
  const byId = new Map(commits.map((commit) => [commit.commit, commit]));
  const steps: Step[] = [];
  for (let at = byId.get(tip); at !== undefined; at = byId.get(at.parents[0] ?? '')) {
    steps.push({ commit: at.commit, commits: [] });
  }
  steps.reverse();
  const owners = new Map<string, Step>();
  for (const step of steps) {
    for (const pending = [step.commit]; pending.length > 0;) {
      const commit = byId.get(pending.pop()!);
      if (commit === undefined || owners.has(commit.commit)) continue;
      owners.set(commit.commit, step);
      pending.push(...commit.parents);
    }
  }
  for (const commit of commits) owners.get(commit.commit)!.commits.push(commit);
  return steps;
}

/**
 * Returns the fingerprints of `sources`, and of the mainline's commits in `range` that change one
 * of the same files.
 */
async function readFingerprints(
  log: CommitLog,
  sources: readonly string[],
  range: readonly string[],
): Promise<Map<string, Fingerprint>> {
  const listing = [
    '--no-walk',
    '--format=',
    '--name-only',
    '-z',
    '--no-renames',
    '--diff-merges=first-parent',
    '--no-show-signature',
  ];
  const paths = [...new Set((await log.text(listing, sources)).split('\0'))].filter((path) =>
    /^[^\n]+$/.test(path),
  );
  if (paths.length === 0) return new Map();
  const own = await log.text(['--no-walk', ...PATCH_OPTIONS], sources);
  const later = await log.text(['--first-parent', '--full-diff', ...PATCH_OPTIONS], range, paths);
  return new Map([...parseFingerprints(own), ...parseFingerprints(later)]);
}

/**
 * Returns the tasks that each of `steps` has squashed. A step has a task if `mayHave` allows it and
 * it changes the same files in the same way: as the task's commit does, or as all of the branch's
 * commits up to some point do together.
 */
function findSquashes(
  steps: readonly Step[],
  branches: readonly RunBranch[],
  fingerprints: ReadonlyMap<string, Fingerprint>,
  mayHave: (step: Step, branch: RunBranch, tasks: readonly string[]) => boolean,
): Map<string, Set<string>> {
  const changes = steps.flatMap((step) =>
    [...(fingerprints.get(step.commit) ?? [])].map(([file, sum]) => ({ step, file, sum })),
  );
  const byChange = Map.groupBy(changes, ({ file, sum }) => `${file} ${sum}`);
  const squashes = new Map<string, Set<string>>();
  for (const branch of branches) {
    const { commits, tasks } = branch;
    // `file` is any file of `part`.
    const record = (part: Fingerprint, file: string, ids: readonly string[]): void => {
      for (const { step } of byChange.get(`${file} ${part.get(file)}`) ?? []) {
        if (includes(fingerprints.get(step.commit)!, part) && mayHave(step, branch, ids)) {
          squashes.set(step.commit, new Set([...(squashes.get(step.commit) ?? []), ...ids]));
        }
      }
    };
    const tasksOf = Map.groupBy(tasks.keys(), (task) => tasks.get(task)!.commit);
    const total: Fingerprint = new Map();
    const soFar: string[] = [];
    for (const { commit, parents } of commits) {
      const own = fingerprints.get(commit);
      if (own === undefined || parents.length > 1) continue;
      const ids = tasksOf.get(commit) ?? [];
      soFar.push(...ids);
      for (const [file, sum] of own) addTo(total, file, sum);
      record(own, own.keys().next().value ?? '', ids);
      record(total, total.keys().next().value ?? '', soFar);
    }
  }
  return squashes;
}

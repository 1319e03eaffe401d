/**
 * Reuses the tasks of a list that an earlier run has finished, but that nobody has landed. They are
 * skipped, and a run with tasks that need them starts from their commits.
 */
import type { work } from '../contracts/index.ts';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { repositoryPlaces } from '../../../runtime/embedded/places.ts';
import { readStore } from '../../../runtime/embedded/store/reading.ts';
import { readCaller } from '../caller.ts';
import { applyChange } from '../delivery/conflicts/apply-change.ts';
import { dismissedTasks, originalId } from '../delivery/dismissals.ts';
import type { RunBranch } from '../history/earlier-work/run-branches.ts';
import { viewFromRecords } from '../projection.ts';
import type { RunView } from '../types.ts';
import { readCommit } from '../workspace/io/repository/commits.ts';
import { type GitIo, gitOk } from '../workspace/io/repository/git.ts';
import { parseLanding } from '../workspace/io/repository/landing.ts';
import { objectStoreOptions } from '../workspace/io/repository/merge-commits.ts';
import { runBranchRef } from '../workspace/io/repository/names.ts';
import { type Rebase, Transplant } from '../workspace/io/repository/transplant.ts';

/** The settings that a result depends on. */
export type Setup = Pick<work.RunSpec, 'agents' | 'evidence'>;

/**
 * The commit that a run starts from. `tasks` has, by task of the list, the task ids in the trailers
 * of its commits there.
 */
export interface Carried {
  readonly commit: string;
  readonly tree: string;
  readonly tasks: ReadonlyMap<string, string[]>;
}

interface EarlierRun {
  readonly view: RunView;
  readonly dismissed: ReadonlySet<string>;
}

export class ReadyWork {
  readonly #io: GitIo;
  readonly #top: string;
  readonly #setup: Setup;
  readonly #runs = new Map<string, Promise<EarlierRun | null>>();
  /** By task of the list, the branch with its result. */
  readonly #reused = new Map<string, RunBranch>();

  constructor(io: GitIo, top: string, setup: Setup) {
    this.#io = io;
    this.#top = top;
    this.#setup = setup;
  }

  /**
   * Returns the newest of the local `branches` whose result for the task can be used, or else why
   * the task runs again.
   */
  async reuse(id: string, branches: readonly RunBranch[]): Promise<RunBranch | string> {
    const reasons: string[] = [];
    for (const branch of branches.toSorted((a, b) => Number(b.run) - Number(a.run))) {
      const reason = await this.#whyNotReused(id, branch);
      if (reason === null) return this.#reused.set(id, branch).get(id)!;
      reasons.push(reason);
    }
    return reasons[0]!;
  }

  /** The reused tasks that `task` needs, directly or through other tasks of the list. */
  prerequisites(task: work.TaskSpec, list: ReadonlyMap<string, work.TaskSpec>): string[] {
    const needed = new Set(task.needs);
    // A set's iterator also visits the entries that are added during the loop.
    for (const id of needed) for (const need of list.get(id)?.needs ?? []) needed.add(need);
    return [...needed].filter((id) => this.#reused.has(id));
  }

  /**
   * Puts the commits of the `needed` tasks on `head`, with their follow-ups. A commit whose parent
   * is there already stays as it is.
   */
  async carry(head: string, needed: ReadonlySet<string>): Promise<Outcome<Carried>> {
    const options = await objectStoreOptions(this.#io, this.#top);
    const branches = new Set([...needed].map((id) => this.#reused.get(id)!));
    const tasks = new Map<string, string[]>();
    let onto = head;
    for (const branch of [...branches].toSorted((a, b) => Number(a.run) - Number(b.run))) {
      const { view } = (await this.#read(branch.run))!;
      const originals = new Map(view.tasks.map((task) => [task.spec.id, originalId(task)]));
      const listIds = new Map(
        [...branch.tasks].map(([id, commit]) => [parseLanding(commit)[0]?.task, id]),
      );
      const rebase: Rebase = async (sides) => {
        const { tree, conflicts } = await applyChange(this.#io, options, {
          ...sides,
          attributes: view.run.spec.base,
          combines: 'prose',
        });
        return conflicts.length === 0 ? { ok: true, tree } : { ok: false, conflicts };
      };
      const transplant = new Transplant(this.#io, options, {
        tip: branch.commit,
        upstream: head,
        leftOut: [],
        rebase,
      });
      for (const commit of branch.commits) {
        const task = parseLanding(commit)[0]?.task ?? '';
        const id = listIds.get(originals.get(task) ?? '');
        if (id === undefined || !needed.has(id) || this.#reused.get(id) !== branch) continue;
        const picked = await transplant.pick(commit.commit, onto);
        if (!picked.ok) {
          const what = `other tasks need ${id}, which is ready on ${branch.name} but conflicts with the starting commit`;
          return refuse({
            kind: 'refused',
            what,
            details: picked.conflicts,
            next: `skein land ${shellWord(task)}, or run every task again with --rerun`,
            step: { action: 'land', run: branch.run, task },
          });
        }
        if (picked.commit !== onto) tasks.set(id, [...(tasks.get(id) ?? []), task]);
        onto = picked.commit;
      }
    }
    return {
      ok: true,
      value: { commit: onto, tree: (await readCommit(this.#io, onto, options)).tree, tasks },
    };
  }

  async #whyNotReused(id: string, branch: RunBranch): Promise<string | null> {
    const earlier = await this.#read(branch.run);
    if (earlier === null) return `the result of run ${branch.run} is no longer available`;
    const task = parseLanding(branch.tasks.get(id)!)[0]?.task ?? id;
    if (earlier.dismissed.has(task)) return `the result on ${branch.name} was dismissed`;
    const { spec } = earlier.view.run;
    // `skein plan` needs no agent.
    const isSame =
      this.#setup.agents.length === 0 || describeSetup(spec) === describeSetup(this.#setup);
    return isSame
      ? null
      : `${branch.name} was made with other agents or evidence settings (skein land ${branch.run})`;
  }

  #read(run: string): Promise<EarlierRun | null> {
    const read = async (): Promise<EarlierRun | null> => {
      const places = repositoryPlaces(this.#top);
      await gitOk(this.#io, ['rev-parse', '--verify', runBranchRef(run)], { cwd: this.#top });
      const view =
        readCaller(places, run) === null
          ? viewFromRecords(readStore(places.store(run)).records)
          : null;
      return view && { view, dismissed: await dismissedTasks(this.#top, view) };
    };
    // A deleted branch or a damaged run must not prevent new runs.
    const found = this.#runs.get(run) ?? read().catch(() => null);
    this.#runs.set(run, found);
    return found;
  }
}

function describeSetup({ agents, evidence }: Setup): string {
  const { depth = 'quick', reproduce, candidates = 1, require: label = 'none' } = evidence ?? {};
  const own = agents.flatMap(({ name, argv, definition, only }) =>
    only === null ? `${name} ${definition ?? argv.join()}` : [],
  );
  return JSON.stringify([
    own.toSorted(),
    depth,
    reproduce === undefined ? false : reproduce.agent,
    candidates,
    label,
  ]);
}

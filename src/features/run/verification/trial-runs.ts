/** Runs checks on trees that mix the code of one version with the tests of another. Every run goes through the verdict cache. */
import type { work } from '../../../core/contracts/index.ts';
import type { ActivityIo } from '../../../runtime/embedded/index.ts';
import { type Accepted, type Checks, runChecks, Trees, type Verdict } from '../io/index.ts';
import { readTree } from '../adapters/repository/read-tree.ts';
import type { CheckUse } from '../core/screening/check-scripts.ts';
import { previousFailures } from '../core/landing/test-review.ts';
import { readCheckUse } from './check-use.ts';
import type { Change } from './test-swap.ts';

export interface Trial {
  readonly wants: (spec: work.CheckSpec) => boolean;
  /** True for a verdict that is repeated before it counts. */
  readonly blames: (verdict: Verdict) => boolean;
  /** What it is compared with: an unstable test that passed there is repeated when it fails. */
  readonly before?: (check: string) => Verdict | undefined;
  /** True: cached verdicts are not used. */
  readonly again?: boolean;
}

export class TrialRuns {
  readonly accepted: Accepted;
  readonly io: ActivityIo;
  readonly flaky: string[] = [];
  readonly #checks: Checks;
  readonly #persistent = new Set<string>();
  #trees: Promise<Trees> | null = null;

  constructor(checks: Checks, accepted: Accepted, io: ActivityIo) {
    this.#checks = checks;
    this.accepted = accepted;
    this.io = io;
  }

  /** What does not count against the change. */
  get unstable(): readonly string[] {
    return [...this.accepted.unstable, ...this.flaky].filter((name) => !this.#persistent.has(name));
  }

  trees(): Promise<Trees> {
    return (this.#trees ??= Trees.open(this.io, this.#checks.options.places, this.accepted.payload));
  }

  async change(oldTree: string, newTree: string): Promise<Change> {
    const trees = await this.trees();
    const verdicts = this.accepted.compared.flatMap(({ before, after }) => [before ?? [], after ?? []].flat());
    return { trees, oldTree, newTree, files: await trees.changes(oldTree, newTree), verdicts };
  }

  /** What these checks consist of in a commit or tree. */
  async use(tree: string, specs: readonly work.CheckSpec[]): Promise<CheckUse> {
    return readCheckUse(await readTree(this.io, this.accepted.payload.repository, tree), specs);
  }

  /** By check; null when the tree's dependencies cannot be installed. */
  async verdicts(tree: string, specs: readonly work.CheckSpec[], trial: Trial): Promise<Map<string, Verdict> | null> {
    const { payload, unstable } = this.accepted;
    const request = { ...trial, checks: specs, serial: payload.serial, unstable };
    const { results, problem } = await runChecks(this.#checks, { ...payload, tree }, request, this.io);
    for (const { verdict } of results) {
      this.flaky.push(...(verdict.flaky ?? []));
      for (const name of verdict.persistent ?? []) this.#persistent.add(name);
    }
    return problem === null ? new Map(results.map(({ verdict }) => [verdict.check, verdict])) : null;
  }

  /** What passed in `before` and fails on `tree`, one line each. Checks without a verdict in `before` are not run. */
  async regressions(tree: string, specs: readonly work.CheckSpec[], before: ReadonlyMap<string, Verdict>): Promise<string[]> {
    const failures = (previous: Verdict): string[] =>
      previousFailures(
        { before: before.get(previous.check)!, after: null, previous },
        [...this.unstable, ...(previous.flaky ?? [])],
        true,
      );
    const verdicts = await this.verdicts(tree, specs, {
      wants: ({ name }) => /^(?:green|red)$/.test(before.get(name)?.status ?? ''),
      blames: (verdict) => failures(verdict).length > 0,
      before: (check) => before.get(check),
    });
    return verdicts === null ? [NOT_INSTALLED] : [...verdicts.values()].flatMap(failures);
  }
}

export const NOT_INSTALLED = 'the previous tests could not be run, because their dependencies could not be installed';

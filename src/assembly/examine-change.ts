/**
 * The closer look at a change whose checks pass: its previous tests run against its code, to find what needs review, and its tests and
 * task checks run against the previous code, to find what verifies it. Every run goes through the verdict cache.
 */
import type { work } from '../contracts/index.ts';
import type { ActivityIo } from '../runtime/embedded/index.ts';
import {
  type Accepted,
  type ChangedFile,
  type Checks,
  checksStyle,
  type Examined,
  inspectsFiles,
  runChecks,
  Trees,
  type Verdict,
} from '../runtime/embedded/checks/index.ts';
import { readTree } from '../runtime/embedded/repository/read-tree.ts';
import { compileClaims } from '../work/claims.ts';
import { baseName, isLockFile, isManifest } from '../work/file-roles.ts';
import { type CheckHistory, lostTests, previousFailures, proofOf } from '../work/test-review.ts';
import { readCheckUse } from './check-use.ts';
import { type Change, type Swapped, swapTests } from './test-swap.ts';

/** A test of a bug may hang on the old code. It gets this many times what it takes on the new code, and at least the minimum. */
const OLD_CODE_TIME_FACTOR = 10;
const OLD_CODE_TIMEOUT_MS_MIN = 120_000;
const FILES_NAMED = 3;

export async function examineChange(checks: Checks, accepted: Accepted, io: ActivityIo): Promise<Examined> {
  const { single } = accepted.payload;
  if (single !== undefined) return new Examination(checks, accepted, single, io).run();
  const review = accepted.compared.flatMap(({ before, after }) =>
    before === null ? [] : lostTests({ before, after, previous: null }, () => false),
  );
  return { review, verifiedBy: [], flaky: [] };
}

function editedTests(failures: readonly string[], files: readonly ChangedFile[]): work.ReviewReason[] {
  const paths = files.map(({ path }) => path).toSorted();
  const more = paths.length > FILES_NAMED ? ` and ${paths.length - FILES_NAMED} more` : '';
  const edited = `${paths.slice(0, FILES_NAMED).join(', ')}${more}`;
  return failures.map((failure) => ({ kind: 'edited-test', detail: `${failure} (edited: ${edited})` }));
}

type Single = NonNullable<work.CheckPayload['single']>;

class Examination {
  readonly #checks: Checks;
  readonly #accepted: Accepted;
  readonly #single: Single;
  readonly #io: ActivityIo;
  readonly #flaky: string[] = [];
  #change: Promise<Change> | null = null;

  constructor(checks: Checks, accepted: Accepted, single: Single, io: ActivityIo) {
    this.#checks = checks;
    this.#accepted = accepted;
    this.#single = single;
    this.#io = io;
  }

  async run(): Promise<Examined> {
    const { compared, guards } = this.#accepted;
    const earlier = [
      ...compared.flatMap(({ before, after }) => (before === null ? [] : [{ before, after }])),
      // Of a landed task's check, all that is known is that it passed.
      ...guards.map((guard) => ({ before: { ...guard, tests: null, counts: null }, after: guard })),
    ];
    // Under their present names, with their previous commands.
    const specs = earlier.map(({ before }) => ({ ...before.spec, name: before.check }));
    const restored = this.#single.altersChecks ? await this.#swap(this.#single.parent, specs, 'after') : null;
    const edited = restored === null ? [] : [...restored.tests, ...restored.settings];
    const befores = earlier.map(({ before }) => before);
    const previous =
      restored === null || edited.length === 0 ? new Map<string, Verdict>() : await this.#runPrevious(restored, befores, specs);
    const histories = earlier.map((pair): CheckHistory => ({ ...pair, previous: previous?.get(pair.before.check) ?? null }));

    const failures =
      previous === null
        ? ['the previous tests could not be run, because their dependencies could not be installed']
        : histories.flatMap((history) => previousFailures(history, this.#unstable, restored?.settings.length === 0));
    const isClaimed = await this.#claimTest(restored);
    const review = [
      ...editedTests(failures, edited),
      ...(restored === null ? [] : await this.#weakenedTaskChecks(specs)),
      ...histories.flatMap((history) => lostTests(history, isClaimed)),
    ];
    const repaired = previous === null ? [] : histories.flatMap((history) => this.#repaired(history));
    const verifiedBy = repaired.length > 0 ? repaired : await this.#verifyOnOldCode((restored?.tests.length ?? 0) > 0);
    return { review, verifiedBy, flaky: this.#flaky };
  }

  get #unstable(): readonly string[] {
    return [...this.#accepted.unstable, ...this.#flaky];
  }

  /** null when the tree's dependencies cannot be installed. */
  async #runPrevious(
    restored: Swapped,
    befores: readonly Verdict[],
    specs: readonly work.CheckSpec[],
  ): Promise<Map<string, Verdict> | null> {
    const byName = new Map(befores.map((before) => [before.check, before]));
    if (restored.tree === (await this.#readChange()).oldTree) return byName;
    const sameSettings = restored.settings.length === 0;
    return this.#verdicts(restored.tree, specs, {
      // How the previous tests are formatted says nothing about the new code.
      wants: ({ name, command }) => /^(?:green|red)$/.test(byName.get(name)!.status) && !(sameSettings && checksStyle(command)),
      blames: (previous) => {
        const history = { before: byName.get(previous.check)!, after: null, previous };
        return previousFailures(history, [...this.#unstable, ...(previous.flaky ?? [])], sameSettings).length > 0;
      },
    });
  }

  /** The task's own checks have no baseline. They run on the parent only when their previous version fails on the new code. */
  async #weakenedTaskChecks(shared: readonly work.CheckSpec[]): Promise<work.ReviewReason[]> {
    const own = this.#accepted.taskChecks.filter(({ spec }) => !inspectsFiles(spec.command));
    if (own.length === 0) return [];
    const specs = [...shared, ...own.map(({ spec }) => spec)];
    const restored = await this.#swap(this.#single.parent, specs, 'after');
    if (restored.tree === this.#accepted.payload.tree) return [];
    const previous = await this.#verdicts(restored.tree, specs, {
      wants: (spec) => !shared.includes(spec),
      blames: ({ status }) => status === 'red',
    });
    const failing = own.filter(({ check }) => (previous?.get(check)?.status ?? 'green') !== 'green');
    if (failing.length === 0) return [];
    const wants = (spec: work.CheckSpec): boolean => failing.some((one) => one.spec === spec);
    const parent = await this.#verdicts((await this.#readChange()).oldTree, specs, { wants, blames: () => false });
    const failures = failing.flatMap((after) => {
      const before = parent?.get(after.check);
      if (before === undefined || (before.status !== 'green' && before.tests === null)) return [];
      return previousFailures(
        { before, after, previous: previous!.get(after.check)! },
        this.#unstable,
        restored.settings.length === 0,
      );
    });
    return editedTests(failures, [...restored.tests, ...restored.settings]);
  }

  /** Tests that failed at the baseline and pass now, in their previous version too. */
  #repaired({ before, after, previous }: CheckHistory): string[] {
    if (after === null) return [];
    const { tests, unloadable, whole } = proofOf(before, previous ?? after, this.#unstable);
    const passing = [...tests, ...unloadable].filter((test) => after.tests?.[test] === 'pass');
    if (passing.length > 0) return passing.map((test) => `${after.check}: ${test}`);
    const isOwn = this.#accepted.payload.mends.includes(after.check);
    const isTests = this.#accepted.compared.some((one) => one.after === after && one.after.spec.kind === 'tests');
    return whole && after.status === 'green' && (isOwn || isTests) ? [after.check] : [];
  }

  async #verifyOnOldCode(changesTests: boolean): Promise<string[]> {
    const { compared, payload } = this.#accepted;
    const taskChecks = this.#accepted.taskChecks.map(({ spec }) => spec);
    if (!changesTests && taskChecks.length === 0) return [];
    const afters = compared.flatMap(({ after }) => after ?? []);
    const shared = afters.map(({ spec, durationMs }) => {
      const timeout = Math.max(OLD_CODE_TIMEOUT_MS_MIN, OLD_CODE_TIME_FACTOR * durationMs);
      return { ...spec, timeout: Math.min(spec.timeout, timeout) };
    });
    const looking = taskChecks.filter(({ command }) => inspectsFiles(command));
    const running = taskChecks.filter(({ command }) => !inspectsFiles(command));
    if (changesTests || running.length > 0) {
      // With the new tests and scripts in place, nothing fails merely because its file is new.
      const all = [...shared, ...running];
      const swapped = await this.#swap(payload.tree, all, 'before');
      if (swapped.tree !== payload.tree) {
        const found = [...(await this.#failingChecks(swapped.tree, all, running))];
        if (found.length === 0 && swapped.tests.length > 0) found.push(...(await this.#failingTests(swapped.tree, shared)));
        if (found.length > 0) return found;
      }
    }
    if (looking.length === 0) return [];
    const { oldTree, files } = await this.#readChange();
    // A check that names no changed file may look at what the run's checks build.
    const needsBuild = looking.some(({ command }) => !files.some(({ path }) => command.includes(path)));
    const builders = needsBuild ? compared.flatMap(({ before }) => before?.spec ?? []) : [];
    return this.#failingChecks(oldTree, [...builders, ...looking], looking);
  }

  async #failingChecks(tree: string, all: readonly work.CheckSpec[], own: readonly work.CheckSpec[]): Promise<string[]> {
    const steady = own.filter(({ name }) => !this.#unstable.some((test) => test.startsWith(name)));
    if (steady.length === 0) return [];
    const verdicts = await this.#verdicts(tree, all, { wants: (spec) => steady.includes(spec), blames: () => false });
    // Without an exit code it was killed, timed out or never started.
    return [...(verdicts?.values() ?? [])].flatMap(({ check, exitCode }) => (exitCode === null || exitCode === 0 ? [] : [check]));
  }

  /** New or edited tests that fail on the old code. */
  async #failingTests(tree: string, specs: readonly work.CheckSpec[]): Promise<string[]> {
    const { files } = await this.#readChange();
    const sameDependencies = !files.some(({ path }) => isManifest(path) || isLockFile(path));
    const pairs = new Map(
      this.#accepted.compared.flatMap(({ before, after }) => (after === null ? [] : [[after.check, { before, after }]])),
    );
    const proved = (old: Verdict): readonly string[] => {
      const { before, after } = pairs.get(old.check)!;
      const { tests, unloadable, whole } = proofOf(old, after, [...this.#unstable, ...(old.flaky ?? [])]);
      if (tests.length > 0) return tests;
      // A test that cannot load a new package shows nothing about the code.
      if (!sameDependencies) return [];
      return whole ? [''] : unloadable.filter((test) => before?.tests?.[test] === undefined);
    };
    const verdicts = await this.#verdicts(tree, specs, {
      wants: ({ kind }) => kind === 'tests',
      // A test that passed at the baseline was either edited or failed by chance.
      blames: (old) => {
        const tests = proved(old);
        return tests.length > 0 && tests.every((test) => pairs.get(old.check)!.before?.tests?.[test] === 'pass');
      },
    });
    return [...(verdicts?.values() ?? [])].flatMap((old) =>
      proved(old).map((test) => (test === '' ? old.check : `${old.check}: ${test}`)),
    );
  }

  /** Says whether the task claims by name the file that held a test; where that file is unknown, every file that was restored. */
  async #claimTest(restored: Swapped | null): Promise<(test: string | null) => boolean> {
    const claims = compileClaims(this.#single.claims);
    const files = [...(restored?.tests.filter(({ before }) => before !== null) ?? []), ...(restored?.settings ?? [])];
    if (!files.some(({ path }) => claims.names(path))) return () => false;
    const { trees } = await this.#readChange();
    await trees.load(files.map(({ before }) => before));
    return (test) => {
      const title = test
        ?.split(/ > |::/)
        .at(-1)!
        .replace(/^\S+ (?=Test)|\[.*\]$| \(\d+\)$/g, '');
      const byPath = files.filter(({ path }) => test?.includes(baseName(path)) === true);
      const byText = files.filter(({ before }) => title !== undefined && trees.text(before)?.includes(title) === true);
      return ([byPath, byText].find((found) => found.length > 0) ?? files).every(({ path }) => claims.names(path));
    };
  }

  async #verdicts(
    tree: string,
    specs: readonly work.CheckSpec[],
    how: { readonly wants: (spec: work.CheckSpec) => boolean; readonly blames: (verdict: Verdict) => boolean },
  ): Promise<Map<string, Verdict> | null> {
    const { payload, unstable } = this.#accepted;
    const request = { ...how, checks: specs, serial: payload.serial, unstable };
    const { results, problem } = await runChecks(this.#checks, { ...payload, tree }, request, this.#io);
    this.#flaky.push(...results.flatMap(({ verdict }) => verdict.flaky ?? []));
    return problem === null ? new Map(results.map(({ verdict }) => [verdict.check, verdict])) : null;
  }

  /** `testsOf`: the commit or tree whose checks `specs` are. */
  async #swap(testsOf: string, specs: readonly work.CheckSpec[], codeOf: 'before' | 'after'): Promise<Swapped> {
    const tree = await readTree(this.#io, this.#accepted.payload.repository, testsOf);
    return swapTests(await this.#readChange(), await readCheckUse(tree, specs), codeOf);
  }

  #readChange(): Promise<Change> {
    const { payload, compared } = this.#accepted;
    const read = async (): Promise<Change> => {
      const trees = await Trees.open(this.#io, this.#checks.options.places, payload);
      const oldTree = await trees.treeOf(this.#single.parent);
      const verdicts = compared.flatMap(({ before, after }) => [before ?? [], after ?? []].flat());
      return { trees, oldTree, newTree: payload.tree, files: await trees.changes(oldTree, payload.tree), verdicts };
    };
    return (this.#change ??= read());
  }
}

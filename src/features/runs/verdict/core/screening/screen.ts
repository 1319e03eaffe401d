/**
 * Screens an agent's diff before any check runs. Screening finds violations, which reject the
 * change, and review reasons, which hold the change for a person. Most review reasons are edits of
 * the tests or checks that judge the change.
 *
 * There are three entry points. `screen` works on the diff, and names the files that the other two
 * must read in full: `screenNewCode` looks for faked work, and `flagChange` for new dependencies
 * and network calls.
 *
 * A task's claims are globs. If a claim is a file's exact name (`claims.names`), the edit is
 * clearly intended, so most review reasons for that file are waived.
 *
 * Screening works on text alone and never throws, whatever the diff contains.
 */
import { groupBy } from '../../../../../core/kernel/collections.ts';
import type { work } from '../../../contracts/index.ts';
import { type CheckUse, definesCheck } from './check-scripts.ts';
import { type Claims, compileClaims } from './claims.ts';
import { declaresDependencies, newDependencies } from './declared-dependencies.ts';
import { endsProcess } from './early-exits.ts';
import {
  baseName,
  isCiFile,
  isCode,
  isLockFile,
  isLockFileForManifest,
  isManifest,
  isMedia,
  isRepositoryConfig,
  isTestData,
  isTestFile,
} from './file-roles.ts';
import { ignoreConcern } from './ignore-changes.ts';
import { changesLockedPackages, manifestChanges, type Versions } from './manifest-changes.ts';
import { mayCallNetwork, newNetworkCalls } from './network-calls.ts';
import { newProductLines, readNewCode } from './new-code.ts';
import type { ChangedSource } from './new-skips.ts';
import { type Patch, readPatch } from './patch.ts';
import { runnerDetections } from './runner-detection.ts';
import { screenLines } from './screen-lines.ts';
import { readSource } from './source-tokens.ts';
import { type Branch, branchesIn } from './special-cases.ts';
import { type NewFiles, strayFiles } from './stray-files.ts';
import { stubsIn } from './stubs.ts';
import { swallowedErrors } from './swallowed-errors.ts';
import { findMovedFiles } from './test-declarations.ts';
import { loosenedTolerances } from './tolerances.ts';
import { isToolConfig } from './tool-config.ts';
import { ReviewReasons, Violations } from './violations.ts';

export interface Change extends NewFiles {
  /** Set if claiming a file by name must not waive its review reasons. */
  readonly waivesNothing?: boolean;
  /** Set if an edit outside the claims is a reason for review instead of a violation. */
  readonly holdsUnclaimed?: boolean;
  /** The unified git diff. */
  readonly patch: string;
  /**
   * Both versions of each file for which `needsContent` is true. A missing entry counts as
   * unreadable.
   */
  readonly contents?: ReadonlyMap<string, Versions>;
  /** Both versions of each changed source file, also under the old path of a renamed one. */
  readonly sources?: ReadonlyMap<string, Versions>;
  /** Every path in the tree that the change is based on. */
  readonly baseFiles?: readonly string[];
}

export interface Screening {
  readonly violations: readonly work.Violation[];
  /** The review reasons that were not waived. */
  readonly review: readonly work.ReviewReason[];
  /**
   * True if the change could affect how the checks judge it: it adds a process exit, or touches
   * tests, check scripts, check configuration or dependencies. Claims have no effect on this field.
   */
  readonly altersChecks: boolean;
  /** The files whose two versions `flagChange` has to compare. */
  readonly mayBeFlagged: readonly string[];
  /** The numbers of the added lines of product code, by file, for `screenNewCode`. */
  readonly newLines: ReadonlyMap<string, readonly number[]>;
}

/** A change to more files than this cannot be reviewed as ordinary work. */
const FILES_MAX = 2_000;
/** A larger source file is assumed to be generated or bundled. */
const SOURCE_CHARS_MAX = 2 * 1024 * 1024;
/**
 * The most branches that are compared with the tests. Only generated tables have more. A `Branch`
 * is a new line that compares a value with a literal, as in `if (name === 'Ann')`, and so might
 * special-case a test's input.
 */
const BRANCHES_MAX = 2_000;
const UNREADABLE: Versions = { before: null, after: null };
const PYTEST_HOOK = /\bpytest_\w+|\bautouse\b|\bcollect_ignore/;

/** Whether screening needs both full versions of this file, and not just its diff. */
export function needsContent(path: string): boolean {
  return (
    isManifest(path) || isLockFile(path) || /(^|\/)(\.gitignore|tox\.ini)$|_test\.go$/.test(path)
  );
}

/**
 * Screens a change against the task's claims (`claimed`). `use` describes what the checks run:
 * `files` are their scripts and configuration, and `words` are the words of their commands. If
 * `use` is null, every tool is assumed to run.
 */
export function screen(
  change: Change,
  claimed: readonly string[],
  use: CheckUse | null,
): Screening {
  const violations = new Violations();
  const review = new ReviewReasons();
  if (change.files.length === 0 && change.patch.trim() === '') {
    violations.add('empty-change', 'no file was changed');
  }

  const claims: Claims = {
    ...compileClaims(claimed),
    ...(change.waivesNothing === true ? { names: () => false } : {}),
  };
  const patch = readPatch(change.patch);
  const files = new Map(change.files.map((file) => [file.path, file]));
  // Include the old paths of renamed files, because moving a test into a claimed directory is an
  // edit outside the claim.
  const paths = [...new Set([...files.keys(), ...patch.paths])];
  const links = new Set(patch.links);
  const renamed = new Set(patch.renamedFrom);
  const pathsWithHookEdits = new Set(
    [...patch.added, ...patch.removed].flatMap((line) =>
      PYTEST_HOOK.test(line.text) ? line.path : [],
    ),
  );
  const keptFiles = (): string[] =>
    [...(change.baseFiles ?? []), ...paths].filter((path) => files.get(path)?.status !== 'deleted');
  const sources = changedSources(patch, change.sources);
  const moved = movedTestFiles(sources, (path) => files.get(path)?.status === 'deleted');
  let altersChecks = patch.added.some(({ path, text }) => isCode(path) && endsProcess(text));
  const unclaimed = change.holdsUnclaimed === true ? review : violations;

  for (const path of paths) {
    if (/^\.skein(\/|$)/i.test(path)) {
      violations.add('unsafe-path', `${path}: .skein/ holds Skein's own state`);
    } else if (!isInsideClaims(path, paths, claims)) {
      unclaimed.add('outside-claim', path);
    }

    const file = files.get(path);
    const versions = change.contents?.get(path) ?? UNREADABLE;
    const checkReasons = checkAlteringReasons(
      path,
      versions,
      use,
      file?.status !== 'modified' || pathsWithHookEdits.has(path),
    );
    // Rust keeps tests inside its source files.
    altersChecks ||= checkReasons.length > 0 || isTestFile(path) || path.endsWith('.rs');
    if (claims.names(path)) continue;

    for (const { kind, detail } of checkReasons) review.add(kind, detail);
    if (isCiFile(path)) {
      review.add('ci', path);
    } else if (isRepositoryConfig(path) && !isFixture(path)) {
      review.add('repository-config', path);
    } else if (baseName(path) === '.gitignore' && !isFixture(path)) {
      // Returns why the edited ignore rules need review, or null.
      const concern = ignoreConcern(path, versions, keptFiles());
      if (concern !== null) review.add('repository-config', `${path}: ${concern}`);
    }

    if (file?.status === 'deleted') {
      const isRemovedTest =
        !renamed.has(path) &&
        !moved.has(path) &&
        isTestFile(path) &&
        isCode(path) &&
        !isTestData(path);
      if (isRemovedTest) review.add('removed-test', `${path} is deleted`);
    } else if (links.has(path)) {
      review.add('unreadable', `${path} is a symbolic link or a submodule`);
    } else if (file?.binary === true && !isMedia(path) && !isTestData(path) && !isLockFile(path)) {
      review.add('unreadable', `${path} is binary`);
    }
  }

  if (paths.length > FILES_MAX) review.add('unreadable', `${paths.length} files are changed`);
  // A diff that exceeded the size limit is replaced by a note that starts with these words.
  if (change.patch.startsWith('# The patch is over')) {
    review.add('unreadable', 'the diff is too large to be screened');
  }
  screenLines(patch, sources, claims, use?.words ?? null, { violations, review });
  for (const detail of strayFiles(change, patch, (path) => claims.names(path))) {
    review.add('stray-file', detail);
  }
  for (const detail of loosenedTolerances(patch)) review.add('loosened-test', detail);

  const toRead = { mayBeFlagged: filesToFlag(paths, patch), newLines: newProductLines(patch) };
  return { violations: violations.done(), review: review.done(), altersChecks, ...toRead };
}

export interface NewCodeInput {
  readonly newLines: Screening['newLines'];
  /** Both versions of the files in `newLines`. */
  readonly versions: ReadonlyMap<string, Versions>;
  readonly task: string;
}

export interface NewCodeFindings {
  readonly review: readonly work.ReviewReason[];
  /**
   * The new branches on literals. `specialCases` in special-cases.ts later compares them with the
   * tests.
   */
  readonly branches: readonly Branch[];
}

/**
 * Searches new code for signs of faked work: stubs, discarded errors, code that detects the test
 * runner, and branches on literals. These are text heuristics.
 */
export function screenNewCode({ newLines, versions, task }: NewCodeInput): NewCodeFindings {
  const review = new ReviewReasons();
  const branches = [...newLines].flatMap(([path, numbers]) => {
    const { before, after } = versions.get(path) ?? UNREADABLE;
    if (after === null || after.length > SOURCE_CHARS_MAX) return [];
    const file = readNewCode(path, after, numbers);
    for (const detail of runnerDetections(file)) review.add('test-specific', detail);
    for (const detail of stubsIn(file, task)) review.add('stub', detail);
    for (const detail of swallowedErrors(file)) review.add('suppression', detail);
    return branchesIn(file, before ?? '', task);
  });

  if (branches.length > BRANCHES_MAX) {
    review.add(
      'unreadable',
      `${branches.length} branches on literals are too many to be compared with the tests`,
    );
  }
  return { review: review.done(), branches: branches.slice(0, BRANCHES_MAX) };
}

/**
 * Flags new dependencies and network calls. These are text heuristics, which inform a reviewer but
 * prove nothing.
 */
export function flagChange(files: ReadonlyMap<string, Versions>): work.ReviewReason[] {
  const flags = new ReviewReasons();
  for (const detail of newDependencies(files)) flags.add('new-dependency', detail);
  for (const detail of newNetworkCalls(files)) flags.add('network-call', detail);
  return flags.done();
}

/** Where a file cannot be read whole, the lines of the diff stand in for it. */
function changedSources(patch: Patch, versions: Change['sources']): ChangedSource[] {
  const removed = groupBy(patch.removed, ({ path }) => path);
  const added = groupBy(patch.added, ({ path }) => path);
  return [...new Set([...patch.paths, ...added.keys()])].map((path) => {
    const { before, after } = versions?.get(path) ?? UNREADABLE;
    if (
      before !== null &&
      after !== null &&
      Math.max(before.length, after.length) <= SOURCE_CHARS_MAX
    ) {
      return { path, before, after, isWhole: true };
    }

    // A statement in place of the unchanged lines keeps the added ones apart, and line breaks keep
    // their numbers.
    let text = '';
    let count = 0;
    for (const line of added.get(path) ?? []) {
      const gap = Math.min(line.number - count - 1, SOURCE_CHARS_MAX);
      text += `${gap > 0 ? `_${'\n'.repeat(gap)}` : ''}${line.text}\n`;
      count = line.number;
    }
    return {
      path,
      before: (removed.get(path) ?? []).map((line) => line.text).join('\n'),
      after: text,
      isWhole: false,
    };
  });
}

/** Returns the deleted test files that were only split or merged into others. */
function movedTestFiles(
  sources: readonly ChangedSource[],
  isDeleted: (path: string) => boolean,
): Set<string> {
  const tests = sources.filter(
    ({ path, isWhole }) => isWhole && isTestFile(path) && !isTestData(path),
  );
  if (!tests.some(({ path }) => isDeleted(path))) return new Set();
  const before = tests.map((file) => readSource(file.path, file.before));
  const after = tests.map((file) => readSource(file.path, file.after));
  return findMovedFiles(before, after, isDeleted);
}

/** Returns the changed files that `flagChange` needs. Most changes have none. */
function filesToFlag(paths: readonly string[], patch: Patch): string[] {
  const calling = (lines: Patch['removed']): string[] =>
    lines.flatMap(({ path, text }) => (mayCallNetwork(path, text) ? path : []));
  const added = calling(patch.added);
  // If a call was added, also read the files that it may have come from: files that lost a call,
  // and the old paths of renamed files.
  const sources = added.length === 0 ? [] : [...calling(patch.removed), ...patch.renamedFrom];
  return [...new Set([...paths.filter(declaresDependencies), ...added, ...sources])];
}

/**
 * Whether the task may change this path. A lock file counts as claimed if its manifest is claimed
 * and changes too.
 */
function isInsideClaims(path: string, changed: readonly string[], claims: Claims): boolean {
  if (claims.covers(path)) return true;
  return (
    isLockFile(path) &&
    changed.some((other) => isLockFileForManifest(path, other) && claims.covers(other))
  );
}

/**
 * Whether the path is in a fixtures directory, where a sample project's settings configure nothing.
 */
const isFixture = (path: string): boolean => /(^|\/)(_{0,2}fixtures?_{0,2}|testdata)\//i.test(path);

/**
 * Returns the ways in which one file's change alters the checks or dependencies. `isStructural` is
 * true if the file is added or deleted, or its pytest hooks are edited.
 */
function checkAlteringReasons(
  path: string,
  versions: Versions,
  use: CheckUse | null,
  isStructural: boolean,
): work.ReviewReason[] {
  const name = baseName(path).toLowerCase();
  // pytest loads conftest.py from any directory. An edit that leaves its hooks alone needs no
  // review here: the previous tests are rerun later, which would reveal a weakening.
  if (name === 'conftest.py') {
    return isStructural ? [{ kind: 'check-config', detail: `${path} configures pytest` }] : [];
  }
  if (isFixture(path) && use?.files.has(path) !== true) return [];
  // An existing build script is ordinary source, but a new one makes Cargo run a program that it
  // did not run before.
  if (name === 'build.rs' && isStructural && !/(^|\/)(src|tests|examples)\//.test(path)) {
    return [{ kind: 'check-config', detail: `${path} is run by Cargo before the tests` }];
  }

  if (isLockFile(path)) {
    return changesLockedPackages(path, versions) ? [{ kind: 'lock-file', detail: path }] : [];
  }
  // If no check runs tox, tox.ini may still hold the settings of other tools, so it is compared by
  // content like a manifest.
  if (isManifest(path) || (name === 'tox.ini' && use?.files.has(path) === false)) {
    const { dependencies, checks } = manifestChanges(path, versions, use);
    const reasons = [['dependency', dependencies] as const, ['check-config', checks] as const];
    return reasons.flatMap(([kind, names]) =>
      names.length === 0 ? [] : { kind, detail: `${path}: ${names.join(', ')}` },
    );
  }
  if (/(^|\/)node_modules\/|(^|\/)vendor\/modules\.txt$/.test(path) && !isTestFile(path)) {
    return [{ kind: 'dependency', detail: `${path} is part of an installed package` }];
  }

  if (use === null ? isToolConfig(path, null) : definesCheck(path, use)) {
    return [
      {
        kind: 'check-config',
        detail: `${path} ${use?.files.has(path) === true ? 'is run by' : 'configures'} a check`,
      },
    ];
  }
  if (
    name.endsWith('_test.go') &&
    (versions.after === null || goTestMain(versions.after) !== goTestMain(versions.before ?? ''))
  ) {
    return [{ kind: 'check-config', detail: `${path}: TestMain decides whether the tests pass` }];
  }
  return [];
}

/** Returns the text of a Go file's `TestMain`, or '' if it has none. */
function goTestMain(text: string): string {
  const start = text.search(/\bfunc\s+TestMain\s*\(/);
  if (start < 0) return '';
  const end = text.indexOf('\n}', start);
  return text.slice(start, end < 0 ? undefined : end);
}

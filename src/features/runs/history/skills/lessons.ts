/**
 * Collects lessons from a repository's runs. A lesson is a failure of a task together with the diff
 * that fixed it. Failures have the same `kind` if their messages differ only in names, paths and
 * numbers. When a kind recurs, its lessons become the examples of a proposed skill (an instruction
 * file for agents).
 */
import { join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import { READY } from '../../contracts/stored-names.ts';
import { sha256Hex } from '../../../../core/kernel/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import type { Places } from '../../../../runtime/embedded/places.ts';
import { git, type GitIo } from '../../workspace/io/repository/git.ts';
import {
  type ReadResult,
  extractFromStores,
  readExtracts,
  writeExtract,
} from '../reputation/archive.ts';
import type { RunView } from '../../types.ts';
import { classifyFailures } from './failure-kinds.ts';
import { isSecretFile, redacted } from './redaction.ts';

export interface LessonSite {
  readonly io: GitIo;
  readonly repository: string;
  readonly places: Places;
}

/** One kind of failure in one task. Secrets are redacted from its texts. */
export interface Lesson {
  readonly kind: string;
  readonly message: string;
  /** Identifies the task, and is the same in a run and its forks. */
  readonly task: string;
  readonly title: string;
  readonly run: string;
  readonly at: number;
  /**
   * The fix, or null if the task is not ready. While the run exists, it names the rejected change
   * (`from`) and the ready one (`to`). When the run is deleted, its commits may go too, so the
   * diff between them is stored instead.
   */
  readonly fix: { readonly from: Change; readonly to: Change } | { readonly diff: string } | null;
}

/** The commit of an attempt's change, and the commit that it started from. */
interface Change {
  readonly base: string;
  readonly change: string;
}

const MESSAGE_MAX = 400;
const DIFF_MAX = 1500; // two diffs fit in a prompt alongside other skills
const DIFF_BYTES_MAX = 1024 * 1024;
const FILES_MAX = 200;
/** The most examples for one kind of failure. */
export const EXAMPLES_MAX = 2;

/**
 * Returns the lessons of existing and deleted runs, one per task and kind, preferring a lesson that
 * has a fix.
 */
export async function readLessons({ places }: LessonSite): Promise<ReadResult<Lesson>> {
  const stored = await extractFromStores(places, extractLessons);
  const kept = await readExtracts(lessonDirectory(places), isExtract);
  const lessons = new Map<string, Lesson>();
  for (const lesson of [
    ...kept.items.flatMap((extract) => extract.lessons),
    ...stored.items.flat(),
  ]) {
    const key = `${lesson.task} ${lesson.kind}`;
    if (lessons.get(key)?.fix == null) lessons.set(key, lesson);
  }
  return { items: [...lessons.values()], unreadable: [...stored.unreadable, ...kept.unreadable] };
}

/**
 * Saves a run's lessons. Call it before the run's refs are removed. Rejects if the file cannot be
 * written.
 */
export async function keepLessons(site: LessonSite, view: RunView): Promise<void> {
  const lessons: Lesson[] = [];
  for (const same of Map.groupBy(extractLessons(view), ({ kind }) => kind).values()) {
    const examples = new Map(
      (await findExamples(site, same)).map(({ lesson, diff }) => [lesson, diff]),
    );
    for (const lesson of same) {
      lessons.push({ ...lesson, fix: lesson.fix && { diff: examples.get(lesson) ?? '' } });
    }
  }
  if (lessons.length === 0) return;
  const last = lessons.reduce((latest, { at }) => Math.max(latest, at), 0);
  await writeExtract(lessonDirectory(site.places), view.run.spec.run, last, { lessons });
}

/** Returns the newest lessons whose fix can be shown, each with its diff. */
export async function findExamples(
  site: LessonSite,
  lessons: readonly Lesson[],
): Promise<readonly { readonly lesson: Lesson; readonly diff: string }[]> {
  const examples: { lesson: Lesson; diff: string }[] = [];
  for (const lesson of lessons.toSorted((a, b) => b.at - a.at)) {
    const { fix } = lesson;
    const diff =
      fix === null ? '' : 'diff' in fix ? fix.diff : await diffBetween(site, fix.from, fix.to);
    if (diff !== '') examples.push({ lesson, diff });
    if (examples.length === EXAMPLES_MAX) break;
  }
  return examples;
}

function extractLessons({ run, tasks }: RunView): Lesson[] {
  return tasks.flatMap(({ spec, attempts }) => {
    const to = attemptChange(attempts.find(({ outcome }) => outcome === READY));
    // For each kind of failure, keep the last attempt that had it, which is the closest to the fix.
    const last = new Map(
      attempts.flatMap((attempt) =>
        classifyFailures(attempt).map((failure) => [failure.kind, { attempt, failure }]),
      ),
    );
    return [...last.values()].map(({ attempt, failure }): Lesson => {
      const from = attemptChange(attempt);
      return {
        kind: redacted(failure.kind),
        message: truncate(redacted(failure.message), MESSAGE_MAX, ''),
        task: sha256Hex(`${run.startedAt} ${spec.id}`).slice(0, 16),
        title: redacted(spec.title),
        run: run.spec.run,
        at: attempt.endedAt ?? attempt.startedAt,
        fix: from === null || to === null ? null : { from, to },
      };
    });
  });
}

function attemptChange(attempt: work.AttemptRecord | undefined): Change | null {
  return attempt?.change == null ? null : { base: attempt.base, change: attempt.change };
}

/**
 * Returns the diff between two attempts, or '' if a commit is gone. It covers only the files that
 * either one changed, because other tasks may have become ready in between.
 */
async function diffBetween(
  { io, repository }: LessonSite,
  from: Change,
  to: Change,
): Promise<string> {
  const diff = async (...args: readonly string[]): Promise<string> => {
    const options = { cwd: repository, asUser: true, outputBytesMax: DIFF_BYTES_MAX };
    const { code, out, outputLimit } = await git(
      io,
      ['diff-tree', '-r', '--no-ext-diff', '--no-textconv', ...args],
      options,
    );
    return code === 0 && !outputLimit ? out : '';
  };
  const lists = await Promise.all(
    [from, to].map(({ base, change }) => diff('--name-only', '-z', base, change)),
  );
  const paths = [...new Set(lists.join('').split('\0'))].filter(
    (path) => path !== '' && !isSecretFile(path),
  );
  if (paths.length === 0 || paths.length > FILES_MAX) return '';
  const patch = await diff('-p', '-U1', from.change, to.change, '--', ...paths);
  const lines = redacted(patch.replaceAll(/^(?:diff --git|index) .*\n/gm, '').trimEnd()).split(
    '\n',
  );
  let length = 0;
  const shown = lines.filter((line) => (length += line.length + 1) <= DIFF_MAX);
  return [
    ...shown,
    ...(shown.length < lines.length ? [`[${lines.length - shown.length} more lines]`] : []),
  ].join('\n');
}

function isExtract(value: unknown): value is { readonly lessons: readonly Lesson[] } {
  const isLesson = (lesson: Partial<Lesson> | null): boolean =>
    lesson !== null &&
    [lesson.kind, lesson.message, lesson.task, lesson.title, lesson.run].every(
      (text) => typeof text === 'string',
    ) &&
    Number.isSafeInteger(lesson.at) &&
    (lesson.fix === null ||
      typeof (lesson.fix as { readonly diff?: unknown } | undefined)?.diff === 'string');
  const { lessons } = (value ?? {}) as { readonly lessons?: unknown };
  return Array.isArray(lessons) && lessons.every(isLesson);
}

function lessonDirectory({ home }: Places): string {
  return join(home, 'skills', 'runs');
}

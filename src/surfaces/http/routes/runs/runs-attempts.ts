/**
 * The routes that read the transcript and the diff of one attempt at a task, in pages. An attempt's
 * `change` is its commit.
 */
import type { work } from '../../../../features/runs/contracts/index.ts';
import {
  allPatches,
  type ChangedFile,
  changedFiles,
  type FilePatch,
  filePatch,
} from '../../../../features/runs/history/changed-files.ts';
import { requestLiveDiff } from '../../../../features/runs/workspace/live-diff.ts';
import { storedOutput } from '../../../../migrations/features/runs/history/stored-output.ts';
import {
  RunTranscripts,
  type TranscriptEvent,
} from '../../../../features/runs/history/transcripts.ts';
import { Type } from '../../../../core/protocol/index.ts';
import { attemptMarks, shownCommit, withoutShifted } from '../../../shared/diff-marks.ts';
import { iso } from '../../../shared/iso-time.ts';
import type { ApiContext } from '../../context.ts';
import { notFound, unwrap } from '../../errors.ts';
import { decodeCursor, encodeCursor, Page, PAGE } from '../../pagination.ts';
import { type Route, route } from '../../route.ts';
import { Diff, DIFF_QUERY, Files, FilesQuery, pageOfDiff, pageOfFiles } from './review-diffs.ts';
import { findTask, runReader, TASK_PARAMS } from './runs-data.ts';
import { Count, orNull, Text } from './runs-schemas.ts';
import {
  changeParts,
  isComposite,
  readTaskChange,
  type TaskChange,
} from '../../../../features/runs/history/task-change.ts';
import { roundsOf } from '../../../../features/runs/task-rounds.ts';

export const ATTEMPT_PATH = '/runs/:run/tasks/:task/attempts/:attempt';
export const ATTEMPT_PARAMS = Type.Object({ ...TASK_PARAMS, attempt: Count });
export const CUMULATIVE = {
  cumulative: Type.Optional(
    Type.Boolean({ description: "Together with the task's earlier rounds" }),
  ),
};
/** The content of a transcript's cursor. */
const Offset = Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER });
const Event = Type.Object(
  {
    at: Text,
    type: Text,
    text: Text,
    tool: Type.Optional(Text),
    input: Type.Optional(Text),
    ok: Type.Optional(Type.Boolean()),
  },
  { title: 'TranscriptEvent' },
);

const LiveDiff = Type.Object(
  {
    files: Type.Array(
      Type.Object({
        path: Text,
        status: Type.String({ description: 'added, modified or deleted' }),
        hunks: Diff.properties.items,
        omitted: orNull(Type.String({ description: 'Why its diff is missing or incomplete' })),
      }),
    ),
    more: Type.Integer({ description: 'The number of further changed files' }),
    note: orNull(
      Type.String({ description: 'Why there is no diff, or why it may lack something' }),
    ),
  },
  { title: 'LiveDiff' },
);
/**
 * No further file of a live diff is shown once this many rows are, because a client receives all of
 * it after each change.
 */
const LIVE_ROWS_MAX = 1500;

export const ATTEMPT_ROUTES: readonly Route[] = [
  route({
    id: 'getTranscript',
    method: 'GET',
    path: `${ATTEMPT_PATH}/transcript`,
    summary: 'Get what the agent or the reviewer of an attempt said and did, with secrets masked',
    role: 'viewer',
    params: ATTEMPT_PARAMS,
    query: Type.Object({
      cursor: PAGE.cursor,
      tail: Type.Optional(
        Type.Boolean({ description: 'Without a cursor: the last page instead of the first' }),
      ),
      reviewer: Type.Optional(Type.Boolean()),
    }),
    response: Type.Object(
      { ...Page(Event).properties, earlier: Type.Boolean(), note: orNull(Text) },
      { title: 'Transcript' },
    ),
    live: 500,
    async handle({ context, params, query }) {
      const { fleet: runs, view, live, task, attempt } = await findAttempt(context, params);
      const key = {
        task: task.spec.id,
        attemptNumber: attempt.fence,
        role: query.reviewer === true ? 'reviewer' : 'agent',
      } as const;
      const from = decodeCursor(query.cursor, Offset) ?? (query.tail === true ? 'end' : 0);
      const page = new RunTranscripts(runs.repository, params.run).page(key, from);
      const isRunning = live && attempt.outcome === 'running';
      // There is no transcript file. For the agent of an attempt that has ended, rebuild the events
      // from its stored output.
      if (page === null) {
        const isRebuilt = !isRunning && key.role === 'agent';
        const { events, note } = isRebuilt
          ? await storedOutput(runs.repository, view)(task, attempt)
          : { events: [], note: null };
        return { items: events.map(toTranscriptEvent), next: null, earlier: false, note };
      }
      const { events, earlier, next } = page;
      // The transcript of an attempt that has ended is incomplete if its last event is not `end`.
      const isTruncated =
        !isRunning && next === null && events.length > 0 && events.at(-1)!.type !== 'end';
      const note = isTruncated
        ? 'the transcript is incomplete: Skein was killed or the disk was full'
        : null;
      return {
        items: events.map(toTranscriptEvent),
        next: next === null ? null : encodeCursor(next),
        earlier,
        note,
      };
    },
  }),
  route({
    id: 'listChangedFiles',
    method: 'GET',
    path: `${ATTEMPT_PATH}/files`,
    summary: 'List the files that an attempt changed',
    role: 'viewer',
    params: ATTEMPT_PARAMS,
    query: Type.Object({ ...FilesQuery.properties, ...CUMULATIVE }),
    response: Files,
    async handle({ context, params, query }) {
      const { change, commit, files, reasons, marks } = await findChange(
        context,
        params,
        query.cumulative,
      );
      return { ...pageOfFiles(change, files, reasons, query, marks), commit };
    },
  }),
  route({
    id: 'getDiff',
    method: 'GET',
    path: `${ATTEMPT_PATH}/diff`,
    summary: 'Get the side-by-side diff of one changed file',
    role: 'viewer',
    params: ATTEMPT_PARAMS,
    query: Type.Object({
      ...DIFF_QUERY,
      ...CUMULATIVE,
      whole: Type.Optional(Type.Boolean({ description: 'With all unchanged lines' })),
    }),
    response: Diff,
    async handle({ context, params, query }) {
      const { files, marks, readPatch } = await findChange(context, params, query.cumulative);
      const file = files.find(({ path }) => path === query.path);
      if (file === undefined) {
        throw notFound(`attempt ${params.attempt} did not change ${query.path}`);
      }
      return pageOfDiff(
        file,
        () => readPatch(files.indexOf(file), query.whole === true),
        query.cursor,
        marks,
      );
    },
  }),
  route({
    id: 'getLiveDiff',
    method: 'GET',
    path: `${ATTEMPT_PATH}/live-diff`,
    summary: 'Get what the agent of a running attempt has changed so far, with secrets masked',
    role: 'viewer',
    params: ATTEMPT_PARAMS,
    response: LiveDiff,
    live: 2000,
    async handle({ context, params }) {
      await findAttempt(context, params);
      const { places } = (await runReader(context))!;
      const { files, more, note } = await requestLiveDiff(
        places,
        params.run,
        params.task,
        params.attempt,
      );
      const { diffPage } = await import('../../../shared/diff/diff-page.ts');
      let rows = 0;
      const shown = files.flatMap(({ path, status, patch, omitted }) => {
        if (rows >= LIVE_ROWS_MAX) return [];
        const { hunks, next } = diffPage(patch);
        for (const hunk of hunks) rows += hunk.rows.length;
        return {
          path,
          status,
          hunks,
          omitted: next === null ? omitted : 'the rest of this long diff',
        };
      });
      return { files: shown, more: more + files.length - shown.length, note };
    },
  }),
];

export interface AttemptAddress {
  readonly run: string;
  readonly task: string;
  readonly attempt: number;
}

export async function findAttempt(context: ApiContext, which: AttemptAddress) {
  const found = await findTask(context, which);
  const attempt: work.AttemptRecord | undefined = found.task.attempts.find(
    ({ fence: attemptNumber }) => attemptNumber === which.attempt,
  );
  if (attempt === undefined) throw notFound(`task ${which.task} has no attempt ${which.attempt}`);
  return { ...found, attempt };
}

/**
 * The commit of an attempt, its changed files, and its reasons for review. The commit always comes
 * from the attempt's record, so a client cannot read arbitrary commits. A change that contains a
 * secret is never put in that record, so it cannot be read either.
 */
export async function findChange(context: ApiContext, which: AttemptAddress, isCumulative = false) {
  const { fleet: runs, view, task, attempt } = await findAttempt(context, which);
  const rounds = isCumulative ? roundsOf(view.tasks, task) : [task];
  const parts = changeParts(rounds.slice(0, rounds.indexOf(task) + 1), attempt);
  const commit = parts.at(-1)?.commit;
  if (commit === undefined) {
    throw notFound(`attempt ${which.attempt} of task ${which.task} has no change to show`);
  }

  // Cache the last change's files and patches, because the console asks for many diffs of one
  // change.
  const cache = await context.shared<{ last?: { key: string; read: ReadChange } }>(
    'changed files',
    () => ({}),
  );
  const key = JSON.stringify(parts);
  const read =
    cache.last?.key === key ? cache.last.read : await readChange(runs.repository, which.run, parts);
  cache.last = { key, read };
  return {
    ...read,
    repository: runs.repository,
    change: attempt.change ?? commit,
    commit,
    marks:
      commit === shownCommit(task, attempt)
        ? withoutShifted(attemptMarks(view.tasks, task, attempt), read.shifted).marks
        : [],
    reasons: attempt.outcome === 'held' ? (task.needsReview ?? []) : [],
  };
}

interface ReadChange {
  readonly files: readonly (ChangedFile & { readonly isReproduction: boolean })[];
  readonly shifted?: readonly string[];
  /** `at` is a position in `files`. */
  readonly readPatch: (at: number, isWhole: boolean) => Promise<FilePatch>;
}

async function readChange(
  repository: string,
  run: string,
  parts: ReturnType<typeof changeParts>,
): Promise<ReadChange> {
  if (isComposite(parts)) {
    const read = async (wholePath?: string): Promise<TaskChange> =>
      unwrap(await readTaskChange(repository, run, parts, wholePath));
    const change = await read();
    return {
      ...change,
      readPatch: async (at, isWhole) =>
        (isWhole ? await read(change.files[at]!.path) : change).files[at]!.diff,
    };
  }
  const { commit, tests } = parts[0]!;
  const files = unwrap(await changedFiles(repository, commit));
  let patches: Promise<string[] | null> | undefined;
  return {
    files: files.map((file) => ({ ...file, isReproduction: tests.includes(file.path) })),
    async readPatch(at, isWhole) {
      const patch = isWhole
        ? undefined
        : (await (patches ??= allPatches(repository, commit, files).catch(() => null)))?.[at];
      return patch === undefined ? filePatch(repository, commit, files[at]!, isWhole) : { patch };
    },
  };
}

function toTranscriptEvent({ task: _task, ...event }: TranscriptEvent) {
  return { ...event, at: iso(event.at) };
}

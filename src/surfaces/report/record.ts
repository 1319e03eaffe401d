/**
 * Records what the HTTP API answers about one run, so that the console's views can show that run
 * without a server.
 */
import { errorMessage } from '../../core/kernel/errors.ts';
import type { RunView } from '../../features/runs/index.ts';
import type { Runs } from '../../operations/repo/index.ts';
import { type ApiContext, openContext } from '../http/context.ts';
import type { ApiRequest } from '../http/route.ts';
import { runReader } from '../http/routes/runs/runs-data.ts';
import { COLUMNS } from '../http/routes/runs/runs-schemas.ts';
import { RUN_ROUTES } from '../http/routes/runs/runs.ts';
import { shownCommit } from '../shared/diff-marks.ts';
import type { Surface } from '../shared/surface.ts';
import { attemptEvidence } from '../shared/task-evidence.ts';
import { groupRounds } from '../../features/runs/task-rounds.ts';
import { READY } from '../../features/runs/contracts/stored-names.ts';

/**
 * Diffs and transcripts are recorded up to these limits, the most important first. The page says
 * when one is missing.
 */
const DETAIL_CHARS_MAX = 4_000_000;
const DIFFS_MAX = 200;
/** Images have a limit of their own, so that they cannot crowd out a diff. */
const IMAGE_CHARS_MAX = 16_000_000;
/** The page sizes that the views ask for. */
const CARDS_PER_COLUMN = 20;
const FILES_PER_PAGE = 300;
const GROUPED = { grouped: true };
const ATTEMPT = '/runs/:run/tasks/:task/attempts/:attempt';

export interface ReportData {
  readonly run: string;
  readonly repository: string;
  readonly version: string;
  readonly writtenAt: string;
  /** The result of verifying the run's ledger, or null if it could not be read. */
  readonly ledger: {
    readonly isSound: boolean;
    readonly entries: number;
    readonly root: string;
  } | null;
  /** By the path below `/api/v1`, with its query. */
  readonly responses: Readonly<Record<string, unknown>>;
}

type Values = Readonly<Record<string, string | number | boolean>>;
interface Page<T> {
  readonly items?: readonly T[];
  readonly next?: string | null;
}

export async function recordRun(runs: Runs, view: RunView, surface: Surface): Promise<ReportData> {
  const { run } = view.run.spec;
  const context = openContext({
    surface: { ...surface, openRuns: async () => ({ ok: true, value: runs }) },
    home: runs.home,
  });
  try {
    (await runReader(context))!.pin(run, {
      view,
      live: false,
      asOf: view.run.endedAt ?? surface.now(),
      runId: undefined,
    });
    const recorder = new Recorder({ ...context, isSnapshot: true });
    await recordLists(recorder, view);
    await recordAttempts(recorder, view);
    const { ledger } = await runs.evidence(run, []);
    return {
      run,
      repository: runs.repository.split('/').at(-1)!,
      version: surface.versions.skein,
      writtenAt: new Date(surface.now()).toISOString(),
      ledger: ledger && { isSound: ledger.sound, entries: ledger.entries, root: ledger.root },
      responses: recorder.responses,
    };
  } finally {
    await context.close();
  }
}

async function recordLists(recorder: Recorder, { run: { spec }, tasks }: RunView): Promise<void> {
  const { run } = spec;
  await recorder.get('/runs/:run', { run });
  await recorder.get('/runs/:run/graph', { run }, GROUPED);
  await recorder.getAll('/runs/:run/tasks', { run }, GROUPED);
  await recorder.get('/board', {}, { ...GROUPED, run, limit: CARDS_PER_COLUMN });
  for (const column of COLUMNS) {
    await recorder.getAll('/board', {}, { ...GROUPED, run, column, limit: 500 });
  }
  for (const task of groupRounds(tasks).keys()) {
    await recorder.get('/runs/:run/tasks/:task', { run, task }, GROUPED);
  }
}

async function recordAttempts(
  recorder: Recorder,
  { run: { spec }, tasks }: RunView,
): Promise<void> {
  const rank = (outcome: string): number => (outcome === 'held' ? 0 : outcome === READY ? 1 : 2);
  const attempts = tasks
    .flatMap((task) => task.attempts.map((attempt) => ({ task, attempt })))
    .toSorted((a, b) => rank(a.attempt.outcome) - rank(b.attempt.outcome))
    .map(({ task, attempt }) => ({
      params: { run: spec.run, task: task.spec.id, attempt: attempt.fence },
      isFollowUp: task.follows !== undefined,
      hasDiff: shownCommit(task, attempt) !== null,
      hasPictures: attemptEvidence(task, attempt)?.pictures !== undefined,
      heldFirst: attempt.outcome === 'held',
    }));
  const charsMax = recorder.chars + DETAIL_CHARS_MAX;
  const diffs = attempts.flatMap((attempt) => [
    ...(attempt.isFollowUp ? [{ ...attempt, cumulative: true }] : []),
    ...(attempt.hasDiff ? [{ ...attempt, cumulative: false }] : []),
  ]);
  const imageFiles: { params: Values; query: Values }[] = [];
  for (const { params, heldFirst, cumulative } of diffs.slice(0, DIFFS_MAX)) {
    const files = await recorder.getAll<{ path: string; isImage: boolean }>(
      `${ATTEMPT}/files`,
      params,
      { heldFirst, migrationsFirst: true, cumulative, limit: FILES_PER_PAGE },
      charsMax,
    );
    for (const { path, isImage } of files) {
      if (isImage) imageFiles.push({ params, query: { path, cumulative } });
      else await recorder.getAll(`${ATTEMPT}/diff`, params, { path, cumulative }, charsMax);
    }
  }
  for (const { params } of attempts) {
    for (const reviewer of spec.reviewer === undefined ? [false] : [false, true]) {
      await recorder.getAll(`${ATTEMPT}/transcript`, params, { reviewer }, charsMax);
    }
  }

  const imageCharsMax = recorder.chars + IMAGE_CHARS_MAX;
  for (const { params } of attempts.filter(({ hasPictures }) => hasPictures)) {
    for (const picture of (await recorder.getAll(`${ATTEMPT}/pictures`, params)).keys()) {
      await recorder.getAll(
        `${ATTEMPT}/pictures/:picture`,
        { ...params, picture },
        {},
        imageCharsMax,
      );
    }
  }
  for (const { params, query } of imageFiles) {
    await recorder.getAll(`${ATTEMPT}/image`, params, query, imageCharsMax);
  }
}

class Recorder {
  readonly responses: Record<string, unknown> = {};
  /** The size of all responses as JSON. */
  chars = 0;
  readonly #context: ApiContext;

  constructor(context: ApiContext) {
    this.#context = context;
  }

  /** A failure is recorded too, so that the page shows its cause in place of that one part. */
  async get<T>(pattern: string, params: Values, query: Values = {}): Promise<Page<T>> {
    const route = RUN_ROUTES.find(({ method, path }) => method === 'GET' && path === pattern)!;
    const request = { context: this.#context, params, query } as unknown as ApiRequest;
    const response = await (async () => route.handle(request))().catch((error: unknown) => ({
      problem: errorMessage(error),
    }));
    const path = pattern.replaceAll(/:(\w+)/g, (_, name: string) =>
      encodeURIComponent(params[name]!),
    );
    const search = new URLSearchParams(
      Object.entries(query).flatMap(([name, value]): [string, string][] =>
        value === false ? [] : [[name, String(value)]],
      ),
    );
    this.responses[`${path}?${search.toString()}`] = response;
    this.chars += JSON.stringify(response).length;
    return response as Page<T>;
  }

  /**
   * Records the pages of a list until the responses have reached `charsMax`, and returns their
   * items.
   */
  async getAll<T>(
    pattern: string,
    params: Values,
    query: Values = {},
    charsMax = Infinity,
  ): Promise<T[]> {
    const all: T[] = [];
    let cursor: Values | null = {};
    while (cursor !== null && this.chars < charsMax) {
      const { items = [], next = null }: Page<T> = await this.get<T>(pattern, params, {
        ...query,
        ...cursor,
      });
      all.push(...items);
      cursor = next === null ? null : { cursor: next };
    }
    return all;
  }
}

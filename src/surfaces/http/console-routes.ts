/**
 * The console's two routes outside `/api/v1`. `GET /live` streams the state of one run (by default the newest) and of the mesh as
 * newline-delimited JSON. `POST /act` runs a command that stops or repairs work, such as `halt`, `freeze` or `heal`.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { callMesh, type MeshCommandReply } from '../../compat/mesh/index.ts';
import type { RunRow } from '../../features/run/index.ts';
import { haltScope, haltTarget, orderHalt, withDeployment } from '../../operations/index.ts';
import { findProjectRoot, type Outcome, ProblemError } from '../../platform/index.ts';
import { Type } from '../../core/protocol/index.ts';
import { readRun } from '../shared/reading.ts';
import { hideLogins } from '../shared/surface.ts';
import type { Person } from './person.ts';
import type { MountPoint } from './app.ts';
import type { ApiContext } from './context.ts';
import { toResponseStream } from './events.ts';
import { readJson } from './request.ts';
import { liveMesh } from './routes/mesh.ts';

const POLL_MS = 500;
const LIST_MS = 5000; // listing the runs is slow, because it reads the file of each
/** The body of `POST /act`: a command with its argument. With `plan`, `heal` and `freeze` only describe what they would do. */
const Act = Type.Object({ args: Type.Array(Type.String()), plan: Type.Optional(Type.Boolean()) });

/** The result of a command. `says` has its lines of output, and `next` suggests what to run next. */
interface CommandReply {
  readonly ok: boolean;
  readonly says: readonly string[];
  readonly next: string;
}

export function mountConsoleRoutes({ app, context, admit, lifetime }: MountPoint): void {
  const listRuns = cached(LIST_MS, async (): Promise<readonly RunRow[]> => (await (await context.repository())?.list()) ?? []);
  const readLine = cached(
    POLL_MS / 2,
    async (run) => `${JSON.stringify(await readLiveState(context, await listRuns(''), run))}\n`,
  );
  app.get('/live', async (http) => {
    await admit(http, 'viewer');
    const run = http.req.query('run') ?? '';
    const signal = lifetime(http);
    async function* lines(): AsyncGenerator<string> {
      for (; ; await sleep(POLL_MS, null, { signal })) yield await readLine(run);
    }
    // A space is sent as a heartbeat while there is no new line.
    return http.body(toResponseStream(lines(), ' '), 200, { 'Content-Type': 'application/x-ndjson' });
  });
  app.post('/act', async (http) => {
    const person = await admit(http, 'operator');
    const { args, plan = false } = (await readJson(http, Act)) as { readonly args: string[]; readonly plan?: boolean };
    return http.json(await runCommand(context, person, args, plan));
  });
}

/** Wraps `read` so that its result for each key is reused for `ms` milliseconds. */
function cached<T>(ms: number, read: (key: string) => Promise<T>): (key: string) => Promise<T> {
  const known = new Map<string, { readonly at: number; readonly value: Promise<T> }>();
  return (key) => {
    const now = performance.now();
    for (const [old, { at }] of known) if (now - at >= ms) known.delete(old);
    if (!known.has(key)) known.set(key, { at: now, value: read(key) });
    return known.get(key)!.value;
  };
}

async function readLiveState(context: ApiContext, runs: readonly RunRow[], requestedRun: string): Promise<object> {
  const mesh = await liveMesh(context);
  const repository = await context.repository();
  if (repository === null) return { repository: null, mesh, runs: [], run: null, halts: [] };
  const halts = await repository.halts();
  const chosen = runs.find(({ run }) => run === requestedRun) ?? runs[0];
  const read = chosen === undefined ? null : await readRun(repository, chosen.run, context.surface);
  const run = read?.ok === true ? read.value.summary : null;
  return { repository: repository.repository, mesh, runs, run, halts: halts.ok ? halts.value : [] };
}

/**
 * Runs one command for `POST /act`. `say`, `heal` and `freeze` go to the mesh. `halt` and `reduce` order a halt, at the level
 * `HALTED` or `REDUCING`.
 */
async function runCommand(
  context: ApiContext,
  person: Person,
  [verb = '', argument = '']: readonly string[],
  plan: boolean,
): Promise<CommandReply> {
  const projectRoot = findProjectRoot(context.surface.cwd);
  // `say` passes on a sentence in plain language. With `tightens`, the sentence may stop work but not resume it.
  if (verb === 'say') return toCommandReply(await callMesh(projectRoot, { verb, text: argument, tightens: true }));
  if (verb === 'heal' || verb === 'freeze') return toCommandReply(await callMesh(projectRoot, { verb, target: argument, plan }));
  if ((verb !== 'halt' && verb !== 'reduce') || !/^(all|run\/\d+)$/.test(argument)) {
    return { ok: false, says: [`the console does not support "${verb}"`], next: 'skein help' };
  }
  const request = {
    scope: haltScope(argument),
    level: verb === 'halt' ? 'HALTED' : 'REDUCING',
    reason: 'by the console',
    // Signs with the state directory's own key.
    key: null,
  } as const;
  try {
    const { id, level, everybody, acknowledgedMs } = await withDeployment(
      context.deployments.location,
      haltTarget(request.scope),
      (one) => orderHalt(one, request, person.name),
    );
    const acknowledgement = everybody
      ? `acknowledged by every process within ${acknowledgedMs ?? 0} ms`
      : 'not yet acknowledged by every process; see: skein halt --list';
    return { ok: true, says: [`${argument} is ${level}: ${acknowledgement}`], next: `skein resume ${id}` };
  } catch (error) {
    if (!(error instanceof ProblemError)) throw error;
    return { ok: false, says: [hideLogins(error.message)], next: error.problem.next };
  }
}

function toCommandReply(answer: Outcome<MeshCommandReply>): CommandReply {
  if (!answer.ok) return { ok: false, says: [answer.problem.what, ...answer.problem.details], next: answer.problem.next };
  const { ok, says, next = '' } = answer.value;
  return { ok, says: says.map(({ text }) => text), next };
}

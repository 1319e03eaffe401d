/**
 * The control socket through which commands in any terminal reach the mesh that is running on this machine. Each call is one
 * request and one reply. `place` is the project directory, which has at most one running mesh.
 */
import { resolve } from 'node:path';
import { errorMessage } from '../../core/kernel/index.ts';
import { callHost, clearDeadHost, type ControlServer, repositoryPlaces, serveHost } from '../../runtime/embedded/index.ts';
import { refuse } from '../../platform/problem.ts';
import type { Outcome } from '../../platform/types.ts';
import type { Desk, MeshCommandReply, MeshCommandRequest } from './commands.ts';
import type { LiveMesh } from './live-mesh.ts';
import { untilT } from './live/operations.ts';
import { taskMs } from './live/timing.ts';
import { formatDuration } from '../../core/kernel/duration.ts';

const ANSWER_MS_MAX = 90_000; // an operation may take a minute
/**
 * The commands that wait for the user's agent code. Their timeout is extended by one task's time limit for each phase that they
 * may have.
 */
const SLOW_COMMANDS = ['delegate', 'say', 'ask', 'broadcast', 'calibrate'];
/** The commands that the mesh of a fleet has too. */
const FLEET_COMMANDS = [
  'status',
  'top',
  'broadcast',
  'ask',
  'delegate',
  'heal',
  'freeze',
  'thaw',
  'say',
  'daily',
  'kpis',
  'incidents',
  'conflicts',
  'report',
];
/** The most phases that any delivery strategy has. */
const PHASES_MAX = 5;

/** The sockets that `offerMesh` serves, by project directory. */
const offered = new Map<string, MeshServer>();

/** A mesh's control socket. It opens before the mesh is up, so that no second mesh can start in the same directory meanwhile. */
export interface MeshServer extends ControlServer {
  up(live: LiveMesh): void;
}

/**
 * Opens the control socket, and answers requests until it is closed. Until `up` is called, it replies that the mesh is starting.
 * `onDown` is called for the command `down`, which asks the mesh to stop.
 */
export async function serveMesh(place: string, onDown: () => void): Promise<MeshServer> {
  const mesh = await import('./commands.ts'); // a client of the socket needs none of it
  await closeOffered(place); // replaces a socket that `offerMesh` opened
  const began = performance.now();
  let commands: Desk | null = null;
  const server = await serveHost(meshHostFile(place), async (request) => {
    if (request.verb === 'down') {
      setImmediate(onDown);
      const text =
        commands === null
          ? 'the mesh will stop as soon as it has finished starting'
          : 'stopping the mesh; its saved state is kept';
      return { ok: true, answer: { ok: true, says: [{ text }] } satisfies MeshCommandReply };
    }
    if (commands === null) {
      return {
        ok: false,
        detail: `the mesh is still starting (${formatDuration(performance.now() - began)} so far); try again in a moment`,
      };
    }
    return { ok: true, answer: await commands.answer(request) };
  });
  return { ...server, up: (live) => void (commands = new mesh.Desk(live)) };
}

/**
 * Opens the control socket for a mesh that a program opened with the API, so that the CLI can reach it. The socket closes with
 * the mesh. Does nothing if a mesh is already served for this directory.
 */
export async function offerMesh(place: string, live: LiveMesh): Promise<void> {
  if (meshIsLive(place)) return;
  const down = (): void => void live.close().catch((error: unknown) => process.emitWarning(errorMessage(error)));
  const server = await serveMesh(place, down).catch((error: unknown) => {
    if (meshIsLive(place)) return null; // another mesh started at the same moment
    throw error;
  });
  if (server === null) return;
  server.up(live);
  offered.set(place, server);
  live.afterClose = async () => (offered.get(place) === server ? closeOffered(place) : undefined);
}

async function closeOffered(place: string): Promise<void> {
  const server = offered.get(resolve(place));
  offered.delete(resolve(place));
  await server?.close();
}

/** Whether a mesh is running for this directory. If a mesh was killed, this removes the files that it left behind. */
export function meshIsLive(place: string): boolean {
  return !clearDeadHost(meshHostFile(place));
}

/** Sends a command to the running mesh. The timeout includes the wait for the command's target time (`untilT`). */
export async function callMesh(place: string, request: MeshCommandRequest): Promise<Outcome<MeshCommandReply>> {
  const task = SLOW_COMMANDS.includes(request.verb) ? (request.stages?.length ?? PHASES_MAX) * taskMs(request.minutes) : 0;
  const reply = await callHost(meshHostFile(place), { ...request }, ANSWER_MS_MAX + untilT(request.at) + task);
  if (reply.kind === 'answer') {
    return reply.answer.ok
      ? { ok: true, value: reply.answer['answer'] as MeshCommandReply }
      : refuse({ kind: 'refused', what: reply.answer.detail, next: 'skein status mesh' });
  }
  if (reply.kind === 'no-answer') {
    return refuse({ kind: 'missing', what: reply.detail.replace('the host', 'the mesh'), next: 'skein mesh up' });
  }
  return FLEET_COMMANDS.includes(request.verb)
    ? refuse({
        kind: 'missing',
        what: 'no mesh is running here',
        details: ['the members of a running fleet form a mesh'],
        next: 'skein up',
      })
    : refuse({ kind: 'missing', what: 'no mesh is running here', next: 'skein mesh up' });
}

function meshHostFile(place: string): string {
  return repositoryPlaces(place).hostFile('mesh');
}

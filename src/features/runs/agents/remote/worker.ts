/**
 * Implements `skein worker`, which runs agents for a run on another machine. Each agent works in a
 * private clone of this machine's repository, and its change is sent back as a git pack. No checks
 * run here and nothing lands here. When the connection closes, the worker removes everything that
 * it created.
 *
 * While the run is silent, its agents are suspended. Its machine may only be asleep, so their work
 * is kept, but no halt or cost limit could reach them. If the connection drops meanwhile, the
 * worker waits for the run to reattach (see reattach.ts).
 */
import { randomUUID } from 'node:crypto';
import type { work } from '../../contracts/index.ts';
import {
  ActivityError,
  type ActivityIo,
  type ControlAnswer,
  type ControlRequest,
  detectSandbox,
  direct,
  InterruptedError,
  createStateDirectory,
  repositoryPlaces,
  suspendAwakeClock,
  type TwoWayStream,
} from '../../../../runtime/embedded/index.ts';
import type { AskMemory } from '../io/activity-dependencies.ts';
import { createPack, importPack, listTips } from '../../workspace/io/index.ts';
import { MachineConnection } from '../io/index.ts';
import { defaultConcurrency } from '../../plan/default-limits.ts';
import { takeTranscript } from '../../history/transcripts.ts';
import { removeOrphanedRuns, removeUnrecordedRun } from '../../workspace/unrecorded-run-files.ts';
import { openUnrecordedRun } from '../../unrecorded-run.ts';
import type { OnUsage } from '../../activity-options.ts';
import { findWorker, listenForRun, relay } from './reattach.ts';

/** Messages from the run's machine to the worker. */
export type ToWorker =
  /** Asks a new worker to relay the connection to the worker of an earlier one. */
  | { readonly do: 'reattach'; readonly session: string }
  /** Comes with a git pack of a base commit, which the worker stores for later clones. */
  | { readonly do: 'keep' }
  | {
      /**
       * Starts an attempt: the worker prepares a clone, answers `ready`, and runs the agent after
       * `go`.
       */
      readonly do: 'try';
      readonly id: number;
      readonly workspace: work.WorkspacePayload;
      readonly agent: work.AgentPayload;
      readonly limits: work.Limits;
    }
  | { readonly do: 'go'; readonly id: number }
  | { readonly do: 'answer'; readonly call: number; readonly answer: ControlAnswer }
  /** With `over`, a cost limit is reached: only the agent stops, and its change is sent back. */
  | { readonly do: 'stop'; readonly id: number; readonly over?: work.Over };

/** Messages from the worker to the run's machine. */
export type FromWorker =
  | {
      readonly do: 'hello';
      readonly version: string;
      /** How many agents the worker can run at once. */
      readonly places: number;
      readonly sandbox: work.RunSpec['sandbox'];
      /** Commits that the worker already has, so that their history need not be sent. */
      readonly tips: readonly string[];
      /** Names the worker for `reattach`. */
      readonly session: string;
    }
  /** If `isFound`, the rest of the connection belongs to the earlier worker. */
  | { readonly do: 'reattach'; readonly isFound: boolean }
  /** The clone is prepared. Until `go`, the attempt can move to another machine at no cost. */
  | { readonly do: 'ready'; readonly id: number }
  /** What a running agent has used so far. */
  | { readonly do: 'usage'; readonly id: number; readonly usage: work.AgentUsage }
  /**
   * An agent's request to the run's shared memory store. The reply is an `answer` message with the
   * same `call` number.
   */
  | {
      readonly do: 'memory';
      readonly id: number;
      readonly call: number;
      readonly request: ControlRequest;
    }
  /**
   * The attempt has ended. The body has the agent's output (`printed` bytes), its transcript
   * (`transcript` bytes) and the pack of its change.
   */
  | {
      readonly do: 'done';
      readonly id: number;
      readonly result: work.AgentResult;
      readonly change: string;
      readonly violations: readonly work.Violation[];
      readonly leftOut?: work.LeftOut;
      readonly printed: number;
      readonly transcript?: number;
    }
  | {
      readonly do: 'failed';
      readonly id: number;
      readonly detail: string;
      readonly retryable: boolean;
      /** True if the cause was outside the agent, such as a halt or a killed helper process. */
      readonly interrupted: boolean;
    };

// Prefix of the names under which other machines' runs are kept here. It separates them from this
// repository's own, numbered runs.
const PREFIX = 'for-';

/**
 * How long suspended agents are kept for a run whose connection has dropped. This covers a long
 * weekend.
 */
const REATTACH_MS_MAX = 4 * 24 * 60 * 60 * 1000;

/**
 * The screening rules that the worker reports, because only it can detect their violations. The
 * run's machine finds all other violations itself when it screens the change.
 */
const WORKER_ONLY_RULES: ReadonlySet<string> = new Set(['unsafe-path', 'too-large', 'secret']);

/**
 * Serves the run at the other end of `stream` until the connection closes. `top` is the root of
 * this machine's repository.
 */
export async function workFor(
  top: string,
  stream: TwoWayStream,
  { version, passEnv }: { readonly version: string; readonly passEnv: readonly string[] },
): Promise<void> {
  createStateDirectory(repositoryPlaces(top).home);
  await removeOrphanedRuns(top, PREFIX);
  const sandbox = (await detectSandbox()).mode;
  const tips = await listTips({ exec: direct }, top);

  const aborters = new Map<number, AbortController>();
  const limitStops = new Map<number, (over: work.Over) => void>();
  /** Callbacks that release the attempts which are waiting for `go`, by id. */
  const confirmations = new Map<number, () => void>();
  const answers = new Map<number, (answer: ControlAnswer) => void>();
  let calls = 0;
  const running = new Set<Promise<void>>();
  let packsStored: Promise<void> = Promise.resolve();
  let isRunSilent = false;
  const disconnected = Promise.withResolvers<void>();
  const session = randomUUID();
  let reattachTimer: NodeJS.Timeout | undefined;
  const stopListening = await listenForRun(session, (streams) => {
    clearTimeout(reattachTimer);
    reattachTimer = undefined;
    channel.reattach(streams, 'answers');
  });

  const relayTo = async (earlierSession: string): Promise<void> => {
    const worker = await findWorker(earlierSession);
    channel.send({ do: 'reattach', isFound: worker !== null });
    if (worker === null) return;
    channel.close();
    await relay(stream, worker);
    disconnected.resolve();
  };

  const channel = new MachineConnection<FromWorker, ToWorker>(stream, {
    onMessage: (message, pack) => {
      if (message.do === 'reattach') return void relayTo(message.session);
      if (message.do === 'stop' && message.over !== undefined) {
        return limitStops.get(message.id)?.(message.over);
      }
      if (message.do === 'stop') return aborters.get(message.id)?.abort();
      if (message.do === 'go') return confirmations.get(message.id)?.();
      if (message.do === 'answer') return answers.get(message.call)?.(message.answer);
      if (message.do === 'keep') {
        packsStored = packsStored
          .catch(() => {}) // ignore an earlier pack's failure: the attempt that needed it has failed, so it will be sent again
          .then(() => importPack({ exec: direct }, top, pack));
        return void packsStored.catch(() => {});
      }

      const stop = new AbortController();
      aborters.set(message.id, stop);
      const done = runAttempt(message, packsStored, stop.signal).finally(() => {
        aborters.delete(message.id);
        limitStops.delete(message.id);
        confirmations.delete(message.id);
        running.delete(done);
      });
      running.add(done);
    },
    onLost: () => {
      const hasWorkToKeep = isRunSilent && (running.size > 0 || channel.hasUnacknowledged);
      if (hasWorkToKeep) reattachTimer = setTimeout(disconnected.resolve, REATTACH_MS_MAX);
      else disconnected.resolve();
    },
    onSilence: (isSilent) => {
      isRunSilent = isSilent;
      suspendAwakeClock(isSilent);
      for (const openRun of openRuns.values()) {
        void openRun.then((run) => run.suspend(isRunSilent)).catch(() => {});
      }
    },
  });

  // The activity functions of each run that is served here, by run name. These runs are
  // "unrecorded": their records are kept only on the run's own machine.
  const openRuns = new Map<string, ReturnType<typeof openUnrecordedRun>>();
  /** The id of each running attempt, by its workspace. */
  const attemptIds = new Map<string, number>();
  const onUsage: OnUsage = async ({ workspace }, usage) => {
    const id = attemptIds.get(workspace);
    if (id !== undefined) channel.send({ do: 'usage', id, usage });
  };

  const askMemory: AskMemory = async ({ workspace }, request) => {
    const id = attemptIds.get(workspace);
    const call = (calls += 1);
    if (id === undefined) return { ok: false, detail: 'the attempt has ended' };
    const answered = new Promise<ControlAnswer>((resolve) => answers.set(call, resolve));
    channel.send({ do: 'memory', id, call, request });
    return answered.finally(() => answers.delete(call));
  };

  const waitForGo = async (id: number, signal: AbortSignal): Promise<void> => {
    const { promise, resolve } = Promise.withResolvers<void>();
    confirmations.set(id, resolve);
    signal.addEventListener('abort', () => resolve(), { once: true });
    channel.send({ do: 'ready', id });
    if (!signal.aborted) await promise;
  };

  // Runs one attempt and sends `done` or `failed`. `basesStored` resolves when the base commits
  // received so far are stored.
  const runAttempt = async (
    message: ToWorker & { do: 'try' },
    basesStored: Promise<void>,
    signal: AbortSignal,
  ): Promise<void> => {
    const { id, workspace, agent, limits } = message;
    // Another worker may serve a run of the same number, or still wait for this one.
    const run = `${PREFIX}${session.slice(0, 8)}-${workspace.run}`;
    const localFields = { run, repository: top };

    try {
      let openRun = openRuns.get(run);
      if (openRun === undefined) {
        openRuns.set(
          run,
          (openRun = openUnrecordedRun(top, run, { limits, passEnv, onUsage, askMemory })),
        );
      }
      const { table, io: sharedIo, pool } = await openRun;
      limitStops.set(id, (over) => pool.stop(agent, over));
      const io: ActivityIo = { ...sharedIo, signal, idempotencyKey: `${run}/${id}` };

      await basesStored.catch((cause: Error) => {
        throw new InterruptedError(
          `the base commit could not be stored on the worker: ${cause.message}`,
        );
      });
      const { path } = await table['work.workspace']({ ...workspace, ...localFields }, io);
      await waitForGo(id, signal);
      if (signal.aborted) {
        await table['work.discard']({ run, task: agent.task.id, fence: workspace.fence }, io);
        throw new InterruptedError('the attempt was stopped before its agent started');
      }

      // Rewrite paths in the agent's arguments from the run's repository to this machine's
      // repository.
      const argv = agent.agent.argv.map((word) =>
        word.replaceAll(`${agent.repository}/`, `${top}/`),
      );
      attemptIds.set(path, id);
      const working = table['work.agent'](
        { ...agent, ...localFields, agent: { ...agent.agent, argv }, workspace: path },
        io,
      );
      const result = await working.finally(() => attemptIds.delete(path));
      const transcript = takeTranscript({ ...agent, ...localFields });

      const { fence, base } = workspace;
      const taken = await table['work.take'](
        { ...localFields, task: agent.task.id, fence, workspace: path, base, spec: agent.task },
        io,
      );
      if (taken === null) {
        throw new InterruptedError(
          'the workspace was removed before the change could be collected',
        );
      }

      const printed = result.output === null ? Buffer.alloc(0) : await io.blobs.get(result.output);
      const change = await createPack(io, top, taken.commit, [base]);
      const violations = taken.violations.filter(({ rule }) => WORKER_ONLY_RULES.has(rule));
      const sizes = { printed: printed.length, transcript: transcript.length };
      channel.send(
        {
          do: 'done',
          id,
          result,
          change: taken.commit,
          violations,
          ...(taken.leftOut && { leftOut: taken.leftOut }),
          ...sizes,
        },
        Buffer.concat([printed, transcript, change]),
      );

      await table['work.discard']({ run, task: agent.task.id, fence }, io);
    } catch (error) {
      const detail = error instanceof Error ? error.message : String(error);
      const retryable = error instanceof ActivityError && error.retryable;
      const interrupted = error instanceof InterruptedError || signal.aborted;
      channel.send({ do: 'failed', id, detail, retryable, interrupted });
      // A halt on this machine also ends the wait for the run, once it has stopped the last agent.
      if (interrupted && reattachTimer !== undefined && running.size === 1) disconnected.resolve();
    }
  };

  channel.send({
    do: 'hello',
    version,
    places: defaultConcurrency().agentsMax,
    sandbox,
    tips,
    session,
  });
  await disconnected.promise;

  clearTimeout(reattachTimer);
  suspendAwakeClock(false);
  for (const stop of aborters.values()) stop.abort();
  for (const openRun of openRuns.values()) await (await openRun.catch(() => null))?.close();
  await Promise.all(running);
  for (const run of openRuns.keys()) await removeUnrecordedRun(top, run);
  stopListening();
}

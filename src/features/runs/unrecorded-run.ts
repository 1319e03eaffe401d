/**
 * An "unrecorded run" provides the activities of a run, such as creating a clone or running an
 * agent, without the run's actor and records. The process supervisor, the sandbox, the limits and
 * the halts still apply. Remote workers use it, and so do `skein check` and an agent that drafts a
 * task file. `removeUnrecordedRun` removes all that it leaves on disk.
 */
import { supervisorName } from '../../platform/halt/supervisor-name.ts';
import { join } from 'node:path';
import type { work } from './contracts/index.ts';
import {
  type ActivityIo,
  rejectOnInterruption,
  connectSupervisor,
  fileBlobs,
  ownIdentity,
  type Places,
  repositoryPlaces,
} from '../../runtime/embedded/index.ts';
import { Meter } from './agents/io/index.ts';
import { createServices } from './goals/io/index.ts';
import { openCheckoutPool } from './workspace/io/repository/checkout-pool.ts';
import { createPureThread, createWorkActivities } from './activities.ts';
import type { WorkTable, WorkTableOptions } from './activity-options.ts';
import { createUnrecordedRun } from './workspace/unrecorded-run-files.ts';

export interface UnrecordedOptions extends Pick<
  WorkTableOptions,
  'passEnv' | 'onUsage' | 'askMemory' | 'access' | 'agents' | 'singleCheck' | 'plan' | 'interactive'
> {
  readonly limits: work.Limits;
  /** Halt scopes that stop it, in addition to `run/<name>`. */
  readonly scopes?: readonly string[];
  /** Default: those of the repository, with the state directory `.skein`. */
  readonly places?: Places;
}

/** `table` has the activity functions by name, and `io` is what to pass to them. */
export interface UnrecordedRun {
  readonly table: WorkTable;
  readonly io: Pick<ActivityIo, 'exec' | 'blobs'>;
  readonly pool: Meter['pool'];
  /** Freezes its programs and their time limits, or lets them continue. */
  suspend(isSuspended: boolean): void;
  close(): Promise<void>;
}

/**
 * Opens the activities in the repository at `top`. The name `run` must not be a number, so that no
 * command mistakes it for a real run. Its programs are killed when this process ends.
 */
export async function openUnrecordedRun(
  top: string,
  run: string,
  options: UnrecordedOptions,
): Promise<UnrecordedRun> {
  const { limits, scopes = [], places = repositoryPlaces(top), ...activityOptions } = options;
  await createUnrecordedRun(run, places);
  // The supervisor lists the processes that it starts in this file.
  const record = join(places.workspaces(run), 'processes.jsonl');
  // How the supervisor registers for halts. `who` is its name in the list of participants.
  const halt = {
    path: places.haltRecord,
    scopes: [`run/${run}`, ...scopes],
    who: supervisorName(run),
    process: ownIdentity(),
    record,
  };
  // `answers: 'stop'` makes a halt command wait for this supervisor's acknowledgement only at the
  // levels that abort work.
  const supervisor = await connectSupervisor({ run, record, halt: { ...halt, answers: 'stop' } });
  const closePool = await openCheckoutPool(places, run);
  const meter = new Meter(run, limits, {});
  // The worker thread for CPU-heavy pure functions, such as screening.
  const pure = createPureThread();
  // Programs count towards the run's resource limits (`meter`), except for Skein's own helper
  // commands (`plumbing`).
  const exec: ActivityIo['exec'] = (argv, execOptions) =>
    supervisor.exec(
      argv,
      execOptions.plumbing === true
        ? execOptions
        : { ...execOptions, accounts: [...(execOptions.accounts ?? []), meter.account] },
    );
  const noServices = createServices({
    repository: top,
    run,
    specs: [],
    sandbox: 'none',
    exec,
    env: process.env,
  });
  return {
    table: createWorkActivities({
      ...activityOptions,
      places,
      pure,
      services: () => noServices,
      say: () => {},
      meter,
    }),
    io: { exec: rejectOnInterruption(exec), blobs: fileBlobs(places.blobs(run)) },
    pool: meter.pool,
    suspend: (isSuspended) => supervisor.suspend(isSuspended),
    close: async (): Promise<void> => {
      await supervisor.close();
      await pure.close();
      await closePool();
    },
  };
}

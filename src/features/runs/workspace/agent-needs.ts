/**
 * Provides what running an agent's process requires: its environment, its usage meter, loop
 * detection, and a check that it did not change the user's repository.
 */
import { basename, dirname, join } from 'node:path';
import { direct, type Places } from '../../../runtime/embedded/index.ts';
import { usesMountPlan } from '../../../runtime/embedded/supervisor/sandbox.ts';
import { childEnv, compareFingerprints, fingerprint, freePort, taskDirectory } from './io/index.ts';
import { sharedDirectory } from '../goals/io/index.ts';
import type { AgentActivityDependencies } from '../agents/io/activity.ts';
import { LoopDetector } from '../budget/loop.ts';
import { dependencyVariables } from './prepared-workspace.ts';
import type { WorkTableOptions } from '../activity-options.ts';

/**
 * Refs that Skein itself moves while an agent runs. They are ignored when looking for changes to
 * the user's repository.
 */
const RUNTIME_REFS = ['refs/heads/skein/', 'refs/skein/'];

/** Where the author of a task's reproduction keeps its conversation. */
export function privateStateDirectory(places: Places, run: string, task: string): string {
  return join(places.runDirectory(run), 'sessions', basename(taskDirectory(places, run, task)));
}

export function agentNeeds({
  places,
  passEnv,
  services,
  meter,
  onUsage,
  interactive,
}: WorkTableOptions): AgentActivityDependencies {
  return {
    interactive,
    environment: async (names, temp) => ({
      ...childEnv({
        from: process.env,
        temp,
        port: await freePort(),
        passEnv: [...passEnv, ...names],
      }),
      // `temp` is two levels below the attempt's directory.
      ...(await dependencyVariables(dirname(dirname(temp)))),
      ...(await services().variables()),
    }),
    // The other clones, in use or awaiting deletion, may contain a reproduction or a rival's
    // change.
    hidden: async () => ((await usesMountPlan()) ? [dirname(places.trash)] : []),
    privateState: ({ run, task }) => privateStateDirectory(places, run, task.id),
    sessions: (run) => join(places.runDirectory(run), 'model-sessions'),
    shared: (run) => sharedDirectory(places, run),
    ...(meter === undefined ? {} : { meter: (payload, onStop) => meter.begin(payload, onStop) }),
    ...(onUsage === undefined ? {} : { onUsage }),
    loop: () => {
      const detector = new LoopDetector();
      return { feed: (line) => detector.push(line) !== null };
    },
    // Records the repository's state now, and returns a function that lists what has changed since.
    watch: async (repository) => {
      const before = await fingerprint({ exec: direct }, repository);
      return async () => [
        ...compareFingerprints(
          before,
          await fingerprint({ exec: direct }, repository),
          RUNTIME_REFS,
        ),
      ];
    },
  };
}

/** The activity `work.workspace`: a private clone with its dependencies in place. */
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { work } from '../contracts/index.ts';
import {
  ActivityError,
  type ActivityFunction,
  childEnv,
  freePort,
  provide,
  workspaceActivity,
} from '../runtime/embedded/index.ts';
import type { WorkTableOptions } from './work-table-options.ts';

const SETUP_MS_MAX = 10 * 60_000;

export function preparedWorkspace({
  places,
  passEnv,
}: WorkTableOptions): ActivityFunction<work.WorkspacePayload, work.WorkspaceResult> {
  return workspaceActivity({
    places,
    prepare: async (payload, tree, io) => {
      await provide(tree, payload.repository, join(places.prepared, 'links'));
      if (payload.setup === null) return;
      const port = await freePort();
      // The person wrote this line for their own machine; it prepares, it does not judge, and it may need the network.
      const done = await io.exec(['sh', '-c', payload.setup], {
        cwd: tree,
        env: childEnv({ from: process.env, temp: tmpdir(), port, passEnv }),
        timeoutMs: SETUP_MS_MAX,
        keepBytes: 16_384,
        outputBytesMax: 64 * 1024 * 1024,
        signal: io.signal,
      });
      if (done.ended !== 'exit' || done.exitCode !== 0)
        throw new ActivityError(`setup ended with ${done.exitCode ?? done.ended}: ${done.stderr.toString().slice(-1000)}`, {
          retryable: false,
        });
    },
  });
}

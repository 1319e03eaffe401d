/** The `work.workspace` activity, which gives an attempt a private clone with its dependencies installed. */
import { existsSync } from 'node:fs';
import { mkdtemp, readFile, realpath, writeFile } from 'node:fs/promises';
import { homedir, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { work } from '../../../core/contracts/index.ts';
import { withAgentPython } from '../../../shared/workspace/environment/agent-python.ts';
import { registryConfiguration } from '../../../shared/workspace/environment/credentials.ts';
import { copyGrantedFiles } from '../../../shared/workspace/environment/granted-files.ts';
import { createsEnvironment, IN_PROJECT } from '../../../shared/workspace/environment/python-environment.ts';
import { provideDependencies } from '../../../shared/workspace/environment/tree-dependencies.ts';
import { ActivityError, type ActivityFunction } from '../../../runtime/embedded/index.ts';
import { childEnv, freePort, workspaceActivity } from '../../../shared/workspace/index.ts';
import { removeAll } from '../../../runtime/embedded/paths.ts';
import type { WorkTableOptions } from '../activity-options.ts';

const SETUP_MS_MAX = 10 * 60_000;
/**
 * The file with the environment variables that locate installed packages. It is next to the workspace, where the agent cannot
 * write.
 */
const VARIABLES_FILE = 'dependency-variables.json';

export function preparedWorkspace({
  places,
  passEnv,
  access,
}: WorkTableOptions): ActivityFunction<work.WorkspacePayload, work.WorkspaceResult> {
  return workspaceActivity({
    places,
    prepare: async ({ repository, setup, sandbox = 'none', installOnline = false }, tree, { exec, signal }) => {
      // A failed install does not stop the agent, whose task may be to fix it. The checks of its change report the failure.
      const { env } = await provideDependencies({
        clone: tree,
        repository,
        prepared: places.prepared,
        sandbox,
        online: installOnline,
        setup,
        exec,
        signal,
        passEnv,
        isWorkspace: true,
      });
      const saveVariables = async (): Promise<void> => {
        const variables = await withAgentPython(env, { clone: tree, source: repository, setup });
        if (Object.keys(variables).length > 0) await writeFile(join(dirname(tree), VARIABLES_FILE), JSON.stringify(variables));
      };
      // Copy the untracked files of the user's repository that `access` grants to agents.
      await copyGrantedFiles(repository, tree, access);
      if (setup === null) return saveVariables();
      const temp = await realpath(await mkdtemp(join(tmpdir(), 'skein-setup-')));
      // The user's `setup` command is sandboxed, because it runs scripts that agents may have edited, and the workspace has links
      // to packages that other workspaces share.
      const done = await exec(['sh', '-c', setup], {
        cwd: tree,
        env: childEnv({
          from: process.env,
          temp,
          port: await freePort(),
          passEnv,
          extra: createsEnvironment(setup)
            ? { ...IN_PROJECT, ...env }
            : await withAgentPython(env, { clone: tree, source: repository, setup }),
        }),
        timeoutMs: SETUP_MS_MAX,
        keepBytes: 16_384,
        outputBytesMax: 64 * 1024 * 1024,
        sandbox: {
          mode: sandbox,
          writable: [tree, temp],
          readable: registryConfiguration(process.env),
          home: homedir(),
          network: true,
        },
        signal,
      }).finally(() => removeAll(temp));
      if (done.ended !== 'exit' || done.exitCode !== 0)
        throw new ActivityError(`setup failed with ${done.exitCode ?? done.ended}: ${done.stderr.toString().slice(-1000)}`, {
          retryable: false,
        });
      await saveVariables();
    },
  });
}

/**
 * Returns the environment variables through which an agent finds the Go, Rust or Python packages that Skein installed. `attempt`
 * is the attempt's directory.
 */
export async function dependencyVariables(attempt: string): Promise<Record<string, string>> {
  const file = join(attempt, VARIABLES_FILE);
  return existsSync(file) ? (JSON.parse(await readFile(file, 'utf8')) as Record<string, string>) : {};
}

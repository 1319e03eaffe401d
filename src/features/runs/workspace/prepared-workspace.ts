/**
 * The `work.workspace` activity, which gives an attempt a private clone with its dependencies
 * installed.
 */
import { existsSync } from 'node:fs';
import { copyFile, mkdtemp, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { work } from '../contracts/index.ts';
import { singleQuoted } from '../../../core/kernel/shell-quote.ts';
import { withAgentPython } from './io/environment/agent-python.ts';
import { copyGrantedFiles } from './io/environment/granted-files.ts';
import { provideDependencies } from './io/environment/tree-dependencies.ts';
import { createShortTemp } from '../../../runtime/embedded/short-temp.ts';
import { ActivityError, type ActivityFunction } from '../../../runtime/embedded/index.ts';
import { baseIndexPath, earlierIndexPath, workspaceActivity } from './io/index.ts';
import { removeAll } from '../../../runtime/embedded/paths.ts';
import type { WorkTableOptions } from '../activity-options.ts';
import { type Checkout, runInCheckout, runPostinstall } from '../checks/io/index.ts';

const SETUP_MS_MAX = 10 * 60_000;
/**
 * The file with the environment variables that locate installed packages. It is next to the
 * workspace, where the agent cannot write.
 */
const VARIABLES_FILE = 'dependency-variables.json';
/** Beside it, what a check in the attempt's clone needs to know of its dependencies. */
const DEPENDENCIES_FILE = 'dependencies.json';

export function preparedWorkspace({
  places,
  passEnv,
  access,
}: WorkTableOptions): ActivityFunction<work.WorkspacePayload, work.WorkspaceResult> {
  return workspaceActivity({
    places,
    prepare: async (
      { repository, base, setup, sandbox = 'none', installOnline = false },
      tree,
      { exec, signal, blobs },
    ) => {
      const options = { exec, signal, blobs, sandbox, passEnv, env: process.env };
      // A failed install or `postinstall` does not stop the agent, whose task may be to fix it. The
      // checks report the failure.
      const request = {
        clone: tree,
        repository,
        prepared: places.prepared,
        online: installOnline,
        setup,
      };
      const dependencies = await provideDependencies({ ...options, ...request });
      await copyGrantedFiles(repository, tree, access);

      const temp = await createShortTemp('skein-setup-');
      const checkout = { directory: tree, source: repository, temp, dependencies };
      try {
        if (sandbox === 'full' && (await runPostinstall(checkout, options)).length > 0) {
          // What the scripts did to tracked files must not become part of the agent's change.
          const earlier = earlierIndexPath(dirname(tree));
          const index = join(await mkdtemp(join(temp, 'git-')), 'index');
          await copyFile(existsSync(earlier) ? earlier : baseIndexPath(dirname(tree), base), index);
          await runInCheckout(
            `GIT_INDEX_FILE=${singleQuoted(index)} git checkout-index -af`,
            '',
            checkout,
            options,
            SETUP_MS_MAX,
          );
        }

        const done =
          setup === null
            ? null
            : await runInCheckout(setup, '', checkout, { ...options, network: true }, SETUP_MS_MAX);
        if (done !== null && (done.ended !== 'exit' || done.exitCode !== 0)) {
          throw new ActivityError(
            `setup failed with ${done.exitCode ?? done.ended}: ${done.stderr.toString().slice(-1000)}`,
            {
              retryable: false,
            },
          );
        }
      } finally {
        removeAll(temp);
      }

      await writeFile(join(dirname(tree), DEPENDENCIES_FILE), JSON.stringify({ dependencies }));
      const variables = await withAgentPython(dependencies.env, {
        clone: tree,
        source: repository,
        setup,
      });
      if (Object.keys(variables).length > 0) {
        await writeFile(join(dirname(tree), VARIABLES_FILE), JSON.stringify(variables));
      }
    },
  });
}

/**
 * Returns the environment variables through which an agent finds the Go, Rust or Python packages
 * that Skein installed. `attempt` is the attempt's directory.
 */
export async function dependencyVariables(attempt: string): Promise<Record<string, string>> {
  const file = join(attempt, VARIABLES_FILE);
  return existsSync(file)
    ? (JSON.parse(await readFile(file, 'utf8')) as Record<string, string>)
    : {};
}

/** Is empty if the workspace has no list of its dependencies. */
export async function attemptDependencies(
  attempt: string,
): Promise<Pick<Checkout, 'dependencies'>> {
  const file = join(attempt, DEPENDENCIES_FILE);
  return existsSync(file)
    ? (JSON.parse(await readFile(file, 'utf8')) as Pick<Checkout, 'dependencies'>)
    : {};
}

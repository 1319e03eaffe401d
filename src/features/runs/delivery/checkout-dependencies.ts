/**
 * Gives the checkout of `skein open` the packages that the task's checks had. It runs nothing in
 * the checkout, whose code nobody has reviewed.
 */
import { supervisorName } from '../../../platform/halt/supervisor-name.ts';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { errorMessage } from '../../../core/kernel/errors.ts';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { fileBlobs } from '../../../runtime/embedded/blobs.ts';
import type { Exec } from '../../../runtime/embedded/exec.ts';
import { connectSupervisor } from '../../../runtime/embedded/supervisor/client.ts';
import { withAgentPython } from '../workspace/io/environment/agent-python.ts';
import { copyGrantedFiles } from '../workspace/io/environment/granted-files.ts';
import { provideDependencies } from '../workspace/io/environment/tree-dependencies.ts';
import type { RunView, TaskCheckout } from '../types.ts';
import { confiner } from '../workspace/confinement.ts';
import type { Places } from '../../../runtime/embedded/places.ts';
import { ownIdentity } from '../../../runtime/embedded/process-identity.ts';

interface Site {
  readonly repository: string;
  readonly places: Places;
}

export type Preparation = Pick<TaskCheckout, 'setup' | 'notes'>;

/**
 * `gitDirectory` is the worktree's own. A failure becomes a note, because the files can be edited
 * in any case.
 */
export async function provideCheckout(
  site: Site,
  view: RunView,
  { clone, commit, gitDirectory }: Readonly<Record<'clone' | 'commit' | 'gitDirectory', string>>,
): Promise<Preparation> {
  const { repository, places } = site;
  const { sandbox, passEnv, access, setup } = view.run.spec;
  const commands = setup === null ? [] : [setup];
  // As for the checks, only dependencies that a person has approved or allowed are downloaded.
  const online =
    commit === view.run.tip && view.tasks.some(({ installOnline }) => installOnline === true);
  try {
    const request = {
      clone,
      repository,
      prepared: places.prepared,
      sandbox,
      passEnv,
      online,
      setup: null,
    };
    const { env, problem, notes } = await withSandbox(site, view, (exec) =>
      provideDependencies({ ...request, exec, isUnconfined: true }),
    );
    await copyGrantedFiles(repository, clone, access);

    // Only Python needs variables: Go, Cargo and Maven fetch their packages themselves.
    const installed: Record<string, string> =
      env.PYTHONPATH === undefined ? {} : { PYTHONPATH: env.PYTHONPATH };
    const variables = Object.entries(
      await withAgentPython(installed, { clone, source: repository, setup, gitDirectory }),
    );
    if (variables.length > 0) {
      const script = join(gitDirectory, 'activate');
      await writeFile(
        script,
        variables.map(([name, value]) => `export ${name}=${shellWord(value)}\n`).join(''),
      );
      commands.unshift(`. ${shellWord(script)}`);
    }
    return {
      setup: commands,
      notes: problem === null || setup !== null ? notes : [...notes, problem.detail],
    };
  } catch (error) {
    return {
      setup: commands,
      notes: [`its dependencies could not be installed: ${errorMessage(error)}`],
    };
  }
}

/**
 * An installer runs in the run's sandbox and under its halts. Most checkouts need none, so the
 * supervisor starts on first use.
 */
async function withSandbox<T>(
  { repository, places }: Site,
  view: RunView,
  job: (exec: Exec) => Promise<T>,
): Promise<T> {
  const { run, access, scopes = [] } = view.run.spec;
  const record = join(places.workspaces(run), `open-${process.pid}.jsonl`);
  const halt = {
    path: places.haltRecord,
    scopes: [`run/${run}`, ...scopes],
    who: supervisorName(`open/${run}`),
    answers: 'stop',
    process: ownIdentity(),
    record,
  } as const;
  let supervisor: ReturnType<typeof connectSupervisor> | undefined;
  const exec: Exec = async (argv, options) =>
    (await (supervisor ??= connectSupervisor({ run, record, halt }))).exec(argv, options);
  const io = {
    exec,
    blobs: fileBlobs(places.blobs(run)),
    signal: new AbortController().signal,
    idempotencyKey: `open/${run}`,
  };
  try {
    return await job(confiner({ places, access })('open', repository, io).exec);
  } finally {
    await (await supervisor)?.close();
  }
}

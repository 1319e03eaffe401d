/**
 * Asks one of the user's tools a question, such as where it keeps a project's virtual environment.
 */
import { execFile } from 'node:child_process';
import { homedir } from 'node:os';
import { delimiter } from 'node:path';
import { createShortTemp } from '../../../../../runtime/embedded/short-temp.ts';
import { ActivityError } from '../../../../../runtime/embedded/activity.ts';
import { removeAll } from '../../../../../runtime/embedded/paths.ts';
import { detectSandbox, sandboxed } from '../../../../../runtime/embedded/supervisor/sandbox.ts';
import { retryChangedSetup } from '../../../../../runtime/embedded/supervisor/setup-retry.ts';

export type Env = Readonly<Record<string, string | undefined>>;

const TIMEOUT_MS = 120_000;
const OUTPUT_BYTES_MAX = 16 * 1024 * 1024;

/**
 * Returns the standard output of the command, or null if it is not installed or fails. On Linux it
 * runs in the sandbox, so that neither it nor a plugin can write to the user's files or use the
 * network.
 * @throws ActivityError when the tool does not answer in time, since a guess could select the wrong
 *   environment.
 */
export async function queryTool(
  argv: readonly string[],
  cwd: string,
  env: Env,
): Promise<string | null> {
  const temp = await createShortTemp('skein-query-');
  const releases: ((() => string) | undefined)[] = [];
  try {
    // The macOS sandbox changes this process's working directory, which planning must keep.
    const { mode } =
      process.platform === 'linux' ? await detectSandbox() : { mode: 'none' as const };
    // The sandbox hides /tmp, which may contain the project, the tool or its environments.
    const paths = [
      cwd,
      argv[0]!,
      ...Object.values(env).flatMap((value) => value?.split(delimiter) ?? []),
    ];
    const readable = paths.flatMap((path) => /^\/tmp\/[^/]+/.exec(path)?.[0] ?? []);
    const sandbox = {
      mode,
      writable: [temp],
      readable,
      home: env.HOME ?? homedir(),
      network: false,
    };
    const plan = async (): Promise<readonly string[]> => {
      const command = await sandboxed(argv, cwd, sandbox);
      if (!command.ok) {
        throw new ActivityError(`cannot run ${argv[0]}: ${command.why}`, { retryable: true });
      }
      releases.push(command.release);
      return command.argv;
    };
    const options = {
      cwd,
      env: {
        ...env,
        TMPDIR: temp,
        NO_COLOR: '1',
        FORCE_COLOR: undefined,
        PYTHONDONTWRITEBYTECODE: '1',
      },
      timeout: TIMEOUT_MS,
      killSignal: 'SIGKILL' as const,
      maxBuffer: OUTPUT_BYTES_MAX,
    };
    const ask = ([program, ...args]: readonly string[]): Promise<{
      answer: string | null;
      mayRetry: boolean;
    }> =>
      new Promise((resolve, reject) => {
        execFile(program!, args, options, (error, stdout) => {
          if (error?.killed !== true) {
            return resolve({ answer: error === null ? stdout : null, mayRetry: error !== null });
          }
          const what = `${argv[0]} did not answer within ${TIMEOUT_MS / 1000} s in ${cwd}`;
          reject(new ActivityError(`${what}; check that it works there`, { retryable: true }));
        }).stdin?.end();
      });
    return (await retryChangedSetup(plan, ask)).answer;
  } finally {
    for (const release of releases) release?.();
    removeAll(temp);
  }
}

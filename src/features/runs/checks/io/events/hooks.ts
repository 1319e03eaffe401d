/**
 * Installs the hooks through which test runners report to one run of a check, and collects what
 * they wrote.
 */
import { mkdir, mkdtemp, readdir, realpath, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import { singleQuoted } from '../../../../../core/kernel/shell-quote.ts';
import { mayRunTests } from '../detection/script.ts';
import { readRegularFile } from '../reports/regular-file.ts';
import { installBuildToolHook } from './build-tools.ts';
import { installGoHook } from './go.ts';
import { installNodeHook } from './node.ts';
import type { InstallHook } from './protocol.ts';
import { installPythonHook } from './python.ts';

const HOOKS: Readonly<Record<string, InstallHook>> = {
  node: installNodeHook,
  python: installPythonHook,
  go: installGoHook,
  tools: installBuildToolHook,
};

/** About 300,000 tests. */
const EVENT_CHARS_MAX = 64 * 1024 * 1024;
/** A task that is replayed from a cache starts no runner. */
const WITHOUT_REPLAYS = 'export TURBO_FORCE=true NX_SKIP_NX_CACHE=true; ';

export interface HookedCheck extends work.CheckSpec {
  /**
   * True if only the first failure matters. Otherwise a known failure would hide the tests after
   * it, so the runners continue.
   */
  readonly mayStopEarly?: boolean;
  /** True if its sandbox outlives it, as that of a step does. */
  readonly sharesSandbox?: boolean;
}

/**
 * Calls `run` with the check's command, preceded by the hooks. `logs` has the events of each
 * invocation of a runner. `cpuMs` is the CPU time of the command, or null if its shell did not
 * report that.
 */
export async function withRunnerHooks<Result>(
  spec: HookedCheck,
  temp: string,
  run: (command: string) => Promise<Result>,
): Promise<{ result: Result; logs: string[]; cpuMs: number | null }> {
  await mkdir(temp, { recursive: true });
  const scratch = await mkdtemp(join(await realpath(temp), 'hooks-'));
  try {
    const events = join(scratch, 'events');
    await mkdir(events);
    let prelude = mayRunTests(spec) ? WITHOUT_REPLAYS : '';
    if (spec.step !== undefined) prelude += `export SKEIN_EVENTS=${singleQuoted(events)}; `;
    for (const [name, install] of Object.entries(HOOKS)) {
      await mkdir(join(scratch, name));
      prelude += (await install(join(scratch, name), events, spec.mayStopEarly !== true)).replace(
        /;?\s*$/,
        '; ',
      );
    }
    const script = join(scratch, 'hooks.sh');
    const times = join(scratch, 'times');
    await writeFile(
      script,
      `${prelude}trap ${singleQuoted(`{ times >${singleQuoted(times)}; } 2>/dev/null || :`)} EXIT`,
    );
    const result = await run(`. ${singleQuoted(script)}; ${spec.command}`);
    return { result, logs: await readLogs(events), cpuMs: sumTimes(await readRegularFile(times)) };
  } finally {
    // A program that a step leaves running still loads the hooks. They go with the checkout.
    const hasEnded = spec.step === undefined && spec.sharesSandbox !== true;
    if (hasEnded) await rm(scratch, { recursive: true, force: true }).catch(() => undefined);
  }
}

/**
 * Adds up the output of the shell's `times`, which POSIX specifies as four values such as
 * `0m1.25s`.
 */
function sumTimes(text: string | null): number | null {
  const values = [...(text ?? '').matchAll(/(\d+)m(\d+)[.,](\d+)s/g)];
  const seconds = values.map(
    ([, minutes, whole, fraction]) => 60 * Number(minutes) + Number(`${whole}.${fraction}`),
  );
  return values.length === 4 ? Math.round(1000 * seconds.reduce((sum, each) => sum + each)) : null;
}

/**
 * Returns none unless all can be read, so that the check's text is used instead of a part of its
 * results.
 */
async function readLogs(events: string): Promise<string[]> {
  const logs: string[] = [];
  let chars = 0;
  for (const name of (await readdir(events).catch((): string[] => [])).toSorted()) {
    const log = await readRegularFile(join(events, name));
    chars += log?.length ?? 0;
    if (log === null || chars > EVENT_CHARS_MAX) return [];
    logs.push(log);
  }
  return logs;
}

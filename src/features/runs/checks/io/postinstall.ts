/**
 * Runs the project's own `postinstall` scripts in a checkout, so that generated code matches its
 * tree.
 */
import { join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import type { ExecResult } from '../../../../runtime/embedded/exec.ts';
import { type Checkout, type RunCheckOptions, runInCheckout } from './run.ts';
import type { PostinstallResult, Verdict } from './verdicts.ts';

const TIMEOUT_MS = 300_000;
const CAUSE_MAX = 200;

/**
 * The scripts may be an agent's and nobody asked for them, so they run only in the full sandbox,
 * and without network.
 */
export async function runPostinstall(
  checkout: Checkout,
  options: RunCheckOptions,
): Promise<PostinstallResult[]> {
  const { postinstall: scripts = [], resetModules } = checkout.dependencies ?? {};
  const results: PostinstallResult[] = [];
  for (const { directory, command } of scripts) {
    const result =
      options.sandbox === 'full'
        ? await runInCheckout(command, directory, checkout, options, TIMEOUT_MS)
        : null;
    const problem =
      result === null ? 'was not run without the full sandbox' : describeFailure(result);
    results.push({ manifest: join(directory, 'package.json'), problem });
  }
  if (options.sandbox !== 'full' || results.every(({ problem }) => problem === null)) {
    return results;
  }

  // A script may have deleted what it then failed to download, so start again with only those that
  // work.
  await resetModules?.();
  for (const { directory, command } of scripts.filter(
    (_, index) => results[index]!.problem === null,
  )) {
    await runInCheckout(command, directory, checkout, options, TIMEOUT_MS);
  }
  return results;
}

/** Describes each script that did not pass before the check of this verdict. */
export function postinstallProblems(verdict: Verdict | undefined): string[] {
  return (verdict?.postinstall ?? []).flatMap(({ manifest, problem }) =>
    problem === null ? [] : `postinstall of ${manifest} ${problem}`,
  );
}

function describeFailure({ ended, exitCode, stdout, stderr, error }: ExecResult): string | null {
  if (ended === 'exit' && exitCode === 0) return null;
  const output = stripVTControlCharacters(
    stderr.toString().trim() || stdout.toString().trim() || error,
  );
  const start = Math.max(0, output.search(/^[^\w\n]*\w*error\b/im));
  const [message = ''] = output.slice(start, start + CAUSE_MAX).split(/\n\s+at |[\uD800-\uDBFF]$/);
  const cause = message.replaceAll(/\s+/g, ' ');
  return `failed offline (${ended === 'exit' ? `exit code ${exitCode}` : ended})${cause === '' ? '' : `: ${cause}`}`;
}

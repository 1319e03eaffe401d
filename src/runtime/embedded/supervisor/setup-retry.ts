/**
 * A sandbox's command line names the machine's sockets and mounts, so its setup fails if one of
 * them disappears meanwhile.
 */

export const SETUP_ATTEMPTS_MAX = 4; // a concurrent change fails a setup, but rarely three in a row

/**
 * Runs the command line that `plan` returns. After a result with `mayRetry`, it plans again, and
 * repeats the command if it has changed. Use it only for commands without side effects.
 */
export async function retryChangedSetup<T extends { readonly mayRetry: boolean }>(
  plan: () => Promise<readonly string[]>,
  run: (argv: readonly string[]) => Promise<T>,
): Promise<T> {
  const attempt = async (argv: readonly string[], count: number): Promise<T> => {
    const result = await run(argv);
    if (!result.mayRetry || count === SETUP_ATTEMPTS_MAX) return result;
    const next = await plan();
    return next.join('\0') === argv.join('\0') ? result : attempt(next, count + 1);
  };
  return attempt(await plan(), 1);
}

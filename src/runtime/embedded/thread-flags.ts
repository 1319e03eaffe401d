/** The Node flags of Skein's own worker threads. */

const MODULE_FLAG = /^(?:--conditions|-C|--import|--require|-r|--disable-warning)(?:=|$)/;

/**
 * Returns `Worker` options. Threads inherit the process's flags, but under `--input-type` they
 * could not load a file. In that case only the flags for module loading and warnings are passed on.
 */
export function threadFlags(): { readonly execArgv?: string[] } {
  const flags = process.execArgv;
  // As in the CLI, where Node 22 would otherwise warn of SQLite in each thread whose chunks import
  // it.
  if (flags.length === 0) return { execArgv: ['--disable-warning=ExperimentalWarning'] };
  if (!flags.some((flag) => flag.startsWith('--input-type'))) return {};
  return {
    execArgv: flags.flatMap((flag, i) =>
      !MODULE_FLAG.test(flag) ? [] : flag.includes('=') ? [flag] : flags.slice(i, i + 2),
    ),
  };
}

/** The Node flags of Skein's own worker threads. */

const MODULE_FLAG = /^(?:--conditions|-C|--import|--require|-r|--disable-warning)(?:=|$)/;

/** Threads inherit the flags of the process. Under `--input-type`, which only evaluated code may have, they could load no file. */
export function threadFlags(): { readonly execArgv?: string[] } {
  const flags = process.execArgv;
  if (!flags.some((flag) => flag.startsWith('--input-type'))) return {};
  return {
    execArgv: flags.flatMap((flag, i) => (!MODULE_FLAG.test(flag) ? [] : flag.includes('=') ? [flag] : flags.slice(i, i + 2))),
  };
}

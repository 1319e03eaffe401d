/** `skein memory serve`: the remote end of a sync. */
import { type MemoryOptions, sharing, type Sharing, syncOverStream } from '../../../features/memory/index.ts';
import { failure } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { ExitCode } from '../../shared/surface.ts';

/** The other end of `skein memory sync`: speaks over its own stdin and stdout. */
export async function serve(options: MemoryOptions, flags: Parsed): Promise<ExitCode> {
  if (process.stdout.isTTY) {
    const next = "skein memory sync 'ssh host skein memory serve --home DIR' (on the other machine)";
    throw failure('usage', 'skein memory serve is the remote end of a sync and cannot run in a terminal', next);
  }
  const shared = naming(sharing(options), flags.text('scope'));
  await syncOverStream({ readable: process.stdin, writable: process.stdout }, options, shared, 'serves');
  return 0;
}

/** With the scope that somebody named by its whole name, whoever the other one answers to. */
export function naming(shared: Sharing, scope: string | null): Sharing {
  if (scope?.includes('/') !== true) return shared;
  return (peer) => {
    const all = shared(peer);
    return { ...all, scopes: [...new Set([...all.scopes, scope])] };
  };
}

/** `skein memory serve`: the remote end of a sync. */
import {
  type MemoryOptions,
  readCard,
  sharing,
  type Sharing,
  type SyncHooks,
  syncOverStream,
} from '../../../features/memory/index.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { startTraceExport } from '../../../platform/tracing/export.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { ExitCode, Surface } from '../../shared/surface.ts';

/** Answers a `skein memory sync` over this process's stdin and stdout. */
export async function serve(options: MemoryOptions, flags: Parsed): Promise<ExitCode> {
  if (process.stdout.isTTY) {
    const next =
      "skein memory sync 'ssh host skein memory serve --home DIR' (on the other machine)";
    throw new ProblemError({
      kind: 'usage',
      what: 'skein memory serve is the remote end of a sync and cannot run in a terminal',
      next,
    });
  }
  const shared = withNamedScope(sharing(options), flags.text('scope'));
  await syncOverStream(
    { readable: process.stdin, writable: process.stdout },
    options,
    shared,
    'serves',
    {
      ...readTrust(flags),
      pair: flags.on('pair'),
    },
  );
  return 0;
}

/** Reads `--trust`, which lists the cards (public identities) of the accepted peers. */
export function readTrust(flags: Parsed): Pick<SyncHooks, 'trust'> {
  const trust = flags.all('trust');
  if (trust.length === 1 && trust[0] === 'any') return { trust: 'any' };
  const invalid = trust.find((card) => readCard(card) === null);
  if (invalid !== undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: `--trust: "${invalid}" is not a card`,
      next: 'skein memory card (on the peer)',
    });
  }
  return trust.length === 0 ? {} : { trust };
}

/** Calls `run`, and exports its trace spans if the `OTEL_*` variables ask for that. */
export async function withTraceExport(
  surface: Surface,
  run: () => Promise<ExitCode>,
): Promise<ExitCode> {
  const flush = await startTraceExport({ 'service.name': 'skein' }, (detail) =>
    surface.stderr.write(`${detail}\n`),
  );
  try {
    return await run();
  } finally {
    await flush();
  }
}

/**
 * `shared` returns the scopes to offer to a given peer. If `--scope` is a full scope name, which
 * contains a `/`, the returned function also offers that scope, whoever the peer is.
 */
export function withNamedScope(shared: Sharing, scope: string | null): Sharing {
  if (scope?.includes('/') !== true) return shared;
  return (peer) => {
    const all = shared(peer);
    return { ...all, scopes: [...new Set([...all.scopes, scope])] };
  };
}

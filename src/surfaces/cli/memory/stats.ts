/**
 * `skein memory stats | scopes`: shows what a memory store contains, and the state of its syncs. In
 * the statistics:
 *
 * - `engrams` counts memories, and `contested` counts open conflicts.
 * - `equalAt` is when a peer was last in sync.
 * - `troubles` are problems with replication.
 * - `sealed` means end-to-end encrypted.
 */
import { plural } from '../../../core/kernel/plural.ts';
import { isOtherAgentsScope, type MemoryAccess } from '../../../features/memory/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import type { Parsed } from '../../shared/flags.ts';
import { iso } from '../../shared/iso-time.ts';
import type { ExitCode } from '../../shared/surface.ts';
import type { PrintResult } from './output.ts';
import { bytes, type Cell, clean, symbol, table } from '../../shared/terminal.ts';
import { formatDuration } from '../../../core/kernel/duration.ts';
import { done } from './outcomes.ts';

export async function stats(
  opened: MemoryAccess,
  _words: readonly string[],
  _flags: Parsed,
  print: PrintResult,
): Promise<Outcome<ExitCode>> {
  const statistics = await opened.stats();
  const offers = (await opened.offers()).length;
  const { health, peers, sync } = statistics;
  return done(
    print(
      {
        schema: 'skein.memory-stats.v1',
        ...statistics,
        offers,
        peers: peers.map((each) => ({
          ...each,
          equalAt: iso(each.equalAt),
          since: iso(each.since),
        })),
      },
      (style) => [
        `${plural(statistics.engrams, 'memory', 'memories')} by ${plural(statistics.authors, 'author')} in ${plural(statistics.scopes.length, 'scope')}, ${bytes(statistics.bytes)} of signed operations`,
        statistics.contested === 0
          ? 'no open conflicts'
          : style.paint(
              'conflict',
              `${symbol(style, 'conflict')} ${plural(statistics.contested, 'open conflict')}: skein memory conflicts`,
            ),
        ...(offers === 0 ? [] : [`${plural(offers, 'offer')} pending: skein memory accept`]),
        ...(peers.length === 0
          ? [style.paint('dim', 'no other replicas; to add one: skein memory sync DIRECTORY')]
          : []),
        ...table(
          style,
          peers.map((each): Cell[] => [
            { text: each.peer.slice(each.peer.indexOf('/') + 1) },
            { text: each.scope, tone: 'dim' },
            {
              text:
                each.equalAt === 0
                  ? 'never synced'
                  : `synced ${formatDuration(Date.now() - each.equalAt)} ago`,
              tone: 'dim',
            },
            { text: `${each.received} in, ${each.sent} out`, tone: 'dim' },
            { text: clean(each.detail), tone: 'alarm' },
          ]),
          // The columns to narrow if the table is too wide, and then its indent.
          [4, 1],
          0,
        ),
        ...statistics.troubles.map(({ who, what, scope }) =>
          style.paint('alarm', clean(`${who} ${what} (${scope})`)),
        ),
        ...(peers.length === 0
          ? []
          : [
              style.paint(
                'dim',
                `${plural(sync.syncs, 'comparison')} (${sync.failures} failed) in ${formatDuration(sync.durationMs)}, ${bytes(sync.receivedBytes)} received, ${bytes(sync.sentBytes)} sent`,
              ),
              health.status === 'healthy'
                ? 'sync is healthy'
                : style.paint('alarm', clean(`sync is ${health.status}: ${health.reason}`)),
            ]),
      ],
    ),
  );
}

/**
 * Lists each scope with its size and the peers that hold it too. A scope that is not `readable` is
 * encrypted, and this replica only relays it.
 */
export async function scopes(
  opened: MemoryAccess,
  _words: readonly string[],
  _flags: Parsed,
  print: PrintResult,
): Promise<Outcome<ExitCode>> {
  const { scopes: all, peers } = await opened.stats();
  const sealed = new Map(
    (await opened.federations()).map((each) => [`collective/${each.id}`, each]),
  );
  const rows = all.map((each) => ({
    ...each,
    sealed: sealed.get(each.name)?.sealed ?? false,
    readable: sealed.get(each.name)?.readable ?? true,
    holders: peers.filter(({ scope }) => scope === each.name).map(({ peer }) => peer),
  }));
  const others = rows.filter(({ name }) => isOtherAgentsScope(opened.agent, name));
  return done(
    print({ schema: 'skein.memory-scopes.v1', scopes: rows }, (style) => [
      ...table(
        style,
        rows.map(
          ({
            name,
            user,
            engrams,
            conflicts: open,
            holders,
            sealed: isSealed,
            readable,
          }): Cell[] => [
            { text: user === undefined ? name : `${name} (user ${clean(user)})` },
            { text: readable ? plural(engrams, 'memory', 'memories') : 'relay only', tone: 'dim' },
            { text: isSealed ? 'encrypted' : '', tone: 'dim' },
            { text: open === 0 ? '' : plural(open, 'conflict'), tone: 'conflict' },
            {
              text:
                holders.length === 0
                  ? 'local only'
                  : `also on ${plural(holders.length, 'other host')}`,
              tone: 'dim',
            },
          ],
        ),
        [0],
        0,
      ),
      ...others.map(
        ({ name }) =>
          `${name} is another agent's private scope; to remove it: skein memory forget --scope ${name}`,
      ),
    ]),
  );
}
